//! Warns that a trial with faults checked only that written items exist, and not what they contain.
//!
//! If a read-back (a check with `after`) looks only at the response's status, an item that a crash has emptied still
//! passes.

use tally_config::{Experiment, ServiceCheck};
use tally_history::FaultRecord;

/// The warning and its remedy.
pub(super) fn warning(experiment: &Experiment, faults: &[FaultRecord]) -> Option<(String, String)> {
    let fault = faults.first()?;
    let checks = &experiment.requested_service()?.checks;
    if checks.iter().any(reads_content_back) {
        return None;
    }

    let check = checks.iter().find(|check| check.after.is_some())?;
    Some((
        format!(
            "the read-back `{}` compared no content: it shows which items exist, and `{}` may have emptied them unnoticed",
            check.name, fault.name
        ),
        "compare the response with what was written, as in `json('$.key') == id`".to_owned(),
    ))
}

fn reads_content_back(check: &ServiceCheck) -> bool {
    let after = check.after.as_ref();
    after.is_some_and(|after| after.count.is_some() || check.that.compares_content())
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tally_history::TrialTime;

    use super::*;
    use crate::run::fixtures::{SERVICE, experiment};

    #[test]
    fn a_status_says_too_little_after_a_fault() {
        let (service, _) = SERVICE.split_once("[[check]]").unwrap();
        for (that, kind, warns) in [
            ("status == 200", "kill", true),
            ("status == 200 && header(\"server\")", "kill", true),
            ("status == 200 && body == id", "kill", false),
        ] {
            let check = format!(
                "[[check]]\nname = 'kept'\nwhen = 'after'\nrequest = '/{{{{ id }}}}'\nthat = '{that}'"
            );
            let (experiment, _) = experiment("0s", &format!("{service}{check}"));
            let faults = [FaultRecord::planned(
                "cut",
                kind,
                "service",
                TrialTime(1),
                Duration::from_nanos(1),
            )];
            assert_eq!(warning(&experiment, &faults).is_some(), warns, "{that}, {kind}");
        }
    }
}
