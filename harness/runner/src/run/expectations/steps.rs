//! Adjusts the result of an expectation that selects part of a scenario as `LOAD.NAME`.
//!
//! `NAME` is a step or a group of steps.

use tally_config::{Expectation, Experiment, Function, Metric, MetricRef, Plan, Step};
use tally_history::Selection;
use tally_reports::{ExpectationLine, Reason};

use super::Evaluator;

impl Evaluator<'_> {
    /// Lets an expectation pass whose steps are optional and were not reached, and says what the latency of a group means.
    pub(super) fn allow_for_steps(
        &self,
        mut line: ExpectationLine,
        expectation: &Expectation,
        experiment: &Experiment,
        plan: &Plan,
    ) -> ExpectationLine {
        let Some((load, name)) = expectation
            .selection
            .load
            .as_ref()
            .and_then(|name| name.split_once('.'))
        else {
            return line;
        };
        let Some(scenario) = experiment.scenario_of(load) else {
            return line;
        };

        let is_optional_and_unreached = |step: &Step| {
            if !step.is_optional {
                return false;
            }
            let selection = Selection {
                load: Some(format!("{load}.{}", step.name)),
                ..Selection::default()
            };
            let spans = self.window(&expectation.when, plan).spans;
            let requests = self.analysis.window_of(&selection, String::new(), spans);
            requests.counts.offered == 0
        };
        // If no iteration got through, it may be the service's failures that kept users from the step.
        if line.held.is_none()
            && line.reason == Reason::NoData
            && scenario.steps_named(name).all(is_optional_and_unreached)
            && self.has_completed_iteration(load, expectation, plan)
        {
            line.held = Some(true);
            "not tested: no user reached this optional step".clone_into(&mut line.shown);
            return line;
        }

        let mut metrics = expectation.metrics().into_iter().flat_map(MetricRef::metrics);
        let is_group = scenario
            .groups
            .iter()
            .any(|group| group.name == name && group.steps.len() > 1);
        if is_group && metrics.any(|metric| metric == Metric::Latency) {
            line.shown += " (of each request; `group_duration` is that of the group)";
        }
        line
    }

    /// Whether an iteration of `load` began in the time of `expectation`, and ended without a failed step.
    fn has_completed_iteration(&self, load: &str, expectation: &Expectation, plan: &Plan) -> bool {
        let selection = Selection {
            load: Some(load.to_owned()),
            ..Selection::default()
        };
        let window = self.window(&expectation.when, plan);
        self.analysis
            .number_of(
                &selection,
                Function::Count,
                Metric::IterationDuration,
                &window,
                None,
            )
            .is_some_and(|count| count > 0.0)
    }
}
