//! The users and iterations of the status line.

use std::sync::atomic::Ordering;

use tally_config::PlannedLoad;
use tally_core::Context as _;
use tally_trial::Trial;
use tally_workloads::{Pattern, next_active};

use crate::requests::{BoundLoad, BoundLoads};

/// How many users are active; none if no load has any.
pub(crate) fn active(trial: &Trial<'_>, loads: &BoundLoads) -> Option<u32> {
    let now = trial.now();
    // Agents do not report their users, so the plan stands in.
    let active_in_load = |(load, planned): (&BoundLoad, &PlannedLoad)| match &planned.pattern {
        _ if load.records_iterations && trial.agents.is_none() => {
            Some(load.active_users.load(Ordering::Relaxed))
        }
        Pattern::Users { stages } => {
            // A binary search for the first inactive user, whose number is the count of the active ones.
            let (mut low, mut high) = (0, planned.pattern.max_users()?);
            while low < high {
                let user = u32::midpoint(low, high);
                if next_active(stages, user, now) == Some(now) {
                    low = user + 1;
                } else {
                    high = user;
                }
            }
            Some(low)
        }
        pattern => pattern.max_users(),
    };
    loads
        .loads
        .iter()
        .zip(&trial.plan.loads)
        .filter_map(active_in_load)
        .reduce(u32::saturating_add)
}

/// Text such as `users 50  iterations 120 of 500  `. A part is left out if no load has it.
pub(crate) fn status(trial: &Trial<'_>, loads: &BoundLoads, iterations: u64) -> String {
    let users = active(trial, loads);
    let mut line = users.map_or_default(|count| format!("users {count}  "));
    let iterating_loads = || {
        loads
            .loads
            .iter()
            .zip(&trial.plan.loads)
            .filter(|(load, _)| load.records_iterations)
    };
    if iterating_loads().next().is_some() {
        let planned: Option<u64> = iterating_loads()
            .map(|(load, planned)| load.iterations.count(&planned.pattern))
            .sum();
        line += &format!(
            "iterations {iterations}{}  ",
            planned.map_or_default(|count| format!(" of {count}"))
        );
    }
    line
}
