//! A run or trial that could not be finished: the cause, and the exit code that follows.

use std::path::Path;

use tally_base::Cause;
use tally_clients::LoadError;
use tally_config::Plan;
use tally_history::{HistoryError, TrialReader};
use tally_trial::TrialError;

use super::checking::check_options;
use super::claims::{Extent, of_checkers};
use super::report_data::check_line;
use super::verdict::verdict;
use tally_output::{CommandError, Exit};

/// An exit code and its error message.
pub(super) type Failure = (Exit, String);

/// The error for a folder that cannot be made below `--runs-dir`.
pub fn no_place_for_runs(cause: impl Into<Cause>) -> CommandError {
    CommandError::environment(cause).with_help("choose another place with --runs-dir")
}

/// The error for a record that was begun and cannot be completed. `what` opens its message.
pub(crate) fn not_recorded(what: &str, error: HistoryError) -> CommandError {
    let help = error.remedy();
    CommandError::environment(error).context(what).with_help(help)
}

/// The exit code for a problem, regardless of what was recorded.
pub(super) const fn exit_of(problem: &TrialError) -> Exit {
    match problem {
        TrialError::Input { .. } | TrialError::Refused(_) => Exit::BadInput,
        TrialError::Setup(_) => Exit::Setup,
        TrialError::Rehearsal(_) => Exit::Inconclusive,
        // `LoadError::Setup` means that the generator did not get enough threads or open files.
        TrialError::Environment(_) | TrialError::Load(LoadError::Setup(_)) | TrialError::Record(_) => {
            Exit::Environment
        }
        TrialError::Load(LoadError::Option { .. } | LoadError::Panicked) | TrialError::Panicked(_) => {
            Exit::Bug
        }
    }
}

/// The exit code, together with what was recorded in `trial_directory` until then: a proven violation still counts.
pub(super) fn with_record(problem: &TrialError, trial_directory: &Path, plan: &Plan) -> Failure {
    let exit = exit_of(problem);
    let text = problem.to_string();
    match crate::registry()
        .history
        .check(&TrialReader::at(trial_directory), &check_options(plan))
    {
        Ok(check) if check.has_violation_despite_gaps() => {
            let verdict = verdict(&of_checkers(&check, Extent::Cut, None));
            let violations = check_line(&check);
            (
                exit.worse(verdict),
                format!("{text}; the history up to that point has violations: {violations}"),
            )
        }
        Ok(_) => (exit, text),
        Err(error) => (
            exit,
            format!("{text}; the history up to that point cannot be checked: {error}"),
        ),
    }
}

/// Adds the problems of cleaning up to that of the trial; both are reported.
pub(super) fn with_cleanup((exit, problem): Failure, cleanup: Result<(), Cause>) -> Failure {
    match cleanup {
        Ok(()) => (exit, problem),
        Err(cleanup_problem) => (
            exit.worse(Exit::Cleanup),
            format!(
                "{problem}; cleanup failed too ({cleanup_problem}): `tally status --leaks` shows what is left"
            ),
        ),
    }
}

#[cfg(test)]
mod tests {
    use tally_history::{HistoryError, RequestRecord, TrialWriter};

    use super::*;
    use crate::run::fixtures::{SERVICE, experiment, request, write_wrong};

    /// The failure of a trial that recorded one request and was `broken` before the second.
    fn after(record: RequestRecord, broken: &TrialError) -> Failure {
        after_writing(|trial| trial.request(record).unwrap(), broken)
    }

    fn after_writing(write: impl FnOnce(&mut TrialWriter), broken: &TrialError) -> Failure {
        let root = tempfile::tempdir().unwrap();
        let mut trial = TrialWriter::create(root.path()).unwrap();
        write(&mut trial);
        trial.finish().unwrap();
        with_record(broken, root.path(), &experiment("0s", SERVICE).1)
    }

    fn full() -> TrialError {
        TrialError::Record(HistoryError::Io {
            action: "write",
            path: "history".into(),
            source: std::io::ErrorKind::StorageFull.into(),
        })
    }

    /// A full disk is a problem of the environment, a panic one of Tally, and only a failed start is a failed set-up.
    #[test]
    fn whose_fault_it_is_decides_the_exit_code() {
        let threads = || std::io::ErrorKind::WouldBlock.into();
        for (broken, exit) in [
            (TrialError::Setup("no stream".to_owned()), Exit::Setup),
            (full(), Exit::Environment),
            (TrialError::from(LoadError::Setup(threads())), Exit::Environment),
            (TrialError::from(LoadError::Panicked), Exit::Bug),
            (TrialError::Panicked("the chaos thread"), Exit::Bug),
        ] {
            assert_eq!(exit_of(&broken), exit, "{broken}");
            assert_eq!(after(request(0, 0, 1, 2), &broken).0, exit, "{broken}");
        }
    }

    /// A wrong response is reported although the trial did not finish; the response that is missing does not count.
    #[test]
    fn a_wrong_response_in_what_was_recorded_is_unsafe() {
        let (exit, text) = after_writing(|trial| write_wrong(trial, request(0, 0, 1, 2)), &full());
        assert_eq!(exit, Exit::Unsafe);
        assert!(
            text.contains("could not be recorded") && text.contains("wrong 1"),
            "{text}"
        );
    }

    /// A response that only failed its check loses no data, whatever ended the trial.
    #[test]
    fn a_failed_check_in_what_was_recorded_is_not_unsafe() {
        let mut record = request(0, 0, 1, 2);
        record.done.outcome = tally_history::Outcome::Unknown;
        record.done.cause = Some(tally_history::Cause::Check);
        record.done.failed_check = Some("created".to_owned());
        let (exit, text) = after(record, &full());
        assert_eq!(exit, Exit::Environment.worse(Exit::Fail));
        assert!(text.contains("has violations"), "{text}");
    }

    /// A failed cleanup is reported together with the problem that ended the trial.
    #[test]
    fn a_failed_cleanup_is_reported_beside_the_problem() {
        let (exit, text) = with_cleanup((Exit::Environment, "full".into()), Err("a pod is left".into()));
        assert_eq!(exit, Exit::Environment);
        assert!(
            text.contains("full") && text.contains("a pod is left") && text.contains("--leaks"),
            "{text}"
        );
        let (exit, text) = with_cleanup((Exit::Setup, "no stream".into()), Ok(()));
        assert_eq!((exit, text.as_str()), (Exit::Setup, "no stream"));
    }
}
