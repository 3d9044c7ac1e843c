//! The harness's side of a trial's agents. The group starts them together and collects their results.
//!
//! The writes that a lost agent reported are still read back. What its missing reports could explain is not judged:
//! timings, numbers of requests, and items whose iteration had not ended.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tally_base::Cause;
use tally_clients::LAG_FLOOR;
use tally_config::Plan;
use tally_core::Context;

use crate::error::GroupError;
use crate::hosts::AgentHosts;
use crate::message::{Assignment, Data, Frame, Instruction, LaneReport, Status};
use crate::process::AgentProcess;
use crate::trial_start::{TrialStart, wall};

/// The time between the instruction to start and the start: it must arrive, and the agent must connect.
const START_DELAY: Duration = Duration::from_secs(1);
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// How soon agents are told of a new leader. This adds to the outage that they see.
const UPDATE_INTERVAL: Duration = Duration::from_millis(5);
/// How often an unchanged update is sent again, so that agents know that it still holds.
const RENEW_INTERVAL: Duration = Duration::from_millis(500);
/// How often each agent's clock is queried; the reply with the shortest round trip is used.
const CLOCK_SAMPLES: u32 = 5;

/// The agents of one trial.
pub struct AgentGroup {
    agents: Vec<AgentProcess>,
    hosts: AgentHosts,
    /// In the order of `agents`.
    states: Mutex<Vec<State>>,
    changed: Condvar,
}

#[derive(Debug, Default)]
struct State {
    reports: Vec<LaneReport>,
    /// The agent will send no more requests: it has reported that, or it is lost.
    has_stopped_sending: bool,
    lost_reason: Option<String>,
}

/// Receives an agent's data, and returns whether it could be parsed.
type OnData<'a> = dyn Fn(&Data) -> bool + Sync + 'a;

impl std::fmt::Debug for AgentGroup {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let names = self.agents.iter().map(|agent| &agent.name);
        f.debug_list().entries(names).finish()
    }
}

impl AgentGroup {
    /// A group whose agents are not started yet. It must be stopped even if [`AgentGroup::connect`] fails.
    pub fn on(hosts: AgentHosts) -> Self {
        Self {
            agents: Vec::new(),
            hosts,
            states: Mutex::default(),
            changed: Condvar::new(),
        }
    }

    /// Starts all agents, each with its share of `assignment`. Returns when they have derived `plan` and their clocks agree.
    ///
    /// # Errors
    /// The first agent that fails, and why.
    pub fn connect(&mut self, mut assignment: Assignment, plan: &Plan) -> Result<(), GroupError> {
        if let Some((address, others)) = self.hosts.addresses.split_first() {
            assignment.address = *address;
            assignment.others = others.to_vec();
        }
        for (index, (name, mut command)) in (0..).zip(std::mem::take(&mut self.hosts.commands)) {
            let agent = AgentProcess::start(format!("agent {index} ({name})"), &mut command)?;
            assignment.index = index;
            let assign = Instruction::Assign(Box::new(assignment.clone()));
            with_agent_name(&agent, agent.send(&assign))?;
            self.add(agent);
        }
        let plan_hash = plan.hash();
        for agent in &self.agents {
            match with_agent_name(agent, agent.next_frame())? {
                Frame::Status(Status::Ready(agent_hash)) if agent_hash == plan_hash => {}
                Frame::Status(Status::Ready(_)) => {
                    return Err(GroupError::OtherPlan {
                        agent: agent.name.clone(),
                    });
                }
                other => return Err(unexpected(agent, &other)),
            }
            compare_clocks(agent)?;
        }
        Ok(())
    }

    fn add(&mut self, agent: AgentProcess) {
        self.agents.push(agent);
        self.states().push(State::default());
    }

    /// Chooses the start time and sends it to all agents, after the `updates` that they need to begin.
    ///
    /// # Errors
    /// If an agent cannot be reached.
    pub fn start(&self, updates: &[serde_json::Value]) -> Result<TrialStart, GroupError> {
        let start = TrialStart::after(START_DELAY);
        for agent in &self.agents {
            for update in updates {
                with_agent_name(agent, agent.send(&Instruction::Update(update.clone())))?;
            }
            with_agent_name(agent, agent.send(&Instruction::Start(start.unix_ns)))?;
        }
        Ok(start)
    }

