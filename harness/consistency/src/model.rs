//! The interface of a consistency model.
//!
//! A [`Kind`] declares the operations and how an experiment configures them. A [`Model`] adds the guarantees that the
//! service promises, generates the operations of a load, and checks their history.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::budget::Budget;
use crate::call::Call;
use crate::exposure::Exposure;
use crate::function::Function;
use crate::generator::{Generator, Refusal, Workload};
use crate::history::EntryError;
use crate::history::{Action, Entry, History, Numeric, Operation};
use crate::report::{Class, Report};
use crate::symbol::Symbols;

/// A model with what the service promises. Its fields are stored with a run.
pub trait Model {
    /// The promise in a few words: `exactly once, FIFO`.
    fn promise(&self) -> String;

    /// Adopts the `stated` promises that apply to this model, and ignores the rest.
    fn accept(&mut self, _stated: &Promises) {}

    /// Whether its checker can find violations of this class.
    fn detects(&self, class: Class) -> bool;

    /// The generator of a load.
    ///
    /// # Errors
    /// If the load's own requests could make a correct service look broken.
    fn generator(&self, workload: &Workload) -> Result<Box<dyn Generator>, Refusal>;

    /// The value with which Jepsen would invoke `call`.
    fn argument(&self, call: &Call) -> Value {
        call.written_value()
    }

    /// What `entry` does; none if the model has no such function.
    ///
    /// # Errors
    /// If the value does not have the function's form.
    fn decode(&self, entry: &Entry<'_>, symbols: &mut Symbols) -> Result<Option<Action>, EntryError>;

    /// Jepsen's value of an operation that it has decoded into numbers.
    fn encode(&self, operation: &Numeric) -> Value {
        operation.numbers.first().copied().into()
    }

    /// Describes a numeric operation in words, such as `add 1` or `read: 7`.
    fn describe(&self, operation: &Numeric) -> String {
        match operation.numbers[..] {
            [] => operation.function.to_owned(),
            [number] => format!(
                "{}{} {number}",
                operation.function,
                if operation.is_write { "" } else { ":" }
            ),
            _ => format!("{}: {:?}", operation.function, operation.numbers),
        }
    }

    /// Adds the violations of `history` to `report`.
    fn check(&self, history: &History, budget: &Budget<'_>, report: &mut Report);

    /// Its coverage: the situations of `history` in which a violation would have shown.
    fn exposure(&self, history: &History) -> Exposure;

    /// Whether a run passes only if it shows that the service kept some state across an outage of this many
    /// nanoseconds.
    fn must_retain(&self, _outage: i64) -> bool {
        true
    }

    /// Whether the reads of a generated history show that the experiment's requests work at all.
    fn has_plausible_reads(&self, history: &History) -> bool {
        history.operations.iter().any(Operation::has_read_a_value)
    }
}

/// The declaration of a model, from which the keys of `[[load]]`, their help and `--model` follow.
#[derive(Debug)]
pub struct Kind {
    /// Its name in experiment files.
    pub name: &'static str,
    /// What it checks, in a sentence.
    pub help: &'static str,
    /// Its operations. A value that one captures from its response is available to the later ones.
    pub functions: &'static [&'static Function],
    /// The ways to configure a load, each as `(required keys, optional keys)`. A load has the last form whose first
    /// required key it sets.
    pub forms: &'static [(&'static [&'static str], &'static [&'static str])],
    /// The default of `keys`.
    pub default_keys: u32,
    /// The default of `writes_per_key`.
    pub default_writes_per_key: u32,
    /// Its operations are transactions over several keys.
    pub has_transactions: bool,
    /// A client holds a key from its `acquire` to its `release`, and there is no state to read.
    pub has_holders: bool,
    /// A run must have read each key at the end, and the checker does not notice by itself if it has not.
    pub needs_final_reads: bool,
    /// In a history file, the last read of a key counts as its final read, unless the file says otherwise.
    pub is_last_read_final: bool,
}

impl Kind {
    pub(crate) const fn new(name: &'static str, help: &'static str) -> Self {
        Self {
            name,
            help,
            functions: &[],
            forms: &[],
            default_keys: 4,
            default_writes_per_key: 16,
            has_transactions: false,
            has_holders: false,
            needs_final_reads: false,
            is_last_read_final: false,
        }
    }

    /// Its operation of this name.
    pub fn function(&self, name: &str) -> Option<&'static Function> {
        self.functions
            .iter()
            .copied()
            .find(|function| function.name == name)
    }

    /// Whether a load can have this optional key.
    pub fn has_optional_key(&self, key: &str) -> bool {
        self.forms.iter().any(|(_, optional)| optional.contains(&key))
    }
}

/// The promises that keys or flags state.
#[derive(Clone, Copy, Debug, Default)]
pub struct Promises {
    /// Every read reflects what was acknowledged before it.
    pub read_your_writes: bool,
    /// How often an element is delivered.
    pub delivery: Option<Delivery>,
    /// Elements are delivered in order.
    pub fifo: bool,
    /// An element stays until its consumer acknowledges it.
    pub redelivers: Option<bool>,
    /// Nanoseconds after which a lock may expire.
    pub lease: Option<u64>,
    /// The isolation level.
    pub isolation: Option<Isolation>,
}

/// How often a queue delivers an element.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Delivery {
    /// Nothing is lost.
    #[default]
    AtLeastOnce,
    /// Nothing is duplicated.
    AtMostOnce,
    /// Both.
    ExactlyOnce,
}

/// An isolation level. Each forbids what the ones before it forbid.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Isolation {
    /// No G0, G1a, G1b or G1c.
    ReadCommitted,
    /// No G-single, G-nonadjacent or lost update.
    SnapshotIsolation,
    /// No G2-item.
    #[default]
    Serializable,
    /// No cycle that includes real-time order.
    StrictSerializable,
}
