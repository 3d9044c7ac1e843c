//! Builds the faults of a workload whose pods are interchangeable replicas behind a Service. Each fault chooses its
//! victim among the pods that are ready.

use std::sync::Arc;

use tally_container_target::Replicas;
use tally_core::{
    Built, Fault, FaultError, HoldKind, Injection, Injector, NetworkFault, PodFault, Primitive, ProcessFault,
};
use tally_history::{Effect, PodState};

use crate::cluster::Cluster;
use crate::discovery::takes_pod_out;
use crate::engine::Pods;
use crate::fault::{NodeKill, POD_READY_TIMEOUT, PodLoss, Rollout, choose_victim, selected_uids};

pub(crate) struct Faults<'a, 't> {
    pub(crate) cluster: &'a Arc<Cluster>,
    pub(crate) replicas: &'a Replicas<'t>,
}

impl Faults<'_, '_> {
    fn in_pod<'a>(&'a self, kind: Primitive, injection: Injection<'a>) -> Box<dyn Fault + 'a> {
        Box::new(InPod {
            faults: self,
            kind,
            injection,
            victim: PodState::default(),
            fault: None,
        })
    }
}

impl Injector<PodFault> for Faults<'_, '_> {
    fn fault<'a>(&'a self, fault: &PodFault, injection: Injection<'a>) -> Built<'a> {
        Ok(match fault {
            PodFault::PodDelete | PodFault::Evict => {
                let evicts = matches!(fault, PodFault::Evict);
                Box::new(PodLoss::new(self.cluster, evicts, injection))
            }
            PodFault::Rollout => Box::new(Rollout::new(self.cluster, injection)),
            PodFault::NodeKill => Box::new(NodeKill::new(self.cluster, None, injection)),
        })
    }
}

impl Injector<ProcessFault> for Faults<'_, '_> {
    fn fault<'a>(&'a self, fault: &ProcessFault, injection: Injection<'a>) -> Built<'a> {
        Ok(self.in_pod(Primitive::Process(*fault), injection))
    }
}

impl Injector<NetworkFault> for Faults<'_, '_> {
    fn fault<'a>(&'a self, fault: &NetworkFault, injection: Injection<'a>) -> Built<'a> {
        Ok(self.in_pod(Primitive::Network(fault.clone()), injection))
    }
}

/// A fault that the node agent injects into one pod.
struct InPod<'a, 't> {
    faults: &'a Faults<'a, 't>,
    kind: Primitive,
    injection: Injection<'a>,
    victim: PodState,
    /// The fault that does the work. `set_up` builds it once the victim is chosen.
    fault: Option<Box<dyn Fault + 'a>>,
}

impl<'a> InPod<'a, '_> {
    fn fault(&mut self) -> Result<&mut (dyn Fault + 'a), FaultError> {
        Ok(self.fault.as_deref_mut().ok_or("it has no victim")?)
    }
}

impl Fault for InPod<'_, '_> {
    fn set_up(&mut self) -> Result<String, FaultError> {
        let cluster = self.faults.cluster;
        let selected = selected_uids(cluster, self.injection.selector)?;
        let min_ready = if takes_pod_out(&self.kind) {
            cluster.workload.min_ready
        } else {
            0
        };
        self.victim = cluster.view.with(|state| {
            choose_victim(
                state,
                self.injection.name,
                selected.as_ref(),
                min_ready,
                self.injection.seed,
            )
        })?;

        let engine = Box::new(Pods::only(cluster, &self.victim.uid));
        let port = cluster.roster().port;
        let fault = self
            .faults
            .replicas
            .fault(engine, port, &self.kind, self.injection)?;
        self.fault.insert(fault).set_up()
    }

    fn inject(&mut self) -> Result<(), FaultError> {
        self.fault()?.inject()
    }

    fn confirm_effect(&mut self) -> Result<Effect, FaultError> {
        self.fault()?.confirm_effect()
    }

    fn recover(&mut self) -> Result<(), FaultError> {
        self.fault()?.recover()
    }

    fn confirm_recovery(&mut self) -> Result<Effect, FaultError> {
        let recovery = self.fault()?.confirm_recovery();
        let PodState { uid, name, .. } = &self.victim;
        // `sandbox` holds the pod's uid, and is empty for a pod that no longer exists.
        let is_pod_gone = self.faults.cluster.roster().pod(uid).sandbox.is_empty();
        if is_pod_gone {
            return Ok(self.injection.recovery(format!("pod {name} is gone")));
        }
        if matches!(self.kind, Primitive::Process(_)) {
            return recovery;
        }

        // A network fault may also have failed the pod's readiness probes, so wait until it is ready again.
        let evidence = recovery?.evidence;
        let seen = self
            .faults
            .cluster
            .view
            .wait(POD_READY_TIMEOUT, |state| match state.pods.get(uid) {
                Some(pod) => pod.ready.then_some("ready"),
                None => Some("gone"),
            });
        let pod_status =
            seen.ok_or_else(|| FaultError(format!("pod {name} was not ready within {POD_READY_TIMEOUT:?}")))?;
        Ok(self
            .injection
            .recovery(format!("{evidence}, and pod {name} is {pod_status}")))
    }

    fn clean_up(&mut self) -> Result<(), FaultError> {
        self.faults
            .cluster
            .view
            .with(|state| state.holds.release_all(self.injection.name, HoldKind::Claim));
        self.fault.as_mut().map_or(Ok(()), |fault| fault.clean_up())
    }
}
