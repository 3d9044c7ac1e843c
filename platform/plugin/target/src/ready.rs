//! Waits until a platform accepts requests and every layer has its initial sets.

use std::time::Duration;

use tally_model::{PlatformConfig, Scaler};
use tally_supervisor::Poller;

use super::gateway::{Client, Status};
use super::world::World;
use tally_core::Context;

/// Interval between two readiness checks.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Why a platform did not become ready.
#[derive(Debug, thiserror::Error)]
pub enum ReadyError {
    /// Some layers lack sets.
    #[error(
        "not every layer has {wanted_sets} ready set(s) after {:.0} s (ready: {ready_sets:?}); logs are in {logs}",
        waited.as_secs_f64()
    )]
    TooFewSets {
        /// How many each layer needs.
        wanted_sets: u64,
        /// How many each layer has; empty if the gateway does not respond.
        ready_sets: Vec<u64>,
        /// Until the timeout, or until the wait was cancelled.
        waited: Duration,
        /// Where the platform's logs are.
        logs: String,
    },
    /// The cluster cannot start the workers, so waiting is of no use.
    #[error(transparent)]
    Cluster(#[from] tally_platform_cluster::Error),
}

/// Returns when every layer has its first sets ready.
///
/// # Errors
/// What was still missing after `timeout`, or when `cx` is cancelled.
pub fn wait_until_ready(
    world: &dyn World,
    platform: &PlatformConfig,
    timeout: Duration,
    cx: &dyn Context,
) -> Result<(), ReadyError> {
    let wanted_sets = match platform.scaler {
        Scaler::Fixed(sets) => u64::from(sets),
        _ => u64::from(platform.bounds.min),
    };
    let layer_count = platform.initial_layers().len();
    let poller = Poller::new(timeout, POLL_INTERVAL);
    let mut client = Client::new(world.http(), Duration::from_secs(2));

    loop {
        let status = Status::fetch(&mut client);
        // One count for each layer; empty while the gateway does not respond.
        let ready_sets: Vec<u64> = status
            .iter()
            .flat_map(|status| &status.layers)
            .take(layer_count)
            .map(|layer| u64::from(layer.ready))
            .collect();

        let sets: u64 = ready_sets.iter().sum();
        let members = sets * u64::from(platform.members_per_set());
        // After a restart, the stored records call a set ready until the scheduler has missed its members.
        if ready_sets.len() == layer_count
            && ready_sets.iter().all(|sets| *sets >= wanted_sets)
            && world.running_members().is_none_or(|running| running >= members)
        {
            // The 2 further processes are the supervisor and the control plane of a local platform.
            cx.step(&format!(
                "platform healthy: {sets} set(s), {} process(es), protocol {}",
                members + 2,
                platform.protocol
            ));
            return Ok(());
        }

        world.check_start()?;
        if poller.is_expired() || cx.is_cancelled() {
            return Err(ReadyError::TooFewSets {
                wanted_sets,
                ready_sets,
                waited: poller.elapsed(),
                logs: world.logs(),
            });
        }

        let ready_layers = ready_sets.iter().filter(|sets| **sets >= wanted_sets).count();
        cx.status(&format!(
            "waiting for workers: {ready_layers} of {layer_count} layer(s) have theirs"
        ));
        poller.pause();
    }
}
