//! Sends the planned requests to the platform's gateway, and receives their answers on a separate event stream.
//!
//! The harness uses it for the whole plan. With `--agents`, each agent process uses it for its share of the requests.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::{Duration, Instant};

use tally_agents::Data;
use tally_clients::{Control, Sent};
use tally_config::{Plan, Share};
use tally_core::Context;
use tally_model::RequestId;
use tally_supervisor::Poller;
use tally_trial::{Lane, LaneReport, TrialError, TrialStart, run_lanes};

use crate::gateway::{Answer, AnswerStream, StreamEvent};
use crate::lanes::{self, Address, Requests};
use crate::recorder::Lookup;

#[cfg(test)]
mod tests;

/// Capacity of the channel for events of the answer stream.
const STREAM_CAPACITY: usize = 4_096;
/// Interval for polling conditions that cannot be awaited.
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// Delay between the end of preparation and the first request.
const LEAD_TIME: Duration = Duration::from_millis(150);
/// A request may take as long as the drain phase, but at least this long.
const MIN_REQUEST_DEADLINE: Duration = Duration::from_secs(5);
/// How long to keep trying to open the answer stream.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(30);

// The kinds of frame in which an agent sends an event to the harness.
const SENT_FRAME: u8 = 1;
const ANSWER_FRAME: u8 = 2;
const MISSED_FRAME: u8 = 3;

/// Something that happened to a request, in this process or at an agent.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Event {
    /// The generator is done with a request.
    Sent(Sent),
    Answer(Answer),
    /// Answers may have been missed, because the stream was interrupted or the gateway dropped this many.
    Missed(u64),
}

impl Event {
    /// The frame that an agent sends to the harness. Numbers outside JSON are little-endian.
    pub(crate) fn encode(&self) -> Data {
        let (kind, body) = match self {
            // It has only numbers, which always serialise.
            Self::Sent(sent) => (SENT_FRAME, serde_json::to_vec(sent).unwrap_or_default()),
            Self::Answer(Answer { id, at_ns, json }) => (
                ANSWER_FRAME,
                [&at_ns.to_le_bytes()[..], &id.0.to_le_bytes(), json].concat(),
            ),
            Self::Missed(dropped) => (MISSED_FRAME, dropped.to_le_bytes().to_vec()),
        };
        Data { kind, body }
    }

    pub(crate) fn decode(Data { kind, body }: &Data) -> Option<Self> {
        match *kind {
            SENT_FRAME => serde_json::from_slice(body).ok().map(Self::Sent),
            ANSWER_FRAME => {
                let (at, rest) = body.split_first_chunk()?;
                let (id, json) = rest.split_first_chunk()?;
                Some(Self::Answer(Answer {
                    id: RequestId(u128::from_le_bytes(*id)),
                    at_ns: u64::from_le_bytes(*at),
                    json: json.to_vec(),
                }))
            }
            // `MISSED_FRAME` is the only other kind.
            _ => Some(Self::Missed(u64::from_le_bytes(*body.first_chunk()?))),
        }
    }
}

/// Receives each event as it happens.
type Emit<'a> = dyn Fn(Event) + Sync + 'a;

/// The answer stream, which is closed when dropped, and its events.
pub(crate) type Subscription = (AnswerStream, Receiver<StreamEvent>);

/// Sends a share of a plan and receives the answers.
pub(crate) struct LoadDriver {
    pub(crate) address: Address,
    pub(crate) lanes: Vec<Lane<Requests>>,
    plan: Arc<Plan>,
}

impl LoadDriver {
    pub(crate) fn new(plan: &Arc<Plan>, address: Address, share: Share) -> std::io::Result<Self> {
        Ok(Self {
            lanes: lanes::from_plan(plan, &address, share)?,
            address,
            plan: Arc::clone(plan),
        })
    }

