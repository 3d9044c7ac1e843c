//! `node-kill`: the node of a pod is gone for a while, and everything on it.
//!
//! Before the kill, a note of the outage is saved in the cluster, so that a later run can restart the node if this run
//! dies.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use k8s_openapi::api::core::v1::Node;
use kube::Api;
use tally_core::{Fault, FaultError, HoldKind, Injection};
use tally_history::{Effect, PodState};
use tally_kubernetes::watch_named;

use super::pod_loss::{candidate_pods, selected_uids};
use crate::cluster::Cluster;
use crate::docker::{Ending, Outage};
use crate::restore::Undo;
use crate::view::WorkloadState;

/// How long a node may take to serve again: its kubelet starts first, then that starts the pods.
const RECOVERY_TIMEOUT: Duration = Duration::from_mins(5);

/// The outage of one node.
pub(crate) struct NodeKill<'a> {
    cluster: &'a Cluster,
    injection: Injection<'a>,
    /// The uids of the pods whose node may be killed. Default: those of the selector.
    candidates: Option<BTreeSet<String>>,
    loss: Loss,
    /// Set while the node is down.
    outage: Option<Outage>,
}

/// What the workload loses with the node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Loss {
    node: String,
    /// The workload's pods on it that were ready, by uid, with how often their containers had been started again.
    pods: BTreeMap<String, u32>,
    /// How many pods of the workload were ready before the fault, on all nodes.
    ready_before: usize,
}

impl<'a> NodeKill<'a> {
    pub(crate) fn new(
        cluster: &'a Cluster,
        candidates: Option<BTreeSet<String>>,
        injection: Injection<'a>,
    ) -> Self {
        Self {
            cluster,
            injection,
            candidates,
            loss: Loss::default(),
            outage: None,
        }
    }

    /// Restarts the node if it is down. The outage note stays if that fails.
    fn end_outage(&mut self) -> Result<Ending, FaultError> {
        let Some(outage) = self.outage.take() else {
            return Ok(Ending::AsPlanned);
        };
        let ending = outage.end()?;
        self.remove_note();
        Ok(ending)
    }

    fn undo(&self) -> Undo {
        Undo::StartNode(self.loss.node.clone())
    }

    /// Removes the outage note. A stale note is harmless: it only causes a running node to be started.
    fn remove_note(&self) {
        if let Err(problem) = self.cluster.remove_undo(&self.undo()) {
            tracing::warn!(%problem, "the note of an outage is left");
        }
    }

    /// Waits until the kubelet of the node says that it takes pods.
    async fn wait_until_node_is_ready(&self) {
        let api: Api<Node> = Api::all(self.cluster.server.client.clone());
        let node = watch_named(api, &self.loss.node);
        node.until(|nodes| nodes.iter().any(|node| is_ready(node))).await;
    }
}

fn is_ready(node: &Node) -> bool {
    let conditions = node.status.as_ref().and_then(|status| status.conditions.as_ref());
    let mut conditions = conditions.into_iter().flatten();
    conditions.any(|condition| condition.type_ == "Ready" && condition.status == "True")
}

