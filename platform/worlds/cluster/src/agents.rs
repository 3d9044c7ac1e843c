//! Runs load agents on the cluster, one Job each, in a namespace of their own. The harness talks with them.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use tally_platform_kubernetes::{COMPONENT, PodSummary, Template};
use tally_process::Error;

use crate::operator::{LOAD_NAMESPACE, Operator, SYSTEM_NAMESPACE, platform_selector};

/// The config map with their pod template (deploy/base/load/pod.json).
const POD_CONFIG_MAP: &str = "agent-pod";
/// How long their pods may take to start.
const START_TIMEOUT: Duration = Duration::from_mins(2);
/// How long their pods may take to be deleted.
const DELETE_TIMEOUT: Duration = Duration::from_mins(1);

/// Agents whose pods run; removed when this is dropped.
#[derive(Debug)]
pub struct Agents {
    operator: Arc<Operator>,
    gateway: SocketAddr,
    pods: Vec<String>,
    needs_cleanup: bool,
}

impl Agents {
    /// Removes the agents of an earlier run, creates `agent_count` Jobs, and returns when every pod runs. They end by themselves
    /// after `active_deadline`.
    ///
    /// # Errors
    /// If the objects of deploy/ are missing, or a pod does not start.
    pub fn start(
        operator: &Arc<Operator>,
        agent_count: u32,
        active_deadline: Duration,
    ) -> Result<Self, Error> {
        remove_agents(operator)?;
        let (pod_json, image, gateway) = operator.call_api(async |api| {
            Ok((
                api.config_map_value(LOAD_NAMESPACE, POD_CONFIG_MAP, "pod.json")
                    .await?,
                api.deployment_image(SYSTEM_NAMESPACE, "gateway").await?,
                api.service_address(SYSTEM_NAMESPACE, "gateway", "http").await?,
            ))
        })?;
        let pod_json = pod_json.ok_or_else(|| {
            Error::Start(format!(
                "config map {LOAD_NAMESPACE}/{POD_CONFIG_MAP} has no pod.json"
            ))
        })?;
        let gateway = gateway.ok_or_else(|| {
            Error::Start(format!(
                "service {SYSTEM_NAMESPACE}/gateway has no address for pods"
            ))
        })?;
        let template =
            Template::parse(&pod_json, image.as_deref()).map_err(|error| Error::Start(error.to_string()))?;
        // Built before the Jobs, so that dropping it removes them if a later step fails.
        let mut started = Self {
            operator: Arc::clone(operator),
            gateway,
            pods: Vec::new(),
            needs_cleanup: true,
        };
        for index in 0..agent_count {
            let name = format!("agent-{index}");
            operator.call_api(async |api| {
                api.run_job(LOAD_NAMESPACE, &name, &template, active_deadline)
                    .await
            })?;
        }
        let pod_names = operator.wait_for_pods(START_TIMEOUT, "a running pod of every agent", |pods| {
            running_pods(pods, agent_count)
        })?;
        started.pods = pod_names.map_err(Error::Start)?;
        Ok(started)
    }

    /// The gateway as pods reach it.
    pub const fn gateway(&self) -> SocketAddr {
        self.gateway
    }

    /// The names of their pods, in the order of the agents.
    pub fn pods(&self) -> &[String] {
        &self.pods
    }

    /// Removes them.
    ///
    /// # Errors
    /// If their pods are not deleted in time.
    pub fn stop(mut self) -> Result<(), Error> {
        self.needs_cleanup = false;
        remove_agents(&self.operator)
    }
}

impl Drop for Agents {
    fn drop(&mut self) {
        if self.needs_cleanup
            && let Err(error) = remove_agents(&self.operator)
        {
            tracing::error!(%error, "load agents were not removed");
        }
    }
}

/// Every agent's pod if all run; an error if one has ended; none while they start.
fn running_pods(pods: &[PodSummary], agent_count: u32) -> Option<Result<Vec<String>, String>> {
    let mut running = Vec::new();
    for index in 0..agent_count {
        // A Job's pods are named after it, with a suffix of five characters.
        let prefix = format!("agent-{index}-");
        let mut agent_pods = pods
            .iter()
            .filter(|pod| pod.namespace == LOAD_NAMESPACE && pod.name.starts_with(&prefix));
        let pod = agent_pods.next()?;
        if pod.gone {
            return Some(Err(format!(
                "agent {index} ({}): {}",
                pod.name, pod.last_termination
            )));
        }
        if !pod.running {
            return None;
        }
        running.push(pod.name.clone());
    }
    Some(Ok(running))
}

fn remove_agents(operator: &Operator) -> Result<(), Error> {
    let labels = format!("{},{COMPONENT}=agent", platform_selector());
    operator.call_api(async |api| {
        api.delete_jobs(LOAD_NAMESPACE, &labels).await?;
        api.delete_pods(LOAD_NAMESPACE, &labels).await
    })?;
    operator.wait_for_pods(DELETE_TIMEOUT, "the end of every load agent", |pods| {
        (!pods.iter().any(|pod| pod.namespace == LOAD_NAMESPACE)).then_some(())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pod(name: &str, running: bool, gone: bool) -> PodSummary {
        PodSummary {
            name: name.into(),
            namespace: LOAD_NAMESPACE.into(),
            running,
            gone,
            last_termination: "exit code 2 (Error)".into(),
            ..PodSummary::default()
        }
    }

    /// Agents are ready when each has a running pod, listed in the order of the agents; a pod that has ended is named in the
    /// error.
    #[test]
    fn agents_are_ready_when_all_pods_run() {
        let (zero, one, ten) = (
            pod("agent-0-aaaaa", true, false),
            pod("agent-1-bbbbb", true, false),
            pod("agent-10-ccccc", true, false),
        );
        assert_eq!(running_pods(&[zero.clone(), ten.clone()], 2), None);
        assert_eq!(
            running_pods(&[ten, one, zero.clone()], 2),
            Some(Ok(vec!["agent-0-aaaaa".into(), "agent-1-bbbbb".into()]))
        );
        assert_eq!(
            running_pods(&[zero.clone(), pod("agent-1-bbbbb", false, false)], 2),
            None
        );
        let ended = running_pods(&[zero, pod("agent-1-bbbbb", false, true)], 2).unwrap();
        assert!(
            ended
                .unwrap_err()
                .contains("agent 1 (agent-1-bbbbb): exit code 2")
        );
    }
}
