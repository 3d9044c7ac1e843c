//! Chooses between the default manifests and the highly available overlay, and switches a kind cluster between them.
//!
//! Each has an etcd of its own, so a switch deletes the platform. That is done only to a *disposable* platform: one that
//! Tally installed for trials, and that nothing else has used. deploy/apply.sh refuses to switch any other.

use tally_core::Context;

use super::annotations::{PROGRAM_ANNOTATION, annotate, annotation};
use super::objects::{platform_namespaces, remove};
use super::script::Script;
use super::{ClusterTarget, Deploy, kubectl};

/// The workers that a kind cluster needs to lose one: a node for each of four replicas.
pub const LOST_NODE_WORKERS: usize = 4;

/// The environment variable with which the user chooses.
pub(super) const VARIABLE: &str = "TALLY_HIGHLY_AVAILABLE";
/// An annotation that the highly available overlay gives the workers' namespace.
const HIGHLY_AVAILABLE_ANNOTATION: &str = "tally.dev/highly-available";
/// An annotation of that namespace, which is `on` while the platform is disposable. Applying the manifests turns it off.
const DISPOSABLE_ANNOTATION: &str = "tally.dev/disposable";

/// Whether to use the highly available overlay: as the user says, or else if the cluster has it.
pub(super) fn is_overlay_wanted(target: &ClusterTarget) -> Result<bool, String> {
    match std::env::var(VARIABLE).unwrap_or_default().as_str() {
        "on" => Ok(true),
        "off" => Ok(false),
        "" => has_overlay(target),
        other => Err(format!("{VARIABLE} is `{other}`: write on or off")),
    }
}

/// Whether the cluster has the highly available overlay now.
pub(super) fn has_overlay(target: &ClusterTarget) -> Result<bool, String> {
    Ok(annotation(target, HIGHLY_AVAILABLE_ANNOTATION)? == "on")
}

/// Whether the cluster has no platform, or a disposable one.
fn is_disposable(target: &ClusterTarget) -> Result<bool, String> {
    Ok(
        platform_namespaces(&target.context)?.is_empty()
            || annotation(target, DISPOSABLE_ANNOTATION)? == "on",
    )
}

/// Fails if a switch would delete data that the user may want.
pub(super) fn require_disposable(target: &ClusterTarget) -> Result<(), String> {
    if is_disposable(target)? {
        return Ok(());
    }
    Err(format!(
        "the platform on {0} may hold your functions and answers, and these arms would delete it; name another cluster in \
         TALLY_KIND_CLUSTER, or delete it yourself with `tally down --target kind --context {0}`",
        target.context
    ))
}

/// Records that the installed platform is the user's, and no longer disposable.
///
/// # Errors
/// If the cluster cannot be reached.
pub fn keep_data(target: &ClusterTarget) -> Result<(), String> {
    if target.kind_cluster.is_none() {
        return Ok(());
    }
    annotate(target, DISPOSABLE_ANNOTATION, "off")
}

/// The number of workers that the kind cluster `name` has, or will have when it is created for the highly available overlay.
/// None if that cannot be told, in which case deploy/kind/cluster.sh says what is wrong.
pub fn kind_workers(name: &str) -> Option<usize> {
    let list = Script::new("kind".into()).args(["get", "nodes", "--name", name]);
    let nodes = list.run_quietly().ok()?;
    if nodes.trim().is_empty() {
        return std::env::var("TALLY_KIND_WORKERS")
            .map_or(Some(LOST_NODE_WORKERS), |count| count.parse().ok());
    }
    let worker = format!("{name}-worker");
    Some(nodes.lines().filter(|node| node.starts_with(&worker)).count())
}

/// Waits until every node is ready, including one that an earlier trial killed.
pub(super) fn await_nodes(target: &ClusterTarget, cx: &dyn Context) -> Result<(), String> {
    let wait = [
        "wait",
        "--for=condition=Ready",
        "nodes",
        "--all",
        "--timeout=300s",
    ];
    kubectl(&target.context).args(wait).run(cx).map(drop)
}

/// Removes the platform. On Tally's kind cluster, that includes the files that a highly available etcd has on the nodes.
///
/// # Errors
/// If the cluster cannot be reached, or something is left.
pub fn remove_with_data(target: &ClusterTarget, cx: &dyn Context) -> Result<(), String> {
    let name = match &target.kind_cluster {
        Some(name) if has_overlay(target) == Ok(true) => name,
        _ => return remove(&target.context, cx),
    };
    remove(&target.context, cx)?;
    Deploy::locate(target.bundle)?.provide_empty_volumes(name, cx)
}

impl Deploy {
    /// Replaces the volumes that an earlier etcd has released.
    fn provide_empty_volumes(&self, cluster_name: &str, cx: &dyn Context) -> Result<(), String> {
        let provide = self
            .script("kind/cluster.sh")
            .args(["volumes", "--name", cluster_name]);
        provide.run(cx).map(drop)
    }

    /// Before an overlay is applied, removes a disposable platform that has the other kind of etcd. Returns the annotations
    /// to set once it has been applied.
    pub(super) fn make_way(
        &self,
        target: &ClusterTarget,
        is_highly_available: bool,
        cx: &dyn Context,
    ) -> Result<Vec<(&'static str, String)>, String> {
        let Some(name) = &target.kind_cluster else {
            return Ok(Vec::new());
        };
        if !is_disposable(target)? {
            return Ok(Vec::new());
        }
        let mut annotations = vec![(DISPOSABLE_ANNOTATION, "on".to_owned())];
        if has_overlay(target)? == is_highly_available {
            return Ok(annotations);
        }

        // The images stay on the nodes, so the record of the binary in them has to outlive the namespace.
        annotations.push((PROGRAM_ANNOTATION, annotation(target, PROGRAM_ANNOTATION)?));
        remove(&target.context, cx)?;
        if is_highly_available {
            self.provide_empty_volumes(name, cx)?;
        }
        Ok(annotations)
    }
}
