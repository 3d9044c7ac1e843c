//! Tests of the repository's files: its rules, its manual and its manifests.

#![allow(clippy::unwrap_used, reason = "a set-up that fails must fail the test")]

#[path = "../support/skip.rs"]
mod skip;

mod documents;
mod manifests;
mod report_map;
mod tidy;
