//! The ways in which the disk can make a correct program fail.

use std::fmt;
use std::path::PathBuf;

/// Something that a program met on Tally's disk, and would not have met on a real one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Interference {
    /// A power loss discarded changes that an unseen `sync` may have covered. Holds the reason why the host refused
    /// the seccomp filter, which would have seen that call.
    UnseenSyncs(String),
    /// The program ran this file, which is setuid or setgid or has capabilities, and could not gain them.
    DeniedPrivileges(PathBuf),
    /// The program asked for a seccomp listener of its own.
    DeniedListener,
    /// A signal came while the filter held a call. Whether the kernel then repeated the call cannot be seen.
    InterruptedCall,
    /// The real disk had no room for a change, or for what it takes to undo it.
    RealDiskFull,
}

impl Interference {
    /// What a user can do about it.
    pub const fn remedy(&self) -> &'static str {
        match self {
            Self::UnseenSyncs(_) => {
                "run Tally on Linux 5.5 or later, outside any sandbox that denies or uses seccomp notifications; \
                 `strace -f -e trace=sync,syncfs` shows whether the program makes these calls"
            }
            Self::DeniedPrivileges(_) => "run Tally as root, or move that command to `init`",
            Self::RealDiskFull => "free some space, or choose another --runs-dir",
            Self::DeniedListener => "turn the program's own sandbox off for experiments with disk faults",
            Self::InterruptedCall => {
                "run it again on a quieter machine, or turn off what sends the signals, such as a profiler"
            }
        }
    }
}

/// A clause that follows the program's name.
impl fmt::Display for Interference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::UnseenSyncs(why) => write!(
                f,
                "may have called sync or syncfs, which Tally's disk cannot see here: its seccomp filter was refused ({why})"
            ),
            Self::DeniedPrivileges(path) => write!(
                f,
                "ran {}, which cannot gain its privileges under the seccomp filter of Tally's disk",
                path.display()
            ),
            Self::RealDiskFull => f.write_str("got an error that no fault caused: the real disk was full"),
            Self::DeniedListener => f.write_str("was refused a seccomp listener, because Tally's disk has the only one"),
            Self::InterruptedCall => f.write_str(
                "got a signal while the seccomp filter of Tally's disk held a call, which may then have failed with EINTR",
            ),
        }
    }
}
