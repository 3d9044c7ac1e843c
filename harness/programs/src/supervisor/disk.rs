//! The disk of a program that a fault will hit. The supervisor serves it, so that it survives restarts of the program and ends with
//! the supervisor.
//!
//! A power loss either happens at once, or is armed and waits for its trigger. This module also decides whether a disk
//! error explains an exit of the program, which is then restarted instead of being reported as crashed.

use std::path::Path;
use std::process::{Child, Command};
use std::sync::Arc;
use std::time::{Duration, Instant};

use tally_core::Moment;
use tally_disk::{Disk, DiskFault, Interference, Power};
use tally_supervisor::child::report;
use tokio::sync::Notify;

use crate::message::{Config, DiskHits, Event};
use crate::outage::Outage;

/// A program that exits this soon after a disk fault is taken to have exited because of it.
const BLAME_WINDOW: Duration = Duration::from_secs(1);

/// How long syncs hang before a power loss kills the program. A store that responds before its sync has finished is then caught by
/// every power loss, and not only by one that happens to strike within a sync.
const SYNC_HANG_TIME: Duration = Duration::from_millis(20);

/// Does nothing for a program whose disk is never hit.
#[derive(Debug, Default)]
pub(super) struct ProgramDisk {
    disk: Option<Disk>,
    /// What the program is doing; none between its first readiness and the load.
    moment: Option<Moment>,
    starts: u32,
    has_load_begun: bool,
    /// When the current disk fault ends.
    fault_ends: Option<Instant>,
    /// How many calls that fault had affected when the program last started.
    hits_before_start: u64,
    /// The disk's count of errors when that fault began or the program last started, whichever was later.
    earlier_errors: u64,
    /// Until when an exit of the program is attributed to a disk fault that has ended.
    blamed_until: Option<Instant>,
    /// The process has got a disk error, and has not been ready since. It may still be shutting down.
    is_impaired: bool,
    /// The disk loses power as soon as the program is gone.
    outage_in_progress: Option<Outage>,
    /// A power loss that waits for its call, and until when.
    armed: Option<(Outage, Instant)>,
    /// A power loss that is armed when the program next starts.
    outage_at_next_start: Option<Outage>,
    /// Notified when the awaited call comes.
    pub(super) struck: Arc<Notify>,
}

impl ProgramDisk {
    /// Mounts a disk if the program needs one; the error says why the program cannot be started.
    pub(super) fn mount(config: &Config) -> Result<Self, String> {
        let folder = if config.breakable_disk {
            config.data.as_ref()
        } else {
            None
        };
        let disk = folder.map(|folder| Disk::mount(Path::new(folder))).transpose();
        let disk = disk.map_err(|error| format!("its disk was not mounted: {error}"))?;
        if let Some(disk) = &disk {
            for state in &config.power.states {
                disk.prepare_for(*state);
            }
            if config.power.has_sync_errors {
                disk.prepare_for_sync_errors();
            }
        }
        Ok(Self {
            disk,
            outage_at_next_start: config.power.startup.clone(),
            ..Self::default()
        })
    }

    /// Leaves the files of the disk in the data directory, and writes its sites (the calls at which a fault could
    /// strike) beside the `log`.
    pub(super) fn unmount(self, log: &Path) -> std::io::Result<()> {
        let Some(disk) = self.disk else { return Ok(()) };
        let written = crate::sites::write(log, &disk.sites());
        disk.unmount().and(written)
    }

    /// Starts the program, so that its disk sees all of its syncs.
    pub(super) fn spawn(&self, mut command: Command) -> std::io::Result<Child> {
        match &self.disk {
            Some(disk) => disk.spawn(command),
            None => command.spawn(),
        }
    }

    pub(super) fn take_interference(&self) -> Option<Interference> {
        self.disk.as_ref()?.take_interference()
    }

    pub(super) fn set_moment(&mut self, moment: Option<Moment>) {
        self.moment = moment;
        if let Some(disk) = &self.disk {
            disk.enter(moment);
        }
    }

    /// Notes that the program passed its readiness probe after its start number `start`, counted from 1. If that is
    /// the latest start, the startup or recovery phase ends.
    pub(super) fn on_program_ready(&mut self, start: u32) {
        self.is_impaired = false;
        if start == self.starts && matches!(self.moment, Some(Moment::Startup | Moment::Recovery)) {
            self.set_moment(self.has_load_begun.then_some(Moment::Load));
        }
    }

    pub(super) fn write_back(&self) {
        let written = self.disk.as_ref().map_or(Ok(()), Disk::write_back);
        report(&Event::WrittenBack(written.map_err(|error| error.to_string())));
    }

    pub(super) fn load_begins(&mut self) {
        self.has_load_begun = true;
        self.set_moment(Some(Moment::Load));
    }

    pub(super) fn inject(&mut self, fault: DiskFault, until: Instant) {
        // A fault that directly precedes this one may have a moment left.
        self.end_fault(Instant::now());
        if let Some(disk) = &self.disk {
            self.earlier_errors = disk.errors();
            disk.inject(fault);
            self.fault_ends = Some(until);
            self.hits_before_start = 0;
            report(&Event::DiskFailing);
        }
    }

    /// When [`Self::poll`] must be called at the latest.
    pub(super) fn due(&self) -> Option<Instant> {
        self.armed
            .iter()
            .map(|(_, until)| *until)
            .chain(self.fault_ends)
            .min()
    }

