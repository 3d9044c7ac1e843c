//! What is broken on purpose: which kind of harm, to whom, when, and for how long.

pub(crate) mod clock;
pub(crate) mod command;
pub(crate) mod disk;
pub(crate) mod lie;
pub(crate) mod neighbour;
pub(crate) mod network;
pub(crate) mod schedule;
pub(crate) mod ways;

use std::time::Duration;

use serde::{Deserialize, Serialize};
use tally_capture::Subject;
use tally_model::{FaultType, NodeId, Operation};

use crate::section::{Key, Word, join};

pub use clock::Clock;
pub use command::Commands;
pub use disk::Disk;
pub use lie::Lie;
pub use neighbour::{MACHINE, Neighbour};
pub use network::{Breach, Network, Way};
pub use ways::LOAD;

/// Defines [`FaultKind`]. A kind without keys of its own is a line: its name, who can suffer it, whether only on a cluster.
macro_rules! kinds {
    ($($(#[doc = $help:literal])+ $variant:ident = $name:literal, $subjects:expr, $needs_a_cluster:literal;)+) => {
        /// A kind of harm, with what there is to say about it.
        #[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
        #[serde(rename_all = "lowercase")]
        pub enum FaultKind {
            $($(#[doc = $help])+ #[serde(rename = $name)] $variant,)+
            /// A replica lies, but not by wrong results.
            Lie(Lie),
            /// The way to a program of a service is broken.
            Network(Network),
            /// The disk under a program, or under Tally's own platform, fails.
            Disk(Disk),
            /// A clock of Tally's own platform is wrong.
            Clock(Clock),
            /// Others on the same machine need what the victim needs.
            Neighbour(Neighbour),
            /// Commands of the user's own.
            Command(Commands),
        }

        impl FaultKind {
            /// The kinds without keys of their own, each with what it means.
            const PLAIN: &'static [Word] = &[$(($name, concat!($($help),+).trim_ascii_start())),+];

            /// The one of that name that `subject` can suffer.
            pub(crate) fn plain(name: &str, subject: Subject) -> Option<Self> {
                let kinds = [$(($name, $subjects, Self::$variant)),+];
                let found = kinds.into_iter().find(|(known, ..)| *known == name);
                found.filter(|(_, subjects, _)| subjects.contains(&subject)).map(|(.., kind)| kind)
            }

            /// Their names, of those that `subject` can suffer, for people: `kill` and `pause`.
            pub(crate) fn suffered_by(subject: Subject) -> String {
                let kinds = [$(($name, $subjects)),+];
                let own = kinds.into_iter().filter(|(_, subjects)| subjects.contains(&subject));
                let names: Vec<String> = own.map(|(name, _)| format!("`{name}`")).collect();
                match &names[..] {
                    [most @ .., last] if !most.is_empty() => format!("{} and {last}", most.join(", ")),
                    _ => names.concat(),
                }
            }

            /// True for what only a cluster can suffer.
            pub const fn needs_a_cluster(&self) -> bool {
                match self {
                    $(Self::$variant => $needs_a_cluster,)+
                    Self::Lie(_) | Self::Network(_) | Self::Disk(_) | Self::Clock(_) | Self::Neighbour(_) | Self::Command(_) => false,
                }
            }

            /// The name used in files.
            pub const fn name(&self) -> &'static str {
                match self {
                    $(Self::$variant => $name,)+
                    Self::Lie(_) => lie::CORRUPT,
                    Self::Network(network) => network.name(),
                    Self::Disk(disk) => disk.name(),
                    Self::Clock(_) => clock::CLOCK.0,
                    Self::Neighbour(neighbour) => neighbour.name(),
                    Self::Command(_) => command::COMMAND.0,
                }
            }
        }
    };
}

const PLATFORM: &[Subject] = &[Subject::Platform];
const PROCESSES: &[Subject] = &[Subject::Platform, Subject::Service];
const PODS: &[Subject] = &[Subject::Platform, Subject::Workload];
const WORKLOAD: &[Subject] = &[Subject::Workload];

kinds! {
    /// The process is killed (SIGKILL) and started again at the end if the platform has not done so.
    Kill = "kill", PROCESSES, false;
    /// The process stands still (SIGSTOP) and goes on at the end: no connection breaks, only waiting tells.
    Pause = "pause", PROCESSES, false;
    /// The process answers wrongly, signed as always, and rightly again at the end.
    Corrupt = "corrupt", PLATFORM, false;
    /// The pod is deleted; needs a cluster.
    PodDelete = "pod-delete", PODS, true;
    /// The pod of a workload is evicted, as when its machine is drained; a PodDisruptionBudget may forbid it.
    Evict = "evict", WORKLOAD, true;
    /// All pods of a workload are replaced in turn, as for a new version.
    Rollout = "rollout", WORKLOAD, true;
    /// The machine that the victim is on is killed, and started again at the end; needs a cluster of kind.
    NodeKill = "node-kill", PODS, true;
}

/// Every kind, with what it means.
pub(crate) const KINDS: [Word;
    FaultKind::PLAIN.len() + network::KINDS.len() + disk::KINDS.len() + neighbour::KINDS.len() + 2] =
    join(&[
        FaultKind::PLAIN,
        network::KINDS,
        disk::KINDS,
        neighbour::KINDS,
        &[clock::CLOCK, command::COMMAND],
    ]);
/// The name of every kind, and whether only a cluster can suffer it.
pub fn fault_kinds() -> impl Iterator<Item = (&'static str, bool)> {
    KINDS.iter().map(|(name, _)| {
        let subjects = [Subject::Platform, Subject::Service, Subject::Workload];
        let mut plain = subjects
            .into_iter()
            .filter_map(|subject| FaultKind::plain(name, subject));
        (*name, plain.any(|kind| kind.needs_a_cluster()))
    })
}

/// The keys that belong to some kinds.
pub(crate) const KEYS: [Key; lie::KEYS.len()
    + network::KEYS.len()
    + disk::KEYS.len()
    + clock::KEYS.len()
    + neighbour::KEYS.len()
    + command::KEYS.len()] = join(&[
    lie::KEYS,
    network::KEYS,
    disk::KEYS,
    clock::KEYS,
    neighbour::KEYS,
    command::KEYS,
]);

impl FaultKind {
    /// The victim is cut off from all others, in both directions.
    pub const PARTITION: Self = Self::Network(Network {
        does: Breach::Partition,
        way: Way::Both,
        from: None,
    });

    /// True for what only a platform on this machine can suffer, neither one on a cluster nor one in virtual time.
    pub const fn needs_this_machine(&self) -> bool {
        matches!(self, Self::Disk(_) | Self::Clock(_) | Self::Neighbour(_))
    }

    /// True for what slows work down and interrupts none.
    pub(crate) const fn only_delays(&self) -> bool {
        matches!(
            self,
            Self::Disk(Disk::Slow(_)) | Self::Neighbour(Neighbour::Busy(_))
        )
    }

    /// For people: in parentheses what its name does not say, or nothing.
    pub(crate) fn says(&self) -> String {
        let more = match self {
            Self::Lie(lie) => lie.name().to_owned(),
            Self::Network(network) => network.says(),
            Self::Disk(disk) => disk.says(),
            Self::Clock(clock) => clock.says(),
            Self::Neighbour(neighbour) => neighbour.says(),
            Self::Command(commands) => commands.says(),
            _ => String::new(),
        };
        if more.is_empty() {
            more
        } else {
            format!(" ({more})")
        }
    }
}

/// How many of those with the role are hit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Pick {
    /// One, drawn by the seed.
    One,
    /// As many as can fail without harm: at most f replicas of a set, fewer than half of the workers of an operation or of the programs named.
    Minority,
    /// More than half of the programs named or of the replicas of a set, and no more than that.
    Majority,
    /// All of them.
    All,
}

impl Pick {
    /// The name used in files.
    pub const fn name(self) -> &'static str {
        match self {
            Self::One => "one",
            Self::Minority => "minority",
            Self::Majority => "majority",
            Self::All => "all",
        }
    }

    /// How many of `all` programs are hit.
    pub const fn of(self, all: usize) -> usize {
        match self {
            Self::One => 1,
            Self::Minority => all.saturating_sub(1) / 2,
            Self::Majority => all / 2 + 1,
            Self::All => all,
        }
    }
}

/// A fault of an experiment.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fault {
    /// Its name, unique in the file.
    pub name: String,
    /// What is done.
    pub kind: FaultKind,
    /// To whom.
    pub role: FaultType,
    /// To how many.
    pub pick: Pick,
    /// Only at sets of this operation.
    pub operation: Option<Operation>,
    /// The victim, if the file names it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub member: Option<NodeId>,
    /// Only this role of the control plane, where its roles are pods of their own; none for all of them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub part: Option<String>,
    /// A program of a service that is tested, or labels of a workload's pods (its name for any of them); `role` means nothing then.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub program: Option<String>,
    /// Programs of which `pick` hits some; empty where `program` says it all.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub among: Vec<String>,
    /// Start, from the start of the measure phase.
    pub at: Duration,
    /// How long; always given, so that a fault ends even if the harness does not.
    pub length: Duration,
    /// From one beginning to the next, until the measure phase ends; none for a fault that comes once.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub every: Option<Duration>,
    /// The schedule in which it takes turns with other faults.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub schedule: Option<String>,
}

impl Fault {
    /// When it begins, each time, from the start of a measure phase of that length; it is over before the phase is. The first time is
    /// always among them.
    pub fn times(&self, measure: Duration) -> impl Iterator<Item = Duration> + use<> {
        let (first, length, every) = (self.at, self.length, self.every);
        let next = move |at: &Duration| at.checked_add(every?);
        let fits = move |at: &Duration| *at == first || at.saturating_add(length) <= measure;
        std::iter::successors(Some(first), next).take_while(fits)
    }
}

/// The name of a role in files: `worker`, `leader`, `follower`, `control-plane`.
pub const fn role_name(role: FaultType) -> &'static str {
    match role {
        FaultType::Worker => "worker",
        FaultType::Leader => "leader",
        FaultType::Follower => "follower",
        FaultType::ControlPlane => "control-plane",
    }
}
