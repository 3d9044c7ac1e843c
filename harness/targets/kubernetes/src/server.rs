//! A connection to the API server of the cluster that the experiment allows, for threads that block.

use std::fmt::Debug;
use std::future::Future;
use std::os::unix::process::CommandExt as _;
use std::process::Command;
use std::sync::{Arc, OnceLock};

use kube::api::{ApiResource, Patch, PatchParams};
use kube::config::Kubeconfig;
use kube::core::{DynamicObject, GroupVersionKind};
use kube::{Api, Client};
use tally_config::{Workload, WorkloadName};
use tally_kubernetes::{Access, call_with_timeout, connect, connect_without_retries};
use tally_trial::TrialError;
use tokio::runtime::Runtime;

pub(crate) struct Server {
    pub(crate) context: String,
    pub(crate) client: Client,
    /// For calls where a status of 429 or 503 is an answer to report, not a reason to retry.
    pub(crate) client_without_retries: Client,
    pub(crate) runtime: Runtime,
    /// The version of Kubernetes, such as `v1.20.2`.
    pub(crate) version: String,
    /// The newest version of `autoscaling` with metrics: `v2`.
    pub(crate) autoscaling_version: &'static str,
    /// Why the addresses that it reported can no longer be trusted, or why the port-forward of the load failed.
    pub(crate) lost_reason: Arc<OnceLock<String>>,
}

impl Debug for Server {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Server")
            .field("context", &self.context)
            .finish_non_exhaustive()
    }
}

impl Server {
    /// Connects to the cluster that `workload` may be tested on.
    ///
    /// # Errors
    /// If there is no such context, or its server does not respond.
    pub(crate) fn connect(workload: &Workload) -> Result<Self, TrialError> {
        Self::connect_to_one_of(&workload.contexts)
    }

    /// Connects to one of the contexts that a file allows.
    pub(crate) fn connect_to_one_of(contexts: &[String]) -> Result<Self, TrialError> {
        let context = choose_context(contexts)?;
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(1)
            .enable_all()
            .build()
            .map_err(|error| TrialError::Setup(format!("cannot start a runtime: {error}")))?;
        let failed =
            |error: tally_kubernetes::Error| TrialError::Setup(format!("cluster `{context}`: {error}"));
        let access = Access::Context(context.clone());
        let client = runtime.block_on(connect(&access)).map_err(|error| TrialError::Input {
            what: error.to_string(),
            help: "`contexts` in [safety] are names of contexts of your kubeconfig: kubectl config get-contexts"
                .to_owned(),
        })?;
        let client_without_retries = runtime
            .block_on(connect_without_retries(&access))
            .map_err(failed)?;
        let version = runtime
            .block_on(tally_kubernetes::server_version(&client))
            .map_err(failed)?;
        let autoscaling = runtime
            .block_on(tally_kubernetes::autoscaling_version(&client))
            .map_err(failed)?;
        Ok(Self {
            context,
            client,
            client_without_retries,
            runtime,
            version,
            autoscaling_version: autoscaling,
            lost_reason: Arc::default(),
        })
    }

    /// Spawns a task that keeps checking that the addresses under load still belong to the workload. The task ends with
    /// the reason why they may not, which is stored for the trial to read.
    pub(crate) fn spawn_address_check(&self, task: impl Future<Output = String> + Send + 'static) {
        let lost = Arc::clone(&self.lost_reason);
        self.runtime.spawn(async move { lost.set(task.await) });
    }

    /// `kubectl` for a namespace of this cluster, in its own process group so that Ctrl-C does not reach it.
    pub(crate) fn kubectl(&self, namespace: &str) -> Command {
        let mut command = Command::new("kubectl");
        command
            .args(["--context", &self.context, "--namespace", namespace])
            .process_group(0);
        command
    }

    /// Waits for the response to a call; `what` names it.
    pub(crate) fn call<T>(
        &self,
        what: impl Into<String>,
        work: impl Future<Output = Result<T, kube::Error>>,
    ) -> Result<T, tally_kubernetes::Error> {
        self.runtime.block_on(call_with_timeout(what.into(), work))
    }

    /// Objects of a kind, whatever their fields.
    pub(crate) fn objects(
        &self,
        namespace: &str,
        [group, version, kind, plural]: [&str; 4],
    ) -> Api<DynamicObject> {
        let kind = GroupVersionKind::gvk(group, version, kind);
        let resource = ApiResource::from_gvk_with_plural(&kind, plural);
        Api::namespaced_with(self.client.clone(), namespace, &resource)
    }

    /// The resource usage of a namespace's pods. The API server responds with 503 while the metrics server is down, and retries
    /// would hold up whoever asks.
    pub(crate) fn pod_metrics(&self, namespace: &str) -> Api<DynamicObject> {
        let kind = GroupVersionKind::gvk("metrics.k8s.io", "v1beta1", "PodMetrics");
        let resource = ApiResource::from_gvk_with_plural(&kind, "pods");
        Api::namespaced_with(self.client_without_retries.clone(), namespace, &resource)
    }

    pub(crate) fn autoscalers(&self, namespace: &str) -> Api<DynamicObject> {
        let kind = [
            "autoscaling",
            self.autoscaling_version,
            "HorizontalPodAutoscaler",
            "horizontalpodautoscalers",
        ];
        self.objects(namespace, kind)
    }

    /// Scales the workload to `pods`.
    pub(crate) fn scale(&self, name: &WorkloadName, pods: u64) -> Result<(), tally_kubernetes::Error> {
        let patch = Patch::Merge(serde_json::json!({ "spec": { "replicas": pods } }));
        let (api, parameters) = (self.workloads(name), PatchParams::default());
        self.call(
            format!("scale {name}"),
            api.patch_scale(&name.name, &parameters, &patch),
        )
        .map(drop)
    }

    /// The API for the workload's kind in its namespace.
    pub(crate) fn workloads(&self, name: &WorkloadName) -> Api<DynamicObject> {
        self.objects(
            &name.namespace,
            ["apps", "v1", name.kind.name(), name.kind.plural()],
        )
    }
}

/// The kubeconfig context to use. If the experiment allows several, the current context must be among them, and is
/// chosen.
fn choose_context(allowed: &[String]) -> Result<String, TrialError> {
    if let [only] = allowed {
        return Ok(only.clone());
    }
    let current = Kubeconfig::read().ok().and_then(|file| file.current_context);
    require_allowed(allowed, current.as_deref())
}

fn require_allowed(allowed: &[String], current: Option<&str>) -> Result<String, TrialError> {
    let found = allowed.iter().find(|context| Some(context.as_str()) == current);
    found.cloned().ok_or_else(|| TrialError::Input {
        what: format!(
            "the current context `{}` is not among `contexts` of [safety]",
            current.unwrap_or_default()
        ),
        help: format!(
            "choose one of them: kubectl config use-context {}",
            allowed.join(" | ")
        ),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Of several clusters only one that the file allows is used, and it is the one that kubectl would use.
    #[test]
    fn a_cluster_that_is_not_named_is_not_used() {
        let allowed = ["kind-a".to_owned(), "kind-b".to_owned()];
        assert!(matches!(require_allowed(&allowed, Some("kind-b")), Ok(context) if context == "kind-b"));
        for current in [Some("production"), Some(""), None] {
            assert!(
                matches!(require_allowed(&allowed, current), Err(TrialError::Input { .. })),
                "{current:?}"
            );
        }
    }
}
