//! Tests that run the platform as processes. They share one executable, so they also share the limit on platforms at a time.

#![allow(clippy::unwrap_used, reason = "a set-up that fails must fail the test")]

#[path = "../support/gateway_client.rs"]
mod gateway_client;
#[path = "../../platform/io/wasm/src/tests/guest.rs"]
mod guest;
#[path = "../support/killing.rs"]
mod killing;
#[path = "../support/mock_server.rs"]
#[allow(dead_code, reason = "shared with tests that use more of it")]
mod mock_server;
#[path = "../support/program.rs"]
#[allow(dead_code, reason = "shared with tests that use more of it")]
mod program;

mod calibration;
mod chaos;
mod claims;
mod drain;
mod function_experiments;
mod functions;
mod gateway;
mod golden;
mod http_experiments;
mod http_functions;
mod kill_nine;
mod many_functions;
mod parity;
mod queue;
mod recovery;
mod scenarios;
mod trigger;
mod verify;
