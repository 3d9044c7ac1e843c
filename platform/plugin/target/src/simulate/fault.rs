//! Injects the faults of a plan in the simulation, and records when each was injected, took effect and ended.
//!
//! A fault hits the control plane, or members. Times are nanoseconds since the trial began.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::{Action, MessageFault, Selection, Signal, Victim};
use tally_core::{FaultError, FaultSpec, HoldKind, Holds, Silent};
use tally_history::{Effect, FaultRecord, TrialTime};
use tally_model::{Layer, NodeId, PlatformConfig, SetState};
use tally_platform_config::MemberSelector;
use tally_simulated::World;
use tally_substrate::{Count, PodIndex};

use super::record::TrialStart;

/// The processes that faults hold, each by its pod and incarnation.
pub(super) type HeldProcesses = Holds<(String, u32)>;

#[derive(Debug)]
enum State {
    Waiting,
    /// In effect.
    Active,
    /// Its duration has passed; the platform has yet to recover.
    Recovering,
    Done,
}

#[derive(Debug)]
pub(super) struct Fault {
    spec: FaultSpec,
    /// The victims and the action, or why the fault cannot be simulated.
    resolved: Result<(Selection, Action), FaultError>,
    victims: Vec<Victim>,
    /// The victims that were made Byzantine.
    byzantine_pods: Vec<PodIndex>,
    /// Which incarnation of the control plane was hit.
    control_incarnation: u32,
    state: State,
    pub(super) record: FaultRecord,
}

impl Fault {
    pub(super) fn new(spec: FaultSpec, platform: &PlatformConfig, loaded_layers: &BTreeSet<Layer>) -> Self {
        // Nothing is injected through this context, so its clock stands at 0 and it is never cancelled.
        let context = Silent(|| 0, || false);
        let injection = spec.injection(&context);
        let resolved = Selection::of(platform, loaded_layers, &injection).and_then(|selection| {
            let unsupported = || format!("`{}` cannot be done in virtual time", spec.kind.name());
            let action = Action::of(&spec.kind, selection.members.role).ok_or_else(unsupported)?;
            Ok((selection, action))
        });
        let record = FaultRecord {
            role: MemberSelector::logged_role(&spec.selector),
            ..injection.planned_record()
        };
        Self {
            spec,
            resolved,
            victims: Vec::new(),
            byzantine_pods: Vec::new(),
            control_incarnation: 0,
            state: State::Waiting,
            record,
        }
    }

    /// When it must be checked next, in nanoseconds of the trial; none once it is finished.
    pub(super) fn next_check_at(&self, now: u64) -> Option<u64> {
        /// Interval for polling whether the fault is over.
        const POLL_INTERVAL_NS: u64 = 5_000_000;
        match self.state {
            State::Waiting => Some(self.spec.start),
            State::Active => Some(self.spec.end.min(now + POLL_INTERVAL_NS)),
            State::Recovering => Some(now + POLL_INTERVAL_NS),
            State::Done => None,
        }
    }

    /// Whether the fault has not started yet.
    pub(super) const fn is_waiting(&self) -> bool {
        matches!(self.state, State::Waiting)
    }

    /// Its record, once it is over.
    pub(super) const fn record_if_finished(&self) -> Option<&FaultRecord> {
        match self.state {
            State::Done => Some(&self.record),
            State::Waiting | State::Active | State::Recovering => None,
        }
    }

    /// A kill is the only fault that is not undone at its end: the platform itself must replace the process.
    fn is_kill(&self) -> bool {
        matches!(self.resolved, Ok((_, Action::Signal(Signal::Kill))))
    }

    /// How it holds its victims until it is undone. A kill is not undone, and a broken network ends by itself.
    const fn hold_kind(&self) -> Option<HoldKind> {
        match &self.resolved {
            Ok((_, Action::Signal(Signal::Pause))) => Some(HoldKind::Pause),
            Ok((_, Action::Signal(Signal::Corrupt) | Action::Messages(MessageFault::Lie(_)))) => {
                Some(HoldKind::Corrupt)
            }
            _ => None,
        }
    }

