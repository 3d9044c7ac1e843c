//! `tally serve driver`: connects the load engine to a driver.
//!
//! The engine sends one operation per line over TCP. This host gives it an id, writes it to the driver's standard
//! input, and returns the completion that the driver prints.
//!
//! If the driver exits, the outcome of the operations that it has not completed is unknown, the exit is logged, and the
//! next operation restarts it. If it breaks the protocol, it is stopped for good, because none of its completions can be
//! trusted.

use std::collections::BTreeMap;
use std::io::{self, BufRead as _, BufReader, BufWriter, Read as _, Write as _};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::os::unix::process::CommandExt as _;
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, kill_process_group, waitid};
use serde::Deserialize;
use serde_json::value::RawValue;
use tally_programs::{DRIVER_COMMAND, DRIVER_EXITED};

use super::KEY_VARIABLE;

const MAX_LINE_BYTES: u64 = 64 << 20;
/// Further operations fail without reaching the driver.
const MAX_OPEN_OPERATIONS: usize = 100_000;
/// The least time between two starts, so that a driver that cannot run does not take the CPU.
const RESTART_INTERVAL: Duration = Duration::from_millis(250);

/// A line from the driver.
#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "an object with `id` and `outcome`")]
struct Completion<'a> {
    id: u64,
    outcome: Outcome,
    #[serde(borrow)]
    value: Option<&'a RawValue>,
    error: Option<String>,
    code: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "lowercase")]
enum Outcome {
    Ok,
    Fail,
    Unknown,
}

impl Completion<'_> {
    /// The response for the engine: outcome, code and JSON, as in `ok OK 42` or `fail BUSY "try later"`.
    fn response(&self) -> Result<String, String> {
        let outcome = match self.outcome {
            Outcome::Ok if self.error.is_some() => {
                return Err("an operation that is `ok` has no `error`".to_owned());
            }
            Outcome::Ok => return Ok(format!("ok OK {}", self.value.map_or("null", RawValue::get))),
            Outcome::Fail => "fail",
            Outcome::Unknown => "unknown",
        };
        let code = self.code.as_deref().unwrap_or(outcome).to_ascii_uppercase();
        if code.is_empty() || code == "OK" || !code.bytes().all(|byte| byte.is_ascii_graphic()) {
            return Err("`code` must be one word, other than OK".to_owned());
        }
        Ok(error_response(
            outcome,
            &code,
            self.error.as_deref().unwrap_or_default(),
        ))
    }
}

fn error_response(outcome: &str, code: &str, message: &str) -> String {
    format!("{outcome} {code} {}", serde_json::Value::from(message))
}

/// Where the response to an operation goes.
struct Caller {
    /// The connection that the operation came from; none once the engine has closed it.
    connection: Arc<Mutex<Option<TcpStream>>>,
    /// The engine's number for the operation, which the response repeats.
    serial: String,
}

impl Caller {
    fn respond(&self, response: &str) {
        if let Some(stream) = &mut *lock(&self.connection) {
            // If this fails, the engine has given the operation up.
            let _ = stream.write_all(format!("{} {response}\n", self.serial).as_bytes());
        }
    }
}

/// The operations that one process has yet to complete, by id; none once it has exited.
type OpenOperations = Mutex<Option<BTreeMap<u64, Caller>>>;

/// One start of the driver.
struct Process {
    input: BufWriter<ChildStdin>,
    open: Arc<OpenOperations>,
    started: Instant,
    last_id: u64,
}

