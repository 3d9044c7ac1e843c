//! `partition`: a pod goes on running, but no packet reaches it or leaves it, not even those of its probes.

use std::time::{Duration, Instant};

use tally_core::{Fault, FaultError, Injection};
use tally_history::{Effect, PodState};

use super::pod_loss::{HEALED, chosen, victim};
use crate::deployed::Deployed;
use crate::firewall::Cut;
use crate::view::WorkloadState;

/// Interval for polling whether the trial was cancelled.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// One pod that is cut off.
pub(crate) struct Partition<'a> {
    deployed: &'a Deployed,
    injection: Injection<'a>,
    victim: PodState,
    cut: Option<Cut>,
}

impl<'a> Partition<'a> {
    pub(crate) fn new(deployed: &'a Deployed, injection: Injection<'a>) -> Self {
        Self {
            deployed,
            injection,
            victim: PodState::default(),
            cut: None,
        }
    }
}

impl Fault for Partition<'_> {
    fn set_up(&mut self) -> Result<String, FaultError> {
        let chosen = chosen(self.deployed, self.injection.selector)?;
        let (view, min_ready) = (&self.deployed.view, self.deployed.workload.min_ready);
        self.victim = view.with(|now| victim(now, chosen.as_ref(), min_ready, self.injection.seed))?;
        Ok(self.victim.name.clone())
    }

    fn inject(&mut self) -> Result<(), FaultError> {
        let (api, name) = (self.deployed.pods(), &self.victim.name);
        let pod = self
            .deployed
            .server
            .call(format!("get pod {name}"), api.get(name));
        let pod = pod.map_err(FaultError::of)?;
        if pod.metadata.uid.as_ref() != Some(&self.victim.uid) {
            return Err(FaultError(format!("pod {name} was replaced before the fault")));
        }
        let address = pod.status.and_then(|status| status.pod_ip?.parse().ok());
        let (address, node) = address
            .zip(self.victim.node.as_ref())
            .ok_or("the pod has no address")?;
        self.injection.begin();
        self.cut = Some(Cut::begin(node, address, self.injection.duration)?);
        Ok(())
    }

    /// The packets are counted when the rules are removed, so this lasts as long as the fault.
    fn confirm_effect(&mut self) -> Result<Effect, FaultError> {
        let over = Instant::now() + self.injection.duration;
        // The address of a pod that is gone can be given to any other.
        let is_gone = |now: &WorkloadState| (!now.pods.contains_key(&self.victim.uid)).then_some(());
        while let Some(left) = over.checked_duration_since(Instant::now()) {
            if self.injection.cx.is_cancelled()
                || self
                    .deployed
                    .view
                    .wait(left.min(POLL_INTERVAL), is_gone)
                    .is_some()
            {
                break;
            }
        }
        let name = &self.victim.name;
        match self.cut.take().ok_or("it was not begun")?.end()? {
            0 => Err(FaultError(format!(
                "pod {name} had no traffic meanwhile, so nobody felt it"
            ))),
            packets => Ok(self
                .injection
                .effect(format!("{packets} packet(s) were dropped for pod {name}"))),
        }
    }

    fn recover(&mut self) -> Result<(), FaultError> {
        Ok(())
    }

    fn confirm_recovery(&mut self) -> Result<Effect, FaultError> {
        let PodState { uid, name, .. } = &self.victim;
        let seen = self.deployed.view.wait(HEALED, |now| match now.pods.get(uid) {
            Some(pod) => pod.ready.then_some("ready"),
            None => Some("gone"),
        });
        let state = seen.ok_or_else(|| FaultError(format!("pod {name} was not ready within {HEALED:?}")))?;
        Ok(self
            .injection
            .recovery(format!("the rules are removed, and pod {name} is {state}")))
    }

    fn clean_up(&mut self) -> Result<(), FaultError> {
        self.deployed.view.with(|now| now.hit.remove(&self.victim.uid));
        self.cut.take().map_or(Ok(()), |cut| cut.end().map(drop))
    }
}
