//! Long polling of the simulated queues. A role that finds its queue empty waits until a message is visible or its poll
//! times out.

use std::time::Duration;

use tally_model::QueueName;
use tally_roles::port::PortEvent;

use crate::coverage::Sometimes;
use crate::state::Waiter;
use crate::world::World;
use crate::world_event::to_role_event;
use crate::world_event::{Role, WakeTarget, WorldEvent};

impl World {
    /// Gives a role up to `limit` messages. If there are none, the role waits for up to `wait`.
    pub(crate) fn receive(&mut self, role: Role, queue: QueueName, limit: usize, wait: Duration) {
        let deliveries = self.queues.receive(self.now, queue, limit);
        if deliveries.is_empty() && !wait.is_zero() {
            let waiter = Waiter {
                generation: self.control.generation,
                role,
                limit,
                until: self.now + wait,
            };
            self.receivers.waiters[queue.index()].push(waiter);
            self.schedule_queue_wake(queue);
            return;
        }
        self.schedule_queue_wake(queue);
        // If this was a message's last allowed delivery, it moves to the dead-letter queue when its lease ends.
        self.schedule_queue_wake(QueueName::Dead);
        if deliveries.iter().any(|delivery| delivery.received > 1) {
            self.count_coverage(Sometimes::Redelivery);
        }
        if queue == QueueName::Dead && !deliveries.is_empty() {
            self.count_coverage(Sometimes::DeadLetter);
        }
        if self.chance(self.port_faults.lost_receive) {
            self.count_coverage(Sometimes::ReceiveLost);
            self.send_to_role(to_role_event(role, PortEvent::Received(queue, Ok(Vec::new()))));
            return;
        }
        self.send_to_role(to_role_event(role, PortEvent::Received(queue, Ok(deliveries))));
    }

    pub(crate) fn schedule_delivery(&mut self, queue: QueueName) {
        let has_waiters = !self.receivers.waiters[queue.index()].is_empty();
        if has_waiters && !self.receivers.notify_scheduled[queue.index()] {
            self.receivers.notify_scheduled[queue.index()] = true;
            self.event_queue
                .push(self.now + self.costs.in_memory_call, WorldEvent::Serve(queue));
        }
    }

    /// Delivers to the receiver that has waited longest.
    pub(crate) fn deliver_to_waiter(&mut self, queue: QueueName) {
        self.receivers.notify_scheduled[queue.index()] = false;
        if self.control.paused {
            return;
        }
        let waiters = &mut self.receivers.waiters[queue.index()];
        if waiters.is_empty() || self.queues.depth(self.now, queue).visible == 0 {
            return;
        }
        let waiter = waiters.remove(0);
        if waiter.generation == self.control.generation {
            self.receive(waiter.role, queue, waiter.limit, waiter.until.since(self.now));
        } else if self.has_standbys {
            self.receive_for_deposed(queue, waiter);
        }
    }

    /// A lease or a long poll may have ended.
    pub(crate) fn on_queue_deadline(&mut self, queue: QueueName) {
        let now = self.now;
        self.queues.expire(now);
        if self.queues.depth(now, queue).visible > 0 {
            self.schedule_delivery(queue);
        }
        if !self.control.paused {
            let waiters = &mut self.receivers.waiters[queue.index()];
            let expired: Vec<Waiter> = waiters.extract_if(.., |waiter| waiter.until <= now).collect();
            for waiter in expired {
                let event = to_role_event(waiter.role, PortEvent::Received(queue, Ok(Vec::new())));
                self.event_queue
                    .push(now, WorldEvent::Role(waiter.generation, event));
            }
        }
        self.schedule_queue_wake(queue);
    }

    /// If roles wait at the queue, schedules a wake-up for the next end of a long poll or of a message's lease.
    pub(crate) fn schedule_queue_wake(&mut self, queue: QueueName) {
        // A paused process is served when it resumes. Until then, its expired long poll would be due again and again.
        if self.control.paused {
            return;
        }
        let waiters = &self.receivers.waiters[queue.index()];
        let Some(until) = waiters.iter().map(|waiter| waiter.until).min() else {
            return;
        };
        let at = self
            .queues
            .deadline(queue)
            .map_or(until, |lease_end| lease_end.min(until));
        // Strictly in the future, so that a wake-up cannot repeat forever at one instant.
        let at = at.max(self.now + Duration::from_nanos(1));
        let armed = &mut self.receivers.wake_at[queue.index()];
        if armed.is_none_or(|armed| at < armed) {
            *armed = Some(at);
            self.event_queue
                .push(at, WorldEvent::Wake(WakeTarget::Queue(queue)));
        }
    }
}