    /// Returns a function that maps a request number to its planned request.
    pub(crate) fn lookup(&self) -> Lookup {
        let sources: Vec<Requests> = self.lanes.iter().map(|lane| lane.source.clone()).collect();
        Box::new(move |number| sources.iter().find_map(|requests| requests.planned(number)))
    }

    /// Subscribes to the answers for this process and chooses the start of the trial. On a cluster the first connection may
    /// fail although the gateway is ready, because proxy rules follow with a delay; so it retries.
    pub(crate) fn connect(&self) -> Result<(TrialStart, Subscription), String> {
        let poller = Poller::new(CONNECT_TIMEOUT, POLL_INTERVAL);
        loop {
            let trial_start = TrialStart::after(LEAD_TIME);
            match self.subscribe(trial_start, 0) {
                // If the connection took longer than the lead time, the first requests would be late.
                Ok(subscription) if Instant::now() < trial_start.instant || poller.is_expired() => {
                    return Ok((trial_start, subscription));
                }
                Err(error) if poller.is_expired() => {
                    return Err(format!(
                        "the answer stream cannot be opened for {CONNECT_TIMEOUT:?}: {error}"
                    ));
                }
                Ok(_) | Err(_) => poller.pause(),
            }
        }
    }

    /// Subscribes to the answers of the agent with this index. Without agents, the index is 0.
    pub(crate) fn subscribe(&self, trial_start: TrialStart, agent: u32) -> std::io::Result<Subscription> {
        let name = self.address.stream_tag(agent);
        AnswerStream::open(self.address.target, &name, trial_start.instant, STREAM_CAPACITY)
    }

    /// Sends every request when it is due; returns when the last one is finished.
    pub(crate) fn send(
        &self,
        trial_start: TrialStart,
        cx: &dyn Context,
        emit: &Emit<'_>,
    ) -> Result<Vec<LaneReport>, TrialError> {
        let plan = &self.plan;
        let deadline = plan.phases.drain.max(MIN_REQUEST_DEADLINE);
        run_lanes(&self.lanes, plan.measure_end(), Control::stop, cx, &|lane| {
            lanes::run(lane, trial_start.instant, plan.seed, deadline, &|sent| {
                // A closed load has more planned requests than it can send; unsent ones are not recorded.
                if lane.is_open() || sent.sent_ns.is_some() {
                    emit(Event::Sent(sent));
                }
            })
        })
    }

    /// Reads answers from the stream until `should_stop` is set, and then those that are already waiting.
    pub(crate) fn listen(&self, answers: &Receiver<StreamEvent>, should_stop: &AtomicBool, emit: &Emit<'_>) {
        loop {
            match answers.recv_timeout(POLL_INTERVAL) {
                Ok(event) => self.forward(event, emit),
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => return,
            }
            if should_stop.load(Ordering::Acquire) {
                // Bounded, so that this ends even if the platform keeps answering.
                let waiting = answers.try_iter().take(STREAM_CAPACITY);
                for event in waiting {
                    self.forward(event, emit);
                }
                return;
            }
        }
    }

    fn forward(&self, event: StreamEvent, emit: &Emit<'_>) {
        match event {
            StreamEvent::Answer(answer) => {
                let id = answer.id.0;
                emit(Event::Answer(answer));
                // An open loop waits for no answer.
                for lane in self.lanes.iter().filter(|lane| !lane.is_open()) {
                    let was_queued = lane.control.on_result(id);
                    if !was_queued {
                        tracing::warn!("the generator's queue of answers is full: a user may wait in vain");
                    }
                }
            }
            // The stream was interrupted, so the number of missed answers is unknown.
            StreamEvent::Lost { .. } => emit(Event::Missed(0)),
            StreamEvent::Dropped(count) => emit(Event::Missed(count)),
            StreamEvent::Unreadable(data) => {
                let bytes = data.len();
                tracing::warn!(bytes, "an event of the answer stream has no readable id");
            }
        }
    }
}
