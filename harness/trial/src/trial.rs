//! One trial of an experiment: its inputs, its clock, its record, and its link to the runner.

use std::borrow::BorrowMut;
use std::path::{Path, PathBuf};
use std::sync::mpsc::Receiver;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::{Duration, Instant};

use tally_agents::{AgentHosts, Agents, TrialStart};
use tally_base::Cause;
use tally_config::{Experiment, Plan};
use tally_core::{Context, FaultSpans, Silent};
use tally_history::{FaultRecord, RunWriter, TrialWriter};
use tally_output::Progress;

use crate::error::TrialError;
use crate::figures::Figures;
use crate::writer::SharedWriter;

/// The runner of an experiment, as a trial sees it. It shows progress, and may cancel the trial.
pub trait Runner: Sync {
    /// Whether the trial was stopped early, so that no more requests or faults may start.
    fn is_cancelled(&self) -> bool;
    /// Whether this process is about to exit, so that nothing more may be started.
    fn is_exiting(&self) -> bool;
    /// Registers a file or directory to be removed if this process exits abruptly.
    fn remove_on_exit(&self, path: &Path);
    /// Called before the first fault may be due, on the thread that injects faults.
    fn before_faults(&self, trial: &Trial<'_>);
    /// Checks the conditions for an abort, on its own thread, until the sender of `load` is dropped.
    fn watch(&self, trial: &Trial<'_>, load: &Receiver<()>);
    /// Called when a fault has ended.
    fn fault_ended(&self, fault: &FaultRecord);
    /// Starts pods for `count` agents, which may run for `limit`, for a service that is not on their cluster.
    ///
    /// # Errors
    /// If they do not start.
    fn agent_hosts(&self, _trial: &Trial<'_>, _count: u32, _limit: Duration) -> Result<AgentHosts, Cause> {
        Err("this command starts no agents".into())
    }
    /// Gets the current figures, several times a second.
    fn on_figures(&self, _figures: Figures) {}

    /// Calls `show` once with exclusive access to the progress display.
    fn with_progress(&self, show: &mut dyn FnMut(&mut Progress));
}

/// One trial of an experiment. It is the [`Context`] of everything that happens in it.
pub struct Trial<'a> {
    /// The trial number, from 1.
    pub number: u32,
    /// The experiment to run.
    pub experiment: &'a Experiment,
    /// The experiment expanded into timed requests and faults.
    pub plan: &'a Arc<Plan>,
    /// The run that records the trial.
    pub run: &'a RunWriter,
    /// The load agents; none if this process sends.
    pub agents: Option<Agents>,
    /// Shows progress, and may cancel the trial.
    pub runner: &'a dyn Runner,
    /// When its faults have been in effect so far.
    pub fault_spans: Arc<FaultSpans>,
    pub(crate) start: OnceLock<TrialStart>,
    pub(crate) writer: OnceLock<SharedWriter>,
    /// Why the addresses of the target can no longer be trusted. That cancels the trial.
    pub(crate) lost_target_reason: OnceLock<String>,
    /// When a context from [`Trial::with_grace`] first saw the cancellation.
    cancelled_at: OnceLock<Instant>,
}

impl std::fmt::Debug for Trial<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "trial {} of {}", self.number, self.run.id())
    }
}

impl<'a> Trial<'a> {
    /// Whether pods send its load.
    pub fn is_in_cluster(&self) -> bool {
        self.agents.is_some_and(|agents| agents.in_cluster)
    }

    /// A trial that has not started.
    pub fn new(
        number: u32,
        experiment: &'a Experiment,
        plan: &'a Arc<Plan>,
        run: &'a RunWriter,
        agents: Option<Agents>,
        runner: &'a dyn Runner,
    ) -> Self {
        Self {
            number,
            experiment,
            plan,
            run,
            agents,
            runner,
            fault_spans: Arc::default(),
            start: OnceLock::new(),
            writer: OnceLock::new(),
            lost_target_reason: OnceLock::new(),
            cancelled_at: OnceLock::new(),
        }
    }

