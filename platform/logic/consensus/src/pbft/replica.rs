//! The replica as a state machine: passes each message to its handler, and knows the epoch and what this member may do in it.
//!
//! Votes are not stored on disk before they are sent. That is safe because a replica that restarts gets a new incarnation and a new
//! key: it joins as a learner and votes only above the checkpoint it was given, so it can contradict none of its earlier votes. If a
//! replica were restarted with its old key, it would have to store each vote before sending it.
//!
//! A set that has lost its quorum is founded again, and its survivors forget their state. They contradict no vote either: each is
//! signed for its epoch, and a replica never returns to an earlier one.

use std::collections::VecDeque;
use std::sync::Arc;

use tally_model::{Deadline, Epoch, Instant, NodeId, SetRecord};

use super::batch::{Batches, Pending};
use super::broken_connections::{BrokenConnections, DISCONNECT_GRACE};
use super::checkpoint::Checkpoints;
use super::epochs::{Epochs, ReplicaStatus};
use super::execution::{Executed, Execution, state_digest};
use super::future_votes::FutureVotes;
use super::log::Log;
use super::quorum::primary;
use super::replies::Replies;
use super::settings::Settings;
use super::status_limiter::StatusLimiter;
use super::status_timer::StatusTimer;
use super::timer::Timer;
use super::view::View;
use super::view_change::ViewChanges;
use crate::abstention::{self, Abstention};
use crate::collect::EarlyMessages;
use crate::digest::Digest;
use crate::membership::{Membership, MembershipError};
use crate::message::Message;
use crate::message::pbft::{Body, PreparedProof};
use crate::mutant::{self, Mutant};
use crate::replica::{MemberIdentity, Outgoing, Refusal, Refusals, SignatureCounts};
use crate::signer::{Macs, Signer};

/// A replica of a `pbft` set. Each part of its state has a type of its own; the handlers of messages are in one file per subprotocol.
#[derive(Debug)]
pub struct Replica {
    pub(super) signer: Signer,
    /// This replica's index in its set.
    pub(super) own_index: u8,
    pub(super) settings: Settings,
    pub(super) epochs: Epochs,
    pub(super) view: View,
    pub(super) log: Log,
    pub(super) batches: Batches,
    /// The requests that were verified and not executed yet.
    pub(super) pending: Pending,
    pub(super) execution: Execution,
    pub(super) replies: Replies,
    pub(super) checkpoints: Checkpoints,
    pub(super) view_changes: ViewChanges,
    /// The view-change timer, which expires if the primary makes no progress.
    pub(super) view_change_timer: Timer,
    pub(super) status_timer: StatusTimer,
    pub(super) status_limiter: StatusLimiter,
    pub(super) future_votes: FutureVotes,
    pub(super) broken_connections: BrokenConnections,
    /// Messages of a later epoch (version of the membership), kept until it begins here.
    pub(super) early_messages: EarlyMessages,
    refused: Refusals,
    pub(super) recently_executed: VecDeque<Executed>,
}

impl Replica {
    /// A replica with the production settings.
    pub fn new(identity: MemberIdentity) -> Self {
        let settings = Settings::of(&identity.config);
        Self::with_settings(identity, settings)
    }

    /// A replica with other settings. All replicas of a set need the same.
    pub fn with_settings(identity: MemberIdentity, settings: Settings) -> Self {
        let me = identity.replica_index();
        Self {
            signer: Signer::new(identity),
            own_index: me,
            settings,
            epochs: Epochs::default(),
            view: View::default(),
            log: Log::new(settings.window),
            batches: Batches::default(),
            pending: Pending::default(),
            execution: Execution::default(),
            replies: Replies::default(),
            checkpoints: Checkpoints::default(),
            view_changes: ViewChanges::default(),
            view_change_timer: Timer::new(&settings),
            status_timer: StatusTimer::default(),
            status_limiter: StatusLimiter::default(),
            future_votes: FutureVotes::default(),
            broken_connections: BrokenConnections::default(),
            early_messages: EarlyMessages::default(),
            refused: Refusals::new(),
            recently_executed: VecDeque::new(),
        }
    }

    /// Its view; during a view change, the next one.
    pub const fn view(&self) -> u32 {
        self.view.number()
    }

    /// Its epoch; none until the control plane announced one.
    pub fn epoch(&self) -> Option<Epoch> {
        self.epochs.current_epoch()
    }

    /// Whether a view change is in progress here.
    pub const fn is_changing_view(&self) -> bool {
        self.view.is_changing()
    }

    /// What it may do in this epoch.
    pub const fn replica_status(&self) -> ReplicaStatus {
        self.epochs.replica_status()
    }

    /// Last executed sequence number.
    pub const fn last_executed(&self) -> u64 {
        self.execution.last_executed
    }

    /// The low watermark: the log accepts the [`Settings::window`] sequence numbers above it.
    pub const fn low_watermark(&self) -> u64 {
        self.log.low_watermark()
    }

