//! The platform in Tally's history: its lines and files, its metrics, and its checker.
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
