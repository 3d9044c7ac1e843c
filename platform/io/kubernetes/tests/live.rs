//! The adapter against a real API server. Skipped with a note if there is none.
//!
//! Uses the context that `TALLY_TEST_CONTEXT` names (`kind-tally-dev` by default) and only if it is one of kind's. Everything
//! is created in a separate namespace, which is always deleted at the end.

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    reason = "a set-up that fails must fail the test"
)]

#[path = "../../../../tests/support/skip.rs"]
mod skip;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use k8s_openapi::api::core::v1::{ConfigMap, Namespace};
use kube::api::{DeleteParams, PostParams};
use kube::{Api, Client};
use serde_json::json;
use tally_kubernetes::{Access, connect};
use tally_model::{Layer, NodeId, Pod, PodPhase, PodSpec, Service, SetId};
use tally_platform_kubernetes::{Autoscaler, Autoscalers, Kubernetes, Metric, Settings, Template};
use tally_ports::{Cluster, Source};

const CALL_TIMEOUT: Duration = Duration::from_secs(20);
static NEXT: AtomicU32 = AtomicU32::new(0);

/// A namespace that is deleted when it is dropped.
struct TestNamespace {
    client: Client,
    name: String,
}

impl TestNamespace {
    async fn make(client: Client) -> Self {
        let name = format!(
            "tally-test-{}-{}",
            std::process::id(),
            NEXT.fetch_add(1, Ordering::Relaxed)
        );
        let namespace: Namespace = serde_json::from_value(json!({ "metadata": { "name": name } })).unwrap();
        let api: Api<Namespace> = Api::all(client.clone());
        api.create(&PostParams::default(), &namespace).await.unwrap();
        let owner: ConfigMap = serde_json::from_value(json!({ "metadata": { "name": "owner" } })).unwrap();
        let configs: Api<ConfigMap> = Api::namespaced(client.clone(), &name);
        configs.create(&PostParams::default(), &owner).await.unwrap();
        Self { client, name }
    }

    fn cluster(&self) -> Kubernetes {
        let template = json!({ "spec": {
            "automountServiceAccountToken": false, "terminationGracePeriodSeconds": 0,
            "containers": [{ "name": "tally", "image": "tally:dev", "imagePullPolicy": "Never" }],
        }});
        let settings = Settings {
            namespace: self.name.clone(),
            template: Template::parse(&template.to_string(), None).unwrap(),
            owner: Some("owner".into()),
            port: 7000,
        };
        Kubernetes::new(self.client.clone(), settings)
    }
}

impl Drop for TestNamespace {
    fn drop(&mut self) {
        let (client, name) = (self.client.clone(), self.name.clone());
        // The drop may happen while a runtime unwinds, so use a new thread with its own runtime.
        let removal = std::thread::spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread()
                .enable_all()
                .build()
                .unwrap();
            runtime.block_on(async {
                let api: Api<Namespace> = Api::all(client);
                api.delete(&name, &DeleteParams::default()).await.map(|_| ())
            })
        });
        assert!(
            removal.join().unwrap().is_ok(),
            "the test's namespace was not removed"
        );
    }
}

/// A client, or the reason why there is none.
async fn client() -> Result<Client, String> {
    let context = std::env::var("TALLY_TEST_CONTEXT").unwrap_or_else(|_| "kind-tally-dev".into());
    if !context.starts_with("kind-") {
        return Err(format!("context {context} is not one of kind's"));
    }
    let client = connect(&Access::Context(context))
        .await
        .map_err(|error| error.to_string())?;
    let version = tokio::time::timeout(CALL_TIMEOUT, client.apiserver_version()).await;
    match version {
        Ok(Ok(_)) => Ok(client),
        Ok(Err(error)) => Err(error.to_string()),
        Err(_) => Err("the API server does not answer".into()),
    }
}

macro_rules! live {
    () => {
        match client().await {
            Ok(client) => TestNamespace::make(client).await,
            Err(reason) => {
                skip::skip(format_args!(
                    "no kind cluster ({reason}); deploy/kind/cluster.sh up makes one"
                ));
                return;
            }
        }
    };
}

fn spec(incarnation: u32) -> PodSpec {
    let set = SetId {
        layer: Layer::Add,
        number: 1,
    };
    PodSpec {
        node: NodeId::Worker(set),
        incarnation,
        config: String::new(),
    }
}

