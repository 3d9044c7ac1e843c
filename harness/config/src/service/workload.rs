//! A user's workload on Kubernetes, and what may be done to it.

use std::fmt;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use crate::Invalid;
use crate::diagnose::Diagnostics;
use crate::keys;
use crate::keys::{Field, FromValue, Kind, Reader, defaults};

keys! {
    /// An existing Deployment or StatefulSet behind a Service and, if it has one, under an autoscaler. Its paths are relative
    /// to the directory of the experiment file.
    #[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
    pub struct Workload in "[target]" {
        /// The Deployment or StatefulSet to test on Kubernetes: `shop/deployment/checkout`. Tally finds its Service and autoscaler.
        /// With `pods`, also pods by their labels: `db/pods/cnpg.io/cluster=pg`.
        object as "workload": WorkloadName, optional;
        /// workload: the Service to use, if several select its pods. pods: send the load through this Service instead of to each pod.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        service: Option<String>;
        @derived {
            /// Name or number of the Service's port, if it has several.
            #[serde(default, skip_serializing_if = "Option::is_none")]
            port: Option<String>;
        }
        /// workload: a file with a HorizontalPodAutoscaler or a KEDA ScaledObject that replaces its autoscaler during a trial.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        manifest: Option<PathBuf>;
        /// workload: a merge patch or JSON patch that is applied to its autoscaler during a trial: `spec: {maxReplicas: 9}`.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        patch: Option<String>;
        /// workload: send the load to its pods through the API server. This is slow, and meant for a first test.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        port_forward: bool, default false;
        @derived {
            /// The image of agents on the cluster.
            #[serde(default, skip_serializing_if = "Option::is_none")]
            agent_image: Option<String>;
            /// Whether its autoscaler is deleted and recreated before a trial, which resets its stabilization window.
            #[serde(default, skip_serializing_if = "std::ops::Not::not")]
            recreate_autoscaler: bool;
        }
        /// workload: [your own program](../guides/autoscalers.md#a-workload-on-kubernetes) that replaces its autoscaler
        /// during a trial: `./mine.py`.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        scaler: Option<String>;
        @derived {
            /// Contexts of the kubeconfig that may be used; at least one.
            contexts: Vec<String>;
            /// How many pods must stay ready during a fault.
            min_ready: u32;
        }
    }

    pub(crate) struct AgentKeys in "[target]" {
        /// The image of [Tally's agents on Kubernetes](../guides/kubernetes.md#agents). Default: on kind, Tally builds that of
        /// the node agent; `--in-cluster` alone uses `tally:dev`.
        agent_image: Option<String>;
        /// YAML that is [merged into the pod of each agent](../guides/kubernetes.md#changing-the-pod):
        /// `spec: {imagePullSecrets: [{name: registry}]}`.
        agent_pod: Option<String>;
    }

    pub(crate) struct WorkloadSafety in "[safety]" {
        /// The kubeconfig contexts that may be used. A workload on Kubernetes needs at least one, and so does `--in-cluster`.
        contexts: Vec<String>;
        /// How many pods of a workload must stay ready. A fault that would leave fewer is not injected.
        min_ready: u32 = Kind::integer(0, 10_000), default 1;
        /// Delete and recreate the workload's autoscaler before each trial, instead of waiting for its stabilization window.
        recreate_autoscaler: bool, default false;
    }
}

impl Workload {
    /// A workload with default settings and no allowed cluster yet.
    pub fn new(object: WorkloadName) -> Self {
        let WorkloadSafety {
            contexts,
            min_ready,
            recreate_autoscaler,
        } = defaults();
        Self {
            object,
            service: None,
            port: None,
            manifest: None,
            patch: None,
            port_forward: false,
            agent_image: None,
            recreate_autoscaler,
            scaler: None,
            contexts,
            min_ready,
        }
    }

    /// Whether a trial changes its autoscaler.
    pub const fn changes_autoscaler(&self) -> bool {
        self.manifest.is_some() || self.patch.is_some() || self.scaler.is_some() || self.recreate_autoscaler
    }
}

