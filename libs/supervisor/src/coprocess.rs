//! A program that reads one line per request on its standard input and writes one line per response, such as the user's
//! scaling policy.

use std::io::{self, BufRead as _, BufReader, Read as _, Write as _};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdin, Command, Stdio};
use std::sync::mpsc::{Receiver, RecvTimeoutError, sync_channel};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

/// The program counts as unresponsive after this long without a response.
const UNRESPONSIVE_AFTER: Duration = Duration::from_secs(10);
/// The longest line that is read from it.
const MAX_LINE_BYTES: u64 = 4096;

/// Why a command line names no program.
#[derive(Debug, thiserror::Error)]
pub enum ScriptError {
    /// The file is missing, or out of reach.
    #[error("{}: {source}", file.display())]
    Unreadable {
        /// Where it was sought.
        file: PathBuf,
        /// The cause.
        source: io::Error,
    },
    /// The file is a directory, or has no permission to run.
    #[error("{file} is not a program: chmod +x {file}", file = .0.display())]
    NotExecutable(PathBuf),
}

/// Why a coprocess gives no response.
#[derive(Clone, Debug, thiserror::Error)]
pub enum CoprocessError {
    /// The program cannot be run.
    #[error("{} does not start: {source}", file.display())]
    NotStarted {
        /// The program.
        file: PathBuf,
        /// The cause.
        source: Arc<io::Error>,
    },
    /// It has ended, or closed its streams.
    #[error("the program ended with {exit}{}", last_output.as_ref().map_or_default(|line| format!("; its last output: {line}")))]
    Ended {
        /// Its exit status, in words.
        exit: String,
        /// The last line of its standard error.
        last_output: Option<String>,
    },
    /// It may still answer.
    #[error("the program has not answered for {} s", UNRESPONSIVE_AFTER.as_secs())]
    Unresponsive,
}

/// A program with its arguments.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Script {
    file: PathBuf,
    arguments: Vec<String>,
}

impl Script {
    /// Resolves a command line such as `./mine.py --headroom 2` relative to `folder`.
    ///
    /// # Errors
    /// There is no such file, or it is not executable.
    pub fn find(text: &str, folder: &Path) -> Result<Self, ScriptError> {
        use std::os::unix::fs::PermissionsExt as _;
        let mut words = text.split_whitespace();
        let name = words.next().unwrap_or_default();
        let file = folder.join(name);
        let metadata = std::fs::metadata(&file).map_err(|source| ScriptError::Unreadable {
            file: file.clone(),
            source,
        })?;
        let is_executable = metadata.permissions().mode() & 0o111 != 0;
        if !metadata.is_file() || !is_executable {
            return Err(ScriptError::NotExecutable(file));
        }
        Ok(Self {
            file: std::path::absolute(&file).unwrap_or(file),
            arguments: words.map(str::to_owned).collect(),
        })
    }

    /// The command line for settings, valid from any folder. Nothing is quoted, so a path must have no spaces.
    pub fn command_line(&self) -> String {
        let file = self.file.display().to_string();
        std::iter::once(&file)
            .chain(&self.arguments)
            .map(String::as_str)
            .collect::<Vec<_>>()
            .join(" ")
    }

    /// A coprocess that the first request starts. Each request waits up to `timeout` for its response.
    pub fn coprocess(self, timeout: Duration) -> Coprocess {
        Coprocess {
            script: self,
            timeout,
            state: State::NotStarted,
        }
    }
}

/// A running [`Script`]. Dropping it kills the process.
#[derive(Debug)]
pub struct Coprocess {
    script: Script,
    timeout: Duration,
    state: State,
}

#[derive(Debug)]
enum State {
    NotStarted,
    Running(Running),
    /// Why the program ended. It is not restarted, because its learned state is lost.
    Exited(CoprocessError),
}

#[derive(Debug)]
struct Running {
    child: Child,
    requests: ChildStdin,
    responses: Receiver<String>,
    /// The last line of its standard error.
    last_error_line: Arc<Mutex<String>>,
    /// When the pending request was sent.
    pending_since: Option<Instant>,
}

impl Drop for Running {
    fn drop(&mut self) {
        let _gone = self.child.kill();
        let _gone = self.child.wait();
    }
}

impl Running {
    fn start(program: &Script) -> Result<Self, CoprocessError> {
        let not_started = |source| CoprocessError::NotStarted {
            file: program.file.clone(),
            source: Arc::new(source),
        };
        let mut child = Command::new(&program.file)
            .args(&program.arguments)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .map_err(not_started)?;
        let (Some(requests), Some(responses), Some(errors)) =
            (child.stdin.take(), child.stdout.take(), child.stderr.take())
        else {
            return Err(not_started(io::Error::other("it has no standard streams")));
        };
        // One response is taken at a time; a program that writes more blocks.
        let (sender, receiver) = sync_channel(1);
        std::thread::spawn(move || {
            for line in lines(responses) {
                if sender.send(line).is_err() {
                    break;
                }
            }
        });
        let last_error_line = Arc::new(Mutex::new(String::new()));
        let shared_error_line = Arc::clone(&last_error_line);
        std::thread::spawn(move || {
            for line in lines(errors).filter(|line| !line.trim().is_empty()) {
                *shared_error_line.lock().unwrap_or_else(PoisonError::into_inner) = line;
            }
        });
        Ok(Self {
            child,
            requests,
            responses: receiver,
            last_error_line,
            pending_since: None,
        })
    }

