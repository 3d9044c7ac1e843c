//! Turns an experiment file (TOML) into a plan: a timeline of requests and faults, each with its due time.
//!
//! `parse` reads a file and reports every problem at once, with its place and remedy. `Plan::expand` decides what a run
//! does and when. Both are pure: the same text gives the same plan everywhere. The crates above this one carry the plan
//! out.
//!
//! # Terms
//!
//! The terms of `tally-core`, `tally-history` and `tally-request` apply, and `tally-reports` defines arm, baseline and
//! gate.
//!
//! - An *experiment* is everything that a file says, parsed and validated.
//! - A *service* is a user's own target, which `[target]` describes. A *plug-in* supplies a built-in system to test in
//!   its place.
//! - The *format* lists what a build of Tally understands: its kinds of fault, its protocols and its plug-in.
//! - A *family* is one Rust type that implements one or more kinds of fault, with one parser and one set of keys.
//! - A *scenario* says what the users of a load do, in *steps* of one request each. Its *setup* and *teardown* come before
//!   and after the load; each user runs its *login* and then repeats its *iteration*.
//! - An *override* is a key and a value, as given to `--set`, that changes the file before it is validated.
//! - An *expectation* is a condition on the metrics of a trial, such as `p99(latency) < 300ms`.
//!
//! # Example
//!
//! ```toml
//! version = 1
//! name = "orders"
//! phases = { warmup = "1s", measure = "10s", drain = "10s" }
//!
//! [target]
//! url = "http://localhost:8080"
//!
//! [[load]]
//! name = "list"
//! pattern = "constant"
//! rate = "20/s"
//! request = "GET /orders"
//! ```
//!
//! `parse` takes this text and a `Format`, and makes a tree in which every value is a `Node` that knows its place. Each
//! table is read into a struct that `keys!` declares, and then the values are checked against each other. The result is
//! an `Experiment` with a `Service` and one `Load`. Had the file said `rtae`, the result would be a list of
//! diagnostics, with one that points at this word.
//!
//! `Plan::expand` then gives a `Plan` whose `Schedule` has 220 requests, 20 for each second of warm-up and measurement.
//! They are numbered in the order in which they are due, and `Plan::fingerprint` is a hash of that load.

mod code;
mod compare;
mod compose;
mod diagnose;
mod document;
mod error_limits;
mod expand;
mod expect;
mod expectation;
mod experiment;
mod explain;
mod extension;
mod fault;
mod fault_family;
mod fault_target;
mod footprint;
mod format;
mod gate;
mod invalid;
mod iterations;
mod keys;
mod load;
mod overrides;
mod plan;
mod promises;
mod read;
mod schedule;
mod schema;
mod scheme;
mod service;
mod share;
mod targets;
mod think;
mod units;
mod validate;
mod vocabulary;
mod window;

pub use code::TOO_FEW_REQUESTS;
pub use compare::{Compare, CompareOrder};
pub use compose::{ComposeReader, ComposeService};
pub use diagnose::{Diagnostics, Draft, Place, did_you_mean, one_of, quoted};
pub use document::{Entry, Node, Value};
pub use error_limits::ErrorLimit;
pub use expect::{Expectation, When};
pub use expectation::{
    Comparison, Condition, Evaluation, Interval, Limit, MetricRef, Sample, Term, Unit, parse_condition,
};
pub use experiment::{Experiment, Phases, Safety, Target};
pub use explain::explain;
pub use extension::Extension;
pub use fault::Fault;
pub use fault_family::{FaultEntry, FaultFamily, FaultTable};
pub use fault_target::{FaultTarget, SelectorKeys, overlap_by_name};
pub use footprint::{Access, Footprint, Touch};
pub use format::{Explanation, Format, Plugin, RestoreError};
pub use gate::{GateError, parse_gate};
pub use invalid::Invalid;
pub use iterations::Iterations;
pub use keys::{
    Addition, CustomKind, DAY, Field, Flat, FromValue, HOUR, Key, Kind, Reader, Section, Table, Word,
    defaults, join, optional, required,
};
pub use load::{Load, MAX_USERS, amount_keys};
pub use plan::{ClosedLoad, MAX_CLOSED_SERVICE, MAX_OPEN_SERVICE, MAX_REQUESTS, Plan, PlannedLoad};
pub use promises::MAX_OVERTIME_PACE;
pub use read::{MAX_FILE_BYTES, parse, parse_variant, parse_with};
pub use schedule::{Arrival, Generated, Payload, PlannedRequest, Schedule};
pub use schema::schema;
pub use scheme::Scheme;
pub use service::client::TlsMode;
pub use service::client::{Client, DRIVER_PORT_VARIABLE};
pub use service::containers::{API_SERVER, Compose, node_name};
pub use service::model::{ModelSpec, OperationSpec, has_placeholder};
pub use service::program::{PortName, PortNames, RestartPolicy};
pub use service::{
    Block, Branch, COUNTERS, Capture, Connect, Effect, Flow, Group, Guarantee, Listener, MAX_PASSES,
    Millionths, Repeat, Scenario, Scrape, Selector, Step, Stream,
};
pub use service::{
    COPIES, CommandLine, Connection, Data, LOAD, Managed, NEEDS_TARGET, Program, Proto, REHEARSED_ITERATIONS,
    REHEARSED_REQUESTS, ReadBack, RequestSpec, RowOrder, Runtime, Service, ServiceCheck, Url, Workload,
    WorkloadKind, WorkloadName,
};
pub use service::{
    ConfigFile, Link, LinkMode, NodeAction, NodeCall, Port, Ports, SetupNodes, Topology, node_address,
    unknown_name,
};
pub use share::Share;
pub use tally_history::{Custom, Function, Metric};
pub use targets::{Environment, Feature, TargetKind};
pub use think::Think;
pub use units::{duration as parse_duration, format_duration, rate as parse_rate};
pub use vocabulary::{Meaning, meanings, vocabulary};
pub use window::Window;
