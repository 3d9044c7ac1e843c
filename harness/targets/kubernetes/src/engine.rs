//! Implements the `Engine` of `tally-container-target` for pods. That crate connects to containers and injects process
//! and network faults through a node agent. The `sandbox` of an `Instance` is its pod's uid.

use std::net::{IpAddr, SocketAddr};
use std::process::{Command, Output};
use std::sync::Arc;
use std::time::Duration;

use tally_container_target::{Engine, EngineError, Instance};
use tally_core::{Built, Context, Injection, PodFault};
use tally_trial::AgentHosts;

use crate::agents::NodeAgents;
use crate::cluster::Cluster;
use crate::fault::{NodeKill, Rollout};

#[derive(Debug)]
pub(crate) struct Pods {
    cluster: Arc<Cluster>,
    /// If set, the pod with this uid is the only node. Otherwise the nodes are those that `pods` in `[target]` declares.
    only_uid: Option<String>,
    /// The address of a balancer that takes the load instead of the pods.
    pub(crate) balancer: Option<SocketAddr>,
    /// The addresses behind the API server's Service.
    pub(crate) api_servers: Vec<IpAddr>,
}

impl Pods {
    pub(crate) fn of(cluster: &Arc<Cluster>) -> Self {
        Self {
            cluster: Arc::clone(cluster),
            only_uid: None,
            balancer: None,
            api_servers: Vec::new(),
        }
    }

    pub(crate) fn only(cluster: &Arc<Cluster>, uid: &str) -> Self {
        Self {
            only_uid: Some(uid.to_owned()),
            ..Self::of(cluster)
        }
    }

    fn kubectl(&self, verb: &str, instance: &Instance, flags: &[&str]) -> Command {
        let container = self.cluster.roster().container_of(instance);
        let mut command = self
            .cluster
            .server
            .kubectl(&self.cluster.workload.object.namespace);
        command
            .args([verb, &instance.name, "--container", &container])
            .args(flags);
        command
    }
}

impl Engine for Pods {
    fn instance(&self, node: usize) -> Instance {
        let mut instance = match &self.only_uid {
            Some(uid) => self.cluster.roster().pod(uid),
            None => self.cluster.roster().instance(node),
        };

        // Only privileged agents run on each machine. Otherwise one agent serves all pods, under an empty machine name.
        if self.cluster.agents.on_nodes != NodeAgents::Privileged
            && let Some(machine) = &mut instance.machine
        {
            machine.clear();
        }
        instance
    }

    fn check(&self) -> Result<(), EngineError> {
        self.cluster
            .roster()
            .check_pod_count()
            .map_err(EngineError::other)
    }

    fn lost(&self) -> Option<String> {
        self.cluster.server.lost_reason.get().cloned()
    }

    fn has_privileged_agents(&self) -> bool {
        self.cluster.agents.on_nodes != NodeAgents::Relay
    }

    fn balancer(&self) -> Option<SocketAddr> {
        self.balancer
    }

    fn api_servers(&self) -> &[IpAddr] {
        &self.api_servers
    }

    fn agent(&self, machine: &str, is_cancelled: &dyn Fn() -> bool) -> Result<Command, EngineError> {
        self.cluster
            .agents
            .node_agent(&self.cluster.server, machine, is_cancelled)
    }

    fn load_agents(
        &self,
        count: u32,
        limit: Duration,
        cx: &dyn Context,
    ) -> Result<(AgentHosts, Vec<IpAddr>), EngineError> {
        self.cluster
            .agents
            .load_agents(&self.cluster.server, None, count, limit, cx)
            .map_err(EngineError::other)
    }

    fn exec(&self, instance: &Instance) -> Command {
        self.kubectl("exec", instance, &["--"])
    }

    fn has_run(&self, output: &Output) -> bool {
        // kubectl prints this when the command itself has failed. Codes from 126 on mean that it could not be started,
        // or was killed.
        String::from_utf8_lossy(&output.stderr).contains("command terminated with exit code")
            && matches!(output.status.code(), Some(..126))
    }

    fn logs(&self, instance: &Instance) -> Vec<Command> {
        let logs = |previous_flag| {
            self.kubectl(
                "logs",
                instance,
                &["--timestamps", "--request-timeout=15s", previous_flag],
            )
        };
        // The log from before the container's last restart, then the current one.
        ["--previous=true", "--previous=false"].map(logs).into()
    }

    fn delete(&self, instance: &Instance, evicts: bool) -> Result<(), EngineError> {
        self.cluster
            .remove_pod(&instance.name, &instance.sandbox, evicts)
            .map_err(EngineError::other)
    }

    fn cluster_fault<'a>(
        &'a self,
        fault: PodFault,
        candidates: &[Instance],
        injection: Injection<'a>,
    ) -> Built<'a> {
        let uids = candidates.iter().map(|pod| pod.sandbox.clone()).collect();
        match fault {
            PodFault::Rollout => Ok(Box::new(Rollout::new(&self.cluster, injection))),
            PodFault::NodeKill => Ok(Box::new(NodeKill::new(&self.cluster, Some(uids), injection))),
            PodFault::PodDelete | PodFault::Evict => Err(injection.unsupported()),
        }
    }

    fn finish(&self) -> Result<(), EngineError> {
        self.cluster.finish().map_err(EngineError::other)
    }
}
