//! The pod of an agent, the user's changes to it, and whether a namespace admits it.

use k8s_openapi::api::core::v1::PodTemplateSpec;
use kube::api::PostParams;
use serde_json::{Value, json};
use tally_config::Service;
use tally_container_target::POD_VARIABLE;
use tally_trial::TrialError;

use crate::server::Server;

/// The user of unprivileged agents. The image that Tally builds by itself names none.
pub(super) const USER: u32 = 65_532;

/// What all agents have in common. It meets the Pod Security Standard `restricted`.
fn base_pod(role: &str, image: &str) -> Value {
    // An image is most likely built where Tally runs.
    let architecture = if cfg!(target_arch = "aarch64") {
        "arm64"
    } else {
        "amd64"
    };
    let same_architecture = json!({ "matchExpressions": [{ "key": "kubernetes.io/arch", "operator": "In", "values": [architecture] }] });

    json!({
        "metadata": {
            "generateName": format!("tally-{role}-"),
            "labels": { "app.kubernetes.io/part-of": "tally", "app.kubernetes.io/component": role },
            // A mesh with strict mTLS requires the Istio sidecar, so the agent waits for it instead of opting out.
            "annotations": { "proxy.istio.io/config": "holdApplicationUntilProxyStarts: true" },
        },
        "spec": {
            "restartPolicy": "Never", "automountServiceAccountToken": false, "enableServiceLinks": false,
            "securityContext": { "runAsNonRoot": true, "runAsUser": USER, "seccompProfile": { "type": "RuntimeDefault" } },
            "affinity": { "nodeAffinity": {
                "preferredDuringSchedulingIgnoredDuringExecution": [{ "weight": 100, "preference": same_architecture }],
            } },
            "containers": [{
                "name": "tally", "image": image, "args": ["serve", role],
                "resources": { "requests": { "cpu": "100m", "memory": "32Mi" }, "limits": { "cpu": "2", "memory": "1Gi" } },
                "securityContext": {
                    "allowPrivilegeEscalation": false, "readOnlyRootFilesystem": true, "capabilities": { "drop": ["ALL"] },
                },
            }],
        },
    })
}

/// The pod template of a node agent, which injects faults on its machine. Without privileges it only relays
/// connections.
pub(super) fn node_agent(image: &str, is_privileged: bool) -> Value {
    let mut pod = base_pod("node-agent", image);
    let container = &mut pod["spec"]["containers"][0];
    container["env"] =
        json!([{ "name": POD_VARIABLE, "valueFrom": { "fieldRef": { "fieldPath": "metadata.uid" } } }]);
    if !is_privileged {
        return pod;
    }

    container["securityContext"] =
        json!({ "privileged": true, "runAsUser": 0, "readOnlyRootFilesystem": true });
    merged(
        pod,
        &json!({ "spec": {
        "securityContext": null, "hostPID": true, "hostNetwork": true, "tolerations": [{ "operator": "Exists" }],
    } }),
    )
}

/// The pod template of an agent that sends load, as `user` or else as the image's user. It avoids the machines of the
/// pods that `apart_from` selects, or else those of other load agents.
pub(super) fn load_agent(image: &str, user: Option<u32>, apart_from: Option<&Value>) -> Value {
    let pod = base_pod("agent", image);
    let others = json!({ "matchLabels": pod["metadata"]["labels"] });
    let apart =
        json!({ "topologyKey": "kubernetes.io/hostname", "labelSelector": apart_from.unwrap_or(&others) });

    merged(
        pod,
        &json!({ "spec": {
        "terminationGracePeriodSeconds": 1,
        "securityContext": { "runAsUser": user },
        "affinity": { "podAntiAffinity": {
            "preferredDuringSchedulingIgnoredDuringExecution": [{ "weight": 100, "podAffinityTerm": apart }],
        } },
        "volumes": [{ "name": "tmp", "emptyDir": { "medium": "Memory" } }],
        "containers": [{
            "name": "tally", "stdin": true, "stdinOnce": true,
            "resources": { "requests": { "memory": "64Mi" }, "limits": { "memory": "2Gi" } },
            "volumeMounts": [{ "name": "tmp", "mountPath": "/tmp" }],
        }],
    } }),
    )
}

/// Merges maps by key, where `null` removes one. An item of a list is merged into that of the same `name`, or else added.
pub(super) fn merged(base: Value, patch: &Value) -> Value {
    match (base, patch) {
        (Value::Object(mut fields), Value::Object(changes)) => {
            for (key, change) in changes {
                let old = fields.remove(key).unwrap_or_default();
                if !change.is_null() {
                    fields.insert(key.clone(), merged(old, change));
                }
            }
            fields.into()
        }
        (Value::Array(mut items), Value::Array(changes)) => {
            for change in changes {
                match items
                    .iter_mut()
                    .find(|item| item["name"].is_string() && item["name"] == change["name"])
                {
                    Some(item) => *item = merged(item.take(), change),
                    None => items.push(change.clone()),
                }
            }
            items.into()
        }
        _ => patch.clone(),
    }
}

