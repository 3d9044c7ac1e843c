//! Registers: the reads, writes, compare-and-sets and deletes of each key are linearizable.

mod check;
mod explain;
mod lists;
mod search;
mod states;
mod unique;

use std::collections::VecDeque;

use rustc_hash::FxHashMap;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::budget::Budget;
use crate::call::{Call, Ended};
use crate::exposure::Exposure;
use crate::function::{Function, Returns};
use crate::generator::{Draw, Generator, Moment, Refusal, Workload};
use crate::history::EntryError;
use crate::history::{Action, Entry, History, Operation, Outcome};
use crate::keys::Keys;
use crate::model::{Kind, Model};
use crate::report::{Class, Report};
use crate::symbol::{Symbol, Symbols};

const READ: &Function = &Function {
    response_settings: &["value", "capture"],
    ..Function::read(Returns::Value)
};
const WRITE: &Function = &Function::write(
    "write",
    "register: sets `{{ key }}` to `{{ value }}`. bank: creates `{{ account }}` in `{{ key }}` with the balance `{{ value }}`.",
);
const CAS: &Function = &Function {
    variables: &["key", "value", "expected"],
    condition_failed_statuses: &[412],
    ..Function::write(
        "cas",
        "register: sets `{{ key }}` to `{{ value }}` if it holds `{{ expected }}`.",
    )
};
const DELETE: &Function = &Function {
    variables: &["key"],
    removes: true,
    ..Function::write("delete", "register: removes `{{ key }}`.")
};

pub(crate) const KIND: &Kind = &Kind {
    functions: &[READ, WRITE, CAS, DELETE],
    forms: &[(&["read", "write"], &["cas", "delete", "values"])],
    needs_final_reads: true,
    ..Kind::new(
        "register",
        "Reads, writes, compare-and-sets and deletes of each key are linearizable.",
    )
};

/// Each key is a linearizable register.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Register {}

impl Model for Register {
    fn promise(&self) -> String {
        "linearizable".to_owned()
    }

    fn detects(&self, class: Class) -> bool {
        class == Class::Conflicting
    }

    fn generator(&self, workload: &Workload) -> Result<Box<dyn Generator>, Refusal> {
        // The outcomes that the load must show once, as `(function, is applied)`.
        let mut goals = vec![(READ, true), (CAS, true), (CAS, false), (DELETE, true)];
        goals.retain(|(function, _)| workload.has(function));
        let has_versions = workload.get(READ).is_some_and(|read| read.captures);
        // Versions may start again after a delete.
        if has_versions
            && (workload.distinct_values.is_some() || workload.has_retries || workload.has(DELETE))
        {
            return Err(Refusal {
                message: format!(
                    "the load `{}` compares versions, so each must belong to one value, and each value to one version",
                    workload.name
                ),
                help: "remove `values` and `delete`, and do not retry requests",
            });
        }
        Ok(Box::new(Clients {
            versions: has_versions.then(FxHashMap::default),
            keys: Keys::new(workload, WRITE, &goals),
            workload: workload.clone(),
            unread_retired: VecDeque::new(),
            fault_progress: [0; 3],
            faults_at_last_failure: 0,
        }))
    }

    fn argument(&self, call: &Call) -> Value {
        if call.function == CAS {
            json!([call.operands[0], call.value])
        } else {
            call.written_value()
        }
    }

    fn decode(&self, entry: &Entry<'_>, symbols: &mut Symbols) -> Result<Option<Action>, EntryError> {
        Ok(Some(match entry.function {
            "read" | "get" => Action::Read(symbols.intern(entry.result())),
            "write" | "put" => Action::Write(symbols.intern(&entry.value)),
            "delete" => Action::Write(Symbol::NIL),
            "append" => Action::Concat(symbols.intern(&entry.value)),
            "cas" => match entry.value.as_array().map(Vec::as_slice) {
                Some([expected, new]) => Action::Cas(symbols.intern(expected), symbols.intern(new)),
                _ => return Err("the value of `cas` must be `[expected new]`".into()),
            },
            _ => return Ok(None),
        }))
    }

    fn check(&self, history: &History, budget: &Budget<'_>, report: &mut Report) {
        check::check(history, budget, report);
    }

    fn exposure(&self, history: &History) -> Exposure {
        let mut found = Exposure::new("writes that were read back");
        for ops in history.successes_by_key() {
            add_retained_intervals(&ops, &mut found);
        }
        found.require_outcome("applied cas operations", history, "cas", Outcome::Ok);
        found.require_outcome("rejected cas operations", history, "cas", Outcome::Mismatch);
        found.require_outcome("deletes", history, "delete", Outcome::Ok);
        found
    }
}

/// Adds to `found` the interval from each write to the last operation that saw its value.
fn add_retained_intervals(ops: &[&Operation], found: &mut Exposure) {
    // For each value, the place of its latest write in `retained`.
    let mut places = FxHashMap::<Symbol, usize>::default();
    for op in ops {
        if let Action::Read(value) | Action::Cas(value, _) = op.action
            && let Some(place) = places.get(&value)
        {
            let (_, last_seen) = &mut found.retained[*place];
            *last_seen = op.start;
        }
        if let Action::Write(value) | Action::Cas(_, value) = op.action
            && value != Symbol::NIL
        {
            places.insert(value, found.retained.len());
            found.retained.push((op.end, op.end));
        }
    }
}

