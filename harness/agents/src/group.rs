//! All agents of a trial: started together, and read until each has reported everything.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Condvar, Mutex, PoisonError};
use std::time::Duration;

use tally_clients::LAG_FLOOR;
use tally_config::{Experiment, Plan};
use tally_trial::{LaneReport, Stage};

use super::hosts::{AgentHosts, ChildProcesses};
use super::member::Member;
use super::message::{Assignment, Data, Frame, Note, Order};
use crate::{Agents, TrialStart, wall};

/// The time between the order to start and the start: the order must arrive, and the agent must connect.
const LEAD: Duration = Duration::from_secs(1);
/// How often flags are polled.
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// How often each agent's clock is queried; the reply with the shortest round trip is used.
const CLOCKS: u32 = 5;

/// The most time that a trial takes besides its phases: the start of agents, and the wait for answers at the end.
const BEYOND: Duration = Duration::from_mins(15);

/// The settings that all agents of a trial share; see [`Assignment`].
#[derive(Debug)]
pub struct Brief<'a> {
    /// The experiment to run.
    pub experiment: &'a Experiment,
    /// The plan that every agent must derive from the experiment.
    pub plan: &'a Plan,
    /// The address at which the harness reaches the system under test.
    pub address: std::net::SocketAddr,
    /// Identifies the run.
    pub tag: &'a str,
    /// The trial number, from 1.
    pub trial: u32,
    /// Extra settings for this kind of system under test.
    pub details: serde_json::Value,
}

impl Agents {
    /// Starts the agents. On a cluster, `jobs` creates their pods, which may run for the given time.
    ///
    /// # Errors
    /// The first agent that is not ready, and why.
    pub fn gather(
        self,
        brief: &Brief<'_>,
        jobs: impl FnOnce(Duration) -> Result<Box<dyn AgentHosts>, String>,
        stage: &dyn Stage,
    ) -> Result<AgentGroup, String> {
        let (hosts, place): (Box<dyn AgentHosts>, _) = if self.in_cluster {
            stage.step(&format!("starting {} agent(s) in the cluster", self.count));
            (
                jobs(brief.plan.phases.total().saturating_add(BEYOND))?,
                "in the cluster",
            )
        } else {
            (
                Box::new(ChildProcesses { agents: self.count }),
                "beside this process",
            )
        };
        let group = AgentGroup::gather(hosts, brief)?;
        stage.step(&format!("{} agent(s) ready, {place}", group.count()));
        Ok(group)
    }
}

/// Agents that have their assignment and wait for the start.
pub struct AgentGroup {
    members: Vec<Member>,
    clock_uncertainty: u64,
    hosts: Box<dyn AgentHosts>,
}

impl std::fmt::Debug for AgentGroup {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_list()
            .entries(self.members.iter().map(|member| &member.name))
            .finish()
    }
}

impl AgentGroup {
    /// Starts all agents, and returns when they have the same plan and their clocks agree.
    ///
    /// # Errors
    /// The first agent that fails, and why.
    fn gather(hosts: Box<dyn AgentHosts>, brief: &Brief<'_>) -> Result<Self, String> {
        let mut group = Self {
            members: Vec::new(),
            clock_uncertainty: 0,
            hosts,
        };
        match group.prepare(brief) {
            Ok(()) => Ok(group),
            Err(problem) => {
                // The first problem is the one to report. `tally status --leaks` shows what could not be removed.
                let _ = group.disband();
                Err(problem)
            }
        }
    }

