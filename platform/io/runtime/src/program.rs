//! The user's own scaling policy as a child process: one line per question on its standard input, one line per answer on its
//! standard output.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdin, Command, Stdio};
use std::sync::mpsc::{Receiver, RecvTimeoutError, sync_channel};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use tally_roles::autoscaler::{Adviser, Advisers};

/// After so long without an answer the program counts as silent.
const SILENCE: Duration = Duration::from_secs(10);
/// The longest line that is read from it.
const LINE: u64 = 4096;

/// A program with its arguments.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Program {
    file: PathBuf,
    arguments: Vec<String>,
}

impl Program {
    /// Resolves a command line such as `./mine.py --headroom 2` relative to `folder`.
    ///
    /// # Errors
    /// There is no such file, or it is not executable.
    pub fn find(text: &str, folder: &Path) -> Result<Self, String> {
        use std::os::unix::fs::PermissionsExt as _;
        let mut words = text.split_whitespace();
        let name = words.next().unwrap_or_default();
        let file = folder.join(name);
        let about = std::fs::metadata(&file).map_err(|error| format!("{}: {error}", file.display()))?;
        if !about.is_file() || about.permissions().mode() & 0o111 == 0 {
            return Err(format!("{0} is not a program: chmod +x {0}", file.display()));
        }
        Ok(Self {
            file: std::path::absolute(&file).unwrap_or(file),
            arguments: words.map(str::to_owned).collect(),
        })
    }

    /// The command line for settings, valid from any folder. A path with spaces cannot be written.
    pub fn line(&self) -> String {
        let file = self.file.display().to_string();
        std::iter::once(&file)
            .chain(&self.arguments)
            .map(String::as_str)
            .collect::<Vec<_>>()
            .join(" ")
    }

    /// Starts it once. See [`Program::advisers`].
    pub fn adviser(self, patience: Duration) -> Box<dyn Adviser> {
        Box::new(Running {
            program: self,
            patience,
            state: State::New,
        })
    }

    /// Starts it once for each layer. Every question waits up to `patience` for its answer; a later answer is given to a
    /// later question.
    pub fn advisers(self, patience: Duration) -> Advisers {
        Advisers::new(move |_| self.clone().adviser(patience))
    }
}

#[derive(Debug)]
struct Running {
    program: Program,
    patience: Duration,
    state: State,
}

#[derive(Debug)]
enum State {
    New,
    Up(Conversation),
    /// Why the program ended. It is not restarted, because its learned state is lost.
    Over(String),
}

#[derive(Debug)]
struct Conversation {
    child: Child,
    questions: ChildStdin,
    answers: Receiver<String>,
    /// What it wrote last to its standard error.
    last_words: Arc<Mutex<String>>,
    /// When the unanswered question was asked.
    asked: Option<Instant>,
}

impl Drop for Conversation {
    fn drop(&mut self) {
        let _gone = self.child.kill();
        let _gone = self.child.wait();
    }
}

impl Conversation {
    fn start(program: &Program) -> Result<Self, String> {
        let mut child = Command::new(&program.file)
            .args(&program.arguments)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .map_err(|error| format!("{} does not start: {error}", program.file.display()))?;
        let (Some(questions), Some(answers), Some(errors)) =
            (child.stdin.take(), child.stdout.take(), child.stderr.take())
        else {
            return Err("it has no standard streams".to_owned());
        };
        // One answer is taken at a time; a program that writes more blocks.
        let (sender, receiver) = sync_channel(1);
        std::thread::spawn(move || {
            for line in lines(answers) {
                if sender.send(line).is_err() {
                    break;
                }
            }
        });
        let last_words = Arc::new(Mutex::new(String::new()));
        let heard = Arc::clone(&last_words);
        std::thread::spawn(move || {
            for line in lines(errors).filter(|line| !line.trim().is_empty()) {
                *heard.lock().unwrap_or_else(PoisonError::into_inner) = line;
            }
        });
        Ok(Self {
            child,
            questions,
            answers: receiver,
            last_words,
            asked: None,
        })
    }

