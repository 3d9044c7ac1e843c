//! A Job of Tally's own: creates it, waits for its pod, and deletes it.

use std::net::IpAddr;
use std::time::Duration;

use k8s_openapi::api::core::v1::Pod;
use kube::Api;
use kube::api::{DeleteParams, DynamicObject};
use serde_json::Value;
use tally_kubernetes::{Change, call_with_timeout, watch_objects};

use crate::pods;
use crate::server::Server;

/// Interval for polling whether the run was interrupted.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// How long the pod may take to start.
const START_TIMEOUT: Duration = Duration::from_mins(2);

#[derive(Debug)]
pub(crate) struct Job {
    name: String,
    namespace: String,
    jobs: Api<DynamicObject>,
    pods: Api<Pod>,
    runtime: tokio::runtime::Handle,
}

impl Job {
    pub(crate) fn create(
        server: &Server,
        namespace: &str,
        pod: &Value,
        time_limit: Duration,
    ) -> Result<Self, String> {
        let jobs = tally_kubernetes::jobs(server.client.clone(), namespace);
        let created = server
            .runtime
            .block_on(tally_kubernetes::run_job(&jobs, pod, time_limit));
        Ok(Self {
            name: created.map_err(|error| error.to_string())?,
            namespace: namespace.to_owned(),
            jobs,
            pods: Api::namespaced(server.client.clone(), namespace),
            runtime: server.runtime.handle().clone(),
        })
    }

    /// Tries to delete each, and returns the first failure.
    pub(crate) fn delete_all(jobs: Vec<Self>) -> Result<(), String> {
        let results: Vec<_> = jobs.into_iter().map(Self::delete).collect();
        results.into_iter().collect()
    }

    fn delete(self) -> Result<(), String> {
        let call = format!("delete job {}", self.name);
        let parameters = DeleteParams::background();
        match self
            .runtime
            .block_on(call_with_timeout(call, self.jobs.delete(&self.name, &parameters)))
        {
            // 404 means that the Job is already gone.
            Err(error) if error.code() != Some(404) => Err(error.to_string()),
            _ => Ok(()),
        }
    }

    /// Returns the name and the addresses of its pod once that runs.
    pub(crate) fn until_running(
        &self,
        is_cancelled: &dyn Fn() -> bool,
    ) -> Result<(String, Vec<IpAddr>), String> {
        self.runtime.block_on(self.watch(is_cancelled))
    }

    async fn watch(&self, is_cancelled: &dyn Fn() -> bool) -> Result<(String, Vec<IpAddr>), String> {
        let mut watch = watch_objects(self.pods.clone(), &format!("job-name={}", self.name));
        let deadline = tokio::time::Instant::now() + START_TIMEOUT;
        let mut timeout_reason = format!(
            "a pod did not run within {START_TIMEOUT:?}; `kubectl -n {} get events` may say why",
            self.namespace
        );
        while tokio::time::Instant::now() < deadline {
            if is_cancelled() {
                return Err("the run was interrupted".to_owned());
            }
            let Ok(changes) = tokio::time::timeout(POLL_INTERVAL, watch.next()).await else {
                continue;
            };
            let Some(changes) = changes else { break };
            for change in changes {
                let Change::Applied(pod) = change else {
                    return Err("a pod was deleted".to_owned());
                };
                let has_ended = pods::has_ended(&pod, k8s_openapi::jiff::Timestamp::now());
                let addresses = pods::addresses(&pod);
                let state = pods::state(&pod);
                if state.started && !addresses.is_empty() {
                    return Ok((state.name, addresses));
                } else if state.stuck.starts_with("Unschedulable") {
                    // The cluster may be adding a node.
                    timeout_reason = state.stuck;
                } else if !state.stuck.is_empty() {
                    return Err(state.stuck);
                } else if has_ended {
                    let machine = state.node.unwrap_or_default();
                    return Err(format!(
                        "it exited at once on {machine}, as an image for another CPU architecture does"
                    ));
                }
            }
        }
        Err(timeout_reason)
    }
}
