//! Faults of services: which programs they can hit, which routes they affect, and when they repeat.

use std::time::Duration;

use serde_json::json;
use tally_config::{LOAD, Plan, When, parse};
use tally_core::{Pick, Primitive};
use tally_platform_config::{PlatformExperiment, format};

/// A front end that connects to three members of a store, which connect to each other.
fn experiment(faults: &str) -> String {
    let member = |own: &str, others: [&str; 2]| {
        let [a, b] = others.map(|other| format!("{{{{ port.{other} }}}}"));
        format!(
            "[[program]]\nname = \"{own}\"\ncommand = [\"./store\", \"{{{{ port }}}}\", \"{a}\", \"{b}\"]\n"
        )
    };
    let members = [
        member("a", ["b", "c"]),
        member("b", ["a", "c"]),
        member("c", ["a", "b"]),
    ];
    format!(
        "version = 1\nname = \"x\"\nphases = {{ warmup = \"1s\", measure = \"20s\" }}\n{}\
         [target]\ncommand = [\"./front\", \"{{{{ port }}}}\", \"{{{{ port.a }}}}\"]\n\
         [[load]]\nname = \"l\"\npattern = \"constant\"\nrate = \"5/s\"\nrequest = \"GET /\"\n\
         [[fault]]\nname = \"f\"\nat = \"2s\"\nfor = \"1s\"\n{faults}\n",
        members.concat()
    )
}

/// Each occurrence has its own name, random draw and time, and expectations refer to all of them by one name.
#[test]
fn a_fault_repeats_until_the_phase_ends() {
    let text =
        experiment("kind = \"kill\"\nprogram = [\"a\", \"b\", \"c\"]\npick = \"majority\"\nevery = \"5s\"");
    let experiment = parse(&text, format()).unwrap();
    let fault = &experiment.faults[0];
    assert_eq!(
        (fault.selector.pick, fault.selector.among.len()),
        (Pick::Majority, 3)
    );
    let plan = Plan::expand(&experiment, format());
    let second = |nanos: u64| nanos / 1_000_000_000;
    let times: Vec<_> = plan
        .faults
        .iter()
        .map(|fault| (fault.name.as_str(), second(fault.start)))
        .collect();
    assert_eq!(times, [("f#1", 3), ("f#2", 8), ("f#3", 13), ("f#4", 18)]);
    assert_ne!(plan.faults[0].seed, plan.faults[1].seed);
    assert_eq!(plan.windows(&When::During(Some("f".to_owned()))).len(), 4);
    assert!(
        fault.start_times(Duration::from_secs(18)).count() == 4,
        "the last one ends with the phase"
    );
}

/// Each slot has exactly one fault, all faults occur equally often, and the seed decides the order.
#[test]
fn a_schedule_draws_one_fault_for_each_time() {
    let schedule = "every = \"3s\"\nschedule = \"s\"";
    let text = experiment(&format!(
        "kind = \"kill\"\n{schedule}\n[[fault]]\nname = \"g\"\nkind = \"pause\"\nat = \"2s\"\nfor = \"2s\"\n{schedule}"
    ));
    let order = |seed: u32| {
        let plan = Plan::expand(
            &parse(&format!("seed = {seed}\n{text}"), format()).unwrap(),
            format(),
        );
        let starts: Vec<u64> = plan
            .faults
            .iter()
            .map(|fault| fault.start / 1_000_000_000)
            .collect();
        assert_eq!(starts, [3, 6, 9, 12, 15, 18]);
        assert_eq!(plan.windows(&When::During(Some("g".to_owned()))).len(), 3);
        plan.faults
            .into_iter()
            .map(|fault| fault.name)
            .collect::<Vec<_>>()
    };
    assert_eq!(order(1), order(1));
    assert!((2..9).any(|seed| order(seed) != order(1)));
    for (wrong, reported) in [
        (text.replacen("\"3s\"", "\"4s\"", 1), "do not share their times"),
        (text.replace("\"3s\"", "\"30s\""), "time for 1"),
        (text.replacen("\"s\"", "\"t\"", 1), "only this fault"),
    ] {
        let diagnostics = parse(&wrong, format()).unwrap_err();
        assert!(
            diagnostics.iter().any(|one| one.message.contains(reported)),
            "{diagnostics:?}"
        );
    }
}

