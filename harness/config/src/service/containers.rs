//! Nodes in containers: the services of a Compose file, or the pods of a workload.

use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use super::program::{FIXED_PORTS, MAX_NODES, unknown_name};
use super::{Port, Ports, Program, Service, WorkloadKind};
use crate::Invalid;
use crate::compose::ComposeService;
use crate::diagnose::Diagnostics;
use crate::keys;
use crate::keys::{Kind, Reader};

/// What network faults call the API server of Kubernetes.
pub const API_SERVER: &str = "api-server";

/// A Compose project.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Compose {
    /// Relative to the directory of the experiment file.
    pub file: PathBuf,
    /// Its name, if it already runs.
    pub project: Option<String>,
    /// The name of the Compose service of each node, in the order of [`Service::running`].
    pub services: Vec<String>,
    /// What a trial may use in place, although it is outside the project.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub shared: Vec<String>,
}

keys! {
    pub(crate) struct ContainerKeys in "[target]" {
        /// A [Compose file](../guides/compose.md), which Tally starts for each trial, or a directory, for what `docker compose up` runs there. Each container is a node.
        compose: Option<PathBuf>;
        /// compose: the services that receive the load and have `roles`, if there are several. `*` matches any text: `["etcd-*"]`.
        services: Vec<String>;
        /// compose: the name of a project that already runs. Tally uses it instead of starting one, and leaves it running.
        project: Option<String>;
        /// workload: how many pods it has. With this key [each pod is a node](../guides/kubernetes.md#each-pod-as-a-node), with roles and faults of its own.
        pods: Option<usize> = Kind::integer(1, 64);
        /// compose, pods: names for ports inside the containers, `{ client = 2379, peer = 2380 }`. They need not be published.
        ports: Ports = FIXED_PORTS;
    }
}

impl Service {
    /// Whether its nodes are containers.
    pub const fn has_containers(&self) -> bool {
        let are_pods_nodes = self.workload.is_some() && !self.running.is_empty();
        self.compose.is_some() || are_pods_nodes
    }

    /// The endpoints outside the service whose connections from its nodes a network fault can affect.
    pub const fn external_endpoints(&self) -> &'static [&'static str] {
        if self.workload.is_some() {
            &[API_SERVER]
        } else {
            &[]
        }
    }

    /// Lists the containers as nodes, those that receive the load last.
    pub(super) fn read_containers(
        &mut self,
        keys: &ContainerKeys,
        file: &Reader,
        target: &Reader,
        diagnostics: &mut Diagnostics,
    ) {
        target.refuse_without(&["services", "project"], "compose", diagnostics);
        target.refuse_without(&["pods"], "workload", diagnostics);
        if let Some(path) = &keys.compose {
            let help = "Compose starts the service: remove it";
            target.refuse(&["command", "container", "workload"], help, diagnostics);
            file.refuse(&["program"], help, diagnostics);
            if !target.has("driver") {
                target.refuse(&["environment", "working_dir"], help, diagnostics);
            }
            let (services, nodes) = compose_nodes(path, keys, file, target, diagnostics)
                .into_iter()
                .unzip();
            self.running = nodes;
            self.compose = Some(Compose {
                file: path.clone(),
                project: keys.project.clone(),
                services,
                shared: Vec::new(),
            });
        } else if let (Some(workload), Some(count)) = (&self.workload, keys.pods) {
            let help = "the number of pods is fixed, and Tally reaches each by itself: remove one of them";
            target.no_effect(
                &["manifest", "patch", "scaler", "port_forward"],
                "with `pods`",
                help,
                diagnostics,
            );
            let group = match workload.object.kind {
                WorkloadKind::Pods => "pod".to_owned(),
                _ => node_name(&workload.object.name),
            };
            self.running = (0..count)
                .map(|index| container_node(format!("{group}-{index}"), Some(&group)))
                .collect();
        } else {
            target.no_effect(
                &["ports"],
                "without `compose` or `pods`",
                "remove it",
                diagnostics,
            );
            if self
                .workload
                .as_ref()
                .is_some_and(|workload| workload.object.kind == WorkloadKind::Pods)
            {
                target.report_incomplete(
                    "pods that are selected by labels need `pods`",
                    "say how many there are: `pods = 3`",
                    diagnostics,
                );
            }
            return;
        }

        target.refuse(
            &["program", "dependencies", "links"],
            "it applies to programs that Tally starts: remove it",
            diagnostics,
        );
        // The load port becomes the first port, which is the default, so the topology no longer needs to name it.
        let load_port = self.topology.port.take();
        let ports = node_ports(keys, load_port.as_deref(), target, diagnostics);
        for node in &mut self.running {
            // The first port is known by the name of its node, and the others as `NODE.PORT`.
            let keyed = ports.iter().enumerate().map(|(index, port)| Port {
                key: if index == 0 {
                    node.name.clone()
                } else {
                    format!("{}.{}", node.name, port.name)
                },
                ..port.clone()
            });
            node.ports = keyed.collect();
        }
    }
}

