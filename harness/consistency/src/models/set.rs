//! Sets that only grow. The check takes time linear in the size of the reads.
//!
//! An element that was read but never acknowledged is lost only if no final read has it. A final read that lacks
//! elements may be only a page. So if no read was longer, further elements are added, and the read has to grow.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::budget::Budget;
use crate::call::{Call, Ended, Reply};
use crate::exposure::Exposure;
use crate::function::{Function, Returns};
use crate::generator::{Draw, Generator, Moment, Refusal, Workload};
use crate::history::EntryError;
use crate::history::{Action, Entry, History, Outcome, element, list};
use crate::keys::Collections;
use crate::model::{Kind, Model, Promises};
use crate::report::{Anomaly, Class, Report};
use crate::symbol::{Symbol, Symbols};

const READ: &Function = &Function::read(Returns::List);
const ADD: &Function = &Function::write(
    "add",
    "set: adds `{{ value }}` to `{{ key }}`. counter: adds 1 to `{{ key }}`.",
);

/// The share of adds among the random operations. The rest are reads.
const ADD_PERCENT: u64 = 80;

pub(crate) const KIND: &Kind = &Kind {
    functions: &[READ, ADD],
    forms: &[(&["add", "read"], &["read_your_writes", "writes_per_key"])],
    default_writes_per_key: 256,
    is_last_read_final: true,
    ..Kind::new("set", "Elements that were added are found, once, and no others.")
};

/// Each key is a set that only grows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Set {
    /// Every read, not just the final one, contains what was acknowledged before it began.
    pub read_your_writes: bool,
}

impl Model for Set {
    fn promise(&self) -> String {
        if self.read_your_writes {
            "read your writes"
        } else {
            "eventually consistent"
        }
        .to_owned()
    }

    fn accept(&mut self, stated: &Promises) {
        self.read_your_writes |= stated.read_your_writes;
    }

    fn detects(&self, class: Class) -> bool {
        class != Class::Conflicting || self.read_your_writes
    }

    fn generator(&self, workload: &Workload) -> Result<Box<dyn Generator>, Refusal> {
        Ok(Box::new(Clients {
            sets: Collections::new(workload, ADD, &[(READ, true)]),
            max_elements: workload.writes_per_key,
            longest_read: 0,
        }))
    }

    fn decode(&self, entry: &Entry<'_>, symbols: &mut Symbols) -> Result<Option<Action>, EntryError> {
        Ok(match entry.function {
            "add" => Some(Action::Add(element(symbols, &entry.value)?)),
            "read" => Some(Action::ReadSet(list(symbols, entry.result())?)),
            _ => None,
        })
    }

    fn check(&self, history: &History, _: &Budget<'_>, report: &mut Report) {
        check(history, self.read_your_writes, report);
    }

    fn exposure(&self, history: &History) -> Exposure {
        Exposure::of_accumulation("adds that were read back", history, self.read_your_writes)
    }
}

#[derive(Debug)]
struct Clients {
    sets: Collections,
    /// A set of this size is replaced by a new key.
    max_elements: u32,
    /// The most elements that a read of any key has returned.
    longest_read: usize,
}

impl Generator for Clients {
    fn next(&mut self, _: Moment<'_>, draw: &mut Draw<'_>) -> Call {
        if let Some(((function, _), key)) = self.sets.try_next_goal(None) {
            return self.sets.call(function, key);
        }
        let function = if draw(99) < ADD_PERCENT { ADD } else { READ };
        let key = self.sets.draw_with_room(self.max_elements, draw);
        self.sets.call(function, key)
    }

    fn observe(&mut self, _: Moment<'_>, call: &Call, ended: &Ended) -> Option<(Call, u64)> {
        let elements = ended.applied()?.elements();
        self.longest_read = self.longest_read.max(elements.len());
        self.sets.apply(call, elements);
        None
    }

    fn final_reads(&self) -> Vec<Call> {
        self.sets.call_per_key(READ)
    }

    fn missing(&self, key: u32, reply: &Reply) -> usize {
        self.sets.missing(key, reply)
    }

    fn outgrow(&mut self, key: u32, reply: &Reply) -> Option<Call> {
        let length = reply.elements().len();
        (length > 0 && length == self.longest_read).then(|| self.sets.call(ADD, key))
    }
}

/// The operations on one element of a set.
#[derive(Default)]
struct Element {
    adds: Vec<usize>,
    /// The positions of the reads that returned it, in ascending order and once per copy.
    seen_by: Vec<u32>,
}