/// A minority is the most that is less than half, and a majority the fewest that is more than half.
#[test]
fn pick_sizes_follow_the_number_of_candidates() {
    for (all, minority, majority) in [(1, 0, 1), (2, 0, 2), (3, 1, 2), (4, 1, 3), (5, 2, 3)] {
        assert_eq!(
            (Pick::Minority.victim_count(all), Pick::Majority.victim_count(all)),
            (minority, majority),
            "{all}"
        );
        assert_eq!(
            (Pick::One.victim_count(all), Pick::All.victim_count(all)),
            (1, all)
        );
    }
}

/// Programs on the same side of a partition still reach each other; a slow program is slow for its callers, but not in its own
/// calls.
#[test]
fn network_faults_affect_only_the_selected_routes() {
    let affected = |fault: &str, victims: &[&str]| -> Vec<String> {
        let experiment = parse(&experiment(fault), format()).unwrap();
        let service = experiment.service().unwrap();
        let Some(Primitive::Network(network)) = experiment.faults[0].kind.primitive() else {
            panic!("{fault} is a fault of the network");
        };
        let routes = service.links().into_iter().map(|link| (link.from, link.to));
        let affected = routes.filter(|(from, to)| {
            network
                .direction_on(from, to, |name| victims.contains(&name))
                .is_some()
        });
        affected.map(|(from, to)| format!("{from}>{to}")).collect()
    };
    assert_eq!(LOAD, "");
    assert_eq!(affected("kind = \"blackhole\"", &["service"]), [">service"]);
    let slow = "kind = \"slow\"\ndelay = \"1ms\"\nprogram = \"a\"";
    assert_eq!(affected(slow, &["a"]), ["b>a", "c>a", "service>a"]);
    assert_eq!(
        affected(&format!("{slow}\nfrom = \"service\""), &["a"]),
        ["service>a"]
    );
    let cut = "kind = \"partition\"\nprogram = [\"a\", \"b\", \"c\"]\npick = \"majority\"";
    assert_eq!(
        affected(cut, &["a", "b"]),
        ["a>c", "b>c", "c>a", "c>b", "service>a"]
    );
}

/// The error messages for an experiment with this fault on a platform member.
fn member_fault_errors(fault: &str) -> Vec<String> {
    let text = format!(
        "version = 1\nname = \"x\"\nphases = {{ measure = \"20s\", drain = \"60s\" }}\n\
         [[load]]\nname = \"l\"\npattern = \"constant\"\nrate = \"5/s\"\nexpr = {{ kind = \"flat\" }}\n\
         [[fault]]\nname = \"f\"\nat = \"2s\"\nfor = \"1s\"\n{fault}\n"
    );
    match parse(&text, format()) {
        Ok(experiment) => {
            assert!(experiment.platform().breakable, "{fault}");
            Vec::new()
        }
        Err(diagnostics) => diagnostics
            .iter()
            .map(|problem| problem.message.clone())
            .collect(),
    }
}

