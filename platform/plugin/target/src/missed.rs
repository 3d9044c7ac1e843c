//! Wakes the thread that rereads answers when the stream may have missed some.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

#[derive(Debug)]
pub(crate) struct Missed {
    wake_sender: SyncSender<()>,
    wake_receiver: Mutex<Receiver<()>>,
    dropped: AtomicU64,
}

impl Missed {
    pub(crate) fn new() -> Self {
        let (wake_sender, wake_receiver) = sync_channel(1);
        Self {
            wake_sender,
            wake_receiver: Mutex::new(wake_receiver),
            dropped: AtomicU64::new(0),
        }
    }

    /// Reports that answers may have been missed, and how many the gateway dropped. Returns at once.
    pub(crate) fn report(&self, dropped: u64) {
        self.dropped.fetch_add(dropped, Ordering::Relaxed);
        // If a wake-up is already pending, its round covers this report too.
        let _ = self.wake_sender.try_send(());
    }

    /// Whether something was reported since the last call, or is within `timeout`.
    pub(crate) fn wait(&self, timeout: Duration) -> bool {
        let wake_receiver = self.wake_receiver.lock().unwrap_or_else(PoisonError::into_inner);
        wake_receiver.recv_timeout(timeout).is_ok()
    }

    /// Answers that are known to have been dropped.
    pub(crate) fn dropped(&self) -> u64 {
        self.dropped.load(Ordering::Relaxed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Reporting never waits for the rereading thread; several reports during one round lead to one more round.
    #[test]
    fn reports_during_a_round_cause_one_more() {
        let missed = Missed::new();
        missed.report(3);
        assert!(missed.wait(Duration::ZERO));
        for _ in 0..10 {
            missed.report(1);
        }
        assert_eq!([(); 2].map(|()| missed.wait(Duration::ZERO)), [true, false]);
        assert_eq!(missed.dropped(), 13);
    }
}
