//! Probes which roles the nodes have: when a fault fires, and all through the trial for the report and for clients that follow one.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use tally_core::{Context, FaultError, RoleSource, Selector};
use tally_history::{RoleObservation, Victim};
use tally_load::RoutingTable;
use tally_trial::SharedWriter;

use crate::action::{Action, Failure, Reply};
use crate::member::{Member, PROBE_TIMEOUT};
use crate::nodes::Nodes;
use crate::parallel::in_parallel;

/// The pause between two probes of a node is this many times what a probe takes, so that probes add little load.
const PAUSE_FACTOR: u32 = 20;
const MIN_PAUSE: Duration = Duration::from_millis(50);
const MAX_PAUSE: Duration = Duration::from_secs(1);

/// The members of a cluster, and the roles that they were last seen to have.
#[derive(Debug)]
pub struct Roles {
    pub(crate) members: Vec<Member>,
    pub(crate) nodes: Arc<dyn Nodes>,
    clients: Arc<RoutingTable>,
    state: Mutex<State>,
    is_over: AtomicBool,
}

#[derive(Debug, Default)]
struct State {
    /// By node.
    latest: BTreeMap<usize, Reading>,
    /// The holders and unreachable nodes that were recorded last, by program and role.
    published: BTreeMap<(String, String), RoleObservation>,
    /// When each node claimed each role. A claim survives failed probes, so a deposed leader that comes back is not the newest.
    claims: BTreeMap<(usize, String), Instant>,
    /// The shard that each node had at time zero, as `PROGRAM/shard-N`. Each shard has its own holders of a role.
    shards: BTreeMap<usize, String>,
    /// The record, and time zero.
    writer: Option<(SharedWriter, Instant)>,
}

/// The result of probing one node.
#[derive(Debug)]
struct Reading {
    begun: Instant,
    /// For each role that was probed, whether the node has it; if not, why.
    roles: BTreeMap<String, Result<(), Failure>>,
}

impl Reading {
    fn has(&self, role: &str) -> bool {
        matches!(self.roles.get(role), Some(Ok(())))
    }
}

