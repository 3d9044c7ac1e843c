//! Tasks between being ready and their answer: waiting for room, or in flight at a set.
//!
//! The waiting tasks of a layer take turns by class (see `turns.rs`).

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tally_consensus::mutant::{self, Mutant};
use tally_model::{ByLayer, Deadline, Depth, Instant, Job, Layer, Receipt, SetId, TaskId, TaskMessage};

use super::receipts::Receipts;
use super::room::{Cost, Route, SetLoad};
use super::turns::{TaskClass, Turns};

/// A ready task that waits for room at a set.
#[derive(Debug)]
pub(super) struct Waiting {
    pub(super) message: TaskMessage,
    /// The receipts of the task's messages in the layer's queue; empty if the task never passed through that queue.
    pub(super) receipts: Receipts,
    layer: Layer,
    class: TaskClass,
}

impl Waiting {
    pub(super) fn new(message: TaskMessage, layer: Layer, receipts: Receipts) -> Self {
        Self {
            class: TaskClass::of(&message.job),
            message,
            receipts,
            layer,
        }
    }
}

/// The set that gets a task, and what the task occupies there.
#[derive(Clone, Copy, Debug)]
pub(super) struct Placement {
    pub(super) set: SetId,
    pub(super) route: Route,
    pub(super) cost: Cost,
}

#[derive(Debug)]
struct Assignment {
    waiting: Waiting,
    set: SetId,
    route: Route,
    cost: Cost,
    dispatched: Instant,
    expires: Instant,
}

#[derive(Debug)]
pub(super) struct AnsweredTask {
    pub(super) receipts: Receipts,
    pub(super) ready: Instant,
    pub(super) dispatched: Instant,
}

/// All tasks that are ready and not answered. Their number is bounded by that of the pending requests' tasks.
#[derive(Debug, Default)]
pub(super) struct TaskTracker {
    /// Boxed, because the map moves its values.
    waiting: BTreeMap<TaskId, Box<Waiting>>,
    turns: ByLayer<Turns>,
    in_flight: BTreeMap<TaskId, Assignment>,
    in_flight_by_layer: ByLayer<u64>,
    loads: BTreeMap<SetId, SetLoad>,
    by_expiry: BTreeSet<(Instant, TaskId)>,
}

impl TaskTracker {
    /// Adds a task. If it is already tracked, only its receipt is added.
    pub(super) fn admit(&mut self, new: Waiting) {
        let task = new.message.job.task;
        if let Some(assignment) = self.in_flight.get_mut(&task) {
            assignment.waiting.receipts.add(new.receipts);
        } else if let Some(waiting) = self.waiting.get_mut(&task) {
            waiting.receipts.add(new.receipts);
        } else {
            self.turns[new.layer].push_back(new.class.clone(), task);
            self.waiting.insert(task, Box::new(new));
        }
    }

    pub(super) fn waiting_count(&self, layer: Layer) -> usize {
        self.turns[layer].len()
    }

    /// The tasks of a layer that wait, and those that are at a set.
    pub(super) fn depth(&self, layer: Layer) -> Depth {
        Depth {
            visible: self.waiting_count(layer) as u64,
            in_flight: self.in_flight_by_layer[layer],
        }
    }

    /// None if the set has no task.
    pub(super) fn load_of(&self, set: SetId) -> Option<&SetLoad> {
        self.loads.get(&set)
    }

    pub(super) fn in_flight_at(&self, set: SetId) -> usize {
        self.load_of(set).map_or(0, |load| load.tasks)
    }

    pub(super) fn assigned_to(&self, set: SetId) -> impl Iterator<Item = &TaskMessage> {
        self.in_flight
            .values()
            .filter(move |assignment| assignment.set == set)
            .map(|assignment| &assignment.waiting.message)
    }

    /// None unless the task is in flight.
    pub(super) fn route_of(&self, task: TaskId) -> Option<Route> {
        self.in_flight.get(&task).map(|assignment| assignment.route)
    }

    /// The tasks that have been in flight for `age` or longer: of each set, the `limit` that expire first.
    pub(super) fn in_flight_for(
        &self,
        now: Instant,
        age: Duration,
        limit: usize,
    ) -> BTreeMap<SetId, Vec<TaskId>> {
        let mut by_set = BTreeMap::<SetId, Vec<TaskId>>::new();
        for (_, task) in &self.by_expiry {
            let Some(assignment) = self.in_flight.get(task) else {
                continue;
            };
            let tasks = by_set.entry(assignment.set).or_default();
            if now.since(assignment.dispatched) >= age && tasks.len() < limit {
                tasks.push(*task);
            }
        }
        by_set
    }

    /// A task that is in flight at `set`, and was sent there before `time`.
    pub(super) fn assigned_before(&self, task: TaskId, set: SetId, time: Instant) -> Option<&TaskMessage> {
        let assignment = self.in_flight.get(&task)?;
        (assignment.set == set && assignment.dispatched < time).then_some(&assignment.waiting.message)
    }

    /// The first waiting task of each class of a layer, in the order of their turns.
    pub(super) fn next_in_turn(&self, layer: Layer) -> impl Iterator<Item = (&TaskClass, TaskId)> {
        self.turns[layer].heads()
    }

    pub(super) fn take_waiting(&mut self, task: TaskId) -> Option<Waiting> {
        let waiting = self.waiting.remove(&task)?;
        self.turns[waiting.layer].remove(&waiting.class, task);
        Some(*waiting)
    }