#[derive(Debug)]
struct Clients {
    workload: Workload,
    /// The registers, each with its current value as far as responses show.
    keys: Keys<Option<u64>>,
    /// If `cas` compares versions: the last two `(value, version)` pairs that were read from each key, the latest
    /// first.
    versions: Option<FxHashMap<u32, Vec<(u64, String)>>>,
    /// The retired registers that have not been read since the faults ended.
    unread_retired: VecDeque<u32>,
    /// How many faults had been announced, had started and had ended when registers were last retired.
    fault_progress: [usize; 3],
    /// How many faults had started when a request last failed.
    faults_at_last_failure: usize,
}

impl Clients {
    /// Replaces the registers that were written last, so that no write hides what a fault does to them.
    fn retire_written_keys(&mut self) {
        while let Some(key) = self.keys.recently_written.pop_front() {
            self.keys.replace(key);
            self.unread_retired.push_back(key);
        }
    }

    /// Builds a call of `function`. If `should_mismatch` is set, a cas expects a value that the register is unlikely to
    /// hold. A cas becomes a write or a read while no suitable value or version is known for it to expect.
    fn call(
        &mut self,
        function: &'static Function,
        key: u32,
        should_mismatch: bool,
        draw: &mut Draw<'_>,
    ) -> Call {
        let mut call = self.keys.call(function, key);
        if let Some(values) = self.workload.distinct_values {
            call.value = 1 + draw(u64::from(values) - 1);
        }
        if function != CAS {
            return call;
        }
        let Some(latest) = self.keys.state(key) else {
            call.function = WRITE;
            return call;
        };
        // The first operand of a cas is the value that it expects.
        let Some(versions) = &self.versions else {
            call.operands[0] = if should_mismatch {
                latest.saturating_sub(1)
            } else {
                *latest
            };
            return call;
        };
        let known = versions.get(&key).map_or(&[][..], Vec::as_slice);
        let suitable = known.iter().find(|(value, _)| {
            let is_outdated = value != latest;
            is_outdated == should_mismatch
        });
        match suitable {
            Some((value, version)) => {
                call.operands[0] = *value;
                call.captured.clone_from(version);
            }
            // A write makes the known version outdated, for a later cas to expect.
            None if should_mismatch && !known.is_empty() => call.function = WRITE,
            None => call.function = READ,
        }
        call
    }
}

impl Generator for Clients {
    fn next(&mut self, at: Moment<'_>, draw: &mut Draw<'_>) -> Call {
        let Moment { timeline, now, .. } = at;
        let fault_progress = [
            timeline.announced_count(now),
            timeline.started_count(now),
            timeline.ended,
        ];
        if self.fault_progress != fault_progress {
            self.fault_progress = fault_progress;
            self.retire_written_keys();
        }
        // A delete could leave the first fault nothing to lose.
        let must_postpone_delete = self.keys.recently_written.len() <= 1
            && !self.keys.has_replaced()
            && timeline.is_fault_imminent(now);
        if let Some(((function, should_apply), key)) =
            self.keys.try_next_goal(must_postpone_delete.then_some(DELETE))
        {
            return self.call(function, key, !should_apply, draw);
        }
        let percentile = draw(99);
        let mut key = self.keys.draw(draw);
        // The mix is 20 % cas, 5 % deletes, 25 % writes and 50 % reads. Writes replace the operations that the load
        // lacks, and half of the reads go to retired registers while any is unread.
        let function = match percentile {
            _ if self.keys.recently_written.is_empty() && timeline.is_fault_imminent(now) => WRITE,
            0..20 if self.workload.has(CAS) => CAS,
            20..25 if self.workload.has(DELETE) && !must_postpone_delete => DELETE,
            0..50 => WRITE,
            75.. if !self.unread_retired.is_empty() => {
                key = self.unread_retired[0];
                self.unread_retired.rotate_left(1);
                READ
            }
            _ => READ,
        };
        // One cas in four is meant to fail, so that comparisons fail without contention too.
        let should_mismatch = function == CAS && draw(3) == 0;
        self.call(function, key, should_mismatch, draw)
    }

    fn observe(&mut self, at: Moment<'_>, call: &Call, ended: &Ended) -> Option<(Call, u64)> {
        // A fault takes effect a little after its planned start, and what was written until then is most at risk.
        if ended.reply.is_none() && self.faults_at_last_failure < at.timeline.started_count(at.now) {
            self.faults_at_last_failure = at.timeline.started_count(at.now);
            self.retire_written_keys();
        }
        let reply = ended.reply.as_ref()?;
        let key = call.key;
        match call.function {
            _ if !reply.is_applied => {}
            READ => {
                *self.keys.state_mut(key) = reply.elements().first().copied();
                if let (Some(versions), Some(version), [value]) =
                    (&mut self.versions, &reply.captured, reply.elements())
                {
                    let known = versions.entry(key).or_default();
                    known.retain(|(other, _)| other != value);
                    known.truncate(1);
                    known.insert(0, (*value, version.clone()));
                }
                if !self.keys.is_active(key) && at.timeline.ended >= at.timeline.announced_count(at.now) {
                    self.unread_retired.retain(|other| *other != key);
                }
            }
            DELETE => {
                *self.keys.state_mut(key) = None;
                self.keys.recently_written.retain(|other| *other != key);
            }
            _ => {
                *self.keys.state_mut(key) = Some(call.value);
                self.keys.note_write(key);
            }
        }
        // Only a read that returns a value shows that reads work.
        if call.function != READ || !reply.elements().is_empty() {
            self.keys.mark_reached((call.function, reply.is_applied));
        }
        None
    }

    fn final_reads(&self) -> Vec<Call> {
        self.keys.call_per_key(READ)
    }
}
