//! Injects the faults of a plan in the simulation, and records when each was injected, took effect and ended.

use std::time::Duration;

use tally_core::{FaultError, FaultSpec, Silent};
use tally_history::{Effect, FaultRecord};
use tally_model::{NodeId, PlatformConfig, SetState};
use tally_platform_config::MemberSelector;
use tally_platform_target::{Action, MessageFault, Selection, Signal, Victim};
use tally_simulated::World;
use tally_substrate::{Count, PodIndex};

use super::record::TrialStart;

/// The state of a fault.
#[derive(Debug)]
enum State {
    Waiting,
    /// In effect.
    On,
    /// Its duration has passed; the platform has yet to recover.
    Over,
    Done,
}

/// One fault.
#[derive(Debug)]
pub(super) struct Fault {
    spec: FaultSpec,
    /// Who is hit and how, or why the fault cannot be simulated.
    what: Result<(Selection, Action), FaultError>,
    victims: Vec<Victim>,
    /// The victims that lie.
    liars: Vec<PodIndex>,
    /// Which incarnation of the control plane was hit.
    life: u32,
    state: State,
    pub(super) record: FaultRecord,
}

impl Fault {
    pub(super) fn new(spec: FaultSpec, platform: &PlatformConfig) -> Self {
        let cx = Silent(|| 0, || false);
        let injection = spec.injection(&cx);
        let what = Selection::of(platform, &injection).and_then(|selection| {
            let unsupported = || format!("`{}` cannot be done in virtual time", spec.kind.name());
            let action = Action::of(&spec.kind, selection.members.role).ok_or_else(unsupported)?;
            Ok((selection, action))
        });
        let record = FaultRecord {
            role: MemberSelector::logged_role(&spec.selector),
            ..injection.record()
        };
        Self {
            spec,
            what,
            victims: Vec::new(),
            liars: Vec::new(),
            life: 0,
            state: State::Waiting,
            record,
        }
    }

    /// When it must be checked next, in nanoseconds of the trial; none once it is finished.
    pub(super) fn due(&self, now: u64) -> Option<u64> {
        /// Interval for polling whether the fault is over.
        const POLL_INTERVAL: u64 = 5_000_000;
        match self.state {
            State::Waiting => Some(self.spec.start),
            State::On => Some(self.end().min(now + POLL_INTERVAL)),
            State::Over => Some(now + POLL_INTERVAL),
            State::Done => None,
        }
    }

    /// Whether the fault has not started yet.
    pub(super) const fn is_waiting(&self) -> bool {
        matches!(self.state, State::Waiting)
    }

    /// Its record, once it is over.
    pub(super) const fn finished(&self) -> Option<&FaultRecord> {
        match self.state {
            State::Done => Some(&self.record),
            State::Waiting | State::On | State::Over => None,
        }
    }

    fn end(&self) -> u64 {
        self.spec.end
    }

    /// Whether it must be undone at its end; killed processes are not restarted by it.
    fn is_undone(&self) -> bool {
        !matches!(self.what, Ok((_, Action::Signal(Signal::Kill))))
    }

    /// Advances every fault that has a step due.
    pub(super) fn look_at_all(faults: &mut [Self], world: &mut World, zero: TrialStart) {
        for index in 0..faults.len() {
            let fault = &faults[index];
            let open = faults
                .iter()
                .filter(|other| matches!(other.state, State::On | State::Over));
            if fault.is_waiting()
                && zero.at(world.now()) >= fault.spec.start
                && let Err(problem) = fault.spec.may_begin(open.map(|other| &other.spec))
            {
                faults[index].fail(problem.0);
            }
            faults[index].advance(world, zero);
        }
    }

    fn advance(&mut self, world: &mut World, zero: TrialStart) {
        let now = zero.at(world.now());
        if matches!(self.state, State::Waiting) && now >= self.spec.start {
            match self.begin(world, now) {
                Ok(()) => self.state = State::On,
                Err(FaultError(why)) => self.fail(why),
            }
        }
        if matches!(self.state, State::On) && self.record.effective.is_none() {
            self.count_messages(world, now);
        }
        if matches!(self.state, State::On) && now >= self.end() {
            if self.is_undone() {
                self.undo(world);
            }
            self.state = State::Over;
        }
        if matches!(self.state, State::Over) && self.record.effective.is_none() {
            self.fail("none of its messages was affected".to_owned());
        }
        let killed = matches!(self.state, State::On) && !self.is_undone();
        if (killed || matches!(self.state, State::Over))
            && let Some(evidence) = self.healed(world)
        {
            self.record.healed = Some(Effect { at: now, evidence });
            self.state = State::Done;
        }
    }

