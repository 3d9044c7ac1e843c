//! What is broken on purpose: which kind of harm, to whom, when, and for how long.

mod action;
pub(crate) mod clock;
pub(crate) mod command;
pub(crate) mod disk;
mod family;
pub(crate) mod keys;
pub(crate) mod lie;
pub(crate) mod neighbour;
pub(crate) mod network;
pub(crate) mod schedule;
pub(crate) mod ways;

use std::time::Duration;

use serde::{Deserialize, Serialize};
use tally_history::Subject;
use tally_model::{FaultType, NodeId, Operation};

use crate::Service;
use crate::diagnose::Diagnostics;
use crate::keys::Reader;
use crate::keys::{Key, Word, join};
use family::{Family, kinds};

pub use clock::Clock;
pub use command::Command;
pub use disk::Disk;
pub use lie::Lie;
pub use neighbour::{MACHINE, Neighbour};
pub use network::{Network, NetworkFailure, Way};
pub use ways::LOAD;

const ANYWHERE: bool = false;
const CLUSTER_ONLY: bool = true;

const PLATFORM: &[Subject] = &[Subject::Platform];
const PROCESSES: &[Subject] = &[Subject::Platform, Subject::Service];
const PODS: &[Subject] = &[Subject::Platform, Subject::Workload];
const WORKLOAD: &[Subject] = &[Subject::Workload];

// Every kind of fault. A kind with its own keys has a file in `fault/` and a name in the first list. Any other kind is one line:
// its name, the systems that it applies to, and whether it needs a cluster.
kinds! {
    [Lie, Network, Disk, Neighbour, Clock, Command]
    /// The process is killed (SIGKILL). Your program is started again when `for` is over; the platform replaces its members itself.
    Kill = "kill", PROCESSES, ANYWHERE;
    /// The process stands still (SIGSTOP) and goes on at the end: no connection breaks, only waiting tells.
    Pause = "pause", PROCESSES, ANYWHERE;
    /// The process answers wrongly, signed as always, and rightly again at the end.
    Corrupt = "corrupt", PLATFORM, ANYWHERE;
    /// The pod is deleted; needs a cluster.
    PodDelete = "pod-delete", PODS, CLUSTER_ONLY;
    /// The pod of a workload is evicted, as when its machine is drained; a PodDisruptionBudget may forbid it.
    Evict = "evict", WORKLOAD, CLUSTER_ONLY;
    /// All pods of a workload are replaced in turn, as for a new version.
    Rollout = "rollout", WORKLOAD, CLUSTER_ONLY;
    /// The machine that the victim is on is killed, and started again at the end; needs a cluster of kind.
    NodeKill = "node-kill", PODS, CLUSTER_ONLY;
}

/// The name of every kind, and whether it needs a cluster.
pub fn fault_kinds() -> impl Iterator<Item = (&'static str, bool)> {
    KINDS.iter().map(|(name, _)| {
        let subjects = [Subject::Platform, Subject::Service, Subject::Workload];
        let mut plain = subjects
            .into_iter()
            .filter_map(|subject| FaultKind::plain(name, subject));
        let only_workloads =
            !FaultKind::hits(name, Subject::Platform) && !FaultKind::hits(name, Subject::Service);
        (*name, only_workloads || plain.any(|kind| kind.needs_a_cluster()))
    })
}

impl FaultKind {
    /// The victim is cut off from all others, in both directions.
    pub const PARTITION: Self = Self::Network(Network {
        does: NetworkFailure::Partition,
        way: Way::Both,
        from: None,
    });

    /// Whether it hits single pods of a workload, so that `selector` and `min_ready` apply.
    pub const fn chooses_pods(&self) -> bool {
        !matches!(self, Self::Rollout)
    }

    /// Reads `kind` of a fault of `subject` with the keys that belong to it, and refuses those of other kinds.
    pub(crate) fn read(reader: &Reader, subject: Subject, diagnostics: &mut Diagnostics) -> Option<Self> {
        let name = reader.choice("kind", diagnostics)?;
        if !Self::hits(name, subject) {
            let whom = match subject {
                Subject::Platform => "Tally's own platform",
                Subject::Service => "a service of your own",
                Subject::Workload => "a workload on Kubernetes",
            };
            let kinds: Vec<&str> = KINDS
                .iter()
                .map(|(kind, _)| *kind)
                .filter(|kind| Self::hits(kind, subject))
                .collect();
            diagnostics
                .at(
                    &reader.place_of("kind"),
                    "F0210",
                    format!("`{name}` is not supported for {whom}"),
                )
                .label("not for this target")
                .help(format!("it can be hit by `{}`", kinds.join("`, `")));
            return None;
        }
        let others: Vec<&str> = KEYS
            .iter()
            .map(|key| key.name)
            .filter(|key| !Self::takes(name, key))
            .collect();
        let help = format!("it does not belong to `kind = \"{name}\"`: leave it out");
        reader.refuse(&others, &help, diagnostics);
        Self::with_keys(reader, name, subject, diagnostics)
    }
}

impl Service {
    /// Whether its runtime injects faults of this kind.
    pub fn runtime_injects(&self, kind: &FaultKind) -> bool {
        let managed = self.managed.as_ref();
        managed.is_some_and(|managed| managed.runtime.faults().contains(&kind.name()))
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
    /// The kind of fault.
    pub kind: FaultKind,
    /// The role of the victims.
    pub role: FaultType,
    /// How many victims are hit.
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
    /// The programs from which `pick` selects victims; empty if `program` names the only one.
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
    /// The start of each occurrence, counted from the start of a measure phase of length `measure`. Repetitions must end before
    /// the phase does; the first occurrence is always included.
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
