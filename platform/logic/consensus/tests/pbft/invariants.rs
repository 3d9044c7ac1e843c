//! What must hold after every step of every correct replica, beyond `tally_consensus::invariants`: mostly rules on a replica's
//! state, which its messages do not show.
//!
//! Sections are those of Castro and Liskov, OSDI'99.

use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;

use tally_consensus::invariants::{self, Invariant, Process, Sent};
use tally_consensus::pbft::{Body, ClientId, Replica, ReplicaStatus, Settings};
use tally_consensus::{ClientEvent, Digest, Message, Outgoing, Verifier};
use tally_model::{Epoch, NodeId, PlatformConfig, SetRecord};

use crate::fixtures::{CLUSTER, SET, WORKER, answer, node};
use crate::world::Instance;

type Checked = Result<(), Box<dyn Error>>;

fn ensure(holds: bool, violation: impl FnOnce() -> String) -> Checked {
    if holds { Ok(()) } else { Err(violation().into()) }
}

/// Whether `value` is the first for its key, or equal to the first.
fn agrees<K: Ord, V: Clone + PartialEq>(known: &mut BTreeMap<K, V>, key: K, value: V) -> bool {
    *known.entry(key).or_insert_with(|| value.clone()) == value
}

fn pbft_body(message: &Message) -> Option<&Body> {
    match &message.body {
        tally_consensus::Body::Pbft(body) => Some(body),
        _ => None,
    }
}

pub struct Invariants {
    on_messages: Vec<Box<dyn Invariant>>,
    /// By the number of the instance.
    pasts: BTreeMap<usize, Past>,
    processes: u32,
    /// The batch and the history at each sequence number.
    executed: BTreeMap<u64, (Digest, Digest)>,
    states: BTreeMap<u64, Digest>,
    prepared: BTreeMap<(Epoch, u32, u64), Digest>,
    requested: BTreeSet<(ClientId, u64)>,
    /// The timestamp that was executed for each client at each sequence number.
    timestamps: BTreeMap<ClientId, BTreeMap<u64, u64>>,
    answered: BTreeSet<u128>,
    verifier: Verifier,
    votes: u8,
    replicas: u32,
    window: u64,
}

/// What one incarnation of an instance has done so far.
#[derive(Default)]
struct Past {
    process: u32,
    executed: Option<u64>,
    low_watermark: u64,
    /// Its epoch and view.
    view: (u32, u32),
    /// The latest epoch and view that it has asked for, and so left all before.
    asked_for: (u32, u32),
    /// The signature of its PRE-PREPARE for each epoch, view and sequence number, and without one that of its VIEW-CHANGE.
    signatures: BTreeMap<((u32, u32), Option<u64>), Vec<u8>>,
    is_learner: bool,
    /// The checkpoint after which it may vote.
    joined_at: u64,
}

impl Invariants {
    pub fn all(config: &PlatformConfig, settings: Settings, record: &SetRecord) -> Self {
        let mut all = Self {
            on_messages: invariants::all(config),
            pasts: BTreeMap::new(),
            processes: 0,
            executed: BTreeMap::new(),
            states: BTreeMap::new(),
            prepared: BTreeMap::new(),
            requested: BTreeSet::new(),
            timestamps: BTreeMap::new(),
            answered: BTreeSet::new(),
            verifier: Verifier::new(CLUSTER, config.clone()),
            votes: config.max_faulty() + 1,
            replicas: record.replicas.len() as u32,
            window: settings.window,
        };
        all.learn(record);
        all
    }

    /// A set record is announced.
    pub fn learn(&mut self, record: &SetRecord) {
        self.verifier.learn(record).unwrap();
    }

    /// Instance `number` is a new incarnation from now on.
    pub fn replaced(&mut self, number: usize) {
        if let Some(past) = self.pasts.remove(&number) {
            for invariant in &mut self.on_messages {
                invariant.on_process_gone(Process(past.process));
            }
        }
    }

    /// Instance `number` took a step, and sends `out`.
    pub fn step(&mut self, number: usize, instance: &Instance, out: &[Outgoing]) -> Checked {
        if !instance.correct {
            return Ok(());
        }
        let mut past = self.pasts.remove(&number).unwrap_or_else(|| {
            self.processes += 1;
            Past {
                process: self.processes,
                ..Past::default()
            }
        });
        let replica = &instance.replica;
        self.check_log(replica)?;
        self.check_requests(replica)?;
        if past.executed != Some(replica.last_executed()) {
            self.check_state(replica)?;
        }
        past.advance(replica)?;
        let is_primary = replica.view() % self.replicas == u32::from(instance.index);
        for Outgoing { message, .. } in out {
            self.on_send(Some(Process(past.process)), node(instance.index), message)?;
            past.check_view(message)?;
            past.check_right_to_vote(message, is_primary)?;
        }
        self.pasts.insert(number, past);
        Ok(())
    }

    /// Section 4.1: the client accepts the right answer, once, with a certificate that convinces a third party.
    pub fn on_client_event(&mut self, event: &ClientEvent) -> Checked {
        match event {
            ClientEvent::Send(Outgoing { message, .. }) => {
                if let Some(Body::Request(request)) = pbft_body(message) {
                    let (incarnation, slot) = (request.incarnation, request.slot);
                    self.requested
                        .insert((ClientId { incarnation, slot }, request.timestamp));
                }
                self.on_send(None, WORKER, message)
            }
            ClientEvent::Certified {
                job,
                outcome,
                certificate,
                ..
            } => {
                let number = job.task.request.0;
                ensure(*outcome == answer(number), || {
                    format!("request {number} was answered {outcome}")
                })?;
                ensure(self.answered.insert(number), || {
                    format!("request {number} was answered twice")
                })?;
                let verified = self.verifier.verify(SET, job, outcome, certificate);
                let votes = verified
                    .map_err(|error| format!("request {number}: {error}"))?
                    .votes;
                ensure(votes == self.votes, || format!("a certificate of {votes} votes"))
            }
            _ => Ok(()),
        }
    }

