//! Decides whether a load really tested its consistency model.
//!
//! A history without violations proves little if, for example, no write from before a fault was read after it. If a
//! situation that its coverage requires never occurred, the result is "cannot tell".

use tally_base::nanos;
use tally_consistency::{Exposure, Operation, Outcome, Report, exposure};
use tally_history::{Coverage, Doubt, FaultRecord, Window};

use super::recorded::Recorded;
use crate::checker::Trial;
use crate::model_time::{model_time, trial_time};
use crate::restarts::ShieldedLosses;

const SECOND: i64 = 1_000_000_000;
/// A fault that takes effect this soon after the first acknowledgement leaves no time to prepare for it.
const MIN_TIME_BEFORE_FAULT: i64 = SECOND / 4;
/// This many writes in a row must have been in vain before a service counts as having stopped accepting them.
const STALLED_WRITES: usize = 3;

/// The situations that test the model of `recorded`, whose check found no violation.
pub(super) fn situations(recorded: &Recorded, model_report: &Report, trial: &Trial<'_>) -> Vec<Coverage> {
    let exposure = exposure(&recorded.history);
    let mut coverage = vec![Coverage::required(
        exposure.name,
        exposure.retained.len() as u64,
        exposure.remedy,
    )];
    coverage.extend(across_faults(recorded, &exposure, trial));
    let shielded = ShieldedLosses::of_history(trial, &recorded.history);
    coverage.extend(crate::restarts::coverage(trial, &shielded));
    let contract = trial
        .contract
        .loads
        .iter()
        .find(|load| load.name == recorded.load);
    let has_operation = |verb: &str| contract.is_some_and(|load| load.steps.iter().any(|step| step == verb));
    let required = exposure
        .situations
        .iter()
        .filter(|situation| situation.operation.is_none_or(has_operation));
    coverage.extend(
        required.map(|situation| Coverage::required(situation.name, situation.count, situation.remedy)),
    );
    if model_report.undelivered > 0 {
        coverage.push(Coverage::optional(
            "elements never delivered",
            model_report.undelivered,
        ));
    }
    coverage
}

/// How much the service was seen to keep across the fault that was tested least.
fn across_faults(recorded: &Recorded, exposure: &Exposure, trial: &Trial<'_>) -> Option<Coverage> {
    let model = recorded.history.model();
    let written = recorded
        .history
        .operations()
        .iter()
        .filter(|op| op.is_acknowledged_write());
    let first_acknowledged = written.map(|op| op.end).min()?;

    let (mut acknowledged_times, mut last_seen_times): (Vec<_>, Vec<_>) =
        exposure.retained.iter().copied().unzip();
    acknowledged_times.sort_unstable();
    last_seen_times.sort_unstable();
    let counts = trial.faults_under_load().filter_map(|fault| {
        let begin = model_time(fault.effective.as_ref()?.at);
        let healed = fault
            .healed
            .as_ref()
            .map_or(i64::MAX, |healed| model_time(healed.at));
        // Almost nothing is acknowledged before a fault at the very start, so the writes during that fault count too.
        let acknowledged_before = if begin < first_acknowledged + MIN_TIME_BEFORE_FAULT {
            healed
                .min(begin.saturating_add_unsigned(nanos(fault.duration)))
                .max(begin)
        } else {
            begin
        };
        // Counts what was acknowledged in time, less what was last seen before the fault began.
        let count = acknowledged_times.partition_point(|acknowledged| *acknowledged < acknowledged_before);
        let count = count.saturating_sub(last_seen_times.partition_point(|last_seen| *last_seen <= begin));
        let is_optional = !model.must_retain(healed - begin);
        Some((is_optional, count as u64, &fault.name))
    });

    // `false` sorts first, so a fault with required coverage is chosen before any with optional coverage.
    let (is_optional, count, name) = counts.min()?;
    let situation = exposure
        .across_fault_name
        .replace("FAULT", &format!("the fault `{name}`"));
    Some(if is_optional {
        Coverage::optional(situation, count)
    } else {
        Coverage::required(situation, count, exposure.across_fault_remedy)
    })
}

/// The doubt if the service stopped accepting writes, or granting a lock, well before the end of the load. From then on it could
/// not violate anything.
pub(super) fn doubt_if_stalled(recorded: &Recorded, trial: &Trial<'_>) -> Option<Doubt> {
    let history = &recorded.history;
    let ops = recorded.history.operations();
    let is_lock = history.model().kind().has_holders;
    if is_lock {
        let mut locks = history.by_key().into_iter();
        return locks.find_map(|indices_of_lock| {
            find_stall(
                &indices_of_lock.iter().map(|at| &ops[*at]).collect::<Vec<_>>(),
                recorded,
                trial,
            )
        });
    }
    find_stall(&Vec::from_iter(ops), recorded, trial)
}

/// Looks for a stall among `ops`, which are the operations on one lock or else those of the whole load.
fn find_stall(ops: &[&Operation], recorded: &Recorded, trial: &Trial<'_>) -> Option<Doubt> {
    let is_release = |op: &Operation| op.function() == "release";
    let writes = || ops.iter().filter(|op| op.is_write() && !is_release(op));
    let last_success = writes()
        .filter(|op| op.outcome == Outcome::Ok)
        .max_by_key(|op| op.end)?;

    let is_lock = recorded.history.model().kind().has_holders;
    let mut releases = ops
        .iter()
        .filter(|op| is_release(op) && op.client == last_success.client);
    // A lock cannot be acquired again until its holder releases it.
    let writable_from = if is_lock {
        releases.find(|op| op.start >= last_success.end)?.start
    } else {
        last_success.end
    };
    let healed = trial.faults.iter().filter_map(|fault| fault.healed.as_ref());
    let success_expected_from = healed
        .map(|healed| model_time(healed.at))
        .fold(writable_from, i64::max);

    let failed_starts: Vec<_> = writes()
        .map(|op| op.start)
        .filter(|start| *start > success_expected_from)
        .collect();
    let last_attempt = *failed_starts.last()?;
    // A service may need a moment to recover after a fault: a quarter of the load's duration, from 1 to 5 seconds.
    let tolerated_stall = ((last_attempt - ops[0].start) / 4).clamp(SECOND, 5 * SECOND);
    // Each fault may renew the lease of a lock.
    let stalled_from = if is_lock {
        success_expected_from
    } else {
        writable_from
    };
    let stalled = Window {
        from: trial_time(stalled_from),
        to: trial_time(last_attempt),
    };
    let healed_faults = trial.faults.iter().filter(|fault| fault.healed.is_some());
    let time_without_faults: u64 = stalled
        .without(healed_faults.filter_map(FaultRecord::active))
        .iter()
        .map(|span| span.nanos())
        .sum();

    if failed_starts.len() < STALLED_WRITES || (time_without_faults as i64) < tolerated_stall {
        return None;
    }

    let cause = format!(
        "the last {} {} of the load `{}` were all unsuccessful; the last success was at {:.1} s",
        failed_starts.len(),
        if is_lock { "acquires of one lock" } else { "writes" },
        recorded.load,
        last_success.end as f64 / 1e9
    );
    let remedy = if is_lock {
        "find out why the lock stays taken; after an unknown outcome, only a `release` that names the owner frees it"
    } else {
        "check the causes of the failures; if the service only needs longer to recover, lengthen the run"
    };
    Some(Doubt::new(cause, remedy))
}
