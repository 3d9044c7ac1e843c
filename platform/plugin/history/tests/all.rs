//! Tests of the platform's histories, in one executable because each takes time to link.

#![allow(clippy::unwrap_used, reason = "a set-up that fails must fail the test")]

#[path = "support/platform.rs"]
mod platform;
#[path = "support/requests.rs"]
mod requests;
#[path = "support/trial.rs"]
mod trial;

mod histories;
mod http_calls;
mod mutations;
mod record;
mod reference;
mod scaling;
mod summary;
