//! Runs one case for `tally hunt`, and classifies the outcome. The run directory is deleted unless it shows a violation
//! or explains an inconclusive result.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Instant;

use tally_config::Experiment;
use tally_disk::{Site, SiteTable};
use tally_history::{FaultRecord, Validity, remove_data};
use tally_output::{Exit, Output, Progress};
use tally_reports::{Claim, ClaimState, ClaimSubject, Reason, TrialReport};
use tally_runner::run::{Interrupt, Settings, execute, worst};

use super::backoff::Backoff;
use super::case::Case;
use super::explain::explain;
use crate::launcher::Services;
use crate::validate::{fingerprint_files, format_in};

/// How many runs that could not be checked are kept. Each has its data.
const MAX_KEPT_RUNS: usize = 3;

/// A run that reached a verdict.
pub(super) struct Run {
    pub(super) trial: TrialReport,
    pub(super) finding: Option<Finding>,
    /// Why the run could not have shown a violation; none if it was checked.
    pub(super) doubt: Option<String>,
    /// The disk calls that were observed, by node.
    pub(super) sites: BTreeMap<String, SiteTable>,
}

impl Run {
    /// Whether a fault hit `site`, and the result could be checked.
    pub(super) fn has_struck(&self, site: &Site) -> bool {
        let mut sites = self.sites.values().flat_map(|table| &table.sites);
        self.doubt.is_none()
            && sites.any(|(other, stats)| stats.is_struck && (other == site || site.includes(other)))
    }

    /// Whether the load ended before the service was seen to recover from the last fault.
    pub(super) fn ends_failing(&self) -> bool {
        ends_failing(&self.trial.faults)
    }
}

/// A violation, a program that exited or stayed down, or a service that stopped serving or fails too often.
#[derive(Clone, Debug)]
pub(super) struct Finding {
    pub(super) exit: Exit,
    /// What went wrong, such as `lost`; at least one. Shrinking preserves the first.
    pub(super) kinds: Vec<String>,
    /// The faults that it is blamed on.
    pub(super) suspects: Vec<String>,
    /// The report's summary of the failure.
    pub(super) sentence: String,
    /// The last line that a program logged before it stayed down.
    pub(super) last_log_line: Option<String>,
    /// What its crashes did to the disk, line by line.
    pub(super) explanation: Vec<String>,
    pub(super) directory: PathBuf,
}

/// What a run has shown.
enum Outcome {
    Finding(Finding),
    /// The effect of the faults could not be checked, for this reason. The run may hide a violation.
    Unchecked(String),
    /// The schedule tested nothing, for this reason; for example, no fault took effect.
    Untested(String),
    NoViolation,
}

pub(super) struct Runner<'a> {
    /// Shown beside the current run.
    pub(super) status: String,
    /// How many runs failed under more simultaneous faults than the file has.
    pub(super) failures_with_overlap: u32,
    /// The runs that could not be checked, and may hide a violation.
    pub(super) kept_unchecked_runs: Vec<(PathBuf, String)>,
    /// Whether the directories of inconclusive runs are kept. False for a run that will be repeated if it is inconclusive, and
    /// while a violation is being shrunk.
    pub(super) keeps_inconclusive_runs: bool,
    pub(super) backoff: Backoff,
    started: Instant,
    /// How many runs were kept although their schedule tested nothing.
    kept_untested_runs: usize,
    folder: &'a Path,
    settings: Settings,
    interrupt: Interrupt,
    output: Output,
    progress: Progress,
    /// Why no further run may start.
    stopped: Option<Exit>,
}

impl<'a> Runner<'a> {
    /// `folder` is what the experiment's paths are relative to.
    pub(super) fn new(folder: &'a Path, runs_dir: &Path, backoff: Backoff, output: &Output) -> Self {
        Self {
            status: String::new(),
            failures_with_overlap: 0,
            kept_untested_runs: 0,
            kept_unchecked_runs: Vec::new(),
            keeps_inconclusive_runs: true,
            backoff,
            started: Instant::now(),
            folder,
            settings: Settings::new(&runs_dir.join(tally_history::HUNTS), &Services),
            interrupt: Interrupt::listen(),
            output: output.without_progress(),
            progress: output.progress(),
            stopped: None,
        }
    }

