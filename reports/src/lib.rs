//! Reports on a run and on a comparison of runs. `tally-runner` decides the verdict; this crate has the stored form of
//! the results, compares runs, and renders both. The terms of `tally-core` and `tally-history` apply.
//!
//! `sections` writes each section once, into a [`Document`]; the files in `format` render it. A report is a pure
//! function of the stored results, so a run directory can be rendered again at any time. A plug-in adds sections
//! through [`Sections`].
//!
//! # Terms
//!
//! - A *claim* is a statement about a trial, such as "this expectation holds" or "this fault took effect". It held, was
//!   violated, or is unknown. The worst claim decides the verdict of the run.
//! - An *incident* is an outage, a loss of writes or another failure, together with what happened around it.
//! - An *arm* is one of the configurations that are compared, such as the old or the new version of a service. It has
//!   one or more runs. The first arm is the *baseline*.
//! - A trial's *plan* is its schedule of requests, identified by a fingerprint.
//! - A *pair* has one trial of each arm, all with the same seed and plan.
//! - A *gate* is a limit on the difference from the baseline, such as `p99 > +10%`. It decides the exit code.
//! - A *family* is the set of an arm's metrics whose intervals are widened to hold 95 % jointly, so that more metrics
//!   do not cause more false alarms.
//!
//! # Example
//!
//! The `results.json` of a run is a `RunReport`, with a `TrialReport` for each trial. `html` passes it to
//! `sections::run`, which writes paragraphs, tables and charts into a `Document`, and `to_html` renders that as one
//! page. `text` and `markdown` render a `Document` too.
//!
//! To compare two versions of a service, load each stored run with `ComparedRun::read`, and put the runs of each
//! version into an `Arm`. `Comparison::of` returns `NotComparable` if, for example, their faults differ. Otherwise it
//! computes each metric per trial, and estimates the `Difference` from the baseline with an interval.
//! `Comparison::apply_gates` judges the gates, and `comparison_html` renders the result.

mod arm;
mod capacity;
pub mod chart;
mod checked_history;
mod claim;
mod compare;
mod comparison;
mod document;
mod error;
mod format;
mod incident;
mod metric;
mod phrase;
mod plugin;
mod rate_run;
mod recovery;
mod run_report;
mod sections;
mod service;
mod statistics;
mod table;
pub mod unit;
mod verdict;
mod warning;

pub use arm::{Arm, ArmTrials, ComparedRun, ComparedTrial};
pub use capacity::{Bottleneck, Capacity, Resource};
pub use checked_history::CheckedHistory;
pub use claim::{Claim, ClaimState, ClaimSubject, Reason};
pub use compare::{
    NotComparable, check_comparable, safety_sentence, title, title_lists_labels, valid_trials,
};
pub use comparison::{
    ArmResult, Comparison, ComparisonVerdict, Differing, ExpectationOutcome, ExpectationResults, GateResult,
    Pairing, TrialLine,
};
pub use document::{Detail, Document};
pub use error::Error;
pub use format::html::{MAX_PAGE_BYTES, comparison_html, html, to_html, to_svg};
pub use format::junit::{JunitFound, JunitSuite, junit};
pub use format::markdown::{comparison_markdown, markdown, to_markdown};
pub use format::text::{comparison_text, grid, screen, text, to_text};
pub use format::{FORMATS, Format, MeasuredRun, Options};
pub use incident::{Event, EventKind, Incident, IncidentKind, without_log_lines};
pub use metric::{ComparedMetric, Difference, Estimate, MetricResult, Significance, Unit};
pub use phrase::describe_fault;
pub use plugin::{Plugins, Sections, Slot, Subject};
pub use rate_run::RateRun;
pub use recovery::{FaultRecovery, RecoveryComparison, SystemResult};
pub use run_report::{
    AgentFacts, Attachment, Correctness, ExpectationLine, ExpectedLatency, GeneratorFacts, Memory, RunReport,
    TrialReport, Violation,
};
pub use service::{checker_lines, violation_row};
pub use statistics::{Interval, median, median_interval};
pub use table::{Layout, Table, Text, Tone, named_row, sanitize};
pub use warning::{Warning, WarningCode};
