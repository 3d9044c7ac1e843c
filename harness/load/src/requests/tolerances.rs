//! Groups a load's steps by their `tolerate` limit: the share of responses that may fail a check.

use tally_config::{RequestSpec, Service};
use tally_history::Tolerance;

use super::steps::checks_of;

/// A step with `tolerate` has its own limit. The load's covers the other steps that can fail a check, so that unchecked ones do
/// not dilute the share.
pub(super) fn of_load(name: &str, spec: &RequestSpec, service: &Service) -> Vec<Tolerance> {
    let mut tolerances = Vec::new();
    let mut steps_under_load_limit = Vec::new();
    if let Some(scenario) = &spec.scenario {
        let polled = scenario.polled_steps();
        // `number` counts only the measured steps, as the history does. `index` also counts the setup steps before
        // them.
        for (number, step) in (0_u16..).zip(scenario.measured_steps()) {
            let index = scenario.login.start + usize::from(number);
            if let Some(millionths) = step.tolerate {
                tolerances.push(Tolerance {
                    name: format!("{name}.{}", step.name),
                    steps: vec![number],
                    millionths,
                });
                continue;
            }
            let can_fail_check = step.check.is_some()
                || !step.captures.is_empty()
                || checks_of(name, scenario, index, service).next().is_some();
            // A polled step tolerates nothing, because its many polls would hide the one that fails.
            if can_fail_check && !polled.contains(&index) {
                steps_under_load_limit.push(number);
            }
        }
    }
    tolerances.extend(spec.tolerate.map(|millionths| Tolerance {
        name: name.to_owned(),
        steps: steps_under_load_limit,
        millionths,
    }));
    tolerances
}
