//! Starts a platform as a child process, and stops it with everything it started.

mod stored_settings;

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::process::Child;
use std::sync::mpsc;
use std::time::Duration;

use tally_model::PlatformConfig;
use tally_model::function::TOKEN_VARIABLE;
use tally_supervisor::{Poller, Signal, child, signal};

use crate::announce::Announcement;
use crate::config::{Secret, SupervisorConfig};
use crate::private::{SUPERVISOR_LOG, create_folder, create_private_data_dir, open_private_for_append};
use crate::state::State;
pub use stored_settings::{MadeWith, is_foreign_data};

/// How long the supervisor may take to exit after SIGTERM.
const STOP_TIMEOUT: Duration = Duration::from_secs(10);
/// An ephemeral port on loopback.
const ANY_LOOPBACK_PORT: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 0);

/// How to start a platform.
#[derive(Clone, Debug)]
pub struct Options {
    /// The data directory; created if missing. Existing data is reused if protocol, suite and set size match.
    pub data: PathBuf,
    pub platform: PlatformConfig,
    /// Where the gateway listens; none for any port of loopback.
    pub http: Option<SocketAddr>,
    /// Leave it running when this process ends.
    pub daemon: bool,
    /// How long the platform may take to start.
    pub timeout: Duration,
}

/// Why a platform could not be started or stopped.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A system call failed.
    #[error("{what}: {source}")]
    System {
        /// What was tried.
        what: String,
        /// The cause.
        source: std::io::Error,
    },
    /// It did not come up.
    #[error("the platform did not come up: {reason}; its logs are in {logs}", logs = .logs.display())]
    Start {
        /// The cause, as far as it is known.
        reason: String,
        /// Where its logs are.
        logs: PathBuf,
    },
    /// The data directory was created with different settings.
    #[error("{} holds the files of a platform {}; this one has {wanted}", .data.display(), made_with(.made.as_ref()))]
    SettingsMismatch {
        /// The data directory.
        data: PathBuf,
        /// The settings that the directory was created with; none if that is not recorded.
        made: Option<MadeWith>,
        /// The requested settings.
        wanted: MadeWith,
    },
    /// It did not stop in time.
    #[error("the platform did not stop within {0:?}; it was killed")]
    Stop(Duration),
}

fn made_with(made: Option<&MadeWith>) -> String {
    made.map_or_else(
        || "whose settings are not recorded".to_owned(),
        |made| format!("that was made with {made}"),
    )
}

pub(crate) fn system_error(what: impl Into<String>) -> impl FnOnce(std::io::Error) -> Error {
    let what = what.into();
    move |source| Error::System { what, source }
}

/// A running platform. Stops when dropped, unless it is a daemon.
#[derive(Debug)]
pub struct Platform {
    state: State,
    /// The supervisor's process; none once it has been stopped.
    child: Option<Child>,
    options: Options,
}

impl Platform {
    /// Starts a supervisor and waits until the gateway listens. Call it on a thread that lives as long as the platform
    /// should: the kernel ends the supervisor when that thread ends (except a daemon).
    ///
    /// # Errors
    /// See [`Error`].
    pub fn start(options: &Options) -> Result<Self, Error> {
        let http = options.http.unwrap_or(ANY_LOOPBACK_PORT);
        // Every local user can reach loopback, so the gateway always has a token.
        let is_token_given = std::env::var(TOKEN_VARIABLE).is_ok_and(|token| !token.trim().is_empty());
        let token = (!is_token_given).then(Secret::new);
        let (child, state) = launch(options, http, ANY_LOOPBACK_PORT, token)?;
        Ok(Self {
            state,
            child: Some(child),
            options: options.clone(),
        })
    }

    /// Starts a new supervisor in place of one that ended by itself, with the same files and addresses. Accepted requests
    /// are on disk, so they are answered. Does nothing while the supervisor runs; otherwise returns how the old one ended.
    ///
    /// # Errors
    /// See [`Error`]; it may be tried again.
    pub fn restart_if_exited(&mut self) -> Result<Option<String>, Error> {
        let Some(child) = &mut self.child else {
            return Ok(None);
        };
        let exit_reason = match child.try_wait() {
            Ok(None) => return Ok(None),
            Ok(Some(status)) => status.to_string(),
            Err(error) => return Err(system_error("cannot wait for the supervisor")(error)),
        };
        let token = self.state.deploy_token.clone();
        let (child, state) = launch(&self.options, self.state.http, self.state.supervisor, token)?;
        self.child = Some(child);
        self.state = state;
        Ok(Some(exit_reason))
    }

