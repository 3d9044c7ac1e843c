//! Starts a driver, which reads operations and writes their results, one JSON line each.
//!
//! A driver is either the program under test or a client of the service under test. It runs as the child of its
//! [host](serve_driver), which connects its standard streams to a TCP port. The load generator can then time its
//! operations like any other requests.

mod host;

use std::net::{Ipv4Addr, TcpStream};
use std::path::Path;

use tally_config::{DRIVER_PORT_VARIABLE, Service};
use tally_programs::{DRIVER_COMMAND, Program, Programs, State, last_lines};
use tally_request::Scope;
use tally_trial::TrialError;

use crate::protocol::{DRIVER_KEY, DRIVER_PORT};
use crate::scope::render_word;
pub use host::serve_driver;

/// The environment variable with the secret that every connection to the host must send first.
const KEY_VARIABLE: &str = "TALLY_DRIVER_KEY";
/// The name of the log of a driver that is a client.
const LOG_NAME: &str = "client.driver";

/// If `program` is a driver, replaces its command with `tally serve driver`, which runs the original command.
///
/// # Errors
/// If Tally's own executable cannot be found.
pub fn wrap_in_host(program: &mut Program) -> Result<(), TrialError> {
    let is_driver = program
        .environment
        .iter()
        .any(|(name, _)| name == DRIVER_PORT_VARIABLE);
    if is_driver {
        let tally = std::env::current_exe().map_err(|error| {
            TrialError::Environment(format!("Tally's own executable cannot be found: {error}"))
        })?;
        let host_command = vec![
            tally.display().to_string(),
            "serve".to_owned(),
            "driver".to_owned(),
        ];
        let driver_command = std::mem::replace(&mut program.command, host_command);
        let command_json = serde_json::Value::from(driver_command);
        program.environment.extend([
            (DRIVER_COMMAND.to_owned(), command_json.to_string()),
            (KEY_VARIABLE.to_owned(), DRIVER_KEY.clone()),
        ]);
    }
    Ok(())
}

/// A driver that is a client of the service, if there is one. Faults do not hit it.
#[derive(Debug, Default)]
pub(crate) struct Client {
    host: Option<Programs>,
    /// Whether the driver, and not the service, was found to be why a probe failed.
    pub(crate) was_stuck: bool,
    /// The warnings about earlier driver processes, each with its remedy.
    past_warnings: Vec<(String, String)>,
}

impl Client {
    /// Starts the driver. One that is already running is stopped first, and its warnings are kept.
    pub(crate) fn start(&mut self, service: &Service, scope: &Scope, logs: &Path) -> Result<(), TrialError> {
        self.past_warnings = self.warnings();
        // Dropping the old host stops it, which frees the port for the new one.
        self.host = None;
        self.host = start_client(service, scope, logs)?;
        Ok(())
    }

    pub(crate) const fn is_running(&self) -> bool {
        self.host.is_some()
    }

    pub(crate) fn note_stuck(&mut self, text: String, remedy: &str) {
        self.was_stuck = true;
        self.past_warnings.push((text, remedy.to_owned()));
    }

    /// The warnings about the current and earlier driver processes, each with its remedy.
    pub(crate) fn warnings(&self) -> Vec<(String, String)> {
        self.past_warnings
            .iter()
            .cloned()
            .chain(self.host.iter().flat_map(exit_warnings))
            .collect()
    }
}

fn start_client(service: &Service, scope: &Scope, logs: &Path) -> Result<Option<Programs>, TrialError> {
    let Some(driver) = &service.client.driver else {
        return Ok(None);
    };
    let Some((_, port)) = scope.ports.iter().find(|(name, _)| name == DRIVER_PORT) else {
        return Ok(None);
    };

    let render = |template| render_word(template, scope, "`driver` of [target]");
    let working_directory = driver.folder.as_ref().map(render).transpose()?;
    let mut program = Program {
        name: LOG_NAME.to_owned(),
        command: driver.command.iter().map(render).collect::<Result<_, _>>()?,
        environment: vec![(DRIVER_PORT_VARIABLE.to_owned(), port.to_string())],
        folder: Some(service.folder.join(working_directory.unwrap_or_default()))
            .filter(|folder| !folder.as_os_str().is_empty()),
        data: None,
        breakable_disk: false,
        power: Default::default(),
        restart: None,
        port: Some(*port),
        sandbox: tally_programs::Sandbox::default(),
    };
    for (name, value) in &driver.environment {
        program.environment.push((name.clone(), render(value)?));
    }

    wrap_in_host(&mut program)?;
    let host = Programs::start(&[program], logs).map_err(|error| TrialError::Setup(error.to_string()))?;
    let listens = |_: &State| {
        TcpStream::connect((Ipv4Addr::LOCALHOST, *port))
            .map(drop)
            .map_err(|error| tally_core::Unready(error.to_string()))
    };
    let is_cancelled = || false;
    host.until_ready(service.ready_timeout, &listens, &is_cancelled)
        .map_err(|error| TrialError::Setup(error.to_string()))?;
    Ok(Some(host))
}

/// The exits of a driver that is a client, and of its `host`, each with its remedy.
fn exit_warnings(host: &Programs) -> Vec<(String, String)> {
    let exits = host.driver_exits().into_iter().map(|exits| exits.to_string());
    let all = exits.chain(host.crashed().into_iter().map(|crash| crash.to_string()));
    let remedy = "the operations that failed with it say nothing about the service: read its log";
    all.map(|text| (text, remedy.to_owned())).collect()
}

/// The last lines of a driver that is a client, to append to an error; empty if there are none.
pub fn last_output(logs: &Path) -> String {
    let log = logs.join(format!("{LOG_NAME}.log"));
    last_lines(&log).map_or_else(String::new, |lines| {
        format!(
            "\n  the driver's last lines, from {}:\n    {}",
            log.display(),
            lines.join("\n    ")
        )
    })
}
