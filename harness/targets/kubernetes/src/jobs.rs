//! `--in-cluster`: agents as the pods of a Job in the workload's namespace or, for a URL, in that of the context.

use std::time::Duration;

use serde_json::{Value, json};
use tally_agents::{AgentHosts, attach};
use tally_core::Context;

use crate::deployed::Deployed;
use crate::job::Job;
use crate::server::Server;

/// The image name that deploy/image.sh uses.
const IMAGE: &str = "tally:dev";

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
    let Deployed {
        server,
        workload,
        selector,
        route,
        ..
    } = deployed;
    let hosts = start_in(
        server,
        &workload.object.namespace,
        workload.agent_image.as_deref(),
        selector,
        agents,
        longest,
        cx,
    )?;
    Ok(AgentHosts {
        address: route.inside,
        ..hosts
    })
}

/// Starts the load agents of a service at a URL.
///
/// # Errors
/// If the cluster cannot be reached, or they do not start.
pub fn start_agents(
    service: &tally_config::Service,
    agents: u32,
    longest: Duration,
    cx: &dyn Context,
) -> Result<AgentHosts, String> {
    let server = Server::among(&service.agent_contexts).map_err(|error| error.to_string())?;
    let each_other = json!({ "matchLabels": { "app.kubernetes.io/part-of": "tally" } });
    let AgentHosts {
        commands,
        address,
        remove,
    } = start_in(
        &server,
        server.client.default_namespace(),
        service.agent_image.as_deref(),
        &each_other,
        agents,
        longest,
        cx,
    )?;
    let remove = Box::new(move || {
        let _connected = server;
        remove()
    });
    Ok(AgentHosts {
        commands,
        address,
        remove,
    })
}

fn start_in(
    server: &Server,
    namespace: &str,
    image: Option<&str>,
    apart_from: &Value,
    agents: u32,
    longest: Duration,
    cx: &dyn Context,
) -> Result<AgentHosts, String> {
    let image = image.unwrap_or(IMAGE);
    let job = Job::create(server, namespace, job(image, agents, longest, apart_from))?;
    let running = job.until_running(agents, &|| cx.is_cancelled());
    let remove = move || job.delete();
    match running {
        Ok(pods) => Ok(AgentHosts {
            commands: pods
                .iter()
                .map(|pod| attach(&server.context, namespace, pod))
                .collect(),
            address: None,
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
