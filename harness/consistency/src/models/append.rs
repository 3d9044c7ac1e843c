//! Transactions that read lists and append to them, at an isolation level.

mod check;
mod graph;
mod versions;

use rustc_hash::FxHashMap;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::budget::Budget;
use crate::call::{Call, Ended, Reply};
use crate::exposure::{CONCURRENCY_REMEDY, Exposure};
use crate::function::{Function, Returns};
use crate::generator::{Draw, Generator, Moment, Refusal, Workload};
use crate::history::EntryError;
use crate::history::{Action, Entry, History, MicroOp, Operation, Outcome, element, list};
use crate::keys::Collections;
use crate::model::{Isolation, Kind, Model, Promises};
use crate::report::{Class, Report};
use crate::symbol::{Symbol, Symbols};

const READ: &Function = &Function::read(Returns::List);
const APPEND: &Function = &Function {
    response_settings: &[],
    ..Function::write(
        "append",
        "append: appends `{{ value }}` to the list `{{ key }}`, and creates it if necessary.",
    )
};
const BEGIN: &Function = &Function {
    variables: &[],
    ..Function::auxiliary(
        "begin",
        "append: starts a transaction: `BEGIN ISOLATION LEVEL SERIALIZABLE`, `MULTI`.",
    )
};
const COMMIT: &Function = &Function {
    variables: &[],
    ..Function::auxiliary("commit", "append: ends a transaction: `COMMIT`, `EXEC`.")
};
const TRANSACTION: &Function = &Function {
    variables: &["value"],
    response_settings: &["value", "applied"],
    returns: Returns::Steps,
    recorded_as: Some("txn"),
    ..Function::write(
        "transaction",
        "append: sends a whole transaction, instead of `read` and `append`. `{{ value }}` is its steps as JSON.",
    )
};

pub(crate) const KIND: &Kind = &Kind {
    functions: &[READ, APPEND, BEGIN, COMMIT, TRANSACTION],
    forms: &[
        (
            &["read", "append"],
            &["begin", "commit", "isolation", "writes_per_key"],
        ),
        (&["transaction"], &["isolation", "writes_per_key"]),
    ],
    has_transactions: true,
    needs_final_reads: true,
    ..Kind::new(
        "append",
        "Transactions that read lists and append to them satisfy `isolation`.",
    )
};

/// The most steps of a transaction. Longer ones mostly abort.
const MAX_STEPS: u64 = 4;

/// Transactions read lists and append to them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Append {
    /// The promised isolation level.
    pub isolation: Isolation,
}

impl Model for Append {
    fn promise(&self) -> String {
        match self.isolation {
            Isolation::ReadCommitted => "read committed",
            Isolation::SnapshotIsolation => "snapshot isolation",
            Isolation::Serializable => "serializable",
            Isolation::StrictSerializable => "strict serializable",
        }
        .to_owned()
    }

    fn accept(&mut self, stated: &Promises) {
        self.isolation = stated.isolation.unwrap_or(self.isolation);
    }

    fn detects(&self, _: Class) -> bool {
        true
    }

    fn generator(&self, workload: &Workload) -> Result<Box<dyn Generator>, Refusal> {
        Ok(Box::new(Clients {
            lists: Collections::new(workload, APPEND, &[(READ, true)]),
            max_elements: workload.writes_per_key,
            has_several_steps: workload.has(BEGIN) || workload.has(TRANSACTION),
        }))
    }

    fn argument(&self, call: &Call) -> Value {
        call.micro_ops(Value::from)
    }

    fn decode(&self, entry: &Entry<'_>, symbols: &mut Symbols) -> Result<Option<Action>, EntryError> {
        // An entry that names no function counts as a transaction.
        if !matches!(entry.function, "txn" | "") {
            return Ok(None);
        }
        let steps = entry
            .value
            .as_array()
            .ok_or("the value of a transaction must be a list")?;
        let steps = steps.iter().map(|step| decode_step(symbols, step));
        Ok(Some(Action::Transaction(steps.collect::<Result<_, _>>()?)))
    }

    fn check(&self, history: &History, budget: &Budget<'_>, report: &mut Report) {
        check::check(history, self.isolation, budget, report);
    }

    fn exposure(&self, history: &History) -> Exposure {
        let mut exposure = Exposure::new("appends that were read back");
        let ops = history
            .operations
            .iter()
            .filter(|op| op.outcome != Outcome::Unknown);
        let mut ops: Vec<_> = ops.collect();
        ops.sort_by_key(|op| op.start);

        let mut last_read_starts = FxHashMap::default();
        for op in ops.iter().filter(|op| op.is_ok()) {
            for step in op.micro_ops() {
                if let MicroOp::Read(key, _) = step {
                    last_read_starts.insert(*key, op.start);
                }
            }
        }

        for op in ops.iter().filter(|op| op.is_ok()) {
            for step in op.micro_ops() {
                if let MicroOp::Append(key, _) = step
                    && let Some(&last_read_start) = last_read_starts.get(key)
                {
                    exposure.retained.push((op.end, last_read_start));
                }
            }
        }

        // Transactions of one step cannot interleave.
        let has_several_steps = history.operations.iter().any(|op| op.micro_ops().len() > 1);
        if has_several_steps {
            exposure.require(
                "concurrent transactions on a key",
                count_races(&ops),
                CONCURRENCY_REMEDY,
            );
        }
        exposure
    }
}

