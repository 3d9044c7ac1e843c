//! Faults on Kubernetes: kill a container, delete a pod, kill a machine. Effects are confirmed by a watch on the API
//! server.

mod harm;
mod place;
mod reach;

use std::collections::BTreeSet;
use std::process::Command;
use std::sync::Arc;
use std::time::{Duration, Instant};

use rustix::process::Signal;
use tally_cluster::{Operator, PodFact, SYSTEM, WORKERS};
use tally_core::{Fault, FaultError, wait_until};
use tally_history::Effect;
use tally_model::{FaultType, SetRecord};

use super::Order;
use super::local::process_state;
use super::victims::{Victim, choose, replaced};
use harm::{Process, is_down, kill, kill_machine, outlive};
use place::{is_at, serves, successor, told_of};

pub(crate) use reach::ClusterField;

/// How long an effect may take to be seen: a busy kubelet reports late, and one that is gone is noticed after 40 s.
const EFFECT: Duration = Duration::from_mins(1);
/// How long after its end a fault may take to be healed.
const HEALED: Duration = Duration::from_mins(2);
/// The roles of the control plane.
const CONTROL: [&str; 5] = ["gateway", "scheduler", "fleet", "admin", "autoscaler"];

type Sets = Box<dyn FnMut() -> Result<Vec<SetRecord>, FaultError> + Send>;

/// A victim: the pod before the fault, and its place in a set if it has one.
#[derive(Debug)]
struct PodVictim {
    pod: PodFact,
    victim: Option<Victim>,
    /// The id of the paused process.
    process: Option<u32>,
}

/// A fault of any kind that Kubernetes can have.
pub(crate) struct ClusterFault<'a> {
    operator: Arc<Operator>,
    sets: Sets,
    order: Order,
    now: &'a (dyn Fn() -> u64 + Sync),
    hit: Vec<PodVictim>,
    /// Uids of the pods before the fault; none of them can be a replacement.
    there: BTreeSet<String>,
    machine: Option<String>,
    asked: u64,
    over: Option<Instant>,
}

impl std::fmt::Debug for ClusterFault<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ClusterFault")
            .field("order", &self.order)
            .finish_non_exhaustive()
    }
}

impl<'a> ClusterFault<'a> {
    /// A fault for `order`. `sets` asks the gateway for the newest set records; `now` returns nanoseconds since the start
    /// of the trial.
    pub(crate) fn new(
        operator: Arc<Operator>,
        sets: impl FnMut() -> Result<Vec<SetRecord>, FaultError> + Send + 'static,
        order: Order,
        now: &'a (dyn Fn() -> u64 + Sync),
    ) -> Self {
        Self {
            operator,
            sets: Box::new(sets),
            order,
            now,
            hit: Vec::new(),
            there: BTreeSet::new(),
            machine: None,
            asked: 0,
            over: None,
        }
    }

    /// The pods of the control plane: only those of the ordered role, if there is one.
    fn control_plane(&self) -> Result<Vec<PodVictim>, FaultError> {
        let part = self.order.aim.part.as_deref();
        let wanted = |pod: &PodFact| match part {
            Some(part) => pod.component == part,
            None => CONTROL.contains(&pod.component.as_str()),
        };
        let pods = self.operator.pods().into_iter();
        let hit: Vec<PodVictim> = pods
            .filter(|pod| pod.namespace == SYSTEM && pod.ready && wanted(pod))
            .map(|pod| PodVictim {
                pod,
                victim: None,
                process: None,
            })
            .collect();
        if hit.is_empty() {
            let part = part.unwrap_or("control plane");
            return Err(FaultError(format!("no pod of the {part} is ready")));
        }
        Ok(hit)
    }

