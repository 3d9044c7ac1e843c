//! The interface of a replica, whatever protocol it runs.

use std::collections::BTreeMap;

use tally_model::{Deadline, Epoch, Instant, NodeId, PlatformConfig, SetRecord};

use crate::abstention::Abstention;
use crate::authenticator::Keys;
use crate::membership::MembershipError;
use crate::message::Message;
use crate::statement::ClusterId;

/// A member's identity, keys and configuration.
#[derive(Clone, Debug)]
pub struct MemberIdentity {
    /// The cluster it belongs to.
    pub cluster: ClusterId,
    /// Which member it is.
    pub node: NodeId,
    /// Distinguishes it from the members that it replaced.
    pub incarnation: u32,
    pub keys: Keys,
    /// The platform's configuration.
    pub config: PlatformConfig,
}

impl MemberIdentity {
    /// Its index among the replicas of its set; `u8::MAX`, which no replica has, for any other member.
    pub(crate) const fn replica_index(&self) -> u8 {
        match self.node {
            NodeId::Replica(_, index) => index,
            NodeId::Control | NodeId::Worker(_) => u8::MAX,
        }
    }
}

/// A message and where it goes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Outgoing {
    /// The receiver.
    pub to: NodeId,
    pub message: Message,
}

/// Counters of signature operations.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SignatureCounts {
    /// Signatures made.
    pub signed: u64,
    /// Signatures checked.
    pub verified: u64,
}

/// Why a message was dropped.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Refusal {
    /// This member knows no membership that it is part of.
    Unconfigured,
    /// It belongs to another set.
    OtherSet,
    /// It belongs to an earlier epoch, or to a later one while the buffer for those is full.
    OtherEpoch,
    /// It belongs to another view.
    OtherView,
    /// This role does not handle its kind.
    Misdirected,
    /// An index or size beyond its bound.
    OutOfBounds,
    /// A job of an operation that the set does not take.
    OtherOperation,
    /// From or about a non-member.
    NotAMember,
    /// An invalid signature.
    Signature,
    /// Superseded by a message that its sender has already sent, such as a later request.
    Stale,
    /// Contradicts what was signed before under the same number.
    Conflict,
    /// A second, different vote of one member on one batch.
    DoubleVote,
    /// About a batch that is unknown here or was dropped.
    UnknownSequence,
    /// Outcomes that do not fit the signed root.
    Outcomes,
    /// An invalid certificate.
    Certificate,
}

/// How many messages were dropped, by reason.
pub type Refusals = BTreeMap<Refusal, u64>;

/// One replica of a set, as a state machine: `now` is an argument, and messages to send are appended to `out`.
pub trait Replica: std::fmt::Debug + Send {
    /// Applies a set record. A higher epoch ends the current one; older records are ignored.
    ///
    /// # Errors
    /// [`MembershipError`] if the record describes no membership; the member then stays in the epoch it was in.
    fn configure(
        &mut self,
        now: Instant,
        record: &SetRecord,
        out: &mut Vec<Outgoing>,
    ) -> Result<(), MembershipError>;
    /// Handles one message. `from` comes from the transport; only signatures are trusted.
    fn handle(&mut self, now: Instant, from: NodeId, message: Message, out: &mut Vec<Outgoing>);
    /// Called at or after the deadline.
    fn wake(&mut self, now: Instant, out: &mut Vec<Outgoing>);
    /// The transport reports that the connection to `peer` broke. This is a hint, not a proof, so it may only shorten
    /// waiting.
    fn peer_lost(&mut self, now: Instant, peer: NodeId, out: &mut Vec<Outgoing>) {
        let _ = (now, peer, out);
    }
    /// Makes it answer wrongly from now on, or correctly again. Has no effect unless `PlatformConfig::corruptible` is set.
    fn corrupt(&mut self, corrupted: bool) {
        let _ = corrupted;
    }
    /// Its epoch and view; none during a view change, and in protocols without views.
    fn entered(&self) -> Option<(Epoch, u32)> {
        None
    }
    /// Its answer to the control plane's query of `asked_at`, if it cannot vote in the newest epoch that it knows. Without
    /// shared state, every member can.
    fn abstention(&mut self, asked_at: Instant) -> Option<Abstention> {
        let _ = asked_at;
        None
    }
    /// When [`Replica::wake`] is next due.
    fn deadline(&self) -> Option<Deadline>;
    /// The signatures made and verified so far.
    fn effort(&self) -> SignatureCounts;
    /// Messages dropped so far.
    fn refused(&self) -> &Refusals;
}
