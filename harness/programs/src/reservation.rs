//! Keeps two faults of one kind off the same instance.
//!
//! A supervisor tracks one fault of each kind. A second would replace the first or be ignored, and both would take the same
//! events as their proof. Checking the experiment file cannot rule this out, because two roles may belong to one node.

use std::sync::{Mutex, MutexGuard, PoisonError};

use crate::message::FaultKind;

/// One fault on one instance.
#[derive(Debug)]
pub(crate) struct Reservation {
    /// The fault's name, which is unique in a trial.
    pub(crate) fault: String,
    pub(crate) kind: FaultKind,
    /// The fault's planned time, in nanoseconds since the start of the trial.
    pub(crate) planned: std::ops::Range<u64>,
    /// The instance's label.
    pub(crate) victim: String,
    /// How often the instance had been started when the fault chose it.
    pub(crate) starts: u32,
}

impl Reservation {
    fn excludes(&self, other: &Self) -> bool {
        let overlaps = match self.kind {
            // The supervisor merges pauses, so each lasts at least as long as planned.
            FaultKind::Pause => false,
            FaultKind::Memory | FaultKind::Disk => {
                self.planned.start.max(other.planned.start) < self.planned.end.min(other.planned.end)
            }
            // A process can be ended only once.
            FaultKind::Kill | FaultKind::PowerLoss | FaultKind::Stop => self.starts == other.starts,
        };
        overlaps && self.kind == other.kind && self.victim == other.victim
    }
}

/// The reservations of the faults that have begun and are not cleaned up yet.
#[derive(Debug, Default)]
pub(crate) struct Reservations(Mutex<Vec<Reservation>>);

impl Reservations {
    /// Takes all of `wanted` or none. The error names the fault that is in the way.
    pub(crate) fn reserve(&self, wanted: Vec<Reservation>) -> Result<(), String> {
        let mut taken = self.taken();
        if let Some(earlier) = taken
            .iter()
            .find(|earlier| wanted.iter().any(|later| earlier.excludes(later)))
        {
            return Err(format!(
                "`{}` cannot be hit while `{}` acts on it in the same way; give the two faults different times or victims",
                earlier.victim, earlier.fault
            ));
        }
        taken.extend(wanted);
        Ok(())
    }

    pub(crate) fn release(&self, fault: &str) {
        self.taken().retain(|reservation| reservation.fault != fault);
    }

    fn taken(&self) -> MutexGuard<'_, Vec<Reservation>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
