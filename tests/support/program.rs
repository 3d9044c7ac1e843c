//! Runs the `tally` program as a user does, with a folder per test for its state, its runs and its temporary files.
//!
//! When the [`Sandbox`] is dropped, all processes of its folder are ended. A process belongs to a folder if its standard error
//! is a log there; this does not rely on the product.

use std::ffi::OsString;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::LazyLock;
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;

#[path = "skip.rs"]
mod skip;
#[path = "turns.rs"]
mod turns;
#[path = "verdict.rs"]
mod verdict;

#[allow(unused_imports, reason = "not every test program needs another program")]
pub(crate) use skip::{installed, skip};
#[allow(unused_imports, reason = "not every test program takes every kind of turn")]
pub(crate) use turns::{in_turns, service_turn, turn};
use verdict::Untimed;

/// The longest that a test waits for an event; far more than a busy machine needs.
const PATIENCE: Duration = Duration::from_mins(5);
/// The longest that a test waits for a command that keeps reporting progress. A simulation that needs a minute of CPU can get a
/// tenth of a core beside the other tests.
const PATIENCE_WITH_PROGRESS: Duration = Duration::from_mins(20);
/// The polling interval for conditions that have no event.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// The `PATH` of the commands. Tests start Python very often, and the shim of a version manager such as pyenv takes several times
/// as long to start as the interpreter behind it, so that interpreter's folder comes first.
static PATH: LazyLock<OsString> = LazyLock::new(|| {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let mut folders: Vec<PathBuf> = std::env::split_paths(&path).collect();
    let with_python = folders.iter().find(|folder| folder.join("python3").is_file());
    if with_python.is_some_and(|folder| folder.ends_with("shims")) {
        let script = "import os, sys; print(os.path.dirname(sys.executable), end='')";
        let output = Command::new("python3").args(["-c", script]).output().unwrap();
        if output.status.success() {
            folders.insert(0, String::from_utf8(output.stdout).unwrap().into());
        }
    }
    std::env::join_paths(folders).unwrap()
});

/// Waits until `look` returns a value; otherwise fails and names `what`.
pub(crate) fn until<T>(what: &str, mut look: impl FnMut() -> Option<T>) -> T {
    let end = Instant::now() + PATIENCE;
    loop {
        if let Some(seen) = look() {
            return seen;
        }
        assert!(Instant::now() < end, "waited in vain: {what}");
        std::thread::sleep(POLL_INTERVAL);
    }
}

/// Runs a test that waits for a `ready_timeout` to expire, and so needs a short one. A crowded machine can take longer than that
/// to start a healthy program. If `never_started` says that it did, nothing was tested, and `run` gets a long timeout instead.
pub(crate) fn with_short_ready_timeout(
    run: impl Fn(&str) -> Done,
    never_started: impl Fn(&Done) -> bool,
) -> Done {
    let done = run("6s");
    if never_started(&done) { run("40s") } else { done }
}

/// Sends a signal; a process that is gone already is no error.
pub(crate) fn send(process: u32, signal: Signal) {
    let pid = Pid::from_raw(process as i32).unwrap();
    let _ = kill_process(pid, signal);
}

/// A command that ended.
#[derive(Clone)]
pub(crate) struct Done {
    pub(crate) code: i32,
    pub(crate) out: String,
    pub(crate) err: String,
    /// The reports that it wrote under `runs`, if it was inconclusive.
    pub(crate) reports: Vec<Value>,
    /// How to run it once more; none if the test has interfered with it, or it is a repetition itself.
    pub(crate) repetition: Option<Invocation>,
}

impl Done {
    /// Fails unless it ended with `code`; both outputs are shown.
    #[track_caller]
    pub(crate) fn expect(self, code: i32) -> Self {
        assert_eq!(
            self.code, code,
            "standard output:\n{}\nstandard error:\n{}",
            self.out, self.err
        );
        self
    }

    /// The same for a run that must pass (0) or fail (1). If a busy machine made the generator late, the verdict is checked on
    /// what lateness cannot change. The rest of a pass is reported as skipped, but a failure must be seen: if lateness hides it,
    /// the run is repeated once. Any other inconclusive run fails the test.
    #[track_caller]
    pub(crate) fn expect_of_run(self, code: i32) -> Self {
        let found = Untimed::of(&self.reports);
        if self.code != 3 || code > 1 || !found.late {
            return self.expect(code);
        }
        let has_failed = !found.failures.is_empty();
        if code == 1
            && !has_failed
            && let Some(repetition) = &self.repetition
        {
            return repetition.start().wait().expect_of_run(code);
        }

        // A failure outranks whatever else makes a run inconclusive.
        let is_as_expected = if code == 1 {
            has_failed
        } else {
            !has_failed && found.other_flaws.is_empty()
        };
        assert!(
            is_as_expected,
            "expected exit code {code}; the generator was late, and apart from that: {found:#?}\n{}\n{}",
            self.out, self.err
        );
        if !has_failed && !found.unjudged.is_empty() {
            skip(format_args!(
                "Tally reports a late generator or a busy machine, so these were not judged: {}",
                found.unjudged.join(", ")
            ));
        }
        self
    }