    fn ask(&mut self, question: &str, patience: Duration) -> Result<Option<String>, String> {
        let patience = if self.asked.is_none() {
            if self
                .questions
                .write_all(format!("{question}\n").as_bytes())
                .is_err()
            {
                return Err(self.epitaph());
            }
            self.asked = Some(Instant::now());
            patience
        } else {
            Duration::ZERO
        };
        match self.answers.recv_timeout(patience) {
            Ok(answer) => {
                self.asked = None;
                Ok(Some(answer))
            }
            Err(RecvTimeoutError::Timeout) => Ok(None),
            Err(RecvTimeoutError::Disconnected) => Err(self.epitaph()),
        }
    }

    fn is_silent(&self) -> bool {
        self.asked.is_some_and(|asked| asked.elapsed() >= SILENCE)
    }

    fn epitaph(&mut self) -> String {
        // Its streams are closed, so it has ended or can no longer answer.
        let _gone = self.child.kill();
        let how = self
            .child
            .wait()
            .map_or_else(|error| error.to_string(), |status| status.to_string());
        let last = self
            .last_words
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clone();
        let said = if last.is_empty() {
            String::new()
        } else {
            format!("; it said: {last}")
        };
        format!("the program ended with {how}{said}")
    }
}

/// Lines of bounded length; whatever is no UTF-8 is replaced.
fn lines(stream: impl std::io::Read) -> impl Iterator<Item = String> {
    let mut stream = BufReader::new(stream);
    std::iter::from_fn(move || {
        let mut line = Vec::new();
        let read = stream.by_ref().take(LINE).read_until(b'\n', &mut line).ok()?;
        (read > 0).then(|| String::from_utf8_lossy(&line).trim_end().to_owned())
    })
}

impl Adviser for Running {
    fn ask(&mut self, question: &str) -> Result<Option<String>, String> {
        if matches!(self.state, State::New) {
            self.state = match Conversation::start(&self.program) {
                Ok(talk) => State::Up(talk),
                Err(problem) => State::Over(problem),
            };
        }
        let talk = match &mut self.state {
            State::Up(talk) => talk,
            State::Over(reason) => return Err(reason.clone()),
            State::New => return Ok(None),
        };
        match talk.ask(question, self.patience) {
            Ok(None) if talk.is_silent() => Err(format!(
                "the program has not answered for {} s",
                SILENCE.as_secs()
            )),
            Err(reason) => {
                self.state = State::Over(reason.clone());
                Err(reason)
            }
            answer => answer,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::fs::Permissions;
    use std::os::unix::fs::PermissionsExt as _;

    use tally_model::Operation;

    use super::*;

    fn program(folder: &Path, script: &str) -> Box<dyn Adviser> {
        let file = folder.join("mine.sh");
        std::fs::write(&file, script).unwrap();
        std::fs::set_permissions(&file, Permissions::from_mode(0o755)).unwrap();
        let program = Program::find("./mine.sh 7", folder).unwrap();
        program.advisers(SILENCE).of(Operation::Add)
    }

    /// Claim: a question gets its answer; after the program has ended, every question reports that, with its last error output.
    #[test]
    fn a_program_is_asked_until_it_ends() {
        let folder = tempfile::tempdir().unwrap();
        let script =
            "#!/bin/sh\nread a; echo \"$1 $a\"; read b; echo \"$b\"; read c; echo 'no idea' >&2; exit 3\n";
        let mut mine = program(folder.path(), script);
        assert_eq!(mine.ask("one"), Ok(Some("7 one".to_owned())));
        assert_eq!(mine.ask("two"), Ok(Some("two".to_owned())));
        for _ in 0..2 {
            let end = mine.ask("three").unwrap_err();
            assert!(end.contains("exit status: 3"), "{end}");
        }
    }

    /// Claim: a missing or non-executable program is refused by name.
    #[test]
    fn only_programs_are_found() {
        let folder = tempfile::tempdir().unwrap();
        std::fs::write(folder.path().join("plain.py"), "1").unwrap();
        assert!(
            Program::find("./plain.py", folder.path())
                .unwrap_err()
                .contains("chmod +x")
        );
        assert!(
            Program::find("./gone.py", folder.path())
                .unwrap_err()
                .contains("gone.py")
        );
    }
}
