//! Tasks between their layer and their answer: waiting for room, or in flight at a set.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use tally_model::{Deadline, Instant, Job, Operation, Receipt, SetId, TaskId, TaskMessage};

use super::receipts::Receipts;

/// A task received from its layer that waits for room at a set.
#[derive(Debug)]
pub(super) struct Waiting {
    pub(super) message: TaskMessage,
    pub(super) receipts: Receipts,
}

#[derive(Debug)]
struct Assignment {
    waiting: Waiting,
    set: SetId,
    dispatched: Instant,
    expires: Instant,
}

/// An answered task.
#[derive(Debug)]
pub(super) struct AnsweredTask {
    pub(super) receipts: Receipts,
    pub(super) ready: Instant,
    pub(super) dispatched: Instant,
}

/// All tasks received and not answered.
#[derive(Debug, Default)]
pub(super) struct TaskTracker {
    waiting: [VecDeque<Waiting>; Operation::LAYERS.len()],
    in_flight: BTreeMap<TaskId, Assignment>,
    count_by_set: BTreeMap<SetId, usize>,
    expiry: BTreeSet<(Instant, TaskId)>,
}

impl TaskTracker {
    /// Adds a task. If it is already tracked, only its receipt is added.
    pub(super) fn admit(&mut self, new: Waiting) {
        let task = new.message.job.task;
        if let Some(assignment) = self.in_flight.get_mut(&task) {
            assignment.waiting.receipts.add(new.receipts);
            return;
        }
        let layer = &mut self.waiting[new.message.job.operation.index()];
        match layer.iter_mut().find(|waiting| waiting.message.job.task == task) {
            Some(waiting) => waiting.receipts.add(new.receipts),
            None => layer.push_back(new),
        }
    }

    pub(super) fn waiting(&self, operation: Operation) -> usize {
        self.waiting[operation.index()].len()
    }

    pub(super) fn in_flight_at(&self, set: SetId) -> usize {
        self.count_by_set.get(&set).copied().unwrap_or(0)
    }

    pub(super) fn assigned_to(&self, set: SetId) -> impl Iterator<Item = &TaskMessage> {
        self.in_flight
            .values()
            .filter(move |assignment| assignment.set == set)
            .map(|assignment| &assignment.waiting.message)
    }

    pub(super) fn next(&mut self, operation: Operation) -> Option<Waiting> {
        self.waiting[operation.index()].pop_front()
    }

    /// Assigns a task to a set. It expires after `timeout`. A whole expression gets its `service` time on top, and that of
    /// the expressions which the set got before it, because a worker computes one at a time.
    pub(super) fn assign(
        &mut self,
        waiting: Waiting,
        set: SetId,
        now: Instant,
        timeout: Duration,
        service: Duration,
    ) {
        let task = waiting.message.job.task;
        let mut expires = now + timeout;
        if !service.is_zero() {
            let same_set = self.in_flight.values().filter(|assignment| assignment.set == set);
            expires = same_set.fold(expires, |latest, assignment| latest.max(assignment.expires)) + service;
        }

        self.expiry.insert((expires, task));
        *self.count_by_set.entry(set).or_insert(0) += 1;
        self.in_flight.insert(
            task,
            Assignment {
                waiting,
                set,
                dispatched: now,
                expires,
            },
        );
    }

    fn remove(&mut self, task: TaskId) -> Option<Assignment> {
        let assignment = self.in_flight.remove(&task)?;
        self.expiry.remove(&(assignment.expires, task));
        if let Some(count) = self.count_by_set.get_mut(&assignment.set) {
            *count -= 1;
            if *count == 0 {
                self.count_by_set.remove(&assignment.set);
            }
        }
        Some(assignment)
    }

    /// Whether the task with this job's id is held here with a different job.
    pub(super) fn has_different_job(&self, job: &Job) -> bool {
        let in_flight = self
            .in_flight
            .get(&job.task)
            .map(|assignment| &assignment.waiting);
        let mut waiting = self.waiting[job.operation.index()].iter();
        let known = in_flight.or_else(|| waiting.find(|waiting| waiting.message.job.task == job.task));
        known.is_some_and(|known| known.message.job != *job)
    }

    /// Removes an answered task, whether it is waiting or in flight.
    pub(super) fn complete(&mut self, task: TaskId) -> Option<AnsweredTask> {
        if let Some(assignment) = self.remove(task) {
            return Some(AnsweredTask {
                receipts: assignment.waiting.receipts,
                ready: assignment.waiting.message.ready,
                dispatched: assignment.dispatched,
            });
        }
        for layer in &mut self.waiting {
            if let Some(index) = layer.iter().position(|waiting| waiting.message.job.task == task) {
                return layer.remove(index).map(|waiting| AnsweredTask {
                    receipts: waiting.receipts,
                    ready: waiting.message.ready,
                    dispatched: waiting.message.ready,
                });
            }
        }
        None
    }

    /// Puts a task that is in flight at `set` back to the head of its layer.
    pub(super) fn requeue(&mut self, task: TaskId, set: SetId) -> bool {
        if self
            .in_flight
            .get(&task)
            .is_none_or(|assignment| assignment.set != set)
        {
            return false;
        }
        if let Some(assignment) = self.remove(task) {
            self.waiting[assignment.waiting.message.job.operation.index()].push_front(assignment.waiting);
        }
        true
    }

    /// Puts all tasks in flight at `set` back; returns their number.
    pub(super) fn requeue_all(&mut self, set: SetId) -> usize {
        let tasks: Vec<TaskId> = self
            .in_flight
            .iter()
            .filter(|(_, assignment)| assignment.set == set)
            .map(|(task, _)| *task)
            .collect();
        for task in tasks.iter().rev() {
            self.requeue(*task, set);
        }
        tasks.len()
    }

    /// Tasks that have expired at their set.
    pub(super) fn expired(&self, now: Instant) -> Vec<(TaskId, SetId)> {
        self.expiry
            .iter()
            .take_while(|(at, _)| *at <= now)
            .filter_map(|(_, task)| self.in_flight.get(task).map(|assignment| (*task, assignment.set)))
            .collect()
    }

    pub(super) fn deadline(&self) -> Option<Deadline> {
        self.expiry.first().map(|(at, _)| Deadline {
            at: *at,
            reason: "a dispatched task is late",
        })
    }

    /// Receipts of a layer whose lease ends before `until`; they are marked as `renewed`.
    pub(super) fn renew(&mut self, operation: Operation, until: Instant, renewed: Instant) -> Vec<Receipt> {
        let in_flight = self
            .in_flight
            .values_mut()
            .filter(|assignment| assignment.waiting.message.job.operation == operation)
            .map(|assignment| &mut assignment.waiting);
        self.waiting[operation.index()]
            .iter_mut()
            .chain(in_flight)
            .flat_map(|waiting| waiting.receipts.renew(until, renewed))
            .collect()
    }
}
