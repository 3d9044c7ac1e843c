//! A workload on a cluster as a target: found and prepared, loaded like any service, and restored.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use tally_agents::AgentHosts;
use tally_base::Cause;
use tally_config::{Fault, Service};
use tally_container_target::{ContainerUsage, Engine as _, Lifecycles, Replicas};
use tally_core::{Capabilities, Context as _};
use tally_history::Sample;
use tally_host::OwnCommands;
use tally_load::ServiceClient;
use tally_trial::{Deployment, Load, Memory, Target, Trial, TrialError};

use crate::agents::NodeAgents;
use crate::autoscaler::min_replicas;
use crate::cluster::Cluster;
use crate::deployed::Deployed;
use crate::discovery::Discovered;
use crate::engine::Pods;
use crate::injector::Faults;
use crate::server::Server;
use crate::{lock, members};

/// The most pods of a workload whose logs are saved.
const MAX_LOGS: usize = 8;

/// A service that runs as a workload on Kubernetes.
#[derive(Clone, Copy, Debug)]
pub struct KubernetesTarget<'a>(pub &'a Service);

impl Target for KubernetesTarget<'_> {
    fn start<'a>(&'a self, trial: &'a Trial<'a>) -> Result<Box<dyn Deployment + 'a>, TrialError> {
        let cluster = Cluster::connect(self.0, &trial.experiment.faults, trial.is_in_cluster())?;
        // After an error, dropping it releases the lock.
        cluster.lock(trial)?;
        // With `pods` in [target], each pod is addressed individually instead of through a Service.
        if self.0.has_containers() {
            return members::start(cluster, self.0, trial);
        }

        let workload = Deployed::find(cluster, self.0, trial)?;
        let (service, url) = workload.reachable_service(self.0)?;
        let client = ServiceClient::at(trial, &service, url)?;
        let cluster = &workload.cluster;
        Ok(Box::new(Running {
            replicas: Replicas::new(
                trial,
                Box::new(Pods::of(cluster)),
                cluster.server.runtime.handle().clone(),
            ),
            lifecycles: Lifecycles::default(),
            usage: ContainerUsage::default(),
            commands: Arc::new(OwnCommands::new(&client)?),
            trial,
            workload,
            client,
        }))
    }
}

/// A workload behind its Service during a trial. It needs no recovery check, because each fault confirms that its pods
/// have recovered.
struct Running<'a> {
    replicas: Replicas<'a>,
    commands: Arc<OwnCommands>,
    lifecycles: Lifecycles,
    usage: ContainerUsage,
    trial: &'a Trial<'a>,
    workload: Deployed,
    client: ServiceClient<'a>,
}

impl Running<'_> {
    /// Saves the logs of a few pods, those that exited last first.
    fn save_logs(&self) {
        let cluster = &self.workload.cluster;
        let mut pods = cluster.roster().all();
        // The kubelet of a lost node would keep the call waiting.
        pods.retain(|pod| !pod.is_leaving && pod.started.is_some());
        pods.sort_by_key(|pod| std::cmp::Reverse(pod.last_exit.map(|exit| exit.at)));
        let named = pods.into_iter().take(MAX_LOGS).map(|pod| (pod.name.clone(), pod));
        self.lifecycles
            .save(&Pods::of(cluster), named.collect(), &self.client.logs);
    }
}

