//! Starts Tally's agents in the cluster. A load agent sends load from inside it. A node agent relays connections to
//! pods and, if it is privileged, injects process and network faults on its machine.
//!
//! An agent exits when its input ends, so the cluster removes it even if Tally is killed. Each has a Job of its own,
//! because a Job that loses a pod either ends its other pods or starts a new one.

mod job;
pub(crate) mod pod;

use std::net::IpAddr;
use std::process::Command;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use serde_json::{Value, json};
use tally_agents::{AgentHosts, attach};
use tally_base::Cause;
use tally_config::Service;
use tally_container_target::{EngineError, build_image, docker, enters_containers, in_docker, output};
use tally_core::{Context, NetworkFault, PodFault, Primitive};
use tally_trial::{Trial, TrialError};

use crate::nodes;
use crate::server::Server;
use job::Job;

/// The image name that deploy/image.sh uses.
const DEFAULT_IMAGE: &str = "tally:dev";
/// How long a node agent may run beyond the phases of the plan: for setup, recovery and read-back.
const OVERTIME: Duration = Duration::from_hours(6);

/// The node agents that a trial needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NodeAgents {
    Unneeded,
    /// One Job without privileges, which only relays connections.
    Relay,
    /// A privileged Job on each machine.
    Privileged,
    /// One container beside the nodes of kind, which needs no permission in the cluster.
    InDocker,
}

impl NodeAgents {
    /// Chooses the agents that `faults` need. `in_cluster` says that the load is sent from inside the cluster.
    pub(crate) fn of(server: &Server, service: &Service, faults: &[Primitive], in_cluster: bool) -> Self {
        let connects_to_each_pod = service.has_containers();
        let privileged_faults: Vec<_> = faults
            .iter()
            .filter(|fault| match fault {
                Primitive::Process(_) => true,
                // A single relay might be on the machine that is killed.
                Primitive::Pod(PodFault::NodeKill) => connects_to_each_pod,
                _ => enters_containers(fault, in_cluster),
            })
            .collect();
        let only_partitions = privileged_faults
            .iter()
            .all(|fault| **fault == Primitive::Network(NetworkFault::PARTITION));

        if privileged_faults.is_empty() {
            if connects_to_each_pod {
                Self::Relay
            } else {
                Self::Unneeded
            }
        } else if !connects_to_each_pod && only_partitions && nodes::are_in_local_docker(server) {
            Self::InDocker
        } else {
            Self::Privileged
        }
    }

    pub(crate) const fn are_jobs(self) -> bool {
        matches!(self, Self::Relay | Self::Privileged)
    }
}

#[derive(Debug)]
pub(crate) struct Agents {
    pub(crate) on_nodes: NodeAgents,
    namespace: String,
    image: Option<String>,
    /// The user's changes to the pod template, from the key `agent_pod`.
    pod_patch: Value,
    /// How long a node agent may run.
    time_limit: Duration,
    jobs: Mutex<Vec<Job>>,
}

impl Agents {
    /// They run in the workload's namespace or, for any other service, in that of the context.
    pub(crate) fn new(server: &Server, service: &Service, on_nodes: NodeAgents) -> Result<Self, TrialError> {
        let (namespace, image) = match &service.workload {
            Some(workload) => (workload.object.namespace.as_str(), &workload.agent_image),
            None => (server.client.default_namespace(), &service.agent_image),
        };

        Ok(Self {
            on_nodes,
            namespace: namespace.to_owned(),
            image: image.clone(),
            pod_patch: pod::patch_of(service)?,
            time_limit: OVERTIME,
            jobs: Mutex::default(),
        })
    }

    fn image(&self) -> &str {
        self.image.as_deref().unwrap_or(DEFAULT_IMAGE)
    }

    fn node_pod(&self) -> Value {
        pod::node_agent(self.image(), self.on_nodes == NodeAgents::Privileged)
    }

    /// Why a node agent's pod would be refused, if it would. Nothing is created.
    pub(crate) fn refusal(&self, server: &Server) -> Option<String> {
        if self.image.is_none() && !server.context.starts_with("kind-") {
            let help = "build one with deploy/image.sh, push it to your registry, and name it with `agent_image` in [target]";
            return Some(format!("the agent needs an image of Tally; {help}"));
        }
        pod::refusal(
            server,
            &self.namespace,
            pod::merged(self.node_pod(), &self.pod_patch),
        )
    }

    /// Sets the node agents' time limit and, on kind, builds and loads their image if none is named. Starts no agent.
    pub(crate) fn prepare(&mut self, server: &Server, trial: &Trial<'_>) -> Result<(), TrialError> {
        self.time_limit = trial.plan.phases.total().saturating_add(OVERTIME);

        if self.on_nodes.are_jobs()
            && self.image.is_none()
            && let Some(cluster) = server.context.strip_prefix("kind-")
        {
            let image = build_image().map_err(TrialError::environment)?;
            load_into_kind(&image, cluster, trial).map_err(TrialError::environment)?;
            self.image = Some(image);
        }
        Ok(())
    }