const fn key_of(step: &MicroOp) -> Symbol {
    let (MicroOp::Append(key, _) | MicroOp::Read(key, _)) = *step;
    key
}

/// Counts the transactions that overlap an earlier transaction on one of their keys. Only one of the two has to commit,
/// because a correct service may abort the other. `ops` are in the order of their starts.
fn count_races(ops: &[&Operation]) -> u64 {
    // By key: the latest end of a committed transaction, and the latest end of any transaction.
    let mut ends = FxHashMap::<Symbol, (i64, i64)>::default();
    let mut races = 0;
    for op in ops {
        let mut earlier = op.micro_ops().iter().filter_map(|step| ends.get(&key_of(step)));
        let overlaps = earlier.any(|(commit_end, latest_end)| {
            let rival_end = if op.is_ok() { *latest_end } else { *commit_end };
            op.start <= rival_end
        });
        races += u64::from(overlaps);

        for step in op.micro_ops() {
            let (commit_end, latest_end) = ends.entry(key_of(step)).or_insert((i64::MIN, i64::MIN));
            *latest_end = op.end.max(*latest_end);
            if op.is_ok() {
                *commit_end = op.end.max(*commit_end);
            }
        }
    }
    races
}

fn decode_step(symbols: &mut Symbols, step: &Value) -> Result<MicroOp, EntryError> {
    match step.as_array().map(Vec::as_slice) {
        Some([function, key, value]) if function == "append" => {
            Ok(MicroOp::Append(symbols.intern(key), element(symbols, value)?))
        }
        Some([function, key, value]) if function == "r" => {
            Ok(MicroOp::Read(symbols.intern(key), list(symbols, value)?))
        }
        _ => Err("each step of a transaction must be `[:append key element]` or `[:r key list]`".into()),
    }
}

fn transaction(steps: Vec<Call>) -> Call {
    Call {
        steps,
        ..Call::bare(TRANSACTION)
    }
}

/// The generator of transactions.
#[derive(Debug)]
struct Clients {
    lists: Collections,
    /// A list of this length is replaced by a new key.
    max_elements: u32,
    /// Whether a transaction can have several steps.
    has_several_steps: bool,
}

impl Generator for Clients {
    fn next(&mut self, _: Moment<'_>, draw: &mut Draw<'_>) -> Call {
        if let Some(((function, _), key)) = self.lists.try_next_goal(None) {
            return transaction(vec![self.lists.call(function, key)]);
        }
        let extra_steps = if self.has_several_steps {
            draw(MAX_STEPS - 1)
        } else {
            0
        };
        let steps = (0..=extra_steps).map(|_| {
            let function = if draw(1) == 0 { READ } else { APPEND };
            let key = self.lists.draw_with_room(self.max_elements, draw);
            self.lists.call(function, key)
        });
        transaction(steps.collect())
    }

    fn observe(&mut self, _: Moment<'_>, call: &Call, ended: &Ended) -> Option<(Call, u64)> {
        let mut reads = ended.applied()?.reads.iter().map(Vec::as_slice);
        for step in &call.steps {
            let read = if step.function.is_read() {
                reads.next()
            } else {
                None
            };
            self.lists.apply(step, read.unwrap_or_default());
        }
        None
    }

    /// Two transactions, each of which reads the list that the other appends to. Even races use one key, to provoke a
    /// lost update. Odd races use two keys, to provoke a write skew.
    fn race(&mut self, number: u32, draw: &mut Draw<'_>) -> Option<[Call; 2]> {
        if !self.has_several_steps {
            return None;
        }
        let first = self.lists.draw_with_room(self.max_elements, draw);
        let other_key = self.lists.active.iter().copied().find(|key| *key != first);
        let second = if number.is_multiple_of(2) {
            first
        } else {
            other_key.unwrap_or(first)
        };
        Some([(first, second), (second, first)].map(|(read, appended)| {
            transaction(vec![
                self.lists.call(READ, read),
                self.lists.call(APPEND, appended),
            ])
        }))
    }

    fn final_reads(&self) -> Vec<Call> {
        self.lists
            .call_per_key(READ)
            .into_iter()
            .map(|read| Call {
                key: read.key,
                ..transaction(vec![read])
            })
            .collect()
    }

    fn missing(&self, key: u32, reply: &Reply) -> usize {
        self.lists.missing(key, reply)
    }
}
