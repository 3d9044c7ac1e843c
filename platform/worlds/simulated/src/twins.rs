//! Exhaustive tests of PBFT by the Twins method (Bano et al., OPODIS 2021). Of four replicas, replica 0 runs as twins.
//!
//! Each scenario runs some rounds. In each round, the five machines are partitioned into at most two groups (16 ways),
//! a request is submitted, and 0 to 3 timeouts pass. The timeouts stand in for the paper's choice of a leader, since
//! each may cause a view change. That makes 64 distinct rounds, and 4,096 scenarios of two rounds. At the end the
//! partition heals, and every request must get a certified outcome.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use tally_consensus::{
    Client, ClientEvent, Item, Keys, MemberIdentity, Message, Replica, Unsupported, client, replica,
};
use tally_model::{
    Epoch, Instant, Job, Layer, Member, NodeId, Operation, Outcome, PlatformConfig, Protocol, RequestId,
    SetId, SetRecord, SetState, Suite, TaskId, Timing,
};
use tally_roles::packet::Packet;
use tally_substrate::PodIndex;

use crate::checker::{Checker, Violation};
use crate::invariant::Oracle;

/// The number of distinct rounds: 16 splits times 4 numbers of timeouts.
pub const ROUNDS: u64 = SPLITS * TIMEOUT_CHOICES;
/// The ways to partition five machines into at most two groups.
const SPLITS: u64 = 16;
/// A round lets 0 to 3 timeouts pass.
const TIMEOUT_CHOICES: u64 = 4;
const MACHINES: usize = 5;
/// The index of replica 0's twin.
const TWIN: usize = 4;
/// The worker, as the checker knows it. Any index that no replica has will do.
const WORKER_POD: PodIndex = PodIndex(99);
const CLUSTER: [u8; 16] = [7; 16];
/// The length of one timeout and the messages that it triggers.
const TIMEOUT: Duration = Duration::from_millis(1_200);
/// Everything must be certified within this time after the partition has healed.
const LIVENESS_TIMEOUT: Duration = Duration::from_mins(2);
/// Maximum messages per scenario; more count as a message storm.
const MAX_MESSAGES: u64 = 200_000;

/// The result of one scenario.
#[derive(Clone, Debug)]
pub struct ScenarioResult {
    /// The violated invariant, if any.
    pub violation: Option<Violation>,
    /// Messages delivered.
    pub messages: u64,
    /// Views that were opened by honest members.
    pub view_changes: u64,
}

/// How many scenarios of `rounds` rounds there are.
pub const fn scenario_count(rounds: u32) -> u64 {
    ROUNDS.pow(rounds)
}

/// Runs scenario `number` of `rounds` rounds: its digits to base 64 are the rounds.
///
/// # Errors
/// [`Unsupported`] if the machines of PBFT cannot be created.
pub fn run_scenario(number: u64, rounds: u32, oracle: Oracle) -> Result<ScenarioResult, Unsupported> {
    let mut scenario = Scenario::new(oracle)?;
    let mut digits = number;
    for round in 0..rounds {
        let split = digits % SPLITS;
        let timeouts = digits / SPLITS % TIMEOUT_CHOICES;
        digits /= ROUNDS;
        scenario.run_round(round, split as u8, timeouts as u32);
    }
    scenario.heal();
    Ok(ScenarioResult {
        violation: scenario.checker.violation,
        messages: scenario.messages,
        view_changes: scenario.checker.coverage.count(crate::Sometimes::ViewChange),
    })
}

struct Scenario {
    now: Instant,
    machines: Vec<Box<dyn Replica>>,
    client: Box<dyn Client>,
    /// Which group each machine is in.
    groups: [bool; MACHINES],
    /// Undelivered messages, each with its recipient and sender.
    in_flight: VecDeque<(Recipient, NodeId, Message)>,
    certified: BTreeMap<TaskId, Outcome>,
    submitted: usize,
    checker: Checker,
    messages: u64,
    internal_error: Option<String>,
}

#[derive(Clone, Copy)]
enum Recipient {
    Replica(usize),
    Client,
}

const SET: SetId = SetId {
    layer: Layer::Add,
    number: 1,
};

const fn node_of(machine: usize) -> NodeId {
    let index = if machine == TWIN { 0 } else { machine };
    NodeId::Replica(SET, index as u8)
}

