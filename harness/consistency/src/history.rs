//! The operations of one model, decoded from Jepsen's functions and values.

use rustc_hash::FxHashMap;
use serde_json::Value;

use crate::AnyModel;
use crate::function::Function;
use crate::symbol::{Symbol, Symbols};

/// How an operation ended.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Outcome {
    /// It took effect.
    #[default]
    Ok,
    /// It did not take effect.
    Fail,
    /// A compare-and-set did not take effect, because the register held another value.
    Mismatch,
    /// It may take effect at any time after its start.
    Unknown,
}

/// Why an [`Entry`] is no operation of a model.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum EntryError {
    /// It names no function.
    #[error("the operation has no `f`")]
    NoFunction,
    /// It names one that the model lacks.
    #[error("the model `{model}` has no function `{function:.40}`")]
    UnknownFunction {
        /// The model's name.
        model: &'static str,
        /// As the entry has it.
        function: String,
    },
    /// How its value differs from the form that its function takes.
    #[error("{0}")]
    Value(String),
}

impl From<&str> for EntryError {
    fn from(why: &str) -> Self {
        Self::Value(why.to_owned())
    }
}

/// An operation in Jepsen's terms.
#[derive(Clone, Debug, Default)]
pub struct Entry<'a> {
    /// Its number in explanations.
    pub id: u64,
    /// Its client, if known. A lock is released by the client that acquired it.
    pub client: Option<u64>,
    /// When it was invoked.
    pub start: i64,
    /// When it completed. It precedes the operations that start strictly later.
    pub end: i64,
    /// How it ended.
    pub outcome: Outcome,
    /// `read`, `cas`, `txn`.
    pub function: &'a str,
    /// The key. Null if the history has only one key, and for transactions.
    pub key: Value,
    /// The value of the completion if the operation succeeded, otherwise the value of the invocation.
    pub value: Value,
    /// A read after the service had time to converge: what it misses is lost.
    pub is_final: bool,
}

impl Entry<'_> {
    /// Its value if it succeeded, and otherwise null.
    pub(crate) fn result(&self) -> &Value {
        if self.outcome == Outcome::Ok {
            &self.value
        } else {
            &Value::Null
        }
    }
}

/// One step of a transaction.
#[derive(Clone, Debug)]
pub enum MicroOp {
    /// The key, and the element to append.
    Append(Symbol, Symbol),
    /// The key, and the list that was read.
    Read(Symbol, Box<[Symbol]>),
}

/// An operation whose arguments or results are integers. Only its model knows what they mean.
#[derive(Clone, Debug)]
pub struct Numeric {
    pub(crate) function: &'static str,
    pub(crate) is_write: bool,
    pub(crate) numbers: Vec<i64>,
}

/// What an operation does.
#[derive(Clone, Debug)]
pub enum Action {
    Read(Symbol),
    /// A delete writes [`Symbol::NIL`].
    Write(Symbol),
    /// A compare-and-set: the expected value, and the new value.
    Cas(Symbol, Symbol),
    /// Appends to the text in a register.
    Concat(Symbol),
    Add(Symbol),
    ReadSet(Box<[Symbol]>),
    Enqueue(Symbol),
    Dequeue(Symbol),
    /// Dequeues until the queue is empty for good.
    Drain(Box<[Symbol]>),
    /// With its fencing token.
    Acquire(Option<u64>),
    Release,
    Transaction(Box<[MicroOp]>),
    Numeric(Box<Numeric>),
}

impl Action {
    pub(crate) fn numeric(function: &Function, numbers: Vec<i64>) -> Self {
        Self::Numeric(Box::new(Numeric {
            function: function.name,
            is_write: !function.is_read(),
            numbers,
        }))
    }
}

/// A decoded [`Entry`].
#[derive(Clone, Debug)]
pub struct Operation {
    /// See [`Entry::id`].
    pub id: u64,
    /// See [`Entry::client`].
    pub client: Option<u64>,
    /// When it was invoked.
    pub start: i64,
    /// When it completed; `i64::MAX` if its outcome is unknown.
    pub end: i64,
    /// How it ended.
    pub outcome: Outcome,
    /// See [`Entry::is_final`].
    pub is_final: bool,
    /// The service responded that the operation was not applied, as to an acquire of a lock that is taken.
    pub(crate) is_declined: bool,
    pub(crate) key: Symbol,
    pub(crate) action: Action,
}

impl Operation {
    pub(crate) fn is_ok(&self) -> bool {
        self.outcome == Outcome::Ok
    }

    pub(crate) fn micro_ops(&self) -> &[MicroOp] {
        match &self.action {
            Action::Transaction(steps) => steps,
            _ => &[],
        }
    }

    pub(crate) fn numbers(&self) -> &[i64] {
        match &self.action {
            Action::Numeric(numeric) => &numeric.numbers,
            _ => &[],
        }
    }

