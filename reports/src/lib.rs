//! Reports on a run and on a comparison of runs.
//!
//! `sections` writes each section once, into a [`Document`]; the files in `format` render it. A report is a pure function of the
//! stored results, so a run directory can be rendered again at any time. A plug-in adds sections through [`Sections`].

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
