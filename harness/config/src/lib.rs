//! Experiment file to timeline of requests and faults, each with its due time.
//!
//! `parse` reads a file and reports every problem at once, with its place and remedy. `Plan::expand` decides what a run
//! does and when. Both are pure: the same text gives the same plan everywhere.

mod code;
mod diagnose;
mod expand;
mod expectation;
mod experiment;
mod explain;
mod fault;
mod forecast;
mod grpc;
mod key;
mod plan;
mod read;
mod runtime;
mod schema;
mod section;
mod service;
mod share;
mod shots;
mod templates;
mod units;
mod validate;
mod vocabulary;
mod window;
mod workload;

pub use code::{CODES, code_help};
pub use diagnose::did_you_mean;
pub use expectation::{Comparison, Condition, MetricRef, Sample, Term, Unit, Verdict, parse_condition};
pub use experiment::{Compare, CompareOrder, Expectation, Experiment, Load, Phases, Safety, When};
pub use explain::explain;
pub use fault::{
    Clock, Command, Disk, Fault, FaultKind, LOAD, Lie, MACHINE, Neighbour, Network, NetworkFailure, Pick,
    Way, fault_kinds, role_name,
};
pub use grpc::Proto;
pub use plan::{
    ClosedLoad, MAX_CLOSED, MAX_CLOSED_SERVICE, MAX_SHOTS, Phase, Plan, PlannedFault, PlannedLoad,
    PlannedRequest,
};
pub use read::{MAX_FILE_BYTES, parse, parse_live, parse_with};
pub use runtime::{Managed, Runtime};
pub use schema::schema;
pub use section::Word;
pub use service::{
    COPIES, Connection, Data, Program, ReadBack, Register, RequestSpec, RowOrder, Service, ServiceCheck, Url,
};
pub use share::Share;
pub use shots::{Shot, Shots};
pub use tally_history::{Function, Metric};
pub use templates::templates;
pub use units::duration as parse_duration;
pub use vocabulary::{Meaning, meanings, vocabulary};
pub use window::Window;
pub use workload::{Workload, WorkloadKind, WorkloadName};

/// All metrics, in the order of the manual.
pub fn metrics() -> Vec<Metric> {
    Metric::all(tally_platform_history::metric::ALL)
}
