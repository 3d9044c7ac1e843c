//! The faults of a randomised test case, and how each is injected and undone.

use std::time::Duration;

use tally_model::{MemberRole, NodeId, PodPhase};
use tally_roles::lies::Lie;
use tally_substrate::LinkConditions;

use crate::coverage::Sometimes;
use crate::state::PortFaults;
use crate::takeover_state::Takeover;
use crate::world::World;

/// The direction bits of [`FaultKind::Cut`].
const OUTBOUND: u8 = 0b01;
const INBOUND: u8 = 0b10;
const BOTH_DIRECTIONS: u8 = OUTBOUND | INBOUND;

/// The kinds of faults. The first number selects the victim among the pods that run when the fault begins.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum FaultKind {
    /// A pod is killed.
    Kill(u64),
    /// A leader is killed.
    KillLeader(u64),
    /// A replica is killed. Unlike the other selectors, the first picks the set and the second the replica's index, so
    /// that several faults can hit one set.
    KillReplica(u64, u8),
    /// A pod is paused until the fault ends.
    Pause(u64),
    /// The control plane is killed, and restarts automatically.
    KillControl,
    /// The control plane is paused until the fault ends.
    PauseControl,
    /// A standby takes over, and the deposed control plane runs beside it until the fault ends.
    Takeover(Takeover),
    /// What a node sends (bit 0), or what is sent to it (bit 1), is lost.
    Cut(u64, u8),
    /// All messages from and to a node are held back until the end.
    Clog(u64),
    /// Conditions of all links.
    Links(LinkConditions),
    /// Faults of queues and store.
    Ports(PortFaults),
    /// A replica lies until it is replaced; at most f of a set do.
    Lie(u64, Lie),
    /// A clock jumps by this many milliseconds. Only the wall clock can go back.
    Clock(Clock, i32),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Clock {
    /// The clock of a running pod, selected by this random number.
    Pod(u64),
    /// The clock of the control plane.
    Control,
    /// The wall clock, which processes read when they start.
    Wall,
}

/// A fault with its start and duration.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Fault {
    /// Since the start of the load.
    pub at: Duration,
    /// How long it lasts.
    pub duration: Duration,
    /// Which fault.
    pub kind: FaultKind,
}

impl Fault {
    /// When it stops acting on the platform, since the start of the load.
    pub(super) fn end(&self) -> Duration {
        match self.kind {
            FaultKind::Kill(_)
            | FaultKind::KillLeader(_)
            | FaultKind::KillReplica(..)
            | FaultKind::KillControl
            | FaultKind::Clock(..) => self.at,
            FaultKind::Pause(_)
            | FaultKind::PauseControl
            | FaultKind::Takeover(_)
            | FaultKind::Cut(..)
            | FaultKind::Clog(_)
            | FaultKind::Links(_)
            | FaultKind::Ports(_) => self.at + self.duration,
            FaultKind::Lie(..) => Duration::MAX,
        }
    }
}

/// How to undo a fault.
#[derive(Clone, Debug)]
pub(super) enum Undo {
    Nothing,
    Resume(String),
    ResumeControl,
    StopDeposed,
    Heal(NodeId),
    Unclog(NodeId),
    Links,
    Ports,
}

impl std::fmt::Display for Fault {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(
            f,
            "at {:.3} s for {:.3} s: {:?}",
            self.at.as_secs_f64(),
            self.duration.as_secs_f64(),
            self.kind
        )
    }
}

/// Selects a running pod; the same random `selector` picks the same pod in identical worlds.
fn select_victim(
    world: &World,
    selector: u64,
    eligible: impl Fn(NodeId) -> bool,
) -> Option<(String, NodeId)> {
    let running: Vec<_> = world
        .pods()
        .filter(|pod| pod.phase == PodPhase::Running && eligible(pod.node))
        .map(|pod| (pod.name.clone(), pod.node))
        .collect();
    let index = (selector % running.len().max(1) as u64) as usize;
    running.get(index).cloned()
}

