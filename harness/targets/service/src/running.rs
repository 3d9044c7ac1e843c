//! Prepares a trial: starts the programs of the service, finds its address, and waits until it is ready.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use tally_clients::Options;
use tally_config::{Experiment, Plan, Service, Url};
use tally_programs::{Commands, Programs, State, reserve_port};
use tally_request::{Name, Scope, Template, Within};

use crate::address;
use crate::disks;
use crate::fault;
use crate::inputs;
use crate::probe::Probe;
use crate::remote::RemoteTarget;
use crate::requests::BoundLoads;
use crate::requests::flawed;
use crate::routes::ProxiedRoutes;
use crate::runtime;
use crate::schema;
use crate::secrets;
use tally_trial::TrialError;

/// Interval for polling the readiness of a service that Tally did not start.
const PAUSE: Duration = Duration::from_millis(100);

/// A service that is ready.
#[derive(Debug)]
pub(crate) struct RunningService {
    pub(crate) programs: Option<Programs>,
    pub(crate) questions: BoundLoads,
    /// The proxied connections that faults will hit; all others go directly to their program.
    pub(crate) ways: ProxiedRoutes,
    /// The commands of command-based faults, by fault name.
    pub(crate) commands: Vec<(String, Commands)>,
    pub(crate) logs: PathBuf,
    /// The remote environment, if the service does not run on this machine.
    pub(crate) remote: Option<Arc<dyn RemoteTarget>>,
    /// The URL that requests go to.
    pub(crate) url: Url,
    /// The scope that its requests were bound with.
    pub(crate) scope: Scope,
    /// How long a program may take to be ready after a fault.
    pub(crate) restart_limit: Duration,
    probe: Probe,
    /// The command that prints the log of a service in a runtime such as Docker.
    log_command: Option<Vec<String>>,
}

impl RunningService {
    /// Reads the files, starts the programs and waits until the service is ready. Programs keep their data in `scratch`
    /// and write to files in `logs`. `tag` names the trial: no other request has ids that begin with it. It gives up once
    /// `called_off` says so.
    ///
    /// # Errors
    /// See [`TrialError`]; then no process is left.
    pub(crate) fn prepare(
        experiment: &Experiment,
        service: &Service,
        plan: &Plan,
        tag: &str,
        (scratch, logs): (&Path, &Path),
        called_off: &dyn Fn() -> bool,
    ) -> Result<Self, TrialError> {
        disks::must_be_possible(experiment)?;
        let mut scope = Scope {
            environment: inputs::environment(service)?,
            ports: ports(service)?,
            schema: service
                .proto
                .as_ref()
                .map(|proto| schema::read(service, proto))
                .transpose()?,
            timeout: service.connection.timeout,
            ..Scope::default()
        };
        let managed = service.managed.as_ref();
        let instance = managed
            .map(|managed| runtime::find(managed, service.url.as_ref()))
            .transpose()?;
        let given = instance
            .as_ref()
            .map(|found| found.url())
            .or(service.url.as_ref());
        let url = match given {
            Some(url) => url.clone(),
            None => own_url(service, &scope)?,
        };
        // In requests, `{{ port }}` is the service's own port.
        if let Some(last) = service.programs.last() {
            own_first(&mut scope, &last.name);
        }
        let addresses = if given.is_some() {
            address::addresses(service, &url)?
        } else {
            address::own(url.port)
        };
        // All mistakes in the file are reported before anything is started.
        let bind = |scope: &Scope| {
            let inputs = inputs::read(service, plan, &url.authority())?;
            // Files of requests may name variables and hold credentials too.
            let requests: Vec<_> = inputs.iter().map(|input| &input.requests).collect();
            secrets::register(&(experiment, requests), experiment, logs);
            BoundLoads::bind(experiment, service, plan, inputs, scope, &url.authority(), tag)
        };
        // Without a schema file, the methods must come from the running server by reflection.
        let needs_reflection = service.is_called() && scope.schema.is_none();
        let questions = if needs_reflection {
            BoundLoads::default()
        } else {
            bind(&scope)?
        };
        address::must_be_free(service, &addresses)?;
        let ways = ProxiedRoutes::open(service, plan, &addresses, &scope)?;
        let probe = Probe::new(
            experiment,
            service,
            &url,
            &ways.entry().unwrap_or(addresses),
            &scope,
        )?;
        let commands = fault::commands(service, instance.as_deref(), plan, &scope, scratch)?;
        fault::must_be_there(&commands)?;
        let programs = if service.programs.is_empty() {
            None
        } else {
            Some(start(experiment, service, &scope, &ways, scratch, logs)?)
        };
        let mut running = Self {
            programs,
            questions,
            ways,
            commands,
            logs: logs.to_owned(),
            remote: None,
            url: url.clone(),
            scope,
            // Longer than at the first start, because it must recover its data.
            restart_limit: service.patience * 2,
            probe,
            log_command: instance.map(|instance| instance.log_command()),
        };
        let ready = running
            .until_ready(service.patience, &url, called_off)
            .map_err(TrialError::Setup);
        let ready = ready.and_then(|()| {
            if needs_reflection {
                running.scope.schema = Some(schema::ask(
                    service,
                    &url,
                    running.probe.endpoint(),
                    &running.scope,
                )?);
                running.questions = bind(&running.scope)?;
            }
            Ok(())
        });
        match ready {
            Ok(()) => Ok(running),
            Err(problem) => match (running.stop(), problem) {
                (Err(left), TrialError::Setup(problem)) => {
                    Err(TrialError::Setup(format!("{problem}; {left}")))
                }
                (_, problem) => Err(problem),
            },
        }
    }

