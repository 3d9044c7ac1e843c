//! Starts the simulated platform of a plan.

use std::time::Duration;

use crate::own_policy;
use tally_config::Plan;
use tally_consensus::Unsupported;
use tally_model::{PlatformConfig, Scaler, sync_phase};
use tally_platform_config::PlatformPlan;
use tally_roles::autoscaler::ExternalScalers;
use tally_simulated::{Costs, Host, NotReady, Options, World};

/// The longest that a simulated platform may take to start, in virtual time.
pub(super) const SETTLE_TIMEOUT: Duration = Duration::from_mins(5);
/// Timeout for a response from the user's scaling program. Virtual time stands still meanwhile.
const PROGRAM_TIMEOUT: Duration = Duration::from_secs(10);

/// The options of the simulation. `shadows` are policies whose decisions are recorded but not carried out. A policy
/// that knows the future gets a forecast made from the plan.
pub(super) fn world_options(
    plan: &Plan,
    platform: &PlatformConfig,
    shadows: &[Scaler],
    costs: Costs,
) -> Options {
    let mut platform = platform.clone();
    if platform.scaling.needs_forecast(platform.scaler) {
        platform.scaling.forecast = Some(plan.forecast(&platform));
    }
    let scaling = &platform.scaling;
    let shadows = shadows.iter().chain(&scaling.shadows).copied().collect();
    let pod_start = scaling.start_delay.unwrap_or(costs.pod_start);
    // Validation of the experiment has already rejected a missing program.
    let program = own_policy::program(&platform).ok().flatten();
    Options {
        costs: Costs {
            pod_start,
            host: scaling.processors.map(Host::new).or(costs.host),
            ..costs
        },
        shadows,
        external_scalers: program.map_or_else(ExternalScalers::default, |program| {
            tally_runtime::external_scalers(program, PROGRAM_TIMEOUT)
        }),
        ..Options::new(platform, plan.seed)
    }
}

/// Why a simulated platform did not start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// Its configuration cannot be simulated.
    #[error(transparent)]
    Unsupported(#[from] Unsupported),
    /// Its first sets did not become ready.
    #[error(transparent)]
    NotReady(#[from] NotReady),
}

/// Simulates until the platform is ready, plus the 10 ms that a real harness takes to begin. By then the scheduler knows all workers.
/// If `cpus` is set, the load is further delayed by a part of the autoscaler's period, as it would be on a cluster.
pub(super) fn start_platform(options: Options) -> Result<World, StartError> {
    let delay = Duration::from_millis(10) + sync_offset(&options.config, options.seed);
    let mut world = World::new(options)?;
    world.settle(SETTLE_TIMEOUT)?;
    world.advance(delay);
    Ok(world)
}

/// An offset into the HPA model's sync period, so that the load does not always begin just after a sync. It is zero
/// unless the experiment models a cluster, which it does by setting `cpus` (`processors` here).
fn sync_offset(platform: &PlatformConfig, seed: u64) -> Duration {
    let is_periodic = matches!(
        platform.scaler,
        Scaler::Hpa | Scaler::HpaCpu80 | Scaler::HpaCpu50 | Scaler::Keda
    );
    if !is_periodic || platform.scaling.processors.is_none() {
        return Duration::ZERO;
    }
    sync_phase(platform.scaling.hpa.period, seed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn eight_seeds_cover_every_fifth_of_the_sync_period() {
        let mut platform = PlatformConfig {
            scaler: Scaler::Hpa,
            ..PlatformConfig::default()
        };
        assert_eq!(sync_offset(&platform, 42), Duration::ZERO);
        platform.scaling.processors = Some(2);
        let fifths = (42..50).map(|seed| sync_offset(&platform, seed).as_secs() / 3);
        let covered: std::collections::BTreeSet<u64> = fifths.collect();
        assert_eq!(Vec::from_iter(covered), [0, 1, 2, 3, 4]);
    }
}
