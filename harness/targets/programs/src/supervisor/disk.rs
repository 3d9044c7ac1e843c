//! The disk of a program that a fault will hit. The supervisor serves it, so that it survives restarts of the program and ends with
//! the supervisor.

use std::path::Path;
use std::time::{Duration, Instant};

use tally_disk::{Disk, DiskFault, Power};
use tally_supervisor::child::report;

use crate::message::{Config, Event};

/// A program that exits this soon after a disk fault is taken to have exited because of it.
const BLAME_WINDOW: Duration = Duration::from_secs(1);

/// How long syncs hang before a power loss kills the program. A store that responds before its sync has finished is then caught by
/// every power loss, and not only by one that happens to strike within a sync.
const LAST_SYNC: Duration = Duration::from_millis(20);

/// Does nothing for a program whose disk is never hit.
#[derive(Debug, Default)]
pub(super) struct ProgramDisk {
    disk: Option<Disk>,
    /// When the current disk fault ends.
    fault_ends: Option<Instant>,
    /// Until when an exit of the program is attributed to a disk fault that has ended.
    blamed_until: Option<Instant>,
    /// The disk loses power as soon as the program is gone.
    loses_power: bool,
}

impl ProgramDisk {
    /// Mounts a disk if the program needs one; the error says why the program cannot be started.
    pub(super) fn mount(config: &Config) -> Result<Self, String> {
        let folder = config.data.as_ref().filter(|_| config.breakable_disk);
        let disk = folder.map(|folder| Disk::mount(Path::new(folder))).transpose();
        Ok(Self {
            disk: disk.map_err(|error| format!("its disk was not mounted: {error}"))?,
            ..Self::default()
        })
    }

    /// Leaves the files of the disk in the data directory.
    pub(super) fn unmount(self) -> std::io::Result<()> {
        self.disk.map_or(Ok(()), Disk::unmount)
    }

    pub(super) fn inject(&mut self, fault: DiskFault, until: Instant) {
        if let Some(disk) = &self.disk {
            disk.inject(fault);
            self.fault_ends = Some(until);
        }
    }

    /// When the disk must be healed.
    pub(super) const fn due(&self) -> Option<Instant> {
        self.fault_ends
    }

    pub(super) fn heal(&mut self, now: Instant) {
        if let (Some(disk), Some(_)) = (&self.disk, self.fault_ends.take()) {
            let hits = disk.heal();
            self.blamed_until = (hits > 0).then(|| now + BLAME_WINDOW);
            report(&Event::DiskHealed(hits));
        }
    }

    /// When to start a program again that has just ended; none if its disk gave it no reason to end.
    pub(super) fn restart_at(&mut self, now: Instant) -> Option<Instant> {
        let is_blamed = self.blamed_until.take().is_some_and(|until| now < until);
        self.fault_ends.or(is_blamed.then_some(now))
    }

    /// Returns when the program is to be killed.
    pub(super) fn cut_power(&mut self) {
        self.loses_power = true;
        if let Some(disk) = &self.disk {
            disk.set_power(Power::Failing);
            std::thread::sleep(LAST_SYNC);
        }
    }

    /// To be called after SIGKILL: a process cannot exit while its sync hangs.
    pub(super) fn program_is_killed(&self) {
        if let (Some(disk), true) = (&self.disk, self.loses_power) {
            disk.set_power(Power::Off);
        }
    }

    /// To be called when no process of the program is left.
    pub(super) fn program_is_gone(&mut self) {
        if let (Some(disk), true) = (&self.disk, std::mem::take(&mut self.loses_power)) {
            report(&Event::PowerLost(
                disk.lose_power(Default::default(), 0)
                    .map_err(|error| error.to_string()),
            ));
        }
    }
}
