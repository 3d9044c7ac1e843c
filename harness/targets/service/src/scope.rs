//! The values that the templates of requests and commands can name: environment variables, ports and data directories.

use std::path::Path;

use tally_config::{Service, Url};
use tally_programs::reserve_port;
use tally_request::{Name, Scope, Template, Within};
use tally_trial::TrialError;

use crate::requests::flawed;
use crate::{inputs, schema};

/// The scope of a trial's requests. Reserves a port for every port name in a command.
pub(crate) fn of_trial(service: &Service) -> Result<Scope, TrialError> {
    let environment = inputs::environment(service)?;
    let reserve = || reserve_port().map_err(|error| TrialError::Setup(format!("no port is free: {error}")));
    Ok(Scope {
        environment,
        ..with_ports(service, reserve)?
    })
}

/// A scope without environment variables, whose ports come from `port`.
pub(crate) fn with_ports(
    service: &Service,
    port: impl Fn() -> Result<u16, TrialError>,
) -> Result<Scope, TrialError> {
    let schema = service.proto.as_ref().map(|proto| schema::read(service, proto));
    let mut scope = Scope {
        schema: schema.transpose()?,
        timeout: service.connection.timeout,
        ..Scope::default()
    };
    for program in &service.programs {
        for name in program.words().flat_map(Template::names) {
            let Name::Port(name) = name else { continue };
            let name = name.as_ref().unwrap_or(&program.name);
            if scope.ports.iter().all(|(known, _)| known != name) {
                scope.ports.push((name.clone(), port()?));
            }
        }
    }
    if !service.client.driver.is_empty() {
        scope
            .ports
            .push((crate::protocol::DRIVER_PORT.to_owned(), port()?));
    }
    // In requests, `{{ port }}` is the service's own port.
    if let Some(last) = service.programs.last() {
        own_first(&mut scope, &last.name);
    }
    Ok(scope)
}

/// The address of the last program.
pub(crate) fn own_url(service: &Service, scope: &Scope) -> Result<Url, TrialError> {
    let last = service.programs.last().map(|program| program.name.as_str());
    let port = scope.ports.iter().find(|(name, _)| Some(name.as_str()) == last);
    let Some((_, port)) = port else {
        return Err(TrialError::input(
            "the program is not given its port",
            "put `{{ port }}` into `command`, or say where it listens with `url = \"http://127.0.0.1:8080\"`",
        ));
    };
    Ok(Url {
        scheme: None,
        secure: false,
        host: "127.0.0.1".to_owned(),
        port: *port,
        path: "/".to_owned(),
    })
}

/// Moves the port of `program` to the front, where `{{ port }}` finds it.
fn own_first(scope: &mut Scope, program: &str) {
    if let Some(place) = scope.ports.iter().position(|(name, _)| name == program) {
        scope.ports[..=place].rotate_right(1);
    }
}

/// The scope for a program's commands and for faults on it: its own port comes first, and its data directory is created.
pub(crate) fn scope_of(program: &str, scope: &Scope, scratch: &Path) -> Result<Scope, TrialError> {
    let failed = |error: std::io::Error| TrialError::Setup(format!("{}: {error}", scratch.display()));
    let data = scratch.join(program);
    std::fs::create_dir_all(&data).map_err(failed)?;
    let data = data.canonicalize().map_err(failed)?;
    let mut scope = Scope {
        folder: Some(data.display().to_string()),
        ..scope.clone()
    };
    own_first(&mut scope, program);
    Ok(scope)
}

/// Renders one word of a command; `place` names the command in errors.
pub(crate) fn word(template: &Template, scope: &Scope, place: &str) -> Result<String, TrialError> {
    let bound = template
        .bind(scope, Within::Text)
        .map_err(|invalid| flawed(place, invalid))?;
    match bound.fixed() {
        Some(text) => Ok(text.to_owned()),
        None => Err(TrialError::input(
            format!("{place} has a value of requests"),
            "a program knows `port`, `port.NAME`, `folder` and `env.VARIABLE`",
        )),
    }
}