    /// Whether this fault or another of its kind still holds `victim`.
    fn is_held(&self, holds: &HeldProcesses, victim: &Victim, now: u64) -> bool {
        self.hold_kind().is_some_and(|kind| {
            let process = (victim.pod.clone(), victim.incarnation);
            !holds
                .remaining(&process, kind, Duration::from_nanos(now))
                .is_zero()
        })
    }

    /// Advances every fault that has a step due. One that may not begin beside the ongoing faults fails.
    pub(super) fn advance_all(
        faults: &mut [Self],
        holds: &mut HeldProcesses,
        world: &mut World,
        trial_start: TrialStart,
    ) {
        for index in 0..faults.len() {
            let fault = &faults[index];
            let ongoing = faults
                .iter()
                .filter(|other| matches!(other.state, State::Active | State::Recovering));
            if fault.is_waiting()
                && trial_start.nanos_until(world.now()) >= fault.spec.start
                && let Err(problem) = fault.spec.may_begin(ongoing.map(|other| &other.spec))
            {
                faults[index].fail(problem.0);
            }
            faults[index].advance(holds, world, trial_start);
        }
    }

    fn advance(&mut self, holds: &mut HeldProcesses, world: &mut World, trial_start: TrialStart) {
        let now = trial_start.nanos_until(world.now());
        // A fault can pass through several states in one call.
        if matches!(self.state, State::Waiting) && now >= self.spec.start {
            match self.begin(holds, world, now) {
                Ok(()) => self.state = State::Active,
                Err(FaultError(reason)) => self.fail(reason),
            }
        }
        if matches!(self.state, State::Active) && self.record.effective.is_none() {
            self.mark_effective_if_messages_affected(world, now);
        }
        if matches!(self.state, State::Active) && now >= self.spec.end {
            if !self.is_kill() {
                self.undo(holds, world, now);
            }
            self.state = State::Recovering;
        }
        if matches!(self.state, State::Recovering) && self.record.effective.is_none() {
            self.fail("none of its messages was affected".to_owned());
        }
        // A kill has nothing to undo, so it can heal before its duration is over.
        let is_active_kill = matches!(self.state, State::Active) && self.is_kill();
        if (is_active_kill || matches!(self.state, State::Recovering))
            && !self.victims.iter().any(|victim| self.is_held(holds, victim, now))
            && let Some(evidence) = self.healing_evidence(world)
        {
            self.record.healed = Some(Effect {
                at: TrialTime(now),
                evidence,
            });
            self.state = State::Done;
        }
    }

    fn begin(&mut self, holds: &mut HeldProcesses, world: &mut World, now: u64) -> Result<(), FaultError> {
        self.record.requested = Some(TrialTime(now));
        let (selection, action) = self.resolved.clone()?;
        self.victims = selection.choose(&world.sets().cloned().collect::<Vec<_>>())?;
        let names: Vec<String> = self
            .victims
            .iter()
            .map(|victim| victim.node.to_string())
            .collect();
        self.record.target = names.join(", ");
        let (_, control_incarnation) = world.control_status();
        self.control_incarnation = control_incarnation;
        if let Some(kind) = self.hold_kind() {
            let (start, duration) = (Duration::from_nanos(self.spec.start), self.record.duration);
            for victim in &self.victims {
                let process = (victim.pod.clone(), victim.incarnation);
                holds
                    .take(&self.spec.name, process, kind, start, duration)
                    .map_err(FaultError::of)?;
            }
        }

        let signal = match action {
            Action::Signal(signal) => signal,
            Action::Messages(mut fault) => {
                fault.keep_victims_connected(&self.victims);
                let duration = self.record.duration;
                for Victim { pod, .. } in &self.victims {
                    match &fault {
                        MessageFault::Network { network, .. } => {
                            world.break_network(pod, &self.spec.name, network.clone(), duration)
                        }
                        MessageFault::Lie(lie) => world
                            .corrupt(pod, *lie)
                            .map(|index| self.byzantine_pods.push(index)),
                    }
                    .map_err(FaultError::of)?;
                }
                // Unlike a signal, this counts as effective only once it has affected messages.
                return Ok(());
            }
        };

        for Victim { node, pod, .. } in &self.victims {
            match (node, signal) {
                (NodeId::Control, Signal::Kill) => world.kill_control(),
                (NodeId::Control, Signal::Pause) => world.pause_control(),
                (_, Signal::Kill) => world.kill(pod).map_err(FaultError::of)?,
                (_, Signal::Pause) => world.pause(pod).map_err(FaultError::of)?,
                (_, Signal::Corrupt) => world.answer_wrongly(pod, true).map_err(FaultError::of)?,
            }
        }

        let effect = match signal {
            Signal::Kill => "is gone",
            Signal::Pause => "is stopped",
            Signal::Corrupt => "answers wrongly",
        };
        let pods: Vec<&str> = self.victims.iter().map(|victim| victim.pod.as_str()).collect();
        self.record.effective = Some(Effect {
            at: TrialTime(now),
            evidence: format!("{} {effect}", pods.join(", ")),
        });
        Ok(())
    }

