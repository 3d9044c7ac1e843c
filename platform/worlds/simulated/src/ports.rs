//! Simulates the control plane's ports to queues, store and cluster. Decides when each command takes effect, applies
//! it, and sends the response to the role that issued it.

use tally_model::{PodPhase, Precondition, Put, QueueName, SetRecord};
use tally_roles::fleet;
use tally_roles::port::{PortCommand, PortEvent};

use crate::control::StoreWatch;
use crate::coverage::Sometimes;
use crate::pods::PodState;
use crate::port_faults::CallOutcome;
use crate::world::World;
use crate::world_event::{Generation, Role, WorldEvent, to_role_event};

impl World {
    /// Schedules a role's port command for the time at which it takes effect.
    pub(crate) fn schedule_port_command(&mut self, role: Role, command: PortCommand) {
        let at = match &command {
            PortCommand::Put { .. } | PortCommand::DeleteKey { .. } => self.schedule_commit(),
            PortCommand::CreatePod(_) | PortCommand::DeletePod(_) => self.now + self.costs.hop,
            _ => self.now + self.costs.in_memory_call,
        };
        if let PortCommand::Put { key, value, .. } = &command
            && key.starts_with(fleet::SETS_PREFIX)
            && let Ok(record) = serde_json::from_str::<SetRecord>(value)
        {
            // Certificates are verified against the history, so it must have the record before any member can act on
            // it.
            self.set_history.push(record);
        }
        self.event_queue
            .push(at, WorldEvent::Port(self.control.generation, role, command));
    }

    /// Carries out a port command.
    pub(crate) fn execute_port_command(&mut self, role: Role, command: PortCommand) {
        // These commands have no error response, so they never fail.
        let outcome = match command {
            PortCommand::Watch { .. }
            | PortCommand::Follow { .. }
            | PortCommand::WatchPods
            | PortCommand::CreateService(_) => CallOutcome::Succeeds,
            _ => self.draw_call_outcome(),
        };
        if let CallOutcome::Fails { takes_effect } = outcome {
            self.fail_port_command(role, command, takes_effect);
            return;
        }
        match command {
            PortCommand::Receive { queue, limit, wait } => self.receive(role, queue, limit, wait),
            PortCommand::Watch { prefix } => self.watch(role, prefix),
            PortCommand::Follow { prefix } => self.follow(role, prefix),
            PortCommand::WatchPods => {
                self.control.pods_watched = true;
                let pods = self.cluster.begin_watch();
                self.send_to_role(to_role_event(role, PortEvent::Pods(pods)));
            }
            PortCommand::Send { token, queue, bodies } => {
                self.send_to_queue(Some((role, token)), queue, bodies);
            }
            PortCommand::PutAndSend { token, entry } => self.put_and_send(Some((role, token)), entry),
            other => {
                if let Some(event) = self.apply_port_command(other) {
                    self.send_to_role(to_role_event(role, event));
                }
            }
        }
    }

    /// Handles a command of a crashed process: a write may or may not have become durable, and there is no response.
    pub(crate) fn maybe_apply_orphaned(&mut self, command: PortCommand) {
        let is_write = matches!(
            command,
            PortCommand::Send { .. }
                | PortCommand::Put { .. }
                | PortCommand::PutAndSend { .. }
                | PortCommand::DeleteKey { .. }
                | PortCommand::CreatePod(_)
                | PortCommand::DeletePod(_)
        );
        if is_write && self.coin_flip() {
            self.apply_port_command(command);
        }
    }

