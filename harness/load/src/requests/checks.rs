//! Lists the checks on a load's responses for the contract.

use tally_config::{RequestSpec, Service};
use tally_history::CheckContract;
use tally_request::Check;

use super::steps::checks_of;

/// The checks of the load `name`. They are in the order of `BoundLoad::checks`, because the history stores
/// their results by position.
pub(super) fn of_load(name: &str, spec: &RequestSpec, service: &Service) -> Vec<CheckContract> {
    let Some(scenario) = &spec.scenario else {
        let checks = service.checks_of(name, false);
        return checks
            .map(|check| check_contract(&check.name, &check.that, None))
            .collect();
    };

    let mut contracts = Vec::new();
    // `number` counts only the measured steps, as the history does. `index` also counts the setup steps before them.
    for (number, step) in (0_u16..).zip(scenario.measured_steps()) {
        let index = scenario.login.start + usize::from(number);
        for check in checks_of(name, scenario, index, service) {
            contracts.push(check_contract(&check.name, &check.that, Some(number)));
        }
        if let Some(check) = &step.check {
            contracts.push(check_contract(
                &format!("{name}.{}", step.name),
                check,
                Some(number),
            ));
        }
    }
    contracts
}

fn check_contract(name: &str, that: &Check, step: Option<u16>) -> CheckContract {
    CheckContract {
        name: name.to_owned(),
        that: that.text().to_owned(),
        step,
    }
}