    /// Creates the record, for a [`System`](crate::System) with a loop of its own. Targets use [`Trial::writer`].
    ///
    /// # Errors
    /// If it cannot be written.
    pub fn create_record(&self) -> Result<TrialWriter, TrialError> {
        let writer = self.run.trial(self.number)?;
        // The first trial's plan is stored with the run. Later trials store their own.
        if self.number > 1 {
            writer.plan(&**self.plan)?;
        }
        Ok(writer)
    }

    /// The writer of the record. The first call creates the record and its [`Trial::directory`].
    ///
    /// # Errors
    /// If it cannot be written.
    pub fn writer(&self) -> Result<&SharedWriter, TrialError> {
        if let Some(writer) = self.writer.get() {
            return Ok(writer);
        }
        let writer = self.create_record()?;
        Ok(self.writer.get_or_init(|| writer.into()))
    }

    /// Writes to the record, if it has been created.
    pub fn write(&self, write: impl FnOnce(&mut TrialWriter) -> tally_history::Result<()>) {
        if let Some(writer) = self.writer.get() {
            writer.write(write);
        }
    }

    /// Time zero of the trial; the current time until the loop has chosen it.
    pub fn start(&self) -> TrialStart {
        let chosen = self.start.get().copied();
        chosen.unwrap_or_else(|| TrialStart::after(Duration::ZERO))
    }

    /// A context that is cancelled `grace` after the trial's cancellation was first seen through it.
    pub fn with_grace(&self, grace: Duration) -> impl Context {
        let is_over =
            move || self.is_cancelled() && self.cancelled_at.get_or_init(Instant::now).elapsed() >= grace;
        Silent(|| self.now(), is_over)
    }

    /// Shows the status line, with the time between `activity` and the load's `counts`, and publishes the figures.
    pub fn show_counts(&self, activity: &str, counts: &str, figures: Figures) {
        let elapsed = self.now() as f64 / 1e9;
        let figures = Figures {
            experiment: self.experiment.name.clone(),
            trial: self.number,
            elapsed,
            ..figures
        };

        let text = format!("{activity} {elapsed:.0} s  {counts}");
        self.runner
            .with_progress(&mut |progress| progress.tick_with(&text, &figures));
        self.runner.on_figures(figures);
    }

    /// The run's id in a form that can be embedded in other names.
    pub fn tag(&self) -> String {
        tag_of(&self.run.id())
    }

    /// The directory of the record.
    pub fn directory(&self) -> PathBuf {
        self.run.trial_directory(self.number)
    }
}

impl Context for Trial<'_> {
    fn now(&self) -> u64 {
        self.start.get().map_or(0, TrialStart::elapsed)
    }

    fn is_cancelled(&self) -> bool {
        self.runner.is_cancelled() || self.lost_target_reason.get().is_some()
    }

    fn fault_begins(&self, name: &str) {
        self.fault_spans.begin(name, self.now());
    }

    fn step(&self, text: &str) {
        self.runner.with_progress(&mut |progress| progress.step(text));
    }

    fn status(&self, text: &str) {
        self.runner.with_progress(&mut |progress| progress.tick(text));
    }

    fn event(&self, text: &str) {
        self.runner.with_progress(&mut |progress| progress.event(text));
    }
}

/// The [`Context`] of a command outside any trial. It shows progress, and is never cancelled.
#[derive(Debug)]
pub struct Foreground<P>(Mutex<P>);

impl<P: BorrowMut<Progress>> Foreground<P> {
    /// Takes or borrows a display.
    pub const fn new(progress: P) -> Self {
        Self(Mutex::new(progress))
    }

    fn show(&self, show: fn(&mut Progress, &str), text: &str) {
        let mut progress = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        show((*progress).borrow_mut(), text);
    }
}

impl<P: BorrowMut<Progress> + Send> Context for Foreground<P> {
    fn now(&self) -> u64 {
        0
    }

    fn is_cancelled(&self) -> bool {
        false
    }

    fn step(&self, text: &str) {
        self.show(Progress::step, text);
    }

    fn status(&self, text: &str) {
        self.show(Progress::tick, text);
    }

    fn event(&self, text: &str) {
        self.show(Progress::event, text);
    }
}

/// A run's id with its slash replaced, so that it can be embedded in other names.
pub fn tag_of(id: &str) -> String {
    id.replace('/', "-")
}
