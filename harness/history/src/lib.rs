//! The run directory, the history of operations in it, and the metrics computed from that. A trial writes these files;
//! checkers and reports read them. The terms of `tally-core` apply.
//!
//! # Terms
//!
//! - The *history* is the record of every request of a trial, with its times and its *outcome*: ok, fail or unknown.
//! - A request is *due* when the schedule says to send it. Its *lag* is the time from then until it was sent.
//! - A *read-back* is a later read of a write. It is a *miss* if it finds the write absent, changed or duplicated.
//! - The *contract* says what checkers have to examine and may assume; the *promises*, what the service is held to.
//! - A *window* is a part of a trial. It has the requests that were due in it, whenever they were sent or answered.
//! - A *row* is the compact form of a request. Its *class* is its endpoint, node, status and cause of failure.
//! - A request's *arrival* is when its successful response is complete.
//! - A fault's *impact window* has the due times of the requests that it can have harmed.
//! - *Coverage* counts the situations in which a violation would have shown. A *doubt* says why a checker cannot tell.
//! - A program's *journal* has its starts and exits, and a thinned copy of its log, all with times.
//! - A *pair* is one trial of each arm of a comparison, all with the same seed.
//! - A *rise* is one increase in load together with the scale-up that followed it. Its *stages* are the moments on the
//!   way, such as the decision to scale and the first new pod becoming ready.
//!
//! ## Outages
//!
//! - Each *group* of requests is judged on its own: a load, one step, or its requests to one node. A *slot* counts those
//!   that were sent at about the same time. Its *baseline* is its requests before the first fault.
//! - An *outage* is a time in which more requests of a group failed than its *error budget* explains. Its *suspects*
//!   are the faults that may have caused it, and its *deadline* is when it has to be over.
//! - A *period* lasts from the start of one fault to that of the next. A fault is *cleared* once it is no suspect.
//! - A *lull* is a time of successes within an outage, and a *streak* the time for which a service has worked since one.
//! - A *stall* is a time in which a request of a group waited, and none succeeded.
//! - The *overtime* is the time for which a load goes on after its planned end, while an outage is undecided.
//!
//! # Example
//!
//! For the experiment `burst`, `RunWriter::create` makes the directory below, and `RunWriter::trial` returns the
//! `TrialWriter` that appends each `RequestRecord` to the history. Later, `RunReader::trials` gives a `TrialReader`.
//! `Analysis::read` turns its requests into rows, from which `Analysis::summary` computes counts and latencies. To find
//! the outages, pass each `Line` of `read_history` to `Timeline::add`, and then call `Timeline::outages`.
//!
//! ```text
//! runs/
//!   latest -> burst/20260101T101500Z-4f2a          also burst/latest
//!   burst/20260101T101500Z-4f2a/
//!     run.json experiment.toml resolved.json plan.json env.json repro.sh    phase 0, before the first request
//!     trials/0001/                                                          phase 1, as it happens
//!       history.jsonl.zst             every operation and read-back; see `read_history`
//!       faults.jsonl series.jsonl     the fault log and samples; beside them, the files of plug-ins
//!       roles.jsonl workload.jsonl    of a cluster: which nodes had which role; of a Kubernetes workload: its events
//!       usage.jsonl                   of programs: their memory and CPU time
//!       contract.json                 of a service: its contract
//!       rehearsal.json                with a read-back: what its checks were seen to detect
//!       promises.json                 the deadline for recovery and the error budgets
//!       latency.hdr lag.hdr           HdrHistogram interval logs, made from the history
//!       plan.json                     what this trial was to send, from trial 2 on: each is drawn from its own seed
//!     data-0001/PROGRAM/                                                    programs' data, unless the trial passed
//!     check.json results.json summary.txt report.html BLAKE3SUMS            phase 2, after analysis
//! ```
//!
//! Documents are written to a temporary file, synced and renamed; the history consists of independent zstd frames of at
//! most a second, so that a crash leaves a readable prefix. Every writer masks registered secrets, and creates files
//! that only their owner can read.

mod aftermath;
mod analysis;
mod append;
mod bounds;
mod carriers;
mod cluster;
mod comparison;
mod contract;
mod coverage;
mod data;
mod delivery;
mod durable;
mod environment;
mod error;
mod evidence;
mod extra;
mod extra_request;
mod failures;
mod fault_text;
mod frame;
mod health;
mod history;
mod host;
mod iteration;
pub mod journal;
mod lines;
mod metric;
mod model;
mod name;
mod op;
mod outage;
mod plugin;
mod promises;
mod read_back;
mod reader;
mod record;
mod recorded_kind;
mod rehearsal;
mod row;
mod run;
mod scaling;
mod scrape;
mod seal;
mod selection;
mod spill;
mod status;
mod summary;
mod time;
mod trial;
mod usage;
mod utilization;
mod validity;
mod visibility;
mod window;
pub mod window_name;
mod workload;

