//! A single running container as the target: its published port, and whether it would come back from a fault.

use serde_json::Value;
use tally_config::{Fault, Managed, Url};
use tally_core::{Primitive, ProcessFault};
use tally_trial::{Trial, TrialError};

use crate::command::{docker, last_lines, run_with_timeout};
use crate::json::{entries, items, text};
use crate::secrets::register_inspected;

/// The id of the container, and where the load goes.
pub(crate) fn find(
    managed: &Managed,
    url: Option<&Url>,
    trial: &Trial<'_>,
) -> Result<(String, Url), TrialError> {
    let container = Container::find(managed, url)?;
    if trial.experiment.faults.iter().any(ends_its_victims) {
        require_restartable(&container.inspected, &[])?;
    }

    register_inspected(
        std::slice::from_ref(&container.inspected),
        trial.experiment,
        &trial.directory(),
    );

    Ok((text(&container.inspected["Id"]).to_owned(), container.url))
}

/// A running container.
struct Container {
    /// What `docker container inspect` prints for it.
    inspected: Value,
    url: Url,
}

impl Container {
    fn find(managed: &Managed, url: Option<&Url>) -> Result<Self, TrialError> {
        let inspect = [
            "container",
            "inspect",
            "--format",
            "{{json .}}",
            "--",
            &managed.name,
        ];
        let output = run_with_timeout(&mut docker(&inspect)).map_err(TrialError::setup)?;
        let inspected = serde_json::from_slice(&output.stdout).map_err(|_| {
            TrialError::input(
                format!("Docker says: {}", last_lines(&output.stderr)),
                "`docker ps` lists the containers",
            )
        })?;
        Self::new(managed, url, inspected)
    }

    fn new(managed: &Managed, url: Option<&Url>, inspected: Value) -> Result<Self, TrialError> {
        let name = &managed.name;
        let status = inspected["State"]["Status"].as_str().unwrap_or("unknown");
        if status != "running" {
            return Err(TrialError::input(
                format!("the container `{name}` is {status}"),
                "start it, or unpause it",
            ));
        }
        let url = match (url, managed.options.get("container_port")) {
            (Some(_), Some(_)) => {
                return Err(TrialError::input(
                    "`container_port` has no effect together with `url`",
                    "leave one out",
                ));
            }
            (Some(url), None) => url.clone(),
            (None, port) => published_url(name, &inspected, port)?,
        };
        Ok(Self { inspected, url })
    }
}

/// Whether the victims of a fault have to be started again.
pub(crate) fn ends_its_victims(fault: &Fault) -> bool {
    matches!(
        fault.kind.primitive(),
        Some(Primitive::Process(ProcessFault::Kill | ProcessFault::Stop(_)))
    )
}

/// Refuses to kill or stop a user's container that a restart would not restore: Docker would remove it, its published
/// port would change, or another container in `project` uses its network.
pub(crate) fn require_restartable(container: &Value, project: &[Value]) -> Result<(), TrialError> {
    let name = name_of(container);
    if container["HostConfig"]["AutoRemove"] == true {
        let what = format!("Docker would remove the container `{name}` when it is killed");
        return Err(TrialError::input(what, "run it without --rm"));
    }

    for (container_port, bindings) in entries(&container["NetworkSettings"]["Ports"]) {
        let requested_bindings = &container["HostConfig"]["PortBindings"][container_port];
        let is_fixed = |port: &str| items(requested_bindings).any(|binding| binding["HostPort"] == port);
        if let Some(port) = items(bindings)
            .map(|binding| text(&binding["HostPort"]))
            .find(|port| !is_fixed(port))
        {
            let what =
                format!("the container `{name}` would get another port than {port} when it starts again");
            return Err(TrialError::input(
                what,
                "publish a fixed one, such as 127.0.0.1:8080:8080",
            ));
        }
    }

    // The `NetworkMode` of any container that uses this one's network.
    let joining_mode = format!("container:{}", text(&container["Id"]));
    if let Some(dependent) = project
        .iter()
        .find(|other| other["HostConfig"]["NetworkMode"] == joining_mode)
    {
        return Err(TrialError::input(
            format!(
                "`{}` would be left without a network when `{name}` starts again",
                name_of(dependent)
            ),
            "remove `project`, so that the fault hits a copy of the stack",
        ));
    }
    Ok(())
}

pub(crate) fn name_of(container: &Value) -> &str {
    text(&container["Name"]).trim_start_matches('/')
}

pub(crate) fn is_running(container: &Value) -> bool {
    container["State"]["Running"] == true
}

/// Each TCP port inside a container with each of its bindings on this machine.
fn tcp_bindings(ports: &Value) -> impl Iterator<Item = (&str, &Value)> {
    let ports = ports.as_object().into_iter().flatten();
    ports
        .filter_map(|(port, bindings)| Some((port.strip_suffix("/tcp")?, bindings.as_array()?)))
        .flat_map(|(port, bindings)| bindings.iter().map(move |binding| (port, binding)))
}

/// The address at which the container publishes `container_port`, or its only port.
fn published_url(name: &str, inspected: &Value, container_port: Option<&String>) -> Result<Url, TrialError> {
    let mut published: Vec<_> = tcp_bindings(&inspected["NetworkSettings"]["Ports"]).collect();
    // A port has a binding for each version of IP.
    published.dedup_by_key(|(port, _)| *port);
    let matching: Vec<_> = published
        .iter()
        .filter(|(port, _)| container_port.is_none_or(|container_port| container_port == port))
        .collect();
    let [(_, binding)] = matching[..] else {
        let ports: Vec<&str> = published.iter().map(|(port, _)| *port).collect();
        return Err(if ports.is_empty() {
            TrialError::input(
                format!("the container `{name}` publishes no TCP port"),
                "run it with --publish, or give a `url`",
            )
        } else {
            TrialError::input(
                format!("the container `{name}` publishes {}", ports.join(" and ")),
                "name one with `container_port`",
            )
        });
    };
    // A port that is published on every address is dialled over the loopback.
    let host = match binding["HostIp"].as_str().unwrap_or_default() {
        "" | "0.0.0.0" => "127.0.0.1",
        "::" => "::1",
        host => host,
    };
    let port = binding["HostPort"].as_str().and_then(|port| port.parse().ok());
    Ok(Url {
        scheme: None,
        secure: false,
        host: host.to_owned(),
        port: port.ok_or_else(|| TrialError::Setup(format!("Docker names no port in {binding}")))?,
        path: "/".to_owned(),
    })
}
