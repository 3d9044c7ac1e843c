//! The values that the templates of requests and commands can name: environment variables, ports and data directories.

use std::path::Path;

use tally_config::{Service, Url};
use tally_programs::reserve_port;
use tally_request::{Scope, Template, Within};
use tally_trial::TrialError;

use crate::requests::flawed;
use crate::{inputs, schema};

/// The scope of a trial's requests. Reserves a port for every port name in a command.
///
/// # Errors
/// If a variable or a schema is missing, or no port is free.
pub fn of_trial(service: &Service) -> Result<Scope, TrialError> {
    let environment = inputs::environment(service)?;
    let reserve = || reserve_port().map_err(|error| TrialError::Setup(format!("no port is free: {error}")));
    Ok(Scope {
        environment,
        ..with_ports(service, reserve)?
    })
}

/// A scope without environment variables, whose ports come from `allocate_port`.
pub(crate) fn with_ports(
    service: &Service,
    allocate_port: impl Fn() -> Result<u16, TrialError>,
) -> Result<Scope, TrialError> {
    let schema = service.proto.as_ref().map(|proto| schema::read(service, proto));
    let mut scope = Scope {
        schema: schema.transpose()?,
        timeout: service.connection.timeout,
        ..Scope::default()
    };
    for (owner, declared) in service.ports() {
        // A port that several nodes have gets a number of its own on the host for each of them.
        let is_shared = service.nodes_of(owner).iter().any(|node| node.shares_ports());
        let number = match declared.fixed {
            Some(fixed) if !is_shared => fixed,
            _ => allocate_port()?,
        };
        scope.ports.push((declared.key, number));
    }
    for spare in service.spare_ports() {
        scope.ports.push((spare.to_owned(), allocate_port()?));
    }
    if service.client.driver.is_some() {
        scope
            .ports
            .push((crate::protocol::DRIVER_PORT.to_owned(), allocate_port()?));
    }
    // In requests, `{{ port }}` is the service's own port.
    move_port_to_front(&mut scope, load_port_key(service));
    Ok(scope)
}

/// The key of the port on which the first target node receives the load.
fn load_port_key(service: &Service) -> &str {
    service
        .targets()
        .first()
        .map_or("", |node| node.port_key(service.topology.port.as_deref()))
}

/// The number of the port with this key.
pub fn port(scope: &Scope, key: &str) -> Option<u16> {
    scope
        .ports
        .iter()
        .find(|(known, _)| known == key)
        .map(|(_, port)| *port)
}

/// The address of the first node that receives the load.
///
/// # Errors
/// If it has no port.
pub fn own_url(service: &Service, scope: &Scope) -> Result<Url, TrialError> {
    let Some(port) = port(scope, load_port_key(service)) else {
        return Err(TrialError::input(
            "the program is not given its port",
            "put `{{ port }}` into `command`, or say where it listens with `url = \"http://127.0.0.1:8080\"`",
        ));
    };
    Ok(Url {
        scheme: service.client.protocol.clone(),
        ..loopback_url(port)
    })
}

/// Plain HTTP on this host.
pub fn loopback_url(port: u16) -> Url {
    Url {
        scheme: None,
        secure: false,
        host: "127.0.0.1".to_owned(),
        port,
        path: "/".to_owned(),
    }
}

/// Moves the port of `program` to the front, where `{{ port }}` finds it.
fn move_port_to_front(scope: &mut Scope, program: &str) {
    if let Some(place) = scope.ports.iter().position(|(name, _)| name == program) {
        scope.ports[..=place].rotate_right(1);
    }
}

/// The scope for a program's commands and for faults on it: its own port comes first, and its data directory is created.
///
/// # Errors
/// If the directory cannot be created.
pub fn of_program(program: &str, scope: &Scope, scratch: &Path) -> Result<Scope, TrialError> {
    let failed = |error: std::io::Error| TrialError::Setup(format!("{}: {error}", scratch.display()));
    let data_directory = scratch.join(program);
    std::fs::create_dir_all(&data_directory).map_err(failed)?;
    let data_directory = data_directory.canonicalize().map_err(failed)?;
    let mut scope = Scope {
        folder: Some(data_directory.display().to_string()),
        ..scope.clone()
    };
    move_port_to_front(&mut scope, program);
    Ok(scope)
}

/// Renders a command.
///
/// # Errors
/// If it names a value that `scope` lacks.
pub fn render_words(templates: &[Template], scope: &Scope, place: &str) -> Result<Vec<String>, TrialError> {
    templates
        .iter()
        .map(|template| render_word(template, scope, place))
        .collect()
}

/// Renders one word of a command; `place` names the command in errors.
///
/// # Errors
/// If it names a value that `scope` lacks.
pub fn render_word(template: &Template, scope: &Scope, place: &str) -> Result<String, TrialError> {
    let bound = template
        .bind(scope, Within::Text)
        .map_err(|invalid| flawed(place, invalid))?;
    match bound.fixed() {
        Some(text) => Ok(text.to_owned()),
        None => Err(TrialError::input(
            format!("{place} has a value of requests"),
            "a program knows `port`, `port.NAME`, `folder` and `env.VARIABLE`; in [[program]] also `node`, `index`, `host` and its `vars`",
        )),
    }
}
