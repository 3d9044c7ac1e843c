//! Warm spares: pods that run without an identity, so that a repair neither starts nor deletes a pod.
//!
//! A spare becomes a member by getting that member's labels, and its process learns the identity from the fleet's `Describe`
//! call. All state is in the pods' metadata, so a restarted fleet continues where the last one stopped.

use std::io::ErrorKind;
use std::time::Duration;

use futures::future::BoxFuture;
use k8s_openapi::api::core::v1::Pod as KubePod;
use kube::ResourceExt;
use kube::api::{ListParams, Patch, PatchParams};
use serde_json::json;
use tally_kubernetes::{Error, call_with_timeout, watch_objects};
use tally_model::{Pod, PodPhase, PodSpec, Scaling};
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};

use super::Kubernetes;
use crate::fact::PodSummary;
use crate::labels::{COMPONENT, NODE, PART_OF, PLATFORM, SPARE, STARTED_AS_SPARE};
use crate::pod::{has_memory_for, labels_of, read_pod};

/// How long the pod of a dead member is kept: until the repair is over, and the next spare has started.
const DELETION_DELAY: Duration = Duration::from_secs(5);
/// A pod whose process has exited refuses a connection within one round trip.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(100);

/// The result of looking for a member's pod.
pub(super) struct MemberLookup {
    pub(super) pod: Option<KubePod>,
    /// All pods that were started as spares, including those that are members by now.
    started_as_spares: Vec<KubePod>,
}

fn spare_selector() -> String {
    format!("{PART_OF}={PLATFORM},{COMPONENT}={SPARE}")
}

impl Kubernetes {
    /// Replaces members by warm spares, of which [`Kubernetes::keep_spares`] keeps `count`.
    #[must_use]
    pub const fn with_spares(mut self, count: u32) -> Self {
        self.spare_count = count;
        self
    }

    /// Starts the spares, and another whenever one was used or lost. With `run_functions` they have the memory for that.
    /// Runs until it is dropped.
    pub fn keep_spares(self, run_functions: bool) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            let mut changes = watch_objects(self.api::<KubePod>(), &spare_selector());
            loop {
                if let Err(error) = self.refill(run_functions).await {
                    tracing::warn!(%error, "a spare was not started and is tried again");
                } else if changes.next().await.is_none() {
                    return;
                }
                sleep(Scaling::SPARE_REFILL_DELAY).await;
            }
        })
    }

    /// Deletes the spares that have ended, and starts as many as are missing.
    async fn refill(&self, run_functions: bool) -> Result<(), Error> {
        let mut missing = self.spare_count;
        for pod in self.list_matching(&spare_selector()).await? {
            if !PodSummary::read(&pod).gone {
                missing = missing.saturating_sub(1);
            } else if pod.metadata.deletion_timestamp.is_none() {
                self.delete::<KubePod>("pod", &pod.name_any()).await?;
            }
        }
        for _ in 0..missing {
            let spare = self
                .settings
                .template
                .spare_pod(run_functions, self.owner().await?);
            self.create("pod", SPARE, &spare).await?;
        }
        Ok(())
    }

    pub(super) async fn list_matching(&self, labels: &str) -> Result<Vec<KubePod>, Error> {
        let (api, params) = (self.api::<KubePod>(), ListParams::default().labels(labels));
        Ok(call_with_timeout("list pods".into(), api.list(&params))
            .await?
            .items)
    }

    /// Finds the pod of the member `name`: the pod of that name, or else the former spare that became this member.
    pub(super) async fn find_member(&self, name: &str) -> Result<MemberLookup, Error> {
        let api = self.api::<KubePod>();
        let get = call_with_timeout(format!("get pod {name}"), api.get_opt(name));
        let (named, spares) = futures::future::try_join(get, self.list_matching(STARTED_AS_SPARE)).await?;
        let is_member =
            |pod: &&KubePod| read_pod(pod, self.settings.port).is_some_and(|pod| pod.name == name);
        let pod = named.or_else(|| spares.iter().find(is_member).cloned());
        Ok(MemberLookup {
            pod,
            started_as_spares: spares,
        })
    }

    /// Turns a spare into the member of `spec`, unless that has a pod already. None if a pod has to be created: no spare is
    /// ready and large enough, or the member is not a replacement.
    pub(super) async fn claim_spare(&self, spec: &PodSpec) -> Result<Option<Pod>, Error> {
        let is_replacement = spec.incarnation > 0;
        if self.spare_count == 0 || !is_replacement {
            return Ok(None);
        }
        let lookup = self.find_member(&spec.name()).await?;
        if let Some(pod) = lookup.pod {
            return Ok(read_pod(&pod, self.settings.port));
        }
        let (api, params) = (self.api::<KubePod>(), PatchParams::default());
        let lost_nodes = self.lost_nodes().await?;
        for spare in lookup.started_as_spares {
            let PodSummary {
                name,
                component,
                ready,
                host,
                ..
            } = PodSummary::read(&spare);
            let is_suitable = component == SPARE && ready && has_memory_for(&spare, spec.node);
            if !is_suitable || host.is_some_and(|host| lost_nodes.contains(&host)) {
                continue;
            }
            // With the version, only one of two concurrent repairs gets this spare.
            let patch = Patch::Merge(json!({ "metadata": {
                "resourceVersion": spare.resource_version(),
                "labels": labels_of(spec),
                "annotations": { NODE: spec.node.to_string() },
            }}));
            match call_with_timeout(format!("claim spare {name}"), api.patch(&name, &params, &patch)).await {
                Ok(pod) => {
                    self.add_to_budget(&pod, spec.node).await;
                    return Ok(read_pod(&pod, self.settings.port));
                }
                // Patching is forbidden, the spare is gone, or it has changed, e.g. because another repair took it.
                Err(error) if matches!(error.code(), Some(403 | 404 | 409)) => {
                    tracing::warn!(%error, "a spare was not used");
                }
                Err(error) => return Err(error),
            }
        }
        Ok(None)
    }

    /// Deletes the pod of a member: after a delay if its process has exited, and otherwise at once, because a hung or Byzantine
    /// process could still disturb its set.
    pub(super) async fn delete_member_pod(&self, name: &str) -> Result<(), Error> {
        let Some(pod) = self.find_member(name).await?.pod else {
            return Ok(());
        };
        if pod.metadata.deletion_timestamp.is_some() {
            return Ok(());
        }
        if let Some(member) = read_pod(&pod, self.settings.port)
            && has_exited(&member).await
        {
            sleep(DELETION_DELAY).await;
        }
        self.delete::<KubePod>("pod", &pod.name_any()).await
    }
}

/// The kubelet reports an exit only about a second later, so the pod's port is tried too.
async fn has_exited(pod: &Pod) -> bool {
    let Some(address) = &pod.address else {
        return pod.phase == PodPhase::Gone;
    };
    let connected = timeout(CONNECT_TIMEOUT, TcpStream::connect(address)).await;
    matches!(connected, Ok(Err(error)) if error.kind() == ErrorKind::ConnectionRefused)
}
