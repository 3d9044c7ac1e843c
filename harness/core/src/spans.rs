//! When the faults of a running trial have been in effect.

use std::ops::Range;
use std::sync::{Mutex, MutexGuard, PoisonError};

/// The faults that have begun so far: the name of each, and its time in nanoseconds since the start of the trial. One that
/// has not ended lasts until `u64::MAX`.
#[derive(Debug, Default)]
pub struct FaultSpans(Mutex<Vec<(String, Range<u64>)>>);

impl FaultSpans {
    fn lock(&self) -> MutexGuard<'_, Vec<(String, Range<u64>)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Notes that the fault `name` is injected at this time.
    pub fn begin(&self, name: &str, at: u64) {
        self.lock().push((name.to_owned(), at..u64::MAX));
    }

    /// Notes that the fault `name` is over, if it had begun.
    pub fn end(&self, name: &str, at: u64) {
        for (_, span) in self.lock().iter_mut().filter(|(known, _)| known == name) {
            span.end = at;
        }
    }

    /// Whether one was in effect at some time between `from` and `to`.
    pub fn any_between(&self, from: u64, to: u64) -> bool {
        self.lock()
            .iter()
            .any(|(_, span)| from <= span.end && span.start <= to)
    }

    /// Whether one began or ended between `from` and `to`.
    pub fn any_change_between(&self, from: u64, to: u64) -> bool {
        let spans = self.lock();
        let mut changes = spans.iter().flat_map(|(_, span)| [span.start, span.end]);
        changes.any(|at| (from..=to).contains(&at))
    }

    /// All of them, for another process.
    pub fn all(&self) -> Vec<(String, Range<u64>)> {
        self.lock().clone()
    }

    /// Takes over [`all`](Self::all) of another process.
    pub fn replace(&self, all: Vec<(String, Range<u64>)>) {
        *self.lock() = all;
    }
}
