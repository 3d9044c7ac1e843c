//! Tells whether the data of an installed platform is the user's.
//!
//! A platform that is not disposable may hold the user's functions and answers. Those are stored under the platform's
//! name, and a gateway that starts with another name deletes them. So a trial, which takes a new name, runs only on a
//! disposable platform, and `tally up` continues with the name that it finds.

use tally_local::MadeWith;
use tally_model::PlatformConfig;
use tally_platform_cluster::{CONFIG_MAP, SYSTEM_NAMESPACE, new_name};

use super::annotations::{annotate, annotation};
use super::error::DeployError;
use super::objects::{platform_namespaces, release_metrics_api};
use super::{ClusterTarget, kubectl};

/// An annotation of the workers' namespace, which is `on` while the platform is disposable. Applying the manifests
/// turns it off.
pub(super) const DISPOSABLE_ANNOTATION: &str = "tally.dev/disposable";

/// Whether the cluster has no platform, or a disposable one.
///
/// # Errors
/// If the cluster cannot be reached.
pub fn is_disposable(target: &ClusterTarget) -> Result<bool, DeployError> {
    Ok(
        platform_namespaces(&target.context)?.is_empty()
            || annotation(target, DISPOSABLE_ANNOTATION)? == "on",
    )
}

/// Fails if a trial would delete data that the user may want.
///
/// # Errors
/// Also if the cluster cannot be reached.
pub fn require_disposable(target: &ClusterTarget) -> Result<(), DeployError> {
    if is_disposable(target)? {
        return Ok(());
    }
    let remedy = match target.kind_cluster {
        Some(_) => "name another cluster in TALLY_KIND_CLUSTER",
        None => "use another cluster",
    };
    Err(DeployError::NotDisposable {
        context: target.context.clone(),
        remedy,
        down_command: target.down_command(),
    })
}

/// The name for the platform of `tally up`: the one under which the user's data is stored, or else a new one.
///
/// # Errors
/// If the cluster cannot be reached, or if the data was made with other settings than `wanted`.
pub fn name_for_user(target: &ClusterTarget, wanted: &PlatformConfig) -> Result<String, DeployError> {
    if is_disposable(target)? {
        return Ok(new_name());
    }
    let setting = |key: &str| {
        let output = format!("--output=jsonpath={{.data.{key}}}");
        let get = ["get", "configmap", CONFIG_MAP, "--namespace", SYSTEM_NAMESPACE];
        let get = kubectl(&target.context).args(get);
        get.args(["--ignore-not-found", &output]).run_quietly()
    };
    let name = setting("cluster")?.trim().to_owned();
    // An installation that was interrupted has no settings, and has stored nothing.
    if name.is_empty() {
        return Ok(new_name());
    }

    let stored: PlatformConfig =
        serde_json::from_str(&setting("platform\\.json")?).map_err(|source| DeployError::Settings {
            context: target.context.clone(),
            source,
        })?;
    let (made, wanted) = (MadeWith::of(&stored), MadeWith::of(wanted));
    if made != wanted {
        return Err(DeployError::OtherSettings {
            context: target.context.clone(),
            made,
            wanted,
            down_command: target.down_command(),
        });
    }
    Ok(name)
}

/// Records that the installed platform is the user's, and no longer disposable.
///
/// # Errors
/// If the cluster cannot be reached.
pub fn claim_for_user(target: &ClusterTarget) -> Result<(), DeployError> {
    annotate(target, DISPOSABLE_ANNOTATION, "off")
}

/// Stops the roles and the members. The stores stay, with their data.
///
/// # Errors
/// If the cluster cannot be reached, or pods do not end.
pub fn stop_and_keep_data(target: &ClusterTarget) -> Result<(), DeployError> {
    release_metrics_api(&target.context)?;
    if platform_namespaces(&target.context)?.is_empty() {
        return Ok(());
    }
    Ok(tally_platform_cluster::stop(&target.context)?)
}
