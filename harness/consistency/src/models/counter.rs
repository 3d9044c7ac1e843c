//! Counters: a read lies between the adds that certainly took effect and those that may have. The check takes O(n log n).

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::budget::Budget;
use crate::call::{Call, Ended, Reply};
use crate::exposure::{CONCURRENCY_REMEDY, Exposure, races};
use crate::function::{Function, Returns};
use crate::generator::{Draw, Generator, Moment, Refusal, Workload};
use crate::history::EntryError;
use crate::history::{Action, Entry, History, Operation, Outcome, integer};
use crate::keys::Keys;
use crate::model::{Kind, Model, Promises};
use crate::report::{Anomaly, Class, Report};
use crate::rotation::Writes;
use crate::symbol::Symbols;

const READ: &Function = &Function::read(Returns::Amount);
const ADD: &Function = &Function {
    variables: &["key", "value?"],
    ..Function::write("add", "counter: adds 1 to `{{ key }}`.")
};

/// The share of adds among the random operations. The rest are reads.
const ADD_PERCENT: u64 = 80;

pub(crate) const KIND: &Kind = &Kind {
    functions: &[READ, ADD],
    forms: &[(&["add", "read"], &["read_your_writes"])],
    default_keys: 1,
    is_last_read_final: true,
    ..Kind::new("counter", "Every increment counts exactly once.")
};

/// Each key is a counter that starts at 0.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Counter {
    /// Every read, not just the final one, includes what was acknowledged before it began.
    pub read_your_writes: bool,
}

impl Model for Counter {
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
            counters: Keys::new(workload, ADD, &[(READ, true)]),
        }))
    }

    fn argument(&self, call: &Call) -> Value {
        (call.function == ADD).then_some(call.value).into()
    }

    fn decode(&self, entry: &Entry<'_>, _: &mut Symbols) -> Result<Option<Action>, EntryError> {
        let number = || integer(&entry.value).ok_or("the value of a counter's operation must be an integer");
        Ok(Some(match entry.function {
            "add" => Action::numeric(ADD, vec![number()?]),
            "read" if entry.outcome != Outcome::Ok => Action::numeric(READ, Vec::new()),
            "read" => Action::numeric(READ, vec![if entry.value.is_null() { 0 } else { number()? }]),
            _ => return Ok(None),
        }))
    }

    fn check(&self, history: &History, _: &Budget<'_>, report: &mut Report) {
        for indices in history.by_key() {
            self.check_key(history, &indices, report);
        }
        if !history.operations.iter().any(Operation::is_acknowledged_write) {
            report.note_untested("no add was acknowledged");
        }
    }

    fn exposure(&self, history: &History) -> Exposure {
        let mut found = Exposure::of_accumulation("adds that were read back", history, self.read_your_writes);
        // Adds with an unknown outcome can make up for lost ones. If the last read is n below the highest possible
        // value, n acknowledged adds may be lost unnoticed, so they do not count as retained.
        found.retained.clear();
        for indices in history.by_key() {
            let ops = || indices.iter().map(|at| &history.operations[*at]);
            let Some(last_read) = ops()
                .filter(|op| op.is_ok() && !op.is_write())
                .max_by_key(|op| op.start)
            else {
                continue;
            };
            let possible: i128 = ops()
                .filter(|op| op.is_write() && op.outcome != Outcome::Fail)
                .map(amount)
                .sum();
            let unproven = usize::try_from(possible - amount(last_read)).unwrap_or(0);
            if unproven > 0 {
                found.blame_unknown_outcomes();
            }
            let proven = ops().filter(|op| op.is_acknowledged_write()).skip(unproven);
            found
                .retained
                .extend(proven.map(|add| (add.end, last_read.start)));
        }
        found.require(
            "concurrent adds",
            races(history, |a, b| a.is_write() && b.is_write()),
            CONCURRENCY_REMEDY,
        );
        found
    }
}

fn amount(op: &Operation) -> i128 {
    op.numbers().first().map_or(0, |number| (*number).into())
}

/// Running totals of adds, ordered by either their starts or their ends.
struct Sums(Vec<Sum>);

#[derive(Clone, Copy, Default)]
struct Sum {
    time: i64,
    increments: i128,
    /// The sum of the negative adds, so at most 0.
    decrements: i128,
    /// The index in the history of the latest add in this total.
    last: Option<usize>,
}

