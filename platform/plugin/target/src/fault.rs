//! Builds the faults that the platform supports, on this host and on a cluster. Most of them hit its members.
//!
//! The platform ends each fault itself, so a fault ends even if the harness is gone. This side chooses the victims, requests the
//! fault, and watches it.

mod action;
mod cluster;
mod control_plane;
mod impact;
mod local;
mod member;
mod pause;
mod victims;

use std::any::Any;
use std::net::SocketAddr;
use std::sync::Arc;

use tally_config::Experiment;
use tally_core::{
    Built, Capabilities, DiskFault, FaultError, Injection, Injector, NetworkFault, PodFault, ProcessFault,
};
use tally_local::DiskOrClockFault;
use tally_model::Observation;
use tally_platform_config::{Clock, Corrupt, MemberSelector, PlatformExperiment as _, layers_in_use};

pub use action::{Action, MessageFault, Signal};
use cluster::{ClusterFault, ClusterMembers, PodAction};
pub(crate) use cluster::{Timers, require_local_nodes};
use control_plane::ControlPlaneFault;
pub use impact::Impact;
pub(crate) use impact::{Answered, HttpTraffic};
use local::{LocalFault, Supervisor};
use member::MemberFault;
pub use victims::{Selection, Victim};

/// Where the platform runs.
pub(crate) enum Site {
    /// On this host, under the supervisor at this address.
    Local(SocketAddr),
    /// On a cluster.
    Cluster(Arc<tally_platform_cluster::Operator>, Timers),
}

/// The parts of a running platform that faults use.
pub(crate) struct PlatformFaults<'a> {
    pub(crate) site: Site,
    pub(crate) gateway: SocketAddr,
    pub(crate) experiment: &'a Experiment,
    /// The platform's observations so far, with wall-clock times.
    pub(crate) observations: Box<dyn Fn() -> Vec<Observation> + Send + Sync + 'a>,
}

impl<'w> PlatformFaults<'w> {
    pub(crate) fn capabilities(self) -> Capabilities<'w> {
        let platform = Arc::new(self);
        Capabilities {
            role_source: None,
            processes: Some(platform.clone()),
            network: Some(platform.clone()),
            disk: Some(platform.clone()),
            pods: Some(platform.clone()),
            commands: None,
            shares_host_cpus: matches!(platform.site, Site::Local(_)),
            role_name_of: Some(MemberSelector::logged_role),
            plugin: Some(platform),
        }
    }

    fn victim_selection(&self, injection: &Injection<'_>) -> Result<Selection, FaultError> {
        Selection::of(
            self.experiment.platform(),
            &layers_in_use(self.experiment),
            injection,
        )
    }

    /// Builds the fault that applies `action` to the selected members; `None` stands for an unsupported action.
    fn member_fault<'a>(&'a self, action: Option<Action>, injection: Injection<'a>) -> Built<'a> {
        let action = action.ok_or_else(|| injection.unsupported())?;
        let victims = self.victim_selection(&injection)?;
        let observations = &*self.observations;
        match (action, &self.site) {
            (Action::Signal(signal), Site::Local(supervisor)) => {
                let supervisor = Supervisor::new(*supervisor, self.gateway)?;
                Ok(Box::new(LocalFault::new(supervisor, signal, victims, injection)))
            }
            (Action::Signal(Signal::Kill), Site::Cluster(..)) => self.pod_fault(PodAction::Kill, injection),
            (Action::Signal(Signal::Pause), Site::Cluster(..)) => self.pod_fault(PodAction::Pause, injection),
            (Action::Signal(Signal::Corrupt), Site::Cluster(..)) => {
                self.pod_fault(PodAction::Corrupt, injection)
            }
            (Action::Messages(fault), Site::Local(supervisor)) => {
                let members = Supervisor::new(*supervisor, self.gateway)?;
                Ok(Box::new(MemberFault::new(
                    members,
                    fault,
                    victims,
                    injection,
                    observations,
                )))
            }
            (Action::Messages(fault), Site::Cluster(operator, _)) => {
                let members = ClusterMembers::new(operator, self.gateway);
                Ok(Box::new(MemberFault::new(
                    members,
                    fault,
                    victims,
                    injection,
                    observations,
                )))
            }
        }
    }

    /// Builds a fault of pods or nodes, which only a cluster supports.
    fn pod_fault<'a>(&'a self, action: PodAction, injection: Injection<'a>) -> Built<'a> {
        let Site::Cluster(operator, timers) = &self.site else {
            return Err(injection.unsupported());
        };
        let victims = self.victim_selection(&injection)?;
        Ok(Box::new(ClusterFault::new(
            operator,
            timers,
            self.gateway,
            action,
            victims,
            injection,
        )))
    }

    /// Builds a fault of the control plane's disk or clock, which only a local platform supports.
    fn control_plane_fault<'a>(&self, fault: DiskOrClockFault, injection: Injection<'a>) -> Built<'a> {
        let Site::Local(supervisor) = self.site else {
            return Err(injection.unsupported());
        };
        let supervisor = Supervisor::new(supervisor, self.gateway)?;
        Ok(Box::new(ControlPlaneFault::new(supervisor, fault, injection)))
    }
}

impl Injector<ProcessFault> for PlatformFaults<'_> {
    fn fault<'a>(&'a self, fault: &ProcessFault, injection: Injection<'a>) -> Built<'a> {
        self.member_fault(Action::process(*fault), injection)
    }
}

impl Injector<NetworkFault> for PlatformFaults<'_> {
    fn fault<'a>(&'a self, fault: &NetworkFault, injection: Injection<'a>) -> Built<'a> {
        self.member_fault(Action::network(fault), injection)
    }
}

impl Injector<PodFault> for PlatformFaults<'_> {
    fn fault<'a>(&'a self, fault: &PodFault, injection: Injection<'a>) -> Built<'a> {
        match fault {
            PodFault::PodDelete => self.pod_fault(PodAction::Delete, injection),
            PodFault::NodeKill => self.pod_fault(PodAction::KillNode, injection),
            PodFault::Evict | PodFault::Rollout => Err(injection.unsupported()),
        }
    }
}

impl Injector<DiskFault> for PlatformFaults<'_> {
    fn fault<'a>(&'a self, fault: &DiskFault, injection: Injection<'a>) -> Built<'a> {
        let fault = match *fault {
            DiskFault::Full => tally_local::DiskFault::Full,
            DiskFault::Slow(delay) => tally_local::DiskFault::Slow(delay),
            DiskFault::Fail => tally_local::DiskFault::Fail,
            DiskFault::Crash(_) | DiskFault::Calls(_) => return Err(injection.unsupported()),
            // The seed decides which writes survive the power loss.
            DiskFault::PowerLoss(cache) => tally_local::DiskFault::PowerLoss {
                cache,
                seed: injection.seed,
            },
        };
        self.control_plane_fault(DiskOrClockFault::Disk(fault), injection)
    }
}

/// The faults that only the platform defines, `clock` and `corrupt`, whose types the harness does not know.
impl Injector<dyn Any> for PlatformFaults<'_> {
    fn fault<'a>(&'a self, fault: &dyn Any, injection: Injection<'a>) -> Built<'a> {
        if let Some(Clock { ahead }) = fault.downcast_ref() {
            return self.control_plane_fault(DiskOrClockFault::Clock(*ahead), injection);
        }
        let role = self.victim_selection(&injection)?.members.role;
        let action = fault
            .downcast_ref()
            .map(|Corrupt { how }| Action::corrupt(*how, role));
        self.member_fault(action, injection)
    }
}
