//! The types that all crates of the platform share: ids, operations, instants, outcomes, messages, configuration.
//!
//! The platform is Tally's built-in system under test. It evaluates arithmetic expressions, which can call users'
//! functions. This crate has its data only, no behaviour: a type belongs here when two crates exchange it and neither
//! owns it. "The report" is the design that the platform implements (docs/report-map.md).
//!
//! # Terms
//!
//! These hold in every crate of the platform.
//!
//! - A *task* is one operation of a request's expression.
//! - A *job* is what is computed and signed for a task: its id, its operation and its operands.
//! - A *worker* is a process that computes tasks.
//! - A *replica* is a process that computes its worker's tasks again, and signs the results.
//! - A *certificate* holds the signatures of enough replicas on one result that anybody can verify it.
//! - A *set* is a worker with its replicas, and these processes are its *members*. The protocol `none` has no replicas,
//!   and `direct` has no worker. The manual calls a set a replica group.
//! - A *layer* is a pool of sets that take the same kind of task and are scaled together. The manual calls it a pool.
//! - A *slot* of a member holds one task for its *service time*, the simulated duration of the task.
//! - A *synthetic* function has a service time in place of a WebAssembly module, and returns its input.
//! - An *incarnation* counts how often a member was replaced. A replacement keeps the name and has a key of its own.
//! - An *epoch* is one version of a set's membership. A set's *record* is the stored list of its members.
//! - A *role* is one service of the platform, written as a state machine without IO. Its *driver* does the IO. The
//!   *control plane* is five roles: gateway, scheduler, autoscaler, fleet and admin.
//! - The *fleet*, the report's cluster service, is the role that creates, repairs and deletes sets.
//! - An *observation* is a timestamped event that a part of the platform reports.
//!
//! # Example
//!
//! A client submits `(3+5)*2`. The gateway gives it a `RequestId` and queues a `RequestMessage`. Its first task has the
//! `TaskId` with index 0, and a `Job` with `Operation::Add` and the operands `3` and `5`. With a layer for each
//! operation, `PlatformConfig::layer_of_job` gives `Layer::Add`.
//!
//! The job goes in a `TaskMessage` to one set of that layer, say the `SetId` `add-1`. Its `SetRecord` lists the
//! `Member`s of the current `Epoch`, each with a `NodeId` such as `add-1/worker` or `add-1/replica-0`. They certify the
//! `Outcome` 8, and the second task becomes `8*2`. The `AnswerMessage` has the outcome 16 and a `CertifiedTask` for
//! each of the two.

mod accusation;
mod config;
mod fault;
pub mod function;
mod hold_reason;
pub mod http;
mod id;
mod layer;
mod machine;
mod message;
mod missed_message;
mod observation;
mod operation;
mod outcome;
mod pools;
mod port;
mod queue;
mod scaling;
mod set;
mod text;

pub use accusation::Accusation;
pub use config::{
    Dispatch, LeaderChange, Limits, PlatformConfig, Pools, Protocol, Suite, Timing, Work, WorkDistribution,
    WorkKind,
};
pub use fault::{FaultEvent, FaultType};
pub use hold_reason::HoldReason;
pub use id::{Epoch, NodeId, RequestId, SetId, TaskId};
pub use layer::{ByLayer, Layer};
pub use machine::{Deadline, Machine};
pub use message::{AnswerMessage, AnswerOutput, CallLog, CertifiedTask, Job, RequestMessage, TaskMessage};
pub use missed_message::MissedMessage;
pub use observation::{Observation, Step};
pub use operation::Operation;
pub use outcome::{Failure, Outcome};
pub use pools::ResourceRequests;
pub use port::{
    Change, Delivery, Depth, Entry, Pod, PodEvent, PodPhase, PodSpec, Precondition, Put, Receipt, Service,
    Space, Versioned,
};
pub use queue::QueueName;
pub use scaling::{Drift, Forecast, Scaling, SharedForecast, sync_phase};
pub use set::{Member, MemberRole, PublicKeys, SetRecord, SetState};
pub use tally_base::{Diagnostic, Instant, Span, nanos};
pub use tally_scaling::{Bounds, HpaMetric, HpaRules, HpaVersion, Scaler};
pub use text::ParseIdError;