    /// Returns none if the case is not a valid experiment, and the exit code if the run was interrupted or had no verdict.
    pub(super) fn run(&mut self, case: &Case, label: &str) -> Result<Option<Run>, Exit> {
        if let Some(exit) = self.stopped.or(self.interrupt.exit()) {
            return Err(exit);
        }
        let case = &self.backoff.with_restart_waits(case);
        let text = case.text().unwrap_or_default();
        let mut experiment = match tally_config::parse(&text, &format_in(self.folder)) {
            Ok(experiment) => experiment,
            Err(problems) => {
                tracing::info!(?problems, "skipped an invalid variation");
                return Ok(None);
            }
        };
        if let Some(service) = experiment.service_mut() {
            crate::validate::set_folder(service, self.folder.to_owned());
            fingerprint_files(service).map_err(|error| self.output.report(error))?;
            // Sites are recorded from the load on, and some are reached only by the first write. The steps of a scenario cannot
            // be judged without a rehearsal, though.
            for load in &mut service.loads {
                load.is_unrehearsed = case.is_aimed && load.scenario.is_none();
            }
        }
        self.progress.tick(&format!("{label}: {case}; {}", self.status));
        let finished = execute(&text, &experiment, &self.settings, self.interrupt, &self.output);
        let exit = finished.exit;
        let (directory, mut report) = finished.directory.zip(finished.report).ok_or(exit)?;
        if !matches!(exit, Exit::Pass | Exit::Inconclusive | Exit::Fail | Exit::Unsafe) {
            self.progress
                .failed(&format!("{label}: {}; see {}", exit.name(), directory.display()));
            return Err(exit);
        }
        let trial = report.trials.pop().ok_or(exit)?;
        self.backoff
            .observe(&trial.faults, self.started.elapsed().as_millis() as u64);

        let outcome = if matches!(exit, Exit::Fail | Exit::Unsafe) {
            Outcome::Finding(Finding {
                exit,
                kinds: failure_kinds(&trial, &report.claims),
                suspects: suspected_faults(&trial),
                sentence: report.sentence,
                last_log_line: last_log_line(&trial),
                explanation: explain(&trial.faults, &suspected_faults(&trial)),
                directory: directory.clone(),
            })
        } else {
            examine(&trial, &report.claims)
        };
        let label = format!("{label}: {case}");
        let sites = read_site_tables(&experiment, &directory);
        let (finding, doubt) = self.conclude(case, &label, &trial, outcome, directory);
        Ok(Some(Run {
            trial,
            finding,
            doubt,
            sites,
        }))
    }

    /// Prints the outcome, and deletes the run unless it is evidence. Returns its finding or the reason why it is
    /// inconclusive; a clean run has neither.
    fn conclude(
        &mut self,
        case: &Case,
        label: &str,
        trial: &TrialReport,
        outcome: Outcome,
        directory: PathBuf,
    ) -> (Option<Finding>, Option<String>) {
        let (finding, doubt) = match outcome {
            Outcome::Finding(finding) => {
                if let Some([first, second]) = case.unplanned_overlap(&trial.faults) {
                    self.failures_with_overlap += 1;
                    let doubt = format!(
                        "it failed ({}), but `{second}` began before `{first}` had healed on another node; see {}",
                        finding.kinds.join(", "),
                        directory.display()
                    );
                    (None, Some(doubt))
                } else {
                    (Some(finding), None)
                }
            }
            Outcome::Unchecked(doubt)
                if self.keeps_inconclusive_runs && self.kept_unchecked_runs.len() < MAX_KEPT_RUNS =>
            {
                self.kept_unchecked_runs.push((directory, doubt.clone()));
                (None, Some(doubt))
            }
            Outcome::Untested(doubt)
                if self.keeps_inconclusive_runs && self.kept_untested_runs < MAX_KEPT_RUNS =>
            {
                self.kept_untested_runs += 1;
                (None, Some(format!("{doubt}; see {}", directory.display())))
            }
            Outcome::Unchecked(doubt) | Outcome::Untested(doubt) => {
                self.discard(&directory);
                (None, Some(doubt))
            }
            Outcome::NoViolation => {
                self.discard(&directory);
                (None, None)
            }
        };

        match (&finding, &doubt) {
            (Some(finding), _) => self
                .progress
                .failed(&format!("{label}: {}", finding.kinds.join(", "))),
            (_, Some(doubt)) => self.progress.event(&format!("{label}: cannot tell: {doubt}")),
            (None, None) => match trial
                .faults
                .iter()
                .filter(|fault| fault.effective.is_none())
                .count()
            {
                0 => self.progress.step(&format!("{label}: no violation")),
                missed => self
                    .progress
                    .step(&format!("{label}: {missed} without effect, no violation")),
            },
        }
        (finding, doubt)
    }

