//! Kills, pauses or corrupts processes of a platform on this host. A corrupted worker computes wrong results.
//!
//! The supervisor, which starts all of the platform's processes, sends the signals and ends the fault on time. This
//! file requests the fault, and collects evidence of its effect and of the recovery.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use tally_core::{Fault, FaultError, Injection};
use tally_history::Effect;
use tally_local::{HarmCount, LocalStatus, MemberHarm, Operator, OperatorError};
use tally_model::{FaultType, NodeId, PodPhase, SetRecord};
use tally_supervisor::{Process, has_name};

use super::action::Signal;
use super::member::Members;
use super::pause::{self, Woken};
use super::victims::{Selection, Victim, current_sets, poll_replacement};

const EFFECT_TIMEOUT: Duration = Duration::from_secs(3);
/// Timeout for recovery, from the end of the fault.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(30);

/// A connection to the supervisor of a platform on this host.
pub(super) struct Supervisor {
    pub(super) operator: Operator,
    gateway: SocketAddr,
}

impl Supervisor {
    pub(super) fn new(supervisor: SocketAddr, gateway: SocketAddr) -> Result<Self, FaultError> {
        let operator = Operator::new(supervisor).map_err(FaultError::of)?;
        Ok(Self { operator, gateway })
    }

    pub(super) fn status(&mut self) -> Result<LocalStatus, FaultError> {
        self.operator.status().map_err(FaultError::of)
    }
}

impl Members for Supervisor {
    fn sets(&mut self) -> Result<Vec<SetRecord>, FaultError> {
        current_sets(self.gateway)
    }

    fn apply_faults(
        &mut self,
        victim: &Victim,
        faults: Vec<MemberHarm>,
    ) -> Result<Vec<HarmCount>, FaultError> {
        self.operator
            .inject_member_faults(&victim.pod, faults)
            .map_err(FaultError::of)
    }
}

/// A signal to the processes of the victims.
pub(super) struct LocalFault<'a> {
    supervisor: Supervisor,
    signal: Signal,
    selection: Selection,
    injection: Injection<'a>,
    /// The victims with their process ids, which are 0 until the fault is injected.
    victims: Vec<(Victim, u32)>,
    /// Whether the supervisor has accepted the fault.
    is_injected: bool,
    /// The supervisor does not end the fault before this.
    earliest_end: Option<Instant>,
    woken: Woken,
}

impl<'a> LocalFault<'a> {
    pub(super) fn new(
        supervisor: Supervisor,
        signal: Signal,
        selection: Selection,
        injection: Injection<'a>,
    ) -> Self {
        Self {
            supervisor,
            signal,
            selection,
            injection,
            victims: Vec::new(),
            is_injected: false,
            earliest_end: None,
            woken: Woken::default(),
        }
    }

