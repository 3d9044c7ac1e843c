//! Keys of experiments with Tally's own platform: for each, a file without it and one with it, or two values.

pub(crate) const CONSTANT_LOAD: &str = "pattern = \"constant\"\nrate = \"9/s\"\nexpr = { kind = \"flat\" }";
pub(crate) const FAULT: &str =
    "[[fault]]\nname = \"f\"\nkind = \"kill\"\nrole = \"worker\"\nat = \"1s\"\nfor = \"1s\"\n";
pub(crate) const EXPECT: &str = "[[expect]]\nthat = \"lost == 0\"\n";

/// For `[platform]`: a key, the other settings that it needs, and a value that is not its default.
#[rustfmt::skip]
pub(crate) const PLATFORM: &[(&str, &str, &str)] = &[
    ("protocol", "", "\"vote\""),
    ("suite", "", "\"report\""),
    ("replicas", "", "7"),
    ("functions", "", "{ f = \"f.wasm\" }"),
    ("count_leader_vote", "protocol = \"collect\"", "false"),
    ("leader", "protocol = \"collect\"", "\"admin-replace\""),
    ("leader_lock", "protocol = \"collect\"", "true"),
    ("fallback", "", "false"),
    ("preset", "", "\"report\""),
    ("dispatch", "", "\"report\""),
    ("pools", "", "\"shared\""),
    ("slots", "", "2"),
    ("scaler", "", "\"kalman\""),
    ("shadows", "", "[\"kalman\"]"),
    ("policies", "", "[\"kalman\"]"),
    ("objective", "", "\"1s\""),
    ("scale_interval", "", "\"2s\""),
    ("start_delay", "", "\"2s\""),
    ("cpus", "", "2"),
    ("spares", "", "1"),
    ("drift", "", "{ at = \"1s\", factor = 2 }"),
    ("hpa", "", "{ period = \"1s\" }"),
    ("threshold", "", "5"),
    ("min", "", "2"),
    ("max", "", "9"),
    ("work", "", "{ mean = \"1ms\" }"),
    ("visibility", "", "\"10s\""),
    ("probe_interval", "", "\"1s\""),
    ("probe_timeout", "", "\"1s\""),
    ("probe_misses", "", "3"),
    ("quorum_timeout", "", "\"1s\""),
    ("task_timeout", "", "\"1s\""),
    ("scale_tick", "", "\"1s\""),
    ("scale_down_after", "", "\"1s\""),
    ("drain_timeout", "", "\"1s\""),
    ("report_poll", "dispatch = \"report\"", "\"1s\""),
    ("report_sleep", "dispatch = \"report\"", "\"1s\""),
    ("retention", "", "\"1m\""),
    ("start_timeout", "", "\"1s\""),
    ("pending", "", "9"),
    ("pending_bytes", "", "\"1MiB\""),
    ("body", "", "\"2KiB\""),
    ("headers", "", "\"2KiB\""),
    ("connections", "", "9"),
    ("head_timeout", "", "\"1s\""),
    ("body_timeout", "", "\"1s\""),
    ("idle_timeout", "", "\"1s\""),
    ("wait", "", "\"1s\""),
    ("receives", "", "9"),
    ("in_flight", "", "9"),
    (
        "drift.at",
        "drift = { factor = 2, at = \"1s\" }",
        "drift = { factor = 2, at = \"2s\" }",
    ),
    (
        "drift.factor",
        "drift = { factor = 2, at = \"1s\" }",
        "drift = { factor = 3, at = \"1s\" }",
    ),
    ("hpa.metric", "", "hpa = { metric = \"cpu\" }"),
    ("hpa.target", "", "hpa = { target = 9 }"),
    ("hpa.period", "", "hpa = { period = \"9s\" }"),
    ("hpa.up_window", "", "hpa = { up_window = \"9s\" }"),
    ("hpa.up_pods", "", "hpa = { up_pods = 9 }"),
    ("hpa.down_window", "", "hpa = { down_window = \"9s\" }"),
    ("hpa.up_tolerance", "", "hpa = { up_tolerance = 0.2 }"),
    ("hpa.down_tolerance", "", "hpa = { down_tolerance = 0.2 }"),
    ("hpa.version", "", "hpa = { version = \"1.20\" }"),
    (
        "work.mean",
        "work = { mean = \"1ms\" }",
        "work = { mean = \"2ms\" }",
    ),
    (
        "work.kind",
        "work = { mean = \"1ms\" }",
        "work = { mean = \"1ms\", kind = \"spin\" }",
    ),
    (
        "work.dist",
        "work = { mean = \"1ms\" }",
        "work = { mean = \"1ms\", dist = \"fixed\" }",
    ),
    (
        "work.replicas",
        "work = { mean = \"1ms\" }",
        "work = { mean = \"1ms\", replicas = true }",
    ),
    (
        "work.cpu",
        "work = { mean = \"1ms\" }",
        "work = { mean = \"1ms\", cpu = 50 }",
    ),
    (
        "work.add",
        "work = { mean = \"1ms\" }",
        "work = { mean = \"1ms\", add = { mean = \"2ms\" } }",
    ),
    (
        "work.sub",
        "work = { mean = \"1ms\" }",
        "work = { mean = \"1ms\", sub = { mean = \"2ms\" } }",
    ),
    (
        "work.mul",
        "work = { mean = \"1ms\" }",
        "work = { mean = \"1ms\", mul = { mean = \"2ms\" } }",
    ),
    (
        "work.div",
        "work = { mean = \"1ms\" }",
        "work = { mean = \"1ms\", div = { mean = \"2ms\" } }",
    ),
    ("work.add.mean", "", "work = { add = { mean = \"2ms\" } }"),
    (
        "work.add.kind",
        "work.add = { mean = \"1ms\" }",
        "work.add = { mean = \"1ms\", kind = \"spin\" }",
    ),
    (
        "work.add.dist",
        "work.add = { mean = \"1ms\" }",
        "work.add = { mean = \"1ms\", dist = \"fixed\" }",
    ),
    (
        "work.add.replicas",
        "work.add = { mean = \"1ms\" }",
        "work.add = { mean = \"1ms\", replicas = true }",
    ),
    (
        "work.add.cpu",
        "work.add = { mean = \"1ms\" }",
        "work.add = { mean = \"1ms\", cpu = 50 }",
    ),
];

