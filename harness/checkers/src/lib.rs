//! Checks a history against what the service promises. Equal inputs give equal reports, byte for byte, unless a search
//! runs out of time. `tally-runner` turns the report into a verdict. The terms of `tally-core` and `tally-history`
//! apply.
//!
//! # Terms
//!
//! - A *checker* tests one promise. Its result is *valid*, *violated* or *cannot tell*.
//! - A *finding* counts one kind of problem, and keeps its first examples.
//! - A trial is *unsafe* if data was lost or corrupted, and *broken* if another promise was violated. Otherwise it is
//!   *incomplete* if a checker cannot tell, or else *clean*.
//! - A *gap* is a defect of the record itself, such as a torn tail or missing lines. Gaps are Tally's fault, and make a
//!   trial incomplete.
//! - A write is *interrupted* if its outcome is unknown, and *late* if a read-back missed it and a later one found it.
//! - A *negative control* is the read-back of an item that was never written.
//! - A socket is *subscribed* from its first live message. It is *served* at a time if the server answered on it then,
//!   and again after the *patience* (at least `within`), with no fault in between.
//! - A message is *accepted* once the service has acknowledged it, a listener has it, or its sender's socket was served
//!   after its pong.
//!
//! # Checkers
//!
//! | checker | promise | findings |
//! |---|---|---|
//! | responses | responses pass their checks | *unmet* (broken) |
//! | availability | the service serves again after its faults | *outage* (broken) |
//! | durability | acknowledged writes are found later | *lost*, *wrong*, *duplicated* (unsafe); *late* (clean) |
//! | atomicity | interrupted writes are complete or absent | *wrong*, *duplicated* (unsafe) |
//! | delivery | listeners get the messages that they are owed | *lost*, *duplicated* (unsafe); *reordered* (broken) |
//! | one per load with a `model` | see `tally-consistency` | *lost*, *duplicated*, *wrong*, *conflicting* (unsafe) |
//!
//! Under read-your-writes, a late write is *non-monotonic* (broken). `iterations` and `shards` keep a trial from
//! passing if it did not test what it was meant to, and `accesses` if Tally no longer checks what it recorded.
//!
//! A checker is one file and one line in [`Registry::default`], or a call of [`Registry::add_checker`] from another
//! crate. It reports violations under one of the common names of [`CheckReport`], or as an [`Anomaly`] with a name of
//! its own.
//!
//! # Example
//!
//! A service acknowledges a write, is killed, and no longer has the write when it is read back. `Registry::check`
//! creates every [`Checker`] and passes each line of the history to `Checker::observe`, where the durability checker
//! joins the write with its read-backs. In `Checker::finish`, it gets the request and the responses as evidence from
//! `Trial::fetch`, and adds them to the `Finding` in `CheckReport::lost`. `CheckReport::judge` then returns
//! `Safety::Unsafe`.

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
mod model_time;
mod registry;
mod report;
mod responses;
mod restarts;
mod shards;

#[cfg(test)]
mod tests;

pub use availability::AVAILABILITY;
pub use checker::{AuditLimit, Checker, DEFAULT_AUDIT, OpLines, Options, Trial, quoted, step};
pub use durability::REPLACED_WRITES;
pub use export::{Exported, exports};
pub use finding::{EXAMPLES, Example, Finding};
pub use model::{check_history, model_example, model_result};
pub use registry::{NewChecker, Registry, new_checker};
pub use report::{Anomaly, CheckReport, Gaps, Safety};
