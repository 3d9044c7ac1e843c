//! The platform in Tally's history: its lines and files, its metrics, and its checker. `tally-platform-target` and
//! simulated trials write this record, and `tally-platform-reports` reads it. `register` adds the metrics and the
//! checker to those of the harness.
//!
//! ```text
//! trials/0001/
//!   history.jsonl.zst        HistoryLine: every request, later read, stray answer and HTTP call, without tasks
//!   certificates.jsonl.zst   CertificateLine: the tasks of every answer, with certificates
//!   events.jsonl             the platform's observations, shifted to the start of the trial
//!   keys.json                TrialKeys
//!   calls.json               Oracle, in a trial that calls functions
//!   masked-audit.json        AuditResult of the answers that contain a secret, if there are any
//!   http-functions.json      the versions of the functions, in a trial with an HTTP load
//!   hpa.jsonl                HpaLine, in a trial with live autoscalers
//!   kind.json                KindConditions, in a trial on kind
//!   simulation.json          in a simulated trial
//! ```
//!
//! # Terms
//!
//! The terms of `tally-history`, `tally-model` and `tally-roles` apply, and `tally-platform-cluster` defines live
//! autoscalers.
//!
//! - A *request* is an entry of the plan, and `n` is its number there. Its line in the history is an `Operation`.
//! - A request is *accepted* if the client saw a 202 (or 200). The platform then owes exactly one outcome.
//! - A *reread* fetches an answer by its id, because it is missing or to see that it has not changed.
//! - A *stray* is an answer under an id that no request of the trial is known to have.
//! - The *oracle* gives the correct answer to an expression: from the reference evaluator or, if the expression calls
//!   functions, from a table that was computed before the load.
//! - The *audit* checks that an answer's certificates are valid, that its tasks belong to the expression, and that
//!   together they give the answer.
//! - An *episode* is one busy period of a layer: from its *onset*, the task that made the empty layer busy, until the
//!   layer is empty again.
//! - A *scale-up* is an episode in which the policy asked for more sets, and an *overload* one in which the depth rose
//!   above the threshold.
//!
//! # Example
//!
//! A trial sends `(1+2)*4`, and the answer 12 arrives with two certified tasks. `PlatformWriter::operation` writes the
//! request to the history and moves the tasks to the certificates. Later, `PlatformChecker` reads the line and compares
//! its outcome with `Oracle::evaluate`. It would report 13 as *wrong*, and an accepted request without an outcome as
//! *lost*; `checker.rs` defines every finding. If the answer is in the audit's sample, its two certificates are
//! verified with the `TrialKeys`, and its tasks are compared with those of `Oracle::trace`.

mod audit_result;
mod checker;
pub mod elasticity;
mod events;
mod fault;
mod files;
mod hpa;
mod http_call;
mod masking;
mod measurements;
pub mod metric;
mod oracle;
mod reaction;
mod record;
pub mod reference;
mod scaling;
mod secret;
mod tasks;

pub use audit_result::AuditResult;
pub use checker::{Audit, HttpAuditor, PENDING_STATUS};
pub use events::observed_at;
pub use fault::PlatformFault;
pub use files::{KindConditions, PlatformReader, PlatformWriter};
pub use hpa::{HPA_SETTLE_TIME, HpaFact, HpaLine};
pub use http_call::{CertificateCheck, Comparison, Found, HttpCall, Obstacle};
pub use masking::AnswerMasker;
pub use measurements::{PlatformHistory, layers, view_changes};
pub use oracle::Oracle;
pub use reaction::{ScaleUp, Stage, scale_ups};
pub use record::{
    CertificateLine, HistoryLine, LayerSample, Operation, Read, RequestOutcome, Sight, Stray, TrialKeys,
};
pub use reference::{Reference, ReferenceTask};
pub use scaling::{PlatformScaling, scale_ups_of};
pub use tasks::{LayerTimes, longest_chain};

use tally_checkers::Registry;

/// The stored target name of a run on a kind cluster.
pub const KIND_TARGET: &str = "kind";

/// Adds the platform's plug-in and checker to `registry`.
pub fn register(registry: &mut Registry) {
    registry.add_plugin(&PlatformHistory);
    registry.add_checker(checker::PlatformChecker::open);
}

/// The harness's checkers together with the platform's.
pub fn registry() -> Registry {
    let mut registry = Registry::default();
    register(&mut registry);
    registry
}