impl Sums {
    fn new(ops: &[Operation], mut adds: Vec<usize>, time: fn(&Operation) -> i64) -> Self {
        adds.sort_by_key(|add| time(&ops[*add]));
        let sums = adds.into_iter().scan(Sum::default(), |sum, add| {
            sum.increments += amount(&ops[add]).max(0);
            sum.decrements += amount(&ops[add]).min(0);
            (sum.time, sum.last) = (time(&ops[add]), Some(add));
            Some(*sum)
        });
        Self(sums.collect())
    }

    fn before(&self, time: i64) -> Sum {
        self.0[..self.0.partition_point(|sum| sum.time < time)]
            .last()
            .copied()
            .unwrap_or_default()
    }
}

/// A limit on the value that a read may return.
#[derive(Clone, Copy)]
struct Bound {
    value: i128,
    /// The index in the history of the operation to cite as evidence.
    witness: Option<usize>,
}

impl Bound {
    const fn new(value: i128, witness: Option<usize>) -> Self {
        Self { value, witness }
    }
}

/// A read whose value lies `distance` beyond `bound`.
#[derive(Clone, Copy)]
struct BadRead {
    read: usize,
    bound: Bound,
    distance: u128,
}

impl Counter {
    fn check_key(self, history: &History, indices: &[usize], report: &mut Report) {
        let ops = &history.operations;
        let effective = indices
            .iter()
            .copied()
            .filter(|at| ops[*at].outcome != Outcome::Fail);
        let (adds, mut reads): (Vec<_>, Vec<_>) = effective.partition(|at| ops[*at].is_write());
        reads.retain(|read| ops[*read].is_ok());
        reads.sort_by_key(|read| ops[*read].end);

        let largest_add = adds.iter().map(|add| amount(&ops[*add]).abs()).fold(1, i128::max);
        let begun = Sums::new(ops, adds.clone(), |op| op.start);
        let acknowledged = Sums::new(ops, adds, |op| op.end);
        let only_grows = begun.before(i64::MAX).decrements == 0;

        // For each prefix of `reads`: the highest possible value among them, and its read.
        let mut highest = vec![Bound::new(0, None)];
        // One lost add spoils all later reads, so each anomaly is reported for the read that is off by the most.
        let mut worst = BTreeMap::new();

        for (at, &read) in reads.iter().enumerate() {
            let op = &ops[read];
            let value = amount(&ops[read]);
            let possible = begun.before(op.end.saturating_add(1));
            let certain = acknowledged.before(op.start);
            let is_possible = (possible.decrements..=possible.increments).contains(&value);
            highest.push(if is_possible && value > highest[at].value {
                Bound::new(value, Some(read))
            } else {
                highest[at]
            });

            let highest_seen = highest[reads[..at].partition_point(|other| ops[*other].end < op.start)];
            let low = Bound::new(certain.increments + possible.decrements, certain.last);
            // A counter that only grows must end at least as high as any earlier read.
            let low = if op.is_final && only_grows && highest_seen.value > low.value {
                highest_seen
            } else {
                low
            };
            let high = Bound::new(possible.increments + certain.decrements, certain.last);

            let missed_add = if op.is_final {
                Anomaly::Lost
            } else {
                Anomaly::Stale
            };
            let must_be_current = op.is_final || self.read_your_writes;
            let (anomaly, bound) = if value > possible.increments {
                (
                    Anomaly::Duplicated,
                    Bound::new(possible.increments, possible.last),
                )
            } else if !is_possible {
                (Anomaly::Unexpected, Bound::new(possible.decrements, None))
            } else if must_be_current && value < low.value {
                (missed_add, low)
            } else if must_be_current && value > high.value {
                (missed_add, high)
            } else {
                continue;
            };

            let distance = value.abs_diff(bound.value);
            let bad_read = BadRead {
                read,
                bound,
                distance,
            };
            let worst_so_far = worst.entry(anomaly).or_insert(bad_read);
            if distance > worst_so_far.distance {
                *worst_so_far = bad_read;
            }
        }

        for (anomaly, bad_read) in worst {
            let BadRead {
                read,
                bound,
                distance,
            } = bad_read;
            report.add(anomaly, || explain(history, read, bound.value, bound.witness));
            if matches!(anomaly, Anomaly::Lost | Anomaly::Duplicated) {
                // At least `distance / largest_add` adds are affected, rounded up. One is already counted.
                let further = u32::try_from((distance - 1) / largest_add.unsigned_abs()).unwrap_or(u32::MAX);
                *report.counts.entry(anomaly).or_default() += u64::from(further);
            }
        }

        // In Jepsen's workload adds follow the last read. If every read is checked, they are like a register's unread write.
        if !(self.read_your_writes && reads.iter().any(|read| ops[*read].is_final)) {
            require_final_read(history, &acknowledged, &reads, report);
        }
    }
}

