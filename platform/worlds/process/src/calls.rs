//! Runs calls on a worker or a replica. They run outside its state machine, which must go on answering probes and
//! votes.
//!
//! A worker announces a call to its replicas when it starts, and proposes it for a vote when it has finished. So all
//! of them run the call at the same time, and the protocol's timeouts need to cover only the difference in speed. A
//! replica holds back each protocol message until it has its own result for every call in it; to the protocol, that
//! looks like a network delay.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tally_consensus::Message;
use tally_expression::Call;
use tally_model::{Job, NodeId, Outcome};
use tally_ports::Transport;
use tally_roles::member::Execution;
use tally_roles::packet::{CallOutput, Packet};
use tokio::sync::{OnceCell, OwnedSemaphorePermit, Semaphore};

use crate::guests::Guests;
use crate::modules::Modules;

/// How many results are cached, because the same call comes in several messages. It is far more than are in flight.
const MAX_RESULTS: usize = 512;
/// The limit on the cached operands and outputs. It holds all calls that a set is given at a time, even of the largest
/// size.
const MAX_RESULT_BYTES: usize = 24 << 20;
/// A result of up to this size needs no trimming of the cache, because [`MAX_RESULTS`] of them fit.
const SMALL_RESULT_BYTES: usize = MAX_RESULT_BYTES / MAX_RESULTS;
/// How many packets of one sender may wait for results. Further ones are lost, as the transport allows.
const MAX_HELD_PACKETS: usize = 128;

/// The result of one call. All who ask for it while it runs wait for the same execution.
type ResultCell = Arc<OnceCell<Execution>>;

#[derive(Default)]
struct Results {
    by_job: BTreeMap<Arc<Job>, ResultCell>,
    oldest_first: VecDeque<Arc<Job>>,
}

impl Results {
    /// Forgets the oldest ones beyond [`MAX_RESULT_BYTES`].
    fn trim_to_bytes(&mut self) {
        let mut bytes = 0;
        // Add up the sizes from the newest result backwards, until one no longer fits.
        let newest_to_evict = self.oldest_first.iter().rposition(|job| {
            bytes += result_bytes(job, self.by_job.get(job).and_then(|cell| cell.get()));
            bytes > MAX_RESULT_BYTES
        });
        let evict_count = newest_to_evict.map_or(0, |position| position + 1);
        for job in self.oldest_first.drain(..evict_count) {
            self.by_job.remove(&job);
        }
    }
}

fn result_bytes(job: &Job, execution: Option<&Execution>) -> usize {
    let output = execution.and_then(|execution| execution.output.as_deref());
    // A call's input is in the job's right operand.
    job.right.len() + output.map_or(0, CallOutput::bytes)
}

/// The outcome that a replica may vote for. A timeout gives none, because it depends on the speed of the member.
fn certifiable_outcome(execution: &Execution) -> Option<Arc<Outcome>> {
    (!execution.is_out_of_time()).then(|| Arc::clone(&execution.outcome))
}

/// Runs the calls of one member, and caches their results.
pub(crate) struct Calls {
    me: NodeId,
    pub(crate) modules: Modules,
    guests: Guests,
    results: Mutex<Results>,
    permits_by_sender: Mutex<BTreeMap<NodeId, Arc<Semaphore>>>,
    /// Lets one module be preloaded at a time.
    preload_permit: Arc<Semaphore>,
}

impl Calls {
    pub(crate) fn new(me: NodeId, transport: impl Transport, time_limit: Duration) -> Arc<Self> {
        // A replica tries a little longer, so that it can vote on what its worker has just finished in time.
        let cpu_time = match me {
            NodeId::Replica(..) => time_limit.saturating_add(time_limit / 4),
            NodeId::Worker(_) | NodeId::Control => time_limit,
        };
        Arc::new(Self {
            me,
            modules: Modules::new(transport),
            guests: Guests::new(cpu_time),
            results: Mutex::default(),
            permits_by_sender: Mutex::default(),
            preload_permit: Arc::new(Semaphore::new(1)),
        })
    }