struct Host {
    command: Vec<String>,
    /// What a connection must begin with.
    key: String,
    process: Mutex<Option<Process>>,
    /// The response to every operation once the driver has broken the protocol.
    fatal_response: OnceLock<String>,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Writes to the driver's log.
fn log(text: &str) {
    let _ = io::stderr().write_all(format!("{text}\n").as_bytes());
}

/// Hosts the driver that the environment names, until this process is stopped.
///
/// # Errors
/// If the port cannot be opened.
pub fn serve_driver() -> io::Result<()> {
    let variable = |name| std::env::var(name).map_err(io::Error::other);
    let port: u16 = variable(tally_config::DRIVER_PORT_VARIABLE)?
        .parse()
        .map_err(io::Error::other)?;
    let host = Arc::new(Host {
        command: serde_json::from_str(&variable(DRIVER_COMMAND)?)?,
        key: variable(KEY_VARIABLE)?,
        process: Mutex::default(),
        fatal_response: OnceLock::new(),
    });
    for stream in TcpListener::bind((Ipv4Addr::LOCALHOST, port))?.incoming() {
        let host = Arc::clone(&host);
        let stream = stream?;
        std::thread::spawn(move || host.serve(&stream));
    }
    Ok(())
}

impl Host {
    fn serve(self: &Arc<Self>, mut stream: &TcpStream) -> io::Result<()> {
        let mut key = vec![0; self.key.len()];
        stream.read_exact(&mut key)?;
        if key != self.key.as_bytes() {
            return Err(io::ErrorKind::PermissionDenied.into());
        }
        stream.set_nodelay(true)?;
        let connection = Arc::new(Mutex::new(Some(stream.try_clone()?)));
        let mut requests = BufReader::new(stream);
        let mut line = String::new();
        // A line is a serial number, a space, and a JSON object without its opening brace, so that `submit` can put the
        // id first. A line without the closing brace was cut off.
        while requests.read_line(&mut line).is_ok()
            && line.ends_with("}\n")
            && let Some((serial, members)) = line.split_once(' ')
        {
            let caller = Caller {
                connection: Arc::clone(&connection),
                serial: serial.to_owned(),
            };
            let mut process = lock(&self.process);
            self.submit(&mut process, caller, members);
            let has_more_requests = requests.buffer().contains(&b'\n');
            if !has_more_requests && let Some(process) = &mut *process {
                // If the driver has exited, the reader of its output completes those that remain.
                let _ = process.input.flush();
            }
            line.clear();
        }
        *lock(&connection) = None;
        Ok(())
    }

    /// Writes an operation to the driver, which is started if necessary. `members` is its JSON object without the
    /// opening brace.
    fn submit(self: &Arc<Self>, process: &mut Option<Process>, caller: Caller, members: &str) {
        let is_restart_due = |process: &Process| {
            let has_exited = lock(&process.open).is_none();
            has_exited && process.started.elapsed() >= RESTART_INTERVAL
        };
        if process.as_ref().is_none_or(is_restart_due) && self.fatal_response.get().is_none() {
            *process = match self.start() {
                Ok(started) => Some(started),
                Err(error) => {
                    self.give_up(&format!("`{}` cannot be started: {error}", self.command[0]));
                    None
                }
            };
        }
        if let Some(response) = self.fatal_response.get() {
            return caller.respond(response);
        }
        // Only a failed start leaves no process, and that was answered above.
        let Some(process) = process else { return };
        process.last_id += 1;
        match &mut *lock(&process.open) {
            Some(open) if open.len() < MAX_OPEN_OPERATIONS => open.insert(process.last_id, caller),
            Some(_) => {
                return caller.respond(&error_response(
                    "fail",
                    "DRIVER_BUSY",
                    "the driver has too many open operations",
                ));
            }
            None => return caller.respond(&error_response("fail", "DRIVER_EXITED", "the driver has exited")),
        };
        // If this fails, the driver has exited, and `watch` completes the operation.
        let _ = write!(process.input, "{{\"id\":{},{members}", process.last_id);
    }

    fn start(self: &Arc<Self>) -> io::Result<Process> {
        let mut command = Command::new(&self.command[0]);
        command
            .args(&self.command[1..])
            .env_remove(DRIVER_COMMAND)
            .env_remove(KEY_VARIABLE)
            .process_group(0);
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
        let (input, output) = child
            .stdin
            .take()
            .zip(child.stdout.take())
            .ok_or(io::ErrorKind::BrokenPipe)?;
        let host = Arc::clone(self);
        let open = Arc::new(Mutex::new(Some(BTreeMap::new())));
        let process = Process {
            input: BufWriter::new(input),
            open: Arc::clone(&open),
            started: Instant::now(),
            last_id: 0,
        };
        std::thread::spawn(move || host.watch(child, output, &open));
        Ok(process)
    }

