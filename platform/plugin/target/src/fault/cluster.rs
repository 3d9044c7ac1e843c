//! Faults on Kubernetes: kill a container, delete a pod, kill a node. Effects are confirmed by a watch on the API
//! server.

mod corrupt;
mod members;
mod process;
mod successor;

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::process::Command;
use std::time::Duration;

use rustix::process::Signal;
use tally_core::{Fault, FaultError, Injection};
use tally_history::Effect;
use tally_model::FaultType;
use tally_platform_cluster::{Operator, PodSummary, SYSTEM, WORKERS};

use super::victims::{Selection, Victim, current_sets, replaced};
use process::{Process, is_down, kill, kill_node, spawn_detached};
use successor::{describe, has_address, serves, successor};

pub(super) use members::ClusterMembers;

/// Timeout for observing the effect: a busy kubelet reports late, and one that is gone is noticed after 40 s.
const EFFECT_TIMEOUT: Duration = Duration::from_mins(1);
/// Timeout for recovery, from the end of the fault.
const RECOVERY_TIMEOUT: Duration = Duration::from_mins(2);
/// The roles of the control plane.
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
    victim: Option<Victim>,
    /// The id of the paused process.
    paused_pid: Option<u32>,
}

/// A pod or node fault on Kubernetes.
pub(super) struct ClusterFault<'a> {
    operator: &'a Operator,
    gateway: SocketAddr,
    action: PodAction,
    selection: Selection,
    injection: Injection<'a>,
    targets: Vec<PodVictim>,
    /// Uids of the pods before the fault; none of them can be a replacement.
    existing_uids: BTreeSet<String>,
    node: Option<String>,
    corrupted: corrupt::Workers,
}

impl<'a> ClusterFault<'a> {
    pub(super) fn new(
        operator: &'a Operator,
        gateway: SocketAddr,
        action: PodAction,
        selection: Selection,
        injection: Injection<'a>,
    ) -> Self {
        Self {
            operator,
            gateway,
            action,
            selection,
            injection,
            targets: Vec::new(),
            existing_uids: BTreeSet::new(),
            node: None,
            corrupted: corrupt::Workers::default(),
        }
    }

    /// The pods of the control plane: only those of the selected role, if there is one.
    fn control_plane(&self) -> Result<Vec<PodVictim>, FaultError> {
        let part = self.selection.members.part.as_deref();
        let wanted = |pod: &PodSummary| match part {
            Some(part) => pod.component == part,
            None => CONTROL_PLANE_ROLES.contains(&pod.component.as_str()),
        };
        let pods = self.operator.pods().into_iter();
        let targets: Vec<PodVictim> = pods
            .filter(|pod| pod.namespace == SYSTEM && pod.ready && wanted(pod))
            .map(|pod| PodVictim {
                pod,
                victim: None,
                paused_pid: None,
            })
            .collect();
        if targets.is_empty() {
            let part = part.unwrap_or("control plane");
            return Err(FaultError(format!("no pod of the {part} is ready")));
        }
        Ok(targets)
    }

    fn members(&mut self) -> Result<Vec<PodVictim>, FaultError> {
        let victims = self.selection.choose(&current_sets(self.gateway)?)?;
        let pods = self.operator.pods();
        // A Deployment's pod is not named after its place in a set, so the address is matched too.
        let is_match =
            |pod: &PodSummary, victim: &Victim| pod.name == victim.pod || has_address(pod, &victim.address);
        let find = |victim: Victim| {
            let mut workers = pods.iter().filter(|pod| pod.namespace == WORKERS);
            let pod = workers.find(|pod| is_match(pod, &victim)).cloned();
            let pod = pod.ok_or_else(|| {
                let Victim { pod, address, .. } = &victim;
                FaultError(format!("there is no pod {pod}, and none at {address:?}"))
            })?;
            Ok(PodVictim {
                pod,
                victim: Some(victim),
                paused_pid: None,
            })
        };
        victims.into_iter().map(find).collect()
    }

    /// Stops the process of every victim. A helper process resumes them if this one ends.
    fn pause(&mut self) -> Result<(), FaultError> {
        for target in &mut self.targets {
            let process = Process::of(&target.pod).ok_or_else(|| {
                FaultError(format!(
                    "the process of {} is not on this host, so it cannot be paused",
                    target.pod.name
                ))
            })?;
            let seconds = self.injection.duration.as_secs_f64();
            spawn_detached(&format!(
                "sleep {seconds}; {}",
                process.shell_command(Signal::CONT)
            ))?;
            process.send(Signal::STOP).map_err(|FaultError(reason)| {
                FaultError(format!("{} was not paused: {reason}", target.pod.name))
            })?;
            target.paused_pid = Some(process.pid);
        }
        Ok(())
    }

    /// Evidence that all victims are stopped or, with `resumed`, that none is stopped any more.
    fn check_pause(&self, resumed: bool) -> Option<String> {
        let mut evidence = Vec::new();
        for (target, process) in self
            .targets
            .iter()
            .filter_map(|target| Some((target, target.paused_pid?)))
        {
            let is_stopped = tally_supervisor::Process::read(process).map(|process| process.is_stopped());
            let text = match (resumed, is_stopped) {
                (false, Some(true)) => "is stopped",
                (true, None) => "was replaced meanwhile",
                (true, Some(false)) => "runs again",
                _ => return None,
            };
            evidence.push(format!("the process of {} {text}", target.pod.name));
        }
        Some(evidence.join(", "))
    }