fn check(history: &History, read_your_writes: bool, report: &mut Report) {
    let ops = &history.operations;
    for mut indices in history.by_key() {
        indices.sort_by_key(|index| ops[*index].start);
        let (mut elements, mut reads) = (BTreeMap::<Symbol, Element>::new(), Vec::new());
        for index in indices {
            match &ops[index].action {
                Action::Add(value) => elements.entry(*value).or_default().adds.push(index),
                Action::ReadSet(values) if ops[index].is_ok() => {
                    for value in values {
                        elements
                            .entry(*value)
                            .or_default()
                            .seen_by
                            .push(reads.len() as u32);
                    }
                    reads.push(index);
                }
                _ => {}
            }
        }
        let final_positions: Vec<_> = (0..reads.len()).filter(|at| ops[reads[*at]].is_final).collect();
        for (value, element) in &elements {
            element.check(
                history,
                *value,
                &reads,
                &final_positions,
                read_your_writes,
                report,
            );
        }
    }
    if !ops.iter().any(|op| op.is_acknowledged_write()) {
        report.note_untested("no add was acknowledged");
    }
}

impl Element {
    /// The adds that took effect or may have.
    fn possible_adds(&self, history: &History) -> impl Iterator<Item = usize> {
        self.adds
            .iter()
            .copied()
            .filter(move |add| history.operations[*add].outcome != Outcome::Fail)
    }

    /// Reports the first read that returned more copies of the element than can have been added.
    fn check_duplicates(&self, history: &History, value: Symbol, reads: &[usize], report: &mut Report) {
        let added = self.possible_adds(history).count();
        if let Some(copies) = self
            .seen_by
            .chunk_by(PartialEq::eq)
            .find(|copies| copies.len() > added)
        {
            report.add(Anomaly::Duplicated, || {
                let read = reads[copies[0] as usize];
                let (name, set) = (history.name(read), history.subject(read));
                let sentence = format!(
                    "{name} found {} copies of {} in {set}",
                    copies.len(),
                    history.symbols.show(value)
                );
                (
                    sentence,
                    [read].into_iter().chain(self.possible_adds(history)).collect(),
                )
            });
        }
    }

    /// `final_positions` are the positions of the final reads among `reads`.
    fn check(
        &self,
        history: &History,
        value: Symbol,
        reads: &[usize],
        final_positions: &[usize],
        read_your_writes: bool,
        report: &mut Report,
    ) {
        let ops = &history.operations;
        let shown = || history.symbols.show(value);
        let adds = || self.possible_adds(history);

        let first_seen = self
            .seen_by
            .iter()
            .map(|at| reads[*at as usize])
            .min_by_key(|read| ops[*read].end);
        if let Some(read) = first_seen.filter(|read| adds().all(|add| ops[*read].end < ops[add].start)) {
            return report.add(Anomaly::Unexpected, || {
                history.explain_unexpected_value(read, value, self.adds.first().copied())
            });
        }

        self.check_duplicates(history, value, reads, report);

        // The witness is the first operation to prove that the element is in the set: an acknowledged add, or a read.
        let witnesses = adds().filter(|add| ops[*add].is_ok()).chain(first_seen);
        let Some(witness) = witnesses.min_by_key(|index| ops[*index].end) else {
            return;
        };

        let is_missing_from = |at: &usize| self.seen_by.binary_search(&(*at as u32)).is_err();
        let explain = |read: usize, witness: usize, when: &str| {
            let (name, set, witness_name) =
                (history.name(read), history.subject(read), history.name(witness));
            let how = if Some(witness) == first_seen {
                "had returned it"
            } else {
                "had been acknowledged"
            };
            (
                format!(
                    "{name} did not find {} in {set}{when}, although {witness_name} {how}",
                    shown()
                ),
                vec![read, witness],
            )
        };

        let reads_after =
            |witness: usize| reads.partition_point(|read| ops[*read].start <= ops[witness].end)..reads.len();
        let later_reads = reads_after(witness);
        if let Some(at) = final_positions
            .iter()
            .find(|at| later_reads.contains(*at) && is_missing_from(at))
        {
            let is_acknowledged = adds().any(|add| ops[add].is_ok());
            if !is_acknowledged && !final_positions.iter().all(is_missing_from) {
                return report.cannot_tell(
                    format!(
                        "the add of {} was not acknowledged, and only some nodes had it at the end",
                        shown()
                    ),
                    "lengthen the drain phase, so that the replicas can converge",
                );
            }
            return report.add(Anomaly::Lost, || explain(reads[*at], witness, " at the end"));
        }

        // Any final read that lacks the element began too early to prove a loss.
        if final_positions.iter().all(is_missing_from) {
            report.cannot_tell(
                format!(
                    "{} was not seen to be read whole after {}",
                    history.subject(witness),
                    history.name(witness)
                ),
                "the service has to be available after the last add, and `read` has to return the whole set: if it returns a page, keep `writes_per_key` below its size",
            );
        }

        // Until an add is acknowledged, one quorum may have it and the next may not.
        if read_your_writes
            && let Some(add) = adds()
                .filter(|add| ops[*add].is_ok())
                .min_by_key(|add| ops[*add].end)
            && let Some(at) = reads_after(add).find(is_missing_from)
        {
            report.add(Anomaly::Stale, || explain(reads[at], add, ""));
        }
    }
}
