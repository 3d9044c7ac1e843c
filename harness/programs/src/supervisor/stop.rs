//! Shuts a program down gracefully.

use std::time::{Duration, Instant};

use rustix::process::{Pid, kill_process};
use tally_core::{Stop, StopSignal};
use tally_supervisor::child::report;
use tally_supervisor::{ProcessTree, Signal};

use crate::message::Event;

/// A shutdown in progress.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Stopping {
    signal: Signal,
    begun: Instant,
    pub(super) grace_ends: Instant,
    /// How long the program stays down afterwards.
    pub(super) downtime: Duration,
    has_signalled_all: bool,
}

impl Stopping {
    /// Signals only the `main_process`, as Docker and Kubernetes do: a server stops its workers itself.
    pub(super) fn begin(stop: Stop, down: Duration, main_process: Option<u32>) -> Self {
        let signal = match stop.signal {
            StopSignal::Term => Signal::TERM,
            StopSignal::Int => Signal::INT,
            StopSignal::Quit => Signal::QUIT,
        };
        let begun = Instant::now();
        if let Some(main_process) = main_process.and_then(|main_process| Pid::from_raw(main_process as i32)) {
            let _already_gone = kill_process(main_process, signal);
        }
        Self {
            signal,
            begun,
            grace_ends: begun + stop.grace,
            downtime: down,
            has_signalled_all: false,
        }
    }

    /// Reports the end of a shutdown that a power loss has interrupted.
    pub(super) fn cut_short(self, now: Instant) {
        let outlasted_grace = false;
        report(&Event::ShutDown(now - self.begun, outlasted_grace));
    }

    /// Reports the end of the shutdown and returns true if no process is left or the grace period has ended.
    /// Otherwise signals the remaining processes, once the main one is gone.
    pub(super) fn try_finish(
        &mut self,
        tree: &ProcessTree,
        main_process: Option<u32>,
        is_tree_empty: bool,
        now: Instant,
    ) -> bool {
        if is_tree_empty || now >= self.grace_ends {
            let outlasted_grace = !is_tree_empty;
            report(&Event::ShutDown(now - self.begun, outlasted_grace));
            return true;
        }
        // The server has daemonised, or was started by a shell that did not pass the signal on.
        if main_process.is_none() && !self.has_signalled_all {
            self.has_signalled_all = true;
            tree.signal(self.signal);
        }
        false
    }
}