pub(super) const NEEDS_WORKLOAD: &str = "it only applies to a workload on Kubernetes: add `workload = \"shop/deployment/checkout\"`, or remove it";
const STARTS_NOTHING: &str = "a workload is already running, so Tally starts no programs: remove it";

/// Reports the keys of `target` that need a workload or contradict it, and returns its `workload`, which [`read_safety`]
/// completes.
pub(super) fn read(
    workload: Option<Workload>,
    target: &Reader,
    diagnostics: &mut Diagnostics,
) -> Option<Workload> {
    if !target.has("workload") {
        target.refuse(
            &["service", "manifest", "patch", "port_forward", "scaler"],
            NEEDS_WORKLOAD,
            diagnostics,
        );
        return None;
    }

    target.refuse(&["command"], STARTS_NOTHING, diagnostics);
    // A driver is still a program that Tally starts, and these keys then apply to it.
    if !target.has("driver") {
        target.refuse(&["environment", "working_dir"], STARTS_NOTHING, diagnostics);
    }
    if target.has("url") {
        let help = "with a `url`, the load does not go through the workload's Service: remove it";
        target.refuse(&["service", "port_forward"], help, diagnostics);
        if !target.has("pods") {
            target.refuse(&["port"], help, diagnostics);
        }
    }

    let workload = workload?;
    let autoscaler_keys = ["scaler", "manifest", "patch"]
        .into_iter()
        .filter(|key| target.has(key));
    let help = "use only one of `scaler`, `manifest` and `patch`";
    let all_but_first: Vec<_> = autoscaler_keys.skip(1).collect();
    target.refuse(&all_but_first, help, diagnostics);
    Some(workload)
}

/// Applies the workload's keys of `[safety]`, which is `table` if the file has it.
pub(crate) fn read_safety(
    keys: WorkloadSafety,
    file: &Reader,
    table: Option<&Reader>,
    workload: Option<&mut Workload>,
    diagnostics: &mut Diagnostics,
) {
    let Some(workload) = workload else {
        if let Some(table) = table {
            table.refuse_all(WorkloadSafety::SECTION, NEEDS_WORKLOAD, diagnostics);
        }
        return;
    };
    file.refuse(&["program"], STARTS_NOTHING, diagnostics);
    if keys.contexts.is_empty() {
        let place = table.map_or_else(|| file.place_of("target"), |table| table.place.clone());
        diagnostics
            .at(
                &place,
                "F0202",
                "the file does not say which clusters may be used",
            )
            .label("no context is named")
            .help("add `contexts = [\"kind-shop\"]` to [safety]; `kubectl config get-contexts` lists them");
    }
    workload.contexts = keys.contexts;
    workload.min_ready = keys.min_ready;
    workload.recreate_autoscaler = keys.recreate_autoscaler;
}

/// `NAMESPACE/KIND/NAME`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct WorkloadName {
    /// Its namespace.
    pub namespace: String,
    /// The kind of object.
    pub kind: WorkloadKind,
    /// Its name.
    pub name: String,
}

/// The kind of controller that creates the pods.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum WorkloadKind {
    /// Interchangeable pods.
    Deployment,
    /// Pods with names and disks of their own.
    StatefulSet,
    /// Any pods that have certain labels. The name of the workload is their selector.
    Pods,
}

impl WorkloadKind {
    /// The kind as Kubernetes spells it.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Deployment => "Deployment",
            Self::StatefulSet => "StatefulSet",
            Self::Pods => "Pods",
        }
    }

    /// The plural resource name in the API.
    pub const fn plural(self) -> &'static str {
        match self {
            Self::Deployment => "deployments",
            Self::StatefulSet => "statefulsets",
            Self::Pods => "pods",
        }
    }
}

