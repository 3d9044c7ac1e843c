//! Faults on Kubernetes: kill a container, delete a pod, kill a node. Effects are confirmed by a watch on the API
//! server.
//!
//! The victims are pods of the control plane, or of members.

mod corrupt;
mod etcd;
mod members;
mod process;
mod successor;
mod timers;

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use rustix::process::Signal;
use tally_core::{Fault, FaultError, HoldKind, Injection};
use tally_history::Effect;
use tally_kubernetes_target::Outage;
use tally_model::FaultType;
use tally_platform_cluster::{Operator, PodSummary, REPORT_TIMEOUT, SYSTEM_NAMESPACE, WORKERS_NAMESPACE};
use tally_platform_config::ETCD;

use super::pause::{self, Woken};
use super::victims::{Selection, Victim, current_sets, poll_replacement};
use process::{container, process};
use successor::{describe_successor, has_address, is_in_ready_set, take_successor};

pub(super) use members::ClusterMembers;
pub(crate) use process::require_local_nodes;
pub(crate) use timers::Timers;

/// Timeout for observing the effect: a busy kubelet reports late, and one that is gone is noticed after 40 s.
const EFFECT_TIMEOUT: Duration = Duration::from_mins(1);
/// Timeout for recovery, from the end of the fault.
const RECOVERY_TIMEOUT: Duration = Duration::from_mins(2);
const CONTROL_PLANE_ROLES: [&str; 5] = ["gateway", "scheduler", "fleet", "admin", "autoscaler"];

/// What is done to the victims' pods.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PodAction {
    Kill,
    Pause,
    Corrupt,
    Delete,
    KillNode,
}

/// A victim: the pod before the fault, and its place in a set if it has one.
#[derive(Debug)]
struct PodVictim {
    pod: PodSummary,
    /// `None` for a pod of the control plane.
    member: Option<Victim>,
}

/// A pod or node fault on Kubernetes.
pub(super) struct ClusterFault<'a> {
    operator: &'a Operator,
    timers: &'a Timers,
    gateway: SocketAddr,
    action: PodAction,
    selection: Selection,
    injection: Injection<'a>,
    targets: Vec<PodVictim>,
    /// What was observed when the victims were chosen, as clauses for the evidence of the effect.
    circumstances: Vec<String>,
    /// Uids of the pods before the fault; none of them can be a replacement.
    existing_uids: BTreeSet<String>,
    /// The name of a Kubernetes node; set only for `PodAction::KillNode`.
    node_to_kill: Option<String>,
    /// The outage of that node, while it lasts.
    outage: Option<Outage>,
    corrupted: corrupt::Workers,
    /// Nothing of Tally ends the fault before this.
    earliest_end: Option<Instant>,
    woken: Woken,
}

impl<'a> ClusterFault<'a> {
    pub(super) fn new(
        operator: &'a Operator,
        timers: &'a Timers,
        gateway: SocketAddr,
        action: PodAction,
        selection: Selection,
        injection: Injection<'a>,
    ) -> Self {
        Self {
            operator,
            timers,
            gateway,
            action,
            selection,
            injection,
            targets: Vec::new(),
            circumstances: Vec::new(),
            existing_uids: BTreeSet::new(),
            node_to_kill: None,
            outage: None,
            corrupted: corrupt::Workers::default(),
            earliest_end: None,
            woken: Woken::default(),
        }
    }

    /// The active pods of the control plane: only those of the selected role, if there is one.
    fn control_plane_victims(&self) -> Result<Vec<PodVictim>, FaultError> {
        let role = self.selection.members.part.as_deref();
        let is_selected = |pod: &PodSummary| match role {
            Some(role) => pod.component == role,
            None => CONTROL_PLANE_ROLES.contains(&pod.component.as_str()),
        };
        let pods = self.operator.pods().into_iter();
        let targets: Vec<PodVictim> = pods
            .filter(|pod| pod.namespace == SYSTEM_NAMESPACE && pod.ready && is_selected(pod))
            .filter(|pod| !self.operator.is_standby(pod))
            .map(|pod| PodVictim { pod, member: None })
            .collect();
        if targets.is_empty() {
            let role = role.unwrap_or("control plane");
            return Err(FaultError(format!("no pod of the {role} is ready")));
        }
        Ok(targets)
    }

