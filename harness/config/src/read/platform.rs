//! Reads `[platform]` into a `PlatformConfig`; missing keys have the platform's defaults.

use std::time::Duration;

use tally_model::{
    Dispatch, LeaderChange, Limits, Operation, PlatformConfig, Protocol, Scaler, Suite, Timing, Work,
    WorkDistribution, WorkKind,
};

use crate::diagnose::Diagnostics;
use crate::read::{Reader, scaling};

/// Reads the table.
pub(crate) fn read(reader: &Reader<'_>, diagnostics: &mut Diagnostics) -> PlatformConfig {
    let mut config = PlatformConfig::default();
    let named = |name, diagnostics: &mut Diagnostics| reader.choice(name, diagnostics);
    update(
        &mut config.protocol,
        named("protocol", diagnostics).and_then(Protocol::from_name),
    );
    update(
        &mut config.suite,
        named("suite", diagnostics).and_then(Suite::from_name),
    );
    update(
        &mut config.dispatch,
        named("dispatch", diagnostics).and_then(Dispatch::from_name),
    );
    update(&mut config.replicas, config.protocol.sizes().first().copied());
    update(
        &mut config.replicas,
        reader.integer("replicas", diagnostics).map(|n| n as u8),
    );
    update(
        &mut config.count_leader_vote,
        reader.flag("count-leader-vote", diagnostics),
    );
    let leader = named("leader", diagnostics).and_then(LeaderChange::from_name);
    config.leader = leader;
    update(&mut config.leader_lock, reader.flag("leader-lock", diagnostics));
    if let Some((scaler, program)) = scaling::driving(reader, diagnostics) {
        config.scaler = scaler;
        config.scaling.program = program;
    }
    scaling::read(&mut config.scaling, reader, diagnostics);
    update(
        &mut config.threshold,
        reader.integer("threshold", diagnostics).map(|n| n as u32),
    );
    update(
        &mut config.bounds.min,
        reader.integer("min", diagnostics).map(|n| n as u32),
    );
    update(
        &mut config.bounds.max,
        reader.integer("max", diagnostics).map(|n| n as u32),
    );
    timing(&mut config.timing, reader, diagnostics);
    limits(&mut config.limits, reader, diagnostics);
    config.work = work(reader, diagnostics);
    check(&config, reader, diagnostics);
    check_leader(&config, reader, diagnostics);
    check_whole(&config, reader, diagnostics);
    check_ways(&config, reader, diagnostics);
    config
}

pub(super) fn update<T>(field: &mut T, value: Option<T>) {
    if let Some(value) = value {
        *field = value;
    }
}

fn timing(timing: &mut Timing, reader: &Reader<'_>, diagnostics: &mut Diagnostics) {
    let fields: [(&str, &mut Duration); 12] = [
        ("visibility", &mut timing.visibility),
        ("probe-interval", &mut timing.probe_interval),
        ("probe-timeout", &mut timing.probe_timeout),
        ("quorum-timeout", &mut timing.quorum_timeout),
        ("task-timeout", &mut timing.task_timeout),
        ("scale-tick", &mut timing.scale_tick),
        ("scale-down-after", &mut timing.scale_down_after),
        ("drain-timeout", &mut timing.drain_timeout),
        ("report-poll", &mut timing.report_poll),
        ("report-sleep", &mut timing.report_sleep),
        ("retention", &mut timing.retention),
        ("start-timeout", &mut timing.start_timeout),
    ];
    for (name, field) in fields {
        update(field, reader.duration(name, diagnostics));
    }
    update(
        &mut timing.probe_misses,
        reader.integer("probe-misses", diagnostics).map(|n| n as u32),
    );
}

fn limits(limits: &mut Limits, reader: &Reader<'_>, diagnostics: &mut Diagnostics) {
    let durations: [(&str, &mut Duration); 4] = [
        ("head-timeout", &mut limits.head_timeout),
        ("body-timeout", &mut limits.body_timeout),
        ("idle-timeout", &mut limits.idle_timeout),
        ("wait", &mut limits.wait),
    ];
    for (name, field) in durations {
        update(field, reader.duration(name, diagnostics));
    }
    let counts: [(&str, &mut usize); 3] = [
        ("pending", &mut limits.pending),
        ("connections", &mut limits.connections),
        ("in-flight", &mut limits.in_flight),
    ];
    for (name, field) in counts {
        update(field, reader.integer(name, diagnostics).map(|n| n as usize));
    }
    update(
        &mut limits.pending_bytes,
        reader.size("pending-bytes", diagnostics),
    );
    update(&mut limits.body, reader.size("body", diagnostics));
    update(&mut limits.headers, reader.size("headers", diagnostics));
    update(
        &mut limits.receives,
        reader.integer("receives", diagnostics).map(|n| n as u32),
    );
}