    /// True if the run is inconclusive only because of a late generator or a busy machine.
    pub(crate) fn is_only_late(&self) -> bool {
        let found = Untimed::of(&self.reports);
        self.code == 3 && found.late && found.other_flaws.is_empty()
    }

    /// The one JSON document on standard output.
    pub(crate) fn json(&self) -> Value {
        serde_json::from_str(&self.out).unwrap_or_else(|error| {
            panic!(
                "not one JSON document ({error}):\n{}\nstandard error:\n{}",
                self.out, self.err
            )
        })
    }
}

/// The `results.json` of every run below `folder`.
fn results_below(folder: &Path) -> Vec<PathBuf> {
    if folder.join("trials").is_dir() {
        return Vec::from_iter(Some(folder.join("results.json")).filter(|file| file.is_file()));
    }
    let entries = std::fs::read_dir(folder).into_iter().flatten().flatten();
    let folders = entries.filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()));
    folders.flat_map(|entry| results_below(&entry.path())).collect()
}

/// A command line in the folder of a test.
#[derive(Clone)]
pub(crate) struct Invocation {
    folder: PathBuf,
    /// Names the files that take its output.
    number: u32,
    arguments: Vec<String>,
    environment: Vec<(String, PathBuf)>,
}

impl Invocation {
    fn start(&self) -> Job {
        let [out, err] =
            ["out", "err"].map(|stream| self.folder.join(format!("jobs/{}.{stream}", self.number)));
        let runs = self.folder.join("runs");
        let earlier = results_below(&runs);
        let child = Command::new(env!("CARGO_BIN_EXE_tally"))
            .args(&self.arguments)
            .current_dir(&self.folder)
            .env_remove("TALLY_RUNS_DIR")
            .env("TALLY_STATE_DIR", self.folder.join("state"))
            .env("TMPDIR", self.folder.join("temporary"))
            .env("NO_COLOR", "1")
            .env("PATH", &*PATH)
            .envs(self.environment.clone())
            .stdin(Stdio::null())
            .stdout(File::create(&out).unwrap())
            .stderr(File::create(&err).unwrap())
            .spawn()
            .unwrap();
        Job {
            child,
            started: Instant::now(),
            out,
            err,
            runs,
            earlier,
        }
    }
}

/// A command that runs.
pub(crate) struct Job {
    child: Child,
    started: Instant,
    out: PathBuf,
    err: PathBuf,
    runs: PathBuf,
    /// The results that were in `runs` before it started.
    earlier: Vec<PathBuf>,
}

impl Job {
    pub(crate) fn process(&self) -> u32 {
        self.child.id()
    }

    /// Whether a wait that began at `since` should be given up.
    fn is_stuck(&self, since: Instant) -> bool {
        if since.elapsed() < PATIENCE {
            return false;
        }
        let last_message = std::fs::metadata(&self.err).unwrap().modified().unwrap();
        last_message.elapsed().unwrap_or_default() > PATIENCE
            || self.started.elapsed() > PATIENCE_WITH_PROGRESS
    }

    /// Waits until standard error holds `text`.
    pub(crate) fn says(&mut self, text: &str) {
        let since = Instant::now();
        loop {
            // In this order, so that the last words of a command are read.
            let ended = self.child.try_wait().unwrap();
            let message = std::fs::read_to_string(&self.err).unwrap_or_default();
            if message.contains(text) {
                return;
            }
            assert!(
                ended.is_none(),
                "it ended ({ended:?}) without saying `{text}`:\n{message}"
            );
            assert!(!self.is_stuck(since), "waited in vain for `{text}`:\n{message}");
            std::thread::sleep(POLL_INTERVAL);
        }
    }

    pub(crate) fn has_ended(&mut self) -> bool {
        self.child.try_wait().unwrap().is_some()
    }

    /// Waits for its end. After a signal the exit code is that of a shell.
    pub(crate) fn wait(mut self) -> Done {
        use std::os::unix::process::ExitStatusExt;
        let since = Instant::now();
        let status = loop {
            if let Some(status) = self.child.try_wait().unwrap() {
                break status;
            }
            if self.is_stuck(since) {
                let _ = self.child.kill();
            }
            std::thread::sleep(POLL_INTERVAL);
        };
        let read = |path: &Path| String::from_utf8_lossy(&std::fs::read(path).unwrap()).into_owned();
        let signal = status.signal().map_or(-1, |signal| 128 + signal);
        let results = results_below(&self.runs).into_iter();
        let own = results.filter(|file| status.code() == Some(3) && !self.earlier.contains(file));
        Done {
            reports: own
                .filter_map(|file| serde_json::from_str(&read(&file)).ok())
                .collect(),
            code: status.code().unwrap_or(signal),
            out: read(&self.out),
            err: read(&self.err),
            repetition: None,
        }
    }
}

