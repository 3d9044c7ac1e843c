//! The Kubernetes faults `rollout` and `node-kill`. The engine carries them out. This wrapper records which pods they
//! replace, so that those restarts are not blamed on the service.
//!
//! Despite its name, `node-kill` kills a machine.

use tally_core::{Fault, FaultError, HoldKind, Injection, PodFault};
use tally_history::{Effect, FaultScope, Victim};

use super::process::FaultSubject;

pub(crate) struct ClusterFault<'a> {
    subject: &'a dyn FaultSubject,
    engine_fault: Box<dyn Fault + 'a>,
    injection: Injection<'a>,
    /// `Rollout` or `NodeKill`.
    kind: PodFault,
    /// The name of the workload to roll out, or of the machine to kill. Empty until `set_up`.
    target: String,
    victims: Vec<usize>,
}

impl<'a> ClusterFault<'a> {
    pub(crate) fn new(
        subject: &'a dyn FaultSubject,
        kind: PodFault,
        injection: Injection<'a>,
    ) -> Result<Self, FaultError> {
        let fleet = subject.fleet();
        let nodes = injection
            .selector
            .among
            .iter()
            .filter_map(|name| fleet.index(name));
        let candidates: Vec<_> = nodes.map(|node| fleet.engine.instance(node)).collect();

        Ok(Self {
            subject,
            engine_fault: fleet.engine.cluster_fault(kind, &candidates, injection)?,
            injection,
            kind,
            target: String::new(),
            victims: Vec::new(),
        })
    }

    /// Records the victims' current containers as expected, so that they do not count as unplanned restarts.
    fn note_starts(&self) {
        let fleet = self.subject.fleet();
        for node in &self.victims {
            let incarnation = fleet.engine.instance(*node).incarnation;
            let notes = &mut fleet.notes()[*node];
            notes.incarnation = Some(incarnation);
            notes.awaits_start = false;
        }
    }
}

impl Fault for ClusterFault<'_> {
    fn set_up(&mut self) -> Result<String, FaultError> {
        self.target = self.engine_fault.set_up()?;

        for (node, instance) in self.subject.fleet().instances().iter().enumerate() {
            if self.kind == PodFault::Rollout || instance.machine.as_ref() == Some(&self.target) {
                self.victims.push(node);
            }
        }
        if self.kind == PodFault::Rollout {
            // The old pods' logs disappear with them.
            let subject = self.subject;
            tally_cluster::in_parallel(&self.victims, |node| subject.save_log(*node));
        }
        Ok(self.target.clone())
    }

    fn scope(&self) -> FaultScope {
        let names = &self.subject.fleet().names;
        let victims = self.victims.iter().map(|node| Victim {
            node: names[*node].clone(),
            roles: Vec::new(),
        });
        FaultScope {
            victims: victims.collect(),
            ..FaultScope::default()
        }
    }

    fn inject(&mut self) -> Result<(), FaultError> {
        let fleet = self.subject.fleet();
        for node in &self.victims {
            let incarnation = fleet.engine.instance(*node).incarnation;
            let notes = &mut fleet.notes()[*node];
            notes.awaits_start = true;
            if self.kind == PodFault::NodeKill {
                notes.ended_incarnation = Some(incarnation);
            }
        }
        if self.kind == PodFault::Rollout {
            return self.engine_fault.inject();
        }

        let Injection { name, duration, .. } = self.injection;
        for node in &self.victims {
            fleet
                .holds()
                .take(
                    name,
                    *node,
                    HoldKind::MachineLoss,
                    self.injection.trial_time(),
                    duration,
                )
                .map_err(FaultError::of)?;
        }
        fleet.stop_agent(&self.target);
        self.engine_fault.inject().inspect_err(|why| {
            fleet
                .access_error
                .get_or_init(|| format!("`node-kill` failed: {why}"));
        })
    }

    fn confirm_effect(&mut self) -> Result<Effect, FaultError> {
        self.engine_fault.confirm_effect().inspect_err(|why| {
            // The machine's pods may still run, but Tally has stopped the agent that reaches them.
            if self.kind == PodFault::NodeKill {
                self.subject
                    .fleet()
                    .access_error
                    .get_or_init(|| format!("`node-kill` failed: {why}"));
            }
        })
    }

    fn recover(&mut self) -> Result<(), FaultError> {
        self.engine_fault.recover()?;
        self.subject
            .fleet()
            .holds()
            .release_all(self.injection.name, HoldKind::MachineLoss);
        Ok(())
    }

    fn confirm_recovery(&mut self) -> Result<Effect, FaultError> {
        let Effect { evidence, .. } = self.engine_fault.confirm_recovery()?;
        self.note_starts();
        if self.kind == PodFault::Rollout && !self.subject.is_load_running() {
            return Err("the load ended before the rollout did; lengthen `measure`".into());
        }

        self.injection.poll(self.subject.restart_limit(), || {
            self.victims
                .iter()
                .try_for_each(|node| self.subject.serves(*node))?;
            Ok(Some(evidence.clone()))
        })
    }

    fn clean_up(&mut self) -> Result<(), FaultError> {
        self.engine_fault.clean_up()
    }
}
