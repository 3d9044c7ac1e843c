//! Which pod is which node. A replacement takes the node of the pod that it replaces.
//!
//! A node here is a named node of the experiment, not a machine.

use std::collections::BTreeMap;
use std::fmt;
use std::time::{Duration, SystemTime};

use k8s_openapi::api::core::v1::{Container, Pod};
use k8s_openapi::jiff::Timestamp;
use kube::ResourceExt as _;
use tally_container_target::{Exit, Instance, State};
use tally_core::{Primitive, ProcessFault};
use tally_kubernetes::Change;
use tally_trial::TrialError;

use crate::pods;

const DEFAULT_CONTAINER: &str = "kubectl.kubernetes.io/default-container";

#[derive(Debug, Default)]
pub(crate) struct Roster {
    /// The name of each node, in the order of `instances`.
    names: Vec<String>,
    /// The port that receives the load; 0 if that is not known.
    pub(crate) port: u16,
    /// The current or last pod of each node. The `sandbox` of an instance is its pod's uid.
    instances: Vec<Instance>,
    /// All pods of the workload that have not ended, by uid.
    pods: BTreeMap<String, Pod>,
}

impl Roster {
    pub(crate) fn new(names: Vec<String>, port: u16) -> Self {
        Self {
            instances: vec![Instance::default(); names.len()],
            names,
            port,
            pods: BTreeMap::new(),
        }
    }

    pub(crate) fn instance(&self, node: usize) -> Instance {
        self.instances[node].clone()
    }

    /// A pod by its uid, whether it is a node or not.
    pub(crate) fn pod(&self, uid: &str) -> Instance {
        self.pods.get(uid).map_or_default(|pod| instance(pod, self.port))
    }

    /// Every pod, whether it is a node or not.
    pub(crate) fn all(&self) -> Vec<Instance> {
        self.pods.values().map(|pod| instance(pod, self.port)).collect()
    }

    pub(crate) fn pods(&self) -> impl Iterator<Item = &Pod> {
        self.pods.values()
    }

    pub(crate) fn container_of(&self, instance: &Instance) -> String {
        self.pods
            .get(&instance.sandbox)
            .and_then(|pod| main_container(pod, self.port))
            .unwrap_or_default()
            .to_owned()
    }

    /// Whether the pod exists and is not being deleted.
    fn is_present(&self, uid: &str) -> bool {
        self.pods
            .get(uid)
            .is_some_and(|pod| pod.metadata.deletion_timestamp.is_none())
    }

    /// How many pods there are, without those that are being deleted.
    pub(crate) fn count(&self) -> usize {
        self.pods.keys().filter(|uid| self.is_present(uid)).count()
    }

    pub(crate) fn check_pod_count(&self) -> Result<(), String> {
        if self.count() == self.names.len() {
            return Ok(());
        }
        Err(format!(
            "{} pods have the labels of the workload, and [target] says `pods = {}`",
            self.count(),
            self.names.len()
        ))
    }

    /// Refuses the faults that might hit a sidecar, or would stop a container in a way that Kubernetes never does.
    pub(crate) fn check_faults(&self, faults: &[Primitive]) -> Result<(), TrialError> {
        let present_pods = self
            .pods
            .values()
            .filter(|pod| pod.metadata.deletion_timestamp.is_none());
        let pairs = present_pods.flat_map(|pod| faults.iter().map(move |fault| (pod, fault)));
        for (pod, fault) in pairs {
            let Primitive::Process(fault) = fault else {
                continue;
            };
            let name = pod.name_any();
            let container = server_container(pod, self.port).ok_or_else(|| TrialError::input(
                format!("pod {name} has several containers and none declares the port of the load, so a fault might hit a sidecar"),
                format!("add that `containerPort`, or name the server's container in the annotation {DEFAULT_CONTAINER}"),
            ))?;
            let is_default_stop = matches!(fault, ProcessFault::Stop(stop) if stop.prefers_own_signal);
            let hooks = container.lifecycle.as_ref();
            let has_pre_stop_hook = hooks.is_some_and(|hooks| hooks.pre_stop.is_some());
            if is_default_stop && has_pre_stop_hook {
                return Err(TrialError::input(
                    format!("pod {name} has a `preStop` hook, which the fault `stop` would skip"),
                    "`pod-delete` runs the hook; to send only a signal, name it with `signal`",
                ));
            }
        }
        Ok(())
    }

