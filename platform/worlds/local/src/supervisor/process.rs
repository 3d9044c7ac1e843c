//! One child process: started with a configuration line; its output is read, and its exit awaited.

use std::path::Path;
use std::process::{ExitStatus, Stdio};

use serde::Serialize;
use tally_runtime::BoundedFile;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, Lines};
use tokio::process::{Child, ChildStdin, ChildStdout, Command};

use crate::announce::Announcement;

/// A started child.
#[derive(Debug)]
pub(super) struct Process {
    pub(super) id: u32,
    child: Child,
    /// Kept open, because a control plane gets orders there.
    input: ChildStdin,
    output: Lines<BufReader<ChildStdout>>,
}

impl Process {
    /// Starts `tally serve ROLE`, the same program, with `config` on its standard input and `log` as its standard error. If
    /// the log cannot be opened, it runs without one.
    pub(super) async fn start(role: &str, config: &impl Serialize, log: &Path) -> std::io::Result<Self> {
        let log = BoundedFile::log(log.to_owned())
            .handle()
            .map_or_else(|_| Stdio::null(), Stdio::from);
        let mut child = Command::new(std::env::current_exe()?)
            .args(["serve", role])
            // The C library's allocator, which is hardly used, reserves 64 MiB of address space for each thread.
            .env("MALLOC_ARENA_MAX", "1")
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(log)
            .process_group(0)
            .kill_on_drop(true)
            .spawn()?;
        let missing = || std::io::Error::other("a child without pipes");
        let mut line = serde_json::to_vec(config)?;
        line.push(b'\n');
        let mut input = child.stdin.take().ok_or_else(missing)?;
        input.write_all(&line).await?;
        let output = BufReader::new(child.stdout.take().ok_or_else(missing)?).lines();
        let id = child.id().ok_or_else(missing)?;
        Ok(Self {
            id,
            child,
            input,
            output,
        })
    }

    /// Waits for its announcement; none if it exited without one.
    pub(super) async fn announced(&mut self) -> Option<Announcement> {
        serde_json::from_str(&self.line().await?).ok()
    }

    /// Its next line of output; none when it has exited. No line is lost if this is cancelled.
    pub(super) async fn line(&mut self) -> Option<String> {
        self.output.next_line().await.ok().flatten()
    }

    /// Sends it a line.
    pub(super) async fn tell(&mut self, order: &impl Serialize) -> std::io::Result<()> {
        let mut line = serde_json::to_vec(order)?;
        line.push(b'\n');
        self.input.write_all(&line).await
    }

    /// Waits for it to exit, and describes how it did.
    pub(super) async fn ended(&mut self) -> String {
        match self.child.wait().await {
            Ok(status) => describe(status),
            Err(error) => format!("cannot be waited for: {error}"),
        }
    }
}

fn describe(status: ExitStatus) -> String {
    use std::os::unix::process::ExitStatusExt;
    match (status.code(), status.signal()) {
        (Some(code), _) => format!("exit code {code}"),
        (None, Some(signal)) => format!("signal {signal}"),
        (None, None) => "ended".to_owned(),
    }
}

/// Sends a signal; a process that is gone already is no error.
pub(super) fn signal(process: u32, signal: rustix::process::Signal) {
    if let Some(pid) = rustix::process::Pid::from_raw(process as i32)
        && let Err(error) = rustix::process::kill_process(pid, signal)
    {
        tracing::debug!(process, ?signal, %error, "a signal was not delivered");
    }
}