    /// Assigns a task to a set. It expires after `timeout`. A whole expression gets its `service` time on top, and that of
    /// the expressions which the set got before it, because it may have to wait for them.
    pub(super) fn assign(
        &mut self,
        waiting: Waiting,
        Placement { set, route, cost }: Placement,
        now: Instant,
        timeout: Duration,
        service: Duration,
    ) {
        let task = waiting.message.job.task;
        let mut expires = now + timeout;
        if !service.is_zero() {
            let same_set = self.in_flight.values().filter(|assignment| assignment.set == set);
            let latest_expiry = same_set
                .map(|assignment| assignment.expires)
                .fold(expires, Ord::max);
            expires = latest_expiry + service;
        }

        self.by_expiry.insert((expires, task));
        self.loads.entry(set).or_default().add(&waiting.class, cost);
        self.in_flight_by_layer[waiting.layer] += 1;
        self.in_flight.insert(
            task,
            Assignment {
                waiting,
                set,
                route,
                cost,
                dispatched: now,
                expires,
            },
        );
    }

    fn take_assignment(&mut self, task: TaskId) -> Option<Assignment> {
        let assignment = self.in_flight.remove(&task)?;
        self.by_expiry.remove(&(assignment.expires, task));
        self.in_flight_by_layer[assignment.waiting.layer] -= 1;
        if let Some(load) = self.loads.get_mut(&assignment.set) {
            load.remove(&assignment.waiting.class, assignment.cost);
            if load.tasks == 0 {
                self.loads.remove(&assignment.set);
            }
        }
        Some(assignment)
    }

    /// Whether the task with this job's id is held here with a different job.
    pub(super) fn has_different_job(&self, job: &Job) -> bool {
        self.find(job.task).is_some_and(|known| known.message.job != *job)
    }

    /// Since when this job has been ready, if it is waiting or in flight.
    pub(super) fn ready_since(&self, job: &Job) -> Option<Instant> {
        let message = &self.find(job.task)?.message;
        (message.job == *job).then_some(message.ready)
    }

    fn find(&self, task: TaskId) -> Option<&Waiting> {
        let in_flight = self.in_flight.get(&task).map(|assignment| &assignment.waiting);
        in_flight.or_else(|| self.waiting.get(&task).map(Box::as_ref))
    }

    /// Removes an answered task, whether it is waiting or in flight.
    pub(super) fn complete(&mut self, task: TaskId) -> Option<AnsweredTask> {
        if let Some(assignment) = self.take_assignment(task) {
            return Some(AnsweredTask {
                receipts: assignment.waiting.receipts,
                ready: assignment.waiting.message.ready,
                dispatched: assignment.dispatched,
            });
        }
        // A late answer to a task that was requeued. The time of its dispatch is no longer known.
        self.take_waiting(task).map(|waiting| AnsweredTask {
            receipts: waiting.receipts,
            ready: waiting.message.ready,
            dispatched: waiting.message.ready,
        })
    }

    /// Puts a task that is in flight at `set` back to the head of its class. Returns false if it is not at that set.
    pub(super) fn requeue(&mut self, task: TaskId, set: SetId) -> bool {
        if self
            .in_flight
            .get(&task)
            .is_none_or(|assignment| assignment.set != set)
        {
            return false;
        }
        if let Some(Assignment { mut waiting, .. }) = self.take_assignment(task) {
            if mutant::is(Mutant::WrongPool) {
                waiting.layer = waiting.message.job.operation.into();
            }
            self.turns[waiting.layer].push_front(waiting.class.clone(), task);
            self.waiting.insert(task, Box::new(waiting));
        }
        true
    }

    /// Puts all tasks back that went to `set` by `route`; returns their number.
    pub(super) fn requeue_all(&mut self, set: SetId, route: Route) -> usize {
        let tasks: Vec<TaskId> = self
            .in_flight
            .iter()
            .filter(|(_, assignment)| assignment.set == set && assignment.route == route)
            .map(|(task, _)| *task)
            .collect();
        // Each goes to the head of its class, so the reverse order leaves them sorted.
        for task in tasks.iter().rev() {
            self.requeue(*task, set);
        }
        tasks.len()
    }

    /// Tasks that have expired at their set.
    pub(super) fn expired(&self, now: Instant) -> Vec<(TaskId, SetId)> {
        self.by_expiry
            .iter()
            .take_while(|(at, _)| *at <= now)
            .filter_map(|(_, task)| self.in_flight.get(task).map(|assignment| (*task, assignment.set)))
            .collect()
    }

    pub(super) fn deadline(&self) -> Option<Deadline> {
        self.by_expiry.first().map(|(at, _)| Deadline {
            at: *at,
            reason: "a dispatched task is late",
        })
    }

    /// Returns the receipts in a layer's queue whose lease ends by `expiring_by`, and records `new_lease_end` for them.
    pub(super) fn renew_leases(
        &mut self,
        layer: Layer,
        expiring_by: Instant,
        new_lease_end: Instant,
    ) -> Vec<Receipt> {
        let in_flight = self
            .in_flight
            .values_mut()
            .map(|assignment| &mut assignment.waiting);
        self.waiting
            .values_mut()
            .map(Box::as_mut)
            .chain(in_flight)
            .filter(|waiting| waiting.layer == layer)
            .flat_map(|waiting| waiting.receipts.renew_leases(expiring_by, new_lease_end))
            .collect()
    }
}
