//! Chooses the operations of a model, and remembers what the reads after the load have to find.

use std::collections::BTreeSet;

use serde_json::{Value, json};
use tally_config::{ModelFunction as Function, ModelSpec};
use tally_consistency::Model;
use tally_history::ModelInput;
use tally_request::Random;

/// The most steps of a transaction. Longer ones mostly abort.
const MAX_STEPS: u64 = 4;

/// An operation with its arguments.
#[derive(Clone, Debug)]
pub(super) struct Call {
    pub(super) function: Function,
    pub(super) key: u32,
    /// What it writes, or the owner of a lock.
    pub(super) value: u64,
    pub(super) expected: u64,
    /// The reads and appends of a transaction.
    pub(super) steps: Vec<Self>,
    pub(super) captured: String,
    /// When the lock's `prepare` was sent.
    pub(super) since: Option<u64>,
    /// How often the service has refused this release.
    pub(super) refusals: u32,
}

impl Call {
    pub(super) const fn new(function: Function, key: u32, value: u64) -> Self {
        Self {
            function,
            key,
            value,
            expected: 0,
            steps: Vec::new(),
            captured: String::new(),
            since: None,
            refusals: 0,
        }
    }

    /// The steps as Jepsen invokes them: `[["append", key, 1], ["r", key, null]]`.
    pub(super) fn micro_ops(&self, key: impl Fn(u32) -> Value) -> Value {
        let steps = self.steps.iter().map(|step| match step.function {
            Function::Read => json!(["r", key(step.key), null]),
            _ => json!(["append", key(step.key), step.value]),
        });
        steps.collect()
    }

    /// None if the checker has no use for it.
    pub(super) fn input(&self, client: Option<u32>) -> Option<ModelInput> {
        let (name, key) = (self.function.name(), Some(self.key));
        let (f, key, value) = match self.function {
            Function::Ack | Function::Prepare | Function::Renew => return None,
            Function::Transaction => ("txn", None, self.micro_ops(Value::from)),
            Function::Cas => (name, key, json!([self.expected, self.value])),
            Function::Write | Function::Add | Function::Enqueue => (name, key, self.value.into()),
            _ => (name, key, Value::Null),
        };
        Some(ModelInput {
            f: f.to_owned(),
            key,
            value,
            client: client.map(u64::from),
            since: self.since,
            is_final: false,
        })
    }
}

#[derive(Clone, Debug, Default)]
struct Key {
    /// A register's value, as far as responses show.
    latest: Option<u64>,
    /// The elements that a set or list is known to have; those of a queue that are not yet delivered.
    expected: BTreeSet<u64>,
    /// The elements that a queue has delivered, which may be before their enqueue is acknowledged.
    delivered: BTreeSet<u64>,
}

#[derive(Debug)]
pub(super) struct Generator {
    spec: ModelSpec,
    keys: Vec<Key>,
    /// The keys in use.
    active: Vec<u32>,
    last_value: u64,
    /// Above the number of every request so far.
    pub(super) next_number: u32,
}

impl Generator {
    pub(super) fn new(spec: &ModelSpec) -> Self {
        Self {
            spec: spec.clone(),
            keys: vec![Key::default(); spec.keys as usize],
            active: (0..spec.keys).collect(),
            last_value: 0,
            next_number: 0,
        }
    }

