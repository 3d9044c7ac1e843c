//! Network faults that a node injects into its own messages during an experiment. Delayed messages wait here.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use rand::{Rng as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;
use tally_model::{Instant, NodeId};
use tally_substrate::{EventQueue, NodeNetworkFault, NodeNetworkFaults};
use tally_wire::services::HarmCount;
use tokio::sync::mpsc;
use tonic::Status;

use super::{Shared, Streams};

/// Most messages that are delayed at the same time; further ones are dropped, since delivery is best-effort.
const MAX_DELAYED: usize = 8_192;
/// Longest duration of a fault.
const MAX_DURATION: Duration = Duration::from_mins(10);

/// A packet on its way.
#[derive(Clone, Debug)]
pub(crate) struct Message {
    /// Whether this node is the receiver rather than the sender.
    pub(crate) inbound: bool,
    /// The node at the other end.
    pub(crate) peer: NodeId,
    pub(crate) payload: Vec<u8>,
}

#[derive(Debug)]
struct State {
    faults: NodeNetworkFaults,
    random: ChaCha8Rng,
    /// Number of messages that are being delayed. Unaffected messages must not overtake them.
    delayed_count: usize,
}

/// The network faults of one node, and its delayed messages.
#[derive(Debug)]
pub(crate) struct FaultInjector {
    state: Mutex<State>,
    /// Takes each delayed message with the time at which it is due.
    delayed: mpsc::Sender<(Instant, Message)>,
    /// Time 0 of `faults`.
    started: tokio::time::Instant,
}

impl FaultInjector {
    fn now(&self) -> Instant {
        Instant::ZERO + self.started.elapsed()
    }

    fn with_state<T>(&self, f: impl FnOnce(&mut State) -> T) -> T {
        f(&mut self.state.lock().unwrap_or_else(PoisonError::into_inner))
    }

    /// Returns the message if it passes now. Otherwise it is dropped or delayed.
    pub(crate) fn apply_faults(&self, message: Message) -> Option<Message> {
        let now = self.now();
        self.with_state(|state| {
            let copy_delays = state.copy_delays(message.inbound, message.peer, now);
            let is_unaffected = copy_delays == [Duration::ZERO];
            if is_unaffected && state.delayed_count == 0 {
                return Some(message);
            }
            for delay in copy_delays {
                let sent = self.delayed.try_send((now + delay, message.clone()));
                state.delayed_count += usize::from(sent.is_ok());
            }
            None
        })
    }

    /// Delivers delayed messages when they are due.
    async fn deliver_delayed(shared: Arc<Shared>, mut delayed: mpsc::Receiver<(Instant, Message)>) {
        let Some(injector) = shared.injector.get() else {
            return;
        };

        let mut event_queue = EventQueue::new();
        loop {
            let due = event_queue
                .next_due()
                .map(|at| injector.started + at.since(Instant::ZERO));
            let next_due = async {
                match due {
                    Some(due) => tokio::time::sleep_until(due).await,
                    None => std::future::pending().await,
                }
            };
            tokio::select! {
                () = shared.shutdown.cancelled() => return,
                Some((at, message)) = delayed.recv(), if event_queue.len() < MAX_DELAYED => event_queue.push(at, message),
                () = next_due => {}
            }

            while let Some((_, message)) = event_queue.pop_due(injector.now()) {
                if !message.inbound {
                    shared.send_to_peer(message);
                } else if !shared.forward(message).await {
                    // The node no longer receives messages.
                    return;
                }
                injector.with_state(|state| state.delayed_count -= 1);
            }
        }
    }
}

impl State {
    /// The delay of each copy of a message that arrives: no copy if it is lost, several if it is duplicated.
    fn copy_delays(&mut self, inbound: bool, peer: NodeId, now: Instant) -> Vec<Duration> {
        let Self { faults, random, .. } = self;
        faults.delays_of_copies(inbound, peer, now, &mut || random.next_u64())
    }
}

impl Streams {
    /// Allows an experiment to inject faults into the messages of this node.
    pub fn with_fault_injection(self) -> Self {
        let (sender, delayed) = mpsc::channel(MAX_DELAYED);
        let injector = FaultInjector {
            state: Mutex::new(State {
                faults: NodeNetworkFaults::default(),
                random: ChaCha8Rng::seed_from_u64(0),
                delayed_count: 0,
            }),
            delayed: sender,
            started: tokio::time::Instant::now(),
        };
        if self.shared.injector.set(injector).is_ok() {
            self.shared
                .tasks
                .spawn(FaultInjector::deliver_delayed(Arc::clone(&self.shared), delayed));
        }
        self
    }

    /// Starts a network fault that ends after `duration`.
    pub(crate) fn inject_fault(
        &self,
        name: &str,
        fault: NodeNetworkFault,
        duration: Duration,
        seed: u64,
    ) -> Result<(), Status> {
        let injector = self.shared.injector.get().ok_or_else(|| {
            Status::failed_precondition("it was not started as one whose network can be broken")
        })?;
        if duration.is_zero() || duration > MAX_DURATION {
            return Err(Status::invalid_argument(
                "a fault must last more than 0 and at most 10 minutes",
            ));
        }

        let now = injector.now();
        let started = injector.with_state(|state| {
            state.random = ChaCha8Rng::seed_from_u64(seed);
            state.faults.begin(name, fault, now, now + duration)
        });
        if !started {
            return Err(Status::resource_exhausted("too many faults are active"));
        }
        Ok(())
    }

    /// The effects of each fault so far.
    pub(crate) fn fault_counts(&self) -> Vec<HarmCount> {
        let Some(injector) = self.shared.injector.get() else {
            return Vec::new();
        };
        let now = injector.now();
        injector.with_state(|state| {
            let counts = state.faults.counts(now);
            let counts = counts.map(|(name, count, is_over)| HarmCount {
                name: name.to_owned(),
                seen: count.seen,
                hurt: count.affected,
                is_over,
            });
            counts.collect()
        })
    }

    /// Waits for the delay that faults add to a call from the control plane and its response; forever if either is lost.
    pub(crate) async fn delay_control_call(&self) {
        let Some(injector) = self.shared.injector.get() else {
            return;
        };
        // First the call, then its response. Of a duplicated message, the earliest copy counts.
        for inbound in [true, false] {
            let now = injector.now();
            let copy_delays = injector.with_state(|state| state.copy_delays(inbound, NodeId::Control, now));
            match copy_delays.into_iter().min() {
                Some(Duration::ZERO) => {}
                Some(delay) => tokio::time::sleep(delay).await,
                None => self.shared.shutdown.cancelled().await,
            }
        }
    }
}
