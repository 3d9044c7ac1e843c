//! The runner's side of a trial.

use std::path::Path;
use std::sync::mpsc::Receiver;

use tally_history::FaultRecord;
use tally_output::Progress;

/// The runner of a trial: it receives progress, and may end the trial early.
pub trait Stage: Sync {
    /// Whether the trial has been ended, so that no more requests or faults may begin.
    fn is_ended(&self) -> bool;
    /// Whether this process is about to exit, so that nothing more may be started.
    fn is_leaving(&self) -> bool;
    /// Registers a file or folder to be removed if this process exits abruptly.
    fn owns(&self, path: &Path);
    /// Called before the first fault may be due, on the thread that plays faults; `flush` brings the record to the disk.
    fn before_faults(&self, flush: &dyn Fn(), now: &dyn Fn() -> u64);
    /// Called while the load lasts, on a thread of its own; returns when the sender of `load` is dropped.
    fn watch(&self, flush: &dyn Fn(), now: &dyn Fn() -> u64, load: &Receiver<()>);
    /// Called when a fault is over.
    fn over(&self, fault: &FaultRecord);
    /// Calls `act` once with exclusive access to the progress display.
    fn progress(&self, act: &mut dyn FnMut(&mut Progress));
}

impl dyn Stage + '_ {
    /// Reports that a step was reached.
    pub fn step(&self, text: &str) {
        self.progress(&mut |progress| progress.step(text));
    }

    /// Reports the trial's current status.
    pub fn tick(&self, text: &str) {
        self.progress(&mut |progress| progress.tick(text));
    }

    /// Reports a notable event.
    pub fn event(&self, text: &str) {
        self.progress(&mut |progress| progress.event(text));
    }
}