    pub(crate) fn apply(&mut self, changes: Vec<Change<Pod>>) {
        for change in changes {
            match change {
                Change::Applied(pod) if !pods::has_ended(&pod, Timestamp::now()) => {
                    self.pods.insert(pod.uid().unwrap_or_default(), pod)
                }
                Change::Applied(pod) | Change::Deleted(pod) => {
                    self.pods.remove(&pod.uid().unwrap_or_default())
                }
            };
        }
        self.assign_new_pods();
        self.refresh_instances();
    }

    /// Assigns each pod that has no node to a node that has no pod, as long as there is one.
    fn assign_new_pods(&mut self) {
        let is_new =
            |uid: &str| self.is_present(uid) && self.instances.iter().all(|instance| instance.sandbox != uid);
        // New pods are sorted ready ones first: in a rollout, the ready one is the replacement of the pod that has left.
        let new: BTreeMap<(bool, String), String> = self
            .pods
            .iter()
            .filter(|(uid, _)| is_new(uid))
            .map(|(uid, pod)| {
                let is_unready = !pods::state(pod).ready;
                let sort_key = (is_unready, pod.name_any());
                (sort_key, uid.clone())
            })
            .collect();
        for ((_, name), uid) in new {
            // A pod prefers the free node that has its name, or whose last pod had it, as in a StatefulSet.
            let free = (0..self.names.len()).filter(|node| !self.is_present(&self.instances[*node].sandbox));
            let has_other_name =
                |node: &usize| self.names[*node] != name && self.instances[*node].name != name;
            if let Some(node) = free.min_by_key(has_other_name) {
                self.instances[node].sandbox = uid;
            }
        }
    }

    fn refresh_instances(&mut self) {
        for known in &mut self.instances {
            *known = match self.pods.get(&known.sandbox) {
                Some(pod) => instance(pod, self.port),
                None => Instance {
                    name: known.name.clone(),
                    status: "deleted".to_owned(),
                    ..Instance::default()
                },
            };
        }
    }
}

impl fmt::Display for Roster {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let nodes = self
            .names
            .iter()
            .zip(&self.instances)
            .map(|(node, Instance { name, .. })| {
                if node == name || name.is_empty() {
                    node.clone()
                } else {
                    format!("{node} is {name}")
                }
            });
        f.write_str(&nodes.collect::<Vec<_>>().join(", "))
    }
}

/// The container for commands and logs.
fn main_container(pod: &Pod, port: u16) -> Option<&str> {
    let first = pod.spec.as_ref()?.containers.first();
    let container = server_container(pod, port).or(first)?;
    Some(&container.name)
}

/// The container that declares `port`, or else the pod's default or only one.
fn server_container(pod: &Pod, port: u16) -> Option<&Container> {
    let containers = &pod.spec.as_ref()?.containers;
    let with_port = containers.iter().find(|container| {
        container
            .ports
            .iter()
            .flatten()
            .any(|declared| declared.container_port == i32::from(port))
    });
    let default = pod.annotations().get(DEFAULT_CONTAINER);
    with_port.or_else(|| {
        containers
            .iter()
            .find(|container| containers.len() == 1 || default == Some(&container.name))
    })
}

