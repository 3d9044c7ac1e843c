//! `tally status`.

use std::path::Path;

use serde::Deserialize;
use serde_json::{Value, json};
use tally_local::{LocalStatus, Operator, State, StateFile};
use tally_model::PodPhase;
use tally_platform_target::gateway::{Client, Status as GatewayStatus};

use crate::args::Status;
use tally_output::{CommandError, Exit, Output};
use tally_supervisor::Process;

const STATUS_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(2);

/// Shows the platform that `up` started; with `--leaks`, every process of Tally whose owner is gone.
pub(crate) fn run(args: &Status, output: &Output) -> Result<Exit, CommandError> {
    if args.leaks {
        return Ok(print_leaks(output));
    }
    let Some(state) = read_state(&StateFile::locate())? else {
        output.line("nothing runs; `tally up` starts a platform, `tally run` starts its own");
        output.document(&json!({ "running": false }));
        return Ok(Exit::Pass);
    };
    let help = "if the platform is gone, `tally up` with its earlier arguments brings it back with its functions \
                and answers; `tally down --delete-data` deletes them";
    let local_status = Operator::new(state.supervisor)
        .and_then(|mut operator| operator.status())
        .map_err(|error| CommandError::environment(error).with_help(help))?;
    print_status(&state, &local_status, output);
    Ok(Exit::Pass)
}

/// The state that `tally up` wrote; none if there is no such file.
pub(super) fn read_state(file: &StateFile) -> Result<Option<State>, CommandError> {
    file.read().map_err(|error| {
        let is_denied = error.kind() == std::io::ErrorKind::PermissionDenied;
        // The error for another user's platform already names its directory. Unlike an error of the operating
        // system, it has an inner error.
        let names_place = is_denied && error.get_ref().is_some();
        let error = CommandError::environment(error).with_help(if is_denied {
            "do it as that user (`sudo -u USER`), or name a folder of your own in TALLY_STATE_DIR"
        } else {
            "remove the file if no platform runs, or name another folder in TALLY_STATE_DIR"
        });
        if names_place {
            error
        } else {
            error.context(file.path().display())
        }
    })
}

fn print_status(state: &State, local_status: &LocalStatus, output: &Output) {
    // `--json` passes on the whole response, with whatever keys the release of the running platform has.
    let gateway_status: Value = Client::new(state.http, STATUS_TIMEOUT)
        .status()
        .ok()
        .and_then(|reply| serde_json::from_slice(&reply.body).ok())
        .unwrap_or(Value::Null);

    output.line(&format!("gateway        http://{}", state.http));
    let control = &local_status.control_plane.pod;
    output.line(&format!(
        "control plane  {:?}, process {}, restarted {} time(s)",
        control.phase,
        control.process.unwrap_or(0),
        control.incarnation
    ));

    let running = local_status
        .pods
        .iter()
        .filter(|occupant| occupant.pod.phase == PodPhase::Running)
        .count();
    output.line(&format!(
        "pods           {running} of {} run",
        local_status.pods.len()
    ));

    match GatewayStatus::deserialize(&gateway_status) {
        Ok(status) => print_backlog(&status, output),
        // The supervisor responds even while the gateway is down.
        Err(_) => output.line("pending        null"),
    }
    for fault in &local_status.faults {
        output.line(&format!("fault          {fault}"));
    }

    let pods: Vec<_> = local_status.pods.iter().map(|occupant| &occupant.pod).collect();
    output.document(&json!({
        "running": true, "http": state.http, "control_plane": control, "pods": pods,
        "faults": local_status.faults, "platform": gateway_status,
    }));
}

fn print_backlog(status: &GatewayStatus, output: &Output) {
    output.line(&format!("pending        {}", status.pending));
    for layer in &status.layers {
        // The `Display` of a layer ignores the width.
        let name = layer.operation.to_string();
        output.line(&format!(
            "layer {name:<9}{} waiting, {} in flight, {} set(s) ready, {} starting",
            layer.visible, layer.in_flight, layer.ready, layer.starting
        ));
    }
}

/// Prints the processes whose owner is gone. Normally a supervisor ends with its run, and the platform's processes with
/// their supervisor.
fn print_leaks(output: &Output) -> Exit {
    let orphans = orphan_processes();
    for (id, command) in &orphans {
        output.line(&format!("process {id}: {command}"));
    }
    output.document(&json!({ "leaks": orphans.iter().map(|(id, command)| json!({"process": id, "command": command})).collect::<Vec<_>>() }));
    if orphans.is_empty() {
        output.line("nothing is left over");
        Exit::Pass
    } else {
        Exit::Cleanup
    }
}

