//! Which responses of a load share a limit on failed checks.

use tally_config::{RequestSpec, Service};
use tally_history::Tolerance;

use super::steps::checks_of;

/// A step with `tolerate` has its own limit. The load's covers the other steps that can fail a check, so that unchecked ones do
/// not dilute the share.
pub(super) fn of(name: &str, spec: &RequestSpec, service: &Service) -> Vec<Tolerance> {
    let mut all = Vec::new();
    let mut shared = Vec::new();
    if let Some(scenario) = &spec.scenario {
        let polled = scenario.polled_steps();
        for (number, (index, step)) in (0..).zip((scenario.login.start..).zip(scenario.measured())) {
            if let Some(millionths) = step.tolerate {
                all.push(Tolerance {
                    name: format!("{name}.{}", step.name),
                    steps: vec![number],
                    millionths,
                });
            } else if polled.contains(&index) {
                // Its many polls would hide the one that fails, so it tolerates nothing.
            } else if step.check.is_some()
                || !step.captures.is_empty()
                || checks_of(name, scenario, index, service).next().is_some()
            {
                shared.push(number);
            }
        }
    }
    all.extend(spec.tolerate.map(|millionths| Tolerance {
        name: name.to_owned(),
        steps: shared,
        millionths,
    }));
    all
}
