//! Starts a Compose file for one trial, isolated from the user's own containers and data.
//!
//! `ports` and `subnets` remove the settings that would collide with the user's stack. `survey` lists the other
//! resources that the file uses outside its project, and `neighbours` checks them for conflicts with running
//! containers. Then `copy` copies the storage, and `rewrite` produces the file that Compose runs.

mod copy;
mod file;
mod neighbours;
mod overrides;
mod ports;
mod rejection;
mod rewrite;
mod storage;
mod subnets;
mod survey;
#[cfg(test)]
mod tests;

use std::cell::OnceCell;
use std::path::Path;
use std::time::{Duration, Instant};

use serde_json::{Value, json};
use tally_config::{Access, Compose, Experiment, Service, Touch};
use tally_core::Context as _;
use tally_trial::{Trial, TrialError};

use crate::command::{docker, last_lines, output, run_with_input, run_with_timeout};
use crate::container::{ends_its_victims, require_restartable};
use crate::docker::{Docker, Selection};
use crate::engine::{Engine as _, State};
use crate::error::EngineError;
use crate::owner::OWNER;
use crate::secrets::{register_compose, register_inspected};
use file::ComposeFile;
pub use file::{compose_services, compose_version, describe_compose};
use neighbours::Neighbours;
pub use overrides::compose_overrides;
use survey::Survey;

fn read_compose_file(service: &Service, compose: &Compose) -> Result<ComposeFile, TrialError> {
    ComposeFile::read(&service.folder.join(&compose.file))
        .map_err(|invalid| TrialError::input(invalid.problem, invalid.help))
}

/// Registers the secrets of the experiment's Compose file, if it has one. `runs` is the folder that its runs
/// are stored in. Docker need not run.
pub fn register_compose_secrets(experiment: &Experiment, runs: &Path) {
    // A file that cannot be read starts nothing, and is reported where it is needed.
    if let Some(service) = experiment.service()
        && let Some(compose) = &service.compose
        && let Ok(file) = read_compose_file(service, compose)
    {
        register_compose(&file.0, experiment, runs);
    }
}

/// What starting the service's Compose file touches; nothing if Tally starts none. Docker need not run.
///
/// # Errors
/// If the file uses something that Tally cannot keep apart, and that `shared` does not name.
pub fn compose_footprint(experiment: &Experiment, service: &Service) -> Result<Vec<Touch>, TrialError> {
    match &service.compose {
        Some(compose) if compose.project.is_none() => {
            let mut file = read_compose_file(service, compose)?;
            // No port is reserved for the load yet. 0 stands for any free one, as it does in Docker.
            let ports = ports::release(&mut file, &ports::Clients::of(experiment, service), &[], 0)?;
            let mut touches = Survey::of(&file, &compose.shared, &service.folder)?.touches;
            let name = compose.file.display().to_string();
            let notices = ports
                .notices
                .into_iter()
                .chain(ignored_overrides_notice(service, compose));
            touches.extend(notices.map(|notice| Touch::new(Access::Read, &name, notice)));
            Ok(touches)
        }
        _ => Ok(Vec::new()),
    }
}

/// If the experiment names a single file: a notice of the override files that `docker compose up` would apply as well.
fn ignored_overrides_notice(service: &Service, compose: &Compose) -> Option<String> {
    let path = service.folder.join(&compose.file);
    if path.is_dir() {
        return None;
    }
    let directory = compose
        .file
        .parent()
        .filter(|parent| !parent.as_os_str().is_empty());
    Some(format!(
        "{} is left out; `compose = \"{}\"` runs what `docker compose up` would",
        compose_overrides(&path)?,
        directory.unwrap_or(Path::new(".")).display()
    ))
}

/// Refuses a fault that would not leave the `containers` of a running project as they are.
fn check_victims(
    service: &Service,
    compose: &Compose,
    containers: &[Value],
    trial: &Trial<'_>,
) -> Result<(), TrialError> {
    let is_ended_by_a_fault = |node_name: &String| {
        let mut faults = trial.experiment.faults.iter();
        faults.any(|fault| ends_its_victims(fault) && fault.selector.among.contains(node_name))
    };
    for (node, name) in service.running.iter().zip(&compose.services) {
        if !is_ended_by_a_fault(&node.name) {
            continue;
        }
        for container in containers {
            if container["Config"]["Labels"]["com.docker.compose.service"] == *name {
                require_restartable(container, containers)?;
            }
        }
    }
    Ok(())
}

