//! Calls that take effect, or fail, or both.

use std::time::Duration;

use rand::RngExt;
use tally_model::{Depth, FaultEvent, Precondition, Put, QueueName};
use tally_roles::fleet;
use tally_roles::port::{PortCommand, PortError, PortEvent};

use super::{Role, World, WorldEvent};

fn transient_error() -> PortError {
    PortError {
        transient: true,
        message: "lost".to_owned(),
    }
}

impl World {
    pub(super) fn effect(&mut self, role: Role, generation: u32, command: PortCommand) {
        let fails = self.error_percent > 0 && self.chance(self.error_percent);
        let takes_effect = !fails || self.chance(50);
        match command {
            PortCommand::Put {
                token,
                key,
                value,
                when,
            } => {
                let done = takes_effect.then(|| self.put(&key, value, when));
                let result = done.filter(|_| !fails).ok_or_else(transient_error);
                self.respond(role, generation, PortEvent::PutDone(token, result));
            }
            PortCommand::DeleteKey { token, key, when } => {
                let done = takes_effect.then(|| self.delete(&key, when));
                let result = done.filter(|_| !fails).ok_or_else(transient_error);
                self.respond(role, generation, PortEvent::KeyDeleted(token, result));
            }
            PortCommand::CreatePod(_) | PortCommand::DeletePod(_) => {
                self.pod_effect(role, generation, command, takes_effect, fails);
            }
            PortCommand::Watch { prefix } => {
                let watch = self.store.watch(&prefix);
                self.watches.push((role, generation, prefix.clone(), watch));
                self.after(
                    Duration::from_micros(10),
                    WorldEvent::PollWatch(role, generation, prefix, watch),
                );
            }
            PortCommand::WatchPods => {
                self.pods.take_changes();
                let all = self.pods.all();
                self.deliver(role, generation, PortEvent::Pods(all));
            }
            PortCommand::Depth {
                queue: QueueName::Layer(layer),
            } => {
                let depth = Depth {
                    visible: self.depths[layer.index()],
                    in_flight: 0,
                };
                let result = if fails { Err(transient_error()) } else { Ok(depth) };
                self.respond(
                    role,
                    generation,
                    PortEvent::Depth(QueueName::Layer(layer), result),
                );
            }
            PortCommand::Send {
                token,
                queue: QueueName::Faults,
                bodies,
            } => {
                if takes_effect {
                    for body in &bodies {
                        self.recover(body);
                    }
                }
                let result = if fails { Err(transient_error()) } else { Ok(()) };
                self.respond(role, generation, PortEvent::Sent(token, result));
            }
            PortCommand::CreateService(_) => {}
            other => panic!("nobody here asks for {other:?}"),
        }
    }

    fn pod_effect(
        &mut self,
        role: Role,
        generation: u32,
        command: PortCommand,
        takes_effect: bool,
        fails: bool,
    ) {
        match command {
            PortCommand::CreatePod(spec) => {
                let done = takes_effect.then(|| self.pods.create(&spec));
                if takes_effect {
                    let start = Duration::from_millis(self.rng.random_range(5..60));
                    self.after(start, WorldEvent::PodRuns(spec.name()));
                    self.pods_changed();
                }
                let result = done.filter(|_| !fails).ok_or_else(transient_error);
                self.respond(role, generation, PortEvent::PodCreated(spec.name(), result));
            }
            PortCommand::DeletePod(name) => {
                if takes_effect {
                    self.pods.end(&name);
                    self.pods_changed();
                }
                let result = if fails { Err(transient_error()) } else { Ok(()) };
                self.respond(role, generation, PortEvent::PodDeleted(name, result));
            }
            other => panic!("{other:?} is not about pods"),
        }
    }

    /// What the scheduler does with a fault event.
    fn recover(&mut self, body: &str) {
        let event: FaultEvent = serde_json::from_str(body).unwrap();
        let value = format!("{{\"incarnation\":{},\"kind\":\"any\"}}", event.incarnation);
        let key = fleet::repair_key(event.node);
        self.store.put(&key, value, Precondition::Any);
        self.store_changed(&key);
    }

    fn put(&mut self, key: &str, value: String, when: Precondition) -> Put {
        if let Some(id) = key.strip_prefix(fleet::SETS_PREFIX) {
            let id = id.parse().unwrap();
            self.check_record(id, &serde_json::from_str(&value).unwrap());
        }
        let put = self.store.put(key, value, when);
        self.store_changed(key);
        put
    }

    fn delete(&mut self, key: &str, when: Precondition) -> bool {
        let held = self.store.delete(key, when);
        if let Some(id) = key.strip_prefix(fleet::SETS_PREFIX) {
            self.deleted.insert(id.parse().unwrap());
        }
        self.store_changed(key);
        held
    }

    pub(super) fn store_changed(&mut self, key: &str) {
        for (role, generation, prefix, watch) in self.watches.clone() {
            if !key.starts_with(&prefix) {
                continue;
            }
            let delay = self.latency();
            self.after(delay, WorldEvent::PollWatch(role, generation, prefix, watch));
        }
        let generations = self.generations;
        self.watches
            .retain(|(role, generation, ..)| generations[*role as usize] == *generation);
    }

    pub(super) fn pods_changed(&mut self) {
        let delay = self.latency();
        self.after(delay, WorldEvent::PollPods(self.generation(Role::Fleet)));
    }
}
