//! A running Docker container as the service: finds its published port, kills it and pauses it.

use std::process::Command;

use serde_json::Value;
use tally_config::{Managed, Service, Url};
use tally_core::{Primitive, ProcessFault};
use tally_programs::Commands;
use tally_trial::{Deployment, Target, Trial, TrialError};

use crate::external::External;
use crate::fault::Prepared;

/// A service in a Docker container that is already running.
#[derive(Clone, Copy, Debug)]
pub struct DockerTarget<'a>(pub &'a Service, pub &'a Managed);

impl Target for DockerTarget<'_> {
    fn start<'a>(&'a self, trial: &'a Trial<'a>) -> Result<Box<dyn Deployment + 'a>, TrialError> {
        let container = Container::find(self.1, self.0.url.as_ref())?;
        let mut external = External::at(trial, self.0, container.url.clone())?;
        external.log_command = container.log_command();
        for fault in &trial.plan.faults {
            if let Some(Primitive::Process(process)) = fault.kind.primitive() {
                let commands = container.fault(process)?;
                external.service.commands.push(Prepared {
                    fault: fault.name.clone(),
                    victim: self.0.asked().to_owned(),
                    commands,
                });
            }
        }
        Ok(Box::new(external))
    }
}

/// A running container.
struct Container {
    name: String,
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
        let output = Command::new("docker").args(inspect).output();
        let output = output.map_err(|error| TrialError::Setup(format!("`docker` cannot be run: {error}")))?;
        let inspected = serde_json::from_slice(&output.stdout).map_err(|_| {
            let stderr = String::from_utf8_lossy(&output.stderr);
            TrialError::input(
                format!("Docker says: {}", stderr.trim()),
                "`docker ps` lists the containers",
            )
        })?;
        Self::new(managed, url, inspected)
    }

    fn new(managed: &Managed, url: Option<&Url>, inspected: Value) -> Result<Self, TrialError> {
        let name = managed.name.clone();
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
            (None, port) => published(&name, &inspected, port)?,
        };
        Ok(Self { name, inspected, url })
    }

    /// Refuses to kill a container that would not come back as it was.
    fn must_come_back(&self) -> Result<(), TrialError> {
        let (name, port) = (&self.name, self.url.port.to_string());
        if self.inspected["HostConfig"]["AutoRemove"] == true {
            let what = format!("Docker would remove the container `{name}` when it is killed");
            return Err(TrialError::input(what, "run it without --rm"));
        }
        let has_port = |ports: &Value| bindings(ports).any(|(_, binding)| binding["HostPort"] == port);
        if has_port(&self.inspected["NetworkSettings"]["Ports"])
            && !has_port(&self.inspected["HostConfig"]["PortBindings"])
        {
            let what =
                format!("the container `{name}` would get another port than {port} when it starts again");
            return Err(TrialError::input(
                what,
                "publish a fixed one: --publish 127.0.0.1:8080:8080",
            ));
        }
        Ok(())
    }

    fn log_command(&self) -> Vec<String> {
        let id = self.inspected["Id"].as_str().unwrap_or_default();
        ["docker", "logs", "--tail", "1000", id]
            .map(str::to_owned)
            .to_vec()
    }

    /// The commands that begin, end and prove a fault. A process of its own runs them, so the fault ends even if Tally is killed.
    fn fault(&self, fault: ProcessFault) -> Result<Commands, TrialError> {
        let (begin, undo, status) = match fault {
            ProcessFault::Kill => {
                self.must_come_back()?;
                ("kill", "start", "exited")
            }
            ProcessFault::Pause => ("pause", "unpause", "paused"),
            ProcessFault::LimitMemory(_) | ProcessFault::Stop(_) => {
                return Err(TrialError::Setup(
                    "Docker has no `memory` and no `stop`".to_owned(),
                ));
            }
        };
        // The id is the argument `$0`, never a part of the script.
        let id = self.inspected["Id"].as_str().unwrap_or_default();
        let shell = |script: String| ["sh", "-c", &script, id].map(str::to_owned).to_vec();
        let is = |status| {
            format!(r#"[ "$(docker container inspect --format '{{{{.State.Status}}}}' "$0")" = {status} ]"#)
        };
        Ok(Commands {
            begin: shell(format!(r#"docker {begin} "$0""#)),
            // `docker unpause` fails for a container that is not paused.
            undo: shell(format!(r#"docker {undo} "$0" || {}"#, is("running"))),
            proof: shell(is(status)),
            proves: Some(format!("the status `{status}` in Docker")),
            environment: Vec::new(),
            folder: None,
        })
    }
}

/// Each TCP port inside a container with each of its bindings on this machine.
fn bindings(ports: &Value) -> impl Iterator<Item = (&str, &Value)> {
    let ports = ports.as_object().into_iter().flatten();
    ports
        .filter_map(|(port, bindings)| Some((port.strip_suffix("/tcp")?, bindings.as_array()?)))
        .flat_map(|(port, bindings)| bindings.iter().map(move |binding| (port, binding)))
}

/// The address at which the container publishes `wanted`, or its only port.
fn published(name: &str, inspected: &Value, wanted: Option<&String>) -> Result<Url, TrialError> {
    let mut all: Vec<_> = bindings(&inspected["NetworkSettings"]["Ports"]).collect();
    // A port has a binding for each version of IP.
    all.dedup_by_key(|(port, _)| *port);
    let fitting: Vec<_> = all
        .iter()
        .filter(|(port, _)| wanted.is_none_or(|wanted| wanted == port))
        .collect();
    let [(_, binding)] = fitting[..] else {
        let ports: Vec<&str> = all.iter().map(|(port, _)| *port).collect();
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
