//! Builds the faults of a service in containers.

use tally_core::{
    Built, Capabilities, Fault, Injection, Injector, NetworkFailure, NetworkFault, PodFault, Primitive,
    ProcessFault,
};
use tally_host::RequestFault;

use super::Containers;
use crate::engine::enters_containers;
use crate::fault::cluster::ClusterFault;
use crate::fault::process::{ContainerFault, Disruption, FaultSubject as _};
use crate::fault::safety::MinReadyGuard;

pub(super) struct Faults<'a> {
    pub(super) containers: &'a Containers<'a>,
    /// The faults that containers have in common with local services.
    pub(super) shared: Capabilities<'a>,
}

impl Faults<'_> {
    /// Wraps `fault` so that it is refused if it would leave fewer than `min_ready` nodes in service.
    fn with_min_ready<'a>(
        &'a self,
        name: &'a str,
        fault: Box<dyn Fault + 'a>,
        is_rolling: bool,
    ) -> Built<'a> {
        Ok(Box::new(MinReadyGuard {
            fault,
            fleet: self.containers.fleet(),
            min_ready: self.containers.min_ready(),
            is_rolling,
            name,
        }))
    }
}

impl Injector<ProcessFault> for Faults<'_> {
    fn fault<'a>(&'a self, fault: &ProcessFault, injection: Injection<'a>) -> Built<'a> {
        let (disruption, is_rolling) = match fault {
            ProcessFault::Kill => (Disruption::Kill, false),
            ProcessFault::Pause => (Disruption::Pause, false),
            ProcessFault::Stop(stop) => (Disruption::Stop(*stop), stop.rolling.is_some()),
            ProcessFault::LimitMemory(_) => return Err(injection.unsupported()),
        };
        self.with_min_ready(
            injection.name,
            Box::new(ContainerFault::new(self.containers, disruption, injection)),
            is_rolling,
        )
    }
}

impl Injector<PodFault> for Faults<'_> {
    fn fault<'a>(&'a self, fault: &PodFault, injection: Injection<'a>) -> Built<'a> {
        let subject = self.containers;
        let built: Box<dyn Fault> = match fault {
            PodFault::PodDelete => Box::new(ContainerFault::new(subject, Disruption::Delete, injection)),
            PodFault::Evict => Box::new(ContainerFault::new(subject, Disruption::Evict, injection)),
            PodFault::NodeKill => Box::new(ClusterFault::new(subject, *fault, injection)?),
            // The workload's own strategy says how many pods stay ready.
            PodFault::Rollout => return Ok(Box::new(ClusterFault::new(subject, *fault, injection)?)),
        };
        self.with_min_ready(injection.name, built, false)
    }
}

impl Injector<NetworkFault> for Faults<'_> {
    fn fault<'a>(&'a self, fault: &NetworkFault, injection: Injection<'a>) -> Built<'a> {
        if fault.is_http() {
            return RequestFault::build(&self.containers.interceptors, fault, injection);
        }

        let primitive = Primitive::Network(fault.clone());
        let built = self.shared.build_primitive(&primitive, injection)?;
        // `min_ready` applies to faults between nodes, except `slow`, whose victims keep serving.
        let is_between_nodes = enters_containers(&primitive, false);
        if is_between_nodes && !matches!(fault.failure, NetworkFailure::Slow { .. }) {
            self.with_min_ready(injection.name, built, false)
        } else {
            Ok(built)
        }
    }
}