impl Drop for Job {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// A process of the platform that runs in the folder of a test.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Member {
    /// Its log without `.log`: `supervisor`, `control-plane`, or `members` for workers and replicas.
    pub(crate) name: String,
    pub(crate) process: u32,
}

/// The working folder of a test.
pub(crate) struct Sandbox {
    folder: tempfile::TempDir,
    jobs: std::cell::Cell<u32>,
}

impl Sandbox {
    pub(crate) fn new() -> Self {
        let folder = tempfile::Builder::new().prefix("tally-desk-").tempdir().unwrap();
        for name in ["state", "temporary", "jobs"] {
            std::fs::create_dir(folder.path().join(name)).unwrap();
        }
        Self {
            folder,
            jobs: std::cell::Cell::new(0),
        }
    }

    /// A path in the folder.
    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    /// Writes a file; returns its path as an argument.
    pub(crate) fn write(&self, name: &str, text: &str) -> String {
        let path = self.path(name);
        std::fs::write(&path, text).unwrap();
        path.display().to_string()
    }

    /// Starts `tally ARGUMENTS`.
    pub(crate) fn start(&self, arguments: &[&str]) -> Job {
        self.start_with(arguments, &[])
    }

    /// The same with more environment.
    pub(crate) fn start_with(&self, arguments: &[&str], environment: &[(&str, &Path)]) -> Job {
        self.invocation(arguments, environment).start()
    }

    fn invocation(&self, arguments: &[&str], environment: &[(&str, &Path)]) -> Invocation {
        let variables = environment
            .iter()
            .map(|&(name, value)| (name.to_owned(), value.to_owned()));
        Invocation {
            folder: self.folder.path().to_owned(),
            number: self.jobs.replace(self.jobs.get() + 1),
            arguments: arguments.iter().map(|&argument| argument.to_owned()).collect(),
            environment: variables.collect(),
        }
    }

    /// Runs `tally ARGUMENTS` to its end.
    pub(crate) fn tally(&self, arguments: &[&str]) -> Done {
        let invocation = self.invocation(arguments, &[]);
        let done = invocation.start().wait();
        Done {
            repetition: Some(invocation),
            ..done
        }
    }

    /// Every platform process of this folder, by name.
    pub(crate) fn members(&self) -> Vec<Member> {
        let mut members: Vec<Member> = std::fs::read_dir("/proc")
            .unwrap()
            .flatten()
            .filter_map(|entry| {
                let process = entry.file_name().to_str()?.parse().ok()?;
                let log = std::fs::read_link(format!("/proc/{process}/fd/2")).ok()?;
                let name = log.file_name()?.to_str()?.strip_suffix(".log")?.to_owned();
                log.starts_with(self.folder.path())
                    .then_some(Member { name, process })
            })
            .collect();
        members.sort();
        members
    }

    /// Fails unless every process of the platform goes away.
    pub(crate) fn is_deserted(&self) {
        until("the end of every process", || {
            self.members().is_empty().then_some(())
        });
    }

    /// Folders in `name` itself, without links.
    pub(crate) fn directories(&self, name: &str) -> Vec<PathBuf> {
        let entries = std::fs::read_dir(self.path(name)).into_iter().flatten().flatten();
        let mut found: Vec<PathBuf> = entries
            .filter(|entry| entry.file_type().unwrap().is_dir())
            .map(|entry| entry.path())
            .collect();
        found.sort();
        found
    }

    /// Files and folders below `name`; none if it does not exist.
    pub(crate) fn files(&self, name: &str) -> Vec<PathBuf> {
        let mut found = Vec::new();
        let mut open = vec![self.path(name)];
        while let Some(folder) = open.pop() {
            for entry in std::fs::read_dir(folder).into_iter().flatten().flatten() {
                if entry.file_type().unwrap().is_dir() {
                    open.push(entry.path());
                }
                found.push(entry.path());
            }
        }
        found.sort();
        found
    }
}

impl Drop for Sandbox {
    fn drop(&mut self) {
        // The supervisor is killed last: until then it restarts the control plane, and afterwards the kernel ends the rest.
        for member in self.members() {
            send(member.process, Signal::KILL);
        }
        let end = Instant::now() + PATIENCE;
        while !self.members().is_empty() && Instant::now() < end {
            for member in self.members() {
                send(member.process, Signal::KILL);
            }
            std::thread::sleep(POLL_INTERVAL);
        }
        // Programs that a killed harness had started work in this folder too.
        for entry in std::fs::read_dir("/proc").into_iter().flatten().flatten() {
            let at_work = std::fs::read_link(entry.path().join("cwd"));
            if at_work.is_ok_and(|place| place.starts_with(self.folder.path()))
                && let Some(process) = entry.file_name().to_str().and_then(|name| name.parse().ok())
            {
                send(process, Signal::KILL);
            }
        }
    }
}
