//! A timer with a precision of a tenth of a millisecond, on its own thread. Tokio's timers have a precision of one
//! millisecond, which is too coarse for short delays. Times are nanoseconds since the clock was started.

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use tokio::sync::oneshot;

/// A nanosecond clock that wakes tasks; its thread ends when it is dropped.
#[derive(Debug)]
pub(crate) struct Clock(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    epoch: Instant,
    table: Mutex<Table>,
    changed: Condvar,
}

#[derive(Debug, Default)]
struct Table {
    waiting: BTreeMap<WaiterKey, oneshot::Sender<()>>,
    arrivals: u64,
    /// Until when the thread sleeps, if nobody wakes it.
    sleeps_until: u64,
    is_stopped: bool,
}

/// Orders waiters by due time, then by arrival.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct WaiterKey {
    due: u64,
    arrival: u64,
}

/// An entry in the wait queue, removed on drop.
struct Registration<'a> {
    shared: &'a Shared,
    key: WaiterKey,
}

impl Clock {
    pub(crate) fn start() -> io::Result<Self> {
        let shared = Arc::new(Shared {
            epoch: Instant::now(),
            table: Mutex::default(),
            changed: Condvar::new(),
        });
        let thread_shared = Arc::clone(&shared);
        let thread = std::thread::Builder::new().name("clock".into());
        thread.spawn(move || thread_shared.run())?;
        Ok(Self(shared))
    }

    /// Nanoseconds since it was started.
    pub(crate) fn now(&self) -> u64 {
        self.0.now()
    }

    /// Waits until `due`; cancel-safe.
    pub(crate) async fn until(&self, due: u64) {
        if due <= self.now() {
            return;
        }
        let (sender, woken) = oneshot::channel();
        let _registration = self.0.register(due, sender);
        let _woken = woken.await;
    }
}

impl Drop for Clock {
    fn drop(&mut self) {
        self.0.lock().is_stopped = true;
        self.0.changed.notify_all();
    }
}

impl Shared {
    fn lock(&self) -> MutexGuard<'_, Table> {
        self.table.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn now(&self) -> u64 {
        self.epoch.elapsed().as_nanos() as u64
    }

    fn register(&self, due: u64, sender: oneshot::Sender<()>) -> Registration<'_> {
        let mut table = self.lock();
        table.arrivals += 1;
        let key = WaiterKey {
            due,
            arrival: table.arrivals,
        };
        table.waiting.insert(key, sender);
        if due < table.sleeps_until {
            self.changed.notify_all();
        }
        Registration { shared: self, key }
    }

    fn run(&self) {
        let mut table = self.lock();
        while !table.is_stopped {
            let now = self.now();
            while let Some(first) = table.waiting.first_entry().filter(|first| first.key().due <= now) {
                // A cancelled waiter has removed its entry, or is about to.
                let _gone = first.remove().send(());
            }
            let next_due = table
                .waiting
                .first_key_value()
                .map_or(u64::MAX, |(key, _)| key.due);
            table.sleeps_until = next_due;
            let remaining = Duration::from_nanos(next_due.saturating_sub(self.now()));
            let slept = self.changed.wait_timeout(table, remaining);
            table = slept.unwrap_or_else(PoisonError::into_inner).0;
        }
    }
}

impl Drop for Registration<'_> {
    fn drop(&mut self) {
        self.shared.lock().waiting.remove(&self.key);
    }
}