    /// Runs a call, unless it ran recently. None if this member cannot, which says nothing about the function.
    pub(crate) async fn run(&self, job: &Job) -> Option<Execution> {
        let cell = self.result_cell(job);
        // A failure leaves the cell empty, so the next caller tries again.
        let execution = cell.get_or_try_init(|| async { self.execute(job).await.ok_or(()) });
        let execution = execution.await.ok();
        if result_bytes(job, execution) > SMALL_RESULT_BYTES {
            self.results
                .lock()
                .unwrap_or_else(PoisonError::into_inner)
                .trim_to_bytes();
        }
        execution.cloned()
    }

    /// Returns the packet if the machine can handle it now. One that waits for results is passed to `deliver` later.
    pub(crate) fn pass_or_hold(
        self: &Arc<Self>,
        from: NodeId,
        packet: Packet,
        deliver: impl FnOnce(Packet) + Send + 'static,
    ) -> Option<Packet> {
        let is_replica = matches!(self.me, NodeId::Replica(..));
        let calls = Arc::clone(self);

        match packet {
            Packet::Module(chunk) if from == NodeId::Control => self.modules.receive_chunk(chunk),
            Packet::Preload(version) if from == NodeId::Control => {
                // The scheduler repeats its request until it has an answer.
                let permit = Arc::clone(&self.preload_permit).try_acquire_owned().ok()?;
                tokio::spawn(async move { calls.modules.preload(version, permit).await });
            }
            // The worker announces a call: run it now, so that the result is cached when the proposal arrives.
            Packet::Assign(task)
                if is_replica && task.job.runs_module() && matches!(from, NodeId::Worker(_)) =>
            {
                let permit = self.acquire_hold_permit(from)?;
                tokio::spawn(async move {
                    calls.run(&task.job).await;
                    drop(permit);
                });
            }
            Packet::Set(mut message) if is_replica => {
                if self.add_known_results(&mut message) {
                    return Some(Packet::Set(message));
                }
                let permit = self.acquire_hold_permit(from)?;
                tokio::spawn(async move {
                    if let Some(message) = calls.with_results(message).await {
                        deliver(Packet::Set(message));
                    }
                    drop(permit);
                });
            }
            packet => return Some(packet),
        }
        None
    }

    /// Fills in cached results. Returns whether every call of the message has its result now.
    fn add_known_results(&self, message: &mut Message) -> bool {
        let results = self.results.lock().unwrap_or_else(PoisonError::into_inner);
        for item in message.items_mut() {
            if !item.job.runs_module() {
                continue;
            }
            let execution = results.by_job.get(&item.job).and_then(|cell| cell.get());
            item.result = execution.and_then(certifiable_outcome);
            if item.result.is_none() {
                return false;
            }
        }
        true
    }

    /// Runs the calls of a message and fills in their results; none if any has no outcome to vote for.
    async fn with_results(&self, mut message: Message) -> Option<Message> {
        for item in message.items_mut() {
            if item.job.runs_module() {
                let execution = self.run(&item.job).await?;
                item.result = Some(certifiable_outcome(&execution)?);
            }
        }
        Some(message)
    }

    /// A permit for one more packet to wait for results; none if the sender is of another set or has used all its
    /// permits.
    fn acquire_hold_permit(&self, from: NodeId) -> Option<OwnedSemaphorePermit> {
        if from.set() != self.me.set() {
            return None;
        }
        let mut semaphores = self
            .permits_by_sender
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        let sender_permits = semaphores
            .entry(from)
            .or_insert_with(|| Arc::new(Semaphore::new(MAX_HELD_PACKETS)));
        Arc::clone(sender_permits).try_acquire_owned().ok()
    }

    /// The cache entry for a job's result. A new entry evicts the oldest if the cache is full.
    fn result_cell(&self, job: &Job) -> ResultCell {
        let mut results = self.results.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(cell) = results.by_job.get(job) {
            return Arc::clone(cell);
        }

        if results.oldest_first.len() == MAX_RESULTS
            && let Some(oldest) = results.oldest_first.pop_front()
        {
            results.by_job.remove(&oldest);
        }
        let job = Arc::new(job.clone());
        results.oldest_first.push_back(Arc::clone(&job));
        Arc::clone(results.by_job.entry(job).or_default())
    }

    async fn execute(&self, job: &Job) -> Option<Execution> {
        let call = Call::of(job)?;
        let module = self.modules.get(call.version).await?;
        self.guests.run(&module, call).await
    }
}
