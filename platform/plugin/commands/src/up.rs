//! `tally up`: starts a platform and leaves it running.

use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::path::Path;
use std::time::Duration;

use serde_json::json;
use tally_local::{Error, MadeWith, Operator, Options, Platform, State, StateFile};
use tally_model::{PlatformConfig, Protocol, Suite};

use crate::args::Up;
use crate::status::read_state;
use tally_commands::load;
use tally_output::{CommandError, Exit, Output, Progress};
use tally_platform_config::PlatformExperiment;
use tally_platform_target::{Local, wait_until_ready};

/// Starts the supervisor as a daemon and waits until the platform responds. It continues with the files of the last
/// platform, which must have had the same settings.
pub(crate) fn run(args: &Up, output: &Output) -> Result<Exit, CommandError> {
    let file = StateFile::locate();
    // A state file whose platform no longer responds is no obstacle.
    if let Some(state) = read_state(&file)?
        && is_alive(state.supervisor)
    {
        return Err(CommandError::refusal(
            format!("a platform runs already at http://{}", state.http),
            "`tally down` stops it; with another folder in TALLY_STATE_DIR a second one runs beside it",
        ));
    }
    let platform = platform_config(args, output)?;
    if platform.scaling.spares > Some(0) {
        output.note("`spares` has no effect here: local processes start at once");
    }
    if tally_local::is_foreign_data(&file.data_dir()) {
        let problem = format!("{} has files that Tally did not write", file.data_dir().display());
        return Err(CommandError::environment(problem).with_help("name another folder in TALLY_STATE_DIR"));
    }

    let http = SocketAddr::from((Ipv4Addr::LOCALHOST, args.port));
    check_state_writable(&file)?;
    check_port_free(http)?;
    let options = Options {
        data: file.data_dir(),
        platform,
        http: Some(http),
        daemon: true,
        timeout: Duration::from_secs(args.wait),
    };
    let state = start(&options, &file, &mut output.progress())?;
    output.line(&format!("http://{}", state.http));
    output.document(&json!({ "http": state.http, "process": state.process, "data": state.data }));
    let next_command = args.file.as_ref().map_or_else(
        || "tally calc '((3+5)*(4/2))'".to_owned(),
        |file| format!("tally run --attach {}", file.display()),
    );
    output.note(&format!("next: {next_command}    stop it with: tally down"));
    Ok(Exit::Pass)
}

/// Fails if the state file cannot be written: other commands could not find the platform then.
fn check_state_writable(file: &StateFile) -> Result<(), CommandError> {
    let dir = file.path().parent().unwrap_or(Path::new("."));
    tally_local::create_folder(dir)
        .and_then(|()| tempfile::tempfile_in(dir))
        .map(drop)
        .map_err(|error| {
            CommandError::environment(error)
                .context(format!("nothing can be written in {}", dir.display()))
                .with_help("the state of a platform is kept there; name another folder in TALLY_STATE_DIR")
        })
}

/// Fails if the port is in use. The platform itself would retry for a long time and give a vaguer error.
fn check_port_free(http: SocketAddr) -> Result<(), CommandError> {
    let Err(error) = TcpListener::bind(http) else {
        return Ok(());
    };
    let error = match error.kind() {
        std::io::ErrorKind::AddrInUse => {
            CommandError::setup(format!("port {} is used by another program", http.port()))
        }
        _ => CommandError::environment(error).context(format!("nobody can listen on {http}")),
    };
    Err(error.with_help("choose another one with --port, or leave --port out for any that is free"))
}

/// Starts the platform and waits until it responds. If it does not, or if the state file cannot be written, it is stopped;
/// its files stay, with the requests accepted before.
fn start(options: &Options, file: &StateFile, progress: &mut Progress) -> Result<State, CommandError> {
    let help = "nothing of it runs on; `tally doctor` looks at the machine, `tally down --delete-data` deletes its functions and answers";
    let platform = Platform::start(options).map_err(|error| match error {
        Error::SettingsMismatch { made, .. } => CommandError::refusal(error, settings_mismatch_help(made)),
        _ => CommandError::setup(error).with_help(help),
    })?;

    let state = platform.state().clone();
    let written = file
        .write(&state)
        .map_err(|error| CommandError::unwritable(file.path(), error));
    let ready = written.and_then(|()| {
        wait_until_ready(
            &Local(state.clone()),
            &options.platform,
            options.timeout,
            &tally_trial::Foreground::new(progress),
        )
        .map_err(CommandError::setup)
    });
    let Err(mut failure) = ready else {
        return Ok(state);
    };

    if let Err(error) = platform.stop() {
        failure = failure.followed_by(error);
    }
    if let Err(error) = file.remove() {
        failure = failure.followed_by(format!("{}: {error}", file.path().display()));
    }
    Err(failure.with_help(help))
}

/// The remedies if the files belong to a platform with other settings.
fn settings_mismatch_help(made: Option<MadeWith>) -> String {
    let restart_hint = made.map(|made| {
        let replicas = match made.replicas {
            0 => String::new(),
            replicas => format!(" --replicas {replicas}"),
        };
        format!(
            "`tally up --protocol {} --suite {}{replicas}` brings it back with what it accepted; ",
            made.protocol, made.suite
        )
    });
    format!(
        "{}`tally down --delete-data` removes it with its functions and answers; TALLY_STATE_DIR names another place",
        restart_hint.unwrap_or_default()
    )
}

/// True if a supervisor responds at this address.
pub(crate) fn is_alive(supervisor: SocketAddr) -> bool {
    Operator::new(supervisor).is_ok_and(|mut operator| operator.status().is_ok())
}

/// The settings of the experiment file, or without a file those of a shared pool. Flags override either.
pub(super) fn platform_config(args: &Up, output: &Output) -> Result<PlatformConfig, CommandError> {
    let flags = [
        ("protocol", args.protocol.clone()),
        ("suite", args.suite.clone()),
        ("replicas", args.replicas.map(|replicas| replicas.to_string())),
    ];

    if let Some(file) = &args.file {
        let overrides: Vec<(String, String)> = flags
            .into_iter()
            .filter_map(|(key, value)| Some((format!("platform.{key}"), value?)))
            .collect();
        let (_, experiment) = load(file, &overrides, output)?;
        let platform = experiment.platform().clone();
        if platform.scaling.needs_forecast(platform.scaler) {
            let help = "choose another `scaler`, or leave `up` out: `tally run` starts a platform that knows the load";
            let problem = format!(
                "`{}` knows the plan of a run, and this platform stays for many",
                platform.scaler
            );
            return Err(CommandError::refusal(problem, help));
        }
        return tally_platform_target::own_policy::with_absolute_path(platform)
            .map_err(CommandError::bad_input);
    }

    let mut platform = PlatformConfig::shared_pool();
    // Names were checked when the command line was read.
    if let Some(protocol) = args.protocol.as_deref().and_then(Protocol::from_name) {
        platform.protocol = protocol;
    }
    if let Some(suite) = args.suite.as_deref().and_then(Suite::from_name) {
        platform.suite = suite;
    }

    let sizes = platform.protocol.replica_counts();
    platform.replicas = args.replicas.or(sizes.first().copied()).unwrap_or_default();
    if args.replicas.is_some() && !sizes.contains(&platform.replicas) {
        let problem = format!(
            "{} has no sets of {} replicas",
            platform.protocol, platform.replicas
        );
        return Err(CommandError::refusal(
            problem,
            "use 4 or 7, with vote or direct 3, 5 or 7, and none without replicas",
        ));
    }
    Ok(platform)
}