    fn begin(&mut self, world: &mut World, now: u64) -> Result<(), FaultError> {
        self.record.requested = Some(now);
        let (selection, action) = self.what.clone()?;
        self.victims = selection.choose(&world.sets().cloned().collect::<Vec<_>>())?;
        let names: Vec<String> = self
            .victims
            .iter()
            .map(|victim| victim.node.to_string())
            .collect();
        self.record.target = names.join(", ");
        self.life = world.control().1;
        let signal = match action {
            Action::Signal(signal) => signal,
            Action::Messages(mut fault) => {
                fault.spare(&self.victims);
                let duration = Duration::from_nanos(self.record.duration);
                for Victim { pod, .. } in &self.victims {
                    match &fault {
                        MessageFault::Network { harm, .. } => {
                            world.break_network(pod, &self.spec.name, harm.clone(), duration)
                        }
                        MessageFault::Lie(lie) => world.corrupt(pod, *lie).map(|liar| self.liars.push(liar)),
                    }
                    .map_err(FaultError::of)?;
                }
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
        let what = match signal {
            Signal::Kill => "is gone",
            Signal::Pause => "is stopped",
            Signal::Corrupt => "answers wrongly",
        };
        let pods: Vec<&str> = self.victims.iter().map(|victim| victim.pod.as_str()).collect();
        self.record.effective = Some(Effect {
            at: now,
            evidence: format!("{} {what}", pods.join(", ")),
        });
        Ok(())
    }

    /// Checks whether the fault has affected a message of every victim.
    fn count_messages(&mut self, world: &World, now: u64) {
        let Ok((_, Action::Messages(fault))) = &self.what else {
            return;
        };
        let broken = self
            .victims
            .iter()
            .map(|victim| world.fault_count(&victim.pod, &self.spec.name));
        let lies = self.liars.iter().map(|liar| {
            let count = world.lies_of(*liar);
            Some(Count {
                seen: count.said,
                hurt: count.changed,
            })
        });
        let counts: Vec<Option<Count>> = match fault {
            MessageFault::Network { .. } => broken.collect(),
            MessageFault::Lie(_) => lies.collect(),
        };
        let hurt = |all: Count, count: Option<Count>| {
            count.filter(|count| count.hurt > 0).map(|count| Count {
                seen: all.seen + count.seen,
                hurt: all.hurt + count.hurt,
            })
        };
        if let Some(all) = counts.into_iter().try_fold(Count::default(), hurt) {
            self.record.effective = Some(Effect {
                at: self.record.requested.unwrap_or(now),
                evidence: fault.evidence(all),
            });
        }
    }

    fn fail(&mut self, problem: String) {
        self.record.problem = Some(problem);
        self.state = State::Done;
    }

    fn undo(&self, world: &mut World) {
        let Ok((_, Action::Signal(signal))) = self.what else {
            // A broken network ends by itself.
            self.liars.iter().for_each(|liar| world.make_honest(*liar));
            return;
        };
        for victim in &self.victims {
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

    /// Evidence that the fault is healed; none while it is not.
    fn healed(&self, world: &World) -> Option<String> {
        if self.victims.iter().any(|victim| victim.node == NodeId::Control) {
            let (up, life) = world.control();
            let back = up && (self.is_undone() || life > self.life);
            return back.then(|| "the control plane serves".to_owned());
        }
        let serves = |victim: &Victim| {
            let set = victim.node.set()?;
            let Some(record) = world.sets().find(|record| record.id == set) else {
                return Some(format!("{set} is not wanted any more"));
            };
            let member = record.members().find(|member| member.node == victim.node)?;
            let there = record.state == SetState::Ready
                && (member.incarnation > victim.incarnation || self.is_undone());
            there.then(|| format!("{} {} serves", victim.node, member.incarnation))
        };
        let all: Option<Vec<String>> = self.victims.iter().map(serves).collect();
        all.map(|all| all.join(", "))
    }

    /// The record, at the end of the trial.
    pub(super) fn finish(mut self) -> Option<FaultRecord> {
        match self.state {
            State::Waiting => return None,
            State::On | State::Over => {
                self.record.problem = Some("it was not made up for in time".to_owned());
            }
            State::Done => {}
        }
        Some(self.record)
    }
}