    /// Entries of the log, of which there are never more than [`Settings::window`].
    pub fn log_len(&self) -> usize {
        self.log.iter().count()
    }

    /// Digest of the state, as a checkpoint here would have it.
    pub fn state_digest(&self) -> Digest {
        state_digest(self.signer.identity.config.suite, &self.execution.snapshot())
    }

    /// The last executed batches, at most a window of them, oldest first.
    pub fn recently_executed(&self) -> impl DoubleEndedIterator<Item = &Executed> {
        self.recently_executed.iter()
    }

    /// The prepared certificates above the stable checkpoint, for each sequence number that of the highest view.
    pub fn prepared(&self) -> impl Iterator<Item = &PreparedProof> {
        self.log
            .iter()
            .filter_map(|(_, entry)| entry.prepared_proof.as_ref())
    }

    /// MACs generated and verified.
    pub const fn macs(&self) -> Macs {
        self.signer.macs
    }

    pub(super) fn membership(&self) -> Result<Arc<Membership>, Refusal> {
        self.epochs.current_membership().ok_or(Refusal::Unconfigured)
    }

    pub(super) fn is_voter(&self) -> bool {
        self.replica_status() == ReplicaStatus::Voter
    }

    pub(super) fn is_primary(&self, membership: &Membership) -> bool {
        primary(membership, self.view()) == self.own_index
    }

    /// Sends one body to every other replica that is up.
    pub(super) fn broadcast(&self, membership: &Membership, body: Body, out: &mut Vec<Outgoing>) {
        let mut others = membership.other_replicas(self.own_index).map(|(_, to)| to);
        let Some(mut receiver) = others.next() else {
            return;
        };
        // Each receiver but the last gets a clone; the last gets `body` itself.
        for next in others {
            out.push(self.message_to(membership, receiver, body.clone()));
            receiver = next;
        }
        out.push(self.message_to(membership, receiver, body));
    }

    /// Wraps `body` in a message for `to`. Kinds of message that belong to no view carry view 0.
    pub(super) fn message_to(&self, membership: &Membership, to: NodeId, body: Body) -> Outgoing {
        let view = match &body {
            Body::PrePrepare(_)
            | Body::Prepare(_)
            | Body::Commit(_)
            | Body::Reply(_)
            | Body::NewView(_)
            | Body::Status(_) => self.view(),
            Body::ViewChange(change) => change.view,
            Body::Request(_) | Body::Checkpoint(_) | Body::Batches(_) | Body::State(_) => 0,
        };
        Outgoing {
            to,
            message: Message {
                set: membership.set(),
                epoch: membership.epoch(),
                view,
                body: crate::Body::Pbft(Box::new(body)),
            },
        }
    }

    /// Passes a message of the current epoch to its handler. Votes for a view that has not begun here are kept for later.
    pub(super) fn dispatch(
        &mut self,
        now: Instant,
        from: NodeId,
        message: Message,
        out: &mut Vec<Outgoing>,
    ) -> Result<(), Refusal> {
        let membership = self.membership()?;
        if self.replica_status() == ReplicaStatus::Outsider {
            return Err(Refusal::NotAMember);
        }
        let crate::Body::Pbft(body) = message.body else {
            return Err(Refusal::Misdirected);
        };

        let view = message.view;
        if matches!(*body, Body::PrePrepare(_) | Body::Prepare(_) | Body::Commit(_)) {
            if self.view.has_yet_to_enter(view) {
                self.future_votes
                    .push(&membership, &self.settings, from, view, *body)?;
                self.after_event(now, &membership, out);
                return Ok(());
            }
            if view < self.view() {
                return Err(Refusal::OtherView);
            }
        }

        match *body {
            Body::Request(request) => self.on_request(&membership, from, request, out),
            Body::PrePrepare(pre_prepare) => self.on_pre_prepare(&membership, pre_prepare, out),
            Body::Prepare(vote) => self.on_prepare(&membership, vote, out),
            Body::Commit(vote) => self.on_commit(&membership, vote, out),
            Body::Checkpoint(vote) => self.on_checkpoint(&membership, vote),
            Body::ViewChange(change) => self.on_view_change(&membership, from, change, out),
            Body::NewView(new_view) => self.on_new_view(&membership, view, new_view, out),
            Body::Status(status) => self.on_status(now, &membership, view, &status, out),
            Body::Batches(batches) => self.on_batches(&membership, batches, out),
            Body::State(state) => self.on_state(&membership, state, out),
            Body::Reply(_) => Err(Refusal::Misdirected),
        }?;

        self.after_event(now, &membership, out);
        Ok(())
    }

    /// Handles the votes that came for this view before it was entered.
    pub(super) fn replay_future_votes(&mut self, membership: &Membership, out: &mut Vec<Outgoing>) {
        for body in self.future_votes.release(self.view()) {
            let result = match body {
                Body::PrePrepare(pre_prepare) => self.on_pre_prepare(membership, pre_prepare, out),
                Body::Prepare(vote) => self.on_prepare(membership, vote, out),
                Body::Commit(vote) => self.on_commit(membership, vote, out),
                _ => Err(Refusal::Misdirected),
            };
            self.count_refusal(result);
        }
    }