    fn members(&mut self) -> Result<Vec<PodVictim>, FaultError> {
        let victims = choose(&self.order, &(self.sets)()?)?;
        let pods = self.operator.pods();
        // A Deployment's pod is not named after its place in a set, so the address is matched too.
        let is_it = |pod: &PodFact, victim: &Victim| pod.name == victim.pod || is_at(pod, &victim.address);
        let find = |victim: Victim| {
            let mut workers = pods.iter().filter(|pod| pod.namespace == WORKERS);
            let pod = workers.find(|pod| is_it(pod, &victim)).cloned();
            let pod = pod.ok_or_else(|| {
                let Victim { pod, address, .. } = &victim;
                FaultError(format!("there is no pod {pod}, and none at {address:?}"))
            })?;
            Ok(PodVictim {
                pod,
                victim: Some(victim),
                process: None,
            })
        };
        victims.into_iter().map(find).collect()
    }

    /// Stops the process of every victim. A helper process resumes them if this one ends.
    fn pause(&mut self) -> Result<(), FaultError> {
        for hit in &mut self.hit {
            let process = Process::of(&hit.pod).ok_or_else(|| {
                FaultError(format!(
                    "the process of {} is not on this machine, so it cannot be paused",
                    hit.pod.name
                ))
            })?;
            let seconds = self.order.duration.as_secs_f64();
            outlive(&format!("sleep {seconds}; {}", process.line(Signal::CONT)))?;
            process
                .send(Signal::STOP)
                .map_err(|FaultError(why)| FaultError(format!("{} was not paused: {why}", hit.pod.name)))?;
            hit.process = Some(process.number);
        }
        Ok(())
    }

    /// Evidence that all victims are stopped or, with `over`, that none is stopped any more.
    fn pause_seen(&self, over: bool) -> Option<String> {
        let mut evidence = Vec::new();
        for (hit, process) in self.hit.iter().filter_map(|hit| Some((hit, hit.process?))) {
            let state = process_state(process);
            let said = match (over, state) {
                (false, Some('T')) => "is stopped",
                (true, None) => "was replaced meanwhile",
                (true, Some(state)) if state != 'T' => "runs again",
                _ => return None,
            };
            evidence.push(format!("the process of {} {said}", hit.pod.name));
        }
        Some(evidence.join(", "))
    }

    fn healing_seen(&mut self) -> Result<Option<String>, FaultError> {
        if self.order.kind == "pause" {
            return Ok(self.pause_seen(true));
        }
        if let Some(machine) = &self.machine {
            let machines = self.operator.machines().map_err(told)?;
            if !machines.iter().any(|one| one.name == *machine && one.ready) {
                return Ok(None);
            }
        }
        let sets = (self.sets)()?;
        let mut pods = self.operator.pods();
        let mut evidence = Vec::new();
        for hit in &self.hit {
            let text = match &hit.victim {
                Some(victim) if hit.pod.node.is_some() => replaced(&sets, victim),
                // The platform replaces pods that it made; others are replaced by their kubelet or Deployment.
                Some(_) => successor(&mut pods, &hit.pod, &self.there)
                    .filter(|next| serves(&sets, next))
                    .map(|next| told_of(&next)),
                None => successor(&mut pods, &hit.pod, &self.there).map(|next| told_of(&next)),
            };
            match text {
                Some(text) => evidence.push(text),
                None => return Ok(None),
            }
        }
        Ok(Some(evidence.join(", ")))
    }
}

fn told(error: tally_cluster::Error) -> FaultError {
    FaultError(error.to_string())
}

