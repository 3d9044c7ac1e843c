//! The disk's current fault, and how many calls it has affected.

use std::io;
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use rustix::io::Errno;
use serde::{Deserialize, Serialize};
use tally_core::{CallError, DiskCall, Moment};

use crate::pattern::selects;

/// How a disk fails while it has power.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum DiskFault {
    /// Writes and new directories fail with `ENOSPC`.
    Full,
    /// Every sync is delayed by this long.
    Slow(Duration),
    /// Every sync fails with `EIO`. Later syncs skip the pages that the failed sync should have written.
    Fail,
    /// Only certain calls fail.
    Calls(CallError),
}

/// How a call fails.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Refusal {
    pub(crate) error: Errno,
    /// Whether a write stores only a part of its bytes, where that is possible, instead of returning `error`.
    pub(crate) is_short: bool,
}

/// The steps of a power loss.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Power {
    /// Syncs work.
    #[default]
    On,
    /// Syncs hang, like those that a disk will never finish. The program still runs.
    Failing,
    /// Syncs fail without effect, the hanging ones too, so that a killed program can exit.
    Off,
}

/// The fault and the power state of a disk. `changed` wakes the syncs that wait on either.
#[derive(Debug, Default)]
pub(crate) struct Health {
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Debug, Default)]
struct State {
    fault: Option<DiskFault>,
    /// How many calls the current fault has failed or delayed.
    affected_calls: u64,
    /// How often any fault has failed a call, or reported that no space is left.
    errors: u64,
    /// The calls that matched a [`CallError`], failed or not.
    matching_calls: u32,
    power: Power,
}

impl Health {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Sets or clears the fault. Returns how many calls the previous fault affected.
    pub(crate) fn replace_fault(&self, fault: Option<DiskFault>) -> u64 {
        let mut state = self.state();
        state.fault = fault;
        state.matching_calls = 0;
        self.changed.notify_all();
        std::mem::take(&mut state.affected_calls)
    }

    pub(crate) fn affected_calls(&self) -> u64 {
        self.state().affected_calls
    }

    pub(crate) fn errors(&self) -> u64 {
        self.state().errors
    }

    pub(crate) fn set_power(&self, power: Power) {
        self.state().power = power;
        self.changed.notify_all();
    }

    /// Blocks while the power is failing, and fails if it is off. Call it before a sync makes anything durable.
    pub(crate) fn require_power(&self) -> io::Result<()> {
        let state = self
            .changed
            .wait_while(self.state(), |state| state.power == Power::Failing);
        match state.unwrap_or_else(PoisonError::into_inner).power {
            Power::On => Ok(()),
            Power::Failing | Power::Off => Err(Errno::IO.into()),
        }
    }

    /// Answers a program that asks for the free space. To learn that there is none is as good as an error.
    pub(crate) fn report_full(&self) -> bool {
        let mut state = self.state();
        let is_full = state.fault == Some(DiskFault::Full);
        state.errors += u64::from(is_full);
        is_full
    }

    /// Counts a call, and says how it fails if the fault is aimed at it.
    pub(crate) fn count_and_refuse(
        &self,
        call: DiskCall,
        path: &str,
        moment: Option<Moment>,
    ) -> Option<Refusal> {
        let state = &mut *self.state();
        let Some(DiskFault::Calls(selector)) = &state.fault else {
            return None;
        };
        // Only a fault for a phase other than the load is restricted to its phase.
        let is_in_phase = selector.during == Moment::Load || moment == Some(selector.during);
        if !is_in_phase || selector.call != call || !selects(selector.file.as_deref(), path) {
            return None;
        }

        state.matching_calls = state.matching_calls.saturating_add(1);
        if selector.nth.is_some_and(|nth| nth != state.matching_calls) {
            return None;
        }

        state.affected_calls += 1;
        state.errors += 1;
        Some(Refusal {
            error: if selector.is_full { Errno::NOSPC } else { Errno::IO },
            is_short: selector.is_short && state.affected_calls == 1,
        })
    }

    /// Fails if the disk is full. Must be called before every operation that needs space.
    pub(crate) fn before_write(&self) -> io::Result<()> {
        let mut state = self.state();
        if state.fault != Some(DiskFault::Full) {
            return Ok(());
        }
        state.affected_calls += 1;
        state.errors += 1;
        Err(Errno::NOSPC.into())
    }

    /// Must be called before every sync. A delay ends as soon as the fault does, because a process cannot even be killed while
    /// its call is pending.
    pub(crate) fn before_sync(&self) -> io::Result<()> {
        let mut state = self.state();
        match state.fault {
            Some(DiskFault::Fail) => {
                state.affected_calls += 1;
                state.errors += 1;
                Err(Errno::IO.into())
            }
            Some(DiskFault::Slow(delay)) => {
                state.affected_calls += 1;
                drop(
                    self.changed.wait_timeout_while(state, delay, |state| {
                        state.fault == Some(DiskFault::Slow(delay))
                    }),
                );
                Ok(())
            }
            Some(DiskFault::Full | DiskFault::Calls(_)) | None => Ok(()),
        }
    }
}