    fn member_victims(&mut self) -> Result<Vec<PodVictim>, FaultError> {
        let sets = current_sets(self.gateway)?;
        let pods = self.operator.pods();
        // The kubelet delays a container's second restart by 10 s, which an independent failure would not meet.
        let victims = self.selection.choose_sparing(&sets, |set| {
            let mut restarted = pods.iter().filter(|pod| pod.restarts > 0);
            self.action == PodAction::Kill
                && restarted.any(|pod| set.members().any(|member| has_address(pod, &member.address)))
        })?;
        // A Deployment's pod is not named after its place in a set, so the address is matched too.
        let is_match =
            |pod: &PodSummary, victim: &Victim| pod.name == victim.pod || has_address(pod, &victim.address);
        // A member announces itself, and so may serve before the kubelet reports its container.
        let reported = self
            .operator
            .wait_for_pods(REPORT_TIMEOUT, "the victims' containers", |pods| {
                let runs = |victim| pods.iter().any(|pod| pod.running && is_match(pod, victim));
                victims.iter().all(runs).then_some(())
            });
        let pods = if reported.is_ok() {
            self.operator.pods()
        } else {
            pods
        };
        let with_pod = |victim: Victim| {
            let mut workers = pods.iter().filter(|pod| pod.namespace == WORKERS_NAMESPACE);
            let pod = workers.find(|pod| is_match(pod, &victim)).cloned();
            let pod = pod.ok_or_else(|| {
                let Victim { pod, address, .. } = &victim;
                FaultError(format!("there is no pod {pod}, and none at {address:?}"))
            })?;
            Ok(PodVictim {
                pod,
                member: Some(victim),
            })
        };
        victims.into_iter().map(with_pod).collect()
    }

    /// Kills the pod's container. If its process cannot be reached, deletes the pod without a grace period instead.
    fn kill(&self, pod: &PodSummary) -> Result<(), FaultError> {
        container(pod)
            .kill()
            .or_else(|_| self.operator.delete_pod(pod, Some(0)))
            .map_err(FaultError::of)
    }

    /// Returns once the pod's process is stopped. A detached script resumes it even if Tally has exited by then.
    fn pause(&self, pod: &PodSummary) -> Result<(), FaultError> {
        let process = process(pod)?;
        // When the timer fires, the process id may belong to another process, so the script checks its cgroup first.
        let undo = format!(
            "grep -qF {} /proc/{process}/cgroup && {{ {}; }}",
            container(pod).id,
            container(pod).signal_script(process, Signal::CONT)
        );
        self.timers.hold(pod, HoldKind::Pause, self.injection, &undo)?;
        container(pod)
            .pause()
            .map(drop)
            .map_err(|reason| FaultError(format!("{} was not paused: {reason}", pod.name)))
    }

    /// Evidence from the `state` of each victim's process.
    fn describe_processes(
        &self,
        state: impl Fn(&PodSummary) -> std::io::Result<&'static str>,
    ) -> Result<String, FaultError> {
        let evidence_by_pod = self
            .targets
            .iter()
            .map(|PodVictim { pod, .. }| Ok(format!("the process of {} {}", pod.name, state(pod)?)));
        Ok(evidence_by_pod
            .collect::<std::io::Result<Vec<_>>>()
            .map_err(FaultError::of)?
            .join(", "))
    }

