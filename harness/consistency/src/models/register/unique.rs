//! Decides in O(n log n) whether the reads and writes of one key are linearizable, if every written value is unique.
//!
//! After Gibbons and Korach ("Testing Shared Memories", 1997). If `A.first_end < B.last_start` for two [`Group`]s, A
//! must be ordered before B. The history is linearizable exactly if no two groups must each precede the other, and no
//! read returns a value that was not written yet.
//!
//! Operations are added in the order in which they ended. Only a read can create a conflict, so that read is the one to blame; it
//! is then left out, and later operations are not blamed for it.

use std::collections::HashMap;

/// Stands for a value; equal values have equal marks.
pub(super) type Mark = [u8; 16];

/// The index of the group of the initial value.
const INITIAL_GROUP: usize = 0;

/// What an access does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Read,
    Write,
}

/// A read that returned a result, or a write that may have taken effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Access {
    /// The id of the operation.
    pub(super) id: u64,

    /// None stands for an absent key.
    pub(super) value: Option<Mark>,
    /// What it does.
    pub(super) kind: Kind,
    /// When it was sent.
    pub(super) start: i64,
    /// `i64::MAX` for a write without an acknowledgement, which may take effect at any time after its start.
    pub(super) end: i64,
}

/// What is wrong with a read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Anomaly {
    /// No write has its value.
    Unwritten,
    /// It ended before the write of its value began.
    Early,
    /// Its value had been replaced.
    Stale,
}

/// A read that no order explains.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Violation {
    /// Its id.
    pub(super) read: u64,
    /// What is wrong with it.
    pub(super) anomaly: Anomaly,
    /// The operations that prove it by themselves, the read included.
    pub(super) ops: Vec<u64>,
}

/// How a value came into the register.
#[derive(Clone, Copy, Debug)]
struct Source {
    /// Its write; none for the initial value.
    write: Option<Access>,
    /// The index of its group, once it has one.
    group: Option<usize>,
}

/// The start or the end of an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Endpoint {
    time: i64,
    /// The id of the operation; none for the initial value.
    op: Option<u64>,
}

impl Endpoint {
    const INITIAL: Self = Self {
        time: i64::MIN,
        op: None,
    };

    const fn new(time: i64, op: u64) -> Self {
        Self { time, op: Some(op) }
    }
}

/// A write and the reads of its value.
#[derive(Clone, Copy, Debug)]
struct Group {
    /// The earliest end in the group.
    first_end: Endpoint,
    /// The latest start in the group.
    last_start: Endpoint,
    write: Option<u64>,
}

/// The groups in the order of `first_end`, with a segment tree that finds the latest `last_start` in a range.
#[derive(Debug)]
struct Groups {
    all: Vec<Group>,
    /// Each node has the latest start in its range, and the index of that group.
    tree: Vec<(i64, usize)>,
}

impl Groups {
    const NONE: (i64, usize) = (i64::MIN, 0);

    fn with_capacity(capacity: usize) -> Self {
        Self {
            all: Vec::new(),
            tree: vec![Self::NONE; 2 * capacity],
        }
    }

    fn push(&mut self, group: Group) -> usize {
        self.all.push(group);
        self.set_last_start(self.all.len() - 1, group.last_start);
        self.all.len() - 1
    }

    fn set_last_start(&mut self, index: usize, last_start: Endpoint) {
        self.all[index].last_start = last_start;
        let mut node = index + self.tree.len() / 2;
        while node > 0 {
            self.tree[node] = self.tree[node].max((last_start.time, index));
            node /= 2;
        }
    }

    /// The latest start among the groups `from..to`, and the index of its group.
    fn latest(&self, from: usize, to: usize) -> (i64, usize) {
        let leaves = self.tree.len() / 2;
        let (mut from, mut to, mut latest) = (from + leaves, to + leaves, Self::NONE);
        while from < to {
            if from % 2 == 1 {
                latest = latest.max(self.tree[from]);
            }
            if to % 2 == 1 {
                latest = latest.max(self.tree[to - 1]);
            }
            (from, to) = (from.div_ceil(2), to / 2);
        }
        latest
    }

