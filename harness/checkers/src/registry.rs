//! The list of checkers, and the single pass over a history that feeds them.

use tally_history::{
    Analysis, DEAD_NODES, FaultRecord, LOST_AGENTS, Line, Metric, Plugin, Result, SCHEMA_VERSION, Tail,
    TrialReader, read_history,
};

use crate::checker::{Checker, Options, Trial};
use crate::report::CheckReport;
use crate::{atomicity, availability, durability, iterations, model, responses, shards};

/// Creates a checker for one trial.
pub type NewChecker = fn(&Trial<'_>) -> Result<Box<dyn Checker>>;

/// The [`NewChecker`] of a checker that needs no set-up.
///
/// # Errors
/// Never.
pub fn new_checker<C: Checker + Default + 'static>(_: &Trial<'_>) -> Result<Box<dyn Checker>> {
    Ok(Box::<C>::default())
}

/// The checkers and history plug-ins of a build.
#[derive(Clone, Debug)]
pub struct Registry {
    checkers: Vec<NewChecker>,
    plugins: Vec<&'static dyn Plugin>,
}

impl Default for Registry {
    /// The harness's own checkers.
    fn default() -> Self {
        Self {
            checkers: vec![
                new_checker::<iterations::Iterations>,
                new_checker::<shards::Shards>,
                responses::new,
                availability::new,
                durability::new,
                new_checker::<atomicity::Atomicity>,
                new_checker::<crate::accesses::Accesses>,
                model::new,
                crate::delivery::new,
            ],
            plugins: Vec::new(),
        }
    }
}

impl Registry {
    /// Adds a checker, which finishes after those added before it.
    pub fn add_checker(&mut self, checker: NewChecker) {
        self.checkers.push(checker);
    }

    /// Adds a plug-in, and makes its metrics known to readers of stored files.
    pub fn add_plugin(&mut self, plugin: &'static dyn Plugin) {
        self.plugins.push(plugin);
        // Called for its side effect: `Metric::all` registers the metrics that it is given.
        self.metrics();
    }

    /// The plug-ins.
    pub fn plugins(&self) -> &[&'static dyn Plugin] {
        &self.plugins
    }

    /// All metrics, in the order of the manual.
    pub fn metrics(&self) -> Vec<Metric> {
        let plugin_metrics = self.plugins.iter().flat_map(|plugin| plugin.metrics());
        Metric::all(&plugin_metrics.copied().collect::<Vec<_>>())
    }

    /// Checks a trial.
    ///
    /// # Errors
    /// If a file is missing or damaged. A torn tail is no error; the report says so.
    pub fn check(&self, trial: &TrialReader, options: &Options) -> Result<CheckReport> {
        let checked = self.run(trial, options, |on_line| {
            let tail = read_history(&trial.history_path(), &self.plugins, on_line)?;
            Ok(((), tail != Tail::Clean))
        });
        checked.map(|((), report)| report)
    }

    /// Checks a trial and loads it for metrics, reading its history once. See [`Analysis::observe`] for `faults`.
    ///
    /// # Errors
    /// As for [`Registry::check`].
    pub fn analyze(
        &self,
        trial: &TrialReader,
        faults: Vec<FaultRecord>,
        options: &Options,
    ) -> Result<(Analysis, CheckReport)> {
        self.run(trial, options, |on_line| {
            let analysis = Analysis::observe(trial, &self.plugins, options.threads, faults, on_line)?;
            let is_torn = analysis.is_torn();
            Ok((analysis, is_torn))
        })
    }

    /// `read` passes every line to its argument, and returns its own result and whether the history is torn.
    fn run<T>(
        &self,
        reader: &TrialReader,
        options: &Options,
        read: impl FnOnce(&mut dyn FnMut(Line<'_>)) -> Result<(T, bool)>,
    ) -> Result<(T, CheckReport)> {
        let trial = Trial::open(reader, &self.plugins, options)?;
        let checkers = self.checkers.iter().map(|new| new(&trial));
        let mut checkers = checkers.collect::<Result<Vec<_>>>()?;
        let (result, is_torn) = read(&mut |line| {
            for checker in &mut checkers {
                let counts_load = checker.counts_load();
                checker.observe(if counts_load {
                    line
                } else {
                    line.overtime_as_request()
                });
            }
        })?;

        let mut report = CheckReport {
            schema_version: SCHEMA_VERSION,
            ..CheckReport::default()
        };
        report.gaps.torn_history = is_torn;
        for checker in checkers {
            let result = checker.finish(&trial, &mut report)?;
            report.checkers.extend(result);
        }

        for result in &mut report.checkers {
            if trial.contract.is_of_plugin() {
                result.coverage.clear();
            } else {
                result.require_coverage();
            }
        }

        let dead_nodes = reader.document::<Vec<String>>(DEAD_NODES)?.unwrap_or_default();
        // The servers that take the load answer for what they have acknowledged, whichever of them is dead.
        if let Some(dead) = dead_nodes
            .iter()
            .find(|node| !trial.contract.servers.contains(node))
        {
            report.excuse_waiting_for(dead);
        }

        let lost_agents = reader.document::<Vec<String>>(LOST_AGENTS)?;
        report.gaps.others.extend(lost_agents.unwrap_or_default());
        report.gaps.unrecorded = options.planned.unwrap_or(0).saturating_sub(report.requests);
        report.safety = report.judge();
        Ok((result, report))
    }
}
