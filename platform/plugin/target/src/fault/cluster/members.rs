//! Reaches members in their pods, through the API server.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use tally_core::FaultError;
use tally_kubernetes_target::PodPort;
use tally_local::{HarmCount, MemberHarm, inject_into_member};
use tally_model::SetRecord;
use tally_platform_cluster::{Operator, PodSummary, WORKERS_NAMESPACE};

use super::super::member::Members;
use super::super::victims::{Victim, current_sets};
use super::process::forward;
use super::successor::has_address;

/// Where a member serves gRPC in its pod (deploy/base/config).
const GRPC_PORT: u16 = 7_000;

/// The members of a platform on a cluster, for faults that they inject themselves.
pub(in crate::fault) struct ClusterMembers<'a> {
    operator: &'a Operator,
    gateway: SocketAddr,
    /// The open tunnels by pod uid.
    tunnels: BTreeMap<String, PodPort>,
}

impl<'a> ClusterMembers<'a> {
    pub(in crate::fault) const fn new(operator: &'a Operator, gateway: SocketAddr) -> Self {
        Self {
            operator,
            gateway,
            tunnels: BTreeMap::new(),
        }
    }
}

impl Members for ClusterMembers<'_> {
    fn sets(&mut self) -> Result<Vec<SetRecord>, FaultError> {
        current_sets(self.gateway)
    }

    fn apply_faults(
        &mut self,
        victim: &Victim,
        faults: Vec<MemberHarm>,
    ) -> Result<Vec<HarmCount>, FaultError> {
        let pods = self.operator.pods();
        // A Deployment's pod is not named after its place in a set, so the address is matched too.
        let is_match = |pod: &&PodSummary| {
            pod.namespace == WORKERS_NAMESPACE
                && (pod.name == victim.pod || has_address(pod, &victim.address))
        };
        let pod = pods.iter().find(is_match).filter(|pod| !pod.gone);
        let pod = pod.ok_or_else(|| FaultError(format!("there is no pod {} any more", victim.pod)))?;
        if !self.tunnels.contains_key(&pod.uid) {
            let tunnel = forward(self.operator.context(), pod, GRPC_PORT)?;
            self.tunnels.insert(pod.uid.clone(), tunnel);
        }
        let address = self
            .tunnels
            .get(&pod.uid)
            .map(|tunnel| tunnel.address.to_string());
        let counts = inject_into_member(&address.unwrap_or_default(), faults);
        if counts.is_err() {
            // A tunnel dies with its pod, so a retry needs a new one.
            self.tunnels.remove(&pod.uid);
        }
        counts.map_err(|reason| FaultError(format!("{}: {reason}", pod.name)))
    }
}
