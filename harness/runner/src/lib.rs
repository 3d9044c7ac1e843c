//! Runs experiments: launches the target of each trial, judges its history, and writes the report. The commands call
//! this crate, and supply the targets.
//!
//! `run/` runs one experiment, and `comparison/` the same one on several arms. `capacity` searches for the highest rate
//! that holds, `hpa_settings` replays a recorded load against other autoscaler settings, and `metrics` serves the
//! figures of a running trial to Prometheus.
//!
//! # Terms
//!
//! The terms of `tally-core` and `tally-history` apply, and `tally-reports` defines claim, incident, arm, pair and
//! gate.
//!
//! - A *launcher* provides the targets of one kind of experiment, so that this crate depends on none of them.
//! - An *expectation* is a condition on metrics in the experiment file, such as a limit on p99 latency.
//! - A *disturbance* is a cause of slowness or errors outside the service, such as a busy machine or a late load
//!   generator. It can turn a violated claim into an unknown one.
//! - *Interference* is a failure of the service's surroundings, such as another process that takes its port.
//! - A trial of a comparison is *spoiled* if its timings are invalid and it found nothing wrong.
//! - A *reconcile*, or *sync*, is one decision of a Kubernetes HorizontalPodAutoscaler (HPA). The *live* autoscaler is
//!   the real one that ran in a trial.
//! - A *law* is a property of the verdict that `run/verdicts/` tests on generated runs.
//!
//! # Example
//!
//! An experiment kills a server, and expects `p99(latency) < 300ms`. `run::execute` expands it into a `Plan` and
//! creates the run directory. For each trial, `TrialRun::run_and_judge` gets a target from `Launcher::target` and runs
//! it, while a `Watch` may stop it early.
//!
//! `assess` then reads the trial's files, runs the checkers and measures the expectation. Say that no write was lost
//! and the kill took effect, but p99 was 400 ms. The `Judgement` has a claim for each of these, and `run::verdict`
//! returns the exit of the worst: `Exit::Fail`. If a disturbance can have added 150 ms, that claim is unknown instead,
//! and the result is `Exit::Inconclusive`. After the last trial, `conclude` writes the report and seals the directory.

pub mod capacity;
pub mod comparison;
pub mod hpa_settings;
pub mod metrics;
mod registry;
pub mod run;

pub use registry::{Registry, registry};
