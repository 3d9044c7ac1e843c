//! The registry of targets: what each kind can do. Validation, `--dry-run`, `tally doctor` and docs/reference/targets.md follow from it.
//!
//! Other code asks whether a target has a capability or a [`Feature`], and never which target it is.

use tally_core::Capability::{
    self, Commands, Connections, Disk, Host, Machines, Memory, Partition, Pods, Processes, Removal, Requests,
    Shutdown, Steps, Traffic,
};
use tally_history::Subject;

use crate::diagnose::quoted;

/// What a target offers besides faults.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Feature {
    /// It has nodes, with roles and setup steps.
    Nodes,
    /// Network faults reach the links between its nodes, and not only those of the clients.
    PeerLinks,
    /// Network faults can name any port of a node by its number.
    AnyPort,
    /// Clients see exactly which requests a node drops while it shuts down.
    InFlight,
    /// Every trial starts it afresh.
    FreshStart,
    /// `tally hunt` can run it over and over.
    Hunt,
    /// Tally observes how it scales.
    Scaling,
}

impl Feature {
    /// All features, each with its name in the manual.
    pub const ALL: &[(Self, &str)] = &[
        (Self::Nodes, "`roles`, `follow` and `setup`"),
        (Self::PeerLinks, "network faults between nodes"),
        (Self::AnyPort, "network faults on undeclared `ports`"),
        (Self::InFlight, "`dropped_in_flight`"),
        (Self::FreshStart, "a fresh start for each trial"),
        (Self::Hunt, "`tally hunt`"),
        (Self::Scaling, "metrics of autoscaling"),
    ];
}

/// What runs a target.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Environment {
    /// Something that Tally knows nothing of.
    Unknown,
    /// Tally itself, on this host.
    Host,
    /// Docker, on this host.
    Docker,
    /// A Kubernetes cluster.
    Kubernetes,
}

#[derive(Debug, PartialEq, Eq)]
pub struct TargetKind {
    /// The key of `[target]` that chooses it.
    pub key: &'static str,
    /// What messages call it.
    pub noun: &'static str,
    /// What runs it.
    pub environment: Environment,
    /// What faults can do to it.
    pub capabilities: &'static [Capability],
    /// What else it offers.
    pub features: &'static [Feature],
}

impl TargetKind {
    /// A service or the nodes of a cluster that already run.
    pub const URL: Self = Self {
        key: "url",
        noun: "a service at a URL",
        environment: Environment::Unknown,
        capabilities: &[Traffic, Partition, Connections, Host, Commands, Steps],
        features: &[Feature::Nodes, Feature::Hunt],
    };
    /// `command` and `[[program]]`.
    pub const PROGRAMS: Self = Self {
        key: "program",
        noun: "a service that Tally starts",
        environment: Environment::Host,
        capabilities: &[
            Processes,
            Removal,
            Shutdown,
            Memory,
            Traffic,
            Partition,
            Connections,
            Requests,
            Disk,
            Host,
            Commands,
            Steps,
        ],
        features: &[
            Feature::Nodes,
            Feature::PeerLinks,
            Feature::InFlight,
            Feature::FreshStart,
            Feature::Hunt,
        ],
    };
    /// One running container.
    pub const CONTAINER: Self = Self {
        key: "container",
        noun: "a Docker container",
        environment: Environment::Docker,
        capabilities: Self::PROJECT.capabilities,
        features: &[Feature::Nodes, Feature::Hunt],
    };
    /// A Compose file, which is started for each trial.
    pub const COMPOSE: Self = Self {
        key: "compose",
        noun: "a Compose file",
        environment: Environment::Docker,
        capabilities: &[
            Processes,
            Removal,
            Shutdown,
            Traffic,
            Partition,
            Connections,
            Requests,
            Host,
            Commands,
            Steps,
        ],
        features: &[
            Feature::Nodes,
            Feature::PeerLinks,
            Feature::AnyPort,
            Feature::FreshStart,
            Feature::Hunt,
        ],
    };
    /// A Compose project that already runs.
    pub const PROJECT: Self = Self {
        key: "project",
        noun: "a running Compose project",
        environment: Environment::Docker,
        capabilities: &[
            Processes,
            Shutdown,
            Traffic,
            Partition,
            Connections,
            Host,
            Commands,
            Steps,
        ],
        features: &[
            Feature::Nodes,
            Feature::PeerLinks,
            Feature::AnyPort,
            Feature::Hunt,
        ],
    };
    /// A fixed number of pods, each of them a node.
    pub const PODS: Self = Self {
        key: "pods",
        noun: "a cluster of pods",
        environment: Environment::Kubernetes,
        capabilities: &[
            Processes,
            Shutdown,
            Pods,
            Machines,
            Capability::Workload,
            Traffic,
            Partition,
            Connections,
            Commands,
            Steps,
        ],
        features: Self::PROJECT.features,
    };
    /// The pods of a workload.
    pub const WORKLOAD: Self = Self {
        key: "workload",
        noun: "a workload on Kubernetes",
        environment: Environment::Kubernetes,
        capabilities: &[
            Processes,
            Shutdown,
            Pods,
            Machines,
            Capability::Workload,
            Traffic,
            Partition,
            Connections,
            Commands,
        ],
        features: &[Feature::PeerLinks, Feature::Scaling],
    };
    /// All kinds, in the order of the manual.
    pub const ALL: &[Self] = &[
        Self::URL,
        Self::PROGRAMS,
        Self::CONTAINER,
        Self::COMPOSE,
        Self::PROJECT,
        Self::WORKLOAD,
        Self::PODS,
    ];

    /// Whether it offers `feature`.
    pub fn has(&self, feature: Feature) -> bool {
        self.features.contains(&feature)
    }

    /// The keys that choose one of the kinds for which `predicate` holds, as a message lists them.
    pub fn keys_where(predicate: impl Fn(&Self) -> bool) -> String {
        quoted(
            Self::ALL
                .iter()
                .filter(|kind| predicate(kind))
                .map(|kind| kind.key),
            " or ",
        )
    }

    /// Which metrics it has.
    pub(crate) fn subject(&self) -> Subject {
        if self.has(Feature::Scaling) {
            Subject::Workload
        } else {
            Subject::Service
        }
    }
}
