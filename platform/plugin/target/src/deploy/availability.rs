//! Chooses between the default manifests and the highly available overlay, and switches a kind cluster between them.
//!
//! Each has an etcd of its own, so a switch deletes the platform. That is done only to a [disposable](super::ownership)
//! one, and deploy/apply.sh refuses to switch any other.

use tally_core::Context;

use super::annotations::{PROGRAM_ANNOTATION, annotation};
use super::error::DeployError;
use super::objects::remove;
use super::ownership::{DISPOSABLE_ANNOTATION, is_disposable};
use super::script::Script;
use super::{ClusterTarget, Deploy, kubectl};

/// The workers that a kind cluster needs to lose one: a node for each of four replicas.
pub const LOST_NODE_WORKERS: usize = 4;

/// The environment variable with which the user chooses.
pub(super) const VARIABLE: &str = "TALLY_HIGHLY_AVAILABLE";
/// An annotation that the highly available overlay gives the workers' namespace.
const HIGHLY_AVAILABLE_ANNOTATION: &str = "tally.dev/highly-available";

/// Whether to use the highly available overlay: as the user says, or else if the cluster has it.
pub(super) fn is_overlay_wanted(target: &ClusterTarget) -> Result<bool, DeployError> {
    match std::env::var(VARIABLE).unwrap_or_default().as_str() {
        "on" => Ok(true),
        "off" => Ok(false),
        "" => has_overlay(target),
        other => Err(DeployError::Switch {
            variable: VARIABLE,
            value: other.to_owned(),
        }),
    }
}

/// Whether the cluster has the highly available overlay now.
pub(super) fn has_overlay(target: &ClusterTarget) -> Result<bool, DeployError> {
    Ok(annotation(target, HIGHLY_AVAILABLE_ANNOTATION)? == "on")
}

/// The names of the nodes of the kind cluster `name`, one on each line.
fn kind_nodes(name: &str) -> Result<String, DeployError> {
    Script::new("kind".into())
        .args(["get", "nodes", "--name", name])
        .run_quietly()
}

/// Whether kind has a cluster of this name, running or not.
pub fn kind_cluster_exists(name: &str) -> bool {
    kind_nodes(name).is_ok_and(|nodes| !nodes.trim().is_empty())
}

/// The number of workers that the kind cluster `name` has, or will have when it is created for the highly available overlay.
/// None if that cannot be told, in which case deploy/kind/cluster.sh says what is wrong.
pub fn kind_workers(name: &str) -> Option<usize> {
    let nodes = kind_nodes(name).ok()?;
    if nodes.trim().is_empty() {
        return std::env::var("TALLY_KIND_WORKERS")
            .map_or(Some(LOST_NODE_WORKERS), |count| count.parse().ok());
    }
    let worker = format!("{name}-worker");
    Some(nodes.lines().filter(|node| node.starts_with(&worker)).count())
}

/// Waits until every node is ready, including one that an earlier trial killed.
pub(super) fn await_nodes(target: &ClusterTarget, cx: &dyn Context) -> Result<(), DeployError> {
    let wait = [
        "wait",
        "--for=condition=Ready",
        "nodes",
        "--all",
        "--timeout=300s",
    ];
    kubectl(&target.context).args(wait).run(cx).map(drop)
}

/// Removes the platform. On a kind cluster, that includes the files that its stores have on the nodes.
///
/// # Errors
/// If the cluster cannot be reached, or something is left.
pub fn remove_with_data(target: &ClusterTarget, cx: &dyn Context) -> Result<(), DeployError> {
    remove(&target.context, cx)?;
    let Some(name) = &target.kind_cluster else {
        return Ok(());
    };
    let volumes = Deploy::locate(target.bundle)?.script("kind/volumes.sh");
    volumes.args([name.as_str(), "none"]).run(cx).map(drop)
}

/// Before an overlay is applied, removes a disposable platform that has the other kind of etcd. Returns the annotations
/// to set once it has been applied.
pub(super) fn make_way(
    target: &ClusterTarget,
    is_highly_available: bool,
    cx: &dyn Context,
) -> Result<Vec<(&'static str, String)>, DeployError> {
    if !is_disposable(target)? {
        return Ok(Vec::new());
    }
    let mut annotations = vec![(DISPOSABLE_ANNOTATION, "on".to_owned())];
    if target.kind_cluster.is_none() || has_overlay(target)? == is_highly_available {
        return Ok(annotations);
    }

    // The images stay on the nodes, so the record of the binary in them has to outlive the namespace.
    annotations.push((PROGRAM_ANNOTATION, annotation(target, PROGRAM_ANNOTATION)?));
    remove_with_data(target, cx)?;
    Ok(annotations)
}
