//! A replica's signed statement that it knows an epoch but cannot vote in it.
//!
//! The control plane rebuilds a set on f+1 of these. They are signed, and name the query that they answer, so that f liars
//! can neither speak for a correct replica nor repeat what it said earlier.

use tally_model::{Instant, NodeId};

use crate::Signature;
use crate::membership::Membership;
use crate::statement::{Kind, Statement};

/// Why a replica of `pbft` cannot vote in the newest epoch that it knows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Abstention {
    /// True if it has joined that epoch without the set's state; false if it is still a voter of an earlier epoch.
    pub is_learner: bool,
    /// Covers set, epoch, sender, `is_learner` and the time of the query.
    pub signature: Signature,
}

/// The bytes that the replica `member` signs.
pub(crate) fn statement(
    membership: &Membership,
    member: u8,
    asked_at: Instant,
    is_learner: bool,
) -> Statement {
    let sender = NodeId::Replica(membership.set(), member);
    membership.scope.statement(
        Kind::Abstention,
        asked_at.as_nanos(),
        sender,
        &[u8::from(is_learner)],
    )
}