fn instance(pod: &Pod, port: u16) -> Instance {
    let summary = pods::state(pod);
    let status = pod.status.clone().unwrap_or_default();
    let main = status
        .container_statuses
        .into_iter()
        .flatten()
        .find(|container| Some(container.name.as_str()) == main_container(pod, port))
        .unwrap_or_default();
    // The API prefixes the id with the runtime, as in `containerd://4f2a`.
    let container_id = main
        .container_id
        .as_deref()
        .and_then(|container_id| container_id.rsplit('/').next())
        .unwrap_or_default();

    let container_state = main.state.unwrap_or_default();
    let is_running = container_state.running.is_some();
    let last_state = main.last_state.unwrap_or_default();
    let terminated = container_state.terminated.or(last_state.terminated);
    let started = match &container_state.running {
        Some(running) => running.started_at.as_ref(),
        None => terminated.as_ref().and_then(|exit| exit.started_at.as_ref()),
    };
    let started = started.map(|time| SystemTime::from(time.0));
    let last_exit = terminated.as_ref().and_then(|exit| {
        Some(Exit {
            at: exit.finished_at.as_ref()?.0.into(),
            precision: Duration::from_secs(1),
            code: Some(exit.exit_code.into()),
            is_out_of_memory: exit.reason.as_deref() == Some("OOMKilled"),
        })
    });
    let (state, description) = if summary.leaving {
        (State::Waiting, "being deleted")
    } else if is_running && summary.ready {
        (State::Healthy, "ready")
    } else if is_running {
        (State::Running, "not ready")
    } else if summary.stuck.is_empty() {
        (State::Waiting, "not running")
    } else {
        (State::Waiting, summary.stuck.as_str())
    };
    let exit = terminated.filter(|_| !summary.leaving);

    Instance {
        started,
        last_exit,
        last_exit_code: exit.as_ref().map(|exit| exit.exit_code.into()),
        status: exit.map_or_else(
            || description.to_owned(),
            |exit| format!("{description}; last exit code {}", exit.exit_code),
        ),
        name: summary.name,
        container: container_id.to_owned(),
        incarnation: container_id.to_owned(),
        sandbox: summary.uid,
        machine: summary.node,
        addresses: pods::addresses(pod),
        shares_network: pod
            .spec
            .as_ref()
            .is_some_and(|spec| spec.host_network == Some(true)),
        state,
        is_leaving: summary.leaving || pods::may_lack_sandbox(pod),
        labels: pod.labels().clone(),
        ..Instance::default()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn a_restarted_pod_says_when_and_why_it_exited() {
        let pod = json!({
            "metadata": { "name": "a" }, "spec": { "containers": [{ "name": "c" }] },
            "status": { "containerStatuses": [{
                "name": "c", "image": "", "imageID": "", "ready": true, "restartCount": 1,
                "state": { "running": { "startedAt": "2026-01-01T10:00:07Z" } },
                "lastState": { "terminated": { "exitCode": 137, "reason": "OOMKilled", "finishedAt": "2026-01-01T10:00:05Z" } },
            }] },
        });
        let found = instance(&serde_json::from_value(pod).unwrap(), 0);
        let exit = found.last_exit.unwrap();
        assert_eq!((exit.code, exit.is_out_of_memory), (Some(137), true));
        assert_eq!(found.started, Some(exit.at + Duration::from_secs(2)));
    }

    fn pod(name: &str, uid: &str) -> Pod {
        serde_json::from_value(serde_json::json!({ "metadata": { "name": name, "uid": uid } })).unwrap()
    }

    #[test]
    fn only_a_pod_that_is_known_to_hold_its_address_has_an_endpoint() {
        let has_endpoint = |pointer: &str, value: Value| {
            let mut pod: Value = serde_json::from_str(include_str!("../recorded/pod.json")).unwrap();
            *pod.pointer_mut(pointer).unwrap() = value;
            instance(&serde_json::from_value(pod).unwrap(), 1)
                .endpoint()
                .is_some()
        };
        assert!(!has_endpoint(
            "/metadata",
            json!({ "deletionTimestamp": "2026-01-01T00:00:00Z" })
        ));
        assert!(!has_endpoint(
            "/status/containerStatuses/0/state",
            json!({ "terminated": { "exitCode": 255 } })
        ));

        for (containers_ready, [kind, status, reason], expected) in [
            ("True", ["Ready", "True", ""], true),
            ("False", ["Ready", "False", "ContainersNotReady"], true),
            ("True", ["Ready", "False", "ReadinessGatesNotReady"], true),
            ("True", ["Ready", "False", ""], false),
            ("False", ["PodReadyToStartContainers", "False", ""], false),
            (
                "True",
                ["DisruptionTarget", "True", "TerminationByKubelet"],
                false,
            ),
        ] {
            let conditions = json!([
                { "type": "ContainersReady", "status": containers_ready },
                { "type": kind, "status": status, "reason": reason },
            ]);
            assert_eq!(
                has_endpoint("/status/conditions", conditions),
                expected,
                "{kind} {reason}"
            );
        }
    }

    #[test]
    fn a_replacement_takes_the_node_of_its_name_or_else_a_free_one() {
        let mut roster = Roster::new(["n-0", "n-1", "n-2"].map(str::to_owned).into(), 1);
        roster.apply(
            [pod("a", "3"), pod("b", "2"), pod("c", "1")]
                .map(Change::Applied)
                .into(),
        );
        roster.apply([pod("a", "3"), pod("c", "1")].map(Change::Deleted).into());
        roster.apply([pod("c", "4"), pod("x", "5")].map(Change::Applied).into());
        assert_eq!(roster.to_string(), "n-0 is x, n-1 is b, n-2 is c");
        assert_eq!(roster.check_pod_count(), Ok(()));
        roster.apply(vec![Change::Applied(pod("y", "6"))]);
        assert!(roster.check_pod_count().is_err());
    }
}