/// Picks a random pod and its node, one of `nodes`, if enough pods are ready on other nodes. The node's pods count as
/// lost from then on.
fn choose_node(
    state: &mut WorkloadState,
    fault: &str,
    selected: Option<&BTreeSet<String>>,
    nodes: &[String],
    min_ready: u32,
    seed: u64,
) -> Result<Loss, FaultError> {
    let node_of = |pod: &PodState| pod.node.clone().unwrap_or_default();
    let ready_elsewhere = |node: &str| state.ready().filter(|pod| node_of(pod) != node).count();
    // One entry per pod, so a node with more pods is more likely to be picked.
    let hosts: Vec<String> = candidate_pods(state, selected)?
        .into_iter()
        .map(node_of)
        .collect();
    let killable: Vec<&String> = hosts.iter().filter(|host| nodes.contains(host)).collect();
    let expendable: Vec<&String> = killable
        .iter()
        .copied()
        .filter(|host| ready_elsewhere(host) >= min_ready as usize)
        .collect();

    let Some(last) = killable.last() else {
        let distinct_hosts: BTreeSet<String> = hosts.into_iter().collect();
        let host_names = Vec::from_iter(distinct_hosts).join(", ");
        return Err(FaultError(format!(
            "the pods are on {host_names}, and the API server or the load needs that"
        )));
    };
    if expendable.is_empty() {
        return Err(FaultError(format!(
            "without node {last} only {} pod(s) would be ready, and `min_ready = {min_ready}` must stay",
            ready_elsewhere(last)
        )));
    }

    let node = String::clone(expendable[(seed % expendable.len() as u64) as usize]);
    let ready_on_node = state.ready().filter(|pod| node_of(pod) == node);
    let loss = Loss {
        pods: ready_on_node.map(|pod| (pod.uid.clone(), pod.restarts)).collect(),
        ready_before: state.ready().count(),
        node,
    };
    for uid in loss.pods.keys() {
        state.holds.claim(fault, uid.clone());
    }
    Ok(loss)
}

/// Evidence of recovery: each lost pod was restarted or is gone, and as many are ready as before, or as are desired. Readiness
/// alone is not enough: until the kubelet is back, the API reports dead pods as ready.
fn recovery_evidence(state: &WorkloadState, loss: &Loss) -> Option<String> {
    let is_back = |(uid, restarts): (&String, &u32)| {
        let pod = state.pods.get(uid);
        pod.is_none_or(|pod| pod.ready && pod.restarts > *restarts)
    };
    let ready = state.pods.values().filter(|pod| pod.ready).count();
    let wanted = state.size.map_or(usize::MAX, |[wanted, ..]| wanted as usize);
    let has_recovered = loss.pods.iter().all(is_back) && ready >= loss.ready_before.min(wanted);
    has_recovered.then(|| format!("{ready} pods are ready"))
}