    /// Passes the agents' data to `on_data` until `done` is set, and then what remains. `now` is the clock of the trial.
    pub fn receive(&self, on_data: &OnData<'_>, done: &AtomicBool, now: &(dyn Fn() -> u64 + Sync)) {
        std::thread::scope(|scope| {
            for (index, agent) in self.agents.iter().enumerate() {
                scope.spawn(move || self.receive_from(index, agent, on_data, now));
            }
            while !done.load(Ordering::Acquire) {
                std::thread::sleep(POLL_INTERVAL);
            }
            self.broadcast(&Instruction::Finish);
        });
    }

    /// Waits until every agent has sent its share or is lost, and stops them if the trial is cancelled.
    /// [`AgentGroup::receive`] must run meanwhile. Agents get the value of `update` whenever it changes.
    pub fn wait(&self, cx: &dyn Context, update: &dyn Fn() -> Option<serde_json::Value>) -> Vec<LaneReport> {
        let mut last_sent = vec![None; self.agents.len()];
        let mut renewed_at = std::time::Instant::now();
        let mut has_sent_stop = false;
        loop {
            let is_sending = |states: &mut Vec<State>| !states.iter().all(|state| state.has_stopped_sending);
            let waited = self
                .changed
                .wait_timeout_while(self.states(), UPDATE_INTERVAL, is_sending);
            let (mut states, timeout) = waited.unwrap_or_else(PoisonError::into_inner);
            let have_all_stopped = !timeout.timed_out();
            if have_all_stopped {
                let reports = states.iter_mut().map(|state| std::mem::take(&mut state.reports));
                return reports.flatten().collect();
            }
            drop(states);

            if renewed_at.elapsed() >= RENEW_INTERVAL {
                renewed_at = std::time::Instant::now();
                // Forgetting what was sent makes the update go out again.
                last_sent.fill(None);
            }
            if let Some(update) = update() {
                for (agent, last_sent) in self.agents.iter().zip(&mut last_sent) {
                    if last_sent.as_ref() != Some(&update)
                        && agent.send(&Instruction::Update(update.clone())).is_ok()
                    {
                        *last_sent = Some(update.clone());
                    }
                }
            }
            if !has_sent_stop && cx.is_cancelled() {
                has_sent_stop = true;
                self.broadcast(&Instruction::Stop);
            }
        }
    }

    /// The agents whose reports are incomplete, each with the reason.
    pub fn describe_lost_agents(&self) -> Vec<String> {
        let states = self.states();
        let all = self.agents.iter().zip(states.iter());
        all.filter_map(|(agent, state)| {
            Some(format!(
                "{} was lost: {}",
                agent.name,
                state.lost_reason.as_ref()?
            ))
        })
        .collect()
    }

    /// Stops every agent and removes its process or pod.
    ///
    /// # Errors
    /// If something could not be removed.
    pub fn stop(self) -> Result<(), Cause> {
        drop(self.agents);
        (self.hosts.remove)()
    }

    fn states(&self) -> MutexGuard<'_, Vec<State>> {
        self.states.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn change_state(&self, index: usize, change: impl FnOnce(&mut State)) {
        change(&mut self.states()[index]);
        self.changed.notify_all();
    }

    fn mark_lost(&self, index: usize, reason: String) {
        tracing::warn!(agent = index, reason, "an agent is lost");
        self.change_state(index, |state| {
            state.has_stopped_sending = true;
            state.lost_reason.get_or_insert(reason);
        });
    }