impl WorkloadName {
    /// Reads `shop/deployment/checkout`; the kind also as kubectl abbreviates it.
    ///
    /// # Errors
    /// What is wrong, and what to write.
    pub fn parse(text: &str) -> Result<Self, Invalid> {
        let example = "write namespace, kind and name: `shop/deployment/checkout`";
        let error = |what: String| Err(Invalid::new(what, example));
        // A label selector may itself contain slashes: `db/pods/cnpg.io/cluster=pg`.
        if let [namespace, "pods", labels] = text.splitn(3, '/').collect::<Vec<_>>()[..]
            && is_kubernetes_name(namespace)
            && labels.contains('=')
        {
            return Ok(Self {
                namespace: namespace.to_owned(),
                kind: WorkloadKind::Pods,
                name: labels.to_owned(),
            });
        }

        let parts: Vec<&str> = text.split('/').collect();
        let [namespace, kind, name] = parts[..] else {
            return error(format!("`{}` is not a workload name", text.escape_debug()));
        };
        let kind = match kind.to_ascii_lowercase().as_str() {
            "deployment" | "deployments" | "deploy" => WorkloadKind::Deployment,
            "statefulset" | "statefulsets" | "sts" => WorkloadKind::StatefulSet,
            other => {
                return error(format!(
                    "`{}` is not a kind of workload: use deployment or statefulset",
                    other.escape_debug()
                ));
            }
        };
        if let Some(bad) = [namespace, name]
            .into_iter()
            .find(|part| !is_kubernetes_name(part))
        {
            return error(format!("`{}` is not a valid Kubernetes name", bad.escape_debug()));
        }

        Ok(Self {
            namespace: namespace.to_owned(),
            kind,
            name: name.to_owned(),
        })
    }
}

/// A DNS subdomain, as names of objects must be (Kubernetes, "Object Names and IDs").
fn is_kubernetes_name(text: &str) -> bool {
    let is_name_byte = |b: u8| b.is_ascii_lowercase() || b.is_ascii_digit() || matches!(b, b'-' | b'.');
    let is_valid_end = |b: Option<u8>| b.is_some_and(|b| b.is_ascii_alphanumeric());
    text.len() <= 253
        && text.bytes().all(is_name_byte)
        && is_valid_end(text.bytes().next())
        && is_valid_end(text.bytes().last())
}

impl FromValue for WorkloadName {
    fn from_value(field: &Field<'_>, diagnostics: &mut Diagnostics) -> Option<Self> {
        let name = Self::parse(field.text(diagnostics)?);
        name.map_err(|Invalid { problem, help }| {
            diagnostics
                .at(&field.node.place, "F0301", problem)
                .label("here")
                .help(help)
        })
        .ok()
    }
}

impl fmt::Display for WorkloadName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kind = self.kind.name().to_ascii_lowercase();
        write!(f, "{}/{kind}/{}", self.namespace, self.name)
    }
}

impl TryFrom<String> for WorkloadName {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        Self::parse(&text).map_err(|invalid| invalid.problem)
    }
}

impl From<WorkloadName> for String {
    fn from(name: WorkloadName) -> Self {
        name.to_string()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Workload names parse in the forms that people write, and print in a form that parses again.
    #[test]
    fn workloads_are_read_as_people_write_them() {
        for (text, shown) in [
            ("shop/deployment/checkout", "shop/deployment/checkout"),
            ("shop/Deployment/a.b-c", "shop/deployment/a.b-c"),
            ("shop/sts/db-0", "shop/statefulset/db-0"),
        ] {
            let name = WorkloadName::parse(text).unwrap();
            assert_eq!(name.to_string(), shown);
            assert_eq!(WorkloadName::parse(&name.to_string()), Ok(name));
        }
        for text in [
            "",
            "checkout",
            "deployment/checkout",
            "shop/pod/checkout",
            "shop/deployment/",
            "shop/deployment/-a",
            "Shop/deployment/a",
            "shop/deployment/a b",
            "a/shop/deployment/a",
        ] {
            assert!(WorkloadName::parse(text).is_err(), "{text}");
        }
    }
}
