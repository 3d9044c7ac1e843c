//! Runs the command lines of Docker and Kubernetes.

use std::fs::File;
use std::io::{self, Read, Seek as _, Write as _};
use std::os::unix::process::CommandExt as _;
use std::process::{Command, Output, Stdio};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use serde_json::Value;

use crate::error::EngineError;

/// How long a daemon may take for one call, such as storing an image.
const TIMEOUT: Duration = Duration::from_mins(3);
const POLL_INTERVAL: Duration = Duration::from_millis(5);
/// The most bytes that are read of a command's output.
const MAX_OUTPUT: u64 = 64 << 20;

/// A `docker` command in a process group of its own, so that Ctrl-C does not reach it.
pub fn docker(arguments: &[&str]) -> Command {
    let mut command = Command::new("docker");
    command.args(arguments).process_group(0);
    command
}

/// Runs a command to its end, and kills it once `should_abort`.
pub(crate) fn run(command: &mut Command, should_abort: &dyn Fn() -> bool) -> Result<Output, EngineError> {
    run_with_input(command, Vec::new(), should_abort)
}

/// Like [`run`], with `input` on standard input. All streams are pipes, because Docker from snap cannot use our temporary files.
pub(crate) fn run_with_input(
    command: &mut Command,
    input: Vec<u8>,
    should_abort: &dyn Fn() -> bool,
) -> Result<Output, EngineError> {
    let arguments: Vec<_> = command.get_args().map(std::ffi::OsStr::to_string_lossy).collect();
    tracing::debug!(
        "running {} {}",
        command.get_program().display(),
        tally_secrets::redact(&tally_secrets::mask(&arguments.join(" ")))
    );

    communicate(command, input, should_abort).map_err(|source| EngineError::NotRun {
        program: command.get_program().display().to_string(),
        source,
    })
}

fn communicate(command: &mut Command, input: Vec<u8>, should_abort: &dyn Fn() -> bool) -> io::Result<Output> {
    let mut child = command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()?;
    // The pipe is taken even without input: dropping it ends the child's standard input.
    if let Some(mut stdin) = child.stdin.take()
        && !input.is_empty()
    {
        std::thread::spawn(move || stdin.write_all(&input));
    }
    let streams = [
        read_in_background(child.stdout.take()),
        read_in_background(child.stderr.take()),
    ];

    while child.try_wait()?.is_none() || !streams.iter().all(JoinHandle::is_finished) {
        if should_abort() {
            child.kill()?;
            child.wait()?;
            return Err(io::Error::other("it did not finish in time"));
        }
        std::thread::sleep(POLL_INTERVAL);
    }

    let [stdout, stderr] =
        streams.map(|stream| stream.join().map_err(|_| io::Error::other("a thread panicked")));
    Ok(Output {
        status: child.wait()?,
        stdout: stdout??,
        stderr: stderr??,
    })
}

/// Reads a stream to its end, and keeps the first [`MAX_OUTPUT`] bytes.
fn read_in_background(stream: Option<impl Read + Send + 'static>) -> JoinHandle<io::Result<Vec<u8>>> {
    std::thread::spawn(move || {
        let mut bytes = Vec::new();
        if let Some(mut stream) = stream {
            stream.by_ref().take(MAX_OUTPUT).read_to_end(&mut bytes)?;
            io::copy(&mut stream, &mut io::sink())?;
        }
        Ok(bytes)
    })
}

pub(crate) fn read_from_start(mut file: &File) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    file.rewind()?;
    file.take(MAX_OUTPUT).read_to_end(&mut bytes)?;
    Ok(bytes)
}

/// Like [`run`], but kills the command after [`TIMEOUT`].
pub(crate) fn run_with_timeout(command: &mut Command) -> Result<Output, EngineError> {
    let begun = Instant::now();
    run(command, &|| begun.elapsed() > TIMEOUT)
}

/// The standard output of a command.
///
/// # Errors
/// Its last lines, if it fails.
pub fn output(command: &mut Command) -> Result<String, EngineError> {
    output_with_input(command, Vec::new())
}

pub(crate) fn output_with_input(command: &mut Command, input: Vec<u8>) -> Result<String, EngineError> {
    let begun = Instant::now();
    let output = run_with_input(command, input, &|| begun.elapsed() > TIMEOUT)?;
    if output.status.success() {
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    } else {
        Err(failure(&output.stderr))
    }
}

/// What Docker knows of the containers, volumes or networks with these names, as far as they exist.
pub(crate) fn inspect<'a>(
    kind: &str,
    names: impl IntoIterator<Item = &'a str>,
) -> Result<Vec<Value>, EngineError> {
    let mut names = names.into_iter().peekable();
    if names.peek().is_none() {
        return Ok(Vec::new());
    }

    // The exit status is ignored: if one name is missing, Docker fails but still prints the others.
    let printed = run_with_timeout(docker(&[kind, "inspect", "--"]).args(names))?;
    serde_json::from_slice(&printed.stdout).map_err(|_| failure(&printed.stderr))
}

/// The error of a command that has failed with this standard error.
pub(crate) fn failure(stderr: &[u8]) -> EngineError {
    EngineError::Failed {
        last_lines: last_lines(stderr),
    }
}

/// The last eight non-empty lines of a command's output, joined into one line, with secrets masked.
pub(crate) fn last_lines(output: &[u8]) -> String {
    let text = String::from_utf8_lossy(output);
    let lines: Vec<&str> = text
        .trim()
        .lines()
        .map(str::trim)
        .filter(|line| !line.is_empty())
        .collect();
    tally_secrets::quote(&lines[lines.len().saturating_sub(8)..].join("; "), usize::MAX).into_owned()
}