    fn until_ready(
        &self,
        patience: Duration,
        url: &Url,
        called_off: &dyn Fn() -> bool,
    ) -> Result<(), String> {
        if let Some(programs) = &self.programs {
            let ready = |state: &State| self.probe.is_ready(state);
            return programs
                .until_ready(patience, &ready, called_off)
                .map_err(|error| error.to_string());
        }
        let began = Instant::now();
        let mut tries = 0;
        loop {
            tries += 1;
            let why = match self.probe.ask() {
                Ok(()) => return Ok(()),
                Err(why) => why,
            };
            if began.elapsed() >= patience || called_off() {
                let word = if tries == 1 { "try" } else { "tries" };
                return Err(format!(
                    "{url} is not ready after {tries} {word}: {why}; is the service running there?"
                ));
            }
            std::thread::sleep(PAUSE);
        }
    }

    /// Attaches the remote environment that observes the service and injects its faults.
    pub(crate) fn on(mut self, remote: Arc<dyn RemoteTarget>) -> Self {
        self.remote = Some(remote);
        self
    }

    /// The generator options that are common to all requests to the service.
    pub(crate) fn options(&self) -> Options {
        self.probe.options()
    }

    pub(crate) fn probe(&self) -> &Probe {
        &self.probe
    }

    /// Saves the end of the log that the service's runtime keeps, and returns the file.
    pub(crate) fn save_runtime_log(&self) -> Option<PathBuf> {
        let (program, arguments) = self.log_command.as_ref()?.split_first()?;
        let output = std::process::Command::new(program)
            .args(arguments)
            .output()
            .ok()?;
        let file = self.logs.join("service.log");
        std::fs::create_dir_all(&self.logs).ok()?;
        let log = [output.stdout, output.stderr].concat();
        std::fs::write(&file, tally_secrets::mask_bytes(&log)).ok()?;
        Some(file)
    }

    /// Ends what was started. Its data stays until the verdict is known.
    ///
    /// # Errors
    /// What is left, by name.
    pub(crate) fn stop(self) -> Result<(), String> {
        let stop = |programs: Programs| programs.stop().map_err(|left| left.to_string());
        self.programs.map_or(Ok(()), stop)
    }
}

/// Reserves a port for every program that is given one, and for every other port name in a command.
fn ports(service: &Service) -> Result<Vec<(String, u16)>, TrialError> {
    let reserve = |name: &str| match reserve_port() {
        Ok(port) => Ok((name.to_owned(), port)),
        Err(error) => Err(TrialError::Setup(format!("no port is free: {error}"))),
    };
    names_of_ports(service).into_iter().map(reserve).collect()
}

/// The port names that commands use.
fn names_of_ports(service: &Service) -> Vec<&str> {
    let mut names: Vec<&str> = Vec::new();
    for program in &service.programs {
        for name in program.words().flat_map(Template::names) {
            let name = match name {
                Name::Port(None) => &program.name,
                Name::Port(Some(other)) => other,
                _ => continue,
            };
            if !names.contains(&name.as_str()) {
                names.push(name);
            }
        }
    }
    names
}