/// A partly specified service time.
#[derive(Clone, Copy, Default)]
struct Partial {
    kind: Option<WorkKind>,
    mean: Option<Duration>,
    distribution: Option<WorkDistribution>,
    replicas: Option<bool>,
    processor: Option<u8>,
}

impl Partial {
    fn read(reader: &Reader<'_>, diagnostics: &mut Diagnostics) -> Self {
        let mean = reader.duration("mean", diagnostics);
        if mean.is_some_and(|mean| mean.is_zero()) {
            diagnostics
                .at(&reader.place_of("mean"), "F0205", "`mean` cannot be 0")
                .label("out of bounds")
                .help("leave `work` out for no service time");
        }
        Self {
            kind: reader.choice("kind", diagnostics).and_then(WorkKind::from_name),
            mean,
            distribution: reader
                .choice("dist", diagnostics)
                .and_then(WorkDistribution::from_name),
            replicas: reader.flag("replicas", diagnostics),
            processor: reader
                .integer("processor", diagnostics)
                .map(|percent| percent as u8),
        }
    }

    fn or(self, base: Self) -> Self {
        Self {
            kind: self.kind.or(base.kind),
            mean: self.mean.or(base.mean),
            distribution: self.distribution.or(base.distribution),
            replicas: self.replicas.or(base.replicas),
            processor: self.processor.or(base.processor),
        }
    }

    /// True if some of its time can be spent without the processor.
    fn waits(self) -> bool {
        self.kind != Some(WorkKind::Spin)
    }

    fn complete(self) -> Option<Work> {
        Some(Work {
            kind: self.kind.unwrap_or(WorkKind::Delay),
            mean: self.mean?,
            distribution: self.distribution.unwrap_or(WorkDistribution::Exponential),
            replicas: self.replicas.unwrap_or(false),
            processor: self.processor.unwrap_or(0),
        })
    }
}

/// Refuses `processor`, which is a share of a delay and has no effect on `spin`.
fn refuse_processor(work: &Reader<'_>, diagnostics: &mut Diagnostics) {
    if work.has("processor") {
        diagnostics
            .at(
                &work.place_of("processor"),
                "F0210",
                "`kind = \"spin\"` burns all of its time",
            )
            .label("without effect")
            .help("leave `processor` out, or choose `kind = \"delay\"`");
    }
}

/// Reads `work = { mean = "20ms" }` for all operations and `work.add = { ... }` for one, which inherits the rest.
fn work(platform: &Reader<'_>, diagnostics: &mut Diagnostics) -> [Option<Work>; 4] {
    let mut work = [None; 4];
    let Some(reader) = platform.table("work", diagnostics) else {
        return work;
    };
    let base = Partial::read(&reader, diagnostics);
    let mut any = base.mean.is_some();
    let mut any_waits = false;
    for operation in Operation::ALL {
        let own = reader.table(operation.name(), diagnostics);
        let partial = own
            .as_ref()
            .map_or(base, |own| Partial::read(own, diagnostics).or(base));
        work[operation.index()] = partial.complete();
        any |= own.is_some();
        any_waits |= partial.waits();
        if let Some(own) = own.as_ref().filter(|_| !partial.waits()) {
            refuse_processor(own, diagnostics);
        }
        if let Some(own) = own.filter(|own| partial.mean.is_none() && !own.has("mean")) {
            diagnostics
                .at(
                    &own.place,
                    "F0202",
                    format!("`mean` is missing in `work.{operation}`"),
                )
                .label("in this table")
                .help("add `mean = \"20ms\"` here or in `work`");
        }
    }
    if !any_waits {
        refuse_processor(&reader, diagnostics);
    }
    if !any && !reader.has("mean") {
        diagnostics
            .at(&reader.place, "F0202", "`mean` is missing in `work`")
            .label("in this table")
            .help("add `mean = \"20ms\"`: the mean service time");
    }
    work
}

