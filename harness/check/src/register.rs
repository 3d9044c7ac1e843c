//! Checks that reads and writes are linearizable, with one register per key and every written value unique.
//!
//! Gibbons and Korach (*Testing Shared Memories*, 1997) decide that in O(n log n). A write and the reads of its value are a
//! *group*; `first` is when the earliest of them ended, `last` when the latest began. If `first < last` the register must have
//! held the value for all of that time. A history is impossible exactly if a read returns what nobody wrote, or ended before its
//! write began; if two groups must have held the register at the same time; or if all of a group lies within such a time of
//! another.

use std::collections::HashMap;

/// A digest of a key or a value; equal texts have equal marks.
pub(crate) type Mark = u128;

/// A mark of a text.
pub(crate) fn mark(text: &str) -> Mark {
    let mut bytes = [0; 16];
    bytes.copy_from_slice(&blake3::hash(text.as_bytes()).as_bytes()[..16]);
    Mark::from_le_bytes(bytes)
}

/// A read or a write of one key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Access {
    /// Its number in the trial.
    pub(crate) n: u64,
    pub(crate) key: Mark,
    /// What was written, or seen; none if a read found nothing.
    pub(crate) value: Option<Mark>,
    pub(crate) is_write: bool,
    /// When it was sent.
    pub(crate) start: u64,
    /// When its answer came. A write whose answer never came may happen at any time after its start.
    pub(crate) end: Option<u64>,
}

/// Why no order explains what was seen.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Impossible {
    /// A read returned a value that nobody wrote.
    Unwritten,
    /// A read returned a value before it was written.
    Early,
    /// A read returned a value that had been replaced, or a write was lost: the other group, by its first request.
    Stale(u64),
}

/// A write and the reads of its value.
#[derive(Clone, Copy, Debug)]
struct Group {
    /// The request that identifies the group in reports: the read that began last, or else the write.
    n: u64,
    /// When its write began; none if nobody wrote it.
    written: Option<u64>,
    first: u64,
    last: u64,
    reads: u32,
}

/// Every request that cannot be explained, in no order. Reads without an answer say nothing and are left out.
pub(crate) fn impossible(accesses: &[Access]) -> Vec<(u64, Impossible)> {
    let mut keys: HashMap<Mark, HashMap<Option<Mark>, Group>> = HashMap::new();
    let mut found = Vec::new();
    for access in accesses
        .iter()
        .filter(|access| access.is_write || access.end.is_some())
    {
        let groups = keys.entry(access.key).or_insert_with(|| {
            // Nothing was there before the first write.
            let nothing = Group {
                n: access.n,
                written: Some(0),
                first: 0,
                last: 0,
                reads: 0,
            };
            HashMap::from([(None, nothing)])
        });
        let end = access.end.unwrap_or(u64::MAX);
        let group = groups.entry(access.value).or_insert(Group {
            n: access.n,
            written: None,
            first: u64::MAX,
            last: 0,
            reads: 0,
        });
        group.first = group.first.min(end);
        if access.is_write {
            group.written = Some(access.start);
        } else {
            group.reads += 1;
            if access.start >= group.last {
                group.n = access.n;
            }
        }
        group.last = group.last.max(access.start);
    }
    for groups in keys.into_values() {
        // A write of unknown fate that nobody read may never have happened.
        let groups: Vec<Group> = groups
            .into_values()
            .filter(|group| group.reads > 0 || group.first != u64::MAX)
            .collect();
        judge(groups, &mut found);
    }
    found
}