    /// Applies a command now, and returns its response if it has an immediate one.
    pub(crate) fn apply_port_command(&mut self, command: PortCommand) -> Option<PortEvent> {
        let now = self.now;
        Some(match command {
            PortCommand::Send { queue, bodies, .. } => {
                self.enqueue(queue, bodies);
                return None;
            }
            PortCommand::Delete { queue, receipts } => {
                if self.chance(self.port_faults.lost_delete) {
                    self.count_coverage(Sometimes::DeleteLost);
                    return Some(PortEvent::Deleted(queue, Ok(0)));
                }
                let stale_receipts = self.queues.delete(now, queue, &receipts);
                if stale_receipts > 0 {
                    self.count_coverage(Sometimes::StaleReceipt);
                }
                PortEvent::Deleted(queue, Ok(stale_receipts))
            }
            PortCommand::Extend {
                queue,
                receipts,
                lease,
            } => {
                self.queues.extend(now, queue, &receipts, lease);
                self.schedule_queue_wake(queue);
                return None;
            }
            // Tasks that bypass the queues are counted by the scheduler.
            PortCommand::Depth {
                queue: queue @ QueueName::Layer(layer),
            } if !self.config.queues_tasks() => PortEvent::Depth(queue, Ok(self.layer_depths[layer])),
            PortCommand::Depth { queue } => PortEvent::Depth(queue, Ok(self.queues.depth(now, queue))),
            PortCommand::Get { token, key } => PortEvent::Got(token, Ok(self.store.get(&key).cloned())),
            PortCommand::List { token, prefix, limit } => {
                PortEvent::Listed(token, Ok(self.store.list(&prefix, limit)))
            }
            PortCommand::Put {
                token,
                key,
                value,
                when,
            } => PortEvent::PutDone(token, Ok(self.put_key(&key, value, when))),
            PortCommand::PutAndSend { token, entry } => {
                let put = self.put_key(&entry.key, entry.value, Precondition::Absent);
                if matches!(put, Put::Written(_)) {
                    self.enqueue(entry.queue, vec![entry.body]);
                }
                PortEvent::PutDone(token, Ok(put))
            }
            PortCommand::DeleteKey { token, key, when } => {
                let precondition_held = self.store.delete(&key, when);
                self.on_key_changed(&key);
                PortEvent::KeyDeleted(token, Ok(precondition_held))
            }
            PortCommand::CreatePod(spec) => {
                let name = spec.name();
                PortEvent::PodCreated(name, Ok(self.create_pod(&spec)))
            }
            PortCommand::DeletePod(name) => {
                if let Some(index) = self.cluster.index_of(&name) {
                    self.end_pod(index);
                }
                PortEvent::PodDeleted(name, Ok(()))
            }
            PortCommand::Receive { .. }
            | PortCommand::Watch { .. }
            | PortCommand::Follow { .. }
            | PortCommand::WatchPods
            | PortCommand::CreateService(_) => return None,
        })
    }

    pub(crate) fn put_key(&mut self, key: &str, value: String, when: Precondition) -> Put {
        let put = self.store.put(key, value, when);
        self.on_key_changed(key);
        put
    }

    fn watch(&mut self, role: Role, prefix: String) {
        let id = self.store.watch(&prefix);
        let index = self.control.watches.len();
        self.control.watches.push(StoreWatch {
            role,
            prefix,
            id,
            notify_scheduled: false,
        });
        self.notify_watch(self.control.generation, index);
    }

    /// Like a watch, but an empty list takes the place of the existing keys.
    fn follow(&mut self, role: Role, prefix: String) {
        let id = self.store.watch(&prefix);
        self.store.take_changes(id);
        self.control.watches.push(StoreWatch {
            role,
            prefix: prefix.clone(),
            id,
            notify_scheduled: false,
        });
        self.send_to_role(to_role_event(role, PortEvent::Changed(prefix, Vec::new())));
    }

    fn on_key_changed(&mut self, key: &str) {
        if let Some(name) = key.strip_prefix(fleet::SETS_PREFIX) {
            self.on_set_record_changed(name, key);
        }
        if let (Some(set), Some(checker)) = (fleet::parse_lock_key(key), &mut self.checker) {
            let holder = self.store.get(key).map(|holder| holder.value.as_str());
            checker.on_lock_changed(set, holder);
        }
        let (generation, at) = (self.control.generation, self.now + self.costs.watch);
        for (index, watch) in self.control.watches.iter_mut().enumerate() {
            if key.starts_with(&watch.prefix) && !watch.notify_scheduled {
                watch.notify_scheduled = true;
                self.event_queue.push(at, WorldEvent::Feed(generation, index));
            }
        }
    }

