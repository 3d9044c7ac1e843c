//! The primitives, which are the arguments of the capabilities.

pub(crate) mod links;

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tally_request::Template;

use self::links::LinkFilter;

/// A basic fault. A target prepares for those of a plan before it starts: with proxies, FUSE disks or permissions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Primitive {
    /// A fault of processes.
    Process(ProcessFault),
    /// A fault of the network.
    Network(NetworkFault),
    /// A fault of a disk.
    Disk(DiskFault),
    /// A fault of Kubernetes pods.
    Pod(PodFault),
    /// Made of the user's commands.
    Command(CommandFault),
}

/// A fault of the victims' processes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProcessFault {
    /// SIGKILL, and a restart or a replacement.
    Kill,
    /// SIGSTOP, and SIGCONT at the end.
    Pause,
    /// A victim that uses more than this many bytes of memory is killed.
    LimitMemory(u64),
    /// A graceful shutdown, and a restart.
    Stop(Stop),
}

/// A graceful shutdown.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stop {
    /// What asks a victim to shut down.
    pub signal: StopSignal,
    /// Whether a container's own stop signal takes precedence, with `signal` as the fallback.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub prefers_own_signal: bool,
    /// How long it may take; then it gets SIGKILL.
    pub grace: Duration,
    /// Victims are restarted in turn, each this long after the one before is ready. None stops all at once.
    pub rolling: Option<Duration>,
}

/// The signals that servers shut down on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum StopSignal {
    /// SIGTERM.
    Term,
    /// SIGINT.
    Int,
    /// SIGQUIT.
    Quit,
}

impl StopSignal {
    /// The signal's name, such as `SIGTERM`.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Term => "SIGTERM",
            Self::Int => "SIGINT",
            Self::Quit => "SIGQUIT",
        }
    }
}

/// A fault of the victims' network.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NetworkFault {
    /// What happens to the traffic.
    #[serde(rename = "does")]
    pub failure: NetworkFailure,
    /// Which traffic is affected.
    #[serde(default, rename = "way")]
    pub direction: Direction,
    /// Only connections that this program opens.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from: Option<String>,
    /// Which links are affected.
    #[serde(default, skip_serializing_if = "LinkFilter::is_none")]
    pub links: LinkFilter,
}

/// What a network fault does to traffic.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum NetworkFailure {
    /// Traffic is delayed.
    Slow {
        /// How much longer a round trip takes.
        delay: Duration,
        /// The largest deviation from `delay`.
        jitter: Duration,
        /// Bytes per second.
        bandwidth: Option<u64>,
        /// Lost packets or messages per million.
        loss: u32,
        /// Duplicated messages per million.
        #[serde(default, skip_serializing_if = "is_zero")]
        duplicate: u32,
        /// Reordered messages per million.
        #[serde(default, skip_serializing_if = "is_zero")]
        reorder: u32,
    },
    /// Nothing arrives until the fault ends.
    #[serde(rename = "silence")]
    Blackhole,
    /// Like `Blackhole`, and the victims' own connections to others are cut too.
    Partition,
    /// Connections are refused, as if nothing were listening.
    Refuse,
    /// Connections are reset.
    Reset,
    /// Connections are closed only on the victims' side.
    HalfOpen,
    /// Some HTTP requests to the victims fail or are late.
    Http(HttpFault),
}

/// Which HTTP requests are affected, and how.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HttpFault {
    /// The status that they get, instead of reaching the victim.
    pub status: Option<u16>,
    /// How long they are held first.
    pub delay: Duration,
    /// Affected requests per million of those that match.
    pub share: u32,
    /// The HTTP methods that match, in upper case; empty for all.
    pub methods: Vec<String>,
    /// Their path without the query, in which `*` stands for any text; none for all.
    pub path: Option<String>,
}

const fn is_zero(share: &u32) -> bool {
    *share == 0
}

/// The direction of the affected traffic.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Direction {
    #[default]
    #[serde(rename = "both")]
    Both,
    /// Traffic to the victim.
    #[serde(rename = "there")]
    Upstream,
    /// Traffic from the victim.
    #[serde(rename = "back")]
    Downstream,
}

impl NetworkFault {
    /// Cuts the victims off from everybody else.
    pub const PARTITION: Self = Self {
        failure: NetworkFailure::Partition,
        direction: Direction::Both,
        from: None,
        links: LinkFilter::NONE,
    };

    /// Whether it acts on HTTP requests, and not on bytes or packets.
    pub const fn is_http(&self) -> bool {
        matches!(self.failure, NetworkFailure::Http(_))
    }
}

/// A fault of the victims' disk.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum DiskFault {
    /// No write succeeds.
    Full,
    /// Every sync is delayed by this long.
    Slow(Duration),
    /// No sync succeeds.
    Fail,
    /// Unsynced data is lost, and so is data synced within this time before the power loss.
    PowerLoss(Duration),
    /// A power loss with a crash state or a trigger.
    Crash(crate::crash::PowerLoss),
    /// Only certain calls fail.
    Calls(crate::crash::CallError),
}

/// A fault that Kubernetes carries out.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum PodFault {
    /// The pod is deleted.
    PodDelete,
    /// The pod is evicted.
    Evict,
    /// All pods are replaced in turn.
    Rollout,
    /// The pod's node is killed.
    NodeKill,
}

/// The commands of a user-defined fault, each a program and its arguments.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CommandFault {
    /// Injects the fault.
    #[serde(rename = "do")]
    pub begin: Vec<Template>,
    /// Ends the fault; may be empty.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub undo: Vec<Template>,
    /// Confirms the fault's effect; may be empty.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub proof: Vec<Template>,
    /// Overrides by node name, for the nodes whose own values result in different commands.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub by_node: BTreeMap<String, Self>,
}
