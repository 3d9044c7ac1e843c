//! The admin, the platform's failure detector (the report's section 1.4.1, steps a to d).
//!
//! The admin probes every member of every set, spread over each interval, and at once when the transport reports a broken stream.
//! Several misses in a row count as a fault: the admin looks up the member's role in the set record and puts an event
//! on the fault bus. It repairs nothing.
//!
//! Long before that, a worker or leader that alone stops responding is marked as unready, which diverts its tasks.

mod activity;
mod probed;
mod readiness;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::time::Duration;

use tally_consensus::mutant::{self, Mutant};
use tally_model::{
    Change, Deadline, FaultEvent, FaultType, Instant, Machine, Member, MemberRole, NodeId, Observation,
    PlatformConfig, QueueName, SetId, SetRecord, SetState, Step,
};

use crate::fleet::{SETS_PREFIX, Unready};
use crate::load::{LOAD_KEY, LOAD_PREFIX};
pub use probed::RERAISE_INTERVAL;

use crate::port::{PortCommand, PortEvent, Token};
use activity::Activity;
use probed::ProbedMember;
use readiness::Readiness;

/// The most members that are probed; a platform within its bounds has fewer.
const MAX_PROBED_MEMBERS: usize = 8192;

/// The events that an [`Admin`] handles.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// A change under `sets/` or `load/`, or the result of a send or write.
    Port(PortEvent),
    /// The response to [`Command::Probe`].
    Probed {
        /// The member that was probed.
        node: NodeId,
        incarnation: u32,
        /// Whether it reported itself healthy in time.
        ok: bool,
    },
    /// No response to [`Command::Probe`] in time. The member may be dead, stopped, or only slow.
    Silent {
        /// The member that was probed.
        node: NodeId,
        incarnation: u32,
    },
    /// A stream to this node broke: it may be dead.
    PeerLost {
        /// The node whose stream broke.
        node: NodeId,
    },
}

/// The commands that an [`Admin`] issues.
#[derive(Clone, Debug, PartialEq)]
pub enum Command {
    /// Watch keys, mark a member as unready, or send a fault event.
    Port(PortCommand),
    /// Ask a member for its health; answered by exactly one [`Event::Probed`] or [`Event::Silent`].
    Probe {
        /// The member to probe.
        node: NodeId,
        incarnation: u32,
        /// Host and port of its gRPC server.
        address: String,
        /// Without an answer in this time, the probe counts as missed.
        timeout: Duration,
    },
    /// Record an observation.
    Observe(Observation),
}

#[derive(Clone, Copy, Debug)]
struct ProbeConfig {
    interval: Duration,
    timeout: Duration,
    /// How many refused probes in a row are a fault. Timeouts weigh less, so more of them are needed.
    misses: u32,
}

/// Weight of a refused probe as evidence of a fault. It is the highest, because a dead process refuses at once.
const REFUSAL_WEIGHT: u32 = 32;
/// Weight of a probe that timed out: the member may only be slow.
const TIMEOUT_WEIGHT: u32 = 8;
/// Weight of a timeout while all other members respond promptly, which rules out an overloaded machine.
const LONE_TIMEOUT_WEIGHT: u32 = 16;
/// Weight of a timeout while most members are silent. The machine or the network is at fault then, and replacing members would
/// make it worse.
const MASS_TIMEOUT_WEIGHT: u32 = 1;
/// The fewest silent members that can count as "most".
const MASS_TIMEOUT_MIN_MEMBERS: usize = 6;
/// The probe interval of an idle platform, unless the configured one is longer. No client waits for a hung member then, and
/// one that exits is noticed by its broken stream.
const IDLE_INTERVAL: Duration = Duration::from_secs(5);

/// The state machine. It first wakes at once to open its watch.
#[derive(Debug)]
pub struct Admin {
    config: ProbeConfig,
    started: bool,
    records: BTreeMap<SetId, SetRecord>,
    probed: BTreeMap<NodeId, ProbedMember>,
    /// Fault events that are not durable yet.
    faults_in_flight: BTreeMap<Token, FaultEvent>,
    last_token: Token,
    /// Probe timeouts are ignored until this time, because the admin itself ran late.
    starved_until: Instant,
    /// Whether the consensus protocol has a leader, whose silence stalls its set.
    has_leaders: bool,
    readiness: Readiness,
    activity: Activity,
}

