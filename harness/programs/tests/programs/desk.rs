//! A folder for a test with programs in it, and functions that wait for what they do.

use std::io::{Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::process::{Pid, PidfdFlags, pidfd_open};
use tally_core::Unready;
use tally_core::{Pick, Selector};
use tally_programs::{Program, Programs, State};

/// Long enough for the slowest machine; only a test that fails waits for it.
pub(crate) const LONG: Duration = Duration::from_mins(1);

/// Whether a program is installed; `version` makes it say its version and end.
pub(crate) fn is_there(program: &str, version: &str) -> bool {
    Command::new(program)
        .arg(version)
        .output()
        .is_ok_and(|answer| answer.status.success())
}

/// Selects one instance of a program.
pub(crate) fn one(name: &str) -> Selector {
    Selector::among(vec![name.into()], Pick::One)
}

/// A shell that runs `script` in `folder`.
pub(crate) fn shell(name: &str, script: &str, folder: &Path) -> Program {
    Program {
        name: name.to_owned(),
        command: ["sh", "-c", script].map(str::to_owned).to_vec(),
        environment: Vec::new(),
        folder: Some(folder.to_owned()),
        data: Some(folder.join("stored/data")),
        breakable_disk: false,
        power: Default::default(),
        restart: None,
        port: None,
        sandbox: tally_programs::Sandbox::default(),
    }
}

pub(crate) fn start(programs: &[Program], folder: &Path) -> Programs {
    Programs::start(programs, &folder.join("logs")).unwrap()
}

/// Starts one shell that is ready when it has written a line to `ready`.
pub(crate) fn started(script: &str, folder: &Path) -> Programs {
    let programs = start(&[shell("store", script, folder)], folder);
    programs
        .until_ready(LONG, &|_| numbers(folder).map(drop).map_err(Unready), &|| false)
        .unwrap();
    programs
}

/// The processes that a script wrote to the file `ready`, once it has.
pub(crate) fn numbers(folder: &Path) -> Result<Vec<u32>, String> {
    let text = std::fs::read_to_string(folder.join("ready")).map_err(|error| error.to_string())?;
    let numbers = text
        .split_whitespace()
        .map(|word| word.parse().unwrap())
        .collect();
    if text.ends_with('\n') {
        Ok(numbers)
    } else {
        Err("half a line".into())
    }
}

/// Asks a server of files for `name`.
pub(crate) fn fetch(port: u16, name: &str) -> Result<String, String> {
    let ask = || -> std::io::Result<String> {
        let address = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
        let mut stream = TcpStream::connect(address)?;
        stream.set_read_timeout(Some(LONG))?;
        write!(stream, "GET /{name} HTTP/1.0\r\n\r\n")?;
        let mut answer = String::new();
        stream.read_to_string(&mut answer)?;
        Ok(answer)
    };
    let answer = ask().map_err(|error| error.to_string())?;
    let (head, body) = answer.split_once("\r\n\r\n").ok_or("no answer")?;
    if head.contains(" 200 ") {
        Ok(body.to_owned())
    } else {
        Err(head.to_owned())
    }
}

/// An instance is ready when it serves the file `page`.
pub(crate) fn serves(state: &State) -> Result<(), Unready> {
    fetch(state.port.unwrap(), "page").map(drop).map_err(Unready)
}

/// Whether a process is there and has not ended.
pub(crate) fn is_alive(process: u32) -> bool {
    let stat = std::fs::read_to_string(format!("/proc/{process}/stat")).unwrap_or_default();
    stat.rsplit_once(") ")
        .is_some_and(|(_, rest)| !rest.starts_with('Z'))
}

/// Waits for the end of a process that is not ours.
pub(crate) fn until_gone(process: u32) {
    let pid = Pid::from_raw(process as i32).unwrap();
    let Ok(handle) = pidfd_open(pid, PidfdFlags::empty()) else {
        return;
    };
    let limit = Timespec::try_from(LONG).unwrap();
    let ended = poll(&mut [PollFd::new(&handle, PollFlags::IN)], Some(&limit)).unwrap();
    assert_eq!(ended, 1, "process {process} lives on");
}

/// This test program.
pub(crate) fn myself() -> PathBuf {
    std::env::current_exe().unwrap()
}
