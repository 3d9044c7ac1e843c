//! Faults for randomised testing: queues that deliver twice, late or not at all, calls that fail, links that hold
//! messages back, and clocks that jump.

use std::time::Duration;

use tally_model::{NodeId, QueueName};
use tally_roles::port::{PortCommand, PortError, PortEvent};

use crate::coverage::Sometimes;
use crate::state::PortFaults;
use crate::world::World;
use crate::world_event::{Role, WorldEvent};

/// How a call to a port ends.
#[derive(Clone, Copy, Debug)]
pub(crate) enum CallOutcome {
    Succeeds,
    /// The caller gets an error. As after a real timeout, the call may still have taken effect.
    Fails {
        takes_effect: bool,
    },
}

impl World {
    /// Holds back all messages from and to a node, or releases them.
    pub fn set_clogged(&mut self, node: NodeId, clogged: bool) {
        if clogged {
            self.held_links.nodes.insert(node);
            return;
        }
        self.held_links.nodes.remove(&node);
        let at = self.now + self.costs.hop;
        let held = self.held_links.held.remove(&node).unwrap_or_default();
        if !held.is_empty() {
            self.count_coverage(Sometimes::Clogged);
        }
        for event in held {
            self.event_queue.push(at, event);
        }
    }

    /// Changes the faults of queues and store.
    pub const fn set_port_faults(&mut self, conditions: PortFaults) {
        self.port_faults = conditions;
    }

    /// The clock of a pod jumps forward: for it, `by` has passed at once, as on a machine that was suspended.
    ///
    /// # Errors
    /// [`crate::NoSuchPod`] if there is no such pod.
    pub fn step_clock(&mut self, pod: &str, by: Duration) -> Result<(), crate::NoSuchPod> {
        let index = self.find_pod(pod)?;
        let state = &mut self.pods[index.0 as usize];
        state.clock_offset += by;
        state.wake_at = None;
        self.arm_pod(index);
        self.count_coverage(Sometimes::ClockStep);
        Ok(())
    }

    /// The clock of the control plane jumps forward.
    pub fn step_control_clock(&mut self, by: Duration) {
        if self.control.up && !self.control.paused {
            self.control.clock_offset += by;
            self.rearm_control();
            self.count_coverage(Sometimes::ControlClockStep);
        }
    }

    /// Sets the wall clock forward or back, but not before the start of the simulation. Running processes are
    /// unaffected.
    pub const fn set_wall_clock_offset(&mut self, clock_offset: Duration) {
        self.wall_offset = clock_offset;
    }

    /// How far the wall clock is ahead of the world's own time.
    pub const fn wall_clock_offset(&self) -> Duration {
        self.wall_offset
    }

    /// Counts an event towards coverage, if invariants are checked.
    pub(crate) fn count_coverage(&mut self, what: Sometimes) {
        if let Some(checker) = &mut self.checker {
            checker.coverage.hit(what);
        }
    }

    /// Returns true with the given probability.
    pub(crate) fn chance(&mut self, millionths: u32) -> bool {
        millionths > 0 && self.random_u64() % 1_000_000 < u64::from(millionths)
    }

    /// Delays a sent message, or returns it if it is not delayed.
    pub(crate) fn maybe_delay(&mut self, queue: QueueName, body: String) -> Option<String> {
        if !self.chance(self.port_faults.late) {
            return Some(body);
        }
        self.count_coverage(Sometimes::QueueLate);
        self.delayed_messages += 1;
        let at = self.now + self.port_faults.late_by;
        self.event_queue.push(at, WorldEvent::Late(queue, body));
        None
    }

    /// A delayed message becomes visible.
    pub(crate) fn enqueue_delayed(&mut self, queue: QueueName, body: String) {
        self.delayed_messages -= 1;
        self.queues.send(queue, body);
        self.schedule_delivery(queue);
    }

    /// Draws whether a call takes effect, and whether it returns an error.
    pub(crate) fn draw_call_outcome(&mut self) -> CallOutcome {
        if !self.chance(self.port_faults.failure) {
            return CallOutcome::Succeeds;
        }
        self.count_coverage(Sometimes::PortTrouble);
        CallOutcome::Fails {
            takes_effect: self.coin_flip(),
        }
    }

    /// Returns an error to the caller; the command is still applied if `takes_effect`.
    pub(crate) fn fail_port_command(&mut self, role: Role, command: PortCommand, takes_effect: bool) {
        let event = failure_event(&command);
        if takes_effect {
            // The command's own response is dropped, because the caller gets the error instead.
            match command {
                PortCommand::Send { queue, bodies, .. } => self.send_to_queue(None, queue, bodies),
                PortCommand::PutAndSend { entry, .. } => self.put_and_send(None, entry),
                other => drop(self.apply_port_command(other)),
            }
        }
        if let Some(event) = event {
            self.send_to_role(crate::world_event::to_role_event(role, event));
        }
    }
}

/// The error response to a command; none for commands that cannot report an error.
pub(crate) fn failure_event(command: &PortCommand) -> Option<PortEvent> {
    let timed_out = || PortError {
        transient: true,
        message: "the port did not answer in time".to_owned(),
    };
    Some(match command {
        PortCommand::Send { token, .. } => PortEvent::Sent(*token, Err(timed_out())),
        PortCommand::Receive { queue, .. } => PortEvent::Received(*queue, Err(timed_out())),
        PortCommand::Delete { queue, .. } => PortEvent::Deleted(*queue, Err(timed_out())),
        PortCommand::Depth { queue } => PortEvent::Depth(*queue, Err(timed_out())),
        PortCommand::Get { token, .. } => PortEvent::Got(*token, Err(timed_out())),
        PortCommand::List { token, .. } => PortEvent::Listed(*token, Err(timed_out())),
        PortCommand::Put { token, .. } | PortCommand::PutAndSend { token, .. } => {
            PortEvent::PutDone(*token, Err(timed_out()))
        }
        PortCommand::DeleteKey { token, .. } => PortEvent::KeyDeleted(*token, Err(timed_out())),
        PortCommand::CreatePod(spec) => PortEvent::PodCreated(spec.name(), Err(timed_out())),
        PortCommand::DeletePod(name) => PortEvent::PodDeleted(name.clone(), Err(timed_out())),
        PortCommand::Extend { .. }
        | PortCommand::Watch { .. }
        | PortCommand::Follow { .. }
        | PortCommand::WatchPods
        | PortCommand::CreateService(_) => return None,
    })
}
