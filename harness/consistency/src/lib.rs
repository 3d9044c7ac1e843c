//! Consistency models: their operations, generators, checkers and coverage. No IO and no clock. `tally-load` sends the
//! operations, and `tally-checkers` brings their record back here. The terms of `tally-core` apply.
//!
//! # Terms
//!
//! - A *model* is a data type that the service must behave like, such as a register, a queue or a lock, together with
//!   the guarantees that the service promises.
//! - A *key* names one instance of that type. A *function* is a kind of operation, such as `read` or `add`.
//! - A *generator* chooses the operations of a load. A *call* is one that it has chosen, with its arguments.
//! - The *opening* is the first operations of a load. It aims at each *goal*: an outcome that the checker needs to see,
//!   such as a rejected compare-and-set.
//! - A *history* has the operations of one model, each with its start, its end and its outcome.
//! - A *final read* comes after the service had time to converge, so what it misses is lost.
//! - An *anomaly* is a kind of violation, such as a lost element or a lock with two holders.
//! - The *exposure* of a history is its coverage: the situations in which a violation would have shown.
//!
//! Of single models and formats:
//!
//! - A *mismatch* is a compare-and-set that failed because the register held another value.
//! - A *drain* empties a queue at the end.
//! - A *fencing token* is a number that the service returns with each grant of a lock.
//! - In Jepsen's histories, a *process* is a client, or the *nemesis*, which injects faults.
//!
//! # Example
//!
//! For a load with `model = "set"`, `AnyModel::named` finds the model, and `Model::generator` makes its `Generator`.
//! `Generator::next` returns a `Call` that adds 7 to a key, and `Generator::observe` learns that the service
//! acknowledged it. After the load, `Generator::final_reads` asks for a read of each key.
//!
//! Each operation then becomes an [`Entry`] of a [`History`]; you can also [read one of Jepsen's](jepsen::read). If the
//! final read lacks 7, [`check`] returns a `Report` with a `Violation` of the kind `Anomaly::Lost`, which cites the
//! read and the add. If nothing is violated, `exposure` counts the adds that were read back, to show what was tested.
//!
//! A new model is a file in `models/` that implements [`Model`], and a line in the list below.

mod budget;
mod call;
mod exposure;
mod function;
mod generator;
mod history;
pub mod jepsen;
mod keys;
mod model;
pub mod models;
mod report;
mod rotation;
mod symbol;
mod timeline;

pub use budget::{Budget, DEFAULT_MEMORY, DEFAULT_TIME};
pub use call::{Call, Ended, Reply};
pub use exposure::{Exposure, Situation};
pub use function::{Function, Returns};
pub use generator::{Draw, Generator, Moment, Offered, Refusal, Workload};
pub use history::{Entry, EntryError, History, Operation, Outcome};
pub use model::{Delivery, Isolation, Kind, Model, Promises};
pub use report::{Anomaly, Class, Dependency, Report, Undecided, Violation};
pub use timeline::{Timeline, Window};

/// Defines `AnyModel` and `KINDS` from a list of `module::Type`.
macro_rules! registry {
    ($($module:ident::$name:ident,)+) => {
        /// One of the models, with what the service promises. It dereferences to its [`Model`].
        #[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
        #[serde(tag = "name", rename_all = "lowercase")]
        pub enum AnyModel { $(#[doc = stringify!($name)] $name(models::$module::$name),)+ }

        /// All models, in the order of the manual.
        pub const KINDS: &[&Kind] = &[$(models::$module::KIND),+];

        impl AnyModel {
            /// The model of this name, with its default promises.
            pub fn named(name: &str) -> Option<Self> {
                [$(Self::$name(models::$module::$name::default())),+].into_iter().find(|model| model.kind().name == name)
            }

            /// The declaration of the model: its name, operations and defaults.
            pub const fn kind(self) -> &'static Kind {
                match self { $(Self::$name(_) => models::$module::KIND,)+ }
            }

            /// The same model with the promises that are `stated`; the others stay.
            #[must_use]
            pub fn with(mut self, stated: &Promises) -> Self {
                match &mut self { $(Self::$name(model) => model.accept(stated),)+ }
                self
            }
        }

        impl std::ops::Deref for AnyModel {
            type Target = dyn Model;

            fn deref(&self) -> &Self::Target {
                match self { $(Self::$name(model) => model,)+ }
            }
        }
    };
}

registry! {
    register::Register,
    set::Set,
    queue::Queue,
    lock::Lock,
    append::Append,
    bank::Bank,
    counter::Counter,
}

/// The name and the promise: `queue (exactly once, FIFO)`.
impl std::fmt::Display for AnyModel {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} ({})", self.kind().name, self.promise())
    }
}

/// The placeholders of all operations.
pub fn variables() -> &'static [&'static str] {
    static ALL: std::sync::LazyLock<Vec<&str>> = std::sync::LazyLock::new(|| {
        let functions = KINDS.iter().flat_map(|kind| kind.functions);
        let names = functions.flat_map(|function| function.placeholders());
        let mut seen = std::collections::BTreeSet::new();
        names.filter(|name| seen.insert(*name)).collect()
    });
    &ALL
}

/// Checks `history` against its model.
pub fn check(history: &History, budget: &Budget<'_>) -> Report {
    let mut report = Report::default();
    let examined = history.operations.iter().filter(|op| op.outcome != Outcome::Fail);
    report.examined = examined.count() as u64;
    history.model.check(history, budget, &mut report);
    report
}

/// What `history` has put to the test. The counts assume that it has no violation.
pub fn exposure(history: &History) -> Exposure {
    let mut found = history.model.exposure(history);
    // An empty interval does not show that the service kept anything.
    found.retained.retain(|(from, until)| from < until);
    found
}

impl History {
    /// Notes that a consumer which never responded may still hold an element, so that the service cannot deliver it again.
    pub fn allow_held_elements(&mut self) {
        self.model = self.model.with(&Promises {
            redelivers: Some(false),
            ..Promises::default()
        });
    }
}