/// Without a final read after the last acknowledged add, a loss would go unnoticed.
fn require_final_read(history: &History, acknowledged: &Sums, reads: &[usize], report: &mut Report) {
    let ops = &history.operations;
    if let Sum {
        time,
        last: Some(add),
        ..
    } = acknowledged.before(i64::MAX)
        && !reads
            .iter()
            .any(|read| ops[*read].is_final && time < ops[*read].start)
    {
        report.cannot_tell(
            format!(
                "{} has no final read after {}",
                history.subject(add),
                history.name(add)
            ),
            "the service has to be available after the last add, so that the counter can be read",
        );
    }
}

fn explain(history: &History, read: usize, bound: i128, witness: Option<usize>) -> (String, Vec<usize>) {
    let op = &history.operations[read];
    let name = history.name(read);
    let counter = history.subject(read);
    let value = amount(op);
    let when = if op.is_final { " at the end" } else { "" };
    let why = match witness {
        Some(other) if !history.operations[other].is_write() => {
            format!("{} had returned {bound}", history.name(other))
        }
        _ if value < bound => format!("the adds until then come to at least {bound}"),
        _ => format!("the adds until then come to at most {bound}"),
    };
    (
        format!("{name} found {value} in {counter}{when}, although {why}"),
        [read].into_iter().chain(witness).collect(),
    )
}

/// What the responses so far show about one counter.
#[derive(Debug, Default)]
struct Known {
    acknowledged: i64,
    highest_read: i64,
    adds: Writes,
}

/// Every add is 1, so that a plain increment will do and a difference is a number of adds.
#[derive(Debug)]
struct Clients {
    counters: Keys<Known>,
}

impl Clients {
    fn call(&mut self, function: &'static Function, key: u32) -> Call {
        if function == ADD {
            self.counters.state_mut(key).adds.send();
        }
        Call::new(function, key, 1)
    }
}

impl Generator for Clients {
    fn next(&mut self, at: Moment<'_>, draw: &mut Draw<'_>) -> Call {
        if let Some(((function, _), key)) = self.counters.try_next_goal(None) {
            return self.call(function, key);
        }
        let function = if draw(99) < ADD_PERCENT { ADD } else { READ };
        let mut key = self.counters.draw(draw);
        if function == ADD && self.counters.state(key).adds.must_stop(at) {
            key = self.counters.replace(key);
        }
        self.call(function, key)
    }

    fn observe(&mut self, at: Moment<'_>, call: &Call, ended: &Ended) -> Option<(Call, u64)> {
        if call.function == ADD {
            self.counters.state_mut(call.key).adds.complete(at, ended);
        }
        let reply = ended.applied()?;
        let known = self.counters.state_mut(call.key);
        if call.function == ADD {
            known.acknowledged += 1;
            self.counters.note_write(call.key);
        } else {
            // Only a value above 0 shows that reads work.
            let value = *reply.amounts.first().filter(|value| **value > 0)?;
            known.highest_read = known.highest_read.max(value);
        }
        self.counters.mark_reached((call.function, true));
        None
    }

    fn race(&mut self, _: u32, draw: &mut Draw<'_>) -> Option<[Call; 2]> {
        let key = self.counters.draw(draw);
        Some([self.call(ADD, key), self.call(ADD, key)])
    }

    fn final_reads(&self) -> Vec<Call> {
        self.counters.call_per_key(READ)
    }

    fn missing(&self, key: u32, reply: &Reply) -> usize {
        let known = self.counters.state(key);
        let found = reply.amounts.first().copied().unwrap_or(0);
        usize::try_from(known.acknowledged.max(known.highest_read).saturating_sub(found)).unwrap_or(0)
    }
}
