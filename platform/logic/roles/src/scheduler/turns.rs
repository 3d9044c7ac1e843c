//! The order in which the waiting tasks of a layer get a set: operations and functions take turns, so that a backlog of
//! one does not delay another.
//!
//! Each class has a FIFO queue of its tasks. The classes are served round-robin, one task at a time.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use tally_model::{Job, Operation, TaskId};

/// Tasks that are served in the order of their arrival.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum TaskClass {
    /// The tasks of one operator.
    Operator(Operation),
    /// The calls of one version of a function, `NAME@VERSION`.
    Function(Arc<str>),
}

impl TaskClass {
    pub(super) fn of(job: &Job) -> Self {
        match job.operation {
            Operation::Call => Self::Function(job.left.as_str().into()),
            operator => Self::Operator(operator),
        }
    }
}

/// The classes of one layer that have waiting tasks.
#[derive(Debug, Default)]
pub(super) struct Turns {
    by_class: BTreeMap<TaskClass, VecDeque<TaskId>>,
    /// The keys of `by_class`; the one that has waited longest for its turn is first.
    turn_order: VecDeque<TaskClass>,
    len: usize,
}

impl Turns {
    /// The number of waiting tasks.
    pub(super) const fn len(&self) -> usize {
        self.len
    }

    /// Adds a new task at the end of its class.
    pub(super) fn push_back(&mut self, class: TaskClass, task: TaskId) {
        self.len += 1;
        self.get_or_create_queue(class).push_back(task);
    }

    /// Puts a task that was taken back at the head of its class.
    pub(super) fn push_front(&mut self, class: TaskClass, task: TaskId) {
        self.len += 1;
        self.get_or_create_queue(class).push_front(task);
    }

    /// The tasks of a class. A class that had none is created, and gets the last turn.
    fn get_or_create_queue(&mut self, class: TaskClass) -> &mut VecDeque<TaskId> {
        self.by_class.entry(class).or_insert_with_key(|class| {
            self.turn_order.push_back(class.clone());
            VecDeque::new()
        })
    }

    /// The first task of each class, in the order of their turns.
    pub(super) fn heads(&self) -> impl Iterator<Item = (&TaskClass, TaskId)> {
        self.turn_order
            .iter()
            .filter_map(|class| Some((class, *self.by_class.get(class)?.front()?)))
    }

    /// Removes a task, which ends the turn of its class. A class that was passed over for lack of room keeps its place.
    pub(super) fn remove(&mut self, class: &TaskClass, task: TaskId) {
        let Some(tasks) = self.by_class.get_mut(class) else {
            return;
        };
        let Some(position) = tasks.iter().position(|waiting| *waiting == task) else {
            return;
        };
        tasks.remove(position);
        self.len -= 1;

        self.turn_order.retain(|other| other != class);
        if tasks.is_empty() {
            self.by_class.remove(class);
        } else {
            self.turn_order.push_back(class.clone());
        }
    }
}