    /// Its addresses, process id and data directory.
    pub fn state(&self) -> &State {
        &self.state
    }

    /// Stops it and waits until every process is gone.
    ///
    /// # Errors
    /// If it had to be killed.
    pub fn stop(mut self) -> Result<(), Error> {
        self.stop_supervisor()
    }

    fn stop_supervisor(&mut self) -> Result<(), Error> {
        let Some(mut child) = self.child.take() else {
            return Ok(());
        };
        signal(child.id(), Signal::TERM);
        let poller = Poller::new(STOP_TIMEOUT, Duration::from_millis(5));
        while !poller.is_expired() {
            match child.try_wait() {
                Ok(Some(_)) => return Ok(()),
                Ok(None) => poller.pause(),
                Err(error) => return Err(system_error("cannot wait for the supervisor")(error)),
            }
        }
        // The kernel then kills its children too.
        let _ = child.kill();
        let _ = child.wait();
        Err(Error::Stop(STOP_TIMEOUT))
    }
}

impl Drop for Platform {
    fn drop(&mut self) {
        if !self.options.daemon
            && let Err(error) = self.stop_supervisor()
        {
            tracing::error!(%error, "the platform was not stopped cleanly");
        }
    }
}

/// Starts a supervisor and waits until its platform is up.
fn launch(
    options: &Options,
    http: SocketAddr,
    grpc: SocketAddr,
    deploy_token: Option<Secret>,
) -> Result<(Child, State), Error> {
    MadeWith::of(&options.platform).claim(&options.data)?;
    create_private_data_dir(&options.data)
        .map_err(system_error(format!("cannot keep {}", options.data.display())))?;
    let logs = options.data.join("logs");
    create_folder(&logs).map_err(system_error(format!("cannot create {}", logs.display())))?;

    let mut child = spawn_supervisor(options, &logs, http, grpc, deploy_token.as_ref())?;
    let announced = await_announcement(&mut child, options.timeout).and_then(|announcement| {
        let http = announcement.http.ok_or("its gateway has no address")?;
        Ok((announcement.grpc, http))
    });
    match announced {
        Ok((supervisor, http)) => {
            let state = State {
                http,
                supervisor,
                process: child.id(),
                data: options.data.clone(),
                deploy_token,
            };
            Ok((child, state))
        }
        Err(reason) => {
            // Errors are ignored, because the supervisor may have exited already.
            let _ = child.kill();
            let _ = child.wait();
            Err(Error::Start { reason, logs })
        }
    }
}

fn spawn_supervisor(
    options: &Options,
    logs: &std::path::Path,
    http: SocketAddr,
    grpc: SocketAddr,
    deploy_token: Option<&Secret>,
) -> Result<Child, Error> {
    let log = logs.join(SUPERVISOR_LOG);
    let log_file =
        open_private_for_append(&log).map_err(system_error(format!("cannot write {}", log.display())))?;
    let config = SupervisorConfig {
        data: options.data.clone(),
        platform: options.platform.clone(),
        http,
        grpc,
        parent: (!options.daemon).then(std::process::id),
    };
    let variable = deploy_token.map(|token| (TOKEN_VARIABLE, token.expose()));
    child::command("supervisor")
        .and_then(|mut command| child::spawn(command.envs(variable).stderr(log_file), &config))
        .map_err(system_error("cannot start the supervisor"))
}

/// Waits for the announcement on a thread of its own, because reading a pipe has no time limit.
fn await_announcement(child: &mut Child, timeout: Duration) -> Result<Announcement, String> {
    let mut messages = child::messages(child);
    let (sender, receiver) = mpsc::sync_channel(1);
    std::thread::spawn(move || sender.send(messages.next()));
    match receiver.recv_timeout(timeout) {
        Ok(announcement) => announcement.ok_or_else(|| "it exited".to_owned()),
        Err(_) => Err(format!("no response within {timeout:?}")),
    }
}
