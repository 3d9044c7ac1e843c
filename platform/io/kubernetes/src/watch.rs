//! Turns a Kubernetes pod watch into the platform's pod events.

use std::pin::Pin;

use k8s_openapi::api::core::v1::Pod as KubePod;
use tally_kubernetes::Change;
use tally_model::{PodEvent, PodPhase};
use tally_ports::Source;

use crate::announcement::AnnouncedPods;
use crate::pod::read_pod;

/// Changes of the platform's pods, as the cluster port has them.
#[derive(Debug)]
pub(crate) struct PodWatch {
    pods: AnnouncedPods,
    /// The TCP port on which every pod listens.
    port: u16,
}

impl PodWatch {
    pub(crate) const fn new(pods: AnnouncedPods, port: u16) -> Self {
        Self { pods, port }
    }

    /// `None` if the pod is not a member of the platform.
    fn event_for(&self, change: Change<KubePod>) -> Option<PodEvent> {
        match change {
            Change::Applied(pod) => read_pod(&pod, self.port).map(|pod| PodEvent { pod }),
            Change::Deleted(pod) => {
                let mut pod = read_pod(&pod, self.port)?;
                pod.phase = PodPhase::Gone;
                pod.address = None;
                Some(PodEvent { pod })
            }
        }
    }
}

impl Source<PodEvent> for PodWatch {
    fn next(&mut self) -> Pin<Box<dyn Future<Output = Option<Vec<PodEvent>>> + Send + '_>> {
        Box::pin(async move {
            let changes = self.pods.next().await?;
            Some(
                changes
                    .into_iter()
                    .filter_map(|change| self.event_for(change))
                    .collect(),
            )
        })
    }
}

#[cfg(test)]
mod tests {
    use futures::{StreamExt, stream};
    use kube::runtime::watcher::Event;
    use serde_json::json;
    use tally_kubernetes::Objects;

    use super::*;
    use crate::Announcements;

    fn pod(name: &str, phase: &str) -> KubePod {
        serde_json::from_value(json!({
            "metadata": {
                "name": name,
                "labels": { "tally.dev/incarnation": "0" },
                "annotations": { "tally.dev/node": "add-1/worker" },
            },
            "status": { "phase": phase, "podIP": "10.0.0.1" },
        }))
        .unwrap()
    }

    /// A deleted pod is gone for the port whatever its last phase, and an empty cluster is reported as empty.
    #[tokio::test]
    async fn a_deleted_pod_is_gone() {
        let events = vec![
            Ok(Event::Init),
            Ok(Event::InitDone),
            Ok(Event::Apply(pod("a", "Running"))),
            Ok(Event::Delete(pod("a", "Running"))),
        ];
        let pods = Objects::from_events(stream::iter(events).boxed());
        let mut watch = PodWatch::new(Announcements::default().apply_to(pods), 7000);
        assert_eq!(Source::next(&mut watch).await, Some(Vec::new()));
        let phase = |events: Option<Vec<PodEvent>>| events.unwrap()[0].pod.phase;
        assert_eq!(phase(Source::next(&mut watch).await), PodPhase::Running);
        assert_eq!(phase(Source::next(&mut watch).await), PodPhase::Gone);
        assert_eq!(Source::next(&mut watch).await, None);
    }
}
