//! `rollout`: every pod is replaced in turn, as `kubectl rollout restart` does.

use std::collections::BTreeSet;
use std::time::Duration;

use kube::api::{Patch, PatchParams};
use serde_json::json;
use tally_core::{Fault, FaultError, Injection};
use tally_history::Effect;

use crate::cluster::Cluster;
use crate::view::WorkloadState;

/// How long the first new pod may take to be seen.
const EFFECT_TIMEOUT: Duration = Duration::from_mins(1);
/// How long after the fault's duration it may take until every pod is replaced.
const ROLLOUT_TIMEOUT: Duration = Duration::from_mins(10);

/// A new generation of all pods.
pub(crate) struct Rollout<'a> {
    cluster: &'a Cluster,
    injection: Injection<'a>,
    /// Uids of the pods before the rollout.
    old_uids: BTreeSet<String>,
}

impl<'a> Rollout<'a> {
    pub(crate) fn new(cluster: &'a Cluster, injection: Injection<'a>) -> Self {
        Self {
            cluster,
            injection,
            old_uids: BTreeSet::new(),
        }
    }
}

/// Evidence that pods are being replaced.
fn start_evidence(state: &WorkloadState, old_uids: &BTreeSet<String>) -> Option<String> {
    let new_pod = state.pods.values().find(|pod| !old_uids.contains(&pod.uid));
    new_pod.map(|pod| format!("pod {} is new", pod.name))
}

/// Evidence that the rollout is complete: no old pod is left, and the desired number is ready.
fn completion_evidence(state: &WorkloadState, old_uids: &BTreeSet<String>) -> Option<String> {
    let are_all_new = state.pods.keys().all(|uid| !old_uids.contains(uid));
    (are_all_new && state.is_settled()).then(|| format!("all {} pods are new and ready", state.pods.len()))
}

impl Fault for Rollout<'_> {
    fn set_up(&mut self) -> Result<String, FaultError> {
        self.old_uids = self
            .cluster
            .view
            .with(|state| state.pods.keys().cloned().collect());
        Ok(self.cluster.workload.object.to_string())
    }

    fn inject(&mut self) -> Result<(), FaultError> {
        self.injection.begin();
        let name = &self.cluster.workload.object;
        let server = &self.cluster.server;
        // Any new value makes the controller replace the pods; the key is kubectl's.
        let annotations =
            json!({ "kubectl.kubernetes.io/restartedAt": k8s_openapi::jiff::Timestamp::now().to_string() });
        let change = json!({ "spec": { "template": { "metadata": { "annotations": annotations } } } });
        let api = server.workloads(name);
        let patched = server.call(
            format!("restart {name}"),
            api.patch(&name.name, &PatchParams::default(), &Patch::Merge(&change)),
        );
        patched.map(|_| ()).map_err(FaultError::of)
    }

    fn confirm_effect(&mut self) -> Result<Effect, FaultError> {
        let seen = self
            .cluster
            .view
            .wait(EFFECT_TIMEOUT, |state| start_evidence(state, &self.old_uids));
        let evidence =
            seen.ok_or_else(|| FaultError(format!("no new pod was seen within {EFFECT_TIMEOUT:?}")))?;
        Ok(self.injection.effect(evidence))
    }

    fn recover(&mut self) -> Result<(), FaultError> {
        // The workload's controller completes the rollout.
        Ok(())
    }

    fn confirm_recovery(&mut self) -> Result<Effect, FaultError> {
        let limit = self.injection.duration + ROLLOUT_TIMEOUT;
        let seen = self
            .cluster
            .view
            .wait(limit, |state| completion_evidence(state, &self.old_uids));
        let evidence = seen.ok_or_else(|| FaultError(format!("old pods were left after {limit:?}")))?;
        Ok(self.injection.recovery(evidence))
    }

    fn clean_up(&mut self) -> Result<(), FaultError> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use tally_history::PodState;

    use super::*;

    /// A rollout is over when no old pod is left and the new ones are ready, not before.
    #[test]
    fn a_rollout_ends_with_the_last_old_pod() {
        let now = |pods: &[(&str, bool)]| {
            let mut now = WorkloadState::default();
            (now.size, now.are_pods_listed) = (Some([2, 0, 0]), true);
            for (name, ready) in pods {
                let pod = PodState {
                    name: (*name).into(),
                    uid: (*name).into(),
                    ready: *ready,
                    ..PodState::default()
                };
                now.pods.insert(pod.uid.clone(), pod);
            }
            now
        };
        let old_uids = BTreeSet::from(["a".to_owned(), "b".to_owned()]);
        for (pods, has_begun, is_done) in [
            (&[("a", true), ("b", true)][..], false, false),
            (&[("a", true), ("b", true), ("c", false)], true, false),
            (&[("b", true), ("c", true)], true, false),
            (&[("c", true), ("d", false)], true, false),
            (&[("c", true), ("d", true)], true, true),
        ] {
            let now = now(pods);
            let seen = (
                start_evidence(&now, &old_uids).is_some(),
                completion_evidence(&now, &old_uids).is_some(),
            );
            assert_eq!(seen, (has_begun, is_done), "{pods:?}");
        }
    }
}
