//! `tally deploy` and `tally functions`: the life cycle of users' functions.

use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

use serde_json::json;
use tally_history::utc_time;
use tally_model::function::{CHANGE_TIMEOUT, Function, LogEntry, Variables};
use tally_model::http::{HOST_SUFFIX, PATH_PREFIX, function_of_host};
use tally_output::{CommandError, Exit, Output};
use tally_wasm::{Deployment, ReadError, read_function};

use crate::args::{Deploy, Functions};
use crate::gateway;

const NO_PLATFORM_HELP: &str = "start one with `tally up`, or name one with --gateway";
const PROGRESS_INTERVAL: Duration = Duration::from_secs(2);

pub(crate) fn deploy(args: &Deploy, output: &Output) -> Result<Exit, CommandError> {
    let variables = read_variables(&args.env).map_err(CommandError::bad_input)?;
    let deployment = Deployment {
        name: &args.name,
        is_http: args.http,
        variables: &variables,
    };
    let loading = format!("loading {}", args.module.display());
    let module =
        with_progress(output, &loading, || read_function(&args.module, &deployment)).map_err(|error| {
            let error = match error {
                ReadError::MissingInterpreter(_) | ReadError::BadInterpreter { .. } => {
                    CommandError::environment(error)
                }
                _ => CommandError::bad_input(error),
            };
            error.context(args.module.display())
        })?;
    let mut client = gateway::connect_with_timeout(args.platform, NO_PLATFORM_HELP, CHANGE_TIMEOUT)?;

    let token = gateway::deploy_token(args.platform);
    let query = if args.http { "?http=true" } else { "" };
    let path = format!("/v1/functions/{}{query}", args.name);
    let mut reply = with_progress(output, "the platform compiles it", || {
        client.change_function_with_variables("PUT", &path, token.as_deref(), &variables, &module)
    });
    // A gateway that refuses the token closes the connection during a large upload. A second request, without
    // the module, gets to read the refusal.
    if reply.is_err()
        && let Ok(refusal) = client.change_function("PUT", &path, token.as_deref(), &[])
        && matches!(refusal.status, 401 | 403)
    {
        reply = Ok(refusal);
    }
    let function: Function = gateway::parse_reply(reply)?;

    output.line(&format!("{}@{}", function.name, function.version));
    output.document(&function);
    note_dropped_settings(&function, output);
    match gateway::find_address(args.platform) {
        Some(address) if function.http => {
            output.note(&format!(
                "next: curl -i http://{address}{PATH_PREFIX}{}/",
                function.name
            ));
            let host = format!("{}{HOST_SUFFIX}:{}", function.name, address.port());
            if address.ip().is_loopback() && function_of_host(&host).as_ref() == Some(&function.name) {
                output.note(&format!("or, if its routes begin at `/`: curl -i http://{host}/"));
            }
        }
        _ => output.note(&format!("next: tally calc '{}(\"ARGUMENT\")'", function.name)),
    }
    Ok(Exit::Pass)
}

/// Runs `work`, and shows `text` while it takes long.
fn with_progress<T: Send>(output: &Output, text: &str, work: impl FnOnce() -> T + Send) -> T {
    let mut progress = None;
    std::thread::scope(|scope| {
        // Nothing is sent: the channel closes when the thread ends.
        let (running, ended) = mpsc::sync_channel::<()>(0);
        let worker = scope.spawn(move || {
            let _running = running;
            work()
        });
        while ended.recv_timeout(PROGRESS_INTERVAL) == Err(RecvTimeoutError::Timeout) {
            progress.get_or_insert_with(|| output.progress()).tick(text);
        }
        worker
            .join()
            .unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    })
}

/// The variables of `--env`. An argument may be a misplaced secret, so an error names it by its position.
fn read_variables(arguments: &[String]) -> Result<Variables, String> {
    let mut variables = Variables::default();
    for (number, argument) in (1..).zip(arguments) {
        let refusal = |problem: &dyn std::fmt::Display| format!("--env number {number}: {problem}");
        let (name, value) = match argument.split_once('=') {
            Some((name, value)) => (name, Ok(value.to_owned())),
            None => (argument.as_str(), std::env::var(argument)),
        };
        let value =
            value.map_err(|_| refusal(&"it has no `=VALUE`, and no variable of that name is set here"))?;
        variables.set(name, &value).map_err(|problem| refusal(&problem))?;
    }
    Ok(variables)
}

/// Names the flags that only the previous version had. A new version inherits none, so they may have been forgotten.
fn note_dropped_settings(function: &Function, output: &Output) {
    let Some(previous) = &function.previous else {
        return;
    };
    let variables = previous
        .variables
        .iter()
        .filter(|name| !function.variables.contains(name));
    let mut dropped: Vec<String> = variables.map(|name| format!("--env {name}")).collect();
    if previous.http && !function.http {
        dropped.insert(0, "--http".to_owned());
    }

    if !dropped.is_empty() {
        output.note(&format!(
            "the previous version had {}; `tally functions --rollback {}` goes back to it",
            dropped.join(" "),
            function.name
        ));
    }
}

pub(crate) fn run(args: &Functions, output: &Output) -> Result<Exit, CommandError> {
    let mut client = gateway::connect_with_timeout(args.platform, NO_PLATFORM_HELP, CHANGE_TIMEOUT)?;
    let mut send_with_token = |method: &str, path: String| {
        let token = gateway::deploy_token(args.platform);
        client.change_function(method, &format!("/v1/functions/{path}"), token.as_deref(), &[])
    };

    if let Some(name) = &args.remove {
        let function: Function = gateway::parse_reply(send_with_token("DELETE", name.clone()))?;
        output.line(&format!("removed {name}"));
        output.document(&json!({ "removed": function }));
    } else if let Some(name) = &args.rollback {
        let function: Function =
            gateway::parse_reply(with_progress(output, "the platform compiles it", || {
                send_with_token("POST", format!("{name}/rollback"))
            }))?;
        output.line(&format!("{name}@{}", function.version));
        output.document(&function);
    } else if let Some(name) = &args.log {
        let entries: Vec<LogEntry> = gateway::parse_reply(send_with_token("POST", format!("{name}/log")))?;
        print_log(&entries, output);
    } else {
        let functions: Vec<Function> = gateway::parse_reply(client.get("/v1/functions"))?;
        print_list(&functions, output);
    }
    Ok(Exit::Pass)
}

fn print_log(entries: &[LogEntry], output: &Output) {
    for entry in entries {
        let time = utc_time(entry.at.as_nanos());
        for line in entry.text.lines() {
            output.text(&format!("{time}  {:.8}  {line}", entry.request.to_string()));
        }
    }
    if entries.is_empty() {
        output.note("it has written nothing to standard error since the gateway started");
    }
    output.document(&json!({ "log": entries }));
}

fn print_list(functions: &[Function], output: &Output) {
    let name_width = functions
        .iter()
        .map(|function| function.name.len())
        .max()
        .unwrap_or(0);
    for function in functions {
        let Function {
            name, version, bytes, ..
        } = function;
        let mut line = format!("{name:<name_width$}  {bytes:>8} bytes  {version}");
        if function.http {
            line += &format!("  {PATH_PREFIX}{name}/");
        }
        if !function.variables.is_empty() {
            line += &format!("  with {}", function.variables.join(", "));
        }
        output.line(&line);
    }
    if functions.is_empty() {
        output.note("no function is deployed; add one with: tally deploy NAME MODULE");
    }
    output.document(&json!({ "functions": functions }));
}
