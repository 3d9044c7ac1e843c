//! Prepares, plays and judges one trial, whatever is tested.

use std::path::Path;
use std::sync::mpsc::Receiver;
use std::sync::{Arc, Mutex, PoisonError};

use tally_config::{Experiment, Plan};
use tally_history::{FaultRecord, HistoryError, RunWriter, remove_data};
use tally_output::{Exit, Progress};
use tally_platform_target::{Platform, Target};
use tally_trial::{Ended, Stage, System, Trial, TrialError, TrialResult};

use super::assess::assess;
use super::broken::{Failure, exit_of, with_cleanup, with_record};
use super::conclusion::Judgement;
use super::interrupt::Interrupt;
use super::settings::Settings;
use super::simulated::Simulated;
use super::watch::Watch;

/// One trial of an experiment, about to be played.
pub(super) struct Turn<'a> {
    pub(super) experiment: &'a Experiment,
    pub(super) plan: &'a Arc<Plan>,
    pub(super) run: &'a RunWriter,
    pub(super) settings: &'a Settings,
    pub(super) interrupt: Interrupt,
    pub(super) number: u32,
}

impl Turn<'_> {
    /// Plays the trial and judges it.
    pub(super) fn trial(&self, progress: &mut Progress) -> Result<Judgement, Failure> {
        let trial = Trial {
            number: self.number,
            experiment: self.experiment,
            plan: self.plan,
            run: self.run,
        };
        let directory = self.run.trial_directory(self.number);
        let watch = Watch::new(self.experiment, self.plan, &directory);
        let player = Player {
            interrupt: self.interrupt,
            watch: &watch,
            progress: Mutex::new(progress),
        };
        let Ended { played, mut left } = self.system(&watch).play(&trial, &player);
        let stage: &dyn Stage = &player;
        if let Some(stop) = watch.stop() {
            stage.event(&stop.sentence());
        }
        let mut judgement = match self.assess(&directory, played, &watch) {
            Ok(judgement) => judgement,
            Err(failure) => return Err(with_cleanup(failure, left)),
        };
        // A trial that was cut short has not passed.
        let passed = judgement.exit == Exit::Pass && !self.interrupt.is_set();
        if left.is_ok() && passed && !self.settings.keep_data {
            left = remove_data(&self.run.data_directory(self.number)).map_err(|error| error.to_string());
        }
        if let Err(error) = left {
            judgement
                .warnings
                .push((error, "`tally status --leaks` shows what is left".into()));
            judgement.exit = judgement.exit.worse(Exit::Cleanup);
        }
        let trials = self.experiment.trials.max(1);
        let text = format!("trial {} of {trials}: {}", self.number, judgement.exit.word());
        stage.progress(&mut |progress| match judgement.exit {
            Exit::Pass => progress.step(&text),
            _ => progress.failed(&text),
        });
        Ok(judgement)
    }

    /// What is tested. To add another system, name it here.
    fn system<'a>(&'a self, watch: &'a Watch<'a>) -> Box<dyn System + 'a> {
        let settings = self.settings;
        match &self.experiment.service {
            Some(service) if service.workload.is_some() => {
                Box::new(tally_kubernetes_target::Workload(service, settings.agents))
            }
            Some(service) => Box::new(tally_service::Local(service, settings.agents)),
            None if settings.target == Target::Sim => Box::new(Simulated {
                costs: settings.costs,
                interrupt: self.interrupt,
                watch,
            }),
            None => Box::new(Platform {
                attach: settings.attach,
                agents: settings.agents,
                cluster: settings.cluster.clone(),
            }),
        }
    }

    fn assess(
        &self,
        directory: &Path,
        played: Result<TrialResult, TrialError>,
        watch: &Watch<'_>,
    ) -> Result<Judgement, Failure> {
        let played = match played {
            Ok(played) => played,
            // The trial may have failed partway through.
            Err(problem @ (TrialError::Load(_) | TrialError::Record(_) | TrialError::Panicked(_)))
                if directory.exists() =>
            {
                return Err(with_record(&problem, directory, self.plan));
            }
            Err(problem) => return Err((exit_of(&problem), problem.to_string())),
        };
        let interrupted = self.interrupt.is_set();
        let stop = watch.stop().cloned();
        assess(
            self.experiment,
            self.plan,
            self.number,
            directory,
            played,
            stop,
            interrupted,
        )
        .map_err(|error| match error {
            HistoryError::Io { .. } => (Exit::Environment, error.to_string()),
            _ => (Exit::Bug, error.to_string()),
        })
    }
}

/// Connects a trial with progress, `abort` and interrupts.
struct Player<'a> {
    interrupt: Interrupt,
    watch: &'a Watch<'a>,
    progress: Mutex<&'a mut Progress>,
}

impl Stage for Player<'_> {
    fn is_ended(&self) -> bool {
        self.interrupt.is_set() || self.watch.stop().is_some()
    }

    fn is_leaving(&self) -> bool {
        self.interrupt.is_leaving()
    }

    fn owns(&self, path: &Path) {
        self.interrupt.owns(path);
    }

    fn before_faults(&self, flush: &dyn Fn(), now: &dyn Fn() -> u64) {
        self.watch.wait_for_faults(flush, now, &|| self.is_ended());
    }

    fn watch(&self, flush: &dyn Fn(), now: &dyn Fn() -> u64, load: &Receiver<()>) {
        self.watch.run(flush, now, load);
    }

    fn over(&self, fault: &FaultRecord) {
        self.watch.over(fault);
    }

    fn progress(&self, act: &mut dyn FnMut(&mut Progress)) {
        act(&mut self.progress.lock().unwrap_or_else(PoisonError::into_inner));
    }
}