    /// Evidence that every victim has recovered; `None` until then. Paused processes are resumed here.
    fn check_recovery(&mut self) -> Result<Option<String>, FaultError> {
        if self.action == PodAction::Corrupt {
            return Ok(self.corrupted.recovery_evidence());
        }
        if self.action == PodAction::Pause {
            let state = |resumed_count| {
                if resumed_count == 0 {
                    "was replaced meanwhile"
                } else {
                    "runs again"
                }
            };
            return self
                .describe_processes(|pod| {
                    self.timers.when_free(pod, HoldKind::Pause, self.injection, || {
                        container(pod).resume().map(state)
                    })
                })
                .map(Some);
        }

        if let Some(node) = &self.node_to_kill {
            let nodes = self.operator.nodes().map_err(FaultError::of)?;
            if !nodes
                .iter()
                .any(|candidate| candidate.name == *node && candidate.ready)
            {
                return Ok(None);
            }
        }

        let mut pods = self.operator.pods();
        let mut evidence = Vec::new();
        for target in &self.targets {
            let recovery = match &target.member {
                // `pod.node` is a position in a set, not a Kubernetes node. The platform replaces such pods itself.
                Some(victim) if target.pod.node.is_some() => poll_replacement(self.gateway, victim)?,
                // Other pods are replaced by their kubelet or Deployment.
                Some(_) => match take_successor(&mut pods, &target.pod, &self.existing_uids) {
                    Some(replacement) if is_in_ready_set(&current_sets(self.gateway)?, &replacement) => {
                        Some(describe_successor(&replacement))
                    }
                    _ => None,
                },
                None => take_successor(&mut pods, &target.pod, &self.existing_uids)
                    .map(|replacement| describe_successor(&replacement)),
            };
            match recovery {
                Some(recovery) => evidence.push(recovery),
                None => return Ok(None),
            }
        }
        Ok(Some(evidence.join(", ")))
    }
}

/// Evidence in `pods` that the pod `before` was deleted or its container ended; `None` while it runs as before.
fn loss_evidence(pods: &[PodSummary], before: &PodSummary) -> Option<String> {
    let current = pods
        .iter()
        .find(|pod| pod.namespace == before.namespace && pod.name == before.name && pod.uid == before.uid);
    match current {
        None => Some(format!("pod {} is deleted", before.name)),
        Some(pod) if pod.restarts > before.restarts || (!pod.running && !pod.last_termination.is_empty()) => {
            Some(format!(
                "the container of {} ended: {}",
                pod.name, pod.last_termination
            ))
        }
        Some(pod) if pod.gone => Some(format!("pod {} is being deleted", pod.name)),
        Some(_) => None,
    }
}

/// Names the platform's pods on a node, all of which are lost with it.
fn describe_node(pods: &[PodSummary], host: &str) -> String {
    let on_node = pods
        .iter()
        .filter(|pod| !pod.gone && pod.host.as_deref() == Some(host));
    let names: Vec<String> = on_node
        .map(|pod| {
            pod.node
                .map_or_else(|| pod.component.clone(), |member| member.to_string())
        })
        .collect();
    format!("the node had {}", names.join(", "))
}

