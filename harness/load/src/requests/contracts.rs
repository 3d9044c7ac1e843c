//! Describes each load for the contract.

use std::collections::BTreeSet;

use tally_config::{Experiment, Scenario, Service};
use tally_history::{LoadContract, ModelContract, ReadBackContract, TrialTime, group_sample};
use tally_workloads::Span;

use super::{checks, tolerances, websockets};

/// What the checkers have to examine of each load.
pub(crate) fn contracts(experiment: &Experiment, service: &Service) -> Vec<LoadContract> {
    let loads = experiment.loads.iter().zip(&service.loads);
    let contracts = loads.map(|(load, spec)| {
        let has_response_check = |name: &str| service.checks_of(name, false).next().is_some();
        let has_checks = has_response_check(&load.name)
            || spec
                .scenario
                .iter()
                .flat_map(Scenario::measured_steps)
                .any(|step| {
                    step.check.is_some() || has_response_check(&format!("{}.{}", load.name, step.name))
                });

        let groups = experiment.timed_groups(&load.name).into_iter();
        // Each metric is a name, and whether its samples are durations.
        let custom_metrics = spec
            .samples()
            .map(|sample| (sample.name.clone(), sample.from.is_duration()));
        let group_durations = groups.map(|group| (group_sample(&group.name), true));
        let metrics: BTreeSet<_> = custom_metrics.chain(group_durations).collect();

        let steps = spec.step_names();
        let optional_steps: Vec<u16> = (0..)
            .zip(spec.scenario.iter().flat_map(Scenario::measured_steps))
            .filter_map(|(number, step)| step.is_optional.then_some(number))
            .collect();
        // The steps of the login come first.
        let login_steps = spec.scenario.as_ref().map_or(0, |scenario| scenario.login.len());
        let iteration_steps = login_steps as u16..steps.len() as u16;
        let iterations = spec.iterations.count(&load.pattern);
        let span = Span {
            warmup: experiment.phases.warmup,
            measure: experiment.phases.measure,
        };

        LoadContract {
            name: load.name.clone(),
            steps,
            users: load.pattern.max_users(),
            iterations,
            required_steps: iteration_steps
                .filter(|step| !optional_steps.contains(step))
                .collect(),
            optional_steps,
            end: iterations.is_none().then(|| TrialTime(load.pattern.end(span))),
            checks: checks::of_load(&load.name, spec, service),
            tolerances: tolerances::of_load(&load.name, spec, service),
            metrics: metrics.into_iter().collect(),
            has_checks,
            model: spec.model.as_ref().map(|model_spec| ModelContract {
                model: model_spec.model,
                deadline: service.connection.deadline()
                    + service.late_grace(model_spec, experiment.phases.drain),
            }),
            reads_keys: false,
            listening: (spec
                .scenario
                .as_ref()
                .and_then(|scenario| scenario.listen.as_ref()))
            .and_then(|listener| websockets::contract(listener, experiment, service)),
            read_backs: service
                .checks_of(&load.name, true)
                .map(|check| read_back_contract(check, service))
                .collect(),
        }
    });
    contracts.collect()
}

fn read_back_contract(check: &tally_config::ServiceCheck, service: &Service) -> ReadBackContract {
    let after = check.after.as_ref();
    ReadBackContract {
        name: check.name.clone(),
        read_your_writes: after.is_some_and(|after| after.read_your_writes),
        atomic: after.is_some_and(|after| after.atomic),
        nodes: after
            .filter(|after| after.on_all_nodes)
            .map(|_| service.routed_nodes().len() as u16),
    }
}
