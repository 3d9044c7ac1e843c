//! Tells the platform's objects on a cluster from everybody else's, and removes them.

use tally_core::Context;
use tally_platform_cluster::SYSTEM_NAMESPACE;

use super::error::DeployError;
use super::{TALLY_SELECTOR, kubectl};

/// A label of the platform's namespaces. [`TALLY_SELECTOR`] alone also matches another application that is called tally.
pub(super) const NAMESPACE_LABEL: &str = "tally.dev/namespace";
/// The registration of the external metrics API. A cluster has only one, which KEDA and other adapters use too.
const METRICS_API: &str = "apiservice.apiregistration.k8s.io/v1beta1.external.metrics.k8s.io";
/// Selects the role and the binding that let autoscalers read the platform's metrics.
const METRICS_ROLE_SELECTOR: &str = "--field-selector=metadata.name=tally-external-metrics";

/// Who serves the external metrics API of a cluster.
#[derive(Debug, PartialEq, Eq)]
enum MetricsApi {
    Absent,
    Ours,
    /// The `namespace/name` of another adapter's Service.
    Foreign(String),
}

/// Decides by the Service, because an adapter that is installed over ours keeps our labels.
fn metrics_api(context: &str) -> Result<MetricsApi, DeployError> {
    let output = "--output=jsonpath={.spec.service.namespace}/{.spec.service.name}";
    let service = kubectl(context)
        .args(["get", METRICS_API, "--ignore-not-found", output])
        .run_quietly()?;

    Ok(match service.split_once('/') {
        None => MetricsApi::Absent,
        Some((SYSTEM_NAMESPACE, "metrics")) => MetricsApi::Ours,
        Some(_) => MetricsApi::Foreign(service),
    })
}

/// Fails if another adapter serves external metrics.
pub(super) fn require_free_metrics_api(context: &str) -> Result<(), DeployError> {
    match metrics_api(context)? {
        MetricsApi::Absent | MetricsApi::Ours => Ok(()),
        MetricsApi::Foreign(service) => Err(DeployError::ForeignMetricsApi {
            service,
            context: context.to_owned(),
        }),
    }
}

/// Unregisters the platform's adapter. An APIService without a server blocks the deletion of every namespace of the cluster.
pub(super) fn release_metrics_api(context: &str) -> Result<(), DeployError> {
    if metrics_api(context)? == MetricsApi::Ours {
        kubectl(context)
            .args(["delete", METRICS_API, "--ignore-not-found"])
            .run_quietly()?;
    }
    Ok(())
}

fn list(context: &str, query: &[&str]) -> Result<Vec<String>, DeployError> {
    let get = kubectl(context).args(["get", "--output=name", "--ignore-not-found"]);
    let names = get.args(query.iter().copied()).run_quietly()?;
    Ok(names.split_whitespace().map(str::to_owned).collect())
}

/// The platform's namespaces, as `namespace/name`.
pub(super) fn platform_namespaces(context: &str) -> Result<Vec<String>, DeployError> {
    let selector = format!("{TALLY_SELECTOR},{NAMESPACE_LABEL}");
    list(context, &["namespaces", "--selector", &selector])
}

/// The platform's namespaces and its objects outside them, as `kind/name`.
///
/// # Errors
/// If the cluster cannot be queried.
pub fn cluster_scoped_objects(context: &str) -> Result<Vec<String>, DeployError> {
    let mut objects = platform_namespaces(context)?;
    if metrics_api(context)? == MetricsApi::Ours {
        objects.push(METRICS_API.to_owned());
    }

    let roles = [
        "clusterroles,clusterrolebindings",
        "--selector",
        TALLY_SELECTOR,
        METRICS_ROLE_SELECTOR,
    ];
    objects.extend(list(context, &roles)?);
    Ok(objects)
}

/// Removes all objects of the platform from a cluster and waits until they are gone.
///
/// # Errors
/// What could not be removed.
pub(super) fn remove(context: &str, cx: &dyn Context) -> Result<(), DeployError> {
    release_metrics_api(context)?;

    let objects = cluster_scoped_objects(context)?;
    if objects.is_empty() {
        return Ok(());
    }
    let names = objects.iter().map(String::as_str);
    let delete = || kubectl(context).args(["delete", "--ignore-not-found"]);
    delete().args(["--wait=false"]).args(names.clone()).run(cx)?;

    // While a namespace has terminating pods, Kubernetes retries its deletion with growing delays, up to a minute. So the pods
    // are removed by force; a terminating namespace accepts no new ones.
    for namespace in names.clone().filter_map(|name| name.strip_prefix("namespace/")) {
        let pods = ["pods", "--all", "--namespace", namespace];
        delete()
            .args(pods)
            .args(["--grace-period=0", "--force", "--wait=false"])
            .run(cx)?;
    }

    // Deleting again waits until the objects are gone.
    delete().args(["--timeout=180s"]).args(names).run(cx).map(drop)
}
