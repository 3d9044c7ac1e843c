//! Starts the platform on a cluster, where its roles run as pods.

use std::os::unix::fs::MetadataExt as _;
use std::time::Duration;

use tally_core::Context;
use tally_platform_cluster::{Options, Platform, new_name, timing_for_pods};

use super::annotations::{OVERLAY_ANNOTATION, PROGRAM_ANNOTATION, annotate, annotation};
use super::availability::has_overlay;
use super::error::DeployError;
use super::ownership::require_disposable;
use super::{
    Arm, ClusterTarget, Deploy, cluster_scoped_objects, current_exe, find_deploy_directory, gateway,
};
use crate::ready::wait_until_ready;
use crate::world::Cluster;

/// The longest that pods may take to start; an image may have to be loaded from a slow disk.
const START_TIMEOUT: Duration = Duration::from_mins(4);
/// The same on other clusters than kind, where a cloud's load balancer may take five minutes to register a new gateway.
const REMOTE_START_TIMEOUT: Duration = Duration::from_mins(10);
/// The default `visibility` with standbys: a successor waits this long for the requests that its predecessor held.
const STANDBY_VISIBILITY: Duration = Duration::from_secs(3);

/// How to get a binary that can run in pods.
pub const INSTALL_WITH_ROLES: &str =
    "add `--features cluster` to your `cargo install` command, and install again";

/// Whether [`install`] has the image that it needs, or can make it. Creates nothing.
///
/// # Errors
/// If `$TALLY_DEPLOY_DIR` is wrong.
pub fn can_make_image(target: &ClusterTarget, rebuild: bool) -> Result<bool, DeployError> {
    let is_checkout =
        find_deploy_directory()?.is_some_and(|deploy| deploy.join("../harness/cli/Cargo.toml").is_file());
    let is_installed =
        || !rebuild && cluster_scoped_objects(&target.context).is_ok_and(|found| !found.is_empty());
    // Images are only made for kind.
    Ok(target.kind_cluster.is_none() || target.bundle.has_roles || is_checkout || is_installed())
}

/// Size and modification time of the running binary.
fn program_stamp() -> Result<String, DeployError> {
    let path = current_exe()?;
    let file = path
        .metadata()
        .map_err(|error| DeployError::Binary(path, error))?;
    Ok(format!("{}-{}", file.len(), file.mtime()))
}

/// Creates or starts the cluster if it is one of kind, so that it can run `arms`.
///
/// # Errors
/// The last output lines of the script that failed.
pub fn reach(target: &ClusterTarget, arms: &[Arm], cx: &dyn Context) -> Result<(), DeployError> {
    match &target.kind_cluster {
        Some(name) => Deploy::locate(target.bundle)?.ensure_cluster(name, arms, cx),
        None => Ok(()),
    }
}

/// Creates the images and objects on a cluster that has been [reached](reach). On kind, the images are kept unless `rebuild`, or the binary has changed.
/// Without `build`, images are only loaded into the cluster.
///
/// # Errors
/// The first step that failed, with its last output lines; or, before any object is created, why one of `arms` cannot run.
pub fn install(
    target: &ClusterTarget,
    arms: &[Arm],
    rebuild: bool,
    build: bool,
    cx: &dyn Context,
) -> Result<(), DeployError> {
    let deploy = Deploy::locate(target.bundle)?;
    for arm in arms {
        arm.prepare(target, cx)?;
    }

    let Some(kind_cluster) = &target.kind_cluster else {
        return deploy.set_up_arm(target, Arm::Own, cx);
    };
    let (stamp, installed_stamp) = (program_stamp()?, annotation(target, PROGRAM_ANNOTATION)?);
    // Only a binary with the roles goes into the image. Any other counts only when the image is built anew, from a checkout.
    let has_binary_changed = (target.bundle.has_roles || rebuild) && installed_stamp != stamp;
    if rebuild || has_binary_changed || cluster_scoped_objects(&target.context)?.is_empty() {
        deploy.provide_images(kind_cluster, build, cx)?;
    }

    if has_binary_changed && !annotation(target, OVERLAY_ANNOTATION)?.is_empty() {
        // Another binary may have carried other manifests. Clearing the annotation has them applied again.
        annotate(target, OVERLAY_ANNOTATION, "")?;
    }
    // If the arms choose their overlays, the first trial switches, so any switch here could be wasted.
    let arm = match (
        arms.iter().any(|arm| arm.chooses_availability()),
        has_overlay(target)?,
    ) {
        (false, _) => Arm::Own,
        (true, false) => Arm::DefaultManifests,
        (true, true) => Arm::HighlyAvailable,
    };
    deploy.set_up_arm(target, arm, cx)?;
    if has_binary_changed {
        annotate(target, PROGRAM_ANNOTATION, &stamp)?;
    }
    Ok(())
}

/// Restarts the roles and waits until every layer has its sets. `name` is that of
/// [`name_for_user`](super::name_for_user). A trial has none, and starts empty.
///
/// # Errors
/// The first step that failed.
pub fn start(
    target: &ClusterTarget,
    mut platform: tally_model::PlatformConfig,
    arm: Arm,
    name: Option<String>,
    cx: &dyn Context,
) -> Result<Platform, DeployError> {
    // `tally up` may have run since the trials began.
    if name.is_none() {
        require_disposable(target)?;
    }
    let (timing, mut changed_waits) = timing_for_pods(platform.timing, &platform.stated_timeouts);
    platform.timing = timing;
    let has_standbys = arm.is_highly_available(target)?;
    let is_visibility_stated = timing.visibility != tally_model::Timing::default().visibility
        || platform.stated_timeouts.iter().any(|key| key == "visibility");
    if has_standbys && !is_visibility_stated {
        platform.timing.visibility = STANDBY_VISIBILITY;
        changed_waits.push(("visibility", STANDBY_VISIBILITY));
    }
    if !changed_waits.is_empty() {
        let waits: Vec<String> = changed_waits
            .iter()
            .map(|(name, wait)| format!("{name} {wait:?}"))
            .collect();
        cx.event(&format!("waits of pods, which share CPUs: {}", waits.join(", ")));
    }
    Deploy::locate(target.bundle)?.set_up_arm(target, arm, cx)?;
    let options = Options {
        context: target.context.clone(),
        sets: arm.sets(&platform),
        platform,
        name: name.unwrap_or_else(new_name),
        http: gateway::address(target)?,
        pods_per_role: if has_standbys { 2 } else { 1 },
        timeout: if target.kind_cluster.is_some() {
            START_TIMEOUT
        } else {
            REMOTE_START_TIMEOUT
        },
    };
    cx.step(&format!("starting the roles on {}", target.context));
    let platform = Platform::start(&options)?;
    wait_until_ready(&Cluster(platform.clone()), &options.platform, options.timeout, cx)?;
    platform.await_kubelet();
    if has_standbys {
        for warning in platform.spread_warnings() {
            tracing::warn!("{warning}");
        }
    }
    Ok(platform)
}
