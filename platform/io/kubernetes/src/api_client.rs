//! Operator actions on a platform in a cluster: configure, scale, delete, list, run jobs, read logs.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use futures::{AsyncBufReadExt, StreamExt, TryStreamExt};
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::{ConfigMap, Pod as KubePod, Secret, Service};
use kube::api::{DeleteParams, ListParams, LogParams, Patch, PatchParams};
use kube::{Api, Client, ResourceExt};
use serde_json::json;
use tally_kubernetes::{Error, Mapped, NodeInfo, call_with_timeout, watch_objects};

use crate::Call;
use crate::announcement::{AnnouncedPods, Announcements};
use crate::deployment::{DeploymentCopy, DeploymentSummary};
use crate::fact::PodSummary;
use crate::labels::{PART_OF, PLATFORM};
use crate::pod::Template;

/// A Kubernetes API client for operator actions.
#[derive(Clone)]
pub struct ApiClient {
    pub(crate) client: Client,
}

impl Debug for ApiClient {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Operate").finish_non_exhaustive()
    }
}

impl ApiClient {
    /// Wraps `client`.
    pub const fn new(client: Client) -> Self {
        Self { client }
    }

    /// Replaces keys of a config map; other keys stay.
    ///
    /// # Errors
    /// If the API call fails.
    pub fn patch_config_map<'a>(
        &'a self,
        namespace: &'a str,
        name: &'a str,
        data: &'a BTreeMap<&'a str, String>,
    ) -> Call<'a, ()> {
        Box::pin(async move {
            let api: Api<ConfigMap> = Api::namespaced(self.client.clone(), namespace);
            let patch = Patch::Merge(json!({ "data": data }));
            let parameters = PatchParams::default();
            let request = api.patch(name, &parameters, &patch);
            call_with_timeout(format!("configure {namespace}/{name}"), request)
                .await
                .map(|_| ())
        })
    }

    /// Creates or replaces a Secret with one key.
    ///
    /// # Errors
    /// If the API call fails.
    pub fn store_secret<'a>(
        &'a self,
        namespace: &'a str,
        name: &'a str,
        key: &'a str,
        value: &'a str,
    ) -> Call<'a, ()> {
        Box::pin(async move {
            let api: Api<Secret> = Api::namespaced(self.client.clone(), namespace);
            let patch = Patch::Apply(json!({
                "apiVersion": "v1",
                "kind": "Secret",
                "metadata": { "name": name, "labels": { PART_OF: PLATFORM } },
                "stringData": { key: value },
            }));

            let parameters = PatchParams::apply(PLATFORM);
            let request = api.patch(name, &parameters, &patch);
            call_with_timeout(format!("store {namespace}/{name}"), request)
                .await
                .map(drop)
        })
    }

    /// Sets the number of pods of every Deployment matching `labels`; returns their names.
    ///
    /// # Errors
    /// If the API call fails.
    pub fn scale<'a>(&'a self, namespace: &'a str, labels: &'a str, pods: u32) -> Call<'a, Vec<String>> {
        Box::pin(async move {
            let api: Api<Deployment> = Api::namespaced(self.client.clone(), namespace);
            let selector = ListParams::default().labels(labels);
            let list =
                call_with_timeout(format!("list deployments of {namespace}"), api.list(&selector)).await?;
            let patch = Patch::Merge(json!({ "spec": { "replicas": pods } }));
            let mut names = Vec::new();
            for deployment in list.items {
                let name = deployment.name_any();
                let parameters = PatchParams::default();
                let request = api.patch_scale(&name, &parameters, &patch);
                call_with_timeout(format!("scale {namespace}/{name}"), request).await?;
                names.push(name);
            }
            Ok(names)
        })
    }

    /// Creates or replaces a copy of a Deployment of workers.
    ///
    /// # Errors
    /// If the original does not exist, or an API call fails.
    pub fn copy_deployment<'a>(&'a self, namespace: &'a str, copy: &'a DeploymentCopy) -> Call<'a, ()> {
        Box::pin(async move {
            let api: Api<Deployment> = Api::namespaced(self.client.clone(), namespace);
            let original = call_with_timeout(
                format!("get {namespace}/{}", copy.original),
                api.get(&copy.original),
            )
            .await?;

            // Forced, because an autoscaler or an earlier stop has changed the number of pods.
            let parameters = PatchParams::apply(PLATFORM).force();
            let patch = Patch::Apply(copy.build_from(original));
            let request = api.patch(&copy.name, &parameters, &patch);
            call_with_timeout(format!("apply {namespace}/{}", copy.name), request)
                .await
                .map(drop)
        })
    }

    /// Deletes a pod; succeeds if it does not exist. `grace_seconds` is the grace period in seconds: `None` uses the
    /// pod's own, and 0 removes the object without waiting for its containers to stop.
    ///
    /// # Errors
    /// If the API call fails.
    pub fn delete_pod<'a>(
        &'a self,
        namespace: &'a str,
        name: &'a str,
        grace_seconds: Option<u32>,
    ) -> Call<'a, ()> {
        Box::pin(async move {
            let api: Api<KubePod> = Api::namespaced(self.client.clone(), namespace);
            let parameters = DeleteParams {
                grace_period_seconds: grace_seconds,
                ..DeleteParams::default()
            };
            match call_with_timeout(
                format!("delete pod {namespace}/{name}"),
                api.delete(name, &parameters),
            )
            .await
            {
                Ok(_) => Ok(()),
                Err(error) if error.code() == Some(404) => Ok(()),
                Err(error) => Err(error),
            }
        })
    }

    /// Deletes every pod matching `labels`, at once.
    ///
    /// # Errors
    /// If the API call fails.
    pub fn delete_pods<'a>(&'a self, namespace: &'a str, labels: &'a str) -> Call<'a, ()> {
        Box::pin(async move {
            let api: Api<KubePod> = Api::namespaced(self.client.clone(), namespace);
            let parameters = DeleteParams::default().grace_period(0);
            let selector = ListParams::default().labels(labels);
            let request = api.delete_collection(&parameters, &selector);
            tally_kubernetes::delete_collection_with_timeout(format!("delete pods of {namespace}"), request)
                .await
                .map(|_| ())
        })
    }

    /// The pods matching `labels`, in all namespaces.
    ///
    /// # Errors
    /// If the API call fails.
    pub fn pods<'a>(&'a self, labels: &'a str) -> Call<'a, Vec<PodSummary>> {
        Box::pin(async move {
            let api: Api<KubePod> = Api::all(self.client.clone());
            let list = call_with_timeout(
                "list pods".into(),
                api.list(&ListParams::default().labels(labels)),
            )
            .await?;
            Ok(list.items.iter().map(PodSummary::read).collect())
        })
    }

    /// Watches the pods matching `labels`, in all namespaces.
    pub fn watch_pods(&self, labels: &str) -> Mapped<KubePod, PodSummary> {
        watch_objects(Api::all(self.client.clone()), labels).map(PodSummary::read)
    }

    /// Watches the members of one namespace matching `labels`.
    pub fn watch_members(
        &self,
        namespace: &str,
        labels: &str,
        announcements: &Announcements,
    ) -> AnnouncedPods {
        announcements.apply_to(watch_objects(
            Api::namespaced(self.client.clone(), namespace),
            labels,
        ))
    }

    /// The address of a Service within the cluster; none if it has none, or does not exist.
    ///
    /// # Errors
    /// If the API call fails.
    pub fn service_ip<'a>(&'a self, namespace: &'a str, name: &'a str) -> Call<'a, Option<IpAddr>> {
        Box::pin(async move {
            let api: Api<Service> = Api::namespaced(self.client.clone(), namespace);
            let service =
                call_with_timeout(format!("get service {namespace}/{name}"), api.get_opt(name)).await?;
            Ok(service.and_then(|service| service.spec?.cluster_ip?.parse().ok()))
        })
    }

    /// Watches the Deployments of one namespace matching `labels`.
    pub fn watch_deployments(&self, namespace: &str, labels: &str) -> Mapped<Deployment, DeploymentSummary> {
        watch_objects(Api::namespaced(self.client.clone(), namespace), labels).map(DeploymentSummary::read)
    }

    /// The version of the API server, and so of its controllers if they are of one release: `v1.20.2`.
    ///
    /// # Errors
    /// If the API call fails.
    pub fn version(&self) -> Call<'_, String> {
        Box::pin(tally_kubernetes::server_version(&self.client))
    }

    /// The nodes of the cluster.
    ///
    /// # Errors
    /// If the API call fails.
    pub fn nodes(&self) -> Call<'_, Vec<NodeInfo>> {
        Box::pin(tally_kubernetes::nodes(&self.client))
    }

    /// Calls `on_line` for every line in the log of the pod's container: all of it, or its last `within`. With `follow`, it
    /// goes on until the kubelet ends the stream, which may be before the container ends.
    ///
    /// # Errors
    /// If the log cannot be opened, or its stream breaks.
    pub async fn read_log(
        &self,
        namespace: &str,
        pod: &str,
        follow: bool,
        within: Option<Duration>,
        mut on_line: impl FnMut(&str) + Send,
    ) -> Result<(), Error> {
        let api: Api<KubePod> = Api::namespaced(self.client.clone(), namespace);
        let parameters = LogParams {
            follow,
            since_seconds: within.map(|within| within.as_secs().cast_signed()),
            ..LogParams::default()
        };
        let call = format!("read the log of {namespace}/{pod}");
        let stream = call_with_timeout(call.clone(), api.log_stream(pod, &parameters)).await?;
        let mut lines = stream.lines().map_err(|error| Error::Call {
            call: call.clone(),
            reason: error.to_string(),
            code: None,
        });
        while let Some(text) = lines.next().await {
            on_line(&text?);
        }
        Ok(())
    }

    /// Starts a Job that runs one pod of `template` to completion, for at most `active_deadline`.
    ///
    /// # Errors
    /// If the API call fails, or a Job of that name exists.
    pub fn run_job<'a>(
        &'a self,
        namespace: &'a str,
        name: &'a str,
        template: &'a Template,
        active_deadline: Duration,
    ) -> Call<'a, ()> {
        Box::pin(async move {
            let pod = template.pod();
            let pod = serde_json::json!({ "metadata": { "name": name, "labels": pod.metadata.labels }, "spec": pod.spec });
            let jobs = tally_kubernetes::jobs(self.client.clone(), namespace);
            tally_kubernetes::run_job(&jobs, &pod, active_deadline)
                .await
                .map(drop)
        })
    }

    /// Deletes every Job matching `labels`; its pods are garbage-collected.
    ///
    /// # Errors
    /// If the API call fails.
    pub fn delete_jobs<'a>(&'a self, namespace: &'a str, labels: &'a str) -> Call<'a, ()> {
        Box::pin(async move {
            let api = tally_kubernetes::jobs(self.client.clone(), namespace);
            let parameters = DeleteParams::background();
            let selector = ListParams::default().labels(labels);
            let request = api.delete_collection(&parameters, &selector);
            tally_kubernetes::delete_collection_with_timeout(format!("delete jobs of {namespace}"), request)
                .await
                .map(|_| ())
        })
    }

    /// A key of a config map; none if there is no such key.
    ///
    /// # Errors
    /// If the API call fails, or there is no such map.
    pub fn config_map_value<'a>(
        &'a self,
        namespace: &'a str,
        map: &'a str,
        key: &'a str,
    ) -> Call<'a, Option<String>> {
        Box::pin(async move {
            let api: Api<ConfigMap> = Api::namespaced(self.client.clone(), namespace);
            let found = call_with_timeout(format!("read config map {namespace}/{map}"), api.get(map)).await?;
            Ok(found.data.and_then(|mut data| data.remove(key)))
        })
    }

    /// The image of a Deployment's first container.
    ///
    /// # Errors
    /// If the API call fails, or there is no such Deployment.
    pub fn deployment_image<'a>(
        &'a self,
        namespace: &'a str,
        deployment: &'a str,
    ) -> Call<'a, Option<String>> {
        Box::pin(async move {
            let api: Api<Deployment> = Api::namespaced(self.client.clone(), namespace);
            let call = format!("read deployment {namespace}/{deployment}");
            let found = call_with_timeout(call, api.get(deployment)).await?;
            let spec = found.spec.and_then(|spec| spec.template.spec);
            let first = spec.and_then(|spec| spec.containers.into_iter().next());
            Ok(first.and_then(|container| container.image))
        })
    }

    /// The cluster IP and named port of a Service; `None` if it has no cluster IP or no such port.
    ///
    /// # Errors
    /// If the API call fails, or there is no such service.
    pub fn service_address<'a>(
        &'a self,
        namespace: &'a str,
        service: &'a str,
        port_name: &'a str,
    ) -> Call<'a, Option<SocketAddr>> {
        Box::pin(async move {
            let api: Api<Service> = Api::namespaced(self.client.clone(), namespace);
            let call = format!("read service {namespace}/{service}");
            let spec = call_with_timeout(call, api.get(service))
                .await?
                .spec
                .unwrap_or_default();
            let ip = spec.cluster_ip.and_then(|ip| ip.parse::<IpAddr>().ok());
            let mut ports = spec.ports.into_iter().flatten();
            let named = ports.find(|candidate| candidate.name.as_deref() == Some(port_name));
            let number = named.and_then(|candidate| u16::try_from(candidate.port).ok());
            Ok(ip.zip(number).map(|(ip, number)| SocketAddr::new(ip, number)))
        })
    }
}
