//! Checks a history against what the service promises. Equal inputs give equal reports, byte for byte, unless a search runs
//! out of time.
//!
//! Each promise has a [`Checker`], whose result is valid, violated or cannot tell:
//!
//! | checker | promise | findings |
//! |---|---|---|
//! | responses | responses pass their checks | *unmet* (broken) |
//! | availability | the service serves again after its faults | *outage* (broken) |
//! | durability | acknowledged writes are found when they are read back | *lost*, *wrong*, *duplicated* (unsafe); *late* (clean, or *non-monotonic* under read-your-writes) |
//! | delivery | listeners get the messages that they are owed | *lost*, *duplicated* (unsafe); *reordered* (broken) |
//! | register | the reads and writes of each key are linearizable | *wrong*, *conflicting* (unsafe) |
//! | one per load with a `model` | see `tally_consistency` | *lost*, *duplicated*, *wrong*, *conflicting* (unsafe) |
//!
//! A checker is one file and one line in [`Registry::default`], or a call of [`Registry::add_checker`] from another crate. It
//! reports violations under one of the common names of [`CheckReport`], or as an [`Anomaly`] with a name of its own.
//!
//! Gaps in the record itself, such as a torn tail or missing lines, are Tally's fault and make the result *incomplete*.

mod accesses;
mod atomicity;
mod availability;
mod checker;
mod delivery;
mod durability;
mod export;
mod finding;
mod iterations;
mod model;
mod registry;
mod report;
mod responses;
mod restarts;
mod shards;

pub use availability::AVAILABILITY;
pub use checker::{AuditLimit, Checker, DEFAULT_AUDIT, OpLines, Options, Trial, quoted, step};
pub use durability::REPLACED_WRITES;
pub use export::{Exported, exports};
pub use finding::{EXAMPLES, Example, Finding};
pub use model::{check_history, model_example, model_result};
pub use registry::{NewChecker, Registry, new_checker};
pub use report::{Anomaly, CheckReport, Gaps, Safety};
