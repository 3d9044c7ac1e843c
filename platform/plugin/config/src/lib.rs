//! The platform's part of an experiment file: `[platform]`, `[live]`, and the expressions that loads send to it.
//!
//! [`Platform`] plugs them into `tally-config`. [`PlatformExperiment`] and [`PlatformPlan`] give typed access to the
//! result.
//!
//! # Terms
//!
//! The terms of `tally-config` and `tally-model` apply.
//!
//! - A *shape* says which expressions a load sends: single operations, trees, chains, a mix of shapes, or a given list.
//!
//! # Example
//!
//! ```toml
//! [platform]
//! scaler = "fixed-1"
//!
//! [[load]]
//! name = "single"
//! rate = "20/s"
//! expr = { kind = "flat" }
//! ```
//!
//! `tally_config::parse` reads a file with these tables in the format that `format` returns. It leaves `[platform]` to
//! `settings::read`, whose `PlatformConfig` is then available as `PlatformExperiment::platform`, and `expr` becomes a
//! `Shape`. When `Plan::expand` schedules the load, `plan::requests` draws an expression of that shape for each
//! request, from a random stream that the experiment's seed determines.

mod experiment;
mod explain;
mod expr;
mod fault;
mod functions;
mod http;
mod plan;
mod plugin;
mod settings;

pub use experiment::{FunctionOptions, PlatformExperiment, Variable};
pub use fault::{CLUSTER_ONLY, Clock, Corrupt, ETCD, LOCAL_ONLY, Lie, MemberSelector, drain_on_shared_pool};
pub use functions::{
    CallingExpression, ECHO, calling_expressions, calls_functions, calls_modules, layers_in_use,
    listed_texts, on_demand_layers_in_use,
};
pub use http::http_layers;
pub use plan::{MAX_CLOSED_LOOP_REQUESTS, PlatformPlan, user_requests};
pub use plugin::{Platform, format, parse_live};