/// Starts the file, or finds the project that already runs. If the port of `url` is replaced, `service` connects to the new one.
pub(crate) fn start(
    service: &mut Service,
    compose: &Compose,
    trial: &Trial<'_>,
) -> Result<Docker, TrialError> {
    let no_docker =
        |why: EngineError| TrialError::Environment(format!("`compose` of [target] needs Docker: {why}"));
    output(&mut docker(&["version"])).map_err(no_docker)?;

    let path = service.folder.join(&compose.file);
    let mut file = read_compose_file(service, compose)?;
    // The file is read for each trial, and may have been edited since the run began.
    register_compose(&file.0, trial.experiment, &trial.directory());

    if let Some(name) = &compose.project {
        let project =
            Docker::attach(Selection::Project(name.clone()), &compose.services).map_err(no_docker)?;
        project.check().map_err(|why| {
            TrialError::input(
                format!("`project` of [target]: in `{name}`, {why}"),
                "`docker compose ls` lists the projects that run",
            )
        })?;
        // The containers may have been started from another version of the file, or with other variables.
        let containers = project.inspect_containers().map_err(no_docker)?;
        register_inspected(&containers, trial.experiment, &trial.directory());
        check_victims(service, compose, &containers, trial)?;
        return Ok(project);
    }

    let containers = neighbours::existing_containers().map_err(no_docker)?;
    let mut notices = release_ports(&mut file, service, &containers, trial)?;
    let networks = subnets::existing_networks(&file).map_err(no_docker)?;
    notices.extend(subnets::release(
        &mut file,
        &json!(service).to_string(),
        &networks,
    )?);
    notices.extend(ignored_overrides_notice(service, compose));

    let survey = Survey::of(&file, &compose.shared, &service.folder)?;
    notices.extend(Neighbours::among(containers).check_conflicts(&file, &survey)?);
    neighbours::check_host_ports(&file, service, compose)?;
    if trial.number == 1 {
        for notice in notices {
            trial
                .runner
                .with_progress(&mut |progress| progress.notice(&notice));
        }
    }

    let project = Docker::new_project(&compose.services).map_err(no_docker)?;
    let copies = copy::all(&survey.copied, &project, trial)?;
    let mut trial_file = rewrite::for_trial(
        &file,
        &survey,
        &project.own_project,
        &copies,
        &neighbours::is_internal_network,
    );
    rewrite::label(&mut trial_file, &OWNER);
    compose_up(&project, &trial_file, &path, service.ready_timeout, trial)?;
    // This must come after `up`: Compose would give up on an exited dependency that Tally is about to restart.
    if let Err(why) = project.take_over_restarts() {
        trial.event(&format!(
            "if this run is killed, its containers may come back when Docker restarts: {why}"
        ));
    }
    Ok(project)
}

/// Removes the published ports that the trial does not need, and redirects the load if its port is replaced. Returns
/// notices for the user.
fn release_ports(
    file: &mut ComposeFile,
    service: &mut Service,
    containers: &[Value],
    trial: &Trial<'_>,
) -> Result<Vec<String>, TrialError> {
    // A port that Docker chose would change whenever a fault restarts the container.
    let port = tally_programs::reserve_port()
        .map_err(|error| TrialError::Environment(format!("no port is free: {error}")))?;
    let released = ports::release(
        file,
        &ports::Clients::of(trial.experiment, service),
        containers,
        port,
    )?;
    if released.is_load_moved {
        service.connection.connect_to = Some(tally_load::scope::loopback_url(port));
    }
    Ok(released.notices)
}

fn compose_up(
    project: &Docker,
    file: &ComposeFile,
    path: &Path,
    timeout: Duration,
    trial: &Trial<'_>,
) -> Result<(), TrialError> {
    // The file has secrets, so it goes through a pipe.
    let mut up = file::compose(Path::new("-")).map_err(TrialError::Environment)?;
    up.arg("--project-directory").arg(file::directory_of(path)).args([
        "--project-name",
        &project.own_project,
        "up",
        "--detach",
    ]);

    let name = if path.is_dir() {
        format!("the stack in {}", path.display())
    } else {
        path.display().to_string()
    };
    // The timeout counts from the first container's start, so pulling and building have no time limit.
    let first_start = OnceCell::new();
    let result = run_with_input(
        project.guard.adopt(&mut up),
        file.to_escaped_json().into_bytes(),
        &|| {
            let containers = project.watch.containers();
            let started = containers
                .iter()
                .filter(|container| container.instance.state != State::Waiting)
                .count();
            trial.status(&format!("starting {name}: {started} container(s) so far"));
            let has_timed_out = || started > 0 && first_start.get_or_init(Instant::now).elapsed() > timeout;
            trial.is_cancelled() || has_timed_out()
        },
    );
    project.watch.refresh().map_err(TrialError::environment)?;

    let why = match result {
        Ok(output) if output.status.success() => {
            trial.step(&format!("started {name} as the project {}", project.own_project));
            return Ok(());
        }
        Ok(output) => {
            let mut lines = output.stderr.trim_ascii().rsplit(|byte| *byte == b'\n');
            let last_line = lines.next().unwrap_or_default();
            last_lines(last_line)
        }
        Err(error) => error.to_string(),
    };
    Err(TrialError::Setup(format!(
        "{name} (`compose` of [target]) does not start: {why}{}",
        describe_failures(project)
    )))
}

/// A line for each container that is unhealthy or has failed.
fn describe_failures(project: &Docker) -> String {
    let containers = project.watch.containers().clone();
    let mut lines = String::new();
    for container in containers {
        // A container that passes its health check is `Healthy`, not `Running`.
        if matches!(container.instance.state, State::Running | State::Exited(1..)) {
            let log = run_with_timeout(&mut docker(&[
                "logs",
                "--tail",
                "3",
                &container.instance.container,
            ]))
            .map_or_default(|log| last_lines(&[log.stdout, log.stderr].concat()));
            lines += &format!(
                "\n    `{}`: {}; its last lines: {log}",
                container.service, container.instance.status
            );
        }
    }
    lines
}
