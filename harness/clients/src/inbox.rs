//! The epoll events for the connections of one sending thread.

use std::os::fd::OwnedFd;
use std::sync::Arc;

use rustix::event::{PollFd, PollFlags, epoll, poll};

use crate::arrival::Polls;
use crate::clock::{Clock, timespec};

const MAX_EVENTS_PER_POLL: usize = 64;

/// Events that were fetched and not handled yet.
pub(crate) struct Inbox {
    epoll: Arc<OwnedFd>,
    events: Vec<epoll::Event>,
    /// How many entries of `events` the last poll filled.
    filled: usize,
    /// The index of the next event to handle.
    cursor: usize,
    clock: Clock,
    /// When the last two polls returned, and how long the latest one blocked.
    pub(crate) polls: Polls,
}

impl Inbox {
    /// An inbox for the connections that `epoll` watches.
    pub(crate) fn new(epoll: Arc<OwnedFd>, clock: Clock) -> Self {
        let empty = epoll::Event {
            flags: epoll::EventFlags::empty(),
            data: epoll::EventData::new_u64(0),
        };
        Self {
            epoll,
            events: vec![empty; MAX_EVENTS_PER_POLL],
            filled: 0,
            cursor: 0,
            clock,
            polls: Polls::default(),
        }
    }

    /// Asks the kernel for events, waiting at most `timeout_ns`. Must not be called while unhandled events remain.
    ///
    /// `epoll_wait` counts in whole milliseconds, and `epoll_pwait2` came with Linux 5.11 only. An epoll instance is readable
    /// when it has events, and `ppoll` waits for that to the nanosecond on every Linux.
    pub(crate) fn poll(&mut self, timeout_ns: u64) {
        let began = self.clock.now();
        self.filled = 0;
        // An interrupted wait is an early wake-up, which the loop survives anyway.
        let timed_out = timeout_ns > 0 && {
            let mut instance = [PollFd::new(&self.epoll, PollFlags::IN)];
            poll(&mut instance, Some(&timespec(timeout_ns))) == Ok(0)
        };
        if !timed_out {
            self.filled =
                epoll::wait(&self.epoll, self.events.as_mut_slice(), Some(&timespec(0))).unwrap_or(0);
        }
        self.end_poll(began);
    }

    /// Like `poll`, but in one system call, and up to a millisecond longer.
    pub(crate) fn poll_coarsely(&mut self, timeout_ns: u64) {
        let began = self.clock.now();
        let timeout = timespec(timeout_ns.next_multiple_of(1_000_000));
        self.filled = epoll::wait(&self.epoll, self.events.as_mut_slice(), Some(&timeout)).unwrap_or(0);
        self.end_poll(began);
    }

    fn end_poll(&mut self, began: u64) {
        let now = self.clock.moment();
        self.polls.push(now, now.at - began);
        self.cursor = 0;
    }

    /// Whether the last poll found anything.
    pub(crate) const fn had_events(&self) -> bool {
        self.filled > 0
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.cursor == self.filled
    }

    /// The next unhandled event.
    pub(crate) fn next(&mut self) -> Option<epoll::Event> {
        let event = *self.events[..self.filled].get(self.cursor)?;
        self.cursor += 1;
        Some(event)
    }
}
