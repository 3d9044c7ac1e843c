//! Checks a Compose file for conflicts with the containers that already run, before any of its own is created.

use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::net::{Ipv4Addr, TcpListener};
use std::path::Path;

use serde_json::{Value, json};
use tally_config::{Compose, Service};
use tally_trial::TrialError;

use super::file::{ComposeFile, reaches_host};
use super::storage::Storage;
use super::survey::Survey;
use crate::command::{docker, inspect, output};
use crate::container::{is_running, name_of};
use crate::docker::PROJECT_LABEL;
use crate::error::EngineError;
use crate::json::{entries, items, text};
use crate::owner::OWNER_LABEL;

const STOP_CONTAINER_HELP: &str =
    "stop it first, which keeps its data, or test the running stack itself with `project` in [target]";

/// All containers as Docker describes them, except the stopped ones that dead trials have left.
pub(super) fn existing_containers() -> Result<Vec<Value>, EngineError> {
    let ids = output(&mut docker(&["ps", "--all", "--quiet"]))?;
    let mut containers = inspect("container", ids.lines())?;
    containers
        .retain(|container| is_running(container) || container["Config"]["Labels"][OWNER_LABEL].is_null());
    Ok(containers)
}

/// The running containers.
pub(super) struct Neighbours(pub(super) Vec<Value>);

impl Neighbours {
    pub(super) fn among(containers: Vec<Value>) -> Self {
        Self(containers.into_iter().filter(is_running).collect())
    }

    /// Refuses a file that conflicts with a running container over a name, a network or storage. Otherwise returns
    /// notices for the user.
    pub(super) fn check_conflicts(
        &self,
        file: &ComposeFile,
        survey: &Survey,
    ) -> Result<Vec<String>, TrialError> {
        let mut notices = Vec::new();
        for other in &self.0 {
            for (name, service) in file.entries_of("services") {
                check_service(name, service, file, survey, other)?;
            }
            for (key, network) in file
                .entries_of("networks")
                .filter(|(_, network)| network["external"] == true)
            {
                let is_joined = survey.joined_networks.contains(key);
                notices.extend(check_network(text(&network["name"]), is_joined, file, other)?);
            }
        }

        let written = written_storage(survey).map_err(TrialError::environment)?;
        if written.is_empty() && survey.copied.is_empty() {
            return Ok(notices);
        }
        for other in &self.0 {
            let name = name_of(other);
            for (mounted, is_writer) in storage_of(other).map_err(TrialError::environment)? {
                // A mount that encloses the trial's storage conflicts only if it is writable: a monitor may read all of `/`.
                if let Some(trial_storage) = written.iter().find(|trial_storage| {
                    trial_storage.contains(&mounted) || (is_writer && mounted.contains(trial_storage))
                }) {
                    return Err(TrialError::input(
                        format!(
                            "the trial would write to `{trial_storage}`, which the running container `{name}` has mounted"
                        ),
                        "stop that container, or remove the entry from `shared` of [safety]",
                    ));
                }
                if is_writer
                    && survey
                        .copied
                        .iter()
                        .any(|trial_storage| trial_storage.contains(&mounted))
                {
                    notices.push(format!(
                        "`{mounted}` is copied while `{name}` can write to it, so the copy may be inconsistent"
                    ));
                }
            }
        }
        Ok(notices)
    }
}

/// Refuses a service that conflicts with the running container `other`. Compose would notice only after it has started
/// other services, which may then talk to the wrong container.
fn check_service(
    name: &str,
    service: &Value,
    file: &ComposeFile,
    survey: &Survey,
    other: &Value,
) -> Result<(), TrialError> {
    let labels = &other["Config"]["Labels"];
    let same_service = &file.0["services"][text(&labels["com.docker.compose.service"])];
    let is_same_stack = same_service.is_object()
        && (labels[PROJECT_LABEL] == file.0["name"] || same_service["image"] == other["Config"]["Image"]);

    // The trial's container gets another name, so a service that gives orders to Docker would hit the user's.
    let conflict = if service["container_name"] == name_of(other) && survey.controls_docker() {
        "has its `container_name`, while the trial shares Docker's socket"
    } else if is_same_stack && reaches_host(service) && other["HostConfig"]["NetworkMode"] == "host" {
        "it would reach on this machine's network"
    } else {
        return Ok(());
    };
    Err(TrialError::input(
        format!(
            "`{name}` cannot start beside the running container `{}`, which {conflict}",
            name_of(other)
        ),
        STOP_CONTAINER_HELP,
    ))
}