/// What the watch shows of a victim; none while it runs as before.
fn lost(pods: &[PodFact], before: &PodFact) -> Option<String> {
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
        self.hit = if self.order.aim.role == FaultType::ControlPlane {
            self.control_plane()?
        } else {
            self.members()?
        };
        if self.order.kind == "node-kill" {
            let host = self.hit.first().and_then(|hit| hit.pod.host.clone());
            self.machine = Some(host.ok_or("the victim is on no machine yet")?);
        }
        let names = self.hit.iter().map(|hit| match &hit.victim {
            Some(victim) => victim.node.to_string(),
            None => hit.pod.component.clone(),
        });
        Ok(names.collect::<Vec<_>>().join(", "))
    }

    fn inject(&mut self) -> Result<(), FaultError> {
        self.there = self.operator.pods().into_iter().map(|pod| pod.uid).collect();
        self.asked = (self.now)();
        self.over = Some(Instant::now() + self.order.duration);
        match (self.order.kind.as_str(), &self.machine) {
            ("node-kill", Some(machine)) => kill_machine(machine, self.order.duration),
            ("kill", _) => self.hit.iter().try_for_each(|hit| kill(&self.operator, &hit.pod)),
            ("pause", _) => self.pause(),
            ("pod-delete", _) => {
                let mut pods = self.hit.iter().map(|hit| &hit.pod);
                pods.try_for_each(|pod| self.operator.delete(pod, None).map_err(told))
            }
            (kind, _) => Err(FaultError(format!(
                "{kind} is not there on Kubernetes yet: kill, pause, pod-delete and node-kill are"
            ))),
        }
    }

    fn confirm_effect(&mut self) -> Result<Effect, FaultError> {
        let evidence = if let Some(machine) = self.machine.clone() {
            let down = || Ok(is_down(&machine).then(|| format!("machine {machine} does not run")));
            wait_until(EFFECT, self.now, down)?.evidence
        } else if self.order.kind == "pause" {
            wait_until(EFFECT, self.now, || Ok(self.pause_seen(false)))?.evidence
        } else {
            let all_lost = |pods: &[PodFact]| {
                let each: Option<Vec<String>> = self.hit.iter().map(|hit| lost(pods, &hit.pod)).collect();
                each.map(|each| each.join(", "))
            };
            self.operator.wait(EFFECT, "the effect", all_lost).map_err(told)?
        };
        // The effect came between injection and now. Taking the earlier time makes detection and recovery times upper bounds.
        Ok(Effect {
            at: self.asked,
            evidence,
        })
    }

    fn recover(&mut self) -> Result<(), FaultError> {
        // The machine is started again at the end of the fault; the platform and the kubelet do the rest.
        let ends_itself = self.machine.is_some() || self.order.kind == "pause";
        if let (true, Some(over)) = (ends_itself, self.over) {
            std::thread::sleep(over.saturating_duration_since(Instant::now()));
        }
        Ok(())
    }

    fn confirm_recovery(&mut self) -> Result<Effect, FaultError> {
        let now = self.now;
        wait_until(self.order.duration + HEALED, &|| now(), || self.healing_seen())
    }

    fn clean_up(&mut self) -> Result<(), FaultError> {
        let Some(machine) = &self.machine else {
            return Ok(());
        };
        let started = Command::new("docker").args(["start", machine]).output();
        match started {
            Ok(answer) if answer.status.success() => Ok(()),
            Ok(answer) => Err(FaultError(
                String::from_utf8_lossy(&answer.stderr).trim().to_owned(),
            )),
            Err(error) => Err(FaultError(format!("docker: {error}"))),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pod(uid: &str, restarts: u32) -> PodFact {
        PodFact {
            name: "scheduler-x".into(),
            namespace: SYSTEM.into(),
            uid: uid.into(),
            component: "scheduler".into(),
            ready: true,
            running: true,
            restarts,
            ..PodFact::default()
        }
    }

    /// A pod that runs as before is no effect; one that is deleted, replaced or restarted is.
    #[test]
    fn an_effect_needs_a_change_of_the_pod_that_was_hit() {
        let before = pod("a", 0);
        assert_eq!(lost(&[pod("a", 0)], &before), None);
        for pods in [vec![], vec![pod("b", 0)], vec![pod("a", 1)]] {
            assert!(lost(&pods, &before).is_some(), "{pods:?}");
        }
        let deleting = PodFact {
            gone: true,
            ..pod("a", 0)
        };
        assert!(lost(&[deleting], &before).is_some());
    }
}
