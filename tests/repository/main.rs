//! Tests of the repository's files: its rules, its manual and its manifests.

#![allow(clippy::unwrap_used, reason = "a set-up that fails must fail the test")]

// The fuzz targets import their macro under this name.
extern crate self as libfuzzer_sys;

#[path = "../support/script.rs"]
mod script;
#[path = "../support/skip.rs"]
mod skip;

mod ci;
mod documents;
mod fuzz;
mod key_effects;
mod manifests;
mod report_map;
mod tidy;
