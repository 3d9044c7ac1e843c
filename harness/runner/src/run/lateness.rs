//! What to do about a late generator. Each remedy is given only if its cause was observed.

use std::time::Duration;

use tally_clients::Report;
use tally_trial::{LaneReport, TrialResult};

/// A wait for a CPU explains the longest `lag` only if it is of about the same length.
fn waited_for_cpu(report: &Report, lag: Duration) -> bool {
    report.run_delay > lag / 2
}

/// Whether requests waited for a connection, and not merely in the burst after Tally had waited for a CPU.
pub(super) fn lacked_connections(lanes: &[LaneReport], lag: Duration) -> bool {
    lanes.iter().any(|lane| {
        let has_dropped = lane.open && lane.report.dropped > 0;
        lane.report.starved > 0 && (has_dropped || !waited_for_cpu(&lane.report, lag))
    })
}

/// The remedies for a generator whose longest lag was `lag`. Only for a user's service can the experiment set the
/// number of connections.
pub(super) fn remedy(result: &TrialResult, lag: Duration, is_service: bool) -> String {
    let any = |holds: &dyn Fn(&Report) -> bool| result.lanes.iter().any(|lane| holds(&lane.report));
    let waited_for_cpu = |report: &Report| waited_for_cpu(report, lag);
    let lacked_connections = lacked_connections(&result.lanes, lag);
    let is_overworked = |report: &Report| {
        report.is_crowded() || report.stalled > 0 || report.cpu_seconds > 0.8 * report.elapsed.as_secs_f64()
    };
    let host = result.host.unwrap_or_default();

    let remedies = [
        (
            lacked_connections,
            "requests had to wait for earlier ones to finish: find out why those were slow or unanswered",
        ),
        (
            lacked_connections && is_service,
            "if that is expected, allow more `connections`",
        ),
        (
            any(&|report| report.throttled > 0),
            "`max_rate` held requests back: raise it",
        ),
        (
            any(&is_overworked),
            "Tally could not keep up: lower the rate, or use agents",
        ),
        (
            any(&waited_for_cpu) && !host.contended.is_zero(),
            if host.may_include_service {
                "other processes kept the CPUs full: run Tally on a machine of its own"
            } else {
                "unrelated processes kept the CPUs full: close other programs"
            },
        ),
        (
            any(&|report| waited_for_cpu(report) && report.realtime_refused),
            "Tally waited for a CPU: allow real-time scheduling (see `tally doctor`)",
        ),
        (
            host.throttled > lag / 2,
            "the hypervisor took CPU time: use a machine with dedicated CPUs",
        ),
    ];
    let observed: Vec<&str> = remedies
        .into_iter()
        .filter_map(|(is_observed, text)| is_observed.then_some(text))
        .collect();
    if observed.is_empty() {
        "Tally observed no cause: run the experiment again".to_owned()
    } else {
        observed.join("; ")
    }
}

#[cfg(test)]
mod tests {
    use tally_history::HostLoad;

    use super::*;

    #[test]
    fn each_remedy_needs_its_cause() {
        let all = [
            "`connections`",
            "close other programs",
            "real-time",
            "lower the rate",
            "no cause",
        ];
        // Requests that waited for a connection, seconds without a CPU, a busy machine, a refusal of real-time priority.
        for (starved, run_delay, is_busy, realtime_refused, expected) in [
            (900, 0, true, true, "`connections`"),
            (0, 9, true, false, "close other programs"),
            (1, 9, false, true, "real-time"),
            (0, 9, false, false, "no cause"),
            (0, 0, true, true, "no cause"),
        ] {
            let report = Report {
                starved,
                realtime_refused,
                run_delay: Duration::from_secs(run_delay),
                ..Report::default()
            };
            let result = TrialResult {
                lanes: vec![LaneReport {
                    agent: None,
                    open: true,
                    report,
                }],
                host: Some(HostLoad {
                    contended: Duration::from_nanos(is_busy.into()),
                    ..HostLoad::default()
                }),
                ..TrialResult::default()
            };
            let text = remedy(&result, Duration::from_secs(10), true);
            assert!(
                all.iter().all(|part| text.contains(part) == (*part == expected)),
                "{text}"
            );
        }
    }
}
