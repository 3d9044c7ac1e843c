//! The secrets of pods: those in their specs, and those that they take from Secrets and ConfigMaps.

use std::collections::BTreeMap;
use std::fmt;
use std::path::Path;

use serde_json::Value;
use tally_config::Experiment;
use tally_secrets::ContainerSecrets;

use super::{add_command, register};
use crate::json::{items, text};

/// The ConfigMap with the cluster's public certificate, which Kubernetes mounts into every pod.
const ROOT_CERTIFICATE: &str = "kube-root-ca.crt";

/// An object in a pod's namespace from which it takes values.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum PodSource {
    /// The Secret of this name.
    Secret(String),
    /// The ConfigMap of this name.
    ConfigMap(String),
}

impl fmt::Display for PodSource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Secret(name) => write!(f, "the Secret `{name}`"),
            Self::ConfigMap(name) => write!(f, "the ConfigMap `{name}`"),
        }
    }
}

/// The values of a [`PodSource`], by key.
pub type SourceData = BTreeMap<String, String>;

/// How a pod uses the values of a source.
#[derive(Clone, Copy)]
enum Usage<'a> {
    /// The value under `key` becomes the environment variable `name`.
    Variable { name: &'a str, key: &'a str },
    /// Every key becomes an environment variable (`envFrom`).
    Variables,
    /// The values are mounted as files.
    Files,
}

fn containers(pod: &Value) -> impl Iterator<Item = &Value> {
    items(&pod["spec"]["containers"]).chain(items(&pod["spec"]["initContainers"]))
}

/// The source that one of two alternative references names.
fn referenced_source(secret: &Value, config_map: &Value) -> Option<PodSource> {
    if let Some(name) = secret["name"].as_str().or(secret["secretName"].as_str()) {
        return Some(PodSource::Secret(name.to_owned()));
    }
    let name = config_map["name"].as_str()?;
    (name != ROOT_CERTIFICATE).then(|| PodSource::ConfigMap(name.to_owned()))
}

fn usages(pod: &Value) -> Vec<(PodSource, Usage<'_>)> {
    let mut found = Vec::new();
    for container in containers(pod) {
        for variable in items(&container["env"]) {
            let secret = &variable["valueFrom"]["secretKeyRef"];
            let config_map = &variable["valueFrom"]["configMapKeyRef"];
            let name = text(&variable["name"]);
            let key = secret["key"].as_str().unwrap_or(text(&config_map["key"]));
            if let Some(source) = referenced_source(secret, config_map) {
                found.push((source, Usage::Variable { name, key }));
            }
        }
        for env_from in items(&container["envFrom"]) {
            if let Some(source) = referenced_source(&env_from["secretRef"], &env_from["configMapRef"]) {
                found.push((source, Usage::Variables));
            }
        }
    }
    for volume in items(&pod["spec"]["volumes"]) {
        // A projected volume lists several sources; any other volume refers to its source directly.
        for part in items(&volume["projected"]["sources"]).chain([volume]) {
            if let Some(source) = referenced_source(&part["secret"], &part["configMap"]) {
                found.push((source, Usage::Files));
            }
        }
    }
    found
}

/// The sources of these pods, each with empty data for the caller to fill in.
pub fn pod_sources(pods: &[Value]) -> BTreeMap<PodSource, SourceData> {
    pods.iter()
        .flat_map(usages)
        .map(|(source, _)| (source, SourceData::new()))
        .collect()
}

/// Registers the secrets of these pods, or templates of pods, and of their `sources`.
pub fn register_pod_secrets(
    pods: &[Value],
    sources: &BTreeMap<PodSource, SourceData>,
    experiment: &Experiment,
    runs: &Path,
) {
    let mut names = Vec::new();
    for pod in pods {
        names.extend([&pod["metadata"]["name"], &pod["metadata"]["namespace"]]);
        names.extend(containers(pod).map(|container| &container["image"]));
    }
    register(of_pods(pods, sources), &names, experiment, runs);
}

fn of_pods(pods: &[Value], sources: &BTreeMap<PodSource, SourceData>) -> ContainerSecrets {
    let mut found = ContainerSecrets::default();
    for container in pods.iter().flat_map(containers) {
        for variable in items(&container["env"]) {
            found.add_variable(text(&variable["name"]), text(&variable["value"]));
        }
        add_command(&mut found, &[&container["command"], &container["args"]]);

        let probes = ["startupProbe", "readinessProbe", "livenessProbe"].map(|key| &container[key]);
        let hooks = ["postStart", "preStop"].map(|key| &container["lifecycle"][key]);
        for handler in probes.into_iter().chain(hooks) {
            add_command(&mut found, &[&handler["exec"]["command"]]);
            for header in items(&handler["httpGet"]["httpHeaders"]) {
                found.add_variable(text(&header["name"]), text(&header["value"]));
            }
        }
    }

    for (source, usage) in pods.iter().flat_map(usages) {
        for (key, value) in sources.get(&source).into_iter().flatten() {
            match usage {
                Usage::Variable { name, key: used } if used == key => found.add_variable(name, value),
                Usage::Variable { .. } => continue,
                Usage::Variables => found.add_variable(key, value),
                Usage::Files => found.add_document(value),
            }
            // Certificates are public, and the lines of a bundle would use up the limit on secrets.
            let is_certificate = value.contains("BEGIN CERTIFICATE") && !value.contains("PRIVATE KEY");
            if matches!(source, PodSource::Secret(_)) && !is_certificate {
                found.add_secret(value);
            }
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn each_place_of_a_pod_is_searched() {
        let pods = [json!({ "spec": {
            "containers": [{
                "env": [
                    { "name": "STRIPE", "value": "hush-0a" },
                    { "name": "MAILER", "valueFrom": { "secretKeyRef": { "name": "hush-1a", "key": "used" } } },
                    { "name": "OTHER", "valueFrom": { "secretKeyRef": { "name": "not-given-1", "key": "other" } } },
                ],
                "envFrom": [{ "configMapRef": { "name": "hush-2a" } }],
                "command": ["redis-server", "--requirepass"],
                "args": ["hush-3a"],
                "readinessProbe": { "httpGet": { "httpHeaders": [{ "name": "X-Probe", "value": "hush-4a" }] } },
                "lifecycle": { "preStop": { "exec": { "command": ["leave", "hush-5a"] } } },
            }],
            "initContainers": [{ "args": ["migrate", "hush-6a"] }],
            "volumes": [
                { "secret": { "secretName": "hush-7a" } },
                { "projected": { "sources": [{ "secret": { "name": "hush-8a" } }] } },
                { "configMap": { "name": "password = hush-9a" } },
                { "configMap": { "name": "release-a1b2c3" } },
            ],
        } })];
        // The one value of each source is its name.
        let mut sources = pod_sources(&pods);
        for (PodSource::Secret(name) | PodSource::ConfigMap(name), data) in &mut sources {
            data.insert("used".to_owned(), name.clone());
        }

        let secrets = of_pods(&pods, &sources).into_secrets("");
        let mut values: Vec<_> = secrets.into_iter().map(|secret| secret.value).collect();
        values.sort();
        let expected: Vec<_> = (0..10).map(|number| format!("hush-{number}a")).collect();
        assert_eq!(values, expected);
    }
}
