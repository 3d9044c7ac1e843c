//! Finds and ends processes of programs whose keeper was killed. No others are ever left.

use std::collections::BTreeSet;

use rustix::process::{Pid, Signal, kill_process};

use crate::keeper::{MARK, is_keeper};
use crate::tree::{self, Process};

/// What is left of programs whose keeper is gone: process and command line.
///
/// They are found by the marker in their environment, or by sharing a session with a marked process. A lone process that
/// overwrites its environment to set its title cannot be distinguished from the user's own processes.
pub fn leftovers() -> Vec<(u32, String)> {
    let all = tree::all();
    let keepers: BTreeSet<u32> = all
        .iter()
        .filter_map(|process| keeper_of(process.thread))
        .collect();
    // The keeper's process id may have been reused.
    let is_gone = |keeper: &u32| !is_keeper(*keeper);
    let gone: Vec<u32> = keepers.into_iter().filter(is_gone).collect();
    let left = all
        .iter()
        .filter(|process| gone.iter().any(|keeper| is_of(process, *keeper)));
    left.map(|process| (process.id, tree::command(process))).collect()
}

/// Kills what a keeper that was killed has left.
pub(crate) fn end(keeper: u32) {
    let all = tree::all();
    let left = all.iter().filter(|process| is_of(process, keeper));
    for process in left.filter_map(|process| Pid::from_raw(process.id as i32)) {
        // A process that has exited meanwhile needs no signal.
        let _gone = kill_process(process, Signal::KILL);
    }
}

/// Whether `keeper` started the process, directly or indirectly.
fn is_of(process: &Process, keeper: u32) -> bool {
    let is_it = process.session == keeper || keeper_of(process.thread) == Some(keeper);
    is_it && process.id != keeper && process.is_alive()
}

/// The keeper that a process is marked with.
fn keeper_of(id: u32) -> Option<u32> {
    let environment = std::fs::read(format!("/proc/{id}/environ")).ok()?;
    let mut entries = environment.split(|byte| *byte == 0);
    let mark = entries.find_map(|entry| entry.strip_prefix(MARK.as_bytes())?.strip_prefix(b"="))?;
    std::str::from_utf8(mark).ok()?.parse().ok()
}