impl Roles {
    /// Nothing is probed yet. `clients` will be told who holds each role.
    pub fn new(members: Vec<Member>, nodes: Arc<dyn Nodes>, clients: Arc<RoutingTable>) -> Self {
        Self {
            members,
            nodes,
            clients,
            state: Mutex::default(),
            is_over: AtomicBool::new(false),
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn read(&self, index: usize) -> Reading {
        let node = &self.members[index];
        let mut reading = Reading {
            begun: Instant::now(),
            roles: BTreeMap::new(),
        };
        let mut last: Option<(&Action, Result<Reply, String>)> = None;
        for (role, probe) in node.roles.iter().filter(|_| self.nodes.is_running(index)) {
            last.take_if(|(other, _)| !other.has_same_call(probe));
            let call = || {
                probe.call(&*self.nodes, index, PROBE_TIMEOUT, &|| {
                    self.is_over.load(Ordering::Acquire)
                })
            };
            let result = match &last
                .get_or_insert_with(|| (probe, call().map_err(String::from)))
                .1
            {
                Ok(reply) => probe.judge(reply),
                Err(why) => Err(Failure::Unknown(why.clone())),
            };
            reading.roles.insert(role.clone(), result);
        }
        reading
    }

    fn read_all(&self, is_meant: impl Fn(usize) -> bool) -> Vec<(usize, Reading)> {
        let meant = (0..self.members.len())
            .filter(|index| !self.members[*index].roles.is_empty() && is_meant(*index));
        in_parallel(meant, |index| (index, self.read(index)))
    }

    /// Probes the nodes of `program`. Returns those that have `role`, or else why the first has not.
    pub(crate) fn holders(&self, program: &str, role: &str) -> Result<Vec<usize>, String> {
        let readings = self.read_all(|index| self.members[index].group == program);
        let holders: Vec<usize> = readings
            .iter()
            .filter(|(_, reading)| reading.has(role))
            .map(|(index, _)| *index)
            .collect();
        let why = match readings.first().and_then(|(_, reading)| reading.roles.get(role)) {
            Some(Err(Failure::Refused(why) | Failure::Starting(why) | Failure::Unknown(why))) => why.clone(),
            _ => "it is not running".to_owned(),
        };
        self.publish(readings);
        if holders.is_empty() { Err(why) } else { Ok(holders) }
    }

    /// Stores readings, records what they change, and points clients to the newest holder of each role.
    fn publish(&self, readings: Vec<(usize, Reading)>) {
        let state = &mut *self.state();
        for (index, reading) in readings {
            if state
                .latest
                .get(&index)
                .is_none_or(|known| known.begun <= reading.begun)
            {
                state.latest.insert(index, reading);
            }
        }

        let mut seen: BTreeMap<(String, String), (RoleObservation, Vec<(Instant, &str)>)> = BTreeMap::new();
        for (index, member) in self.members.iter().enumerate() {
            let Member {
                name, group, roles, ..
            } = member;
            let reading = state.latest.get(&index).filter(|_| self.nodes.is_running(index));
            let group = state.shards.get(&index).unwrap_or(group);
            for (role, _) in roles {
                let (observation, claims) = seen.entry((group.clone(), role.clone())).or_default();
                match reading.and_then(|reading| reading.roles.get(role)) {
                    Some(Ok(())) => {
                        let since = *state
                            .claims
                            .entry((index, role.clone()))
                            .or_insert_with(Instant::now);
                        claims.push((since, name.as_str()));
                        observation.holders.push(name.clone());
                    }
                    Some(Err(Failure::Refused(_) | Failure::Starting(_))) => {
                        state.claims.remove(&(index, role.clone()));
                    }
                    _ => {
                        // One slow probe of the new leader must not send clients back to a deposed one.
                        let claim = state
                            .claims
                            .get(&(index, role.clone()))
                            .filter(|_| reading.is_some_and(|reading| !reading.roles.is_empty()));
                        claims.extend(claim.map(|since| (*since, name.as_str())));
                        observation.unreachable.push(name.clone());
                    }
                }
            }
        }

        for (key, (observation, mut claims)) in seen {
            claims.sort_unstable();
            self.clients
                .set_claimants(&key.1, claims.iter().rev().map(|(_, node)| *node));

            if let Some((writer, start)) = &state.writer
                && state.published.get(&key) != Some(&observation)
            {
                let at = tally_base::nanos(start.elapsed());
                let (program, role) = key.clone();
                writer.write(|writer| {
                    writer.roles(&RoleObservation {
                        at,
                        program,
                        role,
                        ..observation.clone()
                    })
                });
                state.published.insert(key, observation);
            }
        }
    }

    /// Probes every node that has roles, each on its own thread, until the result is dropped.
    pub fn observe(self: &Arc<Self>, writer: SharedWriter, start: Instant) -> Observer {
        for (index, Member { name, group, .. }) in self.members.iter().enumerate() {
            let shard = self.clients.shard_of(name);
            self.state()
                .shards
                .extend(shard.map(|shard| (index, format!("{group}/shard-{shard}"))));
        }
        self.state().writer = Some((writer, start));
        self.publish(Vec::new());
        let probed = (0..self.members.len()).filter(|index| !self.members[*index].roles.is_empty());
        let threads = probed.map(|index| {
            let roles = Arc::clone(self);
            std::thread::spawn(move || roles.observe_node(index))
        });
        Observer {
            roles: Arc::clone(self),
            threads: threads.collect(),
        }
    }

    fn observe_node(&self, index: usize) {
        let mut fastest = None;
        while !self.is_over.load(Ordering::Acquire) {
            let reading = self.read(index);
            if reading
                .roles
                .values()
                .any(|result| !matches!(result, Err(Failure::Unknown(_))))
            {
                fastest = Some(reading.begun.elapsed().min(fastest.unwrap_or(MAX_PAUSE)));
            }
            // Before a new claim is recorded, the other holders are probed again: stale readings must not look like two leaders.
            let rivals = self.rivals(index, &reading);
            let mut readings = self.read_all(|other| rivals.contains(&other));
            readings.push((index, reading));
            self.publish(readings);
            std::thread::park_timeout(
                (fastest.unwrap_or_default() * PAUSE_FACTOR).clamp(MIN_PAUSE, MAX_PAUSE),
            );
        }
    }

    /// The nodes that last had a role which node `index` has newly claimed.
    fn rivals(&self, index: usize, reading: &Reading) -> Vec<usize> {
        let latest = &self.state().latest;
        let is_new =
            |role: &&String| reading.has(role) && !latest.get(&index).is_some_and(|before| before.has(role));
        let rivals = latest
            .iter()
            .filter(|(_, other)| reading.roles.keys().filter(is_new).any(|role| other.has(role)));
        rivals.map(|(other, _)| *other).collect()
    }
}

impl RoleSource for Roles {
    fn retire(&self, node: &str) {
        self.clients.retire(node);
        if let Some(index) = self.members.iter().position(|member| member.name == node) {
            self.nodes.retire(index);
        }
    }

    fn step(&self, fault: &str, node: &str, cx: &dyn Context) -> Result<String, FaultError> {
        let index = self
            .members
            .iter()
            .position(|member| member.name == node)
            .ok_or("there is no such node")?;
        let step = self.members[index]
            .steps
            .iter()
            .find(|step| step.fault == fault)
            .ok_or("there is no such step")?;
        match step.run(&*self.nodes, index, cx) {
            Ok(evidence) => Ok(format!("on `{node}`, {evidence}")),
            Err(why) => Err(FaultError(format!("on `{node}`, {why}"))),
        }
    }

    fn roles(&self, selector: &Selector) -> Vec<Victim> {
        if selector.node_role.is_some() {
            self.publish(self.read_all(|index| selector.among.contains(&self.members[index].name)));
        }
        let latest = &self.state().latest;
        let nodes = self.members.iter().enumerate().map(|(index, node)| {
            let has = |role: &&String| latest.get(&index).is_some_and(|reading| reading.has(role));
            Victim {
                node: node.name.clone(),
                roles: node
                    .roles
                    .iter()
                    .map(|(role, _)| role)
                    .filter(has)
                    .cloned()
                    .collect(),
            }
        });
        nodes.collect()
    }
}

/// The threads of [`Roles::observe`].
#[derive(Debug)]
pub struct Observer {
    roles: Arc<Roles>,
    threads: Vec<JoinHandle<()>>,
}

impl Drop for Observer {
    fn drop(&mut self) {
        self.roles.is_over.store(true, Ordering::Release);
        for thread in self.threads.drain(..) {
            thread.thread().unpark();
            let _ended = thread.join();
        }
    }
}
