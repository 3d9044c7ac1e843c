//! The iterations of a closed loop, and its request numbers, while several threads send it.
//!
//! Each thread takes the next when one of its users is free. With fixed parts, a thread whose users are slow or start late would
//! leave iterations unsent, which the users of a single thread would have taken.

use std::sync::{Mutex, MutexGuard, PoisonError};

use tally_config::Share;

/// How many of each the threads have taken.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Taken {
    pub(crate) iterations: u64,
    pub(crate) numbers: u64,
}

#[derive(Debug)]
pub(crate) struct Pool {
    /// The part of the load that the threads send together.
    pub(crate) share: Share,
    taken: Mutex<Taken>,
}

impl Pool {
    pub(crate) fn new(share: Share) -> Self {
        let taken = Mutex::default();
        Self { share, taken }
    }

    fn lock(&self) -> MutexGuard<'_, Taken> {
        self.taken.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Takes one of the `max_iterations`, with the number of its first request, and returns their indices.
    pub(crate) fn take_iteration(&self, max_iterations: u64) -> Option<Taken> {
        let mut taken = self.lock();
        let before = Some(*taken).filter(|taken| taken.iterations < max_iterations)?;
        taken.iterations += 1;
        taken.numbers += 1;
        Some(before)
    }

    /// Takes the number of a later request of an iteration, and returns its index.
    pub(crate) fn take_number(&self) -> u64 {
        let mut taken = self.lock();
        taken.numbers += 1;
        taken.numbers - 1
    }
}