    /// Another group that must follow group `own`, and also precede an operation that begins at `start`.
    fn between(&self, own: usize, start: i64) -> Option<Group> {
        let ended_before = self.all.partition_point(|group| group.first_end.time < start);
        let (start_time, index) = self
            .latest(0, ended_before.min(own))
            .max(self.latest(own + 1, ended_before));
        (start_time > self.all[own].first_end.time).then(|| self.all[index])
    }
}

/// The source of every value that the register may hold.
fn sources(accesses: &[Access]) -> HashMap<Option<Mark>, Source> {
    let initial = Source {
        write: None,
        group: Some(INITIAL_GROUP),
    };
    let writes = accesses.iter().filter(|access| access.kind == Kind::Write);
    let written = writes.map(|write| {
        let source = Source {
            write: Some(*write),
            group: None,
        };
        (write.value, source)
    });
    written.chain([(None, initial)]).collect()
}

/// Checks the accesses of one key that starts absent. They are in the order of their ends, and so are the violations.
pub(super) fn check_key(accesses: &[Access]) -> Vec<Violation> {
    let mut sources = sources(accesses);
    let mut violations = Vec::new();

    let mut groups = Groups::with_capacity(accesses.len() + 1);
    groups.push(Group {
        first_end: Endpoint::INITIAL,
        last_start: Endpoint::INITIAL,
        write: None,
    });

    for access in accesses.iter().take_while(|access| access.end < i64::MAX) {
        let mut blame = |anomaly, others: &[Option<u64>]| {
            let mut ops: Vec<u64> = others.iter().flatten().copied().chain([access.id]).collect();
            ops.sort_unstable();
            ops.dedup();
            violations.push(Violation {
                read: access.id,
                anomaly,
                ops,
            });
        };

        let Some(source) = sources.get_mut(&access.value) else {
            blame(Anomaly::Unwritten, &[]);
            continue;
        };
        let write = source.write.map(|write| write.id);
        if source.write.is_some_and(|write| access.end < write.start) {
            blame(Anomaly::Early, &[write]);
            continue;
        }

        let own_end = Endpoint::new(access.end, access.id);
        let own_start = Endpoint::new(access.start, access.id);
        match source.group {
            None => {
                let write_start = source
                    .write
                    .map_or(own_start, |write| Endpoint::new(write.start, write.id));
                source.group = Some(groups.push(Group {
                    first_end: own_end,
                    last_start: own_start.max(write_start),
                    write,
                }));
            }
            // The latest start of the group stays the same, so no new conflict can arise.
            Some(index) if access.start <= groups.all[index].last_start.time => {}
            Some(index) => match groups.between(index, access.start) {
                None => groups.set_last_start(index, own_start),
                Some(other) => {
                    let own = groups.all[index];
                    let ops = [
                        own.write,
                        own.first_end.op,
                        other.write,
                        other.first_end.op,
                        other.last_start.op,
                    ];
                    blame(Anomaly::Stale, &ops);
                }
            },
        }
    }
    violations
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const UNKNOWN: i64 = i64::MAX;

    fn access(id: u64, kind: Kind, value: u8, start: i64, end: i64) -> Access {
        Access {
            id,
            value: (value > 0).then_some([value; 16]),
            kind,
            start,
            end,
        }
    }

    fn write(id: u64, value: u8, start: i64, end: i64) -> Access {
        access(id, Kind::Write, value, start, end)
    }

    fn read(id: u64, value: u8, start: i64, end: i64) -> Access {
        access(id, Kind::Read, value, start, end)
    }

    fn check(accesses: &[Access]) -> Vec<Violation> {
        let mut accesses = accesses.to_vec();
        accesses.sort_by_key(|access| (access.end, access.id));
        check_key(&accesses)
    }

    fn anomalies(accesses: &[Access]) -> Vec<(u64, Anomaly)> {
        let violations = check(accesses).into_iter();
        violations.map(|one| (one.read, one.anomaly)).collect()
    }

    /// Whether some order of the accesses, each within its interval, has every read return the write before it. Tries them all.
    fn is_possible(open: &[Access], value: Option<Mark>) -> bool {
        let deadline = open.iter().map(|access| access.end).min().unwrap_or(UNKNOWN);
        deadline == UNKNOWN
            || (0..open.len()).any(|index| {
                let (access, mut rest) = (open[index], open.to_vec());
                rest.remove(index);
                let fits = access.start <= deadline && (access.kind != Kind::Read || access.value == value);
                fits && is_possible(&rest, access.value)
            })
    }

    #[test]
    fn stale_reads_lost_writes_and_inventions_are_found() {
        let (first, second) = (write(1, 1, 1, 2), write(2, 2, 3, 4));
        assert_eq!(anomalies(&[first, second, read(3, 2, 5, 6)]), []);
        assert_eq!(
            anomalies(&[first, second, read(3, 1, 5, 6)]),
            [(3, Anomaly::Stale)]
        );
        assert_eq!(anomalies(&[first, read(3, 0, 5, 6)]), [(3, Anomaly::Stale)]);
        assert_eq!(anomalies(&[first, read(3, 9, 5, 6)]), [(3, Anomaly::Unwritten)]);
        assert_eq!(anomalies(&[read(3, 2, 1, 2), second]), [(3, Anomaly::Early)]);
        let unknown = write(4, 4, 5, UNKNOWN);
        assert_eq!(
            anomalies(&[first, unknown, read(5, 1, 6, 7), read(6, 4, 8, 9)]),
            []
        );
    }

    #[test]
    fn one_stale_read_is_one_violation() {
        let pair = |n: u8| {
            let at = i64::from(n) * 10;
            [
                write(u64::from(n), n, at, at + 1),
                read(100 + u64::from(n), n, at + 2, at + 3),
            ]
        };
        let mut accesses: Vec<Access> = (1..=20).flat_map(pair).collect();
        accesses.push(read(999, 5, 184, 185));
        let violations = check(&accesses);
        assert_eq!(violations.len(), 1);
        assert_eq!(
            (violations[0].read, &violations[0].ops[..]),
            (999, &[5, 18, 118, 999][..])
        );
    }

    fn history(drawn: Vec<(bool, u8, i64, i64, bool)>) -> Vec<Access> {
        let one =
            |(index, (is_write, value, start, length, is_lost)): (usize, (bool, u8, i64, i64, bool))| {
                // No two times are equal, so that no order depends on a tie.
                let (id, offset) = (index as u64, index as i64);
                let (start, end) = (start * 16 + offset, (start + length) * 16 + 8 + offset);
                if is_write {
                    write(id, index as u8 + 1, start, if is_lost { UNKNOWN } else { end })
                } else {
                    read(id, value, start, end)
                }
            };
        drawn.into_iter().enumerate().map(one).collect()
    }

    fn drawn() -> impl Strategy<Value = Vec<(bool, u8, i64, i64, bool)>> {
        let one = (
            any::<bool>(),
            0..4_u8,
            1..12_i64,
            0..4_i64,
            prop::bool::weighted(0.1),
        );
        prop::collection::vec(one, 1..8)
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 3_000, ..ProptestConfig::default() })]

        /// The verdict is that of an exhaustive search; each violation's operations prove it alone; without the blamed reads the
        /// history is linearizable.
        #[test]
        fn histories_are_judged_as_by_trying_every_order(drawn in drawn()) {
            let accesses = history(drawn);
            let violations = check(&accesses);
            prop_assert_eq!(violations.is_empty(), is_possible(&accesses, None));
            for violation in &violations {
                let cited: Vec<_> = accesses.iter().filter(|one| violation.ops.contains(&one.id)).copied().collect();
                prop_assert!(!is_possible(&cited, None), "{:?}", violation);
            }
            let is_innocent = |one: &&Access| violations.iter().all(|violation| violation.read != one.id);
            let rest: Vec<_> = accesses.iter().filter(is_innocent).copied().collect();
            prop_assert!(is_possible(&rest, None));
        }
    }
}
