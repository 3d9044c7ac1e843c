//! Derives from an experiment's expectations the limits by which outages and recoveries are judged.
//!
//! These limits are called promises: the error budget and the latency limit of each load, and the deadline by which the
//! service must recover from a fault. For example, `success_rate >= 95%` gives an error budget of 5%.

use std::time::Duration;

use tally_history::{DEFAULT_ERROR_BUDGET, LoadPromises, Promises, TrialTime, Window};

use crate::{ErrorLimit, Expectation, Experiment, Limit, Plan, When};

/// However short the drain phase is, a service gets this long to serve again: enough for the elections of common stores.
const MIN_RECOVERY_DEADLINE: Duration = Duration::from_secs(10);

/// The limit on iterations per second, or on users, while a load continues past its planned end to see whether an
/// outage ends. A single process sends that load, even in a distributed run.
pub const MAX_OVERTIME_PACE: u32 = 1_000;

impl Plan {
    /// How long the service may take to recover once a fault has ended, unless the file expects a `time_to_recover`.
    pub fn default_deadline(&self) -> Duration {
        self.phases.drain.max(MIN_RECOVERY_DEADLINE)
    }
}

impl Experiment {
    /// The promises for a trial of `plan`.
    pub fn promises(&self, plan: &Plan) -> Promises {
        let limits = self.error_limits();
        let loads = self.loads.iter().enumerate().map(|(index, load)| {
            let of_load = limits
                .iter()
                .filter(|limit| limit.name.split('.').next() == Some(&load.name));
            let loosest = |share: fn(&ErrorLimit) -> f64| {
                let shares = of_load.clone().map(share);
                shares.fold(DEFAULT_ERROR_BUDGET, f64::max) + self.tolerated_share(index)
            };
            let mut promises = LoadPromises {
                max_routine_errors: Some(loosest(|limit| limit.share)),
                max_steady_errors: Some(loosest(|limit| limit.steady_share)),
                max_step_errors: self.step_budgets(index, &limits),
                is_closed: load.pattern.max_users().is_some(),
                ..LoadPromises::default()
            };
            for expectation in &self.expectations {
                let selection = &expectation.selection;
                let applies = selection.load.as_ref().is_none_or(|name| *name == load.name);
                if applies && selection.node.is_none() {
                    loosen_limits(&mut promises, expectation);
                }
            }
            promises
        });

        Promises {
            measure: Window {
                from: TrialTime(plan.measure_start()),
                to: TrialTime(plan.measure_end()),
            },
            recovery: self.recovery_deadline(plan),
            // A client stays with its node unless it follows a role, such as the leader.
            is_pinned: self
                .service()
                .is_some_and(|service| service.client.follow.is_none()),
            loads: loads.collect(),
        }
    }

    /// The share of each step's requests that may fail, in the load with this `index`. Empty unless steps differ in it.
    fn step_budgets(&self, index: usize, limits: &[ErrorLimit]) -> Vec<f64> {
        let Some(spec) = self.request_spec(index) else {
            return Vec::new();
        };
        let load = &self.loads[index].name;
        let steps = spec
            .scenario
            .as_ref()
            .map_or(&[][..], |scenario| scenario.measured_steps());
        let is_own = |limit: &ErrorLimit| limit.name == *load;
        if limits.iter().any(is_own) && steps.iter().all(|step| step.tolerate.is_none()) {
            return Vec::new();
        }
        let budget = |(position, name): (usize, String)| {
            let name = format!("{load}.{name}");
            let limit = limits.iter().find(|limit| is_own(limit) || limit.name == name);
            let millionths = steps
                .get(position)
                .and_then(|step| step.tolerate)
                .or(spec.tolerate);
            limit.map_or(DEFAULT_ERROR_BUDGET, |limit| limit.share) + f64::from(millionths.unwrap_or(0)) / 1e6
        };
        spec.step_names().into_iter().enumerate().map(budget).collect()
    }

    /// The largest `tolerate` of the load with this `index`, or of one of its steps.
    fn tolerated_share(&self, index: usize) -> f64 {
        let Some(spec) = self.request_spec(index) else {
            return 0.0;
        };
        let steps = spec.scenario.iter().flat_map(|scenario| &scenario.steps);
        let millionths = steps.filter_map(|step| step.tolerate).chain(spec.tolerate).max();
        f64::from(millionths.unwrap_or(0)) / 1e6
    }

    /// The time allowed for a recovery: the longest limit on `time_to_recover`. Unless a limit covers
    /// all loads and faults, it is at least the default deadline.
    fn recovery_deadline(&self, plan: &Plan) -> Option<Duration> {
        let mut longest = Duration::ZERO;
        let mut covers_all = false;
        for expectation in &self.expectations {
            for limit in expectation.condition.limits() {
                if let Limit::Recovery(limit) = limit {
                    longest = longest.max(Duration::from_nanos(limit));
                    let names_one_fault =
                        matches!(expectation.when, When::During(Some(_)) | When::After(Some(_)));
                    covers_all |= expectation.selection.is_all() && !names_one_fault;
                }
            }
        }

        if covers_all {
            return Some(longest);
        }
        // After a one-way change, such as the loss of a quorum, a correct service may stay down.
        (!plan.has_one_way_change()).then(|| longest.max(plan.default_deadline()))
    }
}

/// Raises the load's error budget and latency limit to those of `expectation`. The loosest limits are kept, because a
/// stricter expectation is still checked separately.
fn loosen_limits(promises: &mut LoadPromises, expectation: &Expectation) {
    // A limit that applies only before or during a fault, or to one status, does not say when a load has recovered.
    // But one on latency during a fault says how slow the service may be under it.
    let outlasts_baseline = expectation.when != When::Before && expectation.selection.status.is_none();
    let covers_recovery = outlasts_baseline && !matches!(expectation.when, When::During(_));
    for limit in expectation.condition.limits() {
        match limit {
            // Only the user can allow an outage that is small beside a long run, so a default states no budget.
            Limit::Errors(share) if covers_recovery && !expectation.is_default => {
                promises.error_budget = Some(promises.error_budget.map_or(share, |other| other.max(share)));
            }
            Limit::Latency { nanos, .. } if outlasts_baseline => {
                promises.latency = promises.latency.max(Some(Duration::from_nanos(nanos)));
            }
            Limit::Errors(_) | Limit::Latency { .. } | Limit::Recovery(_) => {}
        }
    }
}