/// Reads `agent_pod`.
pub(crate) fn patch_of(service: &Service) -> Result<Value, TrialError> {
    read_patch(service.agent_pod.as_deref().unwrap_or("{}")).map_err(|why| {
        TrialError::input(
            format!("`agent_pod` of [target]: {why}"),
            "write part of a pod template, whose container is `tally`: `spec: {imagePullSecrets: [{name: registry}]}`",
        )
    })
}

fn read_patch(text: &str) -> Result<Value, String> {
    let patch: Value = serde_saphyr::from_str(text).map_err(|error| format!("it is not YAML: {error}"))?;
    let pod = merged(base_pod("agent", "tally"), &patch);
    let known: PodTemplateSpec = serde_json::from_value(pod.clone()).map_err(|error| error.to_string())?;

    // The API server would drop a misspelt field silently. Parsing drops it too, so a comparison finds it.
    if let Some(path) = unknown_field(&pod, &json!(known)) {
        return Err(format!("a pod template has no field `{}`", &path[1..]));
    }
    if known.spec.is_none_or(|spec| spec.containers.len() != 1) {
        return Err("an agent has one container, named `tally`".to_owned());
    }
    Ok(patch)
}

/// The path of a field that `written` has and `known` lacks, with a leading dot: `.spec.containers[0].imgae`.
fn unknown_field(written: &Value, known: &Value) -> Option<String> {
    match written {
        Value::Null => None,
        // This is the unknown field. Its path is built as the recursion returns.
        _ if known.is_null() => Some(String::new()),
        Value::Object(fields) => fields
            .iter()
            .find_map(|(key, value)| Some(format!(".{key}{}", unknown_field(value, &known[key])?))),
        Value::Array(items) => items
            .iter()
            .enumerate()
            .find_map(|(at, item)| Some(format!("[{at}]{}", unknown_field(item, &known[at])?))),
        _ => None,
    }
}

/// Why the namespace would refuse the pod, from a dry run. A Job would be accepted, and then never get its pod.
pub(super) fn refusal(server: &Server, namespace: &str, pod: Value) -> Option<String> {
    let api = server.objects(namespace, ["", "v1", "Pod", "pods"]);
    let pod = serde_json::from_value(pod).ok()?;
    let dry_run = PostParams {
        dry_run: true,
        ..PostParams::default()
    };
    let why = server
        .call("try the pod of the node agent", api.create(&dry_run, &pod))
        .err()?
        .to_string();
    // The message reads: ... violates PodSecurity "baseline:latest": ...
    let violated_level = why
        .split_once("violates PodSecurity ")
        .and_then(|(_, rest)| rest.split('"').nth(1));
    Some(match violated_level {
        Some(level) => format!(
            "its Pod Security level `{level}` forbids `kill`, `stop`, `pause` and network faults in pods; they need the label \
             pod-security.kubernetes.io/enforce=privileged, while `pod-delete`, `evict`, `rollout`, `step` and, without --in-cluster, `from = \"clients\"` work as it is"
        ),
        None => why,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_agent_takes_the_users_changes_and_keeps_the_rest() {
        let patch = read_patch(
            "
metadata: {annotations: {team: shop}}
spec:
  imagePullSecrets: [{name: registry}]
  tolerations: [{key: load, operator: Exists}]
  containers: [{name: tally, resources: {requests: {cpu: 0}, limits: null}}]",
        )
        .unwrap();

        for (pod, tolerations) in [
            (node_agent("i", true), 2),
            (node_agent("i", false), 1),
            (load_agent("i", None, None), 1),
        ] {
            let pod = merged(pod, &patch);
            let container = &pod["spec"]["containers"][0];
            assert_eq!(pod["metadata"]["annotations"]["team"], "shop");
            assert_eq!(pod["spec"]["imagePullSecrets"][0]["name"], "registry");
            assert_eq!(pod["spec"]["tolerations"].as_array().unwrap().len(), tolerations);
            assert_eq!(container["resources"]["requests"]["cpu"], 0);
            assert_eq!(container["resources"].get("limits"), None);
            assert_eq!(container["image"], "i");
        }
    }

    #[test]
    fn a_mistake_is_named() {
        for (text, expected) in [
            ("tolerations: []", "no field `tolerations`"),
            (
                "spec: {containers: [{name: tally, resource: {}}]}",
                "`spec.containers[0].resource`",
            ),
            ("spec: {containers: [{name: agent}]}", "named `tally`"),
            ("spec: null", "named `tally`"),
            ("spec: {tolerations: all}", "expected a sequence"),
            ("pod.yaml", "expected PodTemplateSpec"),
            ("spec: {", "not YAML"),
        ] {
            let error = read_patch(text).unwrap_err();
            assert!(error.contains(expected), "{text}: {error}");
        }
    }
}