impl Fault for ClusterFault<'_> {
    fn set_up(&mut self) -> Result<String, FaultError> {
        self.targets = if self.selection.members.part.as_deref() == Some(ETCD) {
            let (pod, evidence) = etcd::leader(self.operator)?;
            self.circumstances.push(evidence);
            vec![PodVictim { pod, member: None }]
        } else if self.selection.members.role == FaultType::ControlPlane {
            self.control_plane_victims()?
        } else {
            self.member_victims()?
        };
        if self.action == PodAction::KillNode {
            // A node is killed through the local container of the same name. Only with `kind` (Kubernetes in Docker) is
            // that container known to be the node.
            if !self.operator.context().starts_with("kind-") {
                return Err("only the nodes of kind can be killed".into());
            }
            let host = self.targets.first().and_then(|target| target.pod.host.clone());
            let host = host.ok_or("the victim is on no node yet")?;
            let has_other_nodes = self
                .operator
                .pods()
                .iter()
                .any(|pod| pod.host.as_ref().is_some_and(|other| *other != host));
            if has_other_nodes && host.ends_with("-control-plane") {
                return Err(FaultError(format!(
                    "node {host} is spared, because it runs the API server and receives the load; choose another victim"
                )));
            }
            self.circumstances
                .push(describe_node(&self.operator.pods(), &host));
            self.node_to_kill = Some(host);
        }
        let names = self.targets.iter().map(|target| match &target.member {
            Some(victim) => victim.node.to_string(),
            None => target.pod.component.clone(),
        });
        Ok(names.collect::<Vec<_>>().join(", "))
    }

    fn inject(&mut self) -> Result<(), FaultError> {
        self.existing_uids = self.operator.pods().into_iter().map(|pod| pod.uid).collect();
        self.earliest_end = Some(Instant::now() + self.injection.duration);
        self.injection.begin();
        let mut pods = self.targets.iter().map(|target| &target.pod);
        match self.action {
            PodAction::Kill => pods.try_for_each(|pod| self.kill(pod)),
            PodAction::Pause => pods.try_for_each(|pod| self.pause(pod)),
            PodAction::Corrupt => {
                pods.try_for_each(|pod| self.corrupted.corrupt(pod, self.timers, self.injection))
            }
            PodAction::Delete => {
                pods.try_for_each(|pod| self.operator.delete_pod(pod, None).map_err(FaultError::of))
            }
            PodAction::KillNode => {
                let node = self.node_to_kill.as_ref().ok_or("it was not set up")?;
                self.outage
                    .insert(Outage::begin(node, self.injection.duration)?)
                    .wait_until_killed()
            }
        }
    }

    fn confirm_effect(&mut self) -> Result<Effect, FaultError> {
        let evidence = if let Some(node) = &self.node_to_kill {
            format!("node {node} does not run")
        } else if self.action == PodAction::Corrupt {
            self.corrupted.effect_evidence()
        } else if self.action == PodAction::Pause {
            self.describe_processes(|_| Ok("is stopped"))?
        } else {
            let all_lost = |pods: &[PodSummary]| {
                let evidence_by_pod: Option<Vec<String>> = self
                    .targets
                    .iter()
                    .map(|target| loss_evidence(pods, &target.pod))
                    .collect();
                evidence_by_pod.map(|evidence_by_pod| evidence_by_pod.join(", "))
            };
            self.operator
                .wait_for_pods(EFFECT_TIMEOUT, "the effect", all_lost)
                .map_err(FaultError::of)?
        };
        let clauses = [std::slice::from_ref(&evidence), &self.circumstances].concat();
        Ok(self.injection.effect(clauses.join("; ")))
    }

    fn recover(&mut self) -> Result<(), FaultError> {
        if let (PodAction::Pause, Some(end)) = (self.action, self.earliest_end) {
            let pods = self.targets.iter().map(|target| &target.pod);
            let victims = pods.filter_map(|pod| Some((pod.name.clone(), process(pod).ok()?)));
            self.woken = pause::watch(victims, end);
        }
        // These faults last for their whole duration. A kill or a deletion is over at once, and the platform or the
        // kubelet repairs it.
        if matches!(
            self.action,
            PodAction::KillNode | PodAction::Pause | PodAction::Corrupt
        ) {
            std::thread::sleep(self.injection.remaining());
        }
        self.outage
            .take()
            .map_or(Ok(()), |outage| outage.end()?.require_as_planned())
    }

    fn confirm_recovery(&mut self) -> Result<Effect, FaultError> {
        let timeout = self.injection.duration + RECOVERY_TIMEOUT;
        let recovery = self.injection.poll(timeout, || self.check_recovery())?;
        self.woken.require_gone().map(|()| recovery)
    }

    fn clean_up(&mut self) -> Result<(), FaultError> {
        self.outage.take().map_or(Ok(()), |outage| outage.end().map(drop))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pod(uid: &str, restarts: u32) -> PodSummary {
        PodSummary {
            name: "scheduler-x".into(),
            namespace: SYSTEM_NAMESPACE.into(),
            uid: uid.into(),
            component: "scheduler".into(),
            ready: true,
            running: true,
            restarts,
            ..PodSummary::default()
        }
    }

    /// A deleted, replaced or restarted pod confirms the effect; an unchanged pod does not.
    #[test]
    fn effect_is_confirmed_only_if_the_target_pod_changed() {
        let before = pod("a", 0);
        assert_eq!(loss_evidence(&[pod("a", 0)], &before), None);
        for pods in [vec![], vec![pod("b", 0)], vec![pod("a", 1)]] {
            assert!(loss_evidence(&pods, &before).is_some(), "{pods:?}");
        }
        let deleting = PodSummary {
            gone: true,
            ..pod("a", 0)
        };
        assert!(loss_evidence(&[deleting], &before).is_some());
    }
}
