//! The timeouts for which a replica is reported as faulty. Unlike a wrong result, they do not prove Byzantine
//! behaviour, because a crash would cause them too.

/// Which message did not come in time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MissedMessage {
    /// The member's vote on a batch that got no quorum.
    Vote,
    /// The member's votes, while the others voted.
    VoteWhileOthersVote,
    /// A quorum under this leader, although other members were replaced.
    Quorum,
    /// The leader's answer to the worker.
    LeaderAnswer,
    /// The member's replies to the worker, while the others replied.
    ReplyWhileOthersReply,
    /// The result that the member owes the scheduler.
    DirectResult,
}

impl MissedMessage {
    pub(crate) const ALL: [Self; 6] = [
        Self::Vote,
        Self::VoteWhileOthersVote,
        Self::Quorum,
        Self::LeaderAnswer,
        Self::ReplyWhileOthersReply,
        Self::DirectResult,
    ];

    /// Its form in packets and stored observations. [`crate::Accusation`] decodes it, so it must not change.
    pub const fn reason(self) -> &'static str {
        match self {
            Self::Vote => "no vote within the quorum timeout",
            Self::VoteWhileOthersVote => "votes of others only, for a quorum timeout",
            Self::Quorum => "no quorum, even after replacing members",
            Self::LeaderAnswer => "no answer within the quorum timeout",
            Self::ReplyWhileOthersReply => "no reply for a quorum timeout while others reply",
            Self::DirectResult => "no result within the quorum timeout",
        }
    }
}
