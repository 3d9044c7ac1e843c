//! Infers the version order of each key and the dependencies that follow from it, and reports anomalies that need no cycle.
//!
//! Each element is appended once, so the longest read of a list gives the order of its appends, and thus of its
//! versions. If a transaction read `[1 2]` and the longest read is `[1 2 3]`, it comes after the append of 2 and before
//! the append of 3. A `txn` is the index of a transaction in the history.

use rustc_hash::{FxHashMap, FxHashSet};

use super::graph::{Edge, Kind};
use crate::budget::Budget;
use crate::history::{History, MicroOp, Outcome};
use crate::model::Isolation;
use crate::report::{Anomaly, Report};
use crate::symbol::Symbol;

struct Append {
    txn: usize,
    element: Symbol,
}

/// A read by a committed transaction.
struct Read<'a> {
    txn: usize,
    list: &'a [Symbol],
    /// The number of the key's appends that are listed before it.
    appends_before: usize,
}

/// The operations on one key, by transaction and then in program order.
struct Key<'a> {
    history: &'a History,
    key: Symbol,
    appends: Vec<Append>,
    reads: Vec<Read<'a>>,
}

/// The write-write, write-read and read-write dependencies between the transactions of `history`.
pub(super) fn dependencies(
    history: &History,
    isolation: Isolation,
    budget: &Budget<'_>,
    report: &mut Report,
) -> Vec<Edge> {
    let keys = group_by_key(history);
    let orders: Vec<_> = keys.iter().map(|key| key.version_order(report)).collect();
    let ordered_keys = || {
        keys.iter()
            .zip(&orders)
            .filter_map(|(key, order)| Some((key, order.as_ref()?)))
    };

    // A transaction without a response has committed if one of its appends was read.
    let mut committed: Vec<bool> = history.operations.iter().map(|op| op.is_ok()).collect();
    for (key, order) in ordered_keys() {
        for at in order {
            committed[key.appends[*at].txn] = true;
        }
    }

    let mut edges = Vec::new();
    for (keys_done, (key, order)) in ordered_keys().enumerate() {
        let unread = key.unread(order, &committed);
        let latest_reads = key
            .reads
            .iter()
            .filter(|read| read.list.len() == order.len())
            .count();
        // Each read of the latest version can get an edge to each unread append.
        let exceeds_memory =
            (edges.len() + latest_reads * unread.len()) * 2 * size_of::<Edge>() > budget.memory;
        if exceeds_memory || (budget.is_expired)() {
            let limit = if exceeds_memory { "memory" } else { "time" };
            report.cannot_tell(
                format!(
                    "the search for dependencies ran out of {limit} after {keys_done} of {} key(s)",
                    keys.len()
                ),
                "run `tally check` with a higher `--time-limit` or `--memory-limit`",
            );
            break;
        }

        key.add_edges(order, &unread, &mut edges);
        if isolation >= Isolation::SnapshotIsolation {
            key.check_lost_update(order, report);
        }
    }
    edges
}

fn group_by_key(history: &History) -> Vec<Key<'_>> {
    let (mut keys, mut places) = (Vec::new(), FxHashMap::default());
    for (txn, op) in history.operations.iter().enumerate() {
        for step in op.micro_ops() {
            let (MicroOp::Append(key, _) | MicroOp::Read(key, _)) = *step;
            let place = *places.entry(key).or_insert_with(|| {
                keys.push(Key {
                    history,
                    key,
                    appends: Vec::new(),
                    reads: Vec::new(),
                });
                keys.len() - 1
            });
            let key = &mut keys[place];
            match step {
                MicroOp::Append(_, element) => key.appends.push(Append {
                    txn,
                    element: *element,
                }),
                MicroOp::Read(_, list) if op.is_ok() => key.reads.push(Read {
                    txn,
                    list,
                    appends_before: key.appends.len(),
                }),
                MicroOp::Read(..) => {}
            }
        }
    }
    keys
}