/// The groups of one key.
fn judge(mut groups: Vec<Group>, found: &mut Vec<(u64, Impossible)>) {
    groups.retain(|group| match group.written {
        None => {
            found.push((group.n, Impossible::Unwritten));
            false
        }
        Some(written) if group.first < written => {
            found.push((group.n, Impossible::Early));
            false
        }
        Some(_) => true,
    });
    let (mut held, free): (Vec<Group>, Vec<Group>) =
        groups.into_iter().partition(|group| group.first < group.last);
    held.sort_unstable_by_key(|group| (group.first, group.last, group.n));
    // The group that holds the register until the latest time so far: any group that begins before then overlaps it.
    let mut longest: Option<Group> = None;
    for group in &held {
        match longest {
            Some(before) if group.first < before.last => {
                let (late, other) = if group.last > before.last {
                    (before, *group)
                } else {
                    (*group, before)
                };
                found.push((late.n, Impossible::Stale(other.n)));
            }
            _ => {}
        }
        if longest.is_none_or(|before| group.last > before.last) {
            longest = Some(*group);
        }
    }
    for group in free {
        // Of the held groups that begin before this one, only the last can enclose it, unless two overlap, which was reported
        // above.
        let place = held.partition_point(|other| other.first < group.last);
        if let Some(around) = place.checked_sub(1).map(|place| held[place])
            && group.first < around.last
        {
            found.push((around.n, Impossible::Stale(group.n)));
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn access(n: u64, is_write: bool, value: u128, start: u64, end: Option<u64>) -> Access {
        Access {
            n,
            key: 1,
            value: (value > 0).then_some(value),
            is_write,
            start,
            end,
        }
    }

    /// Whether some order of the accesses, each within its time, has every read return the write before it. Tries all of them.
    fn is_possible(open: &[Access], value: Option<Mark>) -> bool {
        let must = open.iter().filter_map(|access| access.end).min();
        let Some(must) = must else { return true };
        (0..open.len()).any(|place| {
            let access = open[place];
            if access.start > must || (!access.is_write && access.value != value) {
                return false;
            }
            let mut rest = open.to_vec();
            rest.remove(place);
            is_possible(&rest, if access.is_write { access.value } else { value })
        })
    }

    /// The usual mistakes are found and named.
    #[test]
    fn stale_reads_lost_writes_and_inventions_are_found() {
        let write = |n, value, start, end| access(n, true, value, start, Some(end));
        let read = |n, value, start, end| access(n, false, value, start, Some(end));
        let one = |accesses: &[Access]| impossible(accesses).first().map(|(_, why)| *why);
        let (first, second) = (write(1, 1, 1, 2), write(2, 2, 3, 4));
        assert_eq!(one(&[first, second, read(3, 2, 5, 6)]), None);
        assert_eq!(
            one(&[first, second, read(3, 1, 5, 6)]),
            Some(Impossible::Stale(2))
        );
        assert_eq!(one(&[first, read(3, 0, 5, 6)]), Some(Impossible::Stale(1)));
        assert_eq!(one(&[first, read(3, 9, 5, 6)]), Some(Impossible::Unwritten));
        assert_eq!(one(&[read(3, 2, 1, 2), second]), Some(Impossible::Early));
        let unknown = access(4, true, 4, 5, None);
        assert_eq!(one(&[first, unknown, read(5, 1, 6, 7), read(6, 4, 8, 9)]), None);
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 3_000, ..ProptestConfig::default() })]

        /// Small histories are judged as an exhaustive search judges them.
        #[test]
        fn histories_are_judged_as_by_trying_every_order(
            drawn in prop::collection::vec((any::<bool>(), 0..4_u128, 1..9_u64, 1..5_u64, prop::bool::weighted(0.1)), 1..7)
        ) {
            let mut accesses = Vec::new();
            for (n, (is_write, value, start, long, lost)) in drawn.into_iter().enumerate() {
                // Every written value is unique, and no two times are equal, so that no order depends on a tie.
                let n = n as u64;
                let value = if is_write { u128::from(n) + 1 } else { value };
                let (start, end) = (start * 16 + n, (start + long) * 16 + 8 + n);
                let end = (!(lost && is_write)).then_some(end);
                accesses.push(access(n, is_write, value, start, end));
            }
            let found = impossible(&accesses);
            prop_assert_eq!(found.is_empty(), is_possible(&accesses, None), "{:?} {:?}", accesses, found);
        }
    }
}
