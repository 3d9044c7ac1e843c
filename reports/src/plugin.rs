//! What a plug-in adds to the reports on its own system under test.

use std::fmt::Debug;

use serde_json::Value;
use tally_history::{Extra, RunReader, TrialReader, TrialTime};

use crate::arm::{Arm, ArmTrials, ComparedRun};
use crate::comparison::Comparison;
use crate::document::Document;
use crate::metric::ComparedMetric;
use crate::run_report::{RunReport, TrialReport};

/// The plug-ins of a process. A trial that none of them claims tested a user's service.
pub type Plugins<'a> = &'a [&'a dyn Sections];

/// The parts of a report that depend on the kind of system under test.
pub trait Sections: Debug + Sync {
    /// The fixed properties of this kind of system.
    fn subject(&self) -> &'static Subject;

    /// Whether `trial` tested this kind of system.
    fn applies_to(&self, trial: &TrialReport) -> bool;

    /// What a reader must know before any figure of `trial`. It is shown at the top of a report.
    fn caveat(&self, _trial: &TrialReport) -> Option<String> {
        None
    }

    /// Writes its part of the report on a trial.
    fn trial(&self, doc: &mut Document, slot: Slot, trial: &TrialReport);

    /// Writes its sections of a comparison, which follow the latency.
    fn comparison(&self, _doc: &mut Document, _comparison: &Comparison, _arms: &[ArmTrials<'_>]) {}

    /// The number of ready workers at a time, if that is known.
    fn ready_workers(&self, _trial: &TrialReport, _at: TrialTime) -> Option<f64> {
        None
    }

    /// Adds its stored fields to the results of a new trial of any system. `check` is its part of `check.json`.
    ///
    /// # Errors
    /// If a file of the trial is damaged.
    fn complete_trial(
        &self,
        _trial: &mut TrialReport,
        _reader: &TrialReader,
        _check: &Extra,
    ) -> tally_history::Result<()> {
        Ok(())
    }

    /// Reads what it needs beyond `results.json` into [`TrialReport::attachment`].
    ///
    /// # Errors
    /// If a file of the trial is damaged.
    fn attach(&self, _trial: &mut TrialReport, _reader: &TrialReader) -> tally_history::Result<()> {
        Ok(())
    }

    /// Adds its stored fields, labels and notes to a comparison of any system.
    fn complete_comparison(&self, _comparison: &mut Comparison, _arms: &[ArmTrials<'_>]) {}

    /// The label of the arm that `run` belongs to, if it tested this system and the user gave none.
    fn default_label(&self, _run: &ComparedRun) -> Option<String> {
        None
    }

    /// Rewrites its part of `resolved.json` into the form in which users know it, before settings are compared.
    fn normalize_settings(&self, _settings: &mut Value, _arm: Option<&Arm>) {}
}

/// A place in the report on a trial.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Slot {
    /// At the end of the section on the load.
    Load,
    /// Whole sections, before the faults.
    BeforeFaults,
    /// At the end of the section on faults.
    Faults,
    /// At the start of the section on correctness, if the trial was checked.
    Correctness,
    /// Whole sections, after correctness.
    AfterCorrectness,
}

/// A kind of system under test.
#[derive(Debug)]
pub struct Subject {
    /// What reports call it, which is also the key of its settings in `resolved.json`.
    pub name: &'static str,
    /// Whether it reports when it detects a fault.
    pub detects_faults: bool,
    /// Whether a lost write shows only if it is read back.
    pub needs_read_back: bool,
    /// Its own metrics in a comparison.
    pub metrics: &'static [ComparedMetric],
    /// Its own metrics for trials with faults.
    pub fault_metrics: &'static [ComparedMetric],
    /// The key of the metric that a comparison states as the cost of an arm.
    pub cost_metric: Option<&'static str>,
    /// Paths in `resolved.json` that must be equal on all arms.
    pub shared_settings: &'static [&'static str],
    /// Exceptions within `shared_settings`: paths that may differ between arms.
    pub varying_settings: &'static [&'static str],
    /// Paths whose differences are not worth showing.
    pub ignored_settings: &'static [&'static str],
    /// The terms and definitions that it adds to the "method" section of a run's page.
    pub run_method: &'static [(&'static str, &'static str)],
    /// The terms and definitions that it adds to the "method" section of a comparison's page.
    pub comparison_method: &'static [(&'static str, &'static str)],
}

impl RunReport {
    /// Reads what `results.json` does not repeat from the run directory: samples, the fault log, and the data of plug-ins.
    ///
    /// # Errors
    /// If a file is missing or damaged; a torn tail is not an error.
    pub fn attach(&mut self, run: &RunReader, plugins: Plugins<'_>) -> tally_history::Result<()> {
        for reader in run.trials()? {
            let mut trials = self.trials.iter_mut();
            if let Some(trial) = trials.find(|trial| trial.number == reader.number()) {
                let (samples, _) = reader.series()?;
                trial.samples = samples;
                let (faults, _) = reader.faults()?;
                trial.faults = faults;
                for plugin in plugins {
                    plugin.attach(trial, &reader)?;
                }
            }
        }
        Ok(())
    }
}