    /// Runs `case`, and returns whether it fails in the same way as `first`. If so, its finding replaces `latest`. Returns none
    /// if no further run may start.
    pub(super) fn reproduces(
        &mut self,
        case: &Case,
        label: &str,
        first: &Finding,
        latest: &mut Finding,
    ) -> Option<bool> {
        match self.run(case, label).map(|run| run?.finding) {
            Ok(Some(finding)) => {
                let is_same = finding.exit == first.exit && finding.kinds.contains(&first.kinds[0]);
                // Only the first run and the latest that failed like it are kept.
                let unneeded = if is_same {
                    std::mem::replace(latest, finding)
                } else {
                    finding
                };
                if unneeded.directory != first.directory {
                    self.discard(&unneeded.directory);
                }
                Some(is_same)
            }
            Ok(None) | Err(Exit::Setup) => Some(false),
            Err(exit) => {
                self.stopped = Some(exit);
                None
            }
        }
    }

    fn discard(&mut self, directory: &Path) {
        if let Err(error) = remove_data(directory) {
            self.progress.event(&error.to_string());
        }
    }

    /// Ends the progress display, and returns the exit code of a search that found `exit`.
    pub(super) fn finish(self, exit: Exit) -> Exit {
        exit.worse(self.stopped.unwrap_or(Exit::Pass))
    }
}

fn read_site_tables(experiment: &Experiment, run: &Path) -> BTreeMap<String, SiteTable> {
    // A case always has exactly one trial.
    let logs = run.join("trials/0001/logs");
    let nodes = experiment
        .service()
        .into_iter()
        .flat_map(|service| &service.programs);
    nodes
        .filter_map(|node| Some((node.name.clone(), tally_programs::read_sites(&logs, &node.name)?)))
        .collect()
}

fn failure_kinds(trial: &TrialReport, claims: &[Claim]) -> Vec<String> {
    let correctness = || trial.correctness.iter();
    let mut kinds: Vec<String> = correctness()
        .flat_map(|correctness| &correctness.violations)
        .map(|violation| violation.kind.clone())
        .collect();
    if kinds.is_empty() {
        let violated = correctness()
            .flat_map(|correctness| &correctness.checkers)
            .filter(|result| result.validity == Validity::Violated);
        kinds.extend(violated.map(|result| result.checker.clone()));
    }
    if kinds.is_empty() {
        // The only expectations of a case are its limits on errors.
        let mut violated = claims
            .iter()
            .filter(|claim| matches!(claim.state, ClaimState::Violated(_)));
        let kind = if violated.all(|claim| claim.subject == ClaimSubject::Expectation) {
            "errors outside the faults"
        } else {
            "the service exited or stayed down"
        };
        kinds.push(kind.to_owned());
    }
    kinds.dedup();
    kinds
}

/// The names of the faults that may have caused the failure: those that a checker blames, the first healed one that left
/// requests failing, and those that never healed.
fn suspected_faults(trial: &TrialReport) -> Vec<String> {
    let blamed = trial
        .correctness
        .iter()
        .flat_map(tally_reports::Correctness::suspected_faults);
    let unhealed = trial
        .faults
        .iter()
        .filter(|fault| fault.effective.is_some() && fault.healed.is_none());
    let first_unrecovered = trial
        .faults
        .iter()
        .find(|fault| fault.healed.is_some() && left_requests_failing(fault));
    blamed
        .chain(
            first_unrecovered
                .into_iter()
                .chain(unhealed)
                .map(|fault| &fault.name),
        )
        .cloned()
        .collect()
}

fn ends_failing(faults: &[FaultRecord]) -> bool {
    let last = faults.iter().rfind(|fault| fault.effective.is_some());
    last.is_some_and(left_requests_failing)
}

