//! Runs and judges one trial.

use std::path::Path;
use std::sync::mpsc::Receiver;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tally_base::Cause;
use tally_config::{Experiment, Plan};
use tally_core::Context as _;
use tally_history::{FaultRecord, HistoryError, RunWriter, TrialTime, TrialWriter, remove_data};
use tally_output::{Exit, Progress};
use tally_reports::{Claim, ClaimState, ClaimSubject, Reason};
use tally_trial::{AgentHosts, Ended, Runner, Trial, TrialError, TrialResult};

use super::assess::{Judgement, assess};
use super::failure::{Failure, exit_of, with_cleanup, with_record};
use super::interrupt::Interrupt;
use super::launcher::{Launch, Launcher};
use super::settings::Settings;
use super::warnings::warning;
use super::watch::Watch;

/// One trial of an experiment, about to run.
pub(super) struct TrialRun<'a> {
    pub(super) experiment: &'a Experiment,
    pub(super) plan: &'a Arc<Plan>,
    pub(super) run: &'a RunWriter,
    pub(super) settings: &'a Settings,
    pub(super) interrupt: Interrupt,
    pub(super) number: u32,
}

impl TrialRun<'_> {
    pub(super) fn run_and_judge(&self, progress: &mut Progress) -> Result<Judgement, Failure> {
        let directory = self.run.trial_directory(self.number);
        let watch = Watch::new(self.experiment, self.plan, &directory);
        let launcher = self.settings.launcher(self.experiment);
        let hooks = Hooks {
            launcher,
            interrupt: self.interrupt,
            watch: &watch,
            progress: Mutex::new(progress),
            metrics: self.settings.metrics.as_ref(),
        };
        let launch = Launch {
            experiment: self.experiment,
            interrupt: self.interrupt,
            watch: &watch,
        };
        let target = launcher.target(launch);
        let agents = self.settings.agents;
        let trial = Trial::new(self.number, self.experiment, self.plan, self.run, agents, &hooks);

        let _log_guard = self
            .experiment
            .service()
            // Nothing logs for a bare URL.
            .filter(|service| {
                *service.kind() != tally_config::TargetKind::URL
                    || tally_load::starts_processes(self.experiment)
            })
            .map(|_| tally_load::LogGuard::new(directory.join("logs")));
        let Ended { result, mut cleanup } = target.run(&trial);
        if let Err(error) = tally_secrets::gate::mask_logs(&directory.join("logs")) {
            trial.event(&format!("the logs may still hold credentials: {error}"));
        }
        if let Some(stop) = watch.stop_reason() {
            trial.event(&stop.sentence());
        }

        let mut judgement = match self.assess(&directory, result, &watch) {
            Ok(judgement) => judgement,
            Err(failure) => return Err(with_cleanup(failure, cleanup)),
        };

        // A trial that was cut short has not passed.
        let passed = judgement.exit() == Exit::Pass && !self.interrupt.is_set();
        if cleanup.is_ok() && passed && !self.settings.keep_data {
            cleanup = remove_data(&self.run.data_directory(self.number)).map_err(Cause::from);
        }
        if let Err(cause) = cleanup {
            let error = cause.to_string();
            judgement.warnings.push(warning(
                Reason::Cleanup,
                &error,
                "`tally status --leaks` shows what is left",
            ));
            judgement.claims.push(Claim::new(
                ClaimSubject::Trial,
                ClaimState::Violated(Reason::Cleanup),
                error,
            ));
        }

        let trials = self.experiment.trials.max(1);
        let exit = judgement
            .exit()
            .worse(self.interrupt.exit().unwrap_or(Exit::Pass));
        let text = format!("trial {} of {trials}: {}", self.number, exit.word());
        hooks.with_progress(&mut |progress| match exit {
            Exit::Pass => progress.step(&text),
            _ => progress.failed(&text),
        });
        Ok(judgement)
    }

    /// Judges the record in `directory`, or turns the error of the trial into the failure of the run.
    fn assess(
        &self,
        directory: &Path,
        result: Result<TrialResult, TrialError>,
        watch: &Watch<'_>,
    ) -> Result<Judgement, Failure> {
        let result = match result {
            Ok(result) => result,
            // The trial failed partway through, and left a partial record.
            Err(problem @ (TrialError::Load(_) | TrialError::Record(_) | TrialError::Panicked(_)))
                if directory.exists() =>
            {
                return Err(with_record(&problem, directory, self.plan));
            }
            Err(problem) => return Err((exit_of(&problem), problem.to_string())),
        };

        let interrupted = self.interrupt.is_set();
        let stop = watch.stop_reason().cloned();
        assess(
            &crate::registry().history,
            self.experiment,
            self.plan,
            self.number,
            directory,
            result,
            stop,
            interrupted,
        )
        .map_err(|error| match error {
            HistoryError::Io { .. } => (Exit::Environment, error.to_string()),
            _ => (Exit::Bug, error.to_string()),
        })
    }
}

/// Connects a trial with its launcher, progress, `abort` and interrupts.
struct Hooks<'a> {
    launcher: &'a dyn Launcher,
    interrupt: Interrupt,
    watch: &'a Watch<'a>,
    progress: Mutex<&'a mut Progress>,
    metrics: Option<&'a crate::metrics::Exporter>,
}

impl Runner for Hooks<'_> {
    fn is_cancelled(&self) -> bool {
        self.interrupt.is_set() || self.watch.stop_reason().is_some()
    }

    fn is_exiting(&self) -> bool {
        self.interrupt.is_exiting()
    }

    fn remove_on_exit(&self, path: &Path) {
        self.interrupt.remove_on_forced_exit(path);
    }

    fn before_faults(&self, trial: &Trial<'_>) {
        let flush = || trial.write(TrialWriter::flush);
        self.watch
            .wait_for_faults(&flush, &|| TrialTime(trial.now()), &|| self.is_cancelled());
    }

    fn watch(&self, trial: &Trial<'_>, load_ended: &Receiver<()>) {
        self.watch.run(
            &|| trial.write(TrialWriter::flush),
            &|| TrialTime(trial.now()),
            load_ended,
        );
    }

    fn fault_ended(&self, fault: &FaultRecord) {
        self.watch.fault_ended(fault);
    }

    fn agent_hosts(&self, trial: &Trial<'_>, count: u32, limit: Duration) -> Result<AgentHosts, Cause> {
        self.launcher.agent_hosts(trial, count, limit)
    }

    fn on_figures(&self, figures: tally_trial::Figures) {
        if let Some(metrics) = self.metrics {
            metrics.publish(figures);
        }
    }

    fn with_progress(&self, act: &mut dyn FnMut(&mut Progress)) {
        act(&mut self.progress.lock().unwrap_or_else(PoisonError::into_inner));
    }
}