    /// The first operation of an iteration.
    pub(super) fn next(&mut self, random: &mut Random) -> Call {
        let spec = &self.spec;
        let has = |function| spec.position(function).is_some();
        let function = match (spec.model, random.up_to(99)) {
            (Model::Register, 0..20) if has(Function::Cas) => Function::Cas,
            (Model::Register, 20..25) if has(Function::Delete) => Function::Delete,
            (Model::Register, 0..50) => Function::Write,
            (Model::Set { .. }, 0..80) => Function::Add,
            (Model::Register | Model::Set { .. }, _) => Function::Read,
            // A backlog builds up, so that a fault has something to lose.
            (Model::Queue { .. }, 0..53) => Function::Enqueue,
            (Model::Queue { .. }, _) => Function::Dequeue,
            (Model::Lock { .. }, _) if has(Function::Prepare) => Function::Prepare,
            (Model::Lock { .. }, _) => Function::Acquire,
            (Model::Append { .. }, _) => {
                let longest = if has(Function::Begin) || has(Function::Transaction) {
                    MAX_STEPS
                } else {
                    1
                };
                let steps = (0..=random.up_to(longest - 1)).map(|_| {
                    let function = if random.up_to(1) == 0 {
                        Function::Read
                    } else {
                        Function::Append
                    };
                    self.call(function, random)
                });
                return Call {
                    steps: steps.collect(),
                    ..Call::new(Function::Transaction, 0, 0)
                };
            }
        };
        self.call(function, random)
    }

    fn call(&mut self, function: Function, random: &mut Random) -> Call {
        let key = &mut self.active[random.up_to(u64::from(self.spec.keys) - 1) as usize];
        let grows = matches!(self.spec.model, Model::Set { .. } | Model::Append { .. });
        if grows && self.keys[*key as usize].expected.len() >= self.spec.writes_per_key as usize {
            *key = self.keys.len() as u32;
            self.keys.push(Key::default());
        }
        self.last_value += u64::from(!matches!(
            function,
            Function::Read | Function::Dequeue | Function::Delete
        ));
        let value = self
            .spec
            .values
            .map_or(self.last_value, |values| 1 + random.up_to(u64::from(values) - 1));
        match (function, self.keys[*key as usize].latest) {
            (Function::Cas, None) => Call::new(Function::Write, *key, value),
            // One in four expects a value that the register is unlikely to hold, so that comparisons fail without contention too.
            (Function::Cas, Some(latest)) => Call {
                expected: latest.saturating_sub((random.up_to(3) == 0).into()),
                ..Call::new(function, *key, value)
            },
            _ => Call::new(function, *key, value),
        }
    }

    /// Notes that request `n` has ended; it has `reads` if it took effect.
    pub(super) fn observe(&mut self, call: &Call, n: u32, reads: Option<&[Vec<u64>]>) {
        self.next_number = self.next_number.max(n + 1);
        let Some(reads) = reads else { return };
        let read = reads.iter().flatten().next().copied();
        for call in call.steps.iter().chain([call]) {
            let key = &mut self.keys[call.key as usize];
            match (call.function, read) {
                (Function::Write | Function::Cas, _) => key.latest = Some(call.value),
                (Function::Read, _) if matches!(self.spec.model, Model::Set { .. }) => {
                    key.expected.extend(reads.iter().flatten());
                }
                (Function::Read | Function::Delete, _) => key.latest = read,
                (Function::Add | Function::Append | Function::Enqueue, _) => {
                    key.expected
                        .extend((!key.delivered.remove(&call.value)).then_some(call.value));
                }
                (Function::Dequeue, Some(value)) => key
                    .delivered
                    .extend((!key.expected.remove(&value)).then_some(value)),
                _ => {}
            }
        }
    }

    /// A read of each key that has been in use.
    pub(super) fn final_reads(&self) -> Vec<Call> {
        let reads = (0..self.keys.len() as u32).filter_map(|key| match self.spec.model {
            Model::Lock { .. } => None,
            Model::Queue { .. } => Some(Call::new(Function::Dequeue, key, 0)),
            Model::Append { .. } => Some(Call {
                steps: vec![Call::new(Function::Read, key, 0)],
                ..Call::new(Function::Transaction, key, 0)
            }),
            Model::Register | Model::Set { .. } => Some(Call::new(Function::Read, key, 0)),
        });
        reads.collect()
    }

    /// How many elements of `key` are expected, and not among `found`.
    pub(super) fn missing(&self, key: u32, found: &[u64]) -> usize {
        let expected = &self.keys[key as usize].expected;
        expected.len()
            - found
                .iter()
                .filter(|value| expected.contains(value))
                .collect::<BTreeSet<_>>()
                .len()
    }
}
