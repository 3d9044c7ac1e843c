//! Kill, pause and corruption of processes on this machine, through the supervisor.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use tally_core::{Fault, FaultError, wait_until};
use tally_history::Effect;
use tally_local::{DiskOrClockFault, HarmCount, MachineStatus, MemberHarm, Operator, OperatorError};
use tally_model::{FaultType, NodeId, PodPhase, SetRecord};

use super::Order;
use super::member::Members;
use super::victims::{SetSource, Victim, choose, replaced};

/// How long an effect may take to be seen.
const EFFECT: Duration = Duration::from_secs(3);
/// How long after its end a fault may take to be healed.
const HEALED: Duration = Duration::from_secs(30);

/// The processes of the local world, as targets of faults.
pub(crate) struct LocalField {
    operator: Operator,
    sets: Box<dyn FnMut() -> Result<Vec<SetRecord>, FaultError> + Send>,
}

impl std::fmt::Debug for LocalField {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("LocalField").finish_non_exhaustive()
    }
}

impl LocalField {
    /// Over the supervisor at `supervisor`; `sets` asks the gateway for the newest set records.
    ///
    /// # Errors
    /// If there is no way to talk to the supervisor.
    pub(crate) fn new(
        supervisor: SocketAddr,
        sets: impl FnMut() -> Result<Vec<SetRecord>, FaultError> + Send + 'static,
    ) -> Result<Self, FaultError> {
        let operator = Operator::new(supervisor).map_err(|error| FaultError(error.to_string()))?;
        Ok(Self {
            operator,
            sets: Box::new(sets),
        })
    }

    /// Makes the disk or the clock of the control plane fail; returns its process.
    pub(crate) fn inject_disk_or_clock(
        &mut self,
        kind: &str,
        fault: DiskOrClockFault,
        duration: Duration,
    ) -> Result<u32, FaultError> {
        let shaken = self.operator.inject_disk_or_clock(kind, fault, duration);
        shaken.map_err(|error| FaultError(error.to_string()))
    }

    pub(crate) fn status(&mut self) -> Result<MachineStatus, FaultError> {
        self.operator
            .status()
            .map_err(|error| FaultError(error.to_string()))
    }
}

impl SetSource for LocalField {
    fn sets(&mut self) -> Result<Vec<SetRecord>, FaultError> {
        (self.sets)()
    }
}

impl Members for LocalField {
    fn harm(&mut self, victim: &Victim, harms: Vec<MemberHarm>) -> Result<Vec<HarmCount>, FaultError> {
        let told = self.operator.harm(&victim.pod, harms);
        told.map_err(|error| FaultError(error.to_string()))
    }
}

/// A kill or a pause.
pub(crate) struct LocalFault<'a> {
    field: LocalField,
    order: Order,
    now: &'a (dyn Fn() -> u64 + Sync),
    hit: Vec<(Victim, u32)>,
    asked: u64,
    over: Option<Instant>,
}

impl std::fmt::Debug for LocalFault<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("LocalFault")
            .field("order", &self.order)
            .finish_non_exhaustive()
    }
}

impl<'a> LocalFault<'a> {
    /// Creates the fault for `order`; `now` returns nanoseconds since the trial began.
    pub(crate) fn new(field: LocalField, order: Order, now: &'a (dyn Fn() -> u64 + Sync)) -> Self {
        Self {
            field,
            order,
            now,
            hit: Vec::new(),
            asked: 0,
            over: None,
        }
    }

    /// Polls until `seen` returns evidence.
    fn wait_until(
        &mut self,
        limit: Duration,
        mut seen: impl FnMut(&mut Self) -> Result<Option<String>, FaultError>,
    ) -> Result<Effect, FaultError> {
        let now = self.now;
        wait_until(limit, &|| now(), || seen(self))
    }

    fn effect_seen(&mut self) -> Result<Option<String>, FaultError> {
        let mut evidence = Vec::new();
        if self.order.kind == "corrupt" {
            // The supervisor confirmed it when the process reported it; the process may have been replaced since.
            let named = |(victim, process): &(Victim, u32)| {
                format!("process {process} of {} said that it lies", victim.pod)
            };
            return Ok(Some(self.hit.iter().map(named).collect::<Vec<_>>().join(", ")));
        }
        if self.order.kind == "pause" {
            for (victim, process) in &self.hit {
                if process_state(*process) != Some('T') {
                    return Ok(None);
                }
                evidence.push(format!("process {process} of {} is stopped", victim.pod));
            }
            return Ok(Some(evidence.join(", ")));
        }
        let status = self.field.status()?;
        for (victim, process) in &self.hit {
            match how_ended(&status, victim, *process) {
                Some(ended) => {
                    evidence.push(format!("process {process} of {} is gone ({ended})", victim.pod));
                }
                None => return Ok(None),
            }
        }
        Ok(Some(evidence.join(", ")))
    }