    fn on_send(&mut self, process: Option<Process>, from: NodeId, message: &Message) -> Checked {
        for invariant in &mut self.on_messages {
            invariant.on_send(&Sent {
                process,
                from,
                message,
            })?;
        }
        Ok(())
    }

    /// Section 4.2: all prepare one batch for a view and a sequence number, and execute one for it in any views and epochs. The log
    /// never holds more than a window.
    fn check_log(&mut self, replica: &Replica) -> Checked {
        for proof in replica.prepared() {
            let key = (proof.epoch, proof.view, proof.sequence);
            ensure(agrees(&mut self.prepared, key, proof.digest), || {
                format!("two prepared certificates for {key:?}")
            })?;
        }
        for done in replica.recently_executed() {
            ensure(
                agrees(&mut self.executed, done.sequence, (done.digest, done.history)),
                || format!("two batches were executed at {}", done.sequence),
            )?;
        }
        let held = replica.log_len() as u64;
        ensure(held <= self.window, || format!("the log holds {held} entries"))
    }

    /// Section 4.2: only requests of the client are executed, each once and in the order of their timestamps.
    fn check_requests(&mut self, replica: &Replica) -> Checked {
        for done in replica.recently_executed() {
            for request @ (client, timestamp) in &done.requests {
                ensure(self.requested.contains(request), || {
                    format!("executed {request:?}, which nobody asked for")
                })?;
                let timestamps = self.timestamps.entry(*client).or_default();
                timestamps.insert(done.sequence, *timestamp);
                let before = timestamps.range(..done.sequence).next_back();
                ensure(before.is_none_or(|(_, earlier)| earlier < timestamp), || {
                    format!("{request:?} was executed again, or after a later one")
                })?;
            }
        }
        Ok(())
    }

    /// What is executed has no gaps, and all have the same state at one sequence number.
    fn check_state(&mut self, replica: &Replica) -> Checked {
        let sequences: Vec<u64> = replica.recently_executed().map(|done| done.sequence).collect();
        ensure(
            sequences.array_windows().all(|[one, next]| one + 1 == *next),
            || format!("a gap in {sequences:?}"),
        )?;
        let executed = replica.last_executed();
        ensure(agrees(&mut self.states, executed, replica.state_digest()), || {
            format!("another state at {executed}")
        })
    }
}

impl Past {
    /// What is executed, the low watermark and the view never go back.
    fn advance(&mut self, replica: &Replica) -> Checked {
        let (executed, low_watermark) = (Some(replica.last_executed()), replica.low_watermark());
        let view = replica
            .epoch()
            .map_or(self.view, |epoch| (epoch.0, replica.view()));
        ensure(executed >= self.executed, || format!("went back to {executed:?}"))?;
        ensure(low_watermark >= self.low_watermark, || {
            "lowered its watermark".to_owned()
        })?;
        ensure(view >= self.view, || {
            format!("went from {:?} to {view:?}", self.view)
        })?;
        (self.executed, self.low_watermark, self.view) = (executed, low_watermark, view);

        let is_learner = replica.replica_status() == ReplicaStatus::Learner;
        if self.is_learner && !is_learner {
            self.joined_at = low_watermark;
        }
        self.is_learner = is_learner;
        Ok(())
    }

    /// Section 4.4: it sends nothing in a view that it has left, and in each view one VIEW-CHANGE and one PRE-PREPARE for a sequence
    /// number. Forwarded or its own, a PRE-PREPARE is identified by its signature, which covers the digest.
    fn check_view(&mut self, message: &Message) -> Checked {
        let view = (message.epoch.0, message.view);
        let signed = match pbft_body(message) {
            Some(Body::ViewChange(change)) => {
                self.asked_for = self.asked_for.max(view);
                Some((None, change.signature.to_vec()))
            }
            Some(Body::PrePrepare(order)) => Some((Some(order.sequence), order.signature.to_vec())),
            Some(Body::Prepare(_) | Body::Commit(_)) => None,
            _ => return Ok(()),
        };
        let is_view_change = matches!(signed, Some((None, _)));
        ensure(is_view_change || view >= self.asked_for, || {
            format!("votes in {view:?}, which it has left")
        })?;
        let is_consistent = signed
            .is_none_or(|(sequence, signature)| agrees(&mut self.signatures, (view, sequence), signature));
        ensure(is_consistent, || format!("equivocates in {view:?}"))
    }

    /// A new member does not vote before it has a certified state, nor on sequence numbers up to that checkpoint.
    fn check_right_to_vote(&self, message: &Message, is_primary: bool) -> Checked {
        let sequence = match pbft_body(message) {
            Some(Body::PrePrepare(order)) if is_primary => order.sequence,
            Some(Body::Prepare(vote)) => vote.sequence,
            Some(Body::Commit(vote)) => vote.sequence,
            Some(Body::ViewChange(_)) => u64::MAX,
            _ => return Ok(()),
        };
        ensure(!self.is_learner && sequence > self.joined_at, || {
            format!("votes at {sequence}, before {}", self.joined_at)
        })
    }
}
