//! The receives that wait at each queue.

use tally_model::{Instant, QueueName};

use crate::world_event::{Life, Role};

/// A receive that waits for messages.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Waiter {
    pub(crate) life: Life,
    pub(crate) role: Role,
    pub(crate) limit: usize,
    pub(crate) until: Instant,
}

/// The waiting receives of each queue.
#[derive(Debug, Default)]
pub(crate) struct Receivers {
    pub(crate) waiters: [Vec<Waiter>; QueueName::ALL.len()],
    /// Whether a delivery is scheduled already.
    pub(crate) noted: [bool; QueueName::ALL.len()],
    pub(crate) armed: [Option<Instant>; QueueName::ALL.len()],
}

impl Receivers {
    /// Whether this wake-up of the queue is the current one; it counts once.
    pub(crate) fn disarm(&mut self, queue: QueueName, now: Instant) -> bool {
        let armed = &mut self.armed[queue.index()];
        let counts = *armed == Some(now);
        if counts {
            *armed = None;
        }
        counts
    }

    /// Drops all waiting receives.
    pub(crate) fn clear(&mut self) {
        self.waiters.iter_mut().for_each(Vec::clear);
    }
}
