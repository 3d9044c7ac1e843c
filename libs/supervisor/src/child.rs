//! Child processes that are this executable in another role (`tally serve ROLE`).
//!
//! Parent and child exchange lines of JSON over the child's standard input and output. The first line in is its configuration.

use std::io::{self, BufRead, BufReader, Write};
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, Stdio};

use rustix::process::{Pid, Signal};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt};

use crate::process::describe_exit;

/// `tally serve ROLE` in a process group of its own, so that Ctrl-C reaches only the parent.
///
/// # Errors
/// If the path of this executable is unknown.
pub fn command(role: &str) -> io::Result<Command> {
    let mut command = Command::new(std::env::current_exe()?);
    command.args(["serve", role]).process_group(0);
    Ok(command)
}

/// Starts a child and sends it `config`. Its standard input stays open for [`send`].
///
/// # Errors
/// If it cannot be started or does not accept its configuration; then it is gone.
pub fn spawn(command: &mut Command, config: &impl Serialize) -> io::Result<Child> {
    let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
    let input = child.stdin.as_mut().ok_or_else(no_pipes);
    if let Err(error) = input.and_then(|input| send(input, config)) {
        child.kill()?;
        child.wait()?;
        return Err(error);
    }
    Ok(child)
}

/// Writes one message.
///
/// # Errors
/// If the other side has closed the pipe.
pub fn send(mut pipe: impl Write, message: &impl Serialize) -> io::Result<()> {
    pipe.write_all(&encode(message)?)?;
    pipe.flush()
}

/// The messages of a child, until it closes its output. Other lines are skipped.
pub fn messages<T: DeserializeOwned>(child: &mut Child) -> impl Iterator<Item = T> + use<T> {
    let output = child.stdout.take().map(BufReader::new);
    let lines = output.into_iter().flat_map(BufRead::lines).map_while(Result::ok);
    lines.filter_map(|line| serde_json::from_str(&line).ok())
}

/// In the child: waits for the parent's next message.
///
/// # Errors
/// If the parent has closed the pipe or exited, or the line is not a `T`.
pub fn receive<T: DeserializeOwned>() -> io::Result<T> {
    let mut line = String::new();
    io::stdin().read_line(&mut line)?;
    Ok(serde_json::from_str(&line)?)
}

/// In the child: sends a message to the parent, if that still exists.
pub fn report(message: &impl Serialize) {
    let _gone = send(io::stdout().lock(), message);
}

/// In the child: makes the kernel kill this process when the thread that started it exits.
///
/// The id of the `parent` must come from the configuration: if it died before this call, this process has been reparented.
///
/// # Errors
/// If the parent is already gone, or the system call fails.
pub fn die_with_parent(parent: u32) -> io::Result<()> {
    rustix::process::set_parent_process_death_signal(Some(Signal::KILL))?;
    if rustix::process::getppid() == Pid::from_raw(parent as i32) {
        Ok(())
    } else {
        Err(io::Error::other("the parent process is gone"))
    }
}

/// A child of an async parent. Dropping it kills the process.
#[derive(Debug)]
pub struct AsyncChild {
    /// The process id.
    pub id: u32,
    child: tokio::process::Child,
    input: tokio::process::ChildStdin,
    output: tokio::io::Lines<tokio::io::BufReader<tokio::process::ChildStdout>>,
}

impl AsyncChild {
    /// Like [`spawn`].
    ///
    /// # Errors
    /// If it cannot be started or does not accept its configuration.
    pub async fn spawn(mut command: Command, config: &impl Serialize) -> io::Result<Self> {
        command.stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut child = tokio::process::Command::from(command)
            .kill_on_drop(true)
            .spawn()?;
        let mut started = Self {
            id: child.id().ok_or_else(no_pipes)?,
            input: child.stdin.take().ok_or_else(no_pipes)?,
            output: tokio::io::BufReader::new(child.stdout.take().ok_or_else(no_pipes)?).lines(),
            child,
        };
        started.send(config).await?;
        Ok(started)
    }

    /// Sends it a message.
    ///
    /// # Errors
    /// If it has exited.
    pub async fn send(&mut self, message: &impl Serialize) -> io::Result<()> {
        self.input.write_all(&encode(message)?).await
    }

    /// Its next line of output; none once it has exited. Cancellation loses no line.
    pub async fn next_line(&mut self) -> Option<String> {
        self.output.next_line().await.ok().flatten()
    }

    /// Waits for it to exit, and describes how it did.
    pub async fn wait_for_exit(&mut self) -> String {
        let status = self.child.wait().await;
        status.map_or_else(|error| format!("cannot be waited for: {error}"), describe_exit)
    }
}

fn encode(message: &impl Serialize) -> io::Result<Vec<u8>> {
    let mut line = serde_json::to_vec(message)?;
    line.push(b'\n');
    Ok(line)
}

fn no_pipes() -> io::Error {
    io::Error::other("the child has no pipes")
}