    fn ask(&mut self, request: &str, timeout: Duration) -> Result<Option<String>, CoprocessError> {
        // While an earlier request is pending, nothing is sent, and its response is polled without waiting.
        let timeout = if self.pending_since.is_none() {
            if self
                .requests
                .write_all(format!("{request}\n").as_bytes())
                .is_err()
            {
                return Err(self.kill_and_describe_exit());
            }
            self.pending_since = Some(Instant::now());
            timeout
        } else {
            Duration::ZERO
        };
        match self.responses.recv_timeout(timeout) {
            Ok(response) => {
                self.pending_since = None;
                Ok(Some(response))
            }
            Err(RecvTimeoutError::Timeout) => Ok(None),
            Err(RecvTimeoutError::Disconnected) => Err(self.kill_and_describe_exit()),
        }
    }

    fn is_unresponsive(&self) -> bool {
        self.pending_since
            .is_some_and(|pending_since| pending_since.elapsed() >= UNRESPONSIVE_AFTER)
    }

    fn kill_and_describe_exit(&mut self) -> CoprocessError {
        // Its streams are closed, so it has ended or can no longer answer.
        let _gone = self.child.kill();
        let exit = self
            .child
            .wait()
            .map_or_else(|error| error.to_string(), |status| status.to_string());
        let last = self
            .last_error_line
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clone();
        CoprocessError::Ended {
            exit,
            last_output: Some(last).filter(|line| !line.is_empty()),
        }
    }
}

/// Lines of bounded length; invalid UTF-8 is replaced.
fn lines(stream: impl io::Read) -> impl Iterator<Item = String> {
    let mut stream = BufReader::new(stream);
    std::iter::from_fn(move || {
        let mut line = Vec::new();
        let read = stream
            .by_ref()
            .take(MAX_LINE_BYTES)
            .read_until(b'\n', &mut line)
            .ok()?;
        (read > 0).then(|| String::from_utf8_lossy(&line).trim_end().to_owned())
    })
}

impl Coprocess {
    /// Sends a request. None if there is no response yet; a later call then returns it instead of sending its own request.
    ///
    /// # Errors
    /// Why there will be no response: the program has exited, or is unresponsive.
    pub fn ask(&mut self, request: &str) -> Result<Option<String>, CoprocessError> {
        if matches!(self.state, State::NotStarted) {
            self.state = match Running::start(&self.script) {
                Ok(running) => State::Running(running),
                Err(problem) => State::Exited(problem),
            };
        }
        let running = match &mut self.state {
            State::Running(running) => running,
            State::Exited(reason) => return Err(reason.clone()),
            State::NotStarted => return Ok(None),
        };
        match running.ask(request, self.timeout) {
            Ok(None) if running.is_unresponsive() => Err(CoprocessError::Unresponsive),
            Err(reason) => {
                self.state = State::Exited(reason.clone());
                Err(reason)
            }
            response => response,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::script::write_script;

    fn program(folder: &Path, script: &str) -> Coprocess {
        write_script(&folder.join("mine.sh"), script);
        let program = Script::find("./mine.sh 7", folder).unwrap();
        program.coprocess(UNRESPONSIVE_AFTER)
    }

    /// A request gets its response; after the program has exited, every request reports that, with its last error output.
    #[test]
    fn requests_succeed_until_the_process_exits() {
        let folder = tempfile::tempdir().unwrap();
        let script =
            "#!/bin/sh\nread a; echo \"$1 $a\"; read b; echo \"$b\"; read c; echo 'no idea' >&2; exit 3\n";
        let mut child = program(folder.path(), script);
        assert_eq!(child.ask("one").unwrap().unwrap(), "7 one");
        assert_eq!(child.ask("two").unwrap().unwrap(), "two");
        for _ in 0..2 {
            let end = child.ask("three").unwrap_err().to_string();
            assert!(end.contains("exit status: 3"), "{end}");
        }
    }

    /// A missing or non-executable program is refused by name.
    #[test]
    fn missing_and_non_executable_files_are_rejected() {
        let folder = tempfile::tempdir().unwrap();
        std::fs::write(folder.path().join("plain.py"), "1").unwrap();
        assert!(
            Script::find("./plain.py", folder.path())
                .unwrap_err()
                .to_string()
                .contains("chmod +x")
        );
        assert!(
            Script::find("./gone.py", folder.path())
                .unwrap_err()
                .to_string()
                .contains("gone.py")
        );
    }
}
