//! A user's workload on Kubernetes, and what may be done to it.

use std::fmt;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

/// An existing Deployment or StatefulSet behind a Service and, if it has one, under an autoscaler.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Workload {
    /// Which object.
    pub object: WorkloadName,
    /// Its Service, if several lead to its pods.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub service: Option<String>,
    /// Name or number of the Service's port, if it has several.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub port: Option<String>,
    /// Objects that are applied before a trial and put back after it, relative to the folder of the experiment file.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub manifest: Option<PathBuf>,
    /// A change of its autoscaler for a trial, as `kubectl patch` takes it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub patch: Option<String>,
    /// Whether the load goes to its pods through the API server.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub port_forward: bool,
    /// The image of agents on the cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub agent_image: Option<String>,
    /// Whether its autoscaler is deleted and recreated before a trial, so that it forgets earlier load.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub recreate_autoscaler: bool,
    /// A program that takes the place of its autoscaler for a trial, with its arguments after spaces, relative to the folder of
    /// the experiment file.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scaler: Option<String>,
    /// Contexts of the kubeconfig that may be used; at least one.
    pub contexts: Vec<String>,
    /// Pods that a fault leaves ready.
    pub min_ready: u32,
}

impl Workload {
    /// A workload with default settings and no allowed cluster yet.
    pub const fn new(object: WorkloadName) -> Self {
        Self {
            object,
            service: None,
            port: None,
            manifest: None,
            patch: None,
            port_forward: false,
            agent_image: None,
            recreate_autoscaler: false,
            scaler: None,
            contexts: Vec::new(),
            min_ready: 1,
        }
    }

    /// Whether a trial changes its autoscaler.
    pub const fn changes_autoscaler(&self) -> bool {
        self.manifest.is_some() || self.patch.is_some() || self.scaler.is_some() || self.recreate_autoscaler
    }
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
    /// Pods that are alike.
    Deployment,
    /// Pods with names and disks of their own.
    StatefulSet,
}

impl WorkloadKind {
    /// The kind as Kubernetes spells it.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Deployment => "Deployment",
            Self::StatefulSet => "StatefulSet",
        }
    }

    /// The plural resource name in the API.
    pub const fn plural(self) -> &'static str {
        match self {
            Self::Deployment => "deployments",
            Self::StatefulSet => "statefulsets",
        }
    }
}

impl WorkloadName {
    /// Reads `shop/deployment/checkout`; the kind also as kubectl abbreviates it.
    ///
    /// # Errors
    /// What is wrong, and what to write.
    pub fn parse(text: &str) -> Result<Self, (String, String)> {
        let example = "write namespace, kind and name: `shop/deployment/checkout`";
        let wrong = |what: String| Err((what, example.to_owned()));
        let parts: Vec<&str> = text.split('/').collect();
        let [namespace, kind, name] = parts[..] else {
            return wrong(format!("`{}` names no workload", text.escape_debug()));
        };
        let kind = match kind.to_ascii_lowercase().as_str() {
            "deployment" | "deployments" | "deploy" => WorkloadKind::Deployment,
            "statefulset" | "statefulsets" | "sts" => WorkloadKind::StatefulSet,
            other => {
                return wrong(format!(
                    "`{}` is no kind of workload: there are deployment and statefulset",
                    other.escape_debug()
                ));
            }
        };
        if let Some(bad) = [namespace, name].into_iter().find(|part| !is_name(part)) {
            return wrong(format!("`{}` is no name in Kubernetes", bad.escape_debug()));
        }
        Ok(Self {
            namespace: namespace.to_owned(),
            kind,
            name: name.to_owned(),
        })
    }
}

/// A DNS subdomain, as names of objects must be (Kubernetes, "Object Names and IDs").
fn is_name(text: &str) -> bool {
    let inside = |b: u8| b.is_ascii_lowercase() || b.is_ascii_digit() || matches!(b, b'-' | b'.');
    let edge = |b: Option<u8>| b.is_some_and(|b| b.is_ascii_alphanumeric());
    text.len() <= 253 && text.bytes().all(inside) && edge(text.bytes().next()) && edge(text.bytes().last())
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
        Self::parse(&text).map_err(|(problem, _)| problem)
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
