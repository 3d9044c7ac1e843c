//! Stored runs as a comparison reads them.

use std::path::PathBuf;

use serde_json::Value;
use tally_history::{Document, Environment, RunReader, describe_changes, independent};

use crate::run_report::{RunReport, SIMULATED, TrialReport};

/// One stored run with everything a comparison needs of it.
#[derive(Clone, Debug, PartialEq)]
pub struct ComparedRun {
    /// The name that selected it, or its path; for display.
    pub id: String,
    /// Its seed.
    pub seed: u64,
    /// Fingerprint of its plan: runs of the same plan had the same requests at the same times.
    pub plan: String,
    /// Where it ran: `local`, `kind`, `kube`, `sim`.
    pub target: String,
    /// `resolved.json`: the experiment with every setting.
    pub settings: Value,
    /// The machine and the program.
    pub environment: Environment,
    /// Its results, with samples and observations.
    pub report: RunReport,
    /// Its directory; empty if it has none.
    pub directory: PathBuf,
    /// Its page, as a link from the folder that the comparison is written to; none if nothing links to it.
    pub page: Option<String>,
    /// A description of the files that changed after the run ended; none if all are intact.
    pub changed: Option<String>,
}

impl ComparedRun {
    /// Reads a run that has its results.
    ///
    /// # Errors
    /// If a file is missing (the run crashed, or was not judged) or damaged.
    pub fn read(id: &str, run: &RunReader) -> tally_history::Result<Self> {
        let mut report: RunReport = run.document(Document::Results)?;
        report.attach(run)?;
        let record = run.record();
        Ok(Self {
            id: id.to_owned(),
            seed: record.seed,
            plan: record.plan.clone(),
            target: record.target.clone(),
            settings: run.resolved()?,
            environment: run.environment()?,
            report,
            directory: run.directory().to_owned(),
            page: None,
            changed: describe_changes(&run.changed()?),
        })
    }

    /// The policy that drove it, as files write it.
    pub fn scaler(&self) -> String {
        scaler_name(&self.settings["platform"]["scaler"])
    }
}

/// `threshold`, `fixed-4`: a scaler in JSON as files write it. A policy with values is known by its name and those.
pub fn scaler_name(value: &Value) -> String {
    match value {
        Value::String(name) => name.clone(),
        Value::Object(fields) => match fields.iter().next() {
            Some((name, Value::Number(number))) => format!("{name}-{number}"),
            Some((name, _)) => name.clone(),
            None => "unknown".into(),
        },
        _ => "unknown".into(),
    }
}

/// One arm: runs that are trials of the same thing.
#[derive(Clone, Debug, PartialEq)]
pub struct Contestant {
    /// Its name in the comparison.
    pub label: String,
    /// Its runs, at least one.
    pub runs: Vec<ComparedRun>,
}

/// A trial with the keys that pair it with trials of other arms.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Entry<'a> {
    pub(crate) run: &'a ComparedRun,
    pub(crate) trial: &'a TrialReport,
    /// Which of the trials of its seed and plan it is, from 0.
    pub(crate) nth: usize,
    /// The ready pods with which it began, and those of its partner in the first arm, if they differ.
    pub(crate) unequal_start: Option<[u32; 2]>,
}

impl Entry<'_> {
    /// Its seed; that of its run where not every trial had its own.
    pub(crate) fn seed(&self) -> u64 {
        self.trial.draw.as_ref().map_or(self.run.seed, |draw| draw.seed)
    }

    /// The fingerprint of its plan.
    pub(crate) fn plan(&self) -> &str {
        self.trial.draw.as_ref().map_or(&self.run.plan, |draw| &draw.plan)
    }

    /// Its seed and plan: trials of different arms with the same values belong together.
    pub(crate) fn asked(&self) -> (u64, &str) {
        (self.seed(), self.plan())
    }

    /// Whether its times may be compared.
    pub(crate) fn counts(&self) -> bool {
        self.trial.standing().counts() && self.unequal_start.is_none()
    }

    /// Why they may not.
    pub(crate) fn void(&self) -> Option<String> {
        let unequal =
            |[own, first]: [u32; 2]| format!("it began with {own} ready pod(s), the first arm with {first}");
        self.trial.standing().reason().or(self.unequal_start.map(unequal))
    }

    /// The ready pods with which a trial of a workload began.
    pub(crate) fn first_pods(&self) -> Option<u32> {
        let (_, [_, _, ready]) = self.trial.workload.as_ref()?.sizes.first()?;
        Some(*ready)
    }
}

impl Contestant {
    /// The Kubernetes baseline that its label names, such as `hpa-queue`. The platform's own scaler is idle then, and its
    /// setting (`fixed-1`) says nothing about the arm.
    pub(crate) fn live_baseline(&self) -> Option<&str> {
        let mut parts = self.label.split(['+', ' ']);
        let named = parts.find(|part| matches!(*part, "hpa-cpu" | "hpa-queue" | "kubelet"));
        named
            .filter(|_| !self.is_simulated() && self.runs.iter().all(|run| run.settings["service"].is_null()))
    }

    /// What decided its number of workers.
    pub(crate) fn scaler(&self) -> String {
        let own = || self.runs.first().map_or_else(String::new, ComparedRun::scaler);
        self.live_baseline().map_or_else(own, str::to_owned)
    }

    /// Whether it was played in virtual time.
    pub(crate) fn is_simulated(&self) -> bool {
        self.runs.iter().all(|run| run.target == SIMULATED)
    }

    /// Its number of trials, including simulated ones with the same seed and plan.
    pub(crate) fn played(&self) -> usize {
        self.runs.iter().map(|run| run.report.trials.len()).sum()
    }

    /// Its trials in the order of its runs; simulated trials with the same seed and plan count once.
    pub(crate) fn entries(&self) -> Vec<Entry<'_>> {
        let all = self.runs.iter().flat_map(|run| {
            let trials = run.report.trials.iter();
            trials.map(move |trial| Entry {
                run,
                trial,
                nth: 0,
                unequal_start: None,
            })
        });
        let mut entries = independent(all.collect(), |entry| {
            let drawn = (
                entry.seed(),
                entry.plan().to_owned(),
                &entry.run.settings["platform"],
            );
            (entry.run.target == SIMULATED).then_some(drawn)
        });
        for index in 0..entries.len() {
            let earlier = entries[..index].iter();
            entries[index].nth = earlier
                .filter(|other| other.asked() == entries[index].asked())
                .count();
        }
        entries
    }
}