/// The ports of every node. The first receives the load.
fn node_ports(
    keys: &ContainerKeys,
    load_port: Option<&str>,
    target: &Reader,
    diagnostics: &mut Diagnostics,
) -> Vec<Port> {
    let mut ports = keys.ports.0.clone();
    // Every named port needs a number, and without named ports the key `port` must give one.
    if ports.iter().any(|port| port.fixed.is_none()) || ports.is_empty() && !target.has("port") {
        let help = "add the port inside the containers, `port = 5432`, or several: `ports = { sql = 5432, api = 8008 }`";
        target.report_incomplete(
            "[target] does not say on which port the nodes listen",
            help,
            diagnostics,
        );
    }

    // Move the port that receives the load to the front, or add it there if it is an undeclared number.
    let Some(load_port) = load_port else { return ports };
    if let Some(index) = ports.iter().position(|port| port.is_called(load_port)) {
        ports[..=index].rotate_right(1);
    } else if let Ok(number) = load_port.parse() {
        let undeclared = Port {
            name: load_port.to_owned(),
            key: String::new(),
            fixed: Some(number),
        };
        ports.insert(0, undeclared);
    } else {
        target
            .invalid(
                "port",
                "F0507",
                format!("no port is named `{}`", load_port.escape_debug()),
                diagnostics,
            )
            .label("refers to nothing")
            .help("write its number, or name it in `ports`");
    }
    ports
}

fn container_node(name: String, cluster: Option<&str>) -> Program {
    Program {
        name,
        cluster: cluster.map(str::to_owned),
        ..Program::default()
    }
}

/// The name by which faults refer to a service or a workload.
pub fn node_name(name: &str) -> String {
    name.to_ascii_lowercase()
        .replace(|c: char| !c.is_ascii_alphanumeric(), "-")
}

/// Whether `name` matches `pattern`, in which `*` stands for any text.
fn matches_glob(pattern: &str, name: &str) -> bool {
    let Some((prefix, after_prefix)) = pattern.split_once('*') else {
        return pattern == name;
    };
    let (middle, suffix) = after_prefix.rsplit_once('*').unwrap_or(("", after_prefix));
    let Some(mut rest) = name.strip_prefix(prefix) else {
        return false;
    };
    for literal in middle.split('*') {
        let Some((_, after)) = rest.split_once(literal) else {
            return false;
        };
        rest = after;
    }
    rest.ends_with(suffix)
}

/// Each node with the name of its Compose service. The list is empty if the file or `services` was reported as invalid.
fn compose_nodes(
    path: &Path,
    keys: &ContainerKeys,
    file: &Reader,
    target: &Reader,
    diagnostics: &mut Diagnostics,
) -> Vec<(String, Program)> {
    let parsed = match &file.compose {
        Some((read, folder)) => read(&folder.join(path)),
        None => Err(Invalid::new(
            "this command reads no Compose files",
            "use `tally run`",
        )),
    };
    let checked = parsed.and_then(|compose_services| {
        match compose_services
            .iter()
            .map(|service| service.replicas)
            .sum::<usize>()
        {
            1..=MAX_NODES => Ok(compose_services),
            count => Err(Invalid::new(
                format!("it has {count} containers"),
                format!("Tally takes 1 to {MAX_NODES}; COMPOSE_PROFILES enables profiles"),
            )),
        }
    });
    let compose_services = match checked {
        Ok(compose_services) => compose_services,
        Err(Invalid { problem, help }) => {
            target
                .invalid("compose", "F0507", problem, diagnostics)
                .label("this file")
                .help(help);
            return Vec::new();
        }
    };

    let names: Vec<&str> = compose_services
        .iter()
        .map(|service| service.name.as_str())
        .collect();
    if keys.services.is_empty() && compose_services.len() > 1 {
        let help = format!(
            "add `services = [\"{}\"]`; there are {}",
            names[0],
            names.join(", ")
        );
        target.report_incomplete(
            "[target] does not say which services receive the load",
            help,
            diagnostics,
        );
        return Vec::new();
    }
    if let Some(pattern) = keys
        .services
        .iter()
        .find(|pattern| !names.iter().any(|name| matches_glob(pattern, name)))
    {
        unknown_name(target, "services", ("service", pattern), &names, diagnostics);
        return Vec::new();
    }

    let receives_load = |service: &&ComposeService| {
        compose_services.len() == 1
            || keys
                .services
                .iter()
                .any(|pattern| matches_glob(pattern, &service.name))
    };
    let (targets, others): (Vec<_>, Vec<_>) = compose_services.iter().partition(receives_load);
    let target_cluster = (targets.len() > 1).then(|| cluster_name(&targets, &names));

    let mut nodes: Vec<(String, Program)> = Vec::new();
    for service in others.into_iter().chain(targets) {
        let name = node_name(&service.name);
        let is_scaled = service.replicas > 1;
        let cluster = match target_cluster.as_deref() {
            Some(cluster) if receives_load(&service) => Some(cluster),
            _ if is_scaled => Some(name.as_str()),
            _ => None,
        };
        for number in 1..=service.replicas {
            let name = if is_scaled {
                format!("{name}-{number}")
            } else {
                name.clone()
            };
            if nodes.iter().any(|(_, other)| other.name == name) {
                diagnostics.report_duplicate_name(&target.place_of("compose"), "node", &name);
            }
            nodes.push((service.name.clone(), container_node(name, cluster)));
        }
    }
    nodes
}

/// What several services are called together: `etcd` for `etcd-1` and `etcd-2`. Without a common stem it is `node`.
/// The suffix `-all` keeps it apart from the names in `taken`.
fn cluster_name(services: &[&ComposeService], taken: &[&str]) -> String {
    let stem = |service: &ComposeService| {
        node_name(service.name.trim_end_matches(|c: char| !c.is_ascii_alphabetic()))
    };
    let mut name = stem(services[0]);
    if name.is_empty() || services.iter().any(|service| stem(service) != name) {
        "node".clone_into(&mut name);
    }
    while taken.iter().any(|other| node_name(other) == name) {
        name.push_str("-all");
    }
    name
}