impl Deployment for Running<'_> {
    fn wait_until_ready(&mut self) -> Result<(), TrialError> {
        self.workload.prepare(self.trial)?;

        let cluster = &self.workload.cluster;
        if cluster.agents.on_nodes != NodeAgents::Unneeded {
            let ready: Vec<_> = cluster.view.with(|state| state.ready().cloned().collect());
            let pods = ready.iter().map(|pod| Pods::only(cluster, &pod.uid).instance(0));
            self.replicas.start_agents(pods.collect())?;
        }
        self.client.wait_until_ready()
    }

    fn endpoints(&self) -> Vec<SocketAddr> {
        self.client.endpoints()
    }

    fn load(&self) -> Result<Box<dyn Load + '_>, TrialError> {
        self.client.load()
    }

    fn agent_hosts(&self, count: u32, limit: Duration) -> Result<AgentHosts, Cause> {
        let Cluster { agents, server, .. } = &*self.workload.cluster;
        let (hosts, _) =
            agents.load_agents(server, Some(&self.workload.selector), count, limit, self.trial)?;
        Ok(AgentHosts {
            addresses: Vec::from_iter(self.workload.route.in_cluster_address),
            ..hosts
        })
    }

    fn on_start(&self) -> Result<(), TrialError> {
        self.workload
            .begin_trial(self.trial.start().instant, &self.trial.directory())
    }

    fn capabilities(&self) -> Capabilities<'_> {
        let faults = Arc::new(Faults {
            cluster: &self.workload.cluster,
            replicas: &self.replicas,
        });
        Capabilities {
            processes: Some(faults.clone()),
            network: Some(faults.clone()),
            pods: Some(faults),
            commands: Some(self.commands.clone()),
            ..Capabilities::default()
        }
    }

    fn sample(&self, sample: Sample, _peaks: &mut Memory) -> Option<Sample> {
        let pods = self.workload.cluster.roster().all();
        for pod in &pods {
            self.lifecycles.observe(&pod.name, pod);
        }
        let running = pods.into_iter().filter(|pod| pod.started.is_some());
        self.usage
            .record(self.trial, sample.at, running.map(|pod| (pod.name, pod.sandbox)));
        Some(sample)
    }

    fn dropped_packets(&self) -> u64 {
        self.replicas.dropped_packets()
    }

    fn warnings(&self) -> Vec<(String, String)> {
        self.replicas.warnings()
    }

    fn lost(&self) -> Option<String> {
        self.workload.cluster.server.lost_reason.get().cloned()
    }

    fn stop(self: Box<Self>) -> Result<(), Cause> {
        self.replicas.stop();
        // After an interrupt, nothing may delay the restoring of the workload.
        if !self.lifecycles.is_empty() && !self.trial.is_cancelled() && self.lost().is_none() {
            self.save_logs();
        }
        Ok(self.workload.cluster.finish()?)
    }
}

/// The result of [`check`].
#[derive(Debug, Default)]
pub struct Checked {
    /// What a killed run had left changed, and is restored now.
    pub restored: Option<String>,
    /// The fewest pods with which a trial can begin; none if the service is no workload.
    pub fewest_pods: Option<u64>,
}

/// Checks that a trial of `service` could begin, so that no arm of a comparison is refused after others have run. Changes
/// nothing, except that it undoes and reports changes left by a killed run.
///
/// # Errors
/// What is missing, forbidden or rejected, with its remedy.
pub fn check(service: &Service, faults: &[Fault], in_cluster: bool) -> Result<Checked, TrialError> {
    let Some(workload) = &service.workload else {
        return Ok(Checked::default());
    };

    let mut cluster = Cluster::connect(service, faults, in_cluster)?;
    if service.has_containers() {
        let ignore_notice = |_: &str| ();
        members::find(&mut cluster, service, &ignore_notice)?;
        return Ok(Checked::default());
    }

    let restored = lock::clear(&cluster.server, &workload.object)?;
    let found = Discovered::of(&cluster.server, service, workload, faults, in_cluster)?;
    let autoscaler = found.change.map(|change| change.wanted).or(found.autoscaler);
    let declared_replicas = found.object.data["spec"]["replicas"].as_u64();
    Ok(Checked {
        restored,
        fewest_pods: autoscaler.as_ref().map(min_replicas).or(declared_replicas),
    })
}

/// Undoes the changes left by a killed run of `service`; returns a description of them, if there were any.
///
/// # Errors
/// If that run is not gone, or something cannot be restored.
pub fn clean_up(service: &Service) -> Result<Option<String>, TrialError> {
    match &service.workload {
        Some(workload) => lock::clear(&Server::connect(workload)?, &workload.object),
        None => Ok(None),
    }
}