/// The machines that have the identity of the replica with this index.
fn machines_of(index: u8) -> impl Iterator<Item = usize> {
    let twin = (index == 0).then_some(TWIN);
    std::iter::once(usize::from(index)).chain(twin)
}

fn config() -> PlatformConfig {
    PlatformConfig {
        protocol: Protocol::Pbft,
        suite: Suite::Simulation,
        timing: Timing {
            quorum_timeout: Duration::from_millis(500),
            ..Timing::default()
        },
        ..PlatformConfig::default()
    }
}

fn keys(node: NodeId) -> Keys {
    let seed = match node {
        NodeId::Replica(_, index) => index + 1,
        _ => 99,
    };
    Keys::simulated([seed; 32])
}

fn identity(node: NodeId) -> MemberIdentity {
    MemberIdentity {
        cluster: CLUSTER,
        node,
        incarnation: 0,
        keys: keys(node),
        config: config(),
    }
}

fn record() -> SetRecord {
    let member = |node: NodeId| Member {
        node,
        incarnation: 0,
        address: String::new(),
        public_key: keys(node).public_key().to_string(),
    };
    SetRecord {
        id: SET,
        epoch: Epoch(1),
        state: SetState::Ready,
        leader: 0,
        worker: Some(member(NodeId::Worker(SET))),
        replicas: (0..4).map(|index| member(NodeId::Replica(SET, index))).collect(),
        created: Instant::ZERO,
        ready: Some(Instant::ZERO),
        founded: Some(Epoch(1)),
    }
}

impl Scenario {
    fn new(oracle: Oracle) -> Result<Self, Unsupported> {
        let machines: Result<Vec<_>, _> = (0..MACHINES)
            .map(|machine| replica(identity(node_of(machine))))
            .collect();
        let mut scenario = Self {
            now: Instant::from_nanos(1_000_000_000),
            machines: machines?,
            client: client(identity(NodeId::Worker(SET)))?,
            groups: [false; MACHINES],
            in_flight: VecDeque::new(),
            certified: BTreeMap::new(),
            submitted: 0,
            checker: Checker::new(&config(), oracle),
            messages: 0,
            internal_error: None,
        };
        for machine in 0..MACHINES {
            let mut out = Vec::new();
            if let Err(error) = scenario.machines[machine].configure(scenario.now, &record(), &mut out) {
                scenario.internal_error = Some(error.to_string());
            }
            scenario.route_replica_output(machine, out);
        }
        let mut events = Vec::new();
        if let Err(error) = scenario.client.configure(scenario.now, &record(), &mut events) {
            scenario.internal_error = Some(error.to_string());
        }
        scenario.on_client_events(events);
        scenario.deliver_all();
        Ok(scenario)
    }

    /// Submits a request under a partition; then lets timeouts pass.
    fn run_round(&mut self, round: u32, split: u8, timeouts: u32) {
        // Bit i of `split` is the group of machine i. The twin's bit is always 0, so that each partition is counted
        // once.
        self.groups = std::array::from_fn(|machine| split >> machine & 1 != 0);
        let mut events = Vec::new();
        let item = Item {
            job: job(round),
            work_key: 0,
            result: None,
        };
        self.submitted += 1;
        self.client.submit(self.now, item, &mut events);
        self.client.wake(self.now, &mut events);
        self.on_client_events(events);
        self.deliver_all();
        self.advance(TIMEOUT * timeouts, false);
    }

    /// Heals the partition, and lets time pass until everything is certified.
    fn heal(&mut self) {
        self.groups = [false; MACHINES];
        let submitted = self.submitted;
        self.advance(LIVENESS_TIMEOUT, true);
        if self.certified.len() < submitted && self.checker.violation.is_none() {
            let detail = format!("{} of {submitted} requests are certified", self.certified.len());
            self.record_violation("liveness", "docs/platform/simulation.md, What must hold", detail);
        }
        if let Some(detail) = self.internal_error.take() {
            self.record_violation("sound", "the simulation itself", detail);
        }
    }

    fn record_violation(&mut self, invariant: &'static str, source: &'static str, detail: String) {
        self.checker.violation.get_or_insert(Violation {
            invariant,
            source,
            at: self.now,
            detail,
        });
    }