/// Roles that only Tally starts. A queue server, or a role in a container, may have been started by a user.
const ROLES: [&str; 4] = ["supervisor", "control-plane", "worker", "replica"];

/// A process of a platform on this machine.
#[derive(Debug)]
pub(super) struct Member {
    pub(super) pid: u32,
    command: String,
    is_orphan: bool,
}

/// Processes of platforms whose supervisor is gone, and programs of experiments whose supervisor is gone.
pub(super) fn orphan_processes() -> Vec<(u32, String)> {
    let orphans = platform_processes()
        .into_iter()
        .filter(|member| member.is_orphan && !is_recorded_supervisor(member.pid));
    let orphans = orphans.map(|member| (member.pid, member.command));
    orphans.chain(tally_programs::leftovers()).collect()
}

/// Whether a state directory records this process as its supervisor, which outlives `tally up` on purpose.
fn is_recorded_supervisor(id: u32) -> bool {
    let names_this_process = |file: StateFile| matches!(file.read(), Ok(Some(state)) if state.process == id);
    // A supervisor's standard error is `data/logs/supervisor.log` in its own state directory.
    let log = std::fs::read_link(format!("/proc/{id}/fd/2")).unwrap_or_default();
    let state_dir = log.ancestors().nth(3);
    names_this_process(StateFile::locate())
        || state_dir
            .map(StateFile::in_folder)
            .is_some_and(names_this_process)
}

/// Every process of a platform on this machine that this user may inspect, whoever its parent is.
pub(super) fn platform_processes() -> Vec<Member> {
    Process::all().iter().filter_map(as_member).collect()
}

/// True if the process has a file open under `dir`. False for processes of other users, which cannot be inspected.
pub(super) fn has_open_file_in(id: u32, dir: &Path) -> bool {
    let Ok(descriptors) = std::fs::read_dir(format!("/proc/{id}/fd")) else {
        return false;
    };
    descriptors
        .flatten()
        .filter_map(|entry| std::fs::read_link(entry.path()).ok())
        .any(|file| file.starts_with(dir))
}

/// True while the process exists and is not a zombie.
pub(super) fn is_running(id: u32) -> bool {
    Process::read(id).is_some_and(|process| process.is_alive())
}

/// Recognizes a process whose command line is `tally serve ROLE ...`.
fn as_member(process: &Process) -> Option<Member> {
    let id = process.id;
    let parent = process.parent;
    let arguments = process.arguments();
    let is_role = arguments
        .get(2)
        .is_some_and(|role| ROLES.contains(&role.as_str()));
    if arguments.get(1).map(String::as_str) != Some("serve") || !is_role || !is_on_host(id) {
        return None;
    }
    Some(Member {
        pid: id,
        command: arguments[1..].join(" ").trim().to_owned(),
        is_orphan: is_orphan(executable_name(id).as_deref(), executable_name(parent).as_deref()),
    })
}

/// Whether the process that started this one is gone. It was this program too, so a parent that is another program (process 1,
/// or the nearest subreaper, such as a user's service manager) has adopted an orphan.
fn is_orphan(own_executable: Option<&str>, parent: Option<&str>) -> bool {
    parent.is_none() || parent != own_executable
}

/// The name of a process's executable, even if the file was replaced meanwhile.
fn executable_name(id: u32) -> Option<String> {
    let file = std::fs::read_link(format!("/proc/{id}/exe")).ok()?;
    let name = file.file_name()?.to_string_lossy().into_owned();
    Some(name.trim_end_matches(" (deleted)").to_owned())
}

/// Whether a process runs directly on this machine, not in a container.
fn is_on_host(id: u32) -> bool {
    let pid_namespace = |id: &str| std::fs::read_link(format!("/proc/{id}/ns/pid")).ok();
    let theirs = pid_namespace(&id.to_string());
    theirs.is_some() && theirs == pid_namespace("self")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A process whose parent is another program is an orphan, whether process 1 adopted it or another subreaper.
    #[test]
    fn a_process_adopted_by_another_program_is_an_orphan() {
        for (parent, orphan) in [
            (Some("tally"), false),
            (Some("systemd"), true),
            (Some("bash"), true),
            (None, true),
        ] {
            assert_eq!(is_orphan(Some("tally"), parent), orphan, "{parent:?}");
        }
    }
}
