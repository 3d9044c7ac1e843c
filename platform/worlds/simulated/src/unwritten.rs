//! Messages that can be received although they are not on the disk yet.
//!
//! As in the embedded store (docs/internals/decisions.md), a message is delivered as soon
//! as it is on its way to the disk, and its sender is notified when it is durable. Inbound messages begin a commit, as every
//! write of a key does. Tasks and answers, for which nobody waits, share the next commit, or begin one after
//! [`Costs::linger`]. If a message is lost with the process, so is whoever received it, because both are one process.
//!
//! [`Costs::linger`]: crate::Costs::linger

use tally_model::{Entry, Instant, Precondition, QueueName};
use tally_roles::port::{PortEvent, Token};
use tally_substrate::MessageId;

use crate::coverage::Sometimes;
use crate::state::PendingSend;
use crate::world::World;
use crate::world_event::to_role_event;
use crate::world_event::{Role, WorldEvent};

impl World {
    /// Sends messages, which are visible immediately. `sender` is notified when they are durable.
    pub(crate) fn send_to_queue(
        &mut self,
        sender: Option<(Role, Token)>,
        queue: QueueName,
        bodies: Vec<String>,
    ) {
        let messages = self.enqueue(queue, bodies);
        let serial = self.add_pending_send(PendingSend {
            sender,
            messages,
            key_and_value: None,
        });
        if queue == QueueName::Inbound {
            self.schedule_commit();
        } else if let Some(at) = self.disk.waiting(self.now) {
            self.join_commit(at);
        } else if self.pending_writes.awaiting_commit.len() == 1 {
            // Only the first waiting send sets the timer; later ones share its commit.
            let at = self.now + self.costs.linger;
            self.event_queue
                .push(at, WorldEvent::Flush(self.control.generation, serial));
        }
    }

    fn add_pending_send(&mut self, send: PendingSend) -> u64 {
        let serial = self.pending_writes.next_serial;
        self.pending_writes.next_serial += 1;
        self.pending_writes.sends.insert(serial, send);
        self.pending_writes.awaiting_commit.push(serial);
        serial
    }

    /// A role writes a key and a message together. The message can be received at once, and becomes durable with the key. A
    /// second write of the key is refused, even if the first is not durable yet.
    pub(crate) fn put_and_send(&mut self, sender: Option<(Role, Token)>, entry: Entry) {
        let has_same_key = |send: &PendingSend| {
            send.key_and_value
                .as_ref()
                .is_some_and(|(pending_key, _)| *pending_key == entry.key)
        };
        let key_exists =
            self.store.get(&entry.key).is_some() || self.pending_writes.sends.values().any(has_same_key);
        let messages = if key_exists {
            Vec::new()
        } else {
            self.enqueue(entry.queue, vec![entry.body])
        };
        self.add_pending_send(PendingSend {
            sender,
            messages,
            key_and_value: Some((entry.key, entry.value)),
        });
        self.schedule_commit();
    }

    /// Makes messages visible; returns those that are not delayed.
    pub(crate) fn enqueue(&mut self, queue: QueueName, bodies: Vec<String>) -> Vec<MessageId> {
        let mut messages = Vec::new();
        for body in bodies {
            if self.chance(self.port_faults.duplicate) {
                self.count_coverage(Sometimes::QueueTwice);
                messages.push(self.queues.send(queue, body.clone()));
            }
            if let Some(body) = self.maybe_delay(queue, body) {
                messages.push(self.queues.send(queue, body));
            }
        }
        self.schedule_delivery(queue);
        messages
    }

    /// When a write that begins now is durable. All waiting sends are written with it.
    pub(crate) fn schedule_commit(&mut self) -> Instant {
        let at = self.disk.write(self.now, self.costs.commit);
        self.join_commit(at);
        at
    }

    /// Adds all waiting sends to the commit that ends at `at`.
    fn join_commit(&mut self, at: Instant) {
        let generation = self.control.generation;
        for serial in std::mem::take(&mut self.pending_writes.awaiting_commit) {
            self.event_queue.push(at, WorldEvent::Written(generation, serial));
        }
    }

    /// Starts a commit for a send that found none to share in time.
    pub(crate) fn flush(&mut self, serial: u64) {
        if self.pending_writes.awaiting_commit.first() == Some(&serial) {
            self.schedule_commit();
        }
    }

    pub(crate) fn on_send_durable(&mut self, serial: u64) {
        let Some(send) = self.pending_writes.sends.remove(&serial) else {
            return;
        };
        let put = send
            .key_and_value
            .map(|(key, value)| self.put_key(&key, value, Precondition::Absent));
        let Some((role, token)) = send.sender else {
            return;
        };
        let event = match put {
            None => PortEvent::Sent(token, Ok(())),
            Some(put) => PortEvent::PutDone(token, Ok(put)),
        };
        self.send_to_role(to_role_event(role, event));
    }

    /// The process dies. Its unfinished writes become durable or are lost, without notification.
    pub(crate) fn crash_pending_writes(&mut self) {
        let sends = std::mem::take(&mut self.pending_writes.sends);
        self.pending_writes.awaiting_commit.clear();
        for send in sends.into_values() {
            let reached_disk = self.coin_flip();
            if reached_disk {
                if let Some((key, value)) = send.key_and_value {
                    self.put_key(&key, value, Precondition::Absent);
                }
                continue;
            }
            for message in send.messages {
                if self.queues.withdraw(message) {
                    self.count_coverage(Sometimes::UnwrittenLost);
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "a set-up that fails must fail the test")]

    use tally_model::PlatformConfig;
    use tally_roles::port::PortCommand;

    use super::*;
    use crate::world::Options;

    /// A send that failed for its sender but took effect is written like any other, so it can be lost with the process.
    #[test]
    fn a_failed_send_that_took_effect_can_be_lost_in_a_crash() {
        let mut world = World::new(Options::new(PlatformConfig::default(), 1)).unwrap();
        for n in 0..32 {
            let send = PortCommand::Send {
                token: n,
                queue: QueueName::Inbound,
                bodies: vec![n.to_string()],
            };
            world.fail_port_command(Role::Gateway, send, n % 2 == 0);
        }
        assert_eq!(world.queues.last_known_depth(QueueName::Inbound).visible, 16);
        world.kill_control();
        let left = world.queues.last_known_depth(QueueName::Inbound).visible;
        assert!((1..16).contains(&left), "{left}");
    }
}