    /// Becomes a replica that knows no epoch. It keeps its keys, its counters and the messages of epochs to come.
    fn forget_history(&mut self) {
        let fresh = Self::with_settings(self.signer.identity.clone(), self.settings);
        let old = std::mem::replace(self, fresh);
        self.signer = old.signer;
        self.refused = old.refused;
        self.early_messages = old.early_messages;
    }

    fn count_refusal(&mut self, result: Result<(), Refusal>) {
        if let Err(refusal) = result {
            *self.refused.entry(refusal).or_default() += 1;
        }
    }
}

impl crate::Replica for Replica {
    fn configure(
        &mut self,
        now: Instant,
        record: &SetRecord,
        out: &mut Vec<Outgoing>,
    ) -> Result<(), MembershipError> {
        if self.signer.identity.node.set() != Some(record.id) {
            return Ok(());
        }
        let next =
            Membership::from_record(record, self.signer.identity.cluster, &self.signer.identity.config)?;
        let current_epoch = self.epochs.current_epoch();
        if next.founding_epoch().is_none()
            || current_epoch.is_some_and(|current_epoch| current_epoch >= next.epoch())
        {
            return Ok(()); // The set is being built, or the epoch is known: within an epoch nobody is replaced.
        }
        let is_founded_again = self
            .membership()
            .is_ok_and(|current| current.founding_epoch() < next.founding_epoch());
        if is_founded_again && !mutant::is(Mutant::KeptHistory) {
            self.forget_history();
        }
        self.on_announcement(now, next, out);
        self.replay_early_messages(now, out);
        Ok(())
    }

    fn handle(&mut self, now: Instant, from: NodeId, message: Message, out: &mut Vec<Outgoing>) {
        self.broken_connections.on_message(now, from);
        let current_epoch = self.epochs.current_epoch();
        let result = if Some(message.set) != self.signer.identity.node.set() {
            Err(Refusal::OtherSet)
        } else if current_epoch.is_none_or(|current_epoch| message.epoch > current_epoch) {
            self.on_future_epoch(now, from, message, out)
        } else if current_epoch.is_some_and(|current_epoch| message.epoch < current_epoch) {
            self.on_past_epoch(&message, out)
        } else {
            self.dispatch(now, from, message, out)
        };
        self.count_refusal(result);
    }

    fn wake(&mut self, now: Instant, out: &mut Vec<Outgoing>) {
        let Ok(membership) = self.membership() else {
            return;
        };
        if self.view_change_timer.has_expired(now) {
            self.view_change_timer.on_timeout();
            self.start_view_change(&membership, self.next_view(&membership), out);
        } else if self
            .broken_connections
            .is_presumed_dead(now, primary(&membership, self.view()))
        {
            self.start_view_change(&membership, self.next_view(&membership), out);
        }
        if self.status_timer.is_due(now) {
            self.send_status(&membership, out);
            self.status_timer.on_status_sent();
        }
        self.after_event(now, &membership, out);
    }

    fn deadline(&self) -> Option<Deadline> {
        let timer = self.view_change_timer.deadline().map(|at| Deadline {
            at,
            reason: "the primary has not made a request executed",
        });
        let status = self.status_timer.deadline().map(|at| Deadline {
            at,
            reason: "something is missing",
        });
        let broken_at = match self.membership() {
            Ok(membership) if self.is_voter() => self
                .broken_connections
                .presumed_dead_at(primary(&membership, self.view())),
            _ => None,
        };
        let broken = broken_at.map(|at| Deadline {
            at,
            reason: "the connection to the primary broke",
        });
        Deadline::earlier(broken, Deadline::earlier(timer, status))
    }

    fn peer_lost(&mut self, now: Instant, peer: NodeId, _out: &mut Vec<Outgoing>) {
        if let NodeId::Replica(set, index) = peer
            && Some(set) == self.signer.identity.node.set()
        {
            self.broken_connections
                .on_disconnect(now, index, DISCONNECT_GRACE);
        }
    }

    fn abstention(&mut self, asked_at: Instant) -> Option<Abstention> {
        let (newest, is_learner) = match self.epochs.newest_announced() {
            Some(announced) => (announced, false),
            None if self.is_voter() => return None,
            None => (self.epochs.current_membership()?, true),
        };
        let statement = abstention::statement(&newest, self.own_index, asked_at, is_learner);
        Some(Abstention {
            is_learner,
            signature: self.signer.sign(&statement),
        })
    }

    fn entered(&self) -> Option<(Epoch, u32)> {
        let epoch = self.epochs.current_epoch()?;
        (self.is_voter() && !self.is_changing_view()).then_some((epoch, self.view()))
    }

    fn effort(&self) -> SignatureCounts {
        self.signer.signature_counts
    }

    fn refused(&self) -> &Refusals {
        &self.refused
    }
}