/// Validates an experiment against the files that it names, without starting anything. Environment variables may be missing: only
/// a run needs them.
///
/// # Errors
/// What is wrong with which file, or with what refers to it.
pub fn check_files(experiment: &Experiment, service: &Service) -> Result<(), TrialError> {
    disks::must_be_possible(experiment)?;
    for named in service.files() {
        if let Err(error) = std::fs::metadata(service.file(named)) {
            let what = format!("{} cannot be read: {error}", named.display());
            return Err(TrialError::input(
                what,
                "names of files are relative to the experiment",
            ));
        }
    }
    let names = names_of_ports(service).into_iter();
    let schema = service.proto.as_ref().map(|proto| schema::read(service, proto));
    let mut scope = Scope {
        any_environment: true,
        ports: names.map(|name| (name.to_owned(), 1)).collect(),
        schema: schema.transpose()?,
        ..Scope::default()
    };
    if service.is_called() && scope.schema.is_none() {
        return Ok(()); // only the running server can tell its methods
    }
    let authority = match (&service.url, service.programs.last()) {
        (Some(url), _) => url.authority(),
        (None, Some(_)) => own_url(service, &scope)?.authority(),
        (None, None) => "127.0.0.1".to_owned(), // found later, on its cluster or in its runtime
    };
    if let Some(last) = service.programs.last() {
        own_first(&mut scope, &last.name);
    }
    let plan = Plan::expand(experiment);
    let scratch =
        tempfile::tempdir().map_err(|error| TrialError::Setup(format!("no temporary folder: {error}")))?;
    fault::commands(service, None, &plan, &scope, scratch.path())?;
    let inputs = inputs::read(service, &plan, &authority)?;
    BoundLoads::bind(experiment, service, &plan, inputs, &scope, &authority, "0").map(drop)
}

/// The address of the last program.
fn own_url(service: &Service, scope: &Scope) -> Result<Url, TrialError> {
    let last = service.programs.last().map(|program| program.name.as_str());
    let port = scope.ports.iter().find(|(name, _)| Some(name.as_str()) == last);
    let Some((_, port)) = port else {
        return Err(TrialError::input(
            "nobody tells the program its port",
            "put `{{ port }}` into `command`, or say where it listens with `url = \"http://127.0.0.1:8080\"`",
        ));
    };
    Ok(Url {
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

/// The scope for a program's commands and for faults on it: its own port comes first, and its data folder is created.
pub(crate) fn scope_of(program: &str, scope: &Scope, scratch: &Path) -> Result<Scope, TrialError> {
    let trouble = |error: std::io::Error| TrialError::Setup(format!("{}: {error}", scratch.display()));
    let data = scratch.join(program);
    std::fs::create_dir_all(&data).map_err(trouble)?;
    let data = data.canonicalize().map_err(trouble)?;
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
        .map_err(|flaw| flawed(place, flaw))?;
    match bound.fixed() {
        Some(text) => Ok(text.to_owned()),
        None => Err(TrialError::input(
            format!("{place} has a value of requests"),
            "a program knows `port`, `port.NAME`, `folder` and `env.VARIABLE`",
        )),
    }
}

fn start(
    experiment: &Experiment,
    service: &Service,
    scope: &Scope,
    ways: &ProxiedRoutes,
    scratch: &Path,
    logs: &Path,
) -> Result<Programs, TrialError> {
    let mut programs = Vec::new();
    for program in &service.programs {
        let mut scope = scope_of(&program.name, scope, scratch)?;
        ways.lead(&program.name, &mut scope.ports);
        let place = format!("the command of `{}`", program.name);
        let write = |template: &Template| word(template, &scope, &place);
        let folder = program
            .folder
            .as_ref()
            .map_or_else(|| service.folder.clone(), |own| service.folder.join(own));
        programs.push(tally_programs::Program {
            name: program.name.clone(),
            data: scope.folder.as_ref().map(PathBuf::from),
            breakable_disk: disks::may_be_hit(experiment, &program.name),
            command: program.command.iter().map(write).collect::<Result<_, _>>()?,
            environment: program
                .environment
                .iter()
                .map(|(name, value)| Ok((name.clone(), write(value)?)))
                .collect::<Result<_, TrialError>>()?,
            folder: (!folder.as_os_str().is_empty()).then_some(folder),
            port: scope
                .ports
                .iter()
                .find(|(name, _)| *name == program.name)
                .map(|(_, port)| *port),
        });
    }
    Programs::start(&programs, logs).map_err(|error| TrialError::Setup(error.to_string()))
}
