//! Autoscaling policies, and a model of Kubernetes' HorizontalPodAutoscaler ([`hpa`]).
//!
//! A policy decides how many sets one layer should have: it maps each [`Signal`] to a [`Decision`]. It does no IO and
//! reads no clock, so several policies can be given the same signals ([`PolicySet`]) and a recorded run can be
//! replayed.
//!
//! # Terms
//!
//! Layer, set, slot and task are terms of `tally-model`. A policy knows a set only as the unit of scaling, so it may
//! also be a pod.
//!
//! - The *depth* of a layer counts its waiting and running tasks.
//! - A *report* gives a layer's statistics for one `Interval`, such as its arrivals and completions.
//! - The *plan* is the experiment's schedule of load.
//! - A filter's *innovation* is a measurement minus its prediction.
//! - A *surge* is a sudden jump of the arrival rate.
//! - The *lead* time is how far ahead a set must be requested.
//! - A *shadow* is a policy whose decisions are only recorded.
//! - A *reconcile* is one whole pass of the HorizontalPodAutoscaler.
//! - A *row* is one test case for the model of that autoscaler: a JSON object with the inputs of a calculation, such as
//!   `cur` (the current replicas), and the result that Kubernetes gives.
//!
//! # Example
//!
//! `policy` makes the `Policy` for `Scaler::Threshold`, with `Rules` that allow 1 to 10 sets and have a threshold of 4
//! tasks for each. `Policy::start` wants the minimum, one set. Then `Policy::decide` gets a `Signal` whose `Reading`
//! has 19 tasks that wait and one that runs. Its `Decision` wants 5 sets, and gives the reason
//! `depth 20 > 4 x 1: 5 sets`. Starting them is up to the caller.
//!
//! If the next signal has no reading, or a stale one, the decision is `held`: it stays at 5.

mod demand;
pub mod filter;
mod forecast;
pub mod hpa;
mod observed;
mod panel;
mod peak;
mod policy;
mod reserve;
mod saturation;
mod scale_down;
pub mod service;
mod settings;
mod signal;
pub mod station;
mod surge;

pub use forecast::{LoadForecast, ServiceTime};
pub use panel::{Decisions, PolicySet};
pub use policy::*;
pub use settings::{Bounds, HpaMetric, HpaRules, HpaVersion, Rules, Scaler};
pub use signal::{Interval, Reading, Signal, SignalError};