/// Whether requests failed from this fault until a later restart, or until the end of the load.
fn left_requests_failing(fault: &FaultRecord) -> bool {
    fault.recovered.is_none() && !fault.failing_by_load.is_empty()
}

/// Examines a run that did not fail. A late load generator is no reason for doubt: it changes timings, not what the checkers find.
fn examine(trial: &TrialReport, claims: &[Claim]) -> Outcome {
    if trial.faults.iter().all(|fault| fault.effective.is_none())
        && let Some(fault) = trial.faults.first()
    {
        let problem = fault.problem.as_deref().unwrap_or_default();
        return Outcome::Untested(format!("no fault took effect: {problem}"));
    }
    if trial
        .correctness
        .as_ref()
        .is_none_or(|correctness| correctness.accepted == 0)
    {
        return Outcome::Unchecked("no request succeeded".to_owned());
    }
    examine_claims(claims, ends_failing(&trial.faults))
}

/// Classifies a run by its claims, the separate statements that make up its verdict. A checker that had nothing to test is
/// usually harmless, as after a fault before the first write. But if the service `is_failing` at the end, the service may
/// be the cause, so the run counts as unchecked.
fn examine_claims(claims: &[Claim], is_failing: bool) -> Outcome {
    // Whatever else is unknown, each of these may hide a violation.
    let unchecked = claims.iter().filter(|claim| {
        matches!(
            claim.reason(),
            Some(Reason::RecordIncomplete | Reason::Unchecked | Reason::BusyMachine)
        )
    });
    if let Some(claim) = worst(unchecked) {
        return Outcome::Unchecked(claim.text.clone());
    }

    // A schedule may leave too little time outside its faults to decide a limit on errors.
    let others = claims
        .iter()
        .filter(|claim| claim.subject != ClaimSubject::Expectation);
    let Some(claim) = worst(others) else {
        return Outcome::NoViolation;
    };
    let doubt = claim.text.clone();
    match claim.reason() {
        Some(Reason::Untested) if is_failing => {
            Outcome::Unchecked(format!("requests failed until the end, and {doubt}"))
        }
        Some(Reason::Untested) => Outcome::Untested(doubt),
        // The coverage of the hunt counts unconfirmed faults.
        _ => Outcome::NoViolation,
    }
}

/// The last line that a program logged before it stayed down.
fn last_log_line(trial: &TrialReport) -> Option<String> {
    let mut problems = trial.faults.iter().filter_map(|fault| fault.problem.as_ref());
    // A problem of several lines ends with an excerpt from the program's log.
    problems.find_map(|problem| Some(problem.trim_end().rsplit_once('\n')?.1.trim().to_owned()))
}

#[cfg(test)]
mod tests {
    use tally_history::{CheckResult, Coverage, Doubt};
    use tally_runner::run::{Extent, of_checkers};

    use super::*;

    #[test]
    fn a_strike_that_missed_does_not_hide_a_stall_on_a_busy_machine() {
        let claims = [
            Claim::new(
                ClaimSubject::Fault,
                ClaimState::Unknown(Reason::FaultUnconfirmed),
                "missed",
            ),
            Claim::new(
                ClaimSubject::Checker,
                ClaimState::Unknown(Reason::BusyMachine),
                "stalled",
            ),
        ];
        assert!(matches!(
            examine_claims(&claims[..1], false),
            Outcome::NoViolation
        ));
        assert!(matches!(examine_claims(&claims, false), Outcome::Unchecked(_)));
    }

    #[test]
    fn a_run_is_harmless_only_if_its_schedule_explains_the_doubt() {
        let outcome = |cause: Option<&str>, is_failing| {
            let doubt = cause.map(|cause| Doubt::new(cause, String::new()));
            let mut result = CheckResult::new("jobs", &[], 9, false, doubt)
                .covering(vec![Coverage::required("elements", 0, "raise the rate")]);
            result.require_coverage();
            let check = tally_checkers::CheckReport {
                checkers: vec![result],
                ..Default::default()
            };
            examine_claims(&of_checkers(&check, Extent::Whole, None), is_failing)
        };
        assert!(matches!(outcome(None, false), Outcome::Untested(_)));
        assert!(matches!(outcome(None, true), Outcome::Unchecked(_)));
        assert!(matches!(
            outcome(Some("writes stalled"), false),
            Outcome::Unchecked(_)
        ));
    }
}
