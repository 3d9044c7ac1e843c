//! Sends requests and receives their answers; used by this process and by agents with their share of a plan.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::{Duration, Instant};

use tally_agents::TrialStart;
use tally_config::{Plan, Share};
use tally_trial::{LaneReport, TrialError};

use super::gateway::{Answer, AnswerStream, StreamEvent};
use super::lanes::{self, Address, Lane, Lanes};
use super::recorder::Lookup;

#[cfg(test)]
mod tests;

/// Capacity of the channel for events of the answer stream.
const STREAM: usize = 4_096;
/// Interval for polling conditions that cannot be awaited.
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// Delay between the end of preparation and the first request.
const LEAD: Duration = Duration::from_millis(150);
/// How long to keep trying to open the answer stream.
const OPEN: Duration = Duration::from_secs(30);

/// Receives everything that is sent and answered, as it happens.
pub(crate) trait Listener: Sync {
    /// The generator is done with a request.
    fn sent(&self, sent: &tally_clients::Sent);
    /// An answer arrived.
    fn answer(&self, answer: &Answer);
    /// Reports that answers may have been missed, because the stream was interrupted or the gateway dropped some. Returns
    /// at once.
    fn missed(&self, dropped: u64);
}

/// Sends a share of a plan and receives the answers.
pub(crate) struct LoadDriver {
    address: Address,
    lanes: Lanes,
    plan: Arc<Plan>,
}

impl LoadDriver {
    /// For a share of a plan.
    pub(crate) fn new(plan: &Arc<Plan>, address: &Address, share: Share) -> std::io::Result<Self> {
        Ok(Self {
            address: address.clone(),
            lanes: Lanes::new(plan, address, share)?,
            plan: Arc::clone(plan),
        })
    }

    /// Returns a function that maps a request number to its planned request.
    pub(crate) fn lookup(&self) -> Lookup {
        self.lanes.lookup()
    }

    /// All requests with their numbers and due times.
    #[cfg(test)]
    pub(crate) fn requests(&self) -> Vec<(u64, u64, String)> {
        self.lanes.lanes.iter().flat_map(Lane::requests).collect()
    }

    /// Subscribes to the answers for this process and sets the start of the trial. On a cluster the first connection may
    /// fail although the gateway is ready, because proxy rules follow with a delay; so it retries.
    pub(super) fn begin(&self) -> Result<(TrialStart, AnswerStream, Receiver<StreamEvent>), String> {
        let until = Instant::now() + OPEN;
        loop {
            let zero = TrialStart::after(LEAD);
            match self.subscribe(zero, 0) {
                // If the connection took longer than the lead time, the first requests would be late.
                Ok((stream, answers)) if Instant::now() < zero.start || Instant::now() >= until => {
                    return Ok((zero, stream, answers));
                }
                Err(error) if Instant::now() >= until => {
                    return Err(format!(
                        "the answer stream cannot be opened for {OPEN:?}: {error}"
                    ));
                }
                Ok(_) | Err(_) => std::thread::sleep(POLL_INTERVAL),
            }
        }
    }

    /// Subscribes to the answers of `agent`, or of this process.
    pub(crate) fn subscribe(
        &self,
        zero: TrialStart,
        agent: u32,
    ) -> std::io::Result<(AnswerStream, Receiver<StreamEvent>)> {
        AnswerStream::open(
            self.address.target,
            &self.address.stream(agent),
            zero.start,
            STREAM,
        )
    }

    /// Sends every request when it is due; returns when the last one is finished.
    pub(crate) fn send(&self, zero: TrialStart, told: &dyn Listener) -> Result<Vec<LaneReport>, TrialError> {
        std::thread::scope(|scope| {
            let lanes = self.lanes.lanes.iter();
            let sending: Vec<_> = lanes
                .map(|lane| scope.spawn(move || self.send_lane(lane, zero, told)))
                .collect();
            let joined = sending.into_iter().map(|thread| {
                let crashed = |_| Err(TrialError::Panicked("a sending thread"));
                thread.join().unwrap_or_else(crashed)
            });
            joined.collect()
        })
    }

    fn send_lane(
        &self,
        lane: &Lane,
        zero: TrialStart,
        told: &dyn Listener,
    ) -> Result<LaneReport, TrialError> {
        let deadline = self.plan.phases.drain.max(Duration::from_secs(5));
        let closed_from = self.lanes.closed_from;
        let tell = |sent: &tally_clients::Sent| {
            // A closed load has more planned requests than it can send; unsent ones are not recorded.
            if sent.n < closed_from || sent.sent_ns.is_some() {
                told.sent(sent);
            }
        };
        let report = lanes::run(lane, &self.address, zero.start, self.plan.seed, deadline, &tell)?;
        Ok(LaneReport {
            agent: None,
            open: lane.is_open(),
            report,
        })
    }

    /// Ends closed loads after the measure phase, and all loads after an interruption. Open loads end by themselves.
    pub(crate) fn end_lanes(&self, zero: TrialStart, interrupted: &dyn Fn() -> bool, over: &AtomicBool) {
        let end = Duration::from_nanos(self.plan.measure_end());
        loop {
            let stopped = interrupted();
            if stopped || zero.start.elapsed() >= end {
                let lanes = self.lanes.lanes.iter();
                for lane in lanes.filter(|lane| stopped || !lane.is_open()) {
                    lane.control.stop();
                }
            }
            if stopped || over.load(Ordering::Acquire) {
                return;
            }
            std::thread::sleep(POLL_INTERVAL);
        }
    }

    /// Reads answers from the stream until `over` is set, and then those that are already waiting.
    pub(crate) fn hear(&self, answers: &Receiver<StreamEvent>, over: &AtomicBool, told: &dyn Listener) {
        loop {
            match answers.recv_timeout(POLL_INTERVAL) {
                Ok(event) => self.heard(event, told),
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => return,
            }
            if over.load(Ordering::Acquire) {
                // Bounded, so that this ends even if the platform keeps answering.
                answers
                    .try_iter()
                    .take(STREAM)
                    .for_each(|event| self.heard(event, told));
                return;
            }
        }
    }

    fn heard(&self, event: StreamEvent, told: &dyn Listener) {
        match event {
            StreamEvent::Answer(answer) => {
                told.answer(&answer);
                // An open loop waits for no answer.
                for lane in self.lanes.lanes.iter().filter(|lane| !lane.is_open()) {
                    if !lane.control.answered(answer.id.0) {
                        tracing::warn!(
                            "the generator is too busy to notice answers: a user may wait in vain"
                        );
                    }
                }
            }
            StreamEvent::Lost { .. } => told.missed(0),
            StreamEvent::Dropped(count) => told.missed(count),
            StreamEvent::Unreadable(data) => {
                tracing::warn!(
                    bytes = data.len(),
                    "an event of the answer stream has no readable id"
                );
            }
        }
    }
}