    fn healing_seen(&mut self) -> Result<Option<String>, FaultError> {
        if self.order.kind != "kill" {
            return Ok(self.resumed());
        }
        let status = self.field.status()?;
        let control = |(victim, _): &(Victim, u32)| victim.node == NodeId::Control;
        if self.hit.iter().any(control) {
            let (pod, old) = (&status.control_plane.pod, self.hit[0].1);
            let back = pod.phase == PodPhase::Running && pod.process != Some(old);
            // A gateway that returns its sets has read its store.
            return Ok((back && self.field.sets().is_ok())
                .then(|| format!("process {} serves in its place", pod.process.unwrap_or(0))));
        }
        let sets = self.field.sets()?;
        let mut evidence = Vec::new();
        for (victim, _) in &self.hit {
            match replaced(&sets, victim) {
                Some(text) => evidence.push(text),
                None => return Ok(None),
            }
        }
        Ok(Some(evidence.join(", ")))
    }

    /// A resumed process runs, or was replaced while it was stopped.
    fn resumed(&self) -> Option<String> {
        let states = self
            .hit
            .iter()
            .map(|(victim, process)| (victim, process, process_state(*process)));
        let mut evidence = Vec::new();
        for (victim, process, state) in states {
            match state {
                Some('T') => return None,
                Some(_) if is_corrupt(*process) => return None,
                Some(_) => evidence.push(format!("process {process} of {} runs again", victim.pod)),
                None => evidence.push(format!(
                    "process {process} of {} was replaced meanwhile",
                    victim.pod
                )),
            }
        }
        Some(evidence.join(", "))
    }
}

impl Fault for LocalFault<'_> {
    fn set_up(&mut self) -> Result<String, FaultError> {
        let sets = if self.order.aim.role == FaultType::ControlPlane {
            Vec::new()
        } else {
            self.field.sets()?
        };
        self.hit = choose(&self.order, &sets)?
            .into_iter()
            .map(|victim| (victim, 0))
            .collect();
        let names: Vec<String> = self
            .hit
            .iter()
            .map(|(victim, _)| match victim.node {
                NodeId::Control => victim.pod.clone(),
                NodeId::Worker(_) | NodeId::Replica(..) => victim.node.to_string(),
            })
            .collect();
        Ok(names.join(", "))
    }

    fn inject(&mut self) -> Result<(), FaultError> {
        self.asked = (self.now)();
        let mut hit = Vec::new();
        let mut refused = None;
        for (victim, _) in std::mem::take(&mut self.hit) {
            match self
                .field
                .operator
                .inject(&self.order.kind, &victim.pod, self.order.duration)
            {
                Ok(process) => hit.push((victim, process)),
                // While a set's members are killed one by one, the platform may already remove the remaining ones.
                Err(error @ OperatorError::Refused(_)) => refused = Some(FaultError(error.to_string())),
                Err(error) => return Err(FaultError(error.to_string())),
            }
        }
        self.hit = hit;
        if let Some(problem) = refused.filter(|_| self.hit.is_empty()) {
            return Err(problem);
        }
        self.over = Some(Instant::now() + self.order.duration);
        Ok(())
    }

    fn confirm_effect(&mut self) -> Result<Effect, FaultError> {
        // The signal is delivered during the call, so the effect lies between request and answer. Using the earlier time
        // makes the times to detect and to recover upper bounds.
        let seen = self.wait_until(EFFECT, Self::effect_seen)?;
        Ok(Effect {
            at: self.asked,
            ..seen
        })
    }

    fn recover(&mut self) -> Result<(), FaultError> {
        // The supervisor ends it; the platform may have recovered before.
        if self.order.kind != "kill"
            && let Some(over) = self.over
        {
            std::thread::sleep(over.saturating_duration_since(Instant::now()));
        }
        Ok(())
    }

    fn confirm_recovery(&mut self) -> Result<Effect, FaultError> {
        self.wait_until(self.order.duration + HEALED, Self::healing_seen)
    }

    fn clean_up(&mut self) -> Result<(), FaultError> {
        let mine: Vec<String> = self
            .hit
            .iter()
            .map(|(victim, _)| format!("{} {}", self.order.kind, victim.pod))
            .collect();
        if let Some(over) = self.over {
            std::thread::sleep(over.saturating_duration_since(Instant::now()));
        }
        let left = |fault: &mut Self| {
            let on = fault.field.status()?.faults;
            Ok((!on.iter().any(|fault| mine.contains(fault))).then(String::new))
        };
        self.wait_until(EFFECT, left).map(|_| ())
    }
}

/// How the process of a victim ended; none while it runs.
fn how_ended(status: &MachineStatus, victim: &Victim, process: u32) -> Option<String> {
    if process_state(process).is_some_and(|state| state != 'Z') {
        return None;
    }
    let occupant = if victim.node == NodeId::Control {
        Some(&status.control_plane)
    } else {
        status
            .pods
            .iter()
            .find(|occupant| occupant.pod.name == victim.pod)
    };
    let ended = occupant
        .map(|occupant| occupant.ended.clone())
        .unwrap_or_default();
    Some(if ended.is_empty() {
        "reaped".to_owned()
    } else {
        ended
    })
}

/// Whether the name of a process shows that it answers wrongly.
fn is_corrupt(process: u32) -> bool {
    tally_supervisor::has_name(process, c"tally-corrupt")
}

/// The state letter of a process in `/proc`; none if the process does not exist.
pub(super) fn process_state(process: u32) -> Option<char> {
    Some(tally_supervisor::Process::read(process)?.state)
}