impl Admin {
    /// An admin with the probe settings of `config`.
    pub fn new(config: &PlatformConfig) -> Self {
        let shortest = Duration::from_millis(1);
        Self {
            config: ProbeConfig {
                interval: config.timing.probe_interval.max(shortest),
                timeout: config.timing.probe_timeout.max(shortest),
                misses: config.timing.probe_misses.max(1),
            },
            started: false,
            records: BTreeMap::new(),
            probed: BTreeMap::new(),
            faults_in_flight: BTreeMap::new(),
            last_token: 0,
            starved_until: Instant::ZERO,
            has_leaders: config.leader_change().is_some(),
            readiness: Readiness::default(),
            activity: Activity::default(),
        }
    }

    fn start_watches_once(&mut self, out: &mut Vec<Command>) {
        if !self.started {
            self.started = true;
            for prefix in [SETS_PREFIX, LOAD_PREFIX] {
                out.push(Command::Port(PortCommand::Watch {
                    prefix: prefix.to_owned(),
                }));
            }
        }
    }

    fn on_sets_changed(&mut self, now: Instant, changes: Vec<Change>) {
        for change in changes {
            let name = change.key.strip_prefix(SETS_PREFIX);
            let Some(id) = name.and_then(|name| name.parse::<SetId>().ok()) else {
                continue;
            };
            let record = change
                .value
                .and_then(|stored| serde_json::from_str::<SetRecord>(&stored.value).ok());
            // Starting and draining sets are not probed: the fleet watches the former itself, and never repairs the latter.
            let record =
                record.filter(|record| !matches!(record.state, SetState::Starting | SetState::Draining));

            let members: Vec<Member> = record.iter().flat_map(SetRecord::members).cloned().collect();
            self.probed.retain(|node, _| {
                node.set() != Some(id) || members.iter().any(|member| member.node == *node)
            });
            for member in members {
                self.register(now, member);
            }
            match record {
                Some(record) => self.records.insert(id, record),
                None => self.records.remove(&id),
            };
        }
    }

    fn on_load_changed(&mut self, now: Instant, changes: &[Change]) {
        let was_idle = self.activity.is_idle();
        let values = changes
            .iter()
            .filter(|change| change.key == LOAD_KEY)
            .filter_map(|change| change.value.as_ref());
        for report in values.filter_map(|stored| serde_json::from_str(&stored.value).ok()) {
            self.activity.on_report(now, &report);
        }
        // Clients are waiting again, so probes planned with the long idle interval are brought forward.
        if was_idle && !self.activity.is_idle() {
            for (&node, probed) in &mut self.probed {
                probed.probe_within(now, node, self.config.interval);
            }
        }
    }

    /// Whether the set of `node` answers nothing while `node` hangs.
    fn blocks_its_set(&self, node: NodeId) -> bool {
        let record = node.set().and_then(|id| self.records.get(&id));
        match record.and_then(|record| record.role_of(node)) {
            Some(MemberRole::Worker) => true,
            Some(MemberRole::Leader) => self.has_leaders,
            Some(MemberRole::Follower) | None => false,
        }
    }

    fn others_are_healthy(&self, node: NodeId) -> bool {
        self.probed
            .iter()
            .all(|(other, probed)| *other == node || probed.is_healthy())
    }

    /// Marks a member as unready if it alone has an overdue probe.
    fn mark_unready_if_overdue(&mut self, now: Instant) {
        let mut overdue = None;
        for (&node, probed) in &mut self.probed {
            if probed.mark_overdue_if_due(now) {
                overdue = Some(Unready {
                    node,
                    incarnation: probed.incarnation,
                });
            }
        }
        if let Some(Unready { node, .. }) = overdue
            && now >= self.starved_until
            && self.others_are_healthy(node)
            && !mutant::is(Mutant::IgnoreSilence)
        {
            self.readiness.unready = overdue;
        }
    }