impl World {
    /// Injects a fault; returns how to end it.
    pub(super) fn inject(&mut self, kind: FaultKind) -> Undo {
        // A victim is selected among the running pods, so the "no such pod" errors (`_gone`) can be ignored.
        let any_node = |_| true;
        match kind {
            FaultKind::Kill(selector) => {
                if let Some((name, _)) = select_victim(self, selector, any_node) {
                    let _gone = self.kill(&name);
                }
                Undo::Nothing
            }
            FaultKind::KillLeader(selector) => {
                let leads = |node| {
                    let mut sets = self.sets();
                    sets.any(|record| record.role_of(node) == Some(MemberRole::Leader))
                };
                if let Some((name, _)) = select_victim(self, selector, leads) {
                    let _gone = self.kill(&name);
                }
                Undo::Nothing
            }
            FaultKind::KillReplica(selector, index) => {
                let position = selector % self.sets().count().max(1) as u64;
                let victim = self
                    .sets()
                    .nth(position as usize)
                    .map(|set| NodeId::Replica(set.id, index));
                if let Some((name, _)) = select_victim(self, 0, |node| Some(node) == victim) {
                    let _gone = self.kill(&name);
                }
                Undo::Nothing
            }
            FaultKind::Pause(selector) => match select_victim(self, selector, any_node) {
                Some((name, _)) if self.pause(&name).is_ok() => Undo::Resume(name),
                _ => Undo::Nothing,
            },
            FaultKind::KillControl => {
                self.kill_control();
                Undo::Nothing
            }
            FaultKind::PauseControl => {
                self.pause_control();
                Undo::ResumeControl
            }
            FaultKind::Takeover(takeover) => {
                self.take_over(takeover);
                Undo::StopDeposed
            }
            FaultKind::Cut(selector, directions) => match select_victim(self, selector, any_node) {
                Some((_, node)) => {
                    self.isolate(node, directions);
                    if directions != BOTH_DIRECTIONS && self.open_requests() > 0 {
                        self.count_coverage(Sometimes::OneWayCut);
                    }
                    Undo::Heal(node)
                }
                None => Undo::Nothing,
            },
            FaultKind::Clog(selector) => match select_victim(self, selector, any_node) {
                Some((_, node)) => {
                    self.set_clogged(node, true);
                    Undo::Unclog(node)
                }
                None => Undo::Nothing,
            },
            FaultKind::Links(conditions) => {
                self.link_mut().conditions = conditions;
                Undo::Links
            }
            FaultKind::Ports(conditions) => {
                self.set_port_faults(conditions);
                Undo::Ports
            }
            FaultKind::Lie(selector, lie) => {
                self.corrupt_member(selector, lie);
                Undo::Nothing
            }
            FaultKind::Clock(clock, millis) => {
                self.move_clock(clock, millis);
                Undo::Nothing
            }
        }
    }

    /// Moves a clock. This fault is never undone.
    fn move_clock(&mut self, clock: Clock, millis: i32) {
        let by = Duration::from_millis(u64::from(millis.unsigned_abs()));
        match clock {
            Clock::Pod(selector) => {
                if let Some((name, _)) = select_victim(self, selector, |_| true) {
                    let _gone = self.step_clock(&name, by);
                }
            }
            Clock::Control => self.step_control_clock(by),
            Clock::Wall if millis < 0 => {
                self.set_wall_clock_offset(self.wall_clock_offset().saturating_sub(by));
            }
            Clock::Wall => self.set_wall_clock_offset(self.wall_clock_offset() + by),
        }
    }

    /// Cuts a node off from everybody, in one direction or both.
    fn isolate(&mut self, node: NodeId, directions: u8) {
        let others: Vec<NodeId> = self.pods().map(|pod| pod.node).chain([NodeId::Control]).collect();
        for other in others.into_iter().filter(|other| *other != node) {
            if directions & OUTBOUND != 0 {
                self.set_link_cut(node, other, true);
            }
            if directions & INBOUND != 0 {
                self.set_link_cut(other, node, true);
            }
        }
    }

    /// Makes a member lie, unless f members of its set do already.
    fn corrupt_member(&mut self, selector: u64, lie: Lie) {
        let has_worker = self.config.protocol.has_worker();
        // Only the member that is assigned tasks can tamper with them: the worker, if there is one.
        let can_tell_lie = |node: NodeId| match (node, lie) {
            (NodeId::Worker(_), Lie::Tamper) => true,
            (NodeId::Replica(..), Lie::Tamper) => !has_worker,
            (NodeId::Replica(..), _) => true,
            _ => false,
        };
        let Some((name, node)) = select_victim(self, selector, can_tell_lie) else {
            return;
        };
        let lying_replicas = self
            .pods
            .iter()
            .filter(|pod| pod.alive && pod.byzantine.is_some() && pod.node.set() == node.set())
            .filter(|pod| matches!(pod.node, NodeId::Replica(..)))
            .count();
        // The limit f applies to replicas only.
        if lying_replicas < usize::from(self.config.max_faulty()) || matches!(node, NodeId::Worker(_)) {
            let _gone = self.corrupt(&name, lie);
        }
    }

    /// Reverts a fault.
    pub(super) fn undo(&mut self, undo: Undo) {
        match undo {
            Undo::Nothing => {}
            Undo::Resume(name) => {
                // The pod may have been replaced meanwhile, which also ended its pause.
                let _gone = self.resume(&name);
            }
            Undo::ResumeControl => self.resume_control(),
            Undo::StopDeposed => self.stop_deposed(),
            Undo::Heal(node) => {
                self.link_mut().repair_node(node);
                if self.open_requests() > 0 {
                    self.count_coverage(Sometimes::PartitionHealed);
                }
            }
            Undo::Unclog(node) => self.set_clogged(node, false),
            Undo::Links => {
                let fault_free = LinkConditions::with_delay(self.costs.hop);
                self.link_mut().conditions = fault_free;
            }
            Undo::Ports => self.set_port_faults(PortFaults::default()),
        }
    }
}
