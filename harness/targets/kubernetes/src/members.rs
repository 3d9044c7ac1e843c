//! Starts a trial whose `[target]` has the key `pods`. Each pod is then a named member of a cluster, such as a replica
//! of a database, which `tally-container-target` loads and observes individually.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use k8s_openapi::api::discovery::v1::EndpointSlice;
use kube::Api;
use kube::api::ListParams;
use serde_json::{Value, json};
use tally_config::{Service, WorkloadKind};
use tally_container_target::deploy;
use tally_core::{Context as _, PodFault, Primitive};
use tally_trial::{Deployment, Trial, TrialError};

use crate::cluster::Cluster;
use crate::engine::Pods;
use crate::server::Server;
use crate::{discovery, nodes, route, secrets};

pub(crate) fn start<'a>(
    mut cluster: Cluster,
    service: &Service,
    trial: &'a Trial<'a>,
) -> Result<Box<dyn Deployment + 'a>, TrialError> {
    let balancer = find(&mut cluster, service, &|notice| trial.step(notice))?;
    let specs: Vec<_> = cluster.roster().pods().map(|pod| json!(pod)).collect();
    secrets::register(&cluster, &specs, trial);
    trial.step(&format!(
        "{} on {}: {}",
        cluster.workload.object,
        cluster.server.context,
        cluster.roster()
    ));
    cluster.agents.prepare(&cluster.server, trial)?;

    let cluster = Arc::new(cluster);
    let mut pods = Pods::of(&cluster);
    pods.balancer = balancer;
    pods.api_servers = api_servers(&cluster.server);
    deploy(trial, service, Box::new(pods))
}

/// Finds and watches the pods; nothing is changed. Returns the address of the Kubernetes Service, if `[target]` names one.
pub(crate) fn find(
    cluster: &mut Cluster,
    service: &Service,
    notify: &dyn Fn(&str),
) -> Result<Option<SocketAddr>, TrialError> {
    let server = &cluster.server;
    let workload = &cluster.workload;
    let name = &workload.object;
    let help = format!(
        "`kubectl --context {} -n {} get pods --show-labels` lists them",
        server.context, name.namespace
    );
    let object = if name.kind == WorkloadKind::Pods {
        // List once to validate the selector: a watch would retry a malformed one for ever.
        let labels = ListParams::default().labels(&name.name);
        server
            .call(
                format!("list pods with {}", name.name),
                cluster.pods().list_metadata(&labels),
            )
            .map_err(|error| TrialError::input(format!("`workload` of [target]: {error}"), &help))?;
        None
    } else {
        Some(discovery::get_workload(server, workload)?)
    };
    let spec = object
        .as_ref()
        .map_or(Value::Null, |object| object.data["spec"].clone());

    let declared_count = service.running.len();
    let port = service
        .nodes()
        .find_map(|node| node.ports.first()?.fixed)
        .unwrap_or_default();
    // Nothing watches the size here, so the desired, existing and ready counts are all set to the declared number.
    cluster
        .view
        .with(|state| state.size = Some([declared_count as u32; 3]));
    cluster.watch_pods(
        object,
        service.nodes().map(|node| node.name.clone()).collect(),
        port,
    )?;
    let actual_count = spec["replicas"]
        .as_u64()
        .map_or(cluster.roster().count(), |replicas| replicas as usize);
    if actual_count != declared_count {
        return Err(TrialError::input(
            format!("{name} has {actual_count} pod(s), and [target] says `pods = {declared_count}`"),
            help,
        ));
    }

    let pods: Vec<Value> = cluster.roster().pods().map(|pod| json!(pod)).collect();
    if cluster.faults.contains(&Primitive::Pod(PodFault::Rollout)) {
        discovery::check_rollout(&spec)?;
    }
    if cluster.faults.contains(&Primitive::Pod(PodFault::NodeKill)) {
        let pod = pods.first().unwrap_or(&spec["template"]);
        let load_host = service.url.as_ref().map_or("", |url| &url.host);
        cluster.killable_machines = nodes::find(server, workload, &pod["spec"], load_host)?;
    }

    let Some(service_name) = &workload.service else {
        return Ok(None);
    };
    let (address, entry) = route::service_address_for(server, &name.namespace, service_name, port, &pods)?;
    if let Some(other) = foreign_pod(cluster, &entry.pod_selector(), &pods)? {
        notify(&format!(
            "Service `{service_name}` also selects pods outside {name}, such as {other}, and their responses count"
        ));
    }
    server.spawn_address_check(entry.until_lost(server.client.clone()));
    Ok(Some(address))
}

/// The name of a running pod with `labels` that is not among `workload_pods`.
fn foreign_pod(
    cluster: &Cluster,
    labels: &str,
    workload_pods: &[Value],
) -> Result<Option<String>, TrialError> {
    if labels.is_empty() {
        return Ok(None);
    }

    let running = ListParams::default()
        .labels(labels)
        .fields("status.phase=Running");
    let listed = cluster
        .server
        .call("list pods", cluster.pods().list_metadata(&running));
    let pods = listed
        .map_err(|error| TrialError::Setup(error.to_string()))?
        .items;
    let staying = pods
        .into_iter()
        .filter(|pod| pod.metadata.deletion_timestamp.is_none());
    Ok(staying
        .filter_map(|pod| pod.metadata.name)
        .find(|name| workload_pods.iter().all(|pod| pod["metadata"]["name"] != *name)))
}

/// The endpoints of the Service `kubernetes`; empty without the permission, which is optional.
fn api_servers(server: &Server) -> Vec<IpAddr> {
    let api: Api<EndpointSlice> = Api::namespaced(server.client.clone(), "default");
    let slice = json!(
        server
            .call("get the API server's endpoints", api.get("kubernetes"))
            .ok()
    );

    let endpoints = slice["endpoints"].as_array().into_iter().flatten();
    endpoints
        .filter_map(|endpoint| endpoint["addresses"][0].as_str()?.parse().ok())
        .collect()
}