impl Key<'_> {
    fn show(&self, symbol: Symbol) -> String {
        self.history.symbols.show(symbol)
    }

    /// Whether the transaction `txn` made the append with the index `append`.
    fn is_appended_by(&self, append: usize, txn: usize) -> bool {
        self.appends.get(append).is_some_and(|append| append.txn == txn)
    }

    fn has_failed(&self, append: usize) -> bool {
        self.history.operations[self.appends[append].txn].outcome == Outcome::Fail
    }

    /// What the transaction of `read` had appended before it.
    fn own_appends(&self, read: &Read<'_>) -> &[Append] {
        let before = &self.appends[..read.appends_before];
        &before[before.partition_point(|append| append.txn < read.txn)..]
    }

    /// Reports `read` as an `anomaly`. `why` gets the name of the transaction `other`, and returns the end of the
    /// sentence.
    fn report_read(
        &self,
        report: &mut Report,
        anomaly: Anomaly,
        read: &Read<'_>,
        other: usize,
        why: impl FnOnce(String) -> String,
    ) {
        report.add(anomaly, || {
            let (name, list) = (
                self.history.name(read.txn),
                self.history.symbols.show_list(read.list),
            );
            let sentence = format!(
                "{name} read key {} as {list}, {}",
                self.show(self.key),
                why(self.history.name(other))
            );
            (sentence, vec![read.txn, other])
        });
    }

    /// The index of the append of each element; none if an element may have been appended more than once.
    fn appends_by_element(&self, report: &mut Report) -> Option<FxHashMap<Symbol, usize>> {
        let mut append_of_element = FxHashMap::default();
        for (at, append) in self.appends.iter().enumerate() {
            let writer = append_of_element.entry(append.element).or_insert(at);
            // A failed append had no effect, so a later attempt takes its place.
            if self.has_failed(*writer) {
                *writer = at;
            } else if *writer != at && !self.has_failed(at) {
                let cause = format!(
                    "{} may have been appended to key {} more than once",
                    self.show(append.element),
                    self.show(self.key)
                );
                report.cannot_tell(cause, "append each element once, and do not retry transactions");
                return None;
            }
        }
        Some(append_of_element)
    }

    /// The appends that were read, in the order in which they took effect; none if the reads show no such order.
    fn version_order(&self, report: &mut Report) -> Option<Vec<usize>> {
        self.check_final_reads(report);

        let append_of_element = self.appends_by_element(report)?;
        // `min_by_key` picks the first of several longest reads; `max_by_key` would pick the last.
        let Some(longest) = self
            .reads
            .iter()
            .min_by_key(|read| std::cmp::Reverse(read.list.len()))
        else {
            return Some(Vec::new());
        };

        let order = self.appends_seen_by(longest, &append_of_element, report)?;
        for read in &self.reads {
            if let Some((own, other)) = read
                .list
                .iter()
                .zip(longest.list)
                .find(|(own, other)| own != other)
            {
                // An impossible element is the more precise finding, so look for one first.
                self.appends_seen_by(read, &append_of_element, report)?;
                self.report_read(report, Anomaly::IncompatibleOrder, read, longest.txn, |name| {
                    format!(
                        "with {} in the place where {name} read {}",
                        self.show(*own),
                        self.show(*other)
                    )
                });
                return None;
            }
            self.check_visibility(read, &order, report);
        }
        Some(order)
    }

    /// The append of each element of `read`; none if one of them cannot be there.
    fn appends_seen_by(
        &self,
        read: &Read<'_>,
        append_of_element: &FxHashMap<Symbol, usize>,
        report: &mut Report,
    ) -> Option<Vec<usize>> {
        let mut seen = vec![false; self.appends.len()];
        let appends = read.list.iter().map(|element| {
            let shown = || self.show(*element);
            let Some(&at) = append_of_element.get(element) else {
                self.report_read(report, Anomaly::Unexpected, read, read.txn, |_| {
                    format!("but {} was never appended", shown())
                });
                return None;
            };
            let txn = self.appends[at].txn;
            if self.has_failed(at) {
                self.report_read(report, Anomaly::AbortedRead, read, txn, |name| {
                    format!("but {} was appended by {name}, which aborted", shown())
                });
            } else if std::mem::replace(&mut seen[at], true) {
                self.report_read(report, Anomaly::Duplicated, read, txn, |name| {
                    format!("which has {name}'s append of {} twice", shown())
                });
            } else if at > 0 && self.is_appended_by(at - 1, txn) && !seen[at - 1] {
                self.report_read(report, Anomaly::Internal, read, txn, |name| {
                    format!(
                        "but {name} appended {} before {}",
                        self.show(self.appends[at - 1].element),
                        shown()
                    )
                });
            } else {
                return Some(at);
            }
            None
        });
        appends.collect()
    }

    /// A read must return a version that another transaction committed, followed by its own appends so far.
    fn check_visibility(&self, read: &Read<'_>, order: &[usize], report: &mut Report) {
        let own = self.own_appends(read);
        let (others, tail) = order[..read.list.len()].split_at(read.list.len().saturating_sub(own.len()));
        let own_indices = read.appends_before - own.len()..read.appends_before;
        if !tail.iter().copied().eq(own_indices) {
            self.report_read(report, Anomaly::Internal, read, read.txn, |_| {
                "which does not end with its own appends".to_owned()
            });
        } else if others.iter().any(|at| self.is_appended_by(*at, read.txn)) {
            self.report_read(report, Anomaly::Internal, read, read.txn, |_| {
                "which includes an element that it appended only later".to_owned()
            });
        } else if let Some(&last) = others
            .last()
            .filter(|last| self.is_appended_by(**last + 1, self.appends[**last].txn))
        {
            self.report_read(
                report,
                Anomaly::IntermediateRead,
                read,
                self.appends[last].txn,
                |name| {
                    format!(
                        "an intermediate state of {name}, which went on to append {}",
                        self.show(self.appends[last + 1].element)
                    )
                },
            );
        }
    }

    /// Every final read must have what was committed, or read, before it began.
    fn check_final_reads(&self, report: &mut Report) {
        let ops = &self.history.operations;
        let mut lost = FxHashSet::default();
        for read in self.reads.iter().filter(|read| ops[read.txn].is_final) {
            let is_earlier = |txn: usize| ops[txn].is_ok() && ops[txn].end < ops[read.txn].start;
            let earlier = self.reads.iter().filter(|other| is_earlier(other.txn));
            let longest = earlier.max_by_key(|other| other.list.len());
            let seen: FxHashSet<_> = longest.iter().flat_map(|other| other.list).collect();
            let present: FxHashSet<_> = read.list.iter().collect();
            for Append { txn, element } in &self.appends {
                if present.contains(element) || ops[*txn].outcome == Outcome::Fail {
                    continue;
                }
                let (witness, verb) = if is_earlier(*txn) {
                    (*txn, "appended")
                } else if let Some(other) = longest
                    && seen.contains(element)
                {
                    (other.txn, "read")
                } else {
                    continue;
                };
                if lost.insert(element) {
                    self.report_read(report, Anomaly::Lost, read, witness, |name| {
                        format!(
                            "its final state, although {name} had {verb} {} and committed",
                            self.show(*element)
                        )
                    });
                }
            }
        }
    }

    /// The committed appends that no read returned. They follow all others, in an unknown order.
    fn unread(&self, order: &[usize], committed: &[bool]) -> Vec<usize> {
        let read: FxHashSet<_> = order.iter().collect();
        (0..self.appends.len())
            .filter(|at| committed[self.appends[*at].txn] && !read.contains(at))
            .collect()
    }

    fn add_edges(&self, order: &[usize], unread: &[usize], edges: &mut Vec<Edge>) {
        // The appends that may directly follow a list of this length: the next in `order`, or else all unread ones.
        let successors = |length: usize| {
            order
                .get(length..=length)
                .unwrap_or(unread)
                .iter()
                .map(|at| &self.appends[*at])
        };
        for (place, at) in order.iter().enumerate() {
            let Append { txn, element } = self.appends[*at];
            edges.extend(
                successors(place + 1)
                    .map(|next| Edge::new(txn, next.txn, Kind::WriteWrite, self.key, element)),
            );
        }
        // After its own append, a transaction's read adds nothing to its ww dependencies.
        for read in self.reads.iter().filter(|read| self.own_appends(read).is_empty()) {
            let last = order[..read.list.len()].last().map(|at| &self.appends[*at]);
            edges.extend(
                last.map(|last| Edge::new(last.txn, read.txn, Kind::WriteRead, self.key, last.element)),
            );
            // Missing a further append of the same writer is an intermediate read, which is reported apart.
            let missed =
                successors(read.list.len()).filter(|next| last.is_none_or(|last| last.txn != next.txn));
            edges.extend(
                missed.map(|next| Edge::new(read.txn, next.txn, Kind::ReadWrite, self.key, next.element)),
            );
        }
    }

    /// Finds a lost update among appends that were never read. Among the others, it is a G-single cycle.
    fn check_lost_update(&self, order: &[usize], report: &mut Report) {
        // The reads of the latest version whose transaction then made its first append to the key.
        let mut updates = self.reads.iter().filter(|read| {
            read.list.len() == order.len()
                && self.is_appended_by(read.appends_before, read.txn)
                && self.own_appends(read).is_empty()
        });
        if let Some(first) = updates.next()
            && let Some(second) = updates.find(|read| read.txn != first.txn)
        {
            self.report_read(report, Anomaly::LostUpdate, second, first.txn, |name| {
                format!("as did {name}, and both appended to it and committed")
            });
        }
    }
}
