//! Cleans up after a process however it ends.

use std::ffi::OsStr;
use std::io;
use std::os::unix::process::CommandExt;
use std::process::{Child, ChildStdin, Command, ExitStatus, Stdio};

/// A command that runs when this value is dropped, or when the process that holds it is gone: after a panic, Ctrl-C or SIGKILL alike.
///
/// It is a shell that waits for the end of its standard input, whose only writer is this process. It has a process group of its own,
/// so that Ctrl-C in a terminal does not reach it.
#[derive(Debug)]
pub struct CleanupGuard {
    shell: Child,
    line: Option<ChildStdin>,
}

impl CleanupGuard {
    /// Arms the guard with `program` and its arguments.
    ///
    /// # Errors
    /// If no shell can be started.
    pub fn arm<S: AsRef<OsStr>>(program: impl AsRef<OsStr>, arguments: &[S]) -> io::Result<Self> {
        let mut shell = Command::new("sh")
            .args(["-c", "cat >/dev/null; exec \"$@\"", "guard"])
            .arg(program)
            .args(arguments)
            .stdin(Stdio::piped())
            // Our own standard output may be closed by then, and writing to it would end the command early.
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .process_group(0)
            .spawn()?;
        let line = shell.stdin.take();
        Ok(Self { shell, line })
    }
}

impl Drop for CleanupGuard {
    /// Runs the command and waits for it.
    fn drop(&mut self) {
        drop(self.line.take());
        let ended = self.shell.wait();
        let is_clean = ended.as_ref().is_ok_and(ExitStatus::success);
        // A failed clean-up fails the test, unless it is already failing.
        assert!(
            is_clean || std::thread::panicking(),
            "the guard could not clean up: {ended:?}"
        );
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    fn armed(file: &Path) -> CleanupGuard {
        std::fs::write(file, "").unwrap();
        CleanupGuard::arm("rm", &[file]).unwrap()
    }

    /// It runs when the guard is dropped, and has finished when the drop returns.
    #[test]
    fn it_cleans_up_on_drop() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("thing");
        let guard = armed(&file);
        assert!(file.exists());
        drop(guard);
        assert!(!file.exists());
    }

    /// The command may write to standard output and standard error without failing.
    #[test]
    fn it_needs_no_reader_for_its_output() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("thing");
        std::fs::write(&file, "").unwrap();
        let script = "echo one >&2 && echo two && readlink /proc/self/fd/2 | grep -q null && rm \"$1\"";
        let arguments = ["-c".as_ref(), script.as_ref(), "sh".as_ref(), file.as_os_str()];
        drop(CleanupGuard::arm("sh", &arguments).unwrap());
        assert!(!file.exists());
    }

    /// Ctrl-C reaches only the terminal's foreground process group; the guard has its own, so it can clean up afterwards.
    #[test]
    fn ctrl_c_in_a_terminal_does_not_reach_it() {
        let folder = tempfile::tempdir().unwrap();
        let guard = armed(&folder.path().join("thing"));
        let group = |process: u32| {
            let stat = std::fs::read_to_string(format!("/proc/{process}/stat")).unwrap();
            let after_name = stat.rsplit(')').next().unwrap().to_owned();
            after_name
                .split_whitespace()
                .nth(2)
                .unwrap()
                .parse::<u32>()
                .unwrap()
        };
        assert_eq!(group(guard.shell.id()), guard.shell.id());
        assert_ne!(group(std::process::id()), guard.shell.id());
    }

    /// A panic unwinds through the guard.
    #[test]
    fn it_cleans_up_after_a_panic() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("thing");
        let panicked = std::panic::catch_unwind(|| {
            let _guard = armed(&file);
            panic!("as a test may");
        });
        assert!(panicked.is_err());
        assert!(!file.exists());
    }
}