/// For a load: a key, the load without it (or with its default), and the load with it.
#[rustfmt::skip]
pub(crate) const LOAD: &[(&str, &str, &str)] = &[
    (
        "name",
        CONSTANT_LOAD,
        "name = \"m\"\npattern = \"constant\"\nrate = \"9/s\"\nexpr = { kind = \"flat\" }",
    ),
    (
        "pattern",
        CONSTANT_LOAD,
        "pattern = \"poisson\"\nrate = \"9/s\"\nexpr = { kind = \"flat\" }",
    ),
    (
        "rate",
        CONSTANT_LOAD,
        "pattern = \"constant\"\nrate = \"8/s\"\nexpr = { kind = \"flat\" }",
    ),
    (
        "expr",
        CONSTANT_LOAD,
        "pattern = \"constant\"\nrate = \"9/s\"\nexpr = [\"1+1\"]",
    ),
];

/// The keys of each pattern, with a pattern that has them all; each value is changed in turn.
#[rustfmt::skip]
pub(crate) const PATTERNS: &[(&str, &[(&str, &str, &str)])] = &[
    (
        "ramp",
        &[("from", "\"1/s\"", "\"2/s\""), ("to", "\"3/s\"", "\"4/s\"")],
    ),
    (
        "burst",
        &[
            ("base", "\"1/s\"", "\"2/s\""),
            ("peak", "\"3/s\"", "\"4/s\""),
            ("at", "\"1s\"", "\"2s\""),
            ("for", "\"1s\"", "\"2s\""),
        ],
    ),
    (
        "square",
        &[
            ("base", "\"1/s\"", "\"2/s\""),
            ("peak", "\"3/s\"", "\"4/s\""),
            ("period", "\"1s\"", "\"2s\""),
        ],
    ),
    (
        "mmpp",
        &[
            ("base", "\"1/s\"", "\"2/s\""),
            ("peak", "\"3/s\"", "\"4/s\""),
            ("calm", "\"1s\"", "\"2s\""),
            ("storm", "\"1s\"", "\"2s\""),
        ],
    ),
    (
        "trace",
        &[("counts", "[1]", "[2]"), ("bucket", "\"1s\"", "\"2s\"")],
    ),
    ("closed", &[("users", "1", "2"), ("think", "\"1s\"", "\"2s\"")]),
];

/// For `expr`: a key, and two values of `expr` that differ in it.
#[rustfmt::skip]
pub(crate) const SHAPES: &[(&str, &str, &str)] = &[
    ("kind", "{ kind = \"flat\" }", "{ kind = \"tree\", depth = 2 }"),
    ("ops", "{ kind = \"flat\" }", "{ kind = \"flat\", ops = [\"+\"] }"),
    (
        "values",
        "{ kind = \"flat\" }",
        "{ kind = \"flat\", values = \"1..9\" }",
    ),
    (
        "decimals",
        "{ kind = \"flat\" }",
        "{ kind = \"flat\", decimals = 1 }",
    ),
    (
        "depth",
        "{ kind = \"tree\", depth = 2 }",
        "{ kind = \"tree\", depth = 3 }",
    ),
    (
        "fanout",
        "{ kind = \"tree\", depth = 2 }",
        "{ kind = \"tree\", depth = 2, fanout = 3 }",
    ),
    (
        "dependent",
        "{ kind = \"tree\", depth = 2 }",
        "{ kind = \"tree\", depth = 2, dependent = 0.5 }",
    ),
    (
        "length",
        "{ kind = \"chained\", length = 2 }",
        "{ kind = \"chained\", length = 3 }",
    ),
    ("text", "[{ text = \"1+1\" }]", "[{ text = \"1+2\" }]"),
    (
        "answer",
        "[{ text = \"1+1\" }]",
        "[{ text = \"1+1\", answer = \"2\" }]",
    ),
];

