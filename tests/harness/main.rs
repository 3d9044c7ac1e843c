//! Tests of every command: exit codes, one JSON document, errors with place and remedy, and nothing left behind.
//!
//! Two exit codes are not tested here: 70 would need a bug, and so would 7, except for `status --leaks`.

#![allow(clippy::unwrap_used, reason = "a set-up that fails must fail the test")]

mod agents;
mod body_errors;
mod busy_host;
mod captured_secrets;
mod check;
mod cluster;
mod comparisons;
mod crash_states;
mod custom_autoscaler;
mod deploys;
mod disk;
mod disk_full;
mod drivers;
mod early_errors;
mod early_stop;
mod encodings;
mod evaluate;
mod faults;
mod first_use;
mod flags;
mod flow;
mod grpc;
mod habits;
mod http_faults;
mod hunt;
mod import;
mod incidents;
mod inputs;
mod installed;
mod kernel;
mod kind_setup;
mod lateness;
mod lifecycle;
mod live_figures;
mod load;
mod logins;
#[path = "../support/mock_server.rs"]
mod mock_server;
mod models;
mod nodes;
mod offered_load;
mod offline;
mod once;
mod one_screen;
mod openapi;
mod origins;
mod outages;
mod outside_count;
mod overtime;
mod overwrite;
mod own_trouble;
mod page;
mod planted_secret;
mod policies;
mod production;
#[path = "../support/program.rs"]
#[allow(dead_code, reason = "shared with tests that use more of it")]
mod program;
mod protocols;
mod random_secrets;
mod rate_limit;
mod read_back_atomic;
mod records;
mod rehearsal;
mod replay;
mod results;
mod round_trip;
mod routing;
mod scenarios;
mod scrapes;
#[path = "../support/script.rs"]
mod script;
mod secrets;
mod service;
#[path = "../support/shop.rs"]
mod shop;
mod signals;
mod signed_requests;
mod soak;
mod sql_parameters;
mod stored;
mod streams;
mod supervisor;
mod teardown;
mod threads;
mod users;
mod validity;
mod verdicts;
mod visibility;
mod websockets;
mod wire;

/// A second of load on a platform without replicas: the smallest whole run.
pub(crate) const SMALL: &str = r#"
version = 1
name = "small"
title = "The smallest whole run"
seed = 7
phases = { warmup = "100ms", measure = "1s", drain = "60s" }

[platform]
protocol = "none"
scaler = "fixed-1"

[[load]]
name = "listed"
pattern = "constant"
rate = "20/s"
expr = [{ text = "((3+5)*(4/2))", answer = "16" }, { text = "1/(2-2)", answer = "error:div_by_zero" }]

[[expect]]
that = "lost == 0 && wrong == 0 && conflicting == 0 && duplicated == 0"
when = "always"
"#;
