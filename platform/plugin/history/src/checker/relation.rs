//! Problems that show only when lines are compared: repeated ids, second outcomes, later reads that disagree.
//!
//! An `Entry` summarizes a request's line in the history. `stored_at` is the time at which the platform stored an
//! outcome, so two different times mean that it stored two.

use std::collections::BTreeMap;
use std::time::Duration;

use tally_model::{Observation, RequestId, Step};

use super::entry::{Entry, Id, LaterRead};
use super::stray::UNKNOWN_REQUEST;
use super::{NoteWithId as _, PlatformChecker};
use crate::record::{RequestOutcome, Sight};

impl PlatformChecker {
    /// Compares lines with each other; both slices are sorted. Returns how many planned requests have a line.
    pub(super) fn cross_check(
        &mut self,
        entries: &[Entry],
        all_reads: &[LaterRead],
        events: &[Observation],
    ) -> u64 {
        let mut requests = 0;
        for lines in entries.chunk_by(|a, b| a.n == b.n) {
            requests += 1;
            self.check_repeated_lines(lines);
        }
        self.check_shared_ids(entries);
        for reads in all_reads.chunk_by(|a, b| a.n == b.n) {
            let n = reads[0].n;
            let first = entries.partition_point(|entry| entry.n < n);
            match entries.get(first).filter(|entry| entry.n == n) {
                Some(entry) => self.check_reads(entry, reads),
                None => self.unexpected.note_id(n, None, || {
                    "an outcome for a request that is not in the history".into()
                }),
            }
        }
        self.add_reported_conflicts(entries, events);
        requests
    }

    /// A request should have one line. Reports each further one, according to how it differs from the line before.
    fn check_repeated_lines(&mut self, lines: &[Entry]) {
        for pair in lines.windows(2) {
            let (a, b) = (pair[0], pair[1]);
            if a.id_bytes != b.id_bytes {
                self.duplicated.note_id(a.n, a.id(), || {
                    format!("also recorded with the id {}", format_id(b.id()))
                });
            } else if known_to_differ(a.outcome, b.outcome) {
                self.conflicting
                    .note_id(a.n, a.id(), || "two lines with different outcomes".into());
            } else if known_to_differ(a.stored_at, b.stored_at) {
                self.duplicated
                    .note_id(a.n, a.id(), || "two lines with different outcome records".into());
            } else {
                self.malformed.note_id(a.n, a.id(), || "recorded twice".into());
            }
        }
    }

    /// Finds ids that were given to several plan entries.
    fn check_shared_ids(&mut self, entries: &[Entry]) {
        let mut ids: Vec<(u64, u32)> = entries
            .iter()
            .zip(0_u32..)
            .filter_map(|(entry, index)| Some((entry.id_bytes?.low_bits(), index)))
            .collect();
        let id_and_number = |index: u32| {
            let entry = &entries[index as usize];
            (entry.id_bytes, entry.n)
        };
        // Sorting half of each id with its position takes a third of the memory of whole ids and numbers.
        ids.sort_unstable_by(|(low_bits, index), (other_low_bits, other_index)| {
            low_bits
                .cmp(other_low_bits)
                .then_with(|| id_and_number(*index).cmp(&id_and_number(*other_index)))
        });
        for pair in ids.windows(2) {
            let (low_bits, index) = pair[0];
            let (next_low_bits, next_index) = pair[1];
            if low_bits != next_low_bits {
                continue;
            }
            let (id, first) = id_and_number(index);
            let (next_id, second) = id_and_number(next_index);
            if id == next_id && first != second {
                let detail = || format!("has the id of request {first}");
                self.duplicated.note_id(second, id.map(Id::request_id), detail);
            }
        }
    }

    /// Checks later reads and deliveries of the outcome of `entry`, in order of time.
    fn check_reads(&mut self, entry: &Entry, reads: &[LaterRead]) {
        let (mut first_outcome, mut first_stored_at) = (entry.outcome, entry.stored_at);
        for read in reads {
            let time_label = || format!("at {} ms", read.at / 1_000_000);
            let Some(outcome) = read.outcome else {
                let age = Duration::from_nanos(read.at.saturating_sub(entry.intended));
                let may_have_expired = self.retention.is_some_and(|retention| age >= retention);
                if first_outcome.is_some() && read.sight == Sight::Read && !may_have_expired {
                    self.non_monotonic.note_id(entry.n, entry.id(), || {
                        format!("{}: the answer is gone", time_label())
                    });
                }
                continue;
            };
            if entry.fate == RequestOutcome::Fail || !entry.was_sent {
                let detail = || {
                    format!(
                        "{}: an outcome for a request that was refused or never sent",
                        time_label()
                    )
                };
                self.unexpected.note_id(entry.n, entry.id(), detail);
            }
            if first_outcome.is_some_and(|first_outcome| first_outcome != outcome) {
                self.conflicting.note_id(entry.n, entry.id(), || {
                    format!("{}: another outcome than before", time_label())
                });
                if read.sight == Sight::Read {
                    self.non_monotonic.note_id(entry.n, entry.id(), || {
                        format!("{}: the answer has changed", time_label())
                    });
                }
            } else if known_to_differ(first_stored_at, read.stored_at) {
                let detail = || format!("{}: the same outcome in a second outcome record", time_label());
                self.duplicated.note_id(entry.n, entry.id(), detail);
            }
            first_outcome = first_outcome.or(Some(outcome));
            first_stored_at = first_stored_at.or(read.stored_at);
        }
    }

    /// Adds the findings that the platform itself reported.
    fn add_reported_conflicts(&mut self, entries: &[Entry], events: &[Observation]) {
        let reported: Vec<&Observation> = events
            .iter()
            .filter(|event| event.step == Step::ConflictingOutcome)
            .collect();
        if reported.is_empty() {
            return;
        }
        let number_by_id: BTreeMap<RequestId, u64> = entries
            .iter()
            .filter_map(|entry| Some((entry.id()?, entry.n)))
            .collect();
        for event in reported {
            let n = event
                .request
                .and_then(|id| number_by_id.get(&id))
                .copied()
                .unwrap_or(UNKNOWN_REQUEST);
            let note = event.note.clone().unwrap_or_default();
            self.conflicting.note_id(n, event.request, || {
                format!("the platform reported a conflicting outcome {note}")
            });
        }
    }
}

/// Whether both values are present and unequal.
fn known_to_differ<T: Copy + PartialEq>(first: Option<T>, second: Option<T>) -> bool {
    first.zip(second).is_some_and(|(first, second)| first != second)
}

fn format_id(id: Option<RequestId>) -> String {
    id.map_or_else(|| "none".into(), |id| id.to_string())
}
