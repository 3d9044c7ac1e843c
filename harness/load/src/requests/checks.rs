//! Lists the checks of a load's responses for the contract.

use tally_config::{RequestSpec, Service};
use tally_history::CheckContract;
use tally_request::Check;

use super::steps::checks_of;

/// In the order of `BoundLoad::checks`, because the history has their results by position.
pub(super) fn of(name: &str, spec: &RequestSpec, service: &Service) -> Vec<CheckContract> {
    let Some(scenario) = &spec.scenario else {
        let checks = service.checks_of(name, false);
        return checks
            .map(|check| listed(&check.name, &check.that, None))
            .collect();
    };

    let mut all = Vec::new();
    for (number, (index, step)) in (0..).zip((scenario.login.start..).zip(scenario.measured())) {
        for check in checks_of(name, scenario, index, service) {
            all.push(listed(&check.name, &check.that, Some(number)));
        }
        if let Some(check) = &step.check {
            all.push(listed(&format!("{name}.{}", step.name), check, Some(number)));
        }
    }
    all
}

fn listed(name: &str, that: &Check, step: Option<u16>) -> CheckContract {
    CheckContract {
        name: name.to_owned(),
        that: that.text().to_owned(),
        step,
    }
}
