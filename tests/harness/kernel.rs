//! Tests the program on an older Linux: system calls that it lacks are refused in the same way.

use std::collections::BTreeMap;

use rustix::io::Errno;
use rustix::process::{PidfdFlags, getpid, pidfd_open};
use seccompiler::{BpfProgram, SeccompAction, SeccompFilter, apply_filter};

use super::SMALL;
use super::program::{Sandbox, turn};

/// Calls of Linux 5.1 and later, which have the same numbers everywhere. RHEL 8 has 4.18, Debian 11 and Ubuntu 20.04 lack those from 5.11 on.
const NEWER: std::ops::Range<i64> = 424..480;
/// The error number for an unknown system call.
const ENOSYS: u32 = 38;

/// A whole run needs no system call that Linux 4.18 lacks.
#[test]
fn a_run_works_on_an_older_linux() {
    let _turn = turn();
    let sandbox = Sandbox::new();
    let small = sandbox.write("small.toml", SMALL);
    // A filter belongs to a thread and to everything that it starts.
    let older = std::thread::spawn(move || {
        let calls: BTreeMap<i64, _> = NEWER.map(|call| (call, Vec::new())).collect();
        let architecture = std::env::consts::ARCH.try_into().unwrap();
        let (known, unknown) = (SeccompAction::Allow, SeccompAction::Errno(ENOSYS));
        let filter = SeccompFilter::new(calls, known, unknown, architecture).unwrap();
        let filter: BpfProgram = filter.try_into().unwrap();
        apply_filter(&filter).unwrap();
        let newer = pidfd_open(getpid(), PidfdFlags::empty());
        assert_eq!(newer.err(), Some(Errno::NOSYS), "the filter holds");
        let done = sandbox.tally(&["run", &small]);
        sandbox.is_deserted();
        done
    });
    older.join().unwrap().expect_of_run(0);
}
