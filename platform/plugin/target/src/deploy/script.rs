//! Runs an external program, shows its progress, and keeps its last lines in case it fails.

use std::collections::VecDeque;
use std::io::{BufRead, BufReader, Read};
use std::path::PathBuf;
use std::process::{Command, Stdio};

use tally_core::Context;

use super::error::DeployError;

/// How many of a failed program's last output lines go into the error.
const ERROR_LINES: usize = 12;

/// An external program to run.
#[derive(Debug)]
pub(super) struct Script {
    program: PathBuf,
    arguments: Vec<String>,
    variables: Vec<(&'static str, &'static str)>,
}

impl Script {
    pub(super) const fn new(program: PathBuf) -> Self {
        Self {
            program,
            arguments: Vec::new(),
            variables: Vec::new(),
        }
    }

    pub(super) fn args<'a>(mut self, arguments: impl IntoIterator<Item = &'a str>) -> Self {
        self.arguments.extend(arguments.into_iter().map(str::to_owned));
        self
    }

    pub(super) fn env(mut self, name: &'static str, value: &'static str) -> Self {
        self.variables.push((name, value));
        self
    }

    fn command_line(&self) -> String {
        let program = self.program.file_name().unwrap_or(self.program.as_os_str());
        format!("{} {}", program.to_string_lossy(), self.arguments.join(" "))
    }

    /// Runs it, shows its progress, and returns its standard output.
    pub(super) fn run(self, cx: &dyn Context) -> Result<String, DeployError> {
        cx.step(&self.command_line());
        self.execute(&mut |line| cx.status(line))
    }

    /// Runs it and returns its standard output.
    pub(super) fn run_quietly(self) -> Result<String, DeployError> {
        self.execute(&mut |_| {})
    }

    fn execute(self, on_line: &mut dyn FnMut(&str)) -> Result<String, DeployError> {
        let not_run = |source| DeployError::NotRun {
            command_line: self.command_line(),
            source,
        };
        let mut child = Command::new(&self.program)
            .args(&self.arguments)
            .envs(self.variables.iter().copied())
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .map_err(not_run)?;

        // Read on another thread, because a full pipe would block the program.
        let stdout_reader = child.stdout.take().map(|mut pipe| {
            std::thread::spawn(move || {
                let mut stdout = String::new();
                pipe.read_to_string(&mut stdout).map_or_default(|_| stdout)
            })
        });

        let mut stderr_tail = VecDeque::new();
        for line in child
            .stderr
            .take()
            .into_iter()
            .flat_map(|pipe| BufReader::new(pipe).lines())
        {
            let Ok(line) = line else { break };
            on_line(&line);
            stderr_tail.push_back(line);
            if stderr_tail.len() > ERROR_LINES {
                stderr_tail.pop_front();
            }
        }

        let status = child.wait().map_err(not_run)?;
        let stdout = stdout_reader
            .and_then(|thread| thread.join().ok())
            .unwrap_or_default();
        if status.success() {
            return Ok(stdout);
        }
        Err(DeployError::Failed {
            command_line: self.command_line(),
            status,
            last_lines: stderr_tail.into(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shell(script: &str) -> Result<String, DeployError> {
        Script::new("sh".into()).args(["-c", script]).run_quietly()
    }

    /// The output of a program is returned; the last lines of a failed one are in the error, with its exit code.
    #[test]
    fn error_includes_stderr_and_exit_code() {
        assert_eq!(shell("echo yes; echo no >&2").unwrap(), "yes\n");
        let error = shell("echo a reason >&2; exit 5").unwrap_err().to_string();
        assert!(error.contains("a reason") && error.contains('5'), "{error}");
        assert!(Script::new("/nonexistent".into()).run_quietly().is_err());
    }
}