    /// Updates the view of the sets.
    fn on_set_record_changed(&mut self, name: &str, key: &str) {
        let Ok(id) = name.parse() else { return };
        let record = self
            .store
            .get(key)
            .and_then(|value| serde_json::from_str::<SetRecord>(&value.value).ok());
        match record {
            Some(record) => {
                if let Some(checker) = &mut self.checker {
                    checker.on_set_record(self.now, &record);
                }
                self.set_records.insert(id, record);
            }
            None => {
                self.set_records.remove(&id);
                if let Some(checker) = &mut self.checker {
                    checker.on_set_deleted(id);
                }
            }
        }
    }

    /// Delivers a watch's changes since its last delivery.
    pub(crate) fn notify_watch(&mut self, generation: Generation, index: usize) {
        if generation != self.control.generation || !self.control.up {
            return;
        }
        if self.control.paused {
            self.control.held_events.push(WorldEvent::Feed(generation, index));
            return;
        }
        let Some(watch) = self.control.watches.get_mut(index) else {
            return;
        };
        watch.notify_scheduled = false;
        let (role, prefix) = (watch.role, watch.prefix.clone());
        if let Some(changes) = self.store.take_changes(watch.id) {
            self.send_to_role(to_role_event(role, PortEvent::Changed(prefix, changes)));
        }
    }

    fn create_pod(&mut self, spec: &tally_model::PodSpec) -> tally_model::Pod {
        // There is an index only if the pod is new.
        let (pod, index) = self.cluster.create(spec);
        if let (Some(index), Some(set)) = (index, spec.node.set()) {
            let next_set_index = self.set_index.len();
            let set_index = *self.set_index.entry(set).or_insert(next_set_index);
            if self.set_pods.len() <= set_index {
                self.set_pods.resize_with(set_index + 1, Default::default);
            }
            self.set_pods[set_index].set_pod(spec.node, index);
            self.pods
                .push(PodState::new(spec.node, spec.incarnation, set_index, self.now));
            // Only the replacement of an earlier member may use a warm spare.
            // With a layer for each operation, spares have too little memory for functions.
            let fits = self.config.pools != tally_model::Pools::PerOperation || !spec.node.runs_functions();
            let runs_on_spare = spec.incarnation > 0 && fits && self.claim_spare(index);
            if !runs_on_spare {
                self.start_pod(index);
            }
            self.schedule_pod_notification();
        }
        pod
    }

    pub(crate) fn schedule_pod_notification(&mut self) {
        if self.control.pods_watched && !self.control.pods_notify_scheduled {
            self.control.pods_notify_scheduled = true;
            let at = self.now + self.costs.hop;
            self.event_queue
                .push(at, WorldEvent::PodFeed(self.control.generation));
        }
    }

    /// Notifies the fleet which pods changed.
    pub(crate) fn notify_pod_watch(&mut self, generation: Generation) {
        if generation != self.control.generation || !self.control.up {
            return;
        }
        if self.control.paused {
            self.control.held_events.push(WorldEvent::PodFeed(generation));
            return;
        }
        self.control.pods_notify_scheduled = false;
        let changed_pods = self.cluster.take_changes();
        if !changed_pods.is_empty() {
            debug_assert!(
                changed_pods
                    .iter()
                    .all(|pod| pod.phase != PodPhase::Running || pod.address.is_some())
            );
            self.notify_deposed_of_pods(&changed_pods);
            self.send_to_role(to_role_event(Role::Fleet, PortEvent::Pods(changed_pods)));
        }
    }
}
