//! Spreads the load of a trial over several processes, on this host or on a cluster.
//!
//! ```text
//! harness  --instructions, one line of JSON each-->  standard input of `tally serve agent`
//!          <--frames: results and status----------   its standard output
//! ```
//!
//! The pipes lead to a child process on this host, or to a pod through the Kubernetes API. Reports of agents go into
//! the same recorder as the harness's own requests, so such a run is recorded like any other. All agents follow the
//! plan from a common start time.
//!
//! # Terms
//!
//! The terms of `tally-core` apply, and `tally-trial` defines *lane*.
//!
//! - An *agent* is a process that sends a share of the load, and reports everything as it happens.
//! - The *harness* is here the process that runs the experiment. It sends none of the planned load if agents do.
//! - An agent is *lost* if its results are incomplete or unreliable, for example because it exited early.
//!
//! # Example
//!
//! With `--agents 2`, `AgentGroup::connect` starts two child processes and gives each an `Assignment`. In each, `serve`
//! calls a function that derives the plan from the experiment. `Harness::start` reports the hash of that plan, which
//! must be the same as the harness's, and waits. `AgentGroup::start` then sends both a `TrialStart`. Each agent sends
//! its share inside `Harness::run`, and passes every result to `Harness::emit` as `Data`, which `AgentGroup::receive`
//! hands to the load. `AgentGroup::wait` returns when both have sent their share or are lost.

mod agent;
mod error;
mod group;
mod hosts;
mod message;
mod outbox;
mod process;
mod seal;
mod trial_start;

pub use agent::{Harness, serve};
pub use error::{AgentError, GroupError};
pub use group::AgentGroup;
pub use hosts::{AgentHosts, attach};
pub use message::{Assignment, Data, LaneReport};
pub use seal::SealingKey;
pub use trial_start::{TrialStart, wall};

/// The agents that send the load in place of the harness.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Agents {
    /// The number of agents, at most [`AGENTS_MAX`].
    pub count: u32,
    /// Whether they run as Jobs on the cluster rather than as child processes.
    pub in_cluster: bool,
}

/// The most agents in one run; the quota in deploy/base/quotas.yaml allows as many.
pub const AGENTS_MAX: u32 = 32;

impl Agents {
    /// The command-line flags that select these agents.
    pub fn flags(self) -> Vec<String> {
        let mut flags = vec!["--agents".to_owned(), self.count.to_string()];
        if self.in_cluster {
            flags.push("--in-cluster".to_owned());
        }
        flags
    }
}