    /// Passes on the completions of a process, and when it ends, completes the operations that remain.
    fn watch(&self, mut child: Child, output: ChildStdout, open: &OpenOperations) {
        let mut output = BufReader::new(output);
        let driver = Pid::from_child(&child);
        let result = std::thread::scope(|scope| {
            scope.spawn(|| kill_group_on_failure(driver));
            let result = relay_completions(&mut output, open);
            let _gone = kill_process_group(driver, Signal::KILL);
            result
        });
        let status = child
            .wait()
            .map_or_else(|error| error.to_string(), tally_supervisor::describe_exit);
        let response = match result {
            Ok(()) => {
                log(&format!("{DRIVER_EXITED}{status}"));
                error_response(
                    "unknown",
                    "DRIVER_EXITED",
                    &format!("the driver has exited ({status})"),
                )
            }
            Err(why) => self.give_up(&why).to_owned(),
        };
        let callers = lock(open).take().unwrap_or_default();
        for caller in callers.values() {
            caller.respond(&response);
        }
    }

    /// Marks the driver as broken, and returns the response that all operations get from now on.
    fn give_up(&self, why: &str) -> &str {
        log(why);
        self.fatal_response
            .get_or_init(|| error_response("invalid", "-", why))
    }
}

/// Waits for the exit of `driver` without reaping it. If it has failed, its children are killed: they may hold its output open, and so
/// hide the exit.
fn kill_group_on_failure(driver: Pid) {
    let exit = waitid(WaitId::Pid(driver), WaitIdOptions::EXITED | WaitIdOptions::NOWAIT);
    if matches!(exit, Ok(Some(exit)) if exit.exit_status() != Some(0)) {
        let _gone = kill_process_group(driver, Signal::KILL);
    }
}

/// Returns when the output ends. A last line without a line break was cut off by the driver's exit.
fn relay_completions(output: &mut BufReader<ChildStdout>, open: &OpenOperations) -> Result<(), String> {
    let mut line = Vec::new();
    let mut number = 0_u64;
    while output
        .by_ref()
        .take(MAX_LINE_BYTES)
        .read_until(b'\n', &mut line)
        .is_ok()
        && line.ends_with(b"\n")
    {
        number += 1;
        // Skips a UTF-8 byte order mark.
        let text = line.strip_prefix(b"\xef\xbb\xbf").unwrap_or(&line).trim_ascii();
        if !text.is_empty() {
            // The line is passed on in full, so that secrets in it are recognised and masked.
            complete(text, open).map_err(|why| {
                format!(
                    "line {number} of its output: {why}: {}",
                    String::from_utf8_lossy(text)
                )
            })?;
        }
        line.clear();
    }

    if line.len() as u64 == MAX_LINE_BYTES {
        return Err(format!(
            "line {} of its output is longer than {} MiB",
            number + 1,
            MAX_LINE_BYTES >> 20
        ));
    }
    Ok(())
}

/// Parses a line of the driver's output, and responds to the operation that it completes.
fn complete(line: &[u8], open: &OpenOperations) -> Result<(), String> {
    // NUL bytes suggest UTF-16, for which the JSON error would be confusing.
    if line.contains(&0) {
        return Err("not UTF-8".to_owned());
    }
    let completion: Completion<'_> = serde_json::from_slice(line).map_err(|error| {
        let kind = if error.is_data() { "" } else { "not JSON, " };
        format!("{kind}{error}").replace(" at line 1 column", " at column")
    })?;
    let response = completion.response()?;
    let caller = lock(open).as_mut().and_then(|open| open.remove(&completion.id));
    caller
        .ok_or_else(|| format!("no open operation has the id {}", completion.id))?
        .respond(&response);
    Ok(())
}
