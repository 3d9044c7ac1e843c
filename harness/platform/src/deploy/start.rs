//! Starts the platform on a cluster.

use std::time::Duration;

use tally_cluster::{Options, Platform, waits_of_pods};
use tally_output::Progress;

use super::{Arm, ClusterTarget, Deploy, leftovers};
use crate::ready::wait_until_ready;
use crate::world::Cluster;

/// The longest that pods may take to start; an image may have to be loaded from a slow disk.
const START: Duration = Duration::from_mins(4);

/// Creates the cluster, its images and objects. Existing objects are kept unless `anew`.
///
/// # Errors
/// The first step that failed, with its last output lines.
pub fn install(
    target: &ClusterTarget,
    anew: bool,
    build: bool,
    progress: &mut Progress,
) -> Result<(), String> {
    let deploy = Deploy::locate()?;
    if let Some(name) = &target.kind {
        deploy.cluster(name, progress)?;
        if anew || leftovers(&target.context)?.is_empty() {
            deploy.images(name, build, progress)?;
        }
    }
    deploy.arm(target, Arm::Own, progress)
}

/// Restarts the roles and waits until every layer has its sets.
///
/// # Errors
/// Why there is no platform: the first step that failed.
pub fn start(
    target: &ClusterTarget,
    mut platform: tally_model::PlatformConfig,
    arm: Arm,
    called_off: &dyn Fn() -> bool,
    progress: &mut Progress,
) -> Result<Platform, String> {
    let (timing, changed) = waits_of_pods(platform.timing);
    platform.timing = timing;
    if !changed.is_empty() {
        let waits: Vec<String> = changed
            .iter()
            .map(|(name, wait)| format!("{name} {wait:?}"))
            .collect();
        progress.event(&format!(
            "waits of pods, which share processors: {}",
            waits.join(", ")
        ));
    }
    Deploy::locate()?.arm(target, arm, progress)?;
    let options = Options {
        context: target.context.clone(),
        sets: arm.sets(&platform),
        platform,
        http: target.gateway,
        timeout: START,
    };
    progress.step(&format!("starting the roles on {}", target.context));
    let platform = Platform::start(&options).map_err(|error| error.to_string())?;
    wait_until_ready(
        &Cluster::of(&platform),
        &options.platform,
        START,
        called_off,
        progress,
    )?;
    Ok(platform)
}