impl Fault for NodeKill<'_> {
    fn set_up(&mut self) -> Result<String, FaultError> {
        let selected = match self.candidates.take() {
            None => selected_uids(self.cluster, self.injection.selector)?,
            Some(uids) => Some(uids),
        };
        let min_ready = self.cluster.workload.min_ready;
        let (nodes, seed) = (&self.cluster.killable_machines, self.injection.seed);
        self.loss = self.cluster.view.with(|state| {
            choose_node(
                state,
                self.injection.name,
                selected.as_ref(),
                nodes,
                min_ready,
                seed,
            )
        })?;
        Ok(self.loss.node.clone())
    }

    fn inject(&mut self) -> Result<(), FaultError> {
        let node = &self.loss.node;
        self.cluster.save_undo(self.undo())?;
        self.injection.begin();
        match Outage::begin(node, self.injection.duration) {
            Ok(outage) => self.outage = Some(outage),
            Err(problem) => {
                self.remove_note();
                return Err(problem);
            }
        }
        Ok(())
    }

    fn confirm_effect(&mut self) -> Result<Effect, FaultError> {
        let outage = self.outage.as_mut().ok_or("it was not begun")?;
        outage.wait_until_killed()?;
        let Loss { node, pods, .. } = &self.loss;
        Ok(self.injection.effect(format!(
            "node {node} does not run, and had {} ready pod(s)",
            pods.len()
        )))
    }

    fn recover(&mut self) -> Result<(), FaultError> {
        self.injection.wait();
        self.end_outage()?.require_as_planned()
    }

    fn confirm_recovery(&mut self) -> Result<Effect, FaultError> {
        let Loss { node, .. } = &self.loss;
        let seen = self
            .cluster
            .view
            .wait(RECOVERY_TIMEOUT, |state| recovery_evidence(state, &self.loss));
        let evidence =
            seen.ok_or_else(|| FaultError(format!("its pods were not ready within {RECOVERY_TIMEOUT:?}")))?;
        let runtime = &self.cluster.server.runtime;
        let ready = runtime.block_on(async {
            tokio::time::timeout(RECOVERY_TIMEOUT, self.wait_until_node_is_ready()).await
        });
        ready.map_err(|_| FaultError(format!("node {node} was not ready within {RECOVERY_TIMEOUT:?}")))?;
        Ok(self
            .injection
            .recovery(format!("node {node} is ready, and {evidence}")))
    }

    fn clean_up(&mut self) -> Result<(), FaultError> {
        self.end_outage()?;
        let view = &self.cluster.view;
        view.with(|state| state.holds.release_all(self.injection.name, HoldKind::Claim));
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Pods by name, each with its node and how often it was started again; all are ready.
    fn now(pods: &[(&str, &str, u32)]) -> WorkloadState {
        let mut state = WorkloadState::default();
        state.size = Some([pods.len() as u32, 0, 0]);
        for (name, node, restarts) in pods {
            let pod = PodState {
                name: (*name).into(),
                uid: (*name).into(),
                node: Some((*node).into()),
                ready: true,
                restarts: *restarts,
                ..PodState::default()
            };
            state.pods.insert(pod.uid.clone(), pod);
        }
        state
    }

    const THREE: &[(&str, &str, u32)] = &[("a", "one", 0), ("b", "two", 0), ("c", "two", 3)];

    /// All pods on a node count as lost, not only the victim, and protected nodes are never chosen.
    #[test]
    fn a_node_is_killed_only_if_enough_pods_stay() {
        let node = |nodes: &[&str], min_ready, seed| {
            let nodes: Vec<String> = nodes.iter().map(|name| (*name).to_owned()).collect();
            choose_node(&mut now(THREE), "loss", None, &nodes, min_ready, seed).map(|loss| loss.node)
        };
        assert_eq!(node(&["one", "two"], 1, 0), Ok("one".to_owned()));
        assert_eq!(node(&["one", "two"], 1, 2), Ok("two".to_owned()));
        // One pod would be left without node two.
        for seed in 0..9 {
            assert_eq!(node(&["one", "two"], 2, seed), Ok("one".to_owned()));
        }
        assert!(node(&["two"], 2, 0).is_err_and(|FaultError(why)| why.contains("only 1 pod(s)")));
        assert!(node(&["other"], 0, 0).is_err_and(|FaultError(why)| why.contains("one, two")));
    }

    /// A second fault at the same time finds the pods of the first node gone, although the API calls them ready.
    #[test]
    fn two_faults_do_not_count_the_same_pods() {
        let nodes = ["one".to_owned(), "two".to_owned()];
        let mut state = now(THREE);
        assert!(choose_node(&mut state, "loss", None, &nodes, 1, 0).is_ok());
        assert!(choose_node(&mut state, "loss", None, &nodes, 1, 0).is_err());
    }

    /// Stale readiness from a dead node is no recovery; restarted pods are, on that node or another.
    #[test]
    fn a_node_is_back_with_its_pods() {
        let loss = choose_node(&mut now(THREE), "loss", None, &["two".to_owned()], 1, 0).unwrap();
        assert_eq!(
            loss.pods,
            BTreeMap::from([("b".to_owned(), 0), ("c".to_owned(), 3)])
        );
        for (pods, is_back) in [
            (THREE, false),
            (&[("a", "one", 0), ("b", "two", 1), ("c", "two", 3)], false),
            (&[("a", "one", 0), ("b", "two", 1), ("c", "two", 4)], true),
            (&[("a", "one", 0), ("d", "one", 0), ("e", "two", 0)], true),
        ] {
            assert_eq!(
                recovery_evidence(&now(pods), &loss).is_some(),
                is_back,
                "{pods:?}"
            );
        }
        let mut fewer = now(&[("a", "one", 0)]);
        assert!(
            recovery_evidence(&fewer, &loss).is_some(),
            "no more are asked for"
        );
        fewer.size = Some([3, 0, 0]);
        assert_eq!(recovery_evidence(&fewer, &loss), None);
    }
}