    /// Jepsen's name for what it does.
    pub const fn function(&self) -> &'static str {
        match self.action {
            Action::Read(_) | Action::ReadSet(_) => "read",
            Action::Write(_) => "write",
            Action::Cas(..) => "cas",
            Action::Concat(_) => "append",
            Action::Add(_) => "add",
            Action::Enqueue(_) => "enqueue",
            Action::Dequeue(_) => "dequeue",
            Action::Drain(_) => "drain",
            Action::Acquire(_) => "acquire",
            Action::Release => "release",
            Action::Transaction(_) => "txn",
            Action::Numeric(ref numeric) => numeric.function,
        }
    }

    /// Like [`Self::function`], but a write of nothing is a `delete`.
    pub const fn verb(&self) -> &'static str {
        match self.action {
            Action::Write(Symbol::NIL) => "delete",
            _ => self.function(),
        }
    }

    /// Whether it is a read or a dequeue that returned something.
    pub fn has_read_a_value(&self) -> bool {
        self.is_ok()
            && match &self.action {
                Action::Read(value) | Action::Dequeue(value) => *value != Symbol::NIL,
                Action::ReadSet(list) | Action::Drain(list) => !list.is_empty(),
                Action::Numeric(numeric) => {
                    !numeric.is_write && numeric.numbers.iter().any(|number| *number != 0)
                }
                _ => self
                    .micro_ops()
                    .iter()
                    .any(|step| matches!(step, MicroOp::Read(_, list) if !list.is_empty())),
            }
    }

    /// Whether the service confirmed a change of its state.
    pub fn is_acknowledged_write(&self) -> bool {
        self.is_ok() && self.is_write()
    }

    /// Whether it asks for a change of the service's state, other than by taking elements from a queue.
    pub fn is_write(&self) -> bool {
        match &self.action {
            Action::Read(_) | Action::ReadSet(_) | Action::Dequeue(_) | Action::Drain(_) => false,
            Action::Transaction(steps) => steps.iter().any(|step| matches!(step, MicroOp::Append(..))),
            Action::Numeric(numeric) => numeric.is_write,
            _ => true,
        }
    }
}

/// The operations on one model.
#[derive(Debug)]
pub struct History {
    pub(crate) model: AnyModel,
    pub(crate) operations: Vec<Operation>,
    pub(crate) symbols: Symbols,
    /// What each key holds at first.
    pub(crate) initial: Symbol,
}

impl History {
    /// A history without operations, in which every key starts empty.
    pub fn new(model: AnyModel) -> Self {
        Self {
            model,
            operations: Vec::new(),
            symbols: Symbols::default(),
            initial: Symbol::NIL,
        }
    }

    pub const fn model(&self) -> AnyModel {
        self.model
    }

    pub fn operations(&self) -> &[Operation] {
        &self.operations
    }

    /// Orders the operations by their start, so that explanations do not depend on the order of recording.
    pub fn sort(&mut self) {
        self.operations.sort_by_key(|op| (op.start, op.id));
    }

    /// Keeps what was known at `time`: later operations are dropped, and those in progress have an unknown outcome.
    pub fn truncate(&mut self, time: i64) {
        self.operations.retain(|op| op.start <= time);
        for op in self.operations.iter_mut().filter(|op| op.end > time) {
            (op.outcome, op.end) = (Outcome::Unknown, i64::MAX);
        }
    }

    /// Clears `is_final` on all operations but the last successful read of each key. `explicit` has the sorted indices
    /// of the operations whose flag the file states, which are left alone.
    pub(crate) fn keep_last_final(&mut self, explicit: &[usize]) {
        for indices in self.by_key() {
            let ops = &mut self.operations;
            let is_read = |index: &usize| ops[*index].is_ok() && ops[*index].function() == "read";
            let last_read = indices
                .iter()
                .copied()
                .filter(is_read)
                .max_by_key(|index| ops[*index].start);
            for index in indices {
                if Some(index) != last_read && explicit.binary_search(&index).is_err() {
                    ops[index].is_final = false;
                }
            }
        }
    }

    /// Adds an operation.
    ///
    /// # Errors
    /// If the model has no such function, or the value does not have the function's form.
    pub fn push(&mut self, entry: &Entry<'_>) -> Result<(), EntryError> {
        let action = self.model.decode(entry, &mut self.symbols)?;
        let action = action.ok_or_else(|| match entry.function {
            "" => EntryError::NoFunction,
            function => EntryError::UnknownFunction {
                model: self.model.kind().name,
                function: function.to_owned(),
            },
        })?;
        self.operations.push(Operation {
            id: entry.id,
            client: entry.client,
            start: entry.start,
            end: if entry.outcome == Outcome::Unknown {
                i64::MAX
            } else {
                entry.end
            },
            outcome: match entry.outcome {
                // Only a declined compare-and-set says something about the value. Others keep just `is_declined`.
                Outcome::Mismatch if !matches!(action, Action::Cas(..)) => Outcome::Fail,
                outcome => outcome,
            },
            is_final: entry.is_final,
            is_declined: entry.outcome == Outcome::Mismatch,
            key: self.symbols.intern(&entry.key),
            action,
        });
        Ok(())
    }

