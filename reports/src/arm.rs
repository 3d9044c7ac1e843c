//! The input of a comparison: stored runs, grouped into arms.

use std::path::PathBuf;

use serde_json::Value;
use tally_history::{Environment, independent};

use crate::run_report::{RunReport, SIMULATED, TrialReport};

/// One stored run with everything a comparison needs of it.
#[derive(Clone, Debug, PartialEq)]
pub struct ComparedRun {
    /// The name that selected it, or its path; for display.
    pub id: String,
    pub seed: u64,
    /// Fingerprint of its plan: runs of the same plan had the same requests at the same times.
    pub plan: String,
    /// Where it ran: `local`, `kind`, `kube`, `sim`.
    pub target: String,
    /// `resolved.json`: the experiment with every setting.
    pub settings: Value,
    /// The machine and the program.
    pub environment: Environment,
    /// Its results, with samples and the data of plug-ins.
    pub report: RunReport,
    /// Its directory; empty if it has none.
    pub directory: PathBuf,
    /// Its page, as a link from the folder that the comparison is written to; none if nothing links to it.
    pub page: Option<String>,
    /// A description of the files that changed after the run ended; none if all are intact.
    pub changed_files: Option<String>,
}

/// One arm: runs that are trials of the same thing.
#[derive(Clone, Debug, PartialEq)]
pub struct Arm {
    /// Its name in the comparison.
    pub label: String,
    /// Its runs, at least one.
    pub runs: Vec<ComparedRun>,
}

/// A trial with the keys that pair it with trials of other arms.
#[derive(Clone, Copy, Debug)]
pub struct ComparedTrial<'a> {
    /// The run that it belongs to.
    pub run: &'a ComparedRun,
    /// Its results.
    pub trial: &'a TrialReport,
    /// Its index among the arm's trials that have the same seed and plan.
    pub(crate) repetition: usize,
    /// The ready pods with which it began, and those of its partner in the first arm, if they differ.
    pub(crate) unequal_start: Option<[u32; 2]>,
}

/// An arm with those of its trials whose timings are compared.
#[derive(Clone, Debug)]
pub struct ArmTrials<'a> {
    pub arm: &'a Arm,
    /// Its valid trials that every other arm has a partner for.
    pub trials: Vec<ComparedTrial<'a>>,
}

impl ComparedTrial<'_> {
    /// Its own seed if it has one, and otherwise its run's.
    pub(crate) fn seed(&self) -> u64 {
        self.trial.draw.as_ref().map_or(self.run.seed, |draw| draw.seed)
    }

    /// The fingerprint of its plan.
    pub(crate) fn plan(&self) -> &str {
        self.trial.draw.as_ref().map_or(&self.run.plan, |draw| &draw.plan)
    }

    /// Its seed and plan: trials of different arms with the same values are a pair.
    pub(crate) fn seed_and_plan(&self) -> (u64, &str) {
        (self.seed(), self.plan())
    }

    /// Whether its times may be compared.
    pub(crate) fn is_valid(&self) -> bool {
        self.trial.validity().is_valid() && self.unequal_start.is_none()
    }

    /// Why its timings may not be compared; none if they may.
    pub(crate) fn invalid_reason(&self) -> Option<String> {
        let unequal =
            |[own, first]: [u32; 2]| format!("it began with {own} ready pod(s), the first arm with {first}");
        self.trial.validity().reason().or(self.unequal_start.map(unequal))
    }

    /// The ready pods with which a trial of a workload began.
    pub(crate) fn initial_ready_pods(&self) -> Option<u32> {
        let (_, [_, _, ready]) = self.trial.workload.as_ref()?.sizes.first()?;
        Some(*ready)
    }
}

impl Arm {
    /// Whether it ran in virtual time.
    pub fn is_simulated(&self) -> bool {
        self.runs.iter().all(|run| run.target == SIMULATED)
    }

    /// Its number of trials, including simulated ones with the same seed and plan.
    pub(crate) fn trial_count(&self) -> usize {
        self.runs.iter().map(|run| run.report.trials.len()).sum()
    }

    /// Its trials in the order of its runs. Simulated trials count once if they agree in seed, plan and the section of
    /// the settings whose key is `system`.
    pub(crate) fn trials(&self, system: &str) -> Vec<ComparedTrial<'_>> {
        let all = self.runs.iter().flat_map(|run| {
            let trials = run.report.trials.iter();
            trials.map(move |trial| ComparedTrial {
                run,
                trial,
                repetition: 0,
                unequal_start: None,
            })
        });
        // A simulation is deterministic, so equal inputs repeat a trial. Real trials get no key and are all kept.
        let mut distinct_trials = independent(all.collect(), |trial| {
            let inputs = (trial.seed(), trial.plan().to_owned(), &trial.run.settings[system]);
            (trial.run.target == SIMULATED).then_some(inputs)
        });
        for index in 0..distinct_trials.len() {
            let earlier = distinct_trials[..index].iter();
            distinct_trials[index].repetition = earlier
                .filter(|other| other.seed_and_plan() == distinct_trials[index].seed_and_plan())
                .count();
        }
        distinct_trials
    }
}