    /// Marks the fault as effective once it has affected a message of every victim.
    fn mark_effective_if_messages_affected(&mut self, world: &World, now: u64) {
        let Ok((_, Action::Messages(fault))) = &self.resolved else {
            return;
        };
        let network_counts = self
            .victims
            .iter()
            .map(|victim| world.fault_count(&victim.pod, &self.spec.name));
        let byzantine_counts = self.byzantine_pods.iter().map(|index| {
            let count = world.lie_count(*index);
            Some(Count {
                seen: count.attempted,
                affected: count.changed,
            })
        });
        let counts: Vec<Option<Count>> = match fault {
            MessageFault::Network { .. } => network_counts.collect(),
            MessageFault::Lie(_) => byzantine_counts.collect(),
        };
        let mut total = Count::default();
        for count in counts {
            let Some(count) = count.filter(|count| count.affected > 0) else {
                return;
            };
            total.seen += count.seen;
            total.affected += count.affected;
        }
        self.record.effective = Some(Effect {
            at: self.record.requested.unwrap_or(TrialTime(now)),
            evidence: fault.evidence(total),
        });
    }

    fn fail(&mut self, problem: String) {
        self.record.problem = Some(problem);
        self.state = State::Done;
    }

    /// Undoes the fault on the victims that no other fault holds.
    fn undo(&self, holds: &HeldProcesses, world: &mut World, now: u64) {
        let Ok((_, Action::Signal(signal))) = self.resolved else {
            for (victim, index) in self.victims.iter().zip(&self.byzantine_pods) {
                if !self.is_held(holds, victim, now) {
                    world.make_honest(*index);
                }
            }
            return;
        };
        for victim in self
            .victims
            .iter()
            .filter(|victim| !self.is_held(holds, victim, now))
        {
            // If the victim was replaced meanwhile, there is nothing to undo.
            let _gone = match (victim.node, signal) {
                (NodeId::Control, _) => {
                    world.resume_control();
                    Ok(())
                }
                (_, Signal::Corrupt) => world.answer_wrongly(&victim.pod, false),
                _ => world.resume(&victim.pod),
            };
        }
    }

    /// Evidence that the fault is healed; none while it is not. Every victim must serve again, and after a kill it
    /// must be a new incarnation.
    fn healing_evidence(&self, world: &World) -> Option<String> {
        if self.victims.iter().any(|victim| victim.node == NodeId::Control) {
            let (is_up, control_incarnation) = world.control_status();
            let is_restored = is_up && (!self.is_kill() || control_incarnation > self.control_incarnation);
            return is_restored.then(|| "the control plane serves".to_owned());
        }
        let evidence_for = |victim: &Victim| {
            let set = victim.node.set()?;
            let Some(record) = world.sets().find(|record| record.id == set) else {
                return Some(format!("{set} is not wanted any more"));
            };
            let member = record.members().find(|member| member.node == victim.node)?;
            let is_serving = record.state == SetState::Ready
                && (member.incarnation > victim.incarnation || !self.is_kill());
            is_serving.then(|| format!("{} {} serves", victim.node, member.incarnation))
        };
        let evidence: Option<Vec<String>> = self.victims.iter().map(evidence_for).collect();
        evidence.map(|evidence| evidence.join(", "))
    }

    /// The record, at the end of the trial.
    pub(super) fn finish(mut self) -> Option<FaultRecord> {
        match self.state {
            State::Waiting => return None,
            State::Active | State::Recovering => {
                self.record.problem = Some("it was not made up for in time".to_owned());
            }
            State::Done => {}
        }
        Some(self.record)
    }
}