/// The network of a worker or a replica can be slow or cut; unsupported faults are refused by name.
#[test]
fn network_faults_of_members_are_validated() {
    for fault in [
        "kind = \"partition\"\nrole = \"follower\"\npick = \"minority\"",
        "kind = \"partition\"\nrole = \"follower\"\npick = \"majority\"",
        "kind = \"partition\"\nmember = \"add-0/replica-2\"",
        "kind = \"blackhole\"\nrole = \"leader\"\ndirection = \"downstream\"",
        "kind = \"slow\"\nrole = \"worker\"\npick = \"all\"\nduplicate = 0.5\nreorder = 1",
        "kind = \"slow\"\nrole = \"worker\"\ndelay = \"5ms\"\njitter = \"5ms\"\nloss = 0.1",
    ] {
        assert_eq!(member_fault_errors(fault), [""; 0], "{fault}");
    }
    for (fault, named) in [
        (
            "kind = \"kill\"\nrole = \"leader\"\npick = \"majority\"",
            "`majority`",
        ),
        ("kind = \"kill\"\nmember = \"add-0\"", "`add-0`"),
        (
            "kind = 'kill'\nrole = 'worker'\nvictims = 2\npick = 'all'",
            "`pick`",
        ),
        ("kind = 'partition'\nrole = 'worker'\nvictims = 2", "`victims`"),
        ("kind = 'kill'\nmember = 'add-0/worker'\nvictims = 2", "`victims`"),
        (
            "kind = \"kill\"\nmember = \"add-0/worker\"\npick = \"one\"",
            "`pick`",
        ),
        ("kind = \"reset\"\nrole = \"worker\"", "`reset`"),
        (
            "kind = \"slow\"\nrole = \"worker\"\nbandwidth = \"1KiB\"",
            "`bandwidth`",
        ),
        ("kind = \"blackhole\"\nrole = \"worker\"\nfrom = \"a\"", "`from`"),
        (
            "kind = \"partition\"\nrole = \"control-plane\"",
            "workers and replicas",
        ),
        (
            "kind = \"partition\"\nrole = \"follower\"\npick = \"all\"",
            "`all`",
        ),
        ("kind = \"kill\"\nrole = \"worker\"\ndelay = \"5ms\"", "`delay`"),
    ] {
        let diagnostics = member_fault_errors(fault);
        assert!(
            diagnostics.len() == 1 && diagnostics[0].contains(named),
            "{fault}: {diagnostics:?}"
        );
    }
    let doubled = experiment("kind = \"slow\"\nduplicate = 0.5");
    assert!(
        parse(&doubled, format()).is_err(),
        "bytes of a connection cannot be doubled"
    );
}

/// An experiment with a fault, of Tally's own platform or of a service that `target` describes.
fn with_fault(target: &str, fault: &str) -> String {
    let payload = if target.is_empty() {
        "expr = { kind = \"flat\" }"
    } else {
        "request = \"GET /\""
    };
    format!(
        "version = 1\nname = \"x\"\nphases = {{ measure = \"20s\", drain = \"60s\" }}\n{target}\n\
         [[load]]\nname = \"l\"\npattern = \"constant\"\nrate = \"5/s\"\n{payload}\n\
         [[fault]]\nname = \"f\"\nat = \"2s\"\nfor = \"1s\"\n{fault}\n"
    )
}

/// The error messages for that experiment.
fn messages(target: &str, fault: &str) -> Vec<String> {
    let diagnostics = parse(&with_fault(target, fault), format())
        .err()
        .unwrap_or_default();
    diagnostics
        .iter()
        .map(|problem| problem.message.clone())
        .collect()
}

