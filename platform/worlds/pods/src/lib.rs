//! `tally serve ROLE` in a pod. `tally-platform-cluster` deploys these pods and watches them from outside.
//!
//! The roles run as in the local world ([`tally_process`]); only queues, store and cluster differ, and hints between
//! roles go through the metadata store (`hints`). A pod gets all settings from its environment and one mounted file
//! (`Config`); see deploy/.
//!
//! # Terms
//!
//! The terms of `tally-model`, `tally-roles` and `tally-process` apply.
//!
//! - On a highly available platform, only one pod of the scheduler, fleet, admin or autoscaler is *active*: it holds
//!   the role's lease in etcd. The others are *standbys*.
//!
//! Each new active pod of a role has a greater term, as `tally-etcd` defines it. By that, etcd and the members refuse a
//! predecessor that wakes late.
//!
//! # Example
//!
//! The scheduler's pod calls `serve` with `Role::Scheduler`. `Config::from_env` reads its settings, and `control::run`
//! serves the kubelet's probes and connects the `Stores`: queues on SQS, metadata on etcd. If the role has standbys,
//! the pod waits in `standby::until_active`. Then it builds a `RoleContext`, and calls
//! `tally_process::scheduler::start` with the hints of `hints::start_publisher`. It runs until SIGTERM, or until it
//! loses its lease.

mod adopt;
mod config;
mod control;
mod hints;
mod metrics;
mod node;
mod ports;
mod recording;
mod role;
mod selector;
mod serving;
mod standby;

use tally_process::Error;
use tokio::runtime::Builder;

use config::Config;
pub use role::Role;

/// Runs one role until SIGTERM.
///
/// # Errors
/// A bad environment (every problem at once), or anything that keeps the role from starting.
pub fn serve(role: Role) -> Result<(), Error> {
    tally_process::exit_on_panic();
    let config = Config::from_env(role, &|name| std::env::var(name).ok()).map_err(Error::Config)?;
    let mut builder = if matches!(role, Role::Worker | Role::Replica) {
        Builder::new_current_thread()
    } else {
        tally_listen::server_runtime()
    };
    let runtime = builder
        // Has no effect on the single-threaded runtime.
        .worker_threads(2)
        .enable_all()
        .build()
        .map_err(Error::system("cannot start a runtime"))?;
    runtime.block_on(async {
        match role {
            Role::Worker | Role::Replica => node::run(config).await,
            Role::Gateway
            | Role::Scheduler
            | Role::Fleet
            | Role::Admin
            | Role::Autoscaler
            | Role::Metrics => control::run(role, config).await,
        }
    })
}