    /// What the supervisor calls the fault.
    const fn name(&self) -> &'static str {
        match self.signal {
            Signal::Kill => "kill",
            Signal::Pause => "pause",
            Signal::Corrupt => "corrupt",
        }
    }

    fn check_effect(&mut self) -> Result<Option<String>, FaultError> {
        let mut evidence = Vec::new();
        match self.signal {
            Signal::Corrupt => {
                // The supervisor has already seen each process confirm it. The process may have been replaced since.
                for (victim, process) in &self.victims {
                    evidence.push(format!("process {process} of {} said that it lies", victim.pod));
                }
            }
            Signal::Pause => {
                for (victim, process) in &self.victims {
                    if !Process::read(*process).is_some_and(|process| process.is_stopped()) {
                        return Ok(None);
                    }
                    evidence.push(format!("process {process} of {} is stopped", victim.pod));
                }
            }
            Signal::Kill => {
                let status = self.supervisor.status()?;
                for (victim, process) in &self.victims {
                    let Some(reason) = exit_reason(&status, victim, *process) else {
                        return Ok(None);
                    };
                    evidence.push(format!("process {process} of {} is gone ({reason})", victim.pod));
                }
            }
        }
        Ok(Some(evidence.join(", ")))
    }

    fn check_recovery(&mut self) -> Result<Option<String>, FaultError> {
        if self.signal != Signal::Kill {
            return Ok(self.resumption_evidence());
        }
        let status = self.supervisor.status()?;
        let is_control_plane = |(victim, _): &(Victim, u32)| victim.node == NodeId::Control;
        if self.victims.iter().any(is_control_plane) {
            let pod = &status.control_plane.pod;
            // The control plane is always the only victim of its fault.
            let (_, killed_process) = self.victims[0];
            let restarted = pod.phase == PodPhase::Running && pod.process != Some(killed_process);
            // A gateway that returns its sets has read its store.
            return Ok((restarted && self.supervisor.sets().is_ok())
                .then(|| format!("process {} serves in its place", pod.process.unwrap_or(0))));
        }
        let mut evidence = Vec::new();
        for (victim, _) in &self.victims {
            match poll_replacement(self.supervisor.gateway, victim)? {
                Some(text) => evidence.push(text),
                None => return Ok(None),
            }
        }
        Ok(Some(evidence.join(", ")))
    }

    /// Evidence that every paused or corrupted process works normally again or was replaced; `None` until then.
    fn resumption_evidence(&self) -> Option<String> {
        let mut evidence = Vec::new();
        for (victim, process) in &self.victims {
            match Process::read(*process) {
                // A worker that computes wrong results shows it in its name.
                Some(now) if now.is_stopped() || has_name(*process, c"tally-corrupt") => return None,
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
        let sets = if self.selection.members.role == FaultType::ControlPlane {
            Vec::new()
        } else {
            self.supervisor.sets()?
        };
        self.victims = self
            .selection
            .choose(&sets)?
            .into_iter()
            .map(|victim| (victim, 0))
            .collect();
        let names: Vec<String> = self
            .victims
            .iter()
            .map(|(victim, _)| match victim.node {
                NodeId::Control => victim.pod.clone(),
                NodeId::Worker(_) | NodeId::Replica(..) => victim.node.to_string(),
            })
            .collect();
        Ok(names.join(", "))
    }

    fn inject(&mut self) -> Result<(), FaultError> {
        self.earliest_end = Some(Instant::now() + self.injection.duration);
        self.injection.begin();
        let mut victims = Vec::new();
        let name = self.name();
        let mut last_refusal = None;
        for (victim, _) in std::mem::take(&mut self.victims) {
            match self
                .supervisor
                .operator
                .inject(name, &victim.pod, self.injection.duration)
            {
                Ok(process) => victims.push((victim, process)),
                // While a set's members are killed one by one, the platform may already remove the remaining ones.
                Err(error @ OperatorError::Refused(_)) => last_refusal = Some(FaultError(error.to_string())),
                Err(error) => return Err(FaultError(error.to_string())),
            }
        }
        self.victims = victims;
        if let Some(error) = last_refusal
            && self.victims.is_empty()
        {
            return Err(error);
        }
        // The supervisor's timer started only when it received the request.
        self.injection.restart_duration();
        self.is_injected = true;
        Ok(())
    }

    fn confirm_effect(&mut self) -> Result<Effect, FaultError> {
        let seen = self.injection.poll(EFFECT_TIMEOUT, || self.check_effect())?;
        Ok(self.injection.effect(seen.evidence))
    }

    fn recover(&mut self) -> Result<(), FaultError> {
        if let (Signal::Pause, Some(end)) = (self.signal, self.earliest_end) {
            let victims = self.victims.iter();
            self.woken = pause::watch(victims.map(|(victim, id)| (victim.pod.clone(), *id)), end);
        }
        // The supervisor ends a pause or a corruption on time. After a kill the platform may recover sooner, so there is
        // no wait.
        if self.signal != Signal::Kill {
            std::thread::sleep(self.injection.remaining());
        }
        Ok(())
    }

    fn confirm_recovery(&mut self) -> Result<Effect, FaultError> {
        let timeout = self.injection.duration + RECOVERY_TIMEOUT;
        let recovery = self.injection.poll(timeout, || self.check_recovery())?;
        self.woken.require_gone().map(|()| recovery)
    }

    fn clean_up(&mut self) -> Result<(), FaultError> {
        let own_faults: Vec<String> = self
            .victims
            .iter()
            .map(|(victim, _)| format!("{} {}", self.name(), victim.pod))
            .collect();
        if self.is_injected {
            std::thread::sleep(self.injection.remaining());
        }
        // Waits until the supervisor no longer lists these faults. Any `Some` ends the polling.
        let gone = self.injection.poll(EFFECT_TIMEOUT, || {
            let active = self.supervisor.status()?.faults;
            Ok((!active.iter().any(|fault| own_faults.contains(fault))).then(String::new))
        });
        gone.map(drop)
    }
}

/// How the process of a victim ended; none while it runs.
fn exit_reason(status: &LocalStatus, victim: &Victim, process: u32) -> Option<String> {
    if Process::read(process).is_some_and(|process| process.is_alive()) {
        return None;
    }
    let pod_status = if victim.node == NodeId::Control {
        Some(&status.control_plane)
    } else {
        status
            .pods
            .iter()
            .find(|pod_status| pod_status.pod.name == victim.pod)
    };
    let reason = pod_status.map_or_default(|pod_status| pod_status.exit_reason.clone());
    Some(if reason.is_empty() {
        "reaped".to_owned()
    } else {
        reason
    })
}
