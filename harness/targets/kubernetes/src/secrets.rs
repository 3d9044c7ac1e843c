//! Reads the Secrets and ConfigMaps that the pods under test use, so that their values are masked in logs and responses.

use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use kube::Api;
use serde_json::Value;
use tally_container_target::{PodSource, SourceData, pod_sources, register_pod_secrets};
use tally_core::Context as _;
use tally_kubernetes::Error;
use tally_trial::Trial;

use crate::cluster::Cluster;

/// Registers the secrets of `pods`, which may also be templates. What cannot be read gets a notice.
pub(crate) fn register(cluster: &Cluster, pods: &[Value], trial: &Trial<'_>) {
    let mut sources = pod_sources(pods);
    for (source, data) in &mut sources {
        match read(cluster, source) {
            Ok(found) => *data = found,
            // A pod may name an optional Secret or ConfigMap that does not exist.
            Err(Error::Call { code: Some(404), .. }) => {}
            Err(error) => trial.event(&format!("the values of {source} are not masked: {error}")),
        }
    }
    register_pod_secrets(pods, &sources, trial.experiment, &trial.directory());
}

fn read(cluster: &Cluster, source: &PodSource) -> Result<SourceData, Error> {
    let (server, namespace) = (&cluster.server, &cluster.workload.object.namespace);
    match source {
        PodSource::Secret(name) => {
            let api: Api<Secret> = Api::namespaced(server.client.clone(), namespace);
            let data = server
                .call("get secrets", api.get(name))?
                .data
                .unwrap_or_default();
            let texts = data
                .into_iter()
                .filter_map(|(key, bytes)| Some((key, String::from_utf8(bytes.0).ok()?)));
            Ok(texts.collect())
        }
        PodSource::ConfigMap(name) => {
            let api: Api<ConfigMap> = Api::namespaced(server.client.clone(), namespace);
            Ok(server
                .call("get configmaps", api.get(name))?
                .data
                .unwrap_or_default())
        }
    }
}
