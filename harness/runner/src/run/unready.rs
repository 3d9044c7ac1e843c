//! Recognizes a service that accepted connections before it could take the load.

use tally_config::Experiment;
use tally_history::Second;
use tally_reports::{Reason, TrialReport, Warning, WarningCode};

/// A warning if the service was started for this trial without a `ready` probe, and only began to succeed later.
pub(super) fn failed_at_first(experiment: &Experiment, trial: &TrialReport) -> Option<Warning> {
    let service = experiment.service()?;
    if service.ready.is_some() || !service.kind().has(tally_config::Feature::FreshStart) {
        return None;
    }
    let first_fault = trial.faults.iter().map(|fault| fault.planned.second()).min();
    let seconds = failing_seconds(&trial.summary.seconds, first_fault)?;
    Some(Warning {
        code: WarningCode::Trial,
        kind: Reason::Note,
        text: format!(
            "requests failed in the first {seconds} s and then succeeded, so the service may still have been starting"
        ),
        remedy: "set `ready` in [target] to a request that succeeds only when it can take the load"
            .to_owned(),
    })
}

/// The length of a start in which most requests failed, if a second without errors follows it before the second `first_fault`.
fn failing_seconds(seconds: &[Second], first_fault: Option<u64>) -> Option<u64> {
    seconds
        .first()
        .filter(|first| 2 * first.answered < first.offered)?;
    let undisturbed = seconds
        .iter()
        .take_while(|second| first_fault.is_none_or(|fault| second.second < fault));
    let mut clean = undisturbed.filter(|second| second.offered > 0 && second.answered == second.offered);
    clean.next().map(|second| second.second)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_errors_that_end_before_the_faults_suggest_a_start() {
        let start = |answered: &[u64], first_fault| {
            let second = |(second, answered): (u64, &u64)| Second {
                second,
                offered: 10,
                answered: *answered,
                ..Second::default()
            };
            failing_seconds(&(0..).zip(answered).map(second).collect::<Vec<_>>(), first_fault)
        };
        assert_eq!(start(&[0, 4, 10, 0], Some(3)), Some(2));
        assert_eq!(start(&[0, 4, 10], Some(0)), None);
        assert_eq!(start(&[0, 0, 0], None), None);
        assert_eq!(start(&[9, 10, 10], None), None);
    }
}
