//! What is expected of an experiment without `[[expect]]`.

use std::time::Duration;

use tally_history::Selection;

use crate::{DEFAULT_EXPECTATION, Expectation, Experiment, Metric, When, parse_condition};

/// The default for a service: at least 99% of its requests succeed outside the faults.
///
/// Loads that are checked for consistency (`model`, `reads`, `writes`) are exempt, because aborted transactions and
/// absent keys are normal for them. A comparison gets no default, because its `fail_if` conditions judge it.
pub(super) fn defaults(experiment: &Experiment) -> Vec<Expectation> {
    if experiment.compare.is_some() {
        return Vec::new();
    }
    let Some(service) = experiment.requested_service() else {
        return Vec::new();
    };
    let Ok(condition) = parse_condition(DEFAULT_EXPECTATION, &[Metric::SuccessRate]) else {
        return Vec::new();
    };
    let loads = experiment.loads.iter().zip(&service.loads);
    let qualifying = loads.filter(|(_, spec)| spec.model.is_none() && spec.register.is_none());
    let mut load_filters: Vec<_> = qualifying.map(|(load, _)| Some(load.name.clone())).collect();
    // If every load qualifies, one expectation without a load's name covers them together.
    if load_filters.len() == experiment.loads.len() {
        load_filters = vec![None];
    }
    let expectation = |load| Expectation {
        name: DEFAULT_EXPECTATION.to_owned(),
        that: DEFAULT_EXPECTATION.to_owned(),
        condition: condition.clone(),
        when: if experiment.faults.is_empty() {
            When::Measure
        } else {
            When::Steady
        },
        selection: Selection {
            load,
            ..Selection::default()
        },
        abort: false,
        grace: Duration::ZERO,
        is_default: true,
    };
    load_filters.into_iter().map(expectation).collect()
}