pub use aftermath::{
    Aftermath, CrashTrace, DEAD_NODES, FileLoss, INTERFERENCE, MISSED_DATA_EXTENSION, NO_VOLUME_EXTENSION,
    Shutdown,
};
pub use analysis::{Analysis, BadWait, Distribution, Observations, Part};
pub use bounds::{Bounds, rank_below_percentile};
pub use carriers::{CARRIERS, Carriers};
pub use cluster::{CLIENTS, ClusterSummary, Failover, FaultScope, Link, RoleObservation, RolePeriod, Victim};
pub use comparison::{
    ArmRecord, ArmTrial, ComparisonReader, ComparisonRecord, ComparisonStart, ComparisonWriter,
    comparison_directory, write_documents,
};
pub use contract::{CheckContract, Contract, Listening, LoadContract, ReadBackContract, Tolerance};
pub use coverage::Coverage;
pub use data::{DataAccess, keep_data, remove_data};
pub use delivery::{DELIVERY_SAMPLE, Deliveries, SentMessage, Socket};
pub use durable::read_json;
pub use environment::{Build, Environment, load_average};
pub use error::{HistoryError, Result};
pub use evidence::{CheckResult, Doubt, Loss, Step, Validity};
pub use extra::Extra;
pub use extra_request::{ExtraRequest, Purpose};
pub use failures::FailureCount;
pub use fault_text::RecordedLink;
pub use frame::{
    FRAME_AGE, FRAME_BYTES, FRAME_LIMIT, Frame, FrameDecoder, FrameReader, FrameWriter, Tail, fold_frames,
    parse_line, split_lines,
};
pub use health::{JudgedOutage, LONGEST_PROOF_TIME, OutageSign, PROOF_TIME, SETTLING_TIME, Timeline};
pub use history::{Line, read_history};
pub use host::HostLoad;
pub use iteration::{Ending, Iteration};
pub use lines::{LineWriter, read_lines};
pub use metric::{
    Custom, DurationOf, Form, Function, Gate, Known, Metric, MetricDef, Source, Subject, other_names,
};
pub use model::{FINAL_READS, ModelContract, ModelInput, ModelOutput, ModelStep, doubtful_replies};
pub use name::{COMPARISONS, utc_time};
pub use op::{
    Cause, Completion, Messages, OWN_LIMIT, Observed, Op, Outcome, REDIRECTED, RegisterOp, RequestRecord,
    STREAM_SAMPLES, Timing, Transcript, group_sample,
};
pub use outage::{Lapse, Outage};
pub use plugin::{Measurements, Plugin, PluginLine};
pub use promises::{DEFAULT_ERROR_BUDGET, LoadPromises, Promises, exceeds_default_budget};
pub use read_back::{Found, ReadBack};
pub use reader::{HUNTS, RunReader};
pub use record::{Effect, FaultRecord, SCHEMA_VERSION, Sample, is_retired};
pub use recorded_kind::RecordedKind;
pub use rehearsal::{Change, REHEARSAL, Rehearsal, RehearsedRequest};
pub use row::{End, Row};
pub use run::{Document, RunRecord, RunStart, RunStatus, RunWriter};
pub use scaling::{Reaction, Scaling, reversals};
pub use scrape::{SCRAPES, Scrape};
pub use seal::{describe_changes, seal, verify_seal};
pub use selection::Selection;
pub use spill::Spill;
pub use status::{Code, Meaning, Status, StatusName};
pub use summary::{
    Breakdown, CheckCounts, Counts, CustomSummary, FaultTimes, Group, Quantiles, ScrapedSeries, Second,
    Summary, UserSummary, WindowSummary, histogram, histogram_of,
};
pub use tally_secrets::mask;
pub use time::TrialTime;
pub use trial::{TrialReader, TrialWriter};
pub use usage::{ContainerLimits, ProgramUsage, ThreadUsage, UsageSample};
pub use utilization::Utilization;
pub use validity::{Draw, InvalidReason, LOST_AGENTS, TrialValidity, has_enough_samples, independent};
pub use visibility::{SampledWrite, VISIBILITY, samples_for_upper_bound};
pub use window::Window;
pub use workload::{
    HpaCondition, PROGRAM, PodState, WorkloadFact, WorkloadLine, WorkloadRise, WorkloadStage,
    WorkloadSummary, write_workload,
};

/// For `skip_serializing_if`: a field with its default value is not stored.
pub fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}
