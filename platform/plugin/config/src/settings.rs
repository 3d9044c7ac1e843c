//! `[platform]`: its keys, the fields of [`PlatformConfig`] that they set, and the rules between them.

mod functions;
mod policy;
mod pools;
mod work;

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use tally_config::{DAY, Diagnostics, HOUR, Kind, Reader, Section, Table, choices, keys, quoted};
use tally_model::{
    Dispatch, Drift, HpaMetric, HpaRules, HpaVersion, LeaderChange, PlatformConfig, Pools, Protocol, Scaler,
    Suite, Timing,
};

use crate::experiment::Settings;
use functions::Declared;
use policy::{Policies, Policy, Shadows};
use work::WorkKeys;

/// Declares a table like [`keys!`]. Where a key ends in `=> field`, `apply` sets that field of `$target`, through the function
/// after `by` if there is one.
macro_rules! settings {
    ($name:ident in $title:literal for $target:ty {$(
        $(#[doc = $help:literal])+
        $key:ident: $type:ty $(= $kind:expr)? $(, default $default:literal)?
        $(=> [$($field:ident).+ $(by $convert:path)?])?;
    )+} $($rest:tt)*) => {
        keys! {
            struct $name in $title { $($(#[doc = $help])+ $key: $type $(= $kind)? $(, default $default)?;)+ }
            $($rest)*
        }

        impl $name {
            fn apply(&self, target: &mut $target) -> Option<()> {
                $($(
                    let value = self.$key;
                    $(let value = $convert(value)?;)?
                    target.$($field).+ = value;
                )?)+
                Some(())
            }
        }
    };
}

/// A duration from `min` milliseconds to an hour.
const fn duration_from_ms(min: u64) -> Kind {
    Kind::duration(min, HOUR)
}

choices! {
    enum Preset {
        /// The original report's design: `protocol = "collect"`, `leader = "admin-replace"`, `leader_lock = true`, `suite = "report"`
        /// and `dispatch = "report"`.
        Report = "report",
    }
}

/// The declaration of `[platform]`.
pub(crate) const PLATFORM: &Section = PlatformKeys::SECTION;

settings! {
    PlatformKeys in "[platform]" for PlatformConfig {
        /// Other defaults for several keys at once. Keys that are given still apply. Default: none.
        preset: Option<Preset>;
        /// The protocol by which the replicas of a set agree; `none` has no replicas.
        protocol: &'static str = Kind::choice(Protocol::WORDS), default "pbft" => [protocol by Protocol::from_name];
        /// The signature and digest algorithms: Ed25519 and BLAKE3, or RSA and MD5.
        suite: &'static str = Kind::choice(Suite::WORDS), default "modern" => [suite by Suite::from_name];
        /// Replicas per set: 3f+1, so 4 or 7; with `vote` and `direct` 2f+1, so 3, 5 or 7. Default: f = 1.
        replicas: Option<u8> = Kind::OneOf(&[3, 4, 5, 7]);
        /// `collect`: whether the leader's own vote counts toward the quorum.
        count_leader_vote: bool, default true => [count_leader_vote];
        /// How a failed leader is replaced: `view-change` with `pbft`; `election` (the default) or `admin-replace` with `collect`.
        leader: Option<&'static str> = Kind::choice(LeaderChange::WORDS);
        /// `collect`: whether a leader must hold its set's lock in the metadata store.
        leader_lock: bool, default false => [leader_lock];
        /// `pbft`: whether the scheduler [asks the replicas itself](../platform/consensus.md#the-fallback) while their set cannot
        /// order its tasks. Turn it off to study PBFT alone.
        fallback: bool, default true => [fallback];
        /// When a ready task is dispatched: at once, or by the original report's polling. `whole` has one worker compute each
        /// expression, without splitting it and without replicas.
        dispatch: &'static str = Kind::choice(Dispatch::WORDS), default "event" => [dispatch by Dispatch::from_name];
        /// [Which sets take which tasks](../platform/scaling.md#pools-and-slots). `shared` changes the default `scaler` to `kalman`.
        pools: &'static str = Kind::choice(Pools::WORDS), default "per-operation" => [pools by Pools::from_name];
        /// How many service times pass at once on one member. Default: 1; in a shared pool 16, or as many as one CPU can serve.
        slots: Option<u32> = Kind::integer(1, 1_024);
        /// The scaling policy that sets the number of worker sets. `fixed-N` keeps N, and a path such as `./mine.py` runs
        /// [your own program](../guides/autoscalers.md#write-your-own-autoscaler).
        scaler: Policy, default "threshold";
        /// Policies whose decisions are recorded but not applied. Default: none.
        shadows: Option<Shadows>;
        /// Policies that `tally sim` compares on the same arrivals instead of running `scaler`, or `all`.
        policies: Option<Policies>;
        /// The latency objective of model-based policies: the p95 of the time from a task being ready to its answer.
        objective: Duration = duration_from_ms(1), default "500ms" => [scaling.objective];
        /// How often the scheduler reports the statistics of each layer.
        scale_interval: Duration = Kind::duration(100, 60_000), default "1s" => [scaling.interval];
        /// Extra start-up time for each process of a set, as if a node had to be provisioned first. Default: none, and 60ms in
        /// virtual time.
        start_delay: Option<Duration> = Kind::duration(10, 30_000) => [scaling.start_delay];
        /// In virtual time: the number of CPUs that all processes share, including pods that are starting. Default: unlimited.
        cpus: Option<u32> = Kind::integer(1, 1_024) => [scaling.processors];
        /// A change of the service times during the measure phase. Default: none.
        drift: Option<DriftKeys>;
        /// Parameters of the `hpa` policy.
        hpa: Option<HpaKeys>;
        /// A layer with more waiting tasks than this for each slot is overloaded.
        threshold: u32 = Kind::integer(1, 100_000), default 4 => [threshold];
        /// The minimum number of sets per layer. With 0, an idle layer has none.
        min: u32 = Kind::integer(0, 64), default 1 => [bounds.min];
        /// The maximum number of sets per layer.
        max: u32 = Kind::integer(1, 64), default 8 => [bounds.max];
        /// On a cluster and in virtual time: the number of [warm spares](../platform/consensus.md#warm-spares), which replace
        /// failed members without waiting for a pod to start. They count in `pod_seconds`. Default: none.
        spares: Option<u32> = Kind::integer(0, 8) => [scaling.spares];
        /// The service time of the operations. Default: none.
        work: Option<Table<WorkKeys>>;
        /// [Functions](../platform/functions.md#test-it) that `expr` can call: `{ score = "score.wasm" }`. Paths are relative to
        /// the experiment file. One that `request` [loads over HTTP](../platform/functions.md#test-it), or that has variables, is a table:
        /// `{ api = { path = "api.wasm", http = true, env = { SALT = "{{ env.SALT }}" } } }`. A [synthetic function](../platform/scaling.md#many-functions) has a service time instead:
        /// `{ resize = { mean = "80ms" } }`.
        functions: Vec<Declared> = Kind::Values;
        /// The visibility timeout of a received message.
        visibility: Duration = duration_from_ms(100), default "30s" => [timing.visibility];
        /// The interval between health probes of a member.
        probe_interval: Duration = duration_from_ms(10), default "200ms" => [timing.probe_interval];
        /// The timeout of one health probe.
        probe_timeout: Duration = duration_from_ms(10), default "500ms" => [timing.probe_timeout];
        /// How many consecutive failed probes mark a member as faulty.
        probe_misses: u32 = Kind::integer(1, 100), default 2 => [timing.probe_misses];
        /// How long a worker waits for its replicas. A layer that takes calls of functions has four times as long.
        quorum_timeout: Duration = duration_from_ms(10), default "2s" => [timing.quorum_timeout];
        /// How long a dispatched task may take. A layer that takes calls of functions has four times as long.
        task_timeout: Duration = duration_from_ms(10), default "5s" => [timing.task_timeout];
        /// How often the scaling policy is evaluated.
        scale_tick: Duration = duration_from_ms(10), default "100ms" => [timing.scale_tick];
        /// How long a layer must be idle before a set is removed.
        scale_down_after: Duration = duration_from_ms(0), default "10s" => [timing.scale_down_after];
        /// How long a set may take to drain.
        drain_timeout: Duration = duration_from_ms(0), default "30s" => [timing.drain_timeout];
        /// `dispatch = "report"`: the polling interval.
        report_poll: Duration = duration_from_ms(1), default "100ms" => [timing.report_poll];
        /// `dispatch = "report"`: how long the scheduler sleeps after a fault.
        report_sleep: Duration = duration_from_ms(0), default "10s" => [timing.report_sleep];
        /// How long answers can still be read.
        retention: Duration = Kind::duration(1_000, DAY), default "1h" => [timing.retention];
        /// A member that is not ready within this time is replaced.
        start_timeout: Duration = duration_from_ms(100), default "20s" => [timing.start_timeout];
        /// The maximum number of accepted requests that have no outcome yet.
        pending: usize = Kind::integer(1, 1_000_000), default 20000 => [limits.pending];
        /// The maximum total size of those requests.
        pending_bytes: usize = Kind::size(64 << 10, 1 << 40), default "256MiB" => [limits.pending_bytes];
        /// The size limit of a request body.
        body: usize = Kind::size(1_024, 1 << 20), default "65KiB" => [limits.body];
        /// The size limit of a request's headers.
        headers: usize = Kind::size(1_024, 1 << 20), default "16KiB" => [limits.headers];
        /// The maximum number of open client connections.
        connections: usize = Kind::integer(1, 65_536), default 4096 => [limits.connections];
        /// The timeout for reading a request's headers.
        head_timeout: Duration = duration_from_ms(10), default "10s" => [limits.head_timeout];
        /// The timeout for reading a request body.
        body_timeout: Duration = duration_from_ms(10), default "15s" => [limits.body_timeout];
        /// How long a connection may be idle.
        idle_timeout: Duration = duration_from_ms(10), default "30s" => [limits.idle_timeout];
        /// The maximum value of `?wait=`.
        wait: Duration = duration_from_ms(0), default "30s" => [limits.wait];
        /// How many times a message is received before it becomes a dead letter.
        receives: u32 = Kind::integer(1, 1_000), default 5 => [limits.receives];
        /// The maximum number of tasks in flight at one set.
        in_flight: usize = Kind::integer(1, 65_536), default 64 => [limits.in_flight];
    }
    @instead {
        "minReplicas" | "min_replicas" => "use `min`, the minimum number of sets per layer",
        "maxReplicas" | "max_replicas" => "use `max`, the maximum number of sets per layer",
    }

    struct DriftKeys in "`drift`" {
        /// When the change happens, counted from the start of the measure phase. It affects requests that are due from then on.
        at: Duration = Kind::duration(0, DAY);
        /// The factor by which their service times are multiplied.
        factor: f64 = Kind::number(0.01, 100.0);
    }
}

settings! {
    HpaKeys in "`hpa`" for HpaRules {
        /// The metric to scale on: queue depth per set, or utilization.
        metric: &'static str = Kind::choice(HpaMetric::WORDS), default "queue" => [metric by HpaMetric::from_name];
        /// The target value: tasks per set, or percent of a CPU. Default: `threshold`, or 80.
        target: Option<f64> = Kind::number(0.001, 100_000.0) => [target];
        /// The sync period.
        period: Duration = duration_from_ms(100), default "15s" => [period];
        /// The stabilization window for scaling up. Setting it gives the autoscaler a `behavior`. Default: none.
        up_window: Option<Duration> = duration_from_ms(0) => [up_window];
        /// The most pods that it adds in 15 s. Setting it gives the autoscaler a `behavior`. Default: Kubernetes' limit, which at most doubles all but the smallest Deployments.
        up_pods: Option<u32> = Kind::integer(1, 100_000) => [up_pods];
        /// The stabilization window for scaling down. Setting it gives the autoscaler a `behavior`. Default: 5m.
        down_window: Option<Duration> = duration_from_ms(0) => [down_window];
        /// How far the metric may be above the target without scaling, as a fraction.
        up_tolerance: f64 = Kind::number(0.0, 1.0), default 0.1 => [up_tolerance];
        /// How far the metric may be below the target without scaling, as a fraction.
        down_tolerance: f64 = Kind::number(0.0, 1.0), default 0.1 => [down_tolerance];
        /// The Kubernetes version whose algorithm is used.
        version: &'static str = Kind::choice(HpaVersion::WORDS), default "1.37" => [version by HpaVersion::from_name];
    }
}

/// Reads the table of a file in `folder`.
pub(crate) fn read(table: &Reader, folder: &Path, diagnostics: &mut Diagnostics) -> Option<Settings> {
    let keys = PlatformKeys::read(table, diagnostics)?;
    let mut config = PlatformConfig::default();
    keys.apply(&mut config)?;
    if let Some(hpa) = keys.hpa {
        hpa.apply(&mut config.scaling.hpa)?;
    }
    config.stated_timeouts = stated_timeouts(&config.timing, table);
    config.leader = keys.leader.and_then(LeaderChange::from_name);
    if keys.preset == Some(Preset::Report) {
        apply_report_preset(&mut config, table);
    }
    config.replicas = keys
        .replicas
        .or(config.protocol.replica_counts().first().copied())
        .unwrap_or(config.replicas);
    config.scaler = keys.scaler.scaler;
    config.scaling.program = keys.scaler.program;
    config.scaling.shadows = keys.shadows.map_or_default(|shadows| shadows.0);
    config.scaling.drift = keys.drift.map(|DriftKeys { at, factor }| Drift { at, factor });
    config.work = keys.work.map_or_default(|table| work::read(&table, diagnostics));

    let mut modules = BTreeMap::new();
    let mut function_options = BTreeMap::new();
    for function in keys.functions {
        match function {
            Declared::Module(name, path, options) => {
                function_options.extend(options.map(|options| (name.clone(), options)));
                modules.insert(name, folder.join(path));
            }
            Declared::Synthetic(name, work) => {
                config.functions.insert(name, work);
            }
        }
    }

    pools::assign_layers(&mut config, modules.keys());
    pools::apply_defaults(&mut config, keys.slots, table);

    pools::check(&config, table, diagnostics);
    functions::check(&config, table, diagnostics);
    check_bounds(&config, table, diagnostics);
    check_protocol(&config, table, diagnostics);
    check_choices(&config, table, diagnostics);

    Some(Settings {
        functions: modules,
        function_options,
        platform: config,
        policies: keys.policies.map_or_default(|policies| policies.0),
    })
}

/// See [`PlatformConfig::stated_timeouts`].
fn stated_timeouts(timing: &Timing, table: &Reader) -> Vec<String> {
    let defaults = Timing::default();
    let timeouts = [
        ("visibility", timing.visibility, defaults.visibility),
        ("probe_interval", timing.probe_interval, defaults.probe_interval),
        ("probe_timeout", timing.probe_timeout, defaults.probe_timeout),
        ("quorum_timeout", timing.quorum_timeout, defaults.quorum_timeout),
        ("task_timeout", timing.task_timeout, defaults.task_timeout),
    ];
    let stated = timeouts
        .into_iter()
        .filter(|(key, value, default)| value == default && table.has(key));
    stated.map(|(key, ..)| key.to_owned()).collect()
}

fn apply_report_preset(config: &mut PlatformConfig, table: &Reader) {
    if !table.has("protocol") {
        config.protocol = Protocol::Collect;
    }
    if !table.has("suite") {
        config.suite = Suite::Report;
    }
    if !table.has("dispatch") {
        config.dispatch = Dispatch::Report;
    }

    if config.protocol == Protocol::Collect {
        config.leader.get_or_insert(LeaderChange::AdminReplace);
        if !table.has("leader_lock") {
            config.leader_lock = true;
        }
    }
}

fn check_bounds(config: &PlatformConfig, table: &Reader, diagnostics: &mut Diagnostics) {
    let (min, max) = (config.bounds.min, config.bounds.max);
    if min > max {
        let key = if table.has("min") { "min" } else { "max" };
        let message = format!("`min` is {min} and `max` is {max}");
        table
            .invalid(key, "F0205", message, diagnostics)
            .label("empty range")
            .help("write a `min` that is not above `max`");
    }
    if let Scaler::Fixed(count) = config.scaler
        && !(min..=max).contains(&count)
    {
        let message = format!("`fixed-{count}` is outside {min}..{max} sets");
        table
            .invalid("scaler", "F0205", message, diagnostics)
            .label("never reached")
            .help("widen `min` and `max`, or choose a number between them");
    }
}

/// Refuses settings that the protocol does not support.
fn check_protocol(config: &PlatformConfig, table: &Reader, diagnostics: &mut Diagnostics) {
    let protocol = config.protocol;
    let replicas = config.replicas;
    let is_overridden = |key| table.place_of(key).set.is_some();
    let mut refuse = |key, code, message: String, label: &str, help: &str| {
        table
            .invalid(key, code, message, diagnostics)
            .label(label)
            .help(help);
    };
    let lacks_message = |what: &str| format!("`protocol = \"{protocol}\"` has no {what}");

    if protocol == Protocol::None {
        // `--set` or an arm of a comparison may switch replicas off; the file's own `replicas` is no mistake then.
        let only_protocol_is_overridden = is_overridden("protocol") && !is_overridden("replicas");
        if table.has("replicas") && !only_protocol_is_overridden {
            refuse(
                "replicas",
                "F0210",
                lacks_message("replicas"),
                "without effect",
                "leave `replicas` out, or choose another protocol",
            );
        }
    } else if !protocol.replica_counts().contains(&replicas) {
        let sizes: Vec<String> = protocol.replica_counts().iter().map(u8::to_string).collect();
        let help = format!("write {}", sizes.join(" or "));
        refuse(
            "replicas",
            "F0205",
            lacks_message(&format!("sets of {replicas} replicas")),
            "unsupported size",
            &help,
        );
    }

    let supported_changes = protocol.leader_changes();
    if let Some(leader) = config.leader.filter(|leader| !supported_changes.contains(leader)) {
        let help = match supported_changes {
            [] => "it has no leader: remove `leader`".to_owned(),
            _ => format!("it has {}", quoted(supported_changes, " and ")),
        };
        refuse(
            "leader",
            "F0210",
            lacks_message(&format!("`leader = \"{leader}\"`")),
            "another protocol's",
            &help,
        );
    }

    if config.leader_lock && protocol != Protocol::Collect {
        refuse(
            "leader_lock",
            "F0210",
            lacks_message("`leader_lock`"),
            "without effect",
            "remove it, or write `protocol = \"collect\"`",
        );
    }

    if config.dispatch == Dispatch::Whole && protocol != Protocol::None {
        let message = format!("`dispatch = \"whole\"` has no replicas, and `protocol` is \"{protocol}\"");
        let help = "write `protocol = \"none\"` as well, or compare with `--against whole`, which does";
        refuse(
            "dispatch",
            "F0210",
            message,
            "one worker computes the whole expression",
            help,
        );
    }
}

/// Refuses keys that have no effect with the chosen `protocol` or `dispatch`.
fn check_choices(config: &PlatformConfig, table: &Reader, diagnostics: &mut Diagnostics) {
    // Each row has the dependent keys, the key that they depend on, its value, and the value that they need.
    let rules: [(&[&str], _, _, _); 4] = [
        (&["fallback"], "protocol", config.protocol.name(), "pbft"),
        (&["fallback"], "dispatch", config.dispatch.name(), "event"),
        (
            &["count_leader_vote"],
            "protocol",
            config.protocol.name(),
            "collect",
        ),
        (
            &["report_poll", "report_sleep"],
            "dispatch",
            config.dispatch.name(),
            "report",
        ),
    ];
    for (keys, choice_key, chosen, needed) in rules {
        // If `--set` or an arm of a comparison overrides the choice, the file's dependent keys are no mistake. An invalid
        // choice has been reported already.
        let is_exempt = table.node(choice_key).is_some_and(|node| {
            let is_overridden = node.place.set.is_some();
            let is_invalid = node.text() != Some(chosen);
            is_overridden || is_invalid
        });
        if chosen != needed && !is_exempt {
            let needed = format!("`{choice_key} = \"{needed}\"`");
            table.no_effect(
                keys,
                &format!("without {needed}"),
                &format!("remove it, or write {needed}"),
                diagnostics,
            );
        }
    }
}
