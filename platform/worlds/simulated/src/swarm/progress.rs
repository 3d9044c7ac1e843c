//! The bound on progress: how soon after the last fault every accepted request must be answered.
//!
//! The bound adds up the steps that a recovery needs. `task_timeout` and `drain_timeout` are not among them, so work that
//! waits for one of these violates it. Cases with a liar are exempt: a lie never ends, and may be noticed only by a timeout.
//!
//! Half of the other cases set those two timeouts to an hour, so that neither can hide a stall.

use std::time::Duration;

use tally_model::{Dispatch, Instant, PlatformConfig};
use tally_roles::admin::RERAISE_INTERVAL;
use tally_roles::worker::service_time;

use super::case::{SAFETY_PHASE, SwarmCase};
use super::fault::FaultKind;
use crate::checker::Violation;
use crate::clients::ANSWER_POLL_INTERVAL;
use crate::costs::Costs;
use crate::timeline::Request;

/// Covers messages, commits, reconnections and the backoff of retries.
const MARGIN: Duration = Duration::from_secs(1);

/// The first of `requests` that was answered too late. The load began at `start`, and `work_keys` is indexed by the
/// number of a request. A request without an answer is left to the invariant `liveness`.
pub(super) fn check(
    case: &SwarmCase,
    start: Instant,
    requests: &[Request],
    work_keys: &[u64],
) -> Option<Violation> {
    if case.has_liar() {
        return None;
    }
    let last_end = case
        .faults
        .iter()
        .map(super::Fault::end)
        .max()
        .unwrap_or_default();
    let healed_at = start + last_end.min(SAFETY_PHASE);
    let recovery = recovery_time(case);

    requests.iter().find_map(|request| {
        let answered_at = request.answered_at?;
        let from = healed_at.max(request.due_at);
        // At worst, it waits behind every request that was open at the same time.
        let remaining_work: Duration = requests
            .iter()
            .filter(|other| other.due_at <= answered_at && other.answered_at >= Some(from))
            .map(|other| work_of(&case.config, other, work_keys[other.n as usize]))
            .sum();
        let waited = answered_at.since(from);
        (waited > recovery + remaining_work).then(|| Violation {
            invariant: "progress",
            source: "docs/platform/simulation.md, The bound on progress",
            at: answered_at,
            detail: format!(
                "request {} waited {waited:.2?} after the last fault; the bound is {recovery:.2?} to recover \
                 and {remaining_work:.2?} of work",
                request.n
            ),
        })
    })
}

/// How long the platform may take to serve again.
fn recovery_time(case: &SwarmCase) -> Duration {
    let (config, costs) = (&case.config, Costs::default());
    let timing = config.timing;
    let has_fault = |is_kind: fn(&FaultKind) -> bool| case.faults.iter().any(|fault| is_kind(&fault.kind));

    let detection = (timing.probe_interval + timing.probe_timeout) * timing.probe_misses;
    // The layers that the load uses: those of its operators and of its functions.
    let layers = config
        .functions
        .keys()
        .map(|name| config.layer_of_function(name))
        .chain(config.initial_layers());
    let leader_change = layers
        .map(|layer| config.timing_of(layer).quorum_timeout)
        .max()
        .unwrap_or_default();
    // One start for a member's replacement, and one for those that follow it after a lost quorum.
    let mut time = detection + costs.pod_start * 2 + leader_change + MARGIN;

    if has_fault(|kind| matches!(kind, FaultKind::KillControl)) {
        time += costs.restart + ANSWER_POLL_INTERVAL;
    }
    if case.has_takeover() {
        // What the deposed control plane received is delivered again when its leases end.
        time += timing.visibility + ANSWER_POLL_INTERVAL;
    }
    if has_fault(|kind| matches!(kind, FaultKind::Ports(_))) {
        // Nobody knows of a delivery that the queue lost: its lease has to end, or its fault be reported again.
        time += timing.visibility + RERAISE_INTERVAL;
    }
    if config.dispatch == Dispatch::Report {
        // This mode sleeps by design, once for each of the two starts.
        time += timing.report_sleep * 2;
    }
    time
}

/// How long the tasks of an answered request take, one after the other.
fn work_of(config: &PlatformConfig, request: &Request, work_key: u64) -> Duration {
    let poll = if config.dispatch == Dispatch::Report {
        config.timing.report_poll
    } else {
        Duration::ZERO
    };
    let tasks = request.answer.iter().flat_map(|answer| &answer.tasks);
    tasks
        .map(|task| service_time(config, &task.job, work_key).unwrap_or_default() + poll)
        .sum()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::swarm::Fault;

    #[test]
    fn the_bound_counts_from_the_end_of_the_last_fault() {
        let second = Duration::from_secs(1);
        let case = SwarmCase {
            seed: 0,
            config: PlatformConfig::default(),
            requests: 1,
            every: second,
            faults: vec![Fault {
                at: second,
                duration: second,
                kind: FaultKind::Pause(0),
            }],
        };
        let is_late = |millis| {
            let request = Request {
                n: 0,
                due_at: Instant::ZERO,
                sent: Instant::ZERO,
                first_byte: None,
                answered_at: Some(Instant::ZERO + Duration::from_millis(millis)),
                status: 200,
                missing: None,
                accepted: true,
                is_forgotten: false,
                id: None,
                other_ids: Vec::new(),
                attempts: 1,
                expression: "1".to_owned(),
                answer: None,
            };
            check(&case, Instant::ZERO, &[request], &[0]).is_some()
        };
        // The default settings allow 4.52 s, which is less than their `task_timeout`.
        assert!(!is_late(6_520) && is_late(6_521));
    }
}
