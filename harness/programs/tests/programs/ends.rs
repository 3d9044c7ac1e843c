//! However Tally or a program ends, no process is left.

use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Command, Stdio};

use rustix::process::{Pid, Signal, kill_process};
use tally_programs::NotReady;
use tempfile::tempdir;

use super::desk::{LONG, is_alive, myself, numbers, started, until_gone};

/// A server behind a shell, and another that left the session, which killing the process group would miss.
const FAMILY: &str = "sleep 1000 & a=$!; setsid sleep 1000 & echo $$ $a $! > ready; wait";

/// The process that the tests below start and then end abruptly.
pub(crate) fn starter(folder: &Path, how: &str) {
    if how == "breaks" {
        return super::commands::begin_one(folder);
    }
    let programs = started(FAMILY, folder);
    println!("up");
    assert_ne!(how, "panics", "as the test wants it");
    std::thread::park();
    drop(programs);
}

/// Lets another process start the family, and returns that process once it has.
pub(crate) fn let_start(folder: &Path, how: &str) -> std::process::Child {
    let mut child = Command::new(myself())
        .arg("starter")
        .arg(folder)
        .arg(how)
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    let mut line = String::new();
    BufReader::new(child.stdout.take().unwrap())
        .read_line(&mut line)
        .unwrap();
    assert_eq!(line, "up\n");
    child
}

/// `kill -9` of the starter gives it no chance to clean up; the supervisor does.
pub(crate) fn nothing_outlives_a_killed_starter() {
    let folder = tempdir().unwrap();
    let mut starter = let_start(folder.path(), "waits");
    let family = numbers(folder.path()).unwrap();
    assert!(family.len() == 3 && family.iter().all(|process| is_alive(*process)));
    let stored = folder.path().join("stored");
    std::fs::create_dir_all(stored.join("data/orders")).unwrap();
    starter.kill().unwrap();
    starter.wait().unwrap();
    family.into_iter().for_each(until_gone);
    assert!(stored.join("data/orders").is_dir(), "its data must stay");
}

/// After a panic everything is gone before its process is.
pub(crate) fn nothing_outlives_a_panic() {
    let folder = tempdir().unwrap();
    let ended = let_start(folder.path(), "panics").wait().unwrap();
    assert_eq!(ended.code(), Some(101));
    let family = numbers(folder.path()).unwrap();
    assert!(family.len() == 3 && !family.into_iter().any(is_alive));
}

/// A program that ignores SIGTERM is killed after the grace period.
pub(crate) fn who_ignores_the_end_is_killed() {
    let folder = tempdir().unwrap();
    let programs = started(
        "trap '' TERM; echo $$ > ready; while :; do sleep 1000; done",
        folder.path(),
    );
    let process = numbers(folder.path()).unwrap()[0];
    programs.stop().unwrap();
    assert!(!is_alive(process));
}

/// If a supervisor is killed by mistake, its program is ended too and this is reported.
pub(crate) fn a_lost_supervisor_leaves_nothing() {
    lose_supervisor(Signal::KILL);
    lose_supervisor(Signal::TERM);
}

fn lose_supervisor(by: Signal) {
    let folder = tempdir().unwrap();
    let programs = started(FAMILY, folder.path());
    let family = numbers(folder.path()).unwrap();
    let stat = std::fs::read_to_string(format!("/proc/{}/stat", family[0])).unwrap();
    let supervisor: i32 = stat
        .rsplit_once(") ")
        .unwrap()
        .1
        .split(' ')
        .nth(1)
        .unwrap()
        .parse()
        .unwrap();
    kill_process(Pid::from_raw(supervisor).unwrap(), by).unwrap();
    let Err(NotReady::Ended(crash)) =
        programs.until_ready(LONG, &|_| Err("it is still there".into()), &|| false)
    else {
        panic!("nobody noticed");
    };
    assert!(crash.ended.contains("supervisor is gone"), "{crash}");
    family.into_iter().for_each(until_gone);
    programs.stop().unwrap();
}