/// Disk, clock, CPU and memory faults are accepted where they can have an effect, and refused by name elsewhere.
#[test]
fn host_faults_are_accepted_only_where_they_apply() {
    const CONTROL: &str = "role = \"control-plane\"";
    const PROGRAM: &str = "[target]\ncommand = [\"./x\"]";
    const STORE: &str = "[target]\ncommand = [\"./x\", \"{{ folder }}\"]";
    const LOCAL: &str = "[target]\nurl = \"http://127.0.0.1:81\"";
    const REMOTE: &str = "[target]\nurl = \"http://192.0.2.1:81\"\n[safety]\nhosts = [\"192.0.2.1\"]";
    for (target, fault) in [
        ("", format!("kind = \"disk-full\"\n{CONTROL}")),
        ("", format!("kind = \"disk-slow\"\ndelay = \"5ms\"\n{CONTROL}")),
        ("", format!("kind = \"power-loss\"\ncache = \"1s\"\n{CONTROL}")),
        ("", format!("kind = \"clock\"\noffset = \"-1h\"\n{CONTROL}")),
        ("", "kind = \"cpu-stress\"\ncores = 2".to_owned()),
        (PROGRAM, "kind = \"cpu-stress\"".to_owned()),
        (STORE, "kind = \"power-loss\"".to_owned()),
        (STORE, "kind = \"disk-slow\"\ndelay = \"5ms\"".to_owned()),
        (LOCAL, "kind = \"cpu-stress\"".to_owned()),
        (PROGRAM, "kind = \"memory\"\nlimit = \"64MiB\"".to_owned()),
    ] {
        assert_eq!(messages(target, &fault), [""; 0], "{fault}");
    }
    for (target, fault, named) in [
        (
            "",
            "kind = \"disk-full\"\nrole = \"worker\"".to_owned(),
            "control plane",
        ),
        ("", format!("kind = \"disk-slow\"\n{CONTROL}"), "slow"),
        (
            "",
            format!("kind = \"disk-full\"\ndelay = \"5ms\"\n{CONTROL}"),
            "`delay`",
        ),
        (
            "",
            format!("kind = \"disk-fail\"\ncache = \"5ms\"\n{CONTROL}"),
            "`cache`",
        ),
        ("", format!("kind = \"clock\"\n{CONTROL}"), "`offset`"),
        (
            "",
            format!("kind = \"clock\"\noffset = \"3 days\"\n{CONTROL}"),
            "3 days",
        ),
        ("", format!("kind = \"cpu-stress\"\n{CONTROL}"), "`role`"),
        (
            "",
            format!("kind = \"memory\"\nlimit = \"64MiB\"\n{CONTROL}"),
            "`memory`",
        ),
        (PROGRAM, "kind = \"disk-full\"".to_owned(), "`disk-full`"),
        (PROGRAM, "kind = \"memory\"".to_owned(), "`limit`"),
        (
            LOCAL,
            "kind = \"memory\"\nlimit = \"64MiB\"".to_owned(),
            "`memory`",
        ),
        (LOCAL, "kind = \"power-loss\"".to_owned(), "`power-loss`"),
        (
            STORE,
            "kind = \"power-loss\"\ncache = \"1s\"".to_owned(),
            "`cache`",
        ),
        (REMOTE, "kind = \"cpu-stress\"".to_owned(), "`cpu-stress`"),
    ] {
        let reported = messages(target, &fault);
        assert!(
            reported.len() == 1 && reported[0].contains(named),
            "{target} {fault}: {reported:?}"
        );
    }
}

/// A kind is stored and logged as in earlier releases, and can be restored.
#[test]
fn kinds_keep_their_stored_form() {
    const STORE: &str = "[target]\ncommand = [\"./x\", \"{{ folder }}\"]";
    let network = |does: &str, way: &str| json!({ "network": { "does": does, "way": way } });
    let (busy, memory) = (
        json!({ "neighbour": { "busy": 1 } }),
        json!({ "neighbour": { "memory": 1 << 20 } }),
    );
    for (target, keys, logged, stored) in [
        (STORE, "'kill'", "kill", json!("kill")),
        (
            STORE,
            "'blackhole'\ndirection = 'upstream'",
            "silence",
            network("silence", "there"),
        ),
        (
            STORE,
            "'blackhole'\ndirection = 'downstream'",
            "silence",
            network("silence", "back"),
        ),
        (STORE, "'half-open'", "half-open", network("half-open", "both")),
        ("", "'cpu-stress'", "busy", busy),
        (STORE, "'memory'\nlimit = '1MiB'", "memory", memory),
        (STORE, "'disk-full'", "disk-full", json!({ "disk": "full" })),
        (
            STORE,
            "'command'\ndo = ['x']",
            "command",
            json!({ "command": { "do": ["x"] } }),
        ),
        (
            "",
            "'node-kill'\nrole = 'worker'",
            "node-kill",
            json!("node-kill"),
        ),
        ("", "'corrupt'\nrole = 'leader'", "corrupt", json!("corrupt")),
        (
            "",
            "'corrupt'\nrole = 'leader'\nhow = 'mute'",
            "corrupt",
            json!({ "lie": "mute" }),
        ),
        (
            "",
            "'clock'\nrole = 'control-plane'\noffset = '-2s'",
            "clock",
            json!({ "clock": { "ahead": -2_000 } }),
        ),
    ] {
        let written = json!(parse(&with_fault(target, &format!("kind = {keys}")), format()).unwrap());
        let fault = &written["faults"][0];
        assert_eq!(fault["kind"], stored, "{keys}");
        assert!(
            fault["role"].is_string() && fault["pick"] == "one" && fault.get("operation").is_some(),
            "{fault}"
        );
        let mut restored = serde_json::from_value(written).unwrap();
        format().restore(&mut restored).unwrap();
        assert_eq!(restored.faults[0].kind.info().stored_name, logged);
    }
}
