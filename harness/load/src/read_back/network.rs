//! Sends the requests of a read-back to the running service, in a closed loop.

use std::sync::Arc;
use std::sync::mpsc::{RecvTimeoutError, sync_channel};
use std::time::{Duration, Instant};

use tally_clients::{
    Control, Exchange, Loop, Options, RetryPolicy, Routing, ScheduledRequest, Script, Source,
};
use tally_trial::TrialError;

use crate::scenario::untimed;
use crate::transport::{Pace, Transport, WriteRequest};

/// How long one response may take, if the load has a shorter timeout.
const MIN_TIMEOUT: Duration = Duration::from_secs(5);
/// Interval for polling whether to stop.
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// Staggers the readers' first requests: a server may have a short listen queue, and a dropped connection costs a second.
const READER_START_INTERVAL: Duration = Duration::from_millis(8);
/// Capacity of the channel for responses to be judged.
const RESPONSE_QUEUE_CAPACITY: usize = 4_096;

/// The [`Transport`] with real sockets and the real clock.
pub(crate) struct Network {
    pub(crate) options: Options,
    /// The timeout of the load's requests.
    pub(crate) timeout: Duration,
    pub(crate) start: Instant,
}

impl Transport for Network {
    fn now(&self) -> u64 {
        self.start.elapsed().as_nanos() as u64
    }

    fn is_sharded(&self) -> bool {
        self.options
            .membership
            .as_ref()
            .is_some_and(|nodes| nodes.shards.get().is_some())
    }

    fn sleep(&self, duration: Duration, stop: &dyn Fn() -> bool) {
        tally_core::sleep_until(Instant::now() + duration, stop);
    }

    fn run_script(&self, users: u32, script: &mut dyn Script) -> Result<(), TrialError> {
        let options = untimed::client_options(&self.options, self.timeout);
        Ok(untimed::send(&options, users, script)?)
    }

    fn send(
        &self,
        count: usize,
        write: &WriteRequest<'_>,
        pace: Pace,
        on_response: &mut dyn FnMut(&Exchange),
        stop: &dyn Fn() -> bool,
    ) -> Result<(), TrialError> {
        let (sender, exchanges) = sync_channel::<Exchange>(RESPONSE_QUEUE_CAPACITY);
        let control = Control::new(pace.readers as usize).map_err(tally_clients::LoadError::from)?;
        let start = Instant::now();
        // The client counts time from `start`. Adding this offset gives the time since the start of the trial.
        let offset = start.saturating_duration_since(self.start).as_nanos() as u64;
        let options = Options {
            mode: Loop::Closed {
                users: pace.readers.min(count as u32),
                wait_for_result: false,
            },
            start,
            user_start_interval: Some(READER_START_INTERVAL),
            // One for each reader and address.
            connections_max: pace.readers as usize * (1 + self.options.endpoint.others.len()),
            routing: match pace.node {
                Some(node) => Some(Routing::To(Arc::new(move |_| node.into()))),
                None => self.options.routing.clone(),
            },
            // What is asked of one node must not be answered by another.
            membership: if pace.node.is_none() {
                self.options.membership.clone()
            } else {
                None
            },
            // Each round draws other nodes, so that one that is down hides no write.
            seed: offset,
            // In effect no deadline: the timeout of the single attempt ends a read.
            deadline: Duration::from_hours(24),
            retry: RetryPolicy {
                attempts: 1,
                attempt_timeout: self.timeout.max(MIN_TIMEOUT),
                ..RetryPolicy::default()
            },
            realtime: false,
            standby: false,
            exchanges: Some(sender),
            keeps_records: false,
            ..self.options.clone()
        };

        let source = Reads { count, write, pace };
        std::thread::scope(|scope| {
            let sending = scope.spawn(|| {
                let report = tally_clients::run(&options, &source, &control);
                // Closes the channel, so that the receiver ends.
                drop(options);
                report
            });

            let mut last_poll = Instant::now();
            loop {
                let is_denial = match exchanges.recv_timeout(POLL_INTERVAL) {
                    Ok(mut exchange) => {
                        exchange.sent.sent_ns = exchange.sent.sent_ns.map(|sent| sent + offset);
                        exchange.sent.last_byte_ns += offset;
                        on_response(&exchange);
                        matches!(exchange.sent.status, 401 | 403)
                    }
                    Err(RecvTimeoutError::Timeout) => false,
                    Err(RecvTimeoutError::Disconnected) => break,
                };
                // A service may count denials, and a fast one sends hundreds between two polls.
                if is_denial || last_poll.elapsed() >= POLL_INTERVAL {
                    last_poll = Instant::now();
                    if stop() {
                        control.stop();
                    }
                }
            }

            sending
                .join()
                .map_err(|_| TrialError::Panicked("the reading thread"))??;
            Ok(())
        })
    }
}

struct Reads<'a> {
    count: usize,
    write: &'a WriteRequest<'a>,
    pace: Pace,
}

impl std::fmt::Debug for Reads<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} reads", self.count)
    }
}

impl Source for Reads<'_> {
    fn len(&self) -> usize {
        self.count
    }

    fn scheduled(&self, index: usize) -> ScheduledRequest {
        ScheduledRequest {
            n: index as u64,
            // In a closed loop, this is the pause before the request.
            due_ns: self.pace.think.as_nanos() as u64,
        }
    }

    fn write(&self, index: usize, bytes: &mut Vec<u8>) {
        (self.write)(index, bytes);
    }
}
