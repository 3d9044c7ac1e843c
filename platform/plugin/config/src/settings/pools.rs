//! `pools` and `slots`: their defaults, and the settings that do not go with them.
//!
//! `pools` says whether there is a layer for each operation, one for each function, or a single shared pool. `slots` is
//! the number of tasks that a worker serves at once.

use tally_config::{Diagnostics, Reader};
use tally_model::{Layer, PlatformConfig, Pools, WorkKind};

/// With `per-function`, gives a layer to each synthetic function and to each of `modules`.
pub(super) fn assign_layers<'a>(config: &mut PlatformConfig, modules: impl Iterator<Item = &'a String>) {
    if config.pools == Pools::PerFunction {
        config.function_layers = config.functions.keys().cloned().chain(modules.cloned()).collect();
        config.function_layers.sort();
    }
}

/// Sets `slots`, and the defaults that depend on `pools`.
pub(super) fn apply_defaults(config: &mut PlatformConfig, slots: Option<u32>, table: &Reader) {
    if config.pools == Pools::Shared {
        let shared = PlatformConfig::shared_pool();
        let in_flight = u32::try_from(config.limits.in_flight).unwrap_or(u32::MAX);
        config.slots = shared.slots.min(slots_of_one_cpu(config)).min(in_flight);
        if !table.has("scaler") {
            config.scaler = shared.scaler;
        }
    }
    config.slots = slots.unwrap_or(config.slots);
}

/// How many concurrent tasks one CPU can serve: 4 if the most demanding task spends 25 % of its service time on the
/// CPU.
fn slots_of_one_cpu(config: &PlatformConfig) -> u32 {
    let service_times = config.work.iter().flatten().chain(config.functions.values());
    let cpu_percentages = service_times.map(|work| match work.kind {
        WorkKind::Spin => 100,
        WorkKind::Delay => u32::from(work.processor),
    });
    100 / cpu_percentages.max().unwrap_or(0).clamp(1, 100)
}

pub(super) fn check(config: &PlatformConfig, table: &Reader, diagnostics: &mut Diagnostics) {
    if config.slots as usize > config.limits.in_flight {
        let message = format!(
            "`slots` is {} and `in_flight` is {}",
            config.slots, config.limits.in_flight
        );
        table
            .invalid("slots", "F0205", message, diagnostics)
            .label("never filled")
            .help("write an `in_flight` that is above `slots`");
    }

    let pools = config.pools;
    let is_shared_or_per_function = pools != Pools::PerOperation;
    let mut refuse = |key, message: String, help: &str| {
        table
            .invalid(key, "F0210", message, diagnostics)
            .label("not supported")
            .help(help);
    };
    let functions = config.function_layers.len();
    if pools == Pools::PerFunction && !(1..=Layer::MAX_FUNCTIONS).contains(&functions) {
        refuse(
            "pools",
            format!(
                "`per-function` needs 1 to {} `functions`, and there are {functions}",
                Layer::MAX_FUNCTIONS
            ),
            "change `functions`, or write `pools = \"shared\"`",
        );
    }
    if is_shared_or_per_function && config.queues_tasks() {
        refuse(
            "pools",
            format!("`dispatch = \"report\"` polls a queue for each operation, and `pools` is \"{pools}\""),
            "leave `pools` out, or write `dispatch = \"event\"`",
        );
    }

    let policies = std::iter::once(&config.scaler).chain(&config.scaling.shadows);
    for &policy in policies {
        if let Some(problem) = config.why_unsupported(policy) {
            let key = if is_shared_or_per_function {
                "pools"
            } else {
                "slots"
            };
            refuse(
                key,
                problem,
                "leave `pools` and `slots` out, or choose another policy, such as `kalman`",
            );
        }
    }
}
