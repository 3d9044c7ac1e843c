//! Planted bugs: each is a mistake that was made somewhere or that a paper warns of. The simulation's checks must find all of them.
//!
//! Without the feature `mutants` none can be chosen, and the compiler removes them.

macro_rules! mutants {
    ($($(#[$doc:meta])* $name:ident = $text:literal),+ $(,)?) => {
        /// A bug.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Mutant { $($(#[$doc])* $name),+ }

        impl Mutant {
            /// Every bug.
            pub const ALL: &'static [Self] = &[$(Self::$name),+];

            /// The name used in commands and documents.
            pub const fn name(self) -> &'static str {
                match self { $(Self::$name => $text),+ }
            }

            /// The reverse of [`Mutant::name`].
            pub fn from_name(name: &str) -> Option<Self> {
                Self::ALL.iter().copied().find(|mutant| mutant.name() == name)
            }
        }
    };
}

mutants! {
    /// 2f in place of 2f+1.
    SmallQuorum = "small-quorum",
    /// No signature is checked.
    NoSignatures = "no-signatures",
    /// The primary's PRE-PREPARE counts as a PREPARE of a backup.
    PrimaryPrepares = "primary-prepares",
    /// COMMIT is sent without a prepared certificate.
    CommitUnprepared = "commit-unprepared",
    /// f+1 COMMITs are enough to execute.
    DecideEarly = "decide-early",
    /// A new view orders again what was prepared in the lowest view instead of the highest.
    LowestView = "lowest-view",
    /// A member does not join a view change although f+1 others left the view.
    NoJoin = "no-join",
    /// A repeated request is executed again.
    NoDedupe = "no-dedupe",
    /// Replicas answer 1 to every job.
    WrongValue = "wrong-value",
    /// A worker accepts the first reply as the result.
    AnyReply = "any-reply",
    /// "Accepted" before the message is durable.
    AckBeforeDurable = "ack-before-durable",
    /// The request is deleted before its answer is durable.
    DeleteBeforeDurable = "delete-before-durable",
    /// A second answer overwrites the first.
    OverwriteAnswer = "overwrite-answer",
    /// Every submission is a new request, whatever its key.
    IgnoreKey = "ignore-key",
    /// The scheduler does not check certificates.
    TrustWorkers = "trust-workers",
    /// The scheduler takes the answer to another job for the answer to this one.
    OtherJob = "other-job",
    /// No bound on the number of sets.
    NoCap = "no-cap",
    /// A replica is replaced by one with the same incarnation.
    SameIncarnation = "same-incarnation",
    /// Members that do not answer are not noticed.
    IgnoreSilence = "ignore-silence",
    /// Tasks of a worker that is gone are not given to another.
    NoReroute = "no-reroute",
    /// Messages stay in the dead-letter queue, and their clients wait forever.
    DropDeadLetters = "drop-dead-letters",
    /// `direct`: any f+1 results are a quorum, whether they match or not.
    UnmatchedVotes = "unmatched-votes",
    /// `direct`: a result that arrives twice counts twice.
    RepeatedVote = "repeated-vote",
    /// A task that is taken back from a shared pool waits in the layer of its operation, which has no sets.
    WrongPool = "wrong-pool",
    /// A worker answers a task with the result of the one in its first slot.
    WrongSlot = "wrong-slot",
    /// A draining set that has lost a member keeps its tasks, as if it could finish them.
    DrainLostSet = "drain-lost-set",
    /// A member that missed the announcement of an epoch gets it again only when a task times out.
    AnnounceOnce = "announce-once",
    /// A task or a result that was lost on the way is noticed only when the task times out.
    AssignOnce = "assign-once",
    /// A set whose members are up counts as working, even if too few of them can vote.
    IgnoreAbstentions = "ignore-abstentions",
    /// The timeouts follow the time to commit without a cap.
    UncappedTimeout = "uncapped-timeout",
    /// In the fallback of `pbft`, the worker counts as one of the f+1 voters.
    WorkerVotes = "worker-votes",
    /// A restarted replica, which has forgotten its votes, votes again before it has the set's state.
    ForgottenVotes = "forgotten-votes",
    /// The survivors of a lost quorum keep their history when their set is founded again.
    KeptHistory = "kept-history",
}

#[cfg(feature = "mutants")]
mod chosen {
    use std::cell::Cell;

    use super::Mutant;

    thread_local! {
        static CHOSEN: Cell<Option<Mutant>> = const { Cell::new(None) };
    }

    /// Chooses the bug that this thread has from now on.
    pub fn choose(mutant: Option<Mutant>) {
        CHOSEN.set(mutant);
    }

    /// Whether this thread has the bug.
    pub fn is(mutant: Mutant) -> bool {
        CHOSEN.get() == Some(mutant)
    }
}

#[cfg(feature = "mutants")]
pub use chosen::{choose, is};

/// Always false without the feature `mutants`.
#[cfg(not(feature = "mutants"))]
#[inline]
pub const fn is(_: Mutant) -> bool {
    false
}