    /// Ends the faults whose time is over. If the power has failed, returns for how long the program is to be killed.
    pub(super) fn poll(&mut self, now: Instant) -> Option<Duration> {
        if self.fault_ends.is_some_and(|due| now >= due) {
            self.end_fault(now);
        }
        if self.armed.as_ref().is_some_and(|(_, until)| now >= *until) {
            self.disarm();
        }
        if self.armed.is_none() || !self.disk.as_ref().is_some_and(Disk::is_struck) {
            return None;
        }
        let (outage, _) = self.armed.take()?;
        report(&Event::Struck);
        Some(self.cut_power(outage))
    }

    /// Cancels the power losses that have not struck yet.
    pub(super) fn cancel_power_loss(&mut self) {
        self.disarm();
        if self.outage_at_next_start.take().is_some() {
            report(&Event::Missed(0));
        }
    }

    /// Makes a failing disk work again.
    pub(super) fn end_fault(&mut self, now: Instant) {
        let had_fault = self.fault_ends.take().is_some();
        if had_fault && let Some(disk) = &self.disk {
            let hits = disk.heal();
            if disk.errors() > self.earlier_errors {
                self.blamed_until = Some(now + BLAME_WINDOW);
                self.is_impaired = true;
            }
            report(&Event::DiskHealed(DiskHits {
                calls: hits,
                affected_start: (hits > self.hits_before_start).then_some(self.starts),
            }));
        }
    }

    /// Whether an error that the running process has got from its disk gives it a reason to exit now.
    pub(super) fn explains_exit(&self, now: Instant) -> bool {
        let has_got_error = self
            .disk
            .as_ref()
            .is_some_and(|disk| disk.errors() > self.earlier_errors);
        (self.fault_ends.is_some() && has_got_error)
            || self.blamed_until.is_some_and(|until| now < until)
            || self.has_just_repeated_error(now)
    }

    /// Whether the program has just learned, on another descriptor, of a sync that failed during a fault.
    fn has_just_repeated_error(&self, now: Instant) -> bool {
        let repeated = self.disk.as_ref().and_then(Disk::last_repeated_error);
        repeated.is_some_and(|at| now < at + BLAME_WINDOW)
    }

    /// When to start a program again that has just ended; none if its disk gave it no reason to end.
    pub(super) fn restart_at(&self, now: Instant) -> Option<Instant> {
        // During a fault the restart waits for its end; after one it is immediate.
        (self.is_impaired || self.explains_exit(now)).then(|| self.fault_ends.unwrap_or(now))
    }

    /// Begins a power loss. Returns for how long the program is to be killed now, if at all.
    pub(super) fn lose_power(&mut self, outage: Outage) -> Option<Duration> {
        if outage.power.strikes_during(Moment::Load) || outage.power.strikes_during(Moment::Shutdown) {
            self.arm(outage);
            return None;
        }
        if outage.power.strikes_during(Moment::Recovery) {
            // The power fails twice: now, and with another seed while the program recovers from this first loss.
            self.outage_at_next_start = Some(Outage {
                seed: !outage.seed,
                ..outage.clone()
            });
        }
        Some(self.cut_power(outage))
    }

    /// To be called before each start of the program.
    pub(super) fn before_program_start(&mut self) {
        self.starts += 1;
        self.hits_before_start = self.disk.as_ref().map_or(0, Disk::affected_calls);
        // The errors that its predecessor got do not excuse the new process.
        self.earlier_errors = self.disk.as_ref().map_or(0, Disk::errors);
        self.blamed_until = None;
        self.is_impaired = false;
        // A restart counts as recovery only once the load has begun.
        self.set_moment(match self.starts {
            1 => Some(Moment::Startup),
            _ => self.has_load_begun.then_some(Moment::Recovery),
        });

        if let Some(outage) = self.outage_at_next_start.take() {
            self.arm(outage);
        }
    }

    /// Makes the disk wait for the trigger of `outage`, unless an earlier trigger has struck and is not handled yet.
    fn arm(&mut self, outage: Outage) {
        self.disarm();
        if self.armed.is_none()
            && let Some(disk) = &self.disk
            && let Some(trigger) = outage.power.trigger.clone()
        {
            let struck = Arc::clone(&self.struck);
            let state = outage.power.state;
            self.armed = Some((outage, Instant::now() + trigger.within));
            disk.arm(trigger, state, move || struck.notify_one());
        }
    }

    /// Stops waiting for the trigger, and reports a miss. A trigger that has already struck is left to [`Self::poll`].
    fn disarm(&mut self) {
        if let Some(calls) = self.disk.as_ref().and_then(Disk::disarm) {
            self.armed = None;
            report(&Event::Missed(calls));
        }
    }

    /// Makes syncs hang in preparation for the kill, and returns how long the program is to stay down.
    fn cut_power(&mut self, outage: Outage) -> Duration {
        self.disarm();
        if let Some(disk) = &self.disk {
            disk.set_power(Power::Failing);
            std::thread::sleep(SYNC_HANG_TIME);
        }
        let downtime = outage.down;
        self.outage_in_progress = Some(outage);
        downtime
    }

    /// To be called after SIGKILL: a process cannot exit while its sync hangs.
    pub(super) fn on_program_killed(&self) {
        if let Some(disk) = &self.disk
            && self.outage_in_progress.is_some()
        {
            disk.set_power(Power::Off);
        }
    }

    /// To be called when no process of the program is left.
    pub(super) fn on_program_gone(&mut self) {
        if let (Some(disk), Some(outage)) = (&self.disk, self.outage_in_progress.take()) {
            report(&Event::PowerLost(
                disk.lose_power(outage.power.state, outage.seed)
                    .map_err(|error| error.to_string()),
            ));
        }
    }
}