    /// Starts `count` Jobs from the template `pod`. Returns the name and the addresses of each pod once all are
    /// running.
    fn start(
        &self,
        server: &Server,
        pod: Value,
        count: u32,
        time_limit: Duration,
        is_cancelled: &dyn Fn() -> bool,
    ) -> Result<Vec<(String, Vec<IpAddr>)>, String> {
        let pod = pod::merged(pod, &self.pod_patch);
        let mut jobs = Vec::new();
        let created = (0..count).try_for_each(|_| {
            Job::create(server, &self.namespace, &pod, time_limit).map(|job| jobs.push(job))
        });
        let running: Result<_, _> =
            created.and_then(|()| jobs.iter().map(|job| job.until_running(is_cancelled)).collect());
        // The Jobs are kept even after a failure, so that `remove` deletes them.
        self.jobs
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .extend(jobs);

        running.map_err(|why| {
            format!(
                "{why}; the image is {} (deploy/image.sh builds one, `agent_image` in [target] names it), \
             and `agent_pod` sets pull secrets, resources and tolerations",
                self.image()
            )
        })
    }

    /// The command whose standard streams are those of a new node agent. With an empty `machine`, the scheduler chooses one.
    pub(crate) fn node_agent(
        &self,
        server: &Server,
        machine: &str,
        is_cancelled: &dyn Fn() -> bool,
    ) -> Result<Command, EngineError> {
        if self.on_nodes == NodeAgents::InDocker {
            return in_docker(&format!(
                "tally-kind-{}-node-agent",
                k8s_openapi::jiff::Timestamp::now().as_nanosecond()
            ));
        }

        let mut pod = self.node_pod();
        pod["spec"]["nodeName"] = json!(machine);
        let (name, _) = &self
            .start(server, pod, 1, self.time_limit, is_cancelled)
            .map_err(EngineError::other)?[0];

        let mut command = server.kubectl(&self.namespace);
        command.args(["exec", "--stdin", "--container=tally", name]);
        command.args(["--", "/tally", "serve", "node-agent"]);
        Ok(command)
    }

    /// Starts load agents, away from the pods that `apart_from` selects. Also returns their addresses.
    pub(crate) fn load_agents(
        &self,
        server: &Server,
        apart_from: Option<&Value>,
        count: u32,
        time_limit: Duration,
        cx: &dyn Context,
    ) -> Result<(AgentHosts, Vec<IpAddr>), String> {
        // With node agents, the image may be the one that `prepare` built, which names no user.
        let user = self.on_nodes.are_jobs().then_some(pod::USER);
        let pod = pod::load_agent(self.image(), user, apart_from);
        let pods = self
            .start(server, pod, count, time_limit, &|| cx.is_cancelled())
            .map_err(|why| format!("the agents do not start: {why}"))?;

        let hosts = AgentHosts {
            commands: pods
                .iter()
                .map(|(pod, _)| attach(&server.context, &self.namespace, pod))
                .collect(),
            addresses: Vec::new(),
            // Their Jobs are deleted with those of the node agents.
            remove: Box::new(|| Ok(())),
        };
        Ok((
            hosts,
            pods.into_iter().flat_map(|(_, addresses)| addresses).collect(),
        ))
    }

    /// Deletes all Jobs.
    pub(crate) fn remove(&self) -> Result<(), String> {
        Job::delete_all(std::mem::take(
            &mut self.jobs.lock().unwrap_or_else(PoisonError::into_inner),
        ))
    }
}

/// Starts the load agents of a service that is not a Kubernetes workload.
///
/// # Errors
/// If the cluster cannot be reached, or they do not start.
pub fn start_agents(
    service: &Service,
    count: u32,
    time_limit: Duration,
    cx: &dyn Context,
) -> Result<AgentHosts, Cause> {
    let server = Server::connect_to_one_of(&service.agent_contexts)?;
    let agents = Agents::new(&server, service, NodeAgents::Unneeded)?;

    match agents.load_agents(&server, None, count, time_limit, cx) {
        Ok((hosts, _)) => Ok(AgentHosts {
            remove: Box::new(move || {
                // The Jobs are deleted on the server's runtime, which must live until then.
                let _keep_runtime_alive = server;
                Ok(agents.remove()?)
            }),
            ..hosts
        }),
        Err(why) => Err(match agents.remove() {
            Ok(()) => why.into(),
            Err(removal_error) => format!("{why}; {removal_error}").into(),
        }),
    }
}

/// Loads an image into a kind cluster, unless all its machines have it.
fn load_into_kind(image: &str, cluster: &str, cx: &dyn Context) -> Result<(), EngineError> {
    let kind = |arguments: &[&str]| output(Command::new("kind").args(arguments).args(["--name", cluster]));
    let has_image = |machine: &str| {
        let list = [
            "exec",
            machine,
            "ctr",
            "--namespace=k8s.io",
            "images",
            "list",
            "--quiet",
        ];
        output(&mut docker(&list)).is_ok_and(|images| images.contains(image))
    };
    if !kind(&["get", "nodes"])?.lines().all(has_image) {
        cx.status("loading the image of the node agent into kind");
        kind(&["load", "docker-image", image])?;
    }
    Ok(())
}
