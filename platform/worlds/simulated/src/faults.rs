//! Faults in a running world: kill, pause, cut.

use tally_model::{NodeId, Pod};
use tally_substrate::{Link, PodIndex};

use crate::control::Control;
use crate::coverage::Sometimes;
use crate::pods::PodEvent;
use crate::state::Thread;
use crate::world::World;
use crate::world_event::{Generation, Role, WorldEvent};

/// The target of a fault does not exist.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("there is no pod `{0}` any more")]
pub struct NoSuchPod(String);

impl World {
    /// Pods that are not gone.
    pub fn pods(&self) -> impl Iterator<Item = &Pod> {
        self.cluster.alive().map(|(_, pod)| pod)
    }

    /// The links between nodes, to change their conditions or cut them.
    pub const fn link_mut(&mut self) -> &mut Link {
        &mut self.link
    }

    pub(crate) fn find_pod(&self, pod: &str) -> Result<PodIndex, NoSuchPod> {
        self.cluster
            .index_of(pod)
            .ok_or_else(|| NoSuchPod(pod.to_owned()))
    }

    /// Ends a pod at once (SIGKILL).
    ///
    /// # Errors
    /// [`NoSuchPod`] if there is no such pod.
    pub fn kill(&mut self, pod: &str) -> Result<(), NoSuchPod> {
        let index = self.find_pod(pod)?;
        self.count_coverage(Sometimes::Killed);
        self.end_pod(index);
        Ok(())
    }

    /// Pauses a pod (SIGSTOP); its incoming events are buffered.
    ///
    /// # Errors
    /// [`NoSuchPod`] if there is no such pod.
    pub fn pause(&mut self, pod: &str) -> Result<(), NoSuchPod> {
        let index = self.find_pod(pod)?;
        self.pods[index.0 as usize].paused = true;
        Ok(())
    }

    /// Resumes a paused pod (SIGCONT) and delivers its buffered events.
    ///
    /// # Errors
    /// [`NoSuchPod`] if it is gone meanwhile.
    pub fn resume(&mut self, pod: &str) -> Result<(), NoSuchPod> {
        let index = self.find_pod(pod)?;
        let state = &mut self.pods[index.0 as usize];
        state.paused = false;
        for held in std::mem::take(&mut state.held_events) {
            self.event_queue.push(self.now, held);
        }
        self.arm_pod(index);
        self.count_coverage(Sometimes::Resumed);
        Ok(())
    }

    /// Makes a pod answer wrongly, or correctly again, as the signals of an experiment do; its answers are signed. Only
    /// pods that run react, and only in a platform that is [`corruptible`](tally_model::PlatformConfig::corruptible).
    ///
    /// # Errors
    /// [`NoSuchPod`] if there is no such pod.
    pub fn answer_wrongly(&mut self, pod: &str, wrongly: bool) -> Result<(), NoSuchPod> {
        let index = self.find_pod(pod)?;
        self.send_to_pod(index, PodEvent::Corrupt(wrongly));
        Ok(())
    }

    /// Kills the control plane; the next one serves after [`crate::Costs::restart`]. Its leases and watches end with it,
    /// and its unfinished writes may be durable or not.
    pub fn kill_control(&mut self) {
        if !self.control.up {
            return;
        }
        self.control.up = false;
        self.control.paused = false;
        self.break_connections();
        // Of the events held during a pause, writes may have taken effect, and clients must see their calls fail.
        let held = std::mem::take(&mut self.control.held_events);
        for event in held {
            match event {
                WorldEvent::Port(_, _, command) => self.maybe_apply_orphaned(command),
                WorldEvent::ClientCall(client_call) => {
                    self.event_queue
                        .push(self.now, WorldEvent::ClientCall(client_call));
                }
                _ => {}
            }
        }
        self.crash_pending_writes();
        for watch in std::mem::take(&mut self.control.watches) {
            self.store.unwatch(watch.id);
        }
        self.receivers.clear();
        self.layer_depths = Default::default();
        self.control.routes.clear();
        self.remove_threads(Role::ALL.map(Thread::Role));
        let at = self.now + self.costs.restart;
        self.event_queue
            .push(at, WorldEvent::ControlUp(self.control.generation));
    }

    /// Starts the next control plane on the same files.
    pub(crate) fn restart_control(&mut self, previous: Generation) {
        if self.control.up || previous != self.control.generation {
            return;
        }
        self.queues = self.queues.reopen();
        self.count_coverage(Sometimes::ControlRestart);
        let generation = previous + 1;
        if self.now + self.wall_offset < self.control.last_wall_time() {
            self.count_coverage(Sometimes::ControlSetBack);
        }
        self.control = Control::new(
            generation,
            self.wall_offset,
            &self.config,
            self.cluster_id,
            &self.shadows,
            &self.external_scalers,
        );
        self.start_control();
    }

    /// Pauses the control plane.
    pub fn pause_control(&mut self) {
        if self.control.up && !self.control.paused {
            self.control.paused = true;
            self.break_connections();
        }
    }

    /// Resumes the control plane.
    pub fn resume_control(&mut self) {
        if !self.control.paused {
            return;
        }
        self.control.paused = false;
        for held in std::mem::take(&mut self.control.held_events) {
            self.event_queue.push(self.now, held);
        }
        self.rearm_control();
    }

    /// Whether the control plane is up, and its restart count.
    pub const fn control_status(&self) -> (bool, u32) {
        (self.control.up, self.control.generation)
    }

    /// Cuts or heals one direction of the link between two nodes.
    pub fn set_link_cut(&mut self, from: NodeId, to: NodeId, cut: bool) {
        if cut {
            self.link.cut(from, to);
        } else {
            self.link.repair(from, to);
        }
    }
}
