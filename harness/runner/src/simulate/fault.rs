//! Injects the faults of a plan in the simulation, and records when each was injected, took effect and ended.

use tally_core::Aim as _;
use tally_history::{Effect, FaultRecord};
use tally_model::{FaultType, NodeId, SetState};
use tally_platform_target::{MessageFault, Planned, Victim, choose, evidence, harm_to};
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
    planned: Planned,
    victims: Vec<Victim>,
    /// The victims that lie.
    liars: Vec<PodIndex>,
    /// Which incarnation of the control plane was hit.
    life: u32,
    state: State,
    pub(super) record: FaultRecord,
}

impl Fault {
    pub(super) fn new(planned: Planned) -> Self {
        let order = &planned.order;
        let duration = order.duration.as_nanos() as u64;
        let record = FaultRecord::planned(&order.name, &order.kind, order.aim.name(), planned.at, duration);
        Self {
            planned,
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
            State::Waiting => Some(self.planned.at),
            State::On => Some(self.end().min(now + POLL_INTERVAL)),
            State::Over => Some(now + POLL_INTERVAL),
            State::Done => None,
        }
    }

    /// Whether the fault has not started yet.
    pub(super) const fn is_waiting(&self) -> bool {
        matches!(self.state, State::Waiting)
    }

    /// Its ledger, once it is over.
    pub(super) const fn ledger(&self) -> Option<&FaultRecord> {
        match self.state {
            State::Done => Some(&self.record),
            State::Waiting | State::On | State::Over => None,
        }
    }

    fn end(&self) -> u64 {
        self.planned.at + self.record.duration
    }

    /// Whether it must be undone at its end; killed processes are not restarted by it.
    fn is_taken_back(&self) -> bool {
        self.planned.order.kind != "kill"
    }

    /// Advances every fault that has a step due.
    pub(super) fn look_at_all(faults: &mut [Self], world: &mut World, zero: TrialStart) {
        for index in 0..faults.len() {
            let fault = &faults[index];
            let open = faults
                .iter()
                .filter(|other| matches!(other.state, State::On | State::Over));
            if fault.is_waiting()
                && zero.at(world.now()) >= fault.planned.at
                && let Err(problem) = fault.planned.may_begin(open.map(|other| &other.planned))
            {
                faults[index].fail(problem.0);
            }
            faults[index].look(world, zero);
        }
    }

    fn look(&mut self, world: &mut World, zero: TrialStart) {
        let now = zero.at(world.now());
        if matches!(self.state, State::Waiting) && now >= self.planned.at {
            self.begin(world, now);
        }
        if matches!(self.state, State::On) && self.record.effective.is_none() {
            self.feel(world, now);
        }
        if matches!(self.state, State::On) && now >= self.end() {
            if self.is_taken_back() {
                self.take_back(world);
            }
            self.state = State::Over;
        }
        if matches!(self.state, State::Over) && self.record.effective.is_none() {
            self.fail("none of its messages was affected".to_owned());
        }
        let killed = matches!(self.state, State::On) && !self.is_taken_back();
        if (killed || matches!(self.state, State::Over))
            && let Some(evidence) = self.healed(world)
        {
            self.record.healed = Some(Effect { at: now, evidence });
            self.state = State::Done;
        }
    }