/// Reports values that contradict each other.
fn check(config: &PlatformConfig, reader: &Reader<'_>, diagnostics: &mut Diagnostics) {
    let bounds = config.bounds;
    if bounds.min > bounds.max {
        let name = if reader.has("min") { "min" } else { "max" };
        diagnostics
            .at(
                &reader.place_of(name),
                "F0205",
                format!("`min` is {} and `max` is {}", bounds.min, bounds.max),
            )
            .label("no number fits")
            .help("write a `min` that is not above `max`");
    }
    if let Scaler::Fixed(count) = config.scaler
        && !(bounds.min..=bounds.max).contains(&count)
    {
        diagnostics
            .at(
                &reader.place_of("scaler"),
                "F0205",
                format!(
                    "`fixed-{count}` is outside of {}..{} sets",
                    bounds.min, bounds.max
                ),
            )
            .label("never reached")
            .help("widen `min` and `max`, or fix a number between them");
    }
    if config.protocol == Protocol::None && reader.has("replicas") {
        // With `--set` or as an arm, a file can be played without replicas although it has keys about them.
        if reader.place_of("protocol").set.is_some() && reader.place_of("replicas").set.is_none() {
            return;
        }
        diagnostics
            .at(
                &reader.place_of("replicas"),
                "F0210",
                "`protocol = \"none\"` has no replicas",
            )
            .label("without effect")
            .help("leave `replicas` out, or choose another protocol");
    } else if reader.has("replicas") && !config.protocol.sizes().contains(&config.replicas) {
        let (protocol, replicas) = (config.protocol, config.replicas);
        let sizes: Vec<String> = protocol.sizes().iter().map(u8::to_string).collect();
        diagnostics
            .at(
                &reader.place_of("replicas"),
                "F0205",
                format!("`protocol = \"{protocol}\"` has no sets of {replicas} replicas"),
            )
            .label("no f fits")
            .help(format!("write {}", sizes.join(" or ")));
    }
}

/// An expression that is not split is computed by one worker, without replicas.
fn check_whole(config: &PlatformConfig, reader: &Reader<'_>, diagnostics: &mut Diagnostics) {
    if config.dispatch != Dispatch::Whole || config.protocol == Protocol::None {
        return;
    }
    let problem = format!(
        "`dispatch = \"whole\"` has no replicas, and `protocol` is \"{}\"",
        config.protocol
    );
    diagnostics
        .at(&reader.place_of("dispatch"), "F0210", problem)
        .label("one worker computes the whole expression")
        .help("write `protocol = \"none\"` as well, or compare with `--against whole`, which does");
}

/// Refuses keys that belong to another choice than the one in the file.
fn check_ways(config: &PlatformConfig, reader: &Reader<'_>, diagnostics: &mut Diagnostics) {
    let (collects, polls) = (
        config.protocol == Protocol::Collect,
        config.dispatch == Dispatch::Report,
    );
    for (key, choice, way, is_chosen) in [
        ("count-leader-vote", "protocol", "collect", collects),
        ("report-poll", "dispatch", "report", polls),
        ("report-sleep", "dispatch", "report", polls),
    ] {
        if is_chosen || !reader.has(key) {
            continue;
        }
        // With `--set` or as an arm, a file can be played with another choice although it has keys about the first. An
        // unknown choice was reported already.
        let is_known = reader.choice(choice, &mut Diagnostics::default()).is_some();
        if reader.has(choice) && (reader.place_of(choice).set.is_some() || !is_known) {
            continue;
        }
        diagnostics
            .at(
                &reader.key_place(key),
                "F0210",
                format!("`{key}` means nothing without `{choice} = \"{way}\"`"),
            )
            .label("without effect")
            .help(format!("leave it out, or write `{choice} = \"{way}\"`"));
    }
}

/// Refuses leader settings that the protocol does not support.
fn check_leader(config: &PlatformConfig, reader: &Reader<'_>, diagnostics: &mut Diagnostics) {
    let protocol = config.protocol;
    let ways = protocol.leader_changes();
    if let Some(leader) = config.leader.filter(|leader| !ways.contains(leader)) {
        let names: Vec<String> = ways.iter().map(|way| format!("`{way}`")).collect();
        let help = match names.as_slice() {
            [] => "nobody leads there: leave `leader` out".to_owned(),
            names => format!("it has {}", names.join(" and ")),
        };
        let problem = format!("`protocol = \"{protocol}\"` has no `leader = \"{leader}\"`");
        diagnostics
            .at(&reader.place_of("leader"), "F0210", problem)
            .label("another protocol's")
            .help(help);
    }
    if config.leader_lock && protocol != Protocol::Collect {
        let problem = format!("`protocol = \"{protocol}\"` has no `leader-lock`");
        diagnostics
            .at(&reader.place_of("leader-lock"), "F0210", problem)
            .label("without effect")
            .help("leave it out, or write `protocol = \"collect\"`");
    }
}
