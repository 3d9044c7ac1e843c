//! Derives from an experiment's expectations the limits by which outages and recoveries are judged.
//!
//! These limits are called promises: the error budget and the latency limit of each load, and the deadline by which the
//! service must recover from a fault. For example, `success_rate >= 95%` gives an error budget of 5%.

use std::time::Duration;

use tally_base::nanos;
use tally_history::{LoadPromises, Promises, Window};

use crate::{Expectation, Experiment, Limit, Plan, When};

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
        let loads = self.loads.iter().map(|load| {
            let mut promises = LoadPromises {
                is_closed: load.pattern.max_users().is_some(),
                ..LoadPromises::default()
            };
            for expectation in &self.expectations {
                let applies = expectation
                    .selection
                    .load
                    .as_ref()
                    .is_none_or(|name| *name == load.name);
                if applies && expectation.selection.node.is_none() {
                    loosen_limits(&mut promises, expectation);
                }
            }
            promises
        });

        Promises {
            measure: Window {
                from: plan.measure_start(),
                to: plan.measure_end(),
            },
            recovery: self.recovery_deadline(plan),
            // A client stays with its node unless it follows a role, such as the leader.
            is_pinned: self
                .service()
                .is_some_and(|service| service.client.follow.is_none()),
            loads: loads.collect(),
        }
    }

    /// The time allowed for a recovery, in nanoseconds: the longest limit on `time_to_recover`. Unless a limit covers
    /// all loads and faults, it is at least the default deadline.
    fn recovery_deadline(&self, plan: &Plan) -> Option<u64> {
        let mut longest = 0;
        let mut covers_all = false;
        for expectation in &self.expectations {
            for limit in expectation.condition.limits() {
                if let Limit::Recovery(limit) = limit {
                    longest = longest.max(limit);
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
        (!plan.has_one_way_change()).then(|| longest.max(nanos(plan.default_deadline())))
    }
}

/// Raises the load's error budget and latency limit to those of `expectation`. The loosest limits are kept, because a
/// stricter expectation is still checked separately.
fn loosen_limits(promises: &mut LoadPromises, expectation: &Expectation) {
    // A limit that applies only before or during a fault, or to one status, does not say when a load has recovered.
    let covers_recovery =
        !matches!(expectation.when, When::Before | When::During(_)) && expectation.selection.status.is_none();
    for limit in expectation.condition.limits() {
        match limit {
            // The default is shared by all loads and leaves out tolerated failures, so it says nothing about this one.
            Limit::Errors(share) if covers_recovery && !expectation.is_default => {
                promises.error_budget = Some(promises.error_budget.map_or(share, |other| other.max(share)));
            }
            Limit::Latency { nanos, .. } => promises.latency = promises.latency.max(Some(nanos)),
            Limit::Errors(_) | Limit::Recovery(_) => {}
        }
    }
}