    fn prepare(&mut self, brief: &Brief<'_>) -> Result<(), String> {
        let mut commands = self.hosts.commands()?;
        let of = commands.len() as u32;
        for (index, (name, command)) in commands.iter_mut().enumerate() {
            let member = Member::start(format!("agent {index} ({name})"), command)?;
            let assignment = Assignment {
                experiment: brief.experiment.clone(),
                index: index as u32,
                of,
                address: self.hosts.address().unwrap_or(brief.address),
                details: brief.details.clone(),
                tag: brief.tag.to_owned(),
                trial: brief.trial,
            };
            named(&member, member.order(&Order::Assign(Box::new(assignment))))?;
            self.members.push(member);
        }
        let hash = brief.plan.hash();
        for member in &self.members {
            match named(member, member.next())? {
                Frame::Note(Note::Ready(theirs)) if theirs == hash => {}
                Frame::Note(Note::Ready(_)) => {
                    return Err(format!(
                        "{} drew another plan from the same seed: its program is another one; bring this one to it (`tally up`, deploy/image.sh)",
                        member.name
                    ));
                }
                other => return Err(unexpected(member, &other)),
            }
            self.clock_uncertainty = self.clock_uncertainty.max(clock(member)?);
        }
        Ok(())
    }

    /// By how many nanoseconds an agent's clock may differ from the harness's.
    pub const fn clock_uncertainty(&self) -> u64 {
        self.clock_uncertainty
    }

    /// The number of agents.
    pub fn count(&self) -> u32 {
        self.members.len() as u32
    }

    /// Sets the time of the start and sends it to all agents.
    ///
    /// # Errors
    /// If the order cannot be sent to an agent.
    pub fn begin(&self) -> Result<Playing<'_>, String> {
        let zero = TrialStart::after(LEAD);
        for member in &self.members {
            named(member, member.order(&Order::Start(zero.wall)))?;
        }
        let states = self.members.iter().map(|_| State::default()).collect();
        Ok(Playing {
            group: self,
            zero,
            states: Mutex::new(states),
            changed: Condvar::new(),
        })
    }

    /// Ends every agent and removes its process or pod.
    ///
    /// # Errors
    /// If something could not be removed.
    pub fn disband(self) -> Result<(), String> {
        drop(self.members);
        self.hosts.leave()
    }
}

fn named<T>(member: &Member, result: Result<T, String>) -> Result<T, String> {
    result.map_err(|problem| format!("{}: {problem}", member.name))
}

fn unexpected(member: &Member, frame: &Frame) -> String {
    match frame {
        Frame::Note(Note::Trouble(trouble)) => format!("{}: {trouble}", member.name),
        other => format!("{}: said out of turn: {other:?}", member.name),
    }
}

/// Agents start by their own wall clocks, so these must agree with the harness's to within the time at which a request
/// counts as late. Returns the most that the two can differ, in nanoseconds.
fn clock(member: &Member) -> Result<u64, String> {
    let mut best: Option<(u64, i128)> = None;
    for _ in 0..CLOCKS {
        let asked = wall();
        named(member, member.order(&Order::Clock))?;
        let theirs = match named(member, member.next())? {
            Frame::Note(Note::Clock(theirs)) => theirs,
            other => return Err(unexpected(member, &other)),
        };
        let way = wall().saturating_sub(asked);
        let off = i128::from(theirs) - i128::from(asked + way / 2);
        if best.is_none_or(|(shortest, _)| way < shortest) {
            best = Some((way, off));
        }
    }
    // The error is at most half of the round trip.
    let off = best.map_or(0, |(way, off)| {
        off.unsigned_abs().saturating_sub(u128::from(way / 2))
    });
    if off > LAG_FLOOR.as_nanos() {
        return Err(format!(
            "{}: its clock differs from the harness's by at least {:.1} ms: synchronise the clocks of the machines (chrony, NTP)",
            member.name,
            off as f64 / 1e6
        ));
    }
    Ok(best.map_or(0, |(way, off)| off.unsigned_abs() as u64 + way.div_ceil(2)))
}

#[derive(Debug, Default)]
struct State {
    reports: Vec<LaneReport>,
    /// The agent will send no more requests: it has reported that, or it is lost.
    settled: bool,
    lost: Option<String>,
}

/// Receives an agent's data, and returns whether it could be parsed.
type Listener<'a> = dyn Fn(&Data) -> bool + Sync + 'a;

/// A group of agents during a trial.
#[derive(Debug)]
pub struct Playing<'a> {
    group: &'a AgentGroup,
    zero: TrialStart,
    states: Mutex<Vec<State>>,
    changed: Condvar,
}