    /// Stores which member is unready, or clears that once the member responds, is replaced, or no longer leads.
    fn publish_readiness(&mut self, out: &mut Vec<Command>) {
        self.readiness.unready = self.readiness.unready.filter(|unready| {
            self.blocks_its_set(unready.node)
                && self
                    .probed
                    .get(&unready.node)
                    .is_some_and(ProbedMember::is_overdue)
        });
        out.extend(self.readiness.write(&mut self.last_token).map(Command::Port));
    }

    /// Starts to probe a new member or incarnation, or updates the address of a known one.
    fn register(&mut self, now: Instant, member: Member) {
        let known = self.probed.get_mut(&member.node);
        if let Some(probed) = known.filter(|probed| probed.incarnation == member.incarnation) {
            probed.address = member.address;
        } else if self.probed.contains_key(&member.node) || self.probed.len() < MAX_PROBED_MEMBERS {
            // A new incarnation takes over the entry of the old one, so the limit does not apply to it.
            let probed = ProbedMember::new(&member, now, self.config.interval);
            self.probed.insert(member.node, probed);
        }
    }

    fn on_probe_result(
        &mut self,
        now: Instant,
        node: NodeId,
        incarnation: u32,
        ok: bool,
        out: &mut Vec<Command>,
    ) {
        if !ok {
            self.on_probe_missed(now, node, incarnation, REFUSAL_WEIGHT, out);
            return;
        }

        let known = self.probed.get_mut(&node);
        let probed = known.filter(|probed| probed.incarnation == incarnation);
        let interval = if self.activity.is_idle() {
            self.config.interval.max(IDLE_INTERVAL)
        } else {
            self.config.interval
        };
        let Some(probed) = probed else {
            return;
        };
        let is_fault_cleared = probed.record_success(now, interval);
        if is_fault_cleared {
            out.push(Command::Observe(
                Observation::new(now, Step::FaultCleared).with_node(node),
            ));
        }
    }

    /// Notes whether the admin itself runs late; if so, probe timeouts say nothing about the members.
    fn detect_starvation(&mut self, now: Instant) {
        let due = self.deadline().map_or(now, |deadline| deadline.at);
        if self.started && now.since(due) > self.config.interval {
            self.starved_until = now + self.config.timeout * 2;
        }
    }

    fn on_probe_timeout(&mut self, now: Instant, node: NodeId, incarnation: u32, out: &mut Vec<Command>) {
        // After a stall, probe timeouts may arrive before the overdue wake-up.
        self.detect_starvation(now);
        let weight = if now < self.starved_until {
            0
        } else if self.most_are_silent() {
            MASS_TIMEOUT_WEIGHT
        } else if self.others_are_healthy(node) {
            LONE_TIMEOUT_WEIGHT
        } else {
            TIMEOUT_WEIGHT
        };
        self.on_probe_missed(now, node, incarnation, weight, out);
    }

    fn most_are_silent(&self) -> bool {
        let silent = self
            .probed
            .values()
            .filter(|probed| probed.missed_last_probe())
            .count();
        silent >= MASS_TIMEOUT_MIN_MEMBERS && silent * 2 > self.probed.len()
    }

    fn on_probe_missed(
        &mut self,
        now: Instant,
        node: NodeId,
        incarnation: u32,
        weight: u32,
        out: &mut Vec<Command>,
    ) {
        let known = self.probed.get_mut(&node);
        let Some(probed) = known.filter(|probed| probed.incarnation == incarnation) else {
            return;
        };

        let (misses, total_weight) = probed.record_miss(now, self.config.interval, weight);
        if !probed.is_fault_raised() {
            let missed = Observation::new(now, Step::ProbeMissed)
                .with_node(node)
                .with_value(f64::from(misses));
            out.push(Command::Observe(missed));
        }

        let has_enough_evidence = total_weight >= self.config.misses.saturating_mul(REFUSAL_WEIGHT);
        if !has_enough_evidence {
            // If its stream broke too, the member has probably exited, so it is probed again without waiting.
            probed.probe_soon_if_disconnected(now);
        }
        if has_enough_evidence && probed.may_raise_fault(now) && !mutant::is(Mutant::IgnoreSilence) {
            self.raise(now, node, incarnation, out);
        }
    }