    /// Handles the messages of one agent until it is finished or lost.
    fn receive_from(&self, index: usize, agent: &AgentProcess, on_data: &OnData<'_>, now: &dyn Fn() -> u64) {
        let mut last_data_ns = 0;
        let mark_interrupted = |last_data_ns: u64, reason: String| {
            let count = self.agents.len();
            let seconds = Duration::from_nanos(last_data_ns).as_secs_f64();
            let share = if count == 1 {
                "the load".to_owned()
            } else {
                format!("its 1/{count} of the load")
            };
            self.mark_lost(
                index,
                format!("{share} is covered only up to {seconds:.1} s, because {reason}"),
            );
        };
        loop {
            match agent.next_frame() {
                Ok(Frame::Data(data)) => {
                    last_data_ns = now();
                    if !on_data(&data) {
                        self.mark_lost(index, "it sent a result that cannot be parsed".into());
                    }
                }
                Ok(Frame::Status(status)) => match status {
                    Status::Lane { open, report } => self.change_state(index, |state| {
                        state.reports.push(LaneReport {
                            agent: Some(index as u32),
                            open,
                            report: *report,
                        });
                    }),
                    Status::Sent => self.change_state(index, |state| state.has_stopped_sending = true),
                    Status::Error(error) => mark_interrupted(last_data_ns, error),
                    Status::Done { held: blocked_ns, .. } => return self.dismiss(index, agent, blocked_ns),
                    Status::Ready(_) | Status::Clock(_) | Status::Alive => {}
                },
                Err(reason) => return mark_interrupted(last_data_ns, reason),
            }
        }
    }

    /// Lets an agent exit after its last frame. `blocked_ns` is its longest wait for space in its outbox.
    fn dismiss(&self, index: usize, agent: &AgentProcess, blocked_ns: u64) {
        if u128::from(blocked_ns) > LAG_FLOOR.as_nanos() {
            let blocked_ms = blocked_ns as f64 / 1e6;
            let reason =
                format!("its output was blocked for {blocked_ms:.1} ms, so its timestamps may be late");
            self.mark_lost(index, reason);
        }
        // An agent that has already exited need not be dismissed.
        let _ = agent.send(&Instruction::Dismiss);
        self.change_state(index, |state| {
            if !state.has_stopped_sending {
                state.has_stopped_sending = true;
                state.lost_reason = Some("it exited before it had sent all requests".into());
            }
        });
    }

    fn broadcast(&self, instruction: &Instruction) {
        for agent in &self.agents {
            // An agent that cannot be reached is lost; the thread that reads its output notices that.
            let _ = agent.send(instruction);
        }
    }
}

fn with_agent_name<T>(agent: &AgentProcess, result: Result<T, String>) -> Result<T, GroupError> {
    result.map_err(|reason| lost(agent, reason))
}

fn unexpected(agent: &AgentProcess, frame: &Frame) -> GroupError {
    match frame {
        Frame::Status(Status::Error(reason)) => lost(agent, reason.clone()),
        other => lost(agent, format!("unexpected message: {other:?}")),
    }
}

fn lost(agent: &AgentProcess, reason: String) -> GroupError {
    let agent = agent.name.clone();
    GroupError::Lost { agent, reason }
}

/// Agents start by their own wall clocks, so these must agree with the harness's to within the time at which a request
/// counts as late.
fn compare_clocks(agent: &AgentProcess) -> Result<(), GroupError> {
    // The shortest round trip so far, and the clock offset that it measured.
    let mut best = (u64::MAX, 0);
    for _ in 0..CLOCK_SAMPLES {
        let sent_at = wall();
        with_agent_name(agent, agent.send(&Instruction::Clock))?;
        let agent_time = match with_agent_name(agent, agent.next_frame())? {
            Frame::Status(Status::Clock(agent_time)) => agent_time,
            other => return Err(unexpected(agent, &other)),
        };
        let round_trip = wall().saturating_sub(sent_at);
        // Assumes that the agent read its clock halfway through the round trip.
        let offset = agent_time.abs_diff(sent_at + round_trip / 2);
        best = best.min((round_trip, offset));
    }
    // The error is at most half of the round trip.
    let (round_trip, offset) = best;
    let min_offset = offset.saturating_sub(round_trip / 2);
    if u128::from(min_offset) > LAG_FLOOR.as_nanos() {
        return Err(GroupError::Clock {
            agent: agent.name.clone(),
            min_offset_ms: min_offset as f64 / 1e6,
        });
    }
    Ok(())
}

#[cfg(test)]
mod tests;