/// Keys of the other tables, each with two versions of the text that follows the load.
pub(crate) fn tables() -> Vec<(&'static str, String, String)> {
    let changed = |from: &str, to: &str, text: &str| {
        assert!(text.contains(from), "{from}");
        text.replace(from, to)
    };
    let fault = |key, from, to| (key, FAULT.to_owned(), changed(from, to, FAULT));
    let with = |key, text: &str, more: &str| (key, text.to_owned(), format!("{text}{more}\n"));
    let slow = |key, more: &str| {
        with(
            key,
            &changed("\"kill\"", "\"slow\"\ndelay = \"5ms\"", FAULT),
            more,
        )
    };
    let control_plane = |key, kind: &str, more: &str| {
        let text = changed("\"worker\"", "\"control-plane\"", FAULT);
        with(key, &changed("\"kill\"", kind, &text), more)
    };
    let abort = format!("{EXPECT}abort = true\n");
    let compare = "[compare]\narms = [\"hpa\", \"keda\"]\n";
    vec![
        with("fault", "", FAULT),
        fault("fault.name", "\"f\"", "\"g\""),
        fault("fault.kind", "\"kill\"", "\"pause\""),
        fault("fault.role", "\"worker\"", "\"leader\""),
        fault("fault.member", "role = \"worker\"", "member = \"add-0/worker\""),
        ("fault.schedule", scheduled_faults("a"), scheduled_faults("b")),
        fault("fault.at", "at = \"1s\"", "at = \"2s\""),
        fault("fault.for", "for = \"1s\"", "for = \"2s\""),
        with("fault.pick", FAULT, "pick = \"minority\""),
        with("fault.victims", FAULT, "victims = 2"),
        with("fault.operation", FAULT, "operation = \"add\""),
        with(
            "fault.how",
            &changed(
                "\"kill\"",
                "\"corrupt\"",
                &changed("\"worker\"", "\"leader\"", FAULT),
            ),
            "how = \"mute\"",
        ),
        control_plane("fault.cache", "\"power-loss\"", "cache = \"1s\""),
        (
            "fault.offset",
            changed(
                "\"kill\"\nrole = \"worker\"",
                "\"clock\"\nrole = \"control-plane\"\noffset = \"1h\"",
                FAULT,
            ),
            changed(
                "\"kill\"\nrole = \"worker\"",
                "\"clock\"\nrole = \"control-plane\"\noffset = \"-1h\"",
                FAULT,
            ),
        ),
        with(
            "fault.cores",
            &changed("\"kill\"\nrole = \"worker\"", "\"cpu-stress\"", FAULT),
            "cores = 2",
        ),
        slow("fault.duplicate", "duplicate = 0.5"),
        slow("fault.reorder", "reorder = 0.5"),
        (
            "fault.part",
            changed("\"worker\"", "\"control-plane\"", FAULT),
            changed("\"worker\"", "\"control-plane\"\npart = \"fleet\"", FAULT),
        ),
        with("expect", "", EXPECT),
        ("expect.that", EXPECT.to_owned(), changed("lost", "wrong", EXPECT)),
        with("expect.when", EXPECT, "when = \"always\""),
        with("expect.name", EXPECT, "name = \"n\""),
        with("expect.abort", EXPECT, "abort = true"),
        with("expect.grace", &abort, "grace = \"1s\""),
        with("compare", "", compare),
        (
            "compare.arms",
            compare.to_owned(),
            changed("keda", "kpa", compare),
        ),
        with("compare.fail_if", compare, "fail_if = [\"p99 > +10%\"]"),
        with("compare.max_trials", compare, "max_trials = 12"),
        with("compare.order", compare, "order = \"blocked\""),
        with("safety", "", "[safety]\nmax_fault = \"2s\""),
        with("safety.max_fault", "", "[safety]\nmax_fault = \"2s\""),
    ]
}

/// Two faults of one schedule.
fn scheduled_faults(schedule: &str) -> String {
    let first = format!("{FAULT}\nevery = \"2s\"\nschedule = \"{schedule}\"\n");
    format!("{first}{}", first.replace("\"f\"", "\"g\""))
}
