//! Reads from `/proc` who started which process, and in what state each is.

/// One process, as `/proc` describes it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Process {
    pub(crate) id: u32,
    pub(crate) parent: u32,
    pub(crate) session: u32,
    /// The kernel's letter: `T` is stopped, `Z` has ended and waits for its parent.
    pub(crate) state: char,
    /// Its start time, which distinguishes processes with a reused id.
    pub(crate) started: u64,
    /// A thread through which `/proc` shows it: the main thread, unless that has exited while others run.
    pub(crate) thread: u32,
}

impl Process {
    /// Whether it still does something, or could.
    pub(crate) const fn is_alive(&self) -> bool {
        !matches!(self.state, 'Z' | 'X' | 'x')
    }

    /// The process of that number as it is now; none if it is gone.
    pub(crate) fn read(id: u32) -> Option<Self> {
        let process = Self::read_stat(id, &format!("/proc/{id}/stat"))?;
        if process.is_alive() {
            return Some(process);
        }
        // The state is that of the main thread. After `pthread_exit` it is `Z`, although the other threads run on.
        let threads = std::fs::read_dir(format!("/proc/{id}/task"))
            .into_iter()
            .flatten()
            .flatten();
        let ids = threads.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
        let mut threads =
            ids.filter_map(|thread| Self::read_stat(thread, &format!("/proc/{id}/task/{thread}/stat")));
        Some(match threads.find(Self::is_alive) {
            Some(thread) => Self {
                state: thread.state,
                thread: thread.id,
                ..process
            },
            None => process,
        })
    }

    fn read_stat(id: u32, file: &str) -> Option<Self> {
        Self::parse(id, &String::from_utf8_lossy(&std::fs::read(file).ok()?))
    }

    fn parse(id: u32, stat: &str) -> Option<Self> {
        // The name in parentheses may contain any character, so the other fields are read after the last `)`.
        let fields: Vec<&str> = stat.rsplit_once(") ")?.1.split(' ').collect();
        let number = |index: usize| fields.get(index)?.parse().ok();
        Some(Self {
            id,
            state: fields.first()?.chars().next()?,
            parent: number(1)? as u32,
            session: number(3)? as u32,
            started: number(19)?,
            thread: id,
        })
    }

    /// Whether the very same process is still there and has not ended.
    pub(crate) fn still_lives(&self) -> bool {
        Self::read(self.id).is_some_and(|now| now.started == self.started && now.is_alive())
    }

    /// Its resident bytes, including memory shared with other processes.
    pub(crate) fn resident(&self) -> u64 {
        let status = std::fs::read(format!("/proc/{}/status", self.thread)).unwrap_or_default();
        let status = String::from_utf8_lossy(&status);
        let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"));
        let kib = line.and_then(|rest| rest.trim().strip_suffix(" kB")?.parse::<u64>().ok());
        kib.unwrap_or(0) * 1024
    }
}

/// Every process of this machine.
pub(crate) fn all() -> Vec<Process> {
    let entries = std::fs::read_dir("/proc").into_iter().flatten().flatten();
    let ids = entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
    ids.filter_map(Process::read).collect()
}

/// All live descendants of `root`, without `root` itself.
pub(crate) fn below(root: u32, all: &[Process]) -> Vec<Process> {
    let mut found: Vec<Process> = Vec::new();
    let mut parents = vec![root];
    while let Some(parent) = parents.pop() {
        for child in all.iter().filter(|process| process.parent == parent) {
            parents.push(child.id);
            if child.is_alive() {
                found.push(child.clone());
            }
        }
    }
    found
}

/// The command line of a process, for messages; empty if the process is gone or has none.
pub(crate) fn command(process: &Process) -> String {
    let line = std::fs::read(format!("/proc/{}/cmdline", process.thread)).unwrap_or_default();
    let words = line.split(|byte| *byte == 0).map(String::from_utf8_lossy);
    let text = words.collect::<Vec<_>>().join(" ");
    crate::crash::plain(text.trim())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn process(id: u32, parent: u32, state: char) -> Process {
        Process {
            id,
            parent,
            session: 1,
            state,
            started: 7,
            thread: id,
        }
    }

    /// A name may hold blanks and parentheses, as users' programs do.
    #[test]
    fn a_line_of_the_kernel_is_read_behind_the_name() {
        let stat =
            "42 (a) S 1 (b)) T 7 42 9 0 -1 4194560 1 2 3 4 5 6 7 8 20 0 1 0 8812 100 25 18446744073709551615";
        let read = Process::parse(42, stat).unwrap();
        assert_eq!(
            (read.state, read.parent, read.session, read.started),
            ('T', 7, 9, 8812)
        );
        assert_eq!(Process::parse(42, "42 (a"), None);
    }

    /// Grandchildren count, also behind a parent that has ended; the rest of the machine does not.
    #[test]
    fn a_tree_holds_all_that_came_from_its_root() {
        let all = [
            process(2, 1, 'S'),
            process(3, 2, 'Z'),
            process(4, 3, 'R'),
            process(5, 1, 'R'),
        ];
        let ids: Vec<u32> = below(2, &all).iter().map(|process| process.id).collect();
        assert_eq!(ids, [4]);
    }
}
