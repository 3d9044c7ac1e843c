//! The platform's part of an experiment file: `[platform]`, `[live]`, and the expressions that loads send to it.
//!
//! [`Platform`] plugs them into `tally-config`. [`PlatformExperiment`] and [`PlatformPlan`] give typed access to the result.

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
