//! All roles in virtual time: one thread, one event queue, and the same state machines as everywhere.
//!
//! ```text
//! clients --call--> gateway     --+
//!                   scheduler     |-- packets -- workers, replicas (pods)
//!                   fleet         |
//!                   admin         |-- calls ---- queues, store, cluster (pure models)
//!                   autoscaler  --+
//! ```
//!
//! A [`World`] runs a [`Timeline`]. Time jumps from one event to the next, so an hour takes as long as computing its
//! events. Equal options, timelines and faults give equal runs, to the last bit of [`World::trace_hash`]. The state
//! machines are those of `tally-roles`, and the models those of `tally-substrate`. `tally-platform-commands` turns
//! experiments into timelines, and records the results.
//!
//! # Terms
//!
//! The terms of `tally-model`, `tally-roles`, `tally-consensus` and `tally-ports` apply, and `tally-process` defines
//! lies.
//!
//! - A *timeline* is everything that clients do in a run. `n` is the number of one of its requests.
//! - A client's *call* is one HTTP exchange with the gateway, so a request may take several. Its *response* may only
//!   say that the request is accepted. The *answer* is the request's final result, and a *sighting* is a later look at
//!   an answer, which must not have changed.
//! - A *pod* is a simulated worker or replica.
//! - The *costs* are the durations that the simulation assumes, such as that of a commit or a network hop.
//! - The *trace* is a hash of all events of a run.
//! - An *invariant* is a property that must hold throughout a run. Each has a file in `invariants/`, here or in
//!   `tally-consensus`.
//! - A *swarm* is many runs, in each of which a seed determines the platform, the load and the faults. Faults happen in
//!   the *safety phase*. In the *liveness phase* they have ended, and every accepted request must be answered.
//! - *Twins* are two correct replicas with one identity. Together they act like a Byzantine replica that contradicts
//!   itself.
//! - A control plane is *deposed* when a standby has taken over while it still runs.
//!
//! # Example
//!
//! To see what a kill does to a load, make a world with `World::new`, and let `World::settle` run it until the initial
//! sets are ready. Give it the requests with `World::submit_timeline`. Call `World::advance` for a second,
//! `World::kill` with the name of a pod, and `World::advance` again. `World::take_finished` now returns each `Request`
//! that has ended, with its times and answer. If the `Options` have an oracle, `World::violation` has the first
//! invariant that was violated.
//!
//! A swarm takes such steps by itself: `SwarmCase::new` draws a case from a seed, `swarm::run` runs it, and
//! `swarm::shrink` removes the faults that a violation does not need.

mod checker;
mod clients;
mod control;
mod costs;
mod coverage;
mod cpus;
mod disk;
mod faults;
mod invariant;
mod invariants;
mod layer_view;
mod lies;
mod network_faults;
mod pods;
mod port_faults;
mod ports;
mod receivers;
mod responses;
mod sharing;
mod spares;
mod state;
mod takeover;
mod takeover_state;
mod timeline;
mod trace;
mod transport;
mod turns;
mod unwritten;
mod view;
mod world;
mod world_event;

/// Two machines with one identity, in every scenario.
pub mod twins;

/// Swarm testing: many worlds with random faults.
pub mod swarm;

pub use checker::Violation;
pub use costs::{Costs, Host};
pub use coverage::{Coverage, Sometimes};
pub use faults::NoSuchPod;
pub use invariant::Oracle;
pub use layer_view::LayerView;
pub use state::{PortFaults, Usage, Work};
pub use takeover_state::{MissingFence, Takeover};
pub use tally_roles::lies::{Count, Lie};
pub use tally_substrate::LinkConditions;
pub use timeline::{Missing, Request, Schedule, Sighting, Stray, Timeline, TimelineRequest, Users};
pub use world::{NotReady, Options, World};