/// Reads the watch until it reports `phase` for the pod.
async fn await_phase(
    watch: &mut tally_ports::BoxSource<tally_model::PodEvent>,
    name: &str,
    phase: PodPhase,
) -> Pod {
    let wait = async {
        loop {
            let events = Source::next(watch.as_mut()).await.expect("the watch goes on");
            if let Some(event) = events
                .into_iter()
                .find(|event| event.pod.name == name && event.pod.phase == phase)
            {
                return event.pod;
            }
        }
    };
    tokio::time::timeout(CALL_TIMEOUT, wait)
        .await
        .expect("the watch tells what happened")
}

/// Create and delete are idempotent, existing objects are listed, deletions are reported.
#[tokio::test(flavor = "multi_thread")]
async fn pods_and_services_are_managed_and_watched() {
    let namespace = live!();
    let cluster = namespace.cluster();
    let mut watch = cluster.watch_pods().await.unwrap();
    assert_eq!(Source::next(watch.as_mut()).await, Some(Vec::new()));
    let created = cluster.create_pod(&spec(0)).await.unwrap();
    let again = cluster.create_pod(&spec(0)).await.unwrap();
    assert_eq!(
        (created.name.as_str(), created.node),
        ("add-1-worker-0", spec(0).node)
    );
    assert_eq!(again.name, created.name);
    await_phase(&mut watch, "add-1-worker-0", PodPhase::Starting).await;
    cluster.create_pod(&spec(1)).await.unwrap();
    let names = |pods: Vec<Pod>| pods.into_iter().map(|pod| pod.name).collect::<Vec<_>>();
    assert_eq!(
        names(cluster.list_pods().await.unwrap()),
        ["add-1-worker-0", "add-1-worker-1"]
    );
    assert_eq!(cluster.get_pod("nobody").await.unwrap(), None);
    cluster.delete_pod("add-1-worker-0").await.unwrap();
    cluster.delete_pod("add-1-worker-0").await.unwrap();
    await_phase(&mut watch, "add-1-worker-0", PodPhase::Gone).await;
    let service = Service {
        name: "add".into(),
        operation: Layer::Add,
        endpoints: Vec::new(),
    };
    cluster.create_service(&service).await.unwrap();
    cluster.create_service(&service).await.unwrap();
    // Ignore the endpoints: Kubernetes fills them in later.
    let bare = |found: Service| Service {
        endpoints: Vec::new(),
        ..found
    };
    let found = cluster.get_service("add").await.unwrap();
    assert_eq!(found.map(bare), Some(service.clone()));
    let listed = cluster.list_services().await.unwrap();
    assert_eq!(listed.into_iter().map(bare).collect::<Vec<_>>(), [service]);
    cluster.delete_service("add").await.unwrap();
    cluster.delete_service("add").await.unwrap();
    assert_eq!(cluster.get_service("add").await.unwrap(), None);
}

/// Deleting the owner deletes its pods (Kubernetes' garbage collector).
#[tokio::test(flavor = "multi_thread")]
async fn pods_are_deleted_with_their_owner() {
    let namespace = live!();
    let cluster = namespace.cluster();
    let mut watch = cluster.watch_pods().await.unwrap();
    cluster.create_pod(&spec(7)).await.unwrap();
    let configs: Api<ConfigMap> = Api::namespaced(namespace.client.clone(), &namespace.name);
    configs.delete("owner", &DeleteParams::default()).await.unwrap();
    await_phase(&mut watch, "add-1-worker-7", PodPhase::Gone).await;
}

/// A live autoscaler on an external metric is stored by the newest version that the server has, and reads back as it was sent.
#[tokio::test(flavor = "multi_thread")]
async fn an_autoscaler_is_applied_by_the_newest_version() {
    let namespace = live!();
    let autoscalers = Autoscalers::discover(namespace.client.clone(), &namespace.name)
        .await
        .unwrap();
    let wanted = Autoscaler {
        up_window: None,
        up_pods: None,
        down_window: None,
        name: "worker-add".into(),
        operation: Layer::Add,
        deployment: "worker-add".into(),
        min: 1,
        max: 8,
        metric: Metric::External {
            name: "tally_layer_depth".into(),
            labels: BTreeMap::from([("operation".into(), "add".into())]),
            average: 4,
        },
    };
    autoscalers.apply(&wanted).await.unwrap();
    let wider = Autoscaler { max: 9, ..wanted };
    autoscalers.apply(&wider).await.unwrap();
    let live = autoscalers.get("worker-add").await.unwrap().expect("it exists");
    assert_eq!(live.spec, wider.spec(), "by {}", autoscalers.version());
    autoscalers.delete_all().await.unwrap();
    autoscalers.delete_all().await.unwrap();
    assert!(autoscalers.get("worker-add").await.unwrap().is_none());
}
