//! The order in which the waiting tasks of a layer get a set: operations and functions take turns, so that a backlog of
//! one does not delay another.
//!
//! Each operator and each version of a function has a *lane*, a FIFO queue of its tasks. The lanes are served round-
//! robin, one task per *turn*.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use tally_model::{Job, Operation, TaskId};

/// Tasks that are served in the order of their arrival.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Lane {
    /// The tasks of one operator.
    Operator(Operation),
    /// The calls of one version of a function, `NAME@VERSION`.
    Function(Arc<str>),
}

impl Lane {
    pub(super) fn of(job: &Job) -> Self {
        match job.operation {
            Operation::Call => Self::Function(job.left.as_str().into()),
            operator => Self::Operator(operator),
        }
    }
}

/// The lanes of one layer that have waiting tasks.
#[derive(Debug, Default)]
pub(super) struct Turns {
    lanes: BTreeMap<Lane, VecDeque<TaskId>>,
    /// The keys of `lanes`; the one that has waited longest for its turn is first.
    turn_order: VecDeque<Lane>,
    len: usize,
}

impl Turns {
    /// The number of waiting tasks.
    pub(super) const fn len(&self) -> usize {
        self.len
    }

    /// Adds a new task at the end of its lane.
    pub(super) fn push_back(&mut self, lane: Lane, task: TaskId) {
        self.len += 1;
        self.get_or_create_lane(lane).push_back(task);
    }

    /// Puts a task that was taken back at the head of its lane.
    pub(super) fn push_front(&mut self, lane: Lane, task: TaskId) {
        self.len += 1;
        self.get_or_create_lane(lane).push_front(task);
    }

    /// The tasks of a lane. A lane that had none is created, and gets the last turn.
    fn get_or_create_lane(&mut self, lane: Lane) -> &mut VecDeque<TaskId> {
        self.lanes.entry(lane).or_insert_with_key(|lane| {
            self.turn_order.push_back(lane.clone());
            VecDeque::new()
        })
    }

    /// The first task of each lane, in the order of their turns.
    pub(super) fn heads(&self) -> impl Iterator<Item = (&Lane, TaskId)> {
        self.turn_order
            .iter()
            .filter_map(|lane| Some((lane, *self.lanes.get(lane)?.front()?)))
    }

    /// Removes a task, which ends the turn of its lane. A lane that was passed over for lack of room keeps its place.
    pub(super) fn remove(&mut self, lane: &Lane, task: TaskId) {
        let Some(tasks) = self.lanes.get_mut(lane) else {
            return;
        };
        let Some(position) = tasks.iter().position(|waiting| *waiting == task) else {
            return;
        };
        tasks.remove(position);
        self.len -= 1;

        self.turn_order.retain(|other| other != lane);
        if tasks.is_empty() {
            self.lanes.remove(lane);
        } else {
            self.turn_order.push_back(lane.clone());
        }
    }
}