    /// Looks up the member's role and puts the fault on the fault bus.
    fn raise(&mut self, now: Instant, node: NodeId, incarnation: u32, out: &mut Vec<Command>) {
        let record = node.set().and_then(|id| self.records.get(&id));
        let kind = match record.and_then(|record| record.role_of(node)) {
            Some(MemberRole::Worker) => FaultType::Worker,
            Some(MemberRole::Leader) => FaultType::Leader,
            Some(MemberRole::Follower) => FaultType::Follower,
            None => return,
        };
        let event = FaultEvent {
            kind,
            node,
            incarnation,
            source: "admin".to_owned(),
            noticed: now,
        };
        let Ok(body) = serde_json::to_string(&event) else {
            return;
        };

        if let Some(probed) = self.probed.get_mut(&node) {
            probed.mark_fault_raised(now);
        }
        self.last_token += 1;
        self.faults_in_flight.insert(self.last_token, event);
        out.push(Command::Port(PortCommand::Send {
            token: self.last_token,
            queue: QueueName::Faults,
            bodies: vec![body],
        }));
    }

    fn on_sent(&mut self, now: Instant, token: Token, ok: bool, out: &mut Vec<Command>) {
        let Some(event) = self.faults_in_flight.remove(&token) else {
            return;
        };
        if ok {
            let raised = Observation::new(now, Step::FaultRaised)
                .with_node(event.node)
                .with_note(format!("type {} from {}", event.kind.numeral(), event.source));
            out.push(Command::Observe(raised));
        } else if let Some(probed) = self.probed.get_mut(&event.node)
            && probed.incarnation == event.incarnation
        {
            // The next miss tries again.
            probed.clear_raised();
        }
    }

    fn send_due_probes(&mut self, now: Instant, out: &mut Vec<Command>) {
        let mut timed_out = Vec::new();
        for (&node, probed) in &mut self.probed {
            if now < probed.due_at() {
                continue;
            }
            if probed.is_being_probed() {
                timed_out.push((node, probed.incarnation));
                continue;
            }

            probed.record_probe_sent(now, &self.config);
            out.push(Command::Probe {
                node,
                incarnation: probed.incarnation,
                address: probed.address.clone(),
                timeout: self.config.timeout,
            });
        }

        // A probe without an answer is a miss.
        for (node, incarnation) in timed_out {
            self.on_probe_timeout(now, node, incarnation, out);
        }
    }
}

impl Machine for Admin {
    type Event = Event;
    type Command = Command;

    fn handle(&mut self, now: Instant, event: Event, out: &mut Vec<Command>) {
        self.start_watches_once(out);
        match event {
            Event::Port(PortEvent::Changed(prefix, changes)) if prefix == SETS_PREFIX => {
                self.on_sets_changed(now, changes);
            }
            Event::Port(PortEvent::Sent(token, answer)) => self.on_sent(now, token, answer.is_ok(), out),
            Event::Port(PortEvent::Changed(prefix, changes)) if prefix == LOAD_PREFIX => {
                self.on_load_changed(now, &changes);
            }
            Event::Port(PortEvent::PutDone(token, result)) => {
                self.readiness.on_written(token, result.is_ok());
                if result.is_err() {
                    // The write is repeated with the next probe, not in a tight loop.
                    return;
                }
            }
            Event::Port(_) => {}
            Event::Probed {
                node,
                incarnation,
                ok,
            } => self.on_probe_result(now, node, incarnation, ok, out),
            Event::Silent { node, incarnation } => self.on_probe_timeout(now, node, incarnation, out),
            Event::PeerLost { node } => {
                if let Some(probed) = self.probed.get_mut(&node) {
                    probed.on_disconnect(now);
                }
                self.send_due_probes(now, out);
            }
        }
        self.publish_readiness(out);
    }

    fn wake(&mut self, now: Instant, out: &mut Vec<Command>) {
        self.detect_starvation(now);
        self.start_watches_once(out);
        self.mark_unready_if_overdue(now);
        self.send_due_probes(now, out);
        self.publish_readiness(out);
    }

    fn deadline(&self) -> Option<Deadline> {
        if !self.started {
            return Some(Deadline {
                at: Instant::ZERO,
                reason: "start",
            });
        }
        let due = self.probed.values().map(ProbedMember::deadline).min();
        due.map(|at| Deadline { at, reason: "probe" })
    }
}
