//! `--in-cluster`: agents as the pods of a Job in the workload's namespace.

use std::collections::BTreeSet;
use std::time::Duration;

use kube::ResourceExt as _;
use kube::api::{DeleteParams, PostParams};
use serde_json::{Value, json};
use tally_agents::{AgentHosts, attach};
use tally_core::Context;
use tally_kubernetes::{Change, in_time, watch_objects};

use crate::deployed::Deployed;
use crate::pods;

/// The image name that deploy/image.sh uses.
const IMAGE: &str = "tally:dev";
/// Interval for polling whether the run was interrupted.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// How long the pods may take to run.
const START: Duration = Duration::from_mins(2);

/// Its pods meet the Pod Security Standard `restricted`, and keep away from those that `selector` chooses. They end when their input
/// does, so the cluster removes the Job by itself if the harness is killed.
fn job(image: &str, agents: u32, longest: Duration, selector: &Value) -> Value {
    let labels = json!({ "app.kubernetes.io/part-of": "tally", "app.kubernetes.io/component": "agent" });
    let container = json!({
        "name": "tally", "image": image, "args": ["serve", "agent"], "stdin": true, "stdinOnce": true,
        "resources": { "requests": { "cpu": "100m", "memory": "64Mi" }, "limits": { "cpu": "2", "memory": "2Gi" } },
        "securityContext": { "allowPrivilegeEscalation": false, "readOnlyRootFilesystem": true, "capabilities": { "drop": ["ALL"] } },
        "volumeMounts": [{ "name": "tmp", "mountPath": "/tmp" }],
    });
    let apart = json!({ "weight": 100, "podAffinityTerm": { "topologyKey": "kubernetes.io/hostname", "labelSelector": selector } });
    let pod = json!({
        "restartPolicy": "Never", "terminationGracePeriodSeconds": 1, "automountServiceAccountToken": false, "enableServiceLinks": false,
        "securityContext": { "runAsNonRoot": true, "seccompProfile": { "type": "RuntimeDefault" } },
        "affinity": { "podAntiAffinity": { "preferredDuringSchedulingIgnoredDuringExecution": [apart] } },
        "volumes": [{ "name": "tmp", "emptyDir": { "medium": "Memory" } }],
        "containers": [container],
    });
    json!({
        "apiVersion": "batch/v1", "kind": "Job", "metadata": { "generateName": "tally-agents-", "labels": labels },
        "spec": {
            "parallelism": agents, "completions": agents, "backoffLimit": 0,
            "activeDeadlineSeconds": longest.as_secs(), "ttlSecondsAfterFinished": 5,
            "template": { "metadata": { "labels": labels }, "spec": pod },
        },
    })
}

/// Starts the Job and returns when all agents run.
pub(crate) fn start(
    deployed: &Deployed,
    agents: u32,
    longest: Duration,
    cx: &dyn Context,
) -> Result<AgentHosts, String> {
    let (server, workload) = (&deployed.server, &deployed.workload);
    let image = workload.agent_image.as_deref().unwrap_or(IMAGE);
    let namespace = workload.object.namespace.clone();
    let api = server.objects(&namespace, ["batch", "v1", "Job", "jobs"]);
    let job = serde_json::from_value(job(image, agents, longest, &deployed.selector))
        .map_err(|error| error.to_string())?;
    let made = server.call(
        "create the Job of the agents",
        api.create(&PostParams::default(), &job),
    );
    let name = made.map_err(|error| error.to_string())?.name_any();
    let running = (server.runtime).block_on(until_running(deployed, &name, agents, cx));
    let runtime = server.runtime.handle().clone();
    let remove = move || {
        let (call, parameters) = (format!("delete job {name}"), DeleteParams::background());
        match runtime.block_on(in_time(call, api.delete(&name, &parameters))) {
            Err(error) if error.code() != Some(404) => Err(error.to_string()),
            _ => Ok(()),
        }
    };
    match running {
        Ok(pods) => Ok(AgentHosts {
            commands: pods
                .iter()
                .map(|pod| attach(&server.context, &namespace, pod))
                .collect(),
            address: deployed.route.inside,
            remove: Box::new(remove),
        }),
        Err(why) => {
            let left = remove()
                .err()
                .map_or_else(String::new, |left| format!("; {left}"));
            Err(format!(
                "agents of the image {image} do not start: {why}; deploy/image.sh builds the image, `agent_image` in [target] names it{left}"
            ))
        }
    }
}

/// Returns the names of the pods of `job` once all are running.
async fn until_running(
    deployed: &Deployed,
    job: &str,
    agents: u32,
    cx: &dyn Context,
) -> Result<BTreeSet<String>, String> {
    let (mut watch, mut running) = (
        watch_objects(deployed.pods(), &format!("job-name={job}")),
        BTreeSet::new(),
    );
    let until = tokio::time::Instant::now() + START;
    let mut why = format!(
        "not all pods ran within {START:?}; `kubectl -n {} get events` may say why",
        deployed.workload.object.namespace
    );
    while tokio::time::Instant::now() < until {
        if cx.is_cancelled() {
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
            let pod = pods::state(&pod);
            if pod.started {
                running.insert(pod.name);
            } else if pod.stuck.starts_with("Unschedulable") {
                // The cluster may be adding a node.
                why = pod.stuck;
            } else if !pod.stuck.is_empty() {
                return Err(pod.stuck);
            }
        }
        if running.len() == agents as usize {
            return Ok(running);
        }
    }
    Err(why)
}