    fn check_recovery(&mut self) -> Result<Option<String>, FaultError> {
        if self.action == PodAction::Corrupt {
            return Ok(self.corrupted.recovery());
        }
        if self.action == PodAction::Pause {
            return Ok(self.check_pause(true));
        }
        if let Some(node) = &self.node {
            let nodes = self.operator.nodes().map_err(FaultError::of)?;
            if !nodes
                .iter()
                .any(|candidate| candidate.name == *node && candidate.ready)
            {
                return Ok(None);
            }
        }
        let sets = current_sets(self.gateway)?;
        let mut pods = self.operator.pods();
        let mut evidence = Vec::new();
        for target in &self.targets {
            let text = match &target.victim {
                Some(victim) if target.pod.node.is_some() => replaced(&sets, victim),
                // The platform replaces pods that it made; others are replaced by their kubelet or Deployment.
                Some(_) => successor(&mut pods, &target.pod, &self.existing_uids)
                    .filter(|next| serves(&sets, next))
                    .map(|next| describe(&next)),
                None => successor(&mut pods, &target.pod, &self.existing_uids).map(|next| describe(&next)),
            };
            match text {
                Some(text) => evidence.push(text),
                None => return Ok(None),
            }
        }
        Ok(Some(evidence.join(", ")))
    }
}

/// What the watch shows of a victim; none while it runs as before.
fn loss_evidence(pods: &[PodSummary], before: &PodSummary) -> Option<String> {
    let now = pods
        .iter()
        .find(|pod| pod.namespace == before.namespace && pod.name == before.name && pod.uid == before.uid);
    match now {
        None => Some(format!("pod {} is deleted", before.name)),
        Some(pod) if pod.restarts > before.restarts || (!pod.running && !pod.ended.is_empty()) => {
            Some(format!("the container of {} ended: {}", pod.name, pod.ended))
        }
        Some(pod) if pod.gone => Some(format!("pod {} is being deleted", pod.name)),
        Some(_) => None,
    }
}

impl Fault for ClusterFault<'_> {
    fn set_up(&mut self) -> Result<String, FaultError> {
        self.targets = if self.selection.members.role == FaultType::ControlPlane {
            self.control_plane()?
        } else {
            self.members()?
        };
        if self.action == PodAction::KillNode {
            let host = self.targets.first().and_then(|target| target.pod.host.clone());
            self.node = Some(host.ok_or("the victim is on no node yet")?);
        }
        let names = self.targets.iter().map(|target| match &target.victim {
            Some(victim) => victim.node.to_string(),
            None => target.pod.component.clone(),
        });
        Ok(names.collect::<Vec<_>>().join(", "))
    }

    fn inject(&mut self) -> Result<(), FaultError> {
        self.existing_uids = self.operator.pods().into_iter().map(|pod| pod.uid).collect();
        self.injection.begin();
        let mut pods = self.targets.iter().map(|target| &target.pod);
        match self.action {
            PodAction::Kill => pods.try_for_each(|pod| kill(self.operator, pod)),
            PodAction::Pause => self.pause(),
            PodAction::Corrupt => pods.try_for_each(|pod| self.corrupted.add(pod, self.injection)),
            PodAction::Delete => {
                pods.try_for_each(|pod| self.operator.delete(pod, None).map_err(FaultError::of))
            }
            PodAction::KillNode => {
                let node = self.node.as_ref().ok_or("it was not set up")?;
                kill_node(node, self.injection.duration)
            }
        }
    }

    fn confirm_effect(&mut self) -> Result<Effect, FaultError> {
        let evidence = if let Some(node) = self.node.clone() {
            let down = || Ok(is_down(&node).then(|| format!("node {node} does not run")));
            self.injection.poll(EFFECT_TIMEOUT, down)?.evidence
        } else if self.action == PodAction::Corrupt {
            self.corrupted.effect()
        } else if self.action == PodAction::Pause {
            self.injection
                .poll(EFFECT_TIMEOUT, || Ok(self.check_pause(false)))?
                .evidence
        } else {
            let all_lost = |pods: &[PodSummary]| {
                let each: Option<Vec<String>> = self
                    .targets
                    .iter()
                    .map(|target| loss_evidence(pods, &target.pod))
                    .collect();
                each.map(|each| each.join(", "))
            };
            self.operator
                .wait(EFFECT_TIMEOUT, "the effect", all_lost)
                .map_err(FaultError::of)?
        };
        Ok(self.injection.effect(evidence))
    }

    fn recover(&mut self) -> Result<(), FaultError> {
        // The node is started again at the end of the fault; the platform and the kubelet do the rest.
        if matches!(
            self.action,
            PodAction::KillNode | PodAction::Pause | PodAction::Corrupt
        ) {
            std::thread::sleep(self.injection.remaining());
        }
        Ok(())
    }

    fn confirm_recovery(&mut self) -> Result<Effect, FaultError> {
        self.injection
            .poll(self.injection.duration + RECOVERY_TIMEOUT, || {
                self.check_recovery()
            })
    }

    fn clean_up(&mut self) -> Result<(), FaultError> {
        let Some(node) = &self.node else {
            return Ok(());
        };
        let started = Command::new("docker").args(["start", node]).output();
        match started {
            Ok(output) if output.status.success() => Ok(()),
            Ok(output) => Err(FaultError(
                String::from_utf8_lossy(&output.stderr).trim().to_owned(),
            )),
            Err(error) => Err(FaultError(format!("docker: {error}"))),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pod(uid: &str, restarts: u32) -> PodSummary {
        PodSummary {
            name: "scheduler-x".into(),
            namespace: SYSTEM.into(),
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