impl Playing<'_> {
    fn change(&self, index: usize, act: impl FnOnce(&mut State)) {
        let mut states = self.states.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(state) = states.get_mut(index) {
            act(state);
        }
        drop(states);
        self.changed.notify_all();
    }

    fn lose(&self, index: usize, reason: String) {
        tracing::warn!(agent = index, reason, "an agent is lost");
        self.change(index, |state| {
            state.settled = true;
            state.lost.get_or_insert(reason);
        });
    }

    /// Passes on the messages of one agent until it is finished or lost.
    fn listen(&self, index: usize, member: &Member, told: &Listener<'_>) {
        loop {
            match member.next() {
                Ok(Frame::Data(data)) => {
                    if !told(&data) {
                        self.lose(index, "what it told cannot be read".into());
                    }
                }
                Ok(Frame::Note(note)) => match note {
                    Note::Lane { open, report } => self.change(index, |state| {
                        let (agent, report) = (Some(index as u32), *report);
                        state.reports.push(LaneReport { agent, open, report });
                    }),
                    Note::Sent => self.change(index, |state| state.settled = true),
                    Note::Trouble(trouble) => self.lose(index, trouble),
                    Note::Done { held, .. } => return self.done(index, member, held),
                    Note::Ready(_) | Note::Clock(_) | Note::Alive => {}
                },
                Err(reason) => return self.lose(index, reason),
            }
        }
    }

    fn done(&self, index: usize, member: &Member, held: u64) {
        if u128::from(held) > LAG_FLOOR.as_nanos() {
            self.lose(
                index,
                format!(
                    "what it had to tell could not leave for {:.1} ms, so it may have stamped answers late",
                    held as f64 / 1e6
                ),
            );
        }
        // The error is ignored: an agent that has already exited need not be dismissed.
        let _ = member.order(&Order::Dismiss);
        self.change(index, |state| {
            if !state.settled {
                state.settled = true;
                state
                    .lost
                    .get_or_insert("it ended before it had sent everything".into());
            }
        });
    }

    fn order_all(&self, order: &Order) {
        for member in &self.group.members {
            // An agent that cannot be reached is lost; the thread that reads its output notices that.
            let _ = member.order(order);
        }
    }

    /// When the trial begins.
    pub const fn zero(&self) -> TrialStart {
        self.zero
    }

    /// Waits until every agent has sent its share, or is lost.
    pub fn reports(&self) -> Vec<LaneReport> {
        let states = self.states.lock().unwrap_or_else(PoisonError::into_inner);
        let waiting = |states: &mut Vec<State>| !states.iter().all(|state| state.settled);
        let settled = self.changed.wait_while(states, waiting);
        let mut states = settled.unwrap_or_else(PoisonError::into_inner);
        states
            .iter_mut()
            .flat_map(|state| std::mem::take(&mut state.reports))
            .collect()
    }

    /// Passes the agents' data to `told` until `over` is set, then drains what remains.
    pub fn hear(&self, told: &Listener<'_>, over: &AtomicBool) {
        std::thread::scope(|scope| {
            for (index, member) in self.group.members.iter().enumerate() {
                scope.spawn(move || self.listen(index, member, told));
            }
            while !over.load(Ordering::Acquire) {
                std::thread::sleep(POLL_INTERVAL);
            }
            self.order_all(&Order::Finish);
        });
    }

    /// Orders the agents to stop sending once `interrupted` returns true. Returns after that, or when `over` is set.
    pub fn end(&self, interrupted: &dyn Fn() -> bool, over: &AtomicBool) {
        while !interrupted() {
            if over.load(Ordering::Acquire) {
                return;
            }
            std::thread::sleep(POLL_INTERVAL);
        }
        self.order_all(&Order::Stop);
    }

    /// The agents whose reports are incomplete, each with the reason.
    pub fn lost(&self) -> Vec<String> {
        let states = self.states.lock().unwrap_or_else(PoisonError::into_inner);
        let named = self.group.members.iter().zip(states.iter());
        named
            .filter_map(|(member, state)| Some(format!("{}: {}", member.name, state.lost.as_ref()?)))
            .collect()
    }
}

#[cfg(test)]
mod tests;