    fn begin(&mut self, world: &mut World, now: u64) {
        self.record.requested = Some(now);
        let sets: Vec<_> = world.sets().cloned().collect();
        match choose(&self.planned.order, &sets) {
            Ok(victims) => self.victims = victims,
            Err(problem) => return self.fail(problem.to_string()),
        }
        let names: Vec<String> = self
            .victims
            .iter()
            .map(|victim| victim.node.to_string())
            .collect();
        self.record.target = names.join(", ");
        self.life = world.control().1;
        let order = &self.planned.order;
        if let Some(ill) = order.aim.ill() {
            for victim in &self.victims {
                let done = match ill {
                    MessageFault::Network(harm) => {
                        let harm = harm_to(order, harm, &self.victims);
                        world.break_network(&victim.pod, &order.name, harm, order.duration)
                    }
                    MessageFault::Lie(lie) => {
                        world.corrupt(&victim.pod, *lie).map(|liar| self.liars.push(liar))
                    }
                };
                if let Err(problem) = done {
                    return self.fail(problem.to_string());
                }
            }
            self.state = State::On;
            return;
        }
        for victim in &self.victims {
            let done = match (victim.node, self.planned.order.kind.as_str()) {
                (NodeId::Control, "kill") => {
                    world.kill_control();
                    Ok(())
                }
                (NodeId::Control, "pause") => {
                    world.pause_control();
                    Ok(())
                }
                (_, "kill") => world.kill(&victim.pod),
                (_, "pause") => world.pause(&victim.pod),
                (_, "corrupt") => world.answer_wrongly(&victim.pod, true),
                (_, other) => {
                    let problem = format!("`{other}` cannot be done in virtual time");
                    return self.fail(problem);
                }
            };
            if let Err(problem) = done {
                return self.fail(problem.to_string());
            }
        }
        let what = match self.planned.order.kind.as_str() {
            "pause" => "is stopped",
            "corrupt" => "answers wrongly",
            _ => "is gone",
        };
        let pods: Vec<&str> = self.victims.iter().map(|victim| victim.pod.as_str()).collect();
        self.record.effective = Some(Effect {
            at: now,
            evidence: format!("{} {what}", pods.join(", ")),
        });
        self.state = State::On;
    }

    /// Checks whether the fault has affected a message of every victim.
    fn feel(&mut self, world: &World, now: u64) {
        let order = &self.planned.order;
        let Some(ill) = order.aim.ill() else { return };
        let broken = self
            .victims
            .iter()
            .map(|victim| world.harm_to(&victim.pod, &order.name));
        let lies = self.liars.iter().map(|liar| {
            let count = world.lies_of(*liar);
            Some(Count {
                seen: count.said,
                hurt: count.changed,
            })
        });
        let counts: Vec<Option<Count>> = match ill {
            MessageFault::Network(_) => broken.collect(),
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
                evidence: evidence(ill, all),
            });
        }
    }

    fn fail(&mut self, problem: String) {
        self.record.problem = Some(problem);
        self.state = State::Done;
    }

    fn take_back(&self, world: &mut World) {
        if self.planned.order.aim.ill().is_some() {
            // A broken network ends by itself.
            self.liars.iter().for_each(|liar| world.make_honest(*liar));
            return;
        }
        for victim in &self.victims {
            // If the victim was replaced meanwhile, there is nothing to undo.
            let _gone = match (victim.node, self.planned.order.kind.as_str()) {
                (NodeId::Control, _) => {
                    world.resume_control();
                    Ok(())
                }
                (_, "corrupt") => world.answer_wrongly(&victim.pod, false),
                _ => world.resume(&victim.pod),
            };
        }
    }

    /// Evidence that the fault is healed; none while it is not.
    fn healed(&self, world: &World) -> Option<String> {
        if self.planned.order.aim.role == FaultType::ControlPlane {
            let (up, life) = world.control();
            let back = up && (self.is_taken_back() || life > self.life);
            return back.then(|| "the control plane serves".to_owned());
        }
        let serves = |victim: &Victim| {
            let set = victim.node.set()?;
            let Some(record) = world.sets().find(|record| record.id == set) else {
                return Some(format!("{set} is not wanted any more"));
            };
            let member = record.members().find(|member| member.node == victim.node)?;
            let there = record.state == SetState::Ready
                && (member.incarnation > victim.incarnation || self.is_taken_back());
            there.then(|| format!("{} {} serves", victim.node, member.incarnation))
        };
        let all: Option<Vec<String>> = self.victims.iter().map(serves).collect();
        all.map(|all| all.join(", "))
    }

    /// The ledger, at the end of the trial.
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
