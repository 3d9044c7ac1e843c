//! The seccomp filter that holds a few calls of a program until the disk has noted them (seccomp_unotify(2)).
//!
//! FUSE passes on `syncfs` only to privileged mounts, and never the range of a sync.

use std::io;
use std::os::fd::OwnedFd;

use nix::libc;
use seccompy::bpf::primitive::{Condition, Size};
use seccompy::bpf::statement::{IfCondition, if_statement, load_input};
use seccompy::bpf::{Architecture, BpfInstruction};
use seccompy::seccomp_bpf::statement::{load_architecture, load_syscall, return_action};
use seccompy::{FilterAction, FilterWithListenerFlags, SeccompNotif, SetFilterError};

const NATIVE: u32 = Architecture::compile_time_arch() as u32;
/// The 32-bit architectures whose programs a 64-bit kernel runs (linux/audit.h).
const I386: u32 = 0x4000_0003;
const ARM: u32 = 0x4000_0028;

/// Each call with an architecture, and its number there.
const SYSCALL_NUMBERS: [(HeldCall, u32, libc::c_long); 11] = [
    (HeldCall::Sync, NATIVE, libc::SYS_sync),
    (HeldCall::Syncfs, NATIVE, libc::SYS_syncfs),
    (HeldCall::Msync, NATIVE, libc::SYS_msync),
    (HeldCall::Execve, NATIVE, libc::SYS_execve),
    (HeldCall::NewListener, NATIVE, libc::SYS_seccomp),
    (HeldCall::Sync, I386, 36),
    (HeldCall::Syncfs, I386, 344),
    (HeldCall::Msync, I386, 144),
    (HeldCall::Sync, ARM, 36),
    (HeldCall::Syncfs, ARM, 373),
    (HeldCall::Msync, ARM, 144),
];

/// A system call that the filter suspends until Tally's listener has answered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum HeldCall {
    Sync,
    Syncfs,
    Msync,
    /// Held only where the filter keeps programs from gaining privileges, to notice those that would have gained some.
    Execve,
    /// A filter of the program's own with a listener. The kernel refuses it, because a process can have only one.
    NewListener,
}

impl HeldCall {
    pub(crate) fn from_notification(call: &SeccompNotif) -> Option<Self> {
        let wanted = (call.data.arch, libc::c_long::from(call.data.nr));
        let row = SYSCALL_NUMBERS
            .iter()
            .find(|(_, architecture, number)| (*architecture, *number) == wanted);
        row.map(|(held, ..)| *held)
    }

    /// The index of an argument, and the flag in it without which the call is not held.
    const fn required_flag(self) -> Option<(usize, u32)> {
        match self {
            Self::Msync => Some((2, libc::MS_SYNC as u32)),
            Self::NewListener => Some((1, libc::SECCOMP_FILTER_FLAG_NEW_LISTENER as u32)),
            Self::Sync | Self::Syncfs | Self::Execve => None,
        }
    }
}

/// Builds the BPF program of the filter. None if a jump is too long.
fn compile(holds_execve: bool) -> Option<Vec<BpfInstruction>> {
    let mut code = Vec::new();
    for (call, architecture, number) in SYSCALL_NUMBERS {
        if call == HeldCall::Execve && !holds_execve {
            continue;
        }
        let mut conditions = vec![
            (load_architecture(), IfCondition::eq(architecture)),
            (load_syscall(), IfCondition::eq(number as u32)),
        ];
        if let Some((index, flag)) = call.required_flag() {
            // The lower half of the argument, on a little-endian machine.
            let offset = std::mem::offset_of!(libc::seccomp_data, args) + index * size_of::<u64>();
            let has_flag = IfCondition {
                condition: Condition::BitSet,
                ..IfCondition::eq(flag)
            };
            conditions.push((load_input(Size::Word, offset as u32), has_flag));
        }

        // Nest the conditions from the inside out, so that the listener is notified only if all hold.
        let mut rule = vec![return_action(FilterAction::UserNotif)];
        for (load, condition) in conditions.into_iter().rev() {
            rule = if_statement(condition, rule)?;
            rule.insert(0, load);
        }
        code.extend(rule);
    }
    code.push(return_action(FilterAction::Allow));
    Some(code.into_iter().map(BpfInstruction::from).collect())
}

/// Filters the calls of this thread and of the processes that it starts. Returns the descriptor on which they arrive.
pub(crate) fn install() -> io::Result<OwnedFd> {
    let mut flags = FilterWithListenerFlags {
        // Before Linux 5.16, a filter otherwise slows its processes with mitigations of speculation.
        spec_allow: true,
        // A signal does not interrupt a real sync either. This applies only once the call has been received.
        ignore_non_fatal_signals: true,
        ..FilterWithListenerFlags::default()
    };
    let mut has_dropped_privileges = false;
    loop {
        let holds_execve = has_dropped_privileges;
        let code = compile(holds_execve).ok_or(io::ErrorKind::InvalidInput)?;
        match seccompy::set_filter_with_listener(flags, &code) {
            // Kernels before Linux 5.19 reject this flag, so retry without it.
            Err(SetFilterError::InvalidArguments) if flags.ignore_non_fatal_signals => {
                flags.ignore_non_fatal_signals = false;
            }
            // Without `CAP_SYS_ADMIN`, a thread may install a filter only after it has given up gaining privileges.
            Err(SetFilterError::PermissionError) if !has_dropped_privileges => {
                rustix::thread::set_no_new_privs(true)?;
                has_dropped_privileges = true;
            }
            result => return result.map_err(io::Error::other),
        }
    }
}
