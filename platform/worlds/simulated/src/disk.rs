//! When a write is durable. There is one writer and one commit at a time; all writes that wait share the next commit.

use std::time::Duration;

use tally_model::Instant;

/// The writer of the embedded store.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Disk {
    /// Start of the running or next commit.
    commit_start: Instant,
    commit_end: Instant,
}

impl Disk {
    /// Returns when a write issued now becomes durable, if a commit takes `commit`.
    pub(crate) fn write(&mut self, now: Instant, commit: Duration) -> Instant {
        if now < self.commit_start {
            // The next commit is waiting for the running one; this write can still join it.
            return self.commit_end;
        }
        self.commit_start = now.max(self.commit_end);
        self.commit_end = self.commit_start + commit;
        self.commit_end
    }

    /// The end of the commit that waits for the running one; none if none waits.
    pub(crate) fn waiting(&self, now: Instant) -> Option<Instant> {
        (now < self.commit_start).then_some(self.commit_end)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A commit that has not begun includes further writes; one that is running does not.
    #[test]
    fn only_a_commit_that_waits_can_be_joined() {
        let (mut disk, at) = (Disk::default(), Instant::from_nanos);
        let commit = Duration::from_nanos(10);
        disk.write(at(10), commit);
        assert_eq!(disk.waiting(at(15)), None);
        disk.write(at(15), commit);
        assert_eq!(disk.waiting(at(15)), Some(at(30)));
        assert_eq!(disk.waiting(at(20)), None);
    }

    /// Writes during a commit share the next one, and an idle writer starts immediately.
    #[test]
    fn writes_that_wait_share_a_commit() {
        let mut disk = Disk::default();
        let durable: Vec<u64> = [10, 11, 15, 21, 50]
            .map(|at| disk.write(Instant::from_nanos(at), Duration::from_nanos(10)))
            .map(Instant::as_nanos)
            .to_vec();
        assert_eq!(durable, [20, 30, 30, 40, 60]);
    }
}