/// Checks an external network on which the container `other` may run. If the trial joins the network, no host name may resolve
/// to both `other` and a service of the trial. If the trial gets a replacement, the file must not refer to `other`. Returns a
/// notice for the user, if there is one.
fn check_network(
    network: &str,
    is_joined: bool,
    file: &ComposeFile,
    other: &Value,
) -> Result<Option<String>, TrialError> {
    let Some(attachment) = other["NetworkSettings"]["Networks"].get(network) else {
        return Ok(None);
    };
    let container = name_of(other);
    let names = items(&attachment["Aliases"])
        .chain(items(&attachment["DNSNames"]))
        .map(text);
    let names: BTreeSet<String> = names.chain([container]).map(str::to_lowercase).collect();

    if let Some(name) = host_names(file).intersection(&names).next() {
        if !is_joined {
            // On the replacement network, the name leads only to the service of the trial.
            return Ok(None);
        }
        return Err(TrialError::input(
            format!(
                "on the shared network `{network}`, `{name}` would also lead to the running container `{container}`"
            ),
            "stop that container, or remove the network from `shared` of [safety]",
        ));
    }
    if is_joined {
        return Ok(None);
    }
    if names.iter().any(|name| mentions(file, name)) {
        return Err(TrialError::input(
            format!(
                "the Compose file refers to the running container `{container}` on the external network `{network}`"
            ),
            format!("if the load may reach it, add `shared = [\"{network}\"]` to [safety]"),
        ));
    }
    Ok(Some(format!(
        "the trial cannot reach `{container}`, because `shared` of [safety] does not name the network `{network}`"
    )))
}

/// The names that the file's services answer to.
fn host_names(file: &ComposeFile) -> BTreeSet<String> {
    let mut names = Vec::new();
    for (name, service) in file.entries_of("services") {
        names.push(name.as_str());
        names.extend(service["hostname"].as_str());
        names.extend(service["container_name"].as_str());
        names.extend(
            entries(&service["networks"])
                .flat_map(|(_, attachment)| items(&attachment["aliases"]))
                .map(text),
        );
    }
    names.into_iter().map(str::to_lowercase).collect()
}

/// Whether `host` occurs as a word in the environment, entry point or command of any service.
pub(super) fn mentions(file: &ComposeFile, host: &str) -> bool {
    file.entries_of("services").any(|(_, service)| {
        let settings = json!([service["environment"], service["entrypoint"], service["command"]]).to_string();
        settings
            .split(|c: char| !c.is_alphanumeric() && !"-_.".contains(c))
            .any(|word| word == host)
    })
}

/// The user's storage that the trial can write to, including what backs each volume.
fn written_storage(survey: &Survey) -> Result<Vec<Storage>, EngineError> {
    let mut written = Vec::new();
    for storage in &survey.written {
        match storage {
            Storage::Volume(name) => written.extend(volume_and_backing(name)?),
            _ => written.push(storage.clone()),
        }
    }
    for lender in inspect("container", survey.volume_lenders.iter().map(String::as_str))? {
        written.extend(storage_of(&lender)?.into_iter().map(|(storage, _)| storage));
    }
    Ok(written)
}

/// What a container has mounted, including what backs each volume, and whether it can write to it.
fn storage_of(container: &Value) -> Result<Vec<(Storage, bool)>, EngineError> {
    let mut mounted = Vec::new();
    for mount in items(&container["Mounts"]) {
        let names = match text(&mount["Type"]) {
            "bind" => vec![Storage::of_path(Path::new(text(&mount["Source"])))],
            "volume" => volume_and_backing(text(&mount["Name"]))?,
            _ => continue,
        };
        mounted.extend(names.into_iter().map(|storage| (storage, mount["RW"] == true)));
    }
    Ok(mounted)
}

/// A volume, and the host path or remote storage that backs it, if any.
fn volume_and_backing(name: &str) -> Result<Vec<Storage>, EngineError> {
    let mut names = vec![Storage::Volume(name.to_owned())];
    for volume in inspect("volume", [name])? {
        names.extend(Storage::of_options(name, &volume["Options"]));
    }
    Ok(names)
}

/// Refuses a node with `network_mode: host` whose port is in use, because the other server would receive the load.
pub(super) fn check_host_ports(
    file: &ComposeFile,
    service: &Service,
    compose: &Compose,
) -> Result<(), TrialError> {
    // The nodes that receive the load come last.
    let load_targets = service
        .running
        .iter()
        .zip(&compose.services)
        .rev()
        .take(service.targets().len());
    for (node, name) in load_targets.filter(|(_, name)| file.0["services"][name]["network_mode"] == "host") {
        for port in node.ports.iter().filter_map(|port| port.fixed) {
            if TcpListener::bind((Ipv4Addr::LOCALHOST, port))
                .is_err_and(|error| error.kind() == ErrorKind::AddrInUse)
            {
                let what =
                    format!("`{name}` is on this machine's network, where another server has port {port}");
                return Err(TrialError::input(what, STOP_CONTAINER_HELP));
            }
        }
    }
    Ok(())
}

pub(super) fn is_internal_network(network: &str) -> bool {
    inspect("network", [network]).is_ok_and(|found| found.iter().any(|network| network["Internal"] == true))
}
