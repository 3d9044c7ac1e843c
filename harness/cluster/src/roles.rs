//! Tracks which nodes have which roles, such as `leader`, by running the probes that the experiment defines.
//!
//! Nodes are probed when a fault selects its victim by role, and throughout the trial for the report and for clients
//! that send their requests to the holder of a role. If several nodes claim the same role, clients prefer the newest
//! claim.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use tally_core::{Context, FaultError, RoleSource, Selector};
use tally_history::{RoleObservation, TrialTime, Victim};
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
    /// The newest reading of each node, by index.
    latest: BTreeMap<usize, Reading>,
    /// The holders and unreachable nodes that were recorded last, by program and role.
    published: BTreeMap<(String, String), RoleObservation>,
    /// When each node claimed each role. A claim survives failed probes, so a deposed leader that comes back is not the newest.
    claims: BTreeMap<(usize, String), Instant>,
    /// The shard that each node had at time zero, as `PROGRAM/shard-N`. Each shard has its own holders of a role.
    shards: BTreeMap<usize, String>,
    /// Where changes of roles are recorded, and the start of the trial; none until observation begins.
    writer: Option<(SharedWriter, Instant)>,
}

/// Who has one role within one program or shard.
#[derive(Default)]
struct RoleStatus<'a> {
    observation: RoleObservation,
    /// The time of each claim, and the name of the node that made it.
    claims: Vec<(Instant, &'a str)>,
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

    fn probe_node(&self, index: usize) -> Reading {
        let node = &self.members[index];
        let mut reading = Reading {
            begun: Instant::now(),
            roles: BTreeMap::new(),
        };

        let is_cancelled = || self.is_over.load(Ordering::Acquire);
        // Consecutive probes that differ only in their condition share one reply.
        let mut last_call: Option<(&Action, Result<Reply, String>)> = None;
        for (role, probe) in &node.roles {
            // A fault may stop the node between two probes.
            if !self.nodes.is_running(index) {
                continue;
            }
            if last_call
                .as_ref()
                .is_some_and(|(previous, _)| !previous.has_same_call(probe))
            {
                last_call = None;
            }
            let (_, reply) = last_call.get_or_insert_with(|| {
                let reply = probe.call(&*self.nodes, index, PROBE_TIMEOUT, &is_cancelled);
                (probe, reply.map_err(String::from))
            });
            let result = match &*reply {
                Ok(reply) => probe.judge(reply),
                Err(why) => Err(Failure::Unknown(why.clone())),
            };
            reading.roles.insert(role.clone(), result);
        }
        reading
    }

    fn probe_nodes(&self, is_selected: impl Fn(usize) -> bool) -> Vec<(usize, Reading)> {
        let selected = (0..self.members.len())
            .filter(|index| !self.members[*index].roles.is_empty() && is_selected(*index));
        in_parallel(selected, |index| (index, self.probe_node(index)))
    }

    /// Probes the nodes of `program`. Returns those that have `role`, or else why the first node lacks it.
    pub(crate) fn probe_holders(&self, program: &str, role: &str) -> Result<Vec<usize>, String> {
        let readings = self.probe_nodes(|index| self.members[index].group == program);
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
            // Probes run concurrently, so an older one may finish after a newer one.
            let is_newest = state
                .latest
                .get(&index)
                .is_none_or(|known| known.begun <= reading.begun);
            if is_newest {
                state.latest.insert(index, reading);
            }
        }

        for (key, status) in self.update_claims(state) {
            let RoleStatus {
                observation,
                mut claims,
            } = status;
            let (_, role) = &key;
            claims.sort_unstable();
            self.clients
                .set_claimants(role, claims.iter().rev().map(|(_, node)| *node));

            if let Some((writer, start)) = &state.writer
                && state.published.get(&key) != Some(&observation)
            {
                let at = TrialTime::START + start.elapsed();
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

    /// Updates the claims from the latest readings. Returns the status of each role, by program (or shard) and role.
    fn update_claims(&self, state: &mut State) -> BTreeMap<(String, String), RoleStatus<'_>> {
        let mut statuses: BTreeMap<(String, String), RoleStatus<'_>> = BTreeMap::new();
        for (index, member) in self.members.iter().enumerate() {
            let Member {
                name, group, roles, ..
            } = member;
            let reading = if self.nodes.is_running(index) {
                state.latest.get(&index)
            } else {
                None
            };
            let group = state.shards.get(&index).unwrap_or(group);
            for (role, _) in roles {
                let RoleStatus { observation, claims } =
                    statuses.entry((group.clone(), role.clone())).or_default();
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
                    None | Some(Err(Failure::Unknown(_))) => {
                        // One slow probe of the new leader must not send clients back to a deposed one.
                        let was_probed = reading.is_some_and(|reading| !reading.roles.is_empty());
                        if was_probed && let Some(since) = state.claims.get(&(index, role.clone())) {
                            claims.push((*since, name.as_str()));
                        }
                        observation.unreachable.push(name.clone());
                    }
                }
            }
        }

        statuses
    }

    /// Probes every node that has roles, each on its own thread, until the result is dropped.
    pub fn observe(self: &Arc<Self>, writer: SharedWriter, start: Instant) -> Observer {
        for (index, Member { name, group, .. }) in self.members.iter().enumerate() {
            if let Some(shard) = self.clients.shard_of(name) {
                self.state()
                    .shards
                    .insert(index, format!("{group}/shard-{shard}"));
            }
        }
        self.state().writer = Some((writer, start));
        // Records the roles that are already known from the startup.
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
        let mut fastest_probe = None;
        while !self.is_over.load(Ordering::Acquire) {
            let reading = self.probe_node(index);
            let has_responded = reading
                .roles
                .values()
                .any(|result| !matches!(result, Err(Failure::Unknown(_))));
            if has_responded {
                fastest_probe = Some(reading.begun.elapsed().min(fastest_probe.unwrap_or(MAX_PAUSE)));
            }
            // Before a new claim is recorded, the other holders are probed again: stale readings must not look like two leaders.
            let rivals = self.rivals(index, &reading);
            let mut readings = self.probe_nodes(|other| rivals.contains(&other));
            readings.push((index, reading));
            self.publish(readings);
            std::thread::park_timeout(
                (fastest_probe.unwrap_or_default() * PAUSE_FACTOR).clamp(MIN_PAUSE, MAX_PAUSE),
            );
        }
    }

    /// The nodes that last had a role which node `index` has newly claimed.
    fn rivals(&self, index: usize, reading: &Reading) -> Vec<usize> {
        let latest = &self.state().latest;
        let is_newly_claimed =
            |role: &&String| reading.has(role) && !latest.get(&index).is_some_and(|before| before.has(role));
        let rivals = latest.iter().filter(|(_, other)| {
            reading
                .roles
                .keys()
                .filter(is_newly_claimed)
                .any(|role| other.has(role))
        });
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
            .find(|step| step.fault_name == fault)
            .ok_or("there is no such step")?;
        match step.run(&*self.nodes, index, cx) {
            Ok(evidence) => Ok(format!("on `{node}`, {evidence}")),
            Err(why) => Err(FaultError(format!("on `{node}`, {why}"))),
        }
    }

    fn roles(&self, selector: &Selector) -> Vec<Victim> {
        if selector.node_role.is_some() {
            self.publish(self.probe_nodes(|index| selector.among.contains(&self.members[index].name)));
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

#[cfg(test)]
mod tests;