    /// The successful operations of each key, in the order of their starts.
    pub(crate) fn successes_by_key(&self) -> impl Iterator<Item = Vec<&Operation>> {
        self.by_key().into_iter().map(|indices| {
            let ops = indices.into_iter().map(|index| &self.operations[index]);
            let mut ops: Vec<_> = ops.filter(|op| op.is_ok()).collect();
            ops.sort_by_key(|op| op.start);
            ops
        })
    }

    /// The indices of each key's operations, in the order in which the keys appear.
    pub fn by_key(&self) -> Vec<Vec<usize>> {
        let mut groups: Vec<Vec<usize>> = Vec::new();
        let mut group_of_key = FxHashMap::default();
        for (index, op) in self.operations.iter().enumerate() {
            let group = *group_of_key.entry(op.key).or_insert(groups.len());
            if group == groups.len() {
                groups.push(Vec::new());
            }
            groups[group].push(index);
        }
        groups
    }

    /// What operation `index` acts on: `queue 3`, or `the queue` if there are no keys.
    pub(crate) fn subject(&self, index: usize) -> String {
        match self.operations[index].key {
            Symbol::NIL => format!("the {}", self.model.kind().name),
            key => format!("{} {}", self.model.kind().name, self.symbols.show(key)),
        }
    }

    /// `read #12`, or `T12` for a transaction.
    pub(crate) fn name(&self, index: usize) -> String {
        let op = &self.operations[index];
        match op.action {
            Action::Transaction(_) => format!("T{}", op.id),
            _ => format!("{} #{}", op.verb(), op.id),
        }
    }

    /// An operation with its arguments and result: `cas 3 to 4 (mismatch)`. The steps of a transaction are separated by `; `.
    pub fn describe(&self, op: &Operation) -> String {
        let function = op.function();
        let show = |symbol: &Symbol| self.symbols.show(*symbol);
        let step = |step: &MicroOp| match step {
            MicroOp::Append(key, value) => format!("append {} to key {}", show(value), show(key)),
            MicroOp::Read(key, list) if op.is_ok() => {
                format!("read key {}: {}", show(key), self.symbols.show_list(list))
            }
            MicroOp::Read(key, _) => format!("read key {}", show(key)),
        };
        let text = match &op.action {
            Action::Write(Symbol::NIL) => "delete".to_owned(),
            Action::Write(value) | Action::Concat(value) | Action::Add(value) | Action::Enqueue(value) => {
                format!("{function} {}", show(value))
            }
            Action::Cas(expected, new) => format!("cas {} to {}", show(expected), show(new)),
            Action::Read(value) | Action::Dequeue(value) if op.is_ok() => {
                format!("{function}: {}", show(value))
            }
            Action::ReadSet(list) | Action::Drain(list) if op.is_ok() => {
                format!("{function}: {} element(s)", list.len())
            }
            Action::Acquire(Some(token)) => format!("acquire: token {token}"),
            Action::Transaction(steps) => steps.iter().map(step).collect::<Vec<_>>().join("; "),
            Action::Numeric(numeric) => self.model.describe(numeric),
            _ => function.to_owned(),
        };
        text + match op.outcome {
            Outcome::Ok => "",
            Outcome::Fail => " (failed)",
            Outcome::Mismatch => " (mismatch)",
            Outcome::Unknown => " (outcome unknown)",
        }
    }

    /// Explains why `reader` cannot have returned `value`, given one of the operations that write it, if there is any.
    /// Returns the sentence, and the indices of the operations that it names.
    pub(crate) fn explain_unexpected_value(
        &self,
        reader: usize,
        value: Symbol,
        writer: Option<usize>,
    ) -> (String, Vec<usize>) {
        let why = match writer {
            None => "which was never written".to_owned(),
            Some(writer) if matches!(self.operations[writer].outcome, Outcome::Fail | Outcome::Mismatch) => {
                format!("although {} failed", self.name(writer))
            }
            Some(writer) => format!("before {} began", self.name(writer)),
        };
        let (name, value) = (self.name(reader), self.symbols.show(value));
        let sentence = format!("{name} found {value} in {}, {why}", self.subject(reader));
        (sentence, [reader].into_iter().chain(writer).collect())
    }
}

/// Decodes one element of a set, a queue or a list.
pub(crate) fn element(symbols: &mut Symbols, value: &Value) -> Result<Symbol, EntryError> {
    match symbols.intern(value) {
        Symbol::NIL => Err("an element must not be nil or empty".into()),
        symbol => Ok(symbol),
    }
}

/// Decodes the elements that a read returned. Null is the empty list.
pub(crate) fn list(symbols: &mut Symbols, value: &Value) -> Result<Box<[Symbol]>, EntryError> {
    match value {
        Value::Null => Ok(Box::default()),
        Value::Array(elements) => Ok(elements.iter().map(|element| symbols.intern(element)).collect()),
        _ => Err("a read must return a list of elements".into()),
    }
}

/// Decodes an integer, which may be written as a string.
pub(crate) fn integer(value: &Value) -> Option<i64> {
    value.as_i64().or_else(|| value.as_str()?.parse().ok())
}
