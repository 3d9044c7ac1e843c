//! `tally serve ROLE` in a pod.
//!
//! The roles run as in the local world ([`tally_process`]); only queues, store and cluster differ, and hints between roles
//! go through the metadata store (`hints`). A pod gets all settings from its environment and one mounted file (`Config`);
//! see deploy/.

mod adopt;
mod config;
mod control;
mod hints;
mod metrics;
mod node;
mod ports;
mod recording;
mod selector;
mod serving;

use tally_process::Error;
use tokio::runtime::Builder;

use crate::Role;
use config::Config;

/// Runs one role until SIGTERM.
///
/// # Errors
/// A bad environment (every problem at once), or anything that keeps the role from starting.
pub fn serve(role: Role) -> Result<(), Error> {
    tally_process::exit_on_panic();
    let config = Config::from_env(role, &|name| std::env::var(name).ok()).map_err(Error::Config)?;
    let cpus = rustix::thread::sched_getaffinity(None).map_or(1, |set| set.count());
    let runtime = runtime_for(role, cpus)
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

/// Handing work from one thread to another costs CPU time, so a role gets a second thread only if it can use one, and if the
/// node has `cpus` to spare.
fn runtime_for(role: Role, cpus: u32) -> Builder {
    if matches!(role, Role::Worker | Role::Replica) || cpus <= 2 {
        return Builder::new_current_thread();
    }
    let mut builder = Builder::new_multi_thread();
    builder.worker_threads(2);
    builder
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_control_plane_roles_on_large_nodes_get_two_threads() {
        let threads = |role, cpus| {
            let runtime = runtime_for(role, cpus).build().unwrap();
            runtime.metrics().num_workers()
        };
        assert_eq!(threads(Role::Gateway, 2), 1);
        assert_eq!(threads(Role::Gateway, 4), 2);
        assert_eq!(threads(Role::Worker, 64), 1);
    }
}
