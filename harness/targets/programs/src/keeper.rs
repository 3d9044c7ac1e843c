//! The keeper: a process for each instance of a program. It is the parent of everything that the program starts, also of processes that
//! lose their own parent, and ends all of it. Each fault made of commands has a keeper too.
//!
//! It gets its orders as lines on its standard input. When that closes, Tally no longer needs the program or was killed, so the keeper ends it.

mod command;
mod disk;
mod log;
mod output;
mod watch;

use std::ffi::CStr;
use std::fs::File;
use std::io::{self, BufRead, Write};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::Duration;

use serde::Serialize;
use serde::de::DeserializeOwned;
use tally_secrets::Secret;
use tokio::sync::mpsc;

use crate::message::Assignment;

pub use command::outlasted_undo;
pub use log::{LOG_BYTES, last_lines};

/// How long a program may take to end after SIGTERM; then all of it is killed.
pub const GRACE: Duration = Duration::from_secs(5);
/// An environment variable with the keeper's process id, set for every program so that leftover processes can be found.
pub(crate) const MARK: &str = "TALLY_KEEPER";
/// What a keeper calls itself, so that `killall tally` and `pkill tally` leave it alone and it can clean up after them.
pub(crate) const NAME: &CStr = c"program-keeper";
/// Capacity of the channel for orders.
const ORDERS: usize = 16;

/// Starts a keeper: this very binary, also if its file was replaced or removed meanwhile.
pub(crate) fn start(duty: &Assignment, log: &Path) -> io::Result<Child> {
    if let Some(folder) = log.parent() {
        std::fs::create_dir_all(folder)?;
    }
    let log = File::options().create(true).append(true).open(log)?;
    let mut child = Command::new("/proc/self/exe")
        .arg0("tally")
        .args(["serve", "keeper"])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(log)
        .spawn()?;
    let told = match &mut child.stdin {
        Some(line) => send(line, &(duty, tally_secrets::registered())),
        None => Err(io::Error::other("a child without pipes")),
    };
    if let Err(error) = told {
        child.kill()?;
        child.wait()?;
        return Err(error);
    }
    Ok(child)
}

/// Whether the process `id` is a keeper.
pub fn is_keeper(id: u32) -> bool {
    let name = std::fs::read(format!("/proc/{id}/comm")).unwrap_or_default();
    name.trim_ascii_end() == NAME.to_bytes()
}

/// Writes one line.
pub(crate) fn send(mut to: impl Write, message: &impl Serialize) -> io::Result<()> {
    let mut line = serde_json::to_vec(message)?;
    line.push(b'\n');
    to.write_all(&line)?;
    to.flush()
}

/// Runs the keeper for the duty in the first line of standard input, until the input ends and none of its processes is left.
///
/// # Errors
/// If there is no such line, or the operating system refuses what a keeper needs.
pub fn serve() -> io::Result<()> {
    let mut line = String::new();
    io::stdin().lock().read_line(&mut line)?;
    let (duty, secrets): (Assignment, Vec<Secret>) = serde_json::from_str(&line).map_err(|_| {
        io::Error::other(
            "no configuration on standard input; `tally serve keeper` is started by Tally itself",
        )
    })?;
    tally_secrets::register(secrets);
    // Ctrl-C in a terminal is for Tally, which ends its programs in its own order.
    rustix::process::setsid()?;
    rustix::process::set_child_subreaper(Some(rustix::process::getpid()))?;
    rustix::thread::set_name(NAME)?;
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    match duty {
        Assignment::Program(config) => runtime.block_on(watch::keep(config, orders()?)),
        Assignment::Fault(job) => runtime.block_on(command::keep(&job, orders()?)),
    }
}

/// Reads the remaining lines of standard input as orders.
fn orders<T: DeserializeOwned + Send + 'static>() -> io::Result<mpsc::Receiver<T>> {
    let (sender, orders) = mpsc::channel(ORDERS);
    std::thread::Builder::new()
        .name("orders".into())
        .spawn(move || hear(&sender))?;
    Ok(orders)
}

/// Forwards each order. An unreadable line ends everything, like the end of the input.
fn hear<T: DeserializeOwned>(orders: &mpsc::Sender<T>) {
    for line in io::stdin().lock().lines() {
        let order = line.ok().and_then(|line| serde_json::from_str(&line).ok());
        let Some(order) = order else { return };
        if orders.blocking_send(order).is_err() {
            return;
        }
    }
}

/// Sends an event to the parent process; does nothing if that is gone.
fn tell(event: &impl Serialize) {
    let _gone = send(io::stdout().lock(), event);
}

/// How a process ended, for people.
fn describe(status: ExitStatus) -> String {
    use std::os::unix::process::ExitStatusExt;
    match (status.code(), status.signal()) {
        (Some(code), _) => format!("exit code {code}"),
        (None, Some(signal)) => format!("signal {signal}"),
        (None, None) => "ended".to_owned(),
    }
}

/// Explains an error from executing a file.
fn refusal(error: &io::Error) -> String {
    match error.raw_os_error().map(rustix::io::Errno::from_raw_os_error) {
        Some(rustix::io::Errno::NOEXEC) => {
            "it is neither a program for this machine nor a script that begins with `#!`".to_owned()
        }
        // The file itself was found.
        Some(rustix::io::Errno::NOENT) => "the interpreter or loader that it names is not there".to_owned(),
        _ => error.to_string(),
    }
}
