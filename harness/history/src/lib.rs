//! Records a run's observations as histograms and a history in its run directory, and defines the run schema.
//!
//! ```text
//! runs/
//!   latest -> burst/20260101T101500Z-4f2a          also burst/latest
//!   burst/20260101T101500Z-4f2a/
//!     run.json experiment.toml resolved.json plan.json env.json repro.sh    phase 0, before the first request
//!     trials/0001/                                                          phase 1, as it happens
//!       history.jsonl.zst        HistoryLine: every operation, later read and stray answer, without tasks
//!       certificates.jsonl.zst   CertificateLine: the tasks of every answer, with certificates
//!       faults.jsonl events.jsonl series.jsonl keys.json   and simulation.json of a simulated trial,
//!                                                          hpa.jsonl of a trial with live autoscalers,
//!                                                          workload.jsonl of a trial of a workload on Kubernetes
//!       contract.json            of a service: what its checkers have to examine, and may assume
//!       latency.hdr lag.hdr      HdrHistogram interval logs, made from the history
//!       plan.json                what this trial was to send, from trial 2 on: each is drawn from its own seed
//!     data-0001/PROGRAM/                                                    the programs' data, unless the trial passed
//!     check.json results.json summary.txt report.html BLAKE3SUMS            phase 2, after analysis
//! ```
//!
//! Documents are written to a temporary file, synced and renamed; the two large files are independent zstd frames of at most a
//! second, so that a crash leaves a readable prefix. Every writer masks registered secrets, and creates files that only their
//! owner can read.

mod analysis;
mod append;
mod comparison;
mod contract;
mod data;
mod durable;
mod environment;
mod error;
mod evidence;
mod failures;
mod frame;
mod gaps;
mod history;
mod interval;
mod lines;
mod metric;
mod name;
mod op;
mod platform;
mod read_back;
mod reader;
mod record;
mod row;
mod run;
mod scaling;
mod seal;
mod standing;
mod summary;
mod trial;
mod window;
mod workload;

pub use analysis::{Analysis, Distribution};
pub use comparison::{
    ArmRecord, COMPARISONS, ComparisonReader, ComparisonRecord, ComparisonStart, ComparisonWriter,
    PlayedTrial, comparison_directory, write_documents,
};
pub use contract::{Contract, InitialState, LoadContract, ReadBackContract};
pub use data::{DataAccess, keep_data, remove_data};
pub use environment::{Build, Environment, load_average};
pub use error::{HistoryError, Result};
pub use evidence::{CheckResult, Doubt, Step, Validity};
pub use failures::FailureCount;
pub use frame::{FRAME_AGE, FRAME_BYTES, FRAME_LIMIT, Frame, FrameDecoder, FrameReader, FrameWriter, Tail};
pub use history::{HistoryReader, fold_frames, parse_line, split_lines};
pub use lines::{LineWriter, read_lines};
pub use metric::{DurationOf, Form, Function, Metric, OTHER_METRICS, Subject};
pub use op::{Cause, Completion, Observed, Op, Outcome, RegisterOp, RequestRecord, Timing, Transcript};
pub use platform::{
    CertificateLine, HPA_SETTLES, HpaFact, HpaLine, LayerTimes, Operation, Read, ScaleUp, Sight, Stage,
    Stray, TrialKeys, elasticity, scale_ups,
};
pub use read_back::{Found, ReadBack};
pub use reader::{RunReader, TrialReader};
pub use record::{Effect, Fate, FaultRecord, HistoryLine, SCHEMA_VERSION, Sample};
pub use run::{Document, RunRecord, RunStart, RunStatus, RunWriter};
pub use scaling::Scaling;
pub use seal::{seal, told_changed, verify_seal};
pub use standing::{Draw, InvalidReason, TrialValidity, independent, is_decided};
pub use summary::{Counts, FaultTimes, Quantiles, Second, Summary, WindowSummary};
pub use tally_secrets::mask;
pub use trial::{TrialSize, TrialWriter};
pub use window::Window;
pub use workload::{
    HpaCondition, PROGRAM, PodState, WorkloadFact, WorkloadLine, WorkloadRise, WorkloadStage,
    WorkloadSummary, write_workload,
};

/// For `skip_serializing_if`: a field with its default value is not stored.
pub fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}
