//! What other threads may tell a running generator: stop, and (closed loop only) that a request has its result.
//!
//! Results matter for a server that accepts a request and completes it later. It identifies such a request by a ticket.

use std::fmt;
use std::io;
use std::os::fd::OwnedFd;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use rustix::event::{EventfdFlags, epoll, eventfd};

/// The epoll token of the control; connections count up from zero.
pub(crate) const CONTROL_TOKEN: u64 = u64::MAX;

/// A handle to a running generator, to be cloned freely. One control serves one run.
#[derive(Clone)]
pub struct Control {
    shared: Arc<Shared>,
}

struct Shared {
    is_stopped: AtomicBool,
    is_finishing: AtomicBool,
    started_requests: AtomicU64,
    /// The tickets of the requests whose results have come; at most `capacity` of them.
    results: Mutex<Vec<u128>>,
    capacity: usize,
    /// An eventfd that wakes the sending thread.
    wake: OwnedFd,
}

impl fmt::Debug for Control {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Control")
            .field("stopped", &self.is_stopped())
            .finish()
    }
}

impl Control {
    /// `capacity` is how many results may be queued for the generator; in a closed loop it must be at least the number of users.
    ///
    /// # Errors
    /// When the process may open no more files.
    pub fn new(capacity: usize) -> io::Result<Self> {
        Ok(Self {
            shared: Arc::new(Shared {
                is_stopped: AtomicBool::new(false),
                is_finishing: AtomicBool::new(false),
                started_requests: AtomicU64::new(0),
                results: Mutex::new(Vec::with_capacity(capacity)),
                capacity,
                wake: eventfd(0, EventfdFlags::CLOEXEC | EventfdFlags::NONBLOCK)?,
            }),
        })
    }

    /// Ends the run now: what was not sent is dropped, what is in flight is given up.
    pub fn stop(&self) {
        self.shared.is_stopped.store(true, Ordering::Release);
        self.wake();
    }

    /// Ends the run once the requests in flight are over; no new ones are started.
    pub fn finish(&self) {
        if !self.shared.is_finishing.swap(true, Ordering::AcqRel) {
            self.wake();
        }
    }

    pub(crate) fn is_finishing(&self) -> bool {
        self.shared.is_finishing.load(Ordering::Acquire)
    }

    /// Tells a closed loop that the request with `ticket` has its result, so that its user may go on. Returns false if the queue is full.
    pub fn on_result(&self, ticket: u128) -> bool {
        let mut results = self.shared.results.lock().unwrap_or_else(PoisonError::into_inner);
        if results.len() >= self.shared.capacity {
            return false;
        }
        results.push(ticket);
        drop(results);
        self.wake();
        true
    }

    /// The number of requests whose first attempt has begun, including those in flight.
    pub fn started(&self) -> u64 {
        self.shared.started_requests.load(Ordering::Relaxed)
    }

    pub(crate) fn count_started(&self) {
        self.shared.started_requests.fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn is_stopped(&self) -> bool {
        self.shared.is_stopped.load(Ordering::Acquire)
    }

    /// Moves the results reported since the last call to `into`, which must have capacity for them.
    pub(crate) fn take_results(&self, into: &mut Vec<u128>) {
        let mut results = self.shared.results.lock().unwrap_or_else(PoisonError::into_inner);
        into.append(&mut results);
    }

    /// Lets `epoll` wake for this control. Edge-triggered, so that the counter need never be read.
    pub(crate) fn register(&self, epoll: &OwnedFd) -> io::Result<()> {
        let data = epoll::EventData::new_u64(CONTROL_TOKEN);
        let flags = epoll::EventFlags::IN | epoll::EventFlags::ET;
        Ok(epoll::add(epoll, &self.shared.wake, data, flags)?)
    }

    pub(crate) fn wake(&self) {
        // It fails only when 2^64 - 2 wake-ups are outstanding, and then the generator is awake anyway.
        let _ = rustix::io::write(&self.shared.wake, &1u64.to_ne_bytes());
    }
}