    /// Advances time from deadline to deadline; with `until_certified`, stops as soon as every request is certified.
    fn advance(&mut self, span: Duration, until_certified: bool) {
        let end = self.now + span;
        loop {
            if self.checker.violation.is_some() || (until_certified && self.certified.len() >= self.submitted)
            {
                return;
            }
            let deadlines = self.machines.iter().filter_map(|machine| machine.deadline());
            let next = deadlines
                .chain(self.client.deadline())
                .map(|deadline| deadline.at)
                .min();
            let Some(next) = next.filter(|next| *next <= end) else {
                self.now = end;
                return;
            };
            self.now = self.now.max(next);
            self.wake();
            self.deliver_all();
        }
    }

    fn wake(&mut self) {
        for machine in 0..MACHINES {
            if self.machines[machine]
                .deadline()
                .is_some_and(|deadline| deadline.at <= self.now)
            {
                let mut out = Vec::new();
                self.machines[machine].wake(self.now, &mut out);
                self.route_replica_output(machine, out);
            }
        }
        if self
            .client
            .deadline()
            .is_some_and(|deadline| deadline.at <= self.now)
        {
            let mut events = Vec::new();
            self.client.wake(self.now, &mut events);
            self.on_client_events(events);
        }
    }

    /// Delivers a machine's messages to the machines with the receiver's identity in its group. Those of correct ones are
    /// checked.
    fn route_replica_output(&mut self, machine: usize, out: Vec<tally_consensus::Outgoing>) {
        let from = node_of(machine);
        for outgoing in out {
            let is_honest = machine != 0 && machine != TWIN;
            if is_honest {
                let packet = Packet::Set(outgoing.message.clone());
                let pod = PodIndex(machine as u32);
                self.checker
                    .on_send(self.now, Some(pod), (from, outgoing.to), &packet);
            }
            match outgoing.to {
                NodeId::Replica(_, index) => {
                    let is_reachable =
                        |to: &usize| *to != machine && self.groups[*to] == self.groups[machine];
                    for to in machines_of(index).filter(is_reachable) {
                        self.in_flight
                            .push_back((Recipient::Replica(to), from, outgoing.message.clone()));
                    }
                }
                NodeId::Worker(_) => self
                    .in_flight
                    .push_back((Recipient::Client, from, outgoing.message)),
                NodeId::Control => {}
            }
        }
    }

    /// Handles the output of the worker, which is PBFT's client and reaches both groups.
    fn on_client_events(&mut self, events: Vec<ClientEvent>) {
        let from = NodeId::Worker(SET);
        for event in events {
            match event {
                ClientEvent::Send(outgoing) => {
                    let packet = Packet::Set(outgoing.message.clone());
                    self.checker
                        .on_send(self.now, Some(WORKER_POD), (from, outgoing.to), &packet);
                    if let NodeId::Replica(_, index) = outgoing.to {
                        for to in machines_of(index) {
                            self.in_flight.push_back((
                                Recipient::Replica(to),
                                from,
                                outgoing.message.clone(),
                            ));
                        }
                    }
                }
                ClientEvent::Certified { job, outcome, .. } => self.on_certified(&job, outcome),
                _ => {}
            }
        }
    }

    /// Checks and records a certified outcome. The job of round r computes r + 1.
    fn on_certified(&mut self, job: &Job, outcome: Outcome) {
        let expected = Outcome::Value((u32::from(job.task.index) + 1).to_string());
        if outcome != expected {
            let detail = format!("`{}+{}` was certified as `{outcome}`", job.left, job.right);
            self.record_violation("answers", "docs/platform/simulation.md, What must hold", detail);
        }
        self.certified.insert(job.task, outcome);
    }

    /// Delivers messages until none is left.
    fn deliver_all(&mut self) {
        while let Some((to, from, message)) = self.in_flight.pop_front() {
            self.messages += 1;
            if self.messages > MAX_MESSAGES {
                self.in_flight.clear();
                self.record_violation(
                    "bounds",
                    "docs/platform/simulation.md, What must hold",
                    "a storm of messages".to_owned(),
                );
                return;
            }
            match to {
                Recipient::Replica(machine) => {
                    let mut out = Vec::new();
                    self.machines[machine].handle(self.now, from, message, &mut out);
                    self.route_replica_output(machine, out);
                }
                Recipient::Client => {
                    let mut events = Vec::new();
                    self.client.handle(self.now, from, message, &mut events);
                    self.on_client_events(events);
                }
            }
        }
    }
}

fn job(round: u32) -> Job {
    Job {
        task: TaskId {
            request: RequestId(1),
            index: round as u16,
        },
        operation: Operation::Add,
        expression: None,
        left: round.to_string(),
        right: "1".to_owned(),
    }
}
