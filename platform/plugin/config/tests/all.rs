//! Tests of the platform's keys and experiments, in one executable because each takes time to link.

mod catalog;
mod expectation;
mod faults;
mod fixtures;
mod metrics;
mod overrides;
mod plan;
mod pools;
mod property;
mod schema;
mod target;
mod vocabulary;
