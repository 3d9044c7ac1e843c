//! Tracks which tasks of a request can run, and its answer once enough of them are done, in whatever order they complete.

use tally_model::{Failure, Operation, Outcome};

use crate::call::{decimal_to_canonical, fits_input};
use crate::dag::{Dag, Operand, Task};

/// A task whose operands are known.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReadyTask {
    /// Its position in [`Dag::tasks`].
    pub index: u16,
    /// The operation to apply.
    pub operation: Operation,
    /// See [`tally_model::Job::left`].
    pub left: String,
    /// See [`tally_model::Job::right`].
    pub right: String,
}

/// The progress of one request through its DAG.
///
/// A task with a failed operand never runs: it fails the same way, and **the left operand's failure wins**. That is why a
/// task whose right operand failed still waits for its left one, while a failed left operand decides it at once. So
/// [`Frontier::answer`] depends on the outcomes of the tasks and not on their order, and equals
/// [`crate::Expression::evaluate`] when those come from [`crate::apply`]. Tasks whose result no longer matters, because
/// everything that depends on them is decided, are not handed out; if an outcome of one still arrives, it is recorded and
/// changes nothing.
///
/// All operations together are linear in the size of the DAG. An operand of a hand-made [`Dag`] that refers to no
/// earlier task counts as failed with `internal`.
#[derive(Clone, Debug)]
pub struct Frontier {
    dag: Dag,
    progress: Vec<Progress>,
    /// Dependents of task `i` are `dependents[dependent_offsets[i]..dependent_offsets[i + 1]]`.
    dependents: Vec<u16>,
    dependent_offsets: Vec<usize>,
    /// Tasks whose operands are known and that were not handed out yet.
    ready_queue: Vec<u16>,
}

#[derive(Clone, Debug, Default)]
struct Progress {
    outcome: Option<Outcome>,
    /// Whether it was ever put into the ready queue.
    queued: bool,
    /// Undecided tasks that need the outcome; at 0 it no longer matters.
    demand: u32,
    /// Whether this task has already lowered the `demand` of its operands.
    released: bool,
}

/// What is known of an operand.
enum OperandState {
    Pending,
    Value,
    Failed(Failure),
}

impl Frontier {
    /// A frontier with no task completed.
    pub fn new(dag: Dag) -> Self {
        Self::with_initial_progress(dag, Progress::default())
    }

    /// Also hands out the tasks whose result no longer matters, which another order of outcomes would have run.
    pub fn exhaustive(dag: Dag) -> Self {
        // Nothing releases this extra demand, so no task ever drops to 0.
        let demanded = Progress {
            demand: 1,
            ..Progress::default()
        };
        Self::with_initial_progress(dag, demanded)
    }

    fn with_initial_progress(dag: Dag, initial: Progress) -> Self {
        let (dependent_offsets, dependents) = dependents_of(&dag);
        let mut progress = vec![initial; dag.tasks.len()];
        let operands = dag.tasks.iter().flat_map(Task::operands);
        for operand in operands.chain([&dag.root]) {
            if let Operand::Task { index, .. } = operand
                && let Some(progress) = progress.get_mut(usize::from(*index))
            {
                progress.demand += 1;
            }
        }

        let mut frontier = Self {
            dag,
            progress,
            dependents,
            dependent_offsets,
            ready_queue: Vec::new(),
        };
        for index in 0..frontier.dag.tasks.len() {
            if let Some(failure) = frontier.queue_or_fail(index) {
                frontier.settle(index, Outcome::Error(failure));
            }
        }
        frontier
    }

    /// The tasks that became ready since the last call, in the order of their indices. Each is returned once.
    pub fn ready(&mut self) -> Vec<ReadyTask> {
        let mut ready_queue = std::mem::take(&mut self.ready_queue);
        ready_queue.sort_unstable();
        let ready = ready_queue.into_iter().filter_map(|index| {
            let progress = self.progress.get(usize::from(index))?;
            if progress.outcome.is_some() || progress.demand == 0 {
                return None;
            }
            let task = self.dag.tasks.get(usize::from(index))?;
            Some(ReadyTask {
                index,
                operation: task.operation,
                left: self.number_text(&task.left)?,
                right: match task.operation {
                    Operation::Call => serde_json::to_string(&self.arguments(task)?).ok()?,
                    _ => self.number_text(&task.right)?,
                },
            })
        });
        ready.collect()
    }

    /// Records the outcome of a task. False, and nothing changes, if it is already known or there is no such task.
    ///
    /// An outcome may come before the task was handed out, for example from records of an earlier process.
    pub fn complete(&mut self, index: u16, outcome: Outcome) -> bool {
        let index = usize::from(index);
        let is_new = self
            .progress
            .get(index)
            .is_some_and(|progress| progress.outcome.is_none());
        if is_new {
            self.settle(index, outcome);
        }
        is_new
    }

    /// The answer of the whole expression, as soon as it is decided; tasks may still be in flight then.
    pub fn answer(&self) -> Option<Outcome> {
        // The root is treated as the operand of a task after the last one.
        let accepts_text = true;
        match self.operand_state(&self.dag.root, self.dag.tasks.len(), accepts_text) {
            OperandState::Pending => None,
            OperandState::Value => self.operand_value(&self.dag.root),
            OperandState::Failed(failure) => Some(Outcome::Error(failure)),
        }
    }

    /// The outcome of one task, if it completed or an operand failed.
    pub fn outcome(&self, index: u16) -> Option<&Outcome> {
        self.progress.get(usize::from(index))?.outcome.as_ref()
    }

    /// The DAG it was made from.
    pub const fn dag(&self) -> &Dag {
        &self.dag
    }

    /// See [`Dag::task_count`].
    pub fn task_count(&self) -> usize {
        self.dag.task_count()
    }

    /// See [`Dag::critical_path`].
    pub fn critical_path(&self) -> usize {
        self.dag.critical_path()
    }

    /// Records an outcome and everything that follows from it, with a list instead of recursion.
    fn settle(&mut self, index: usize, outcome: Outcome) {
        let mut to_settle = vec![(index, outcome)];
        while let Some((index, outcome)) = to_settle.pop() {
            let Some(progress) = self.progress.get_mut(index) else {
                continue;
            };
            if progress.outcome.is_some() {
                continue;
            }
            progress.outcome = Some(outcome);
            self.release_operands(index);

            let start = self.dependent_offsets.get(index).copied().unwrap_or(0);
            let end = self.dependent_offsets.get(index + 1).copied().unwrap_or(0);
            for position in start..end {
                let Some(dependent) = self.dependents.get(position).map(|d| usize::from(*d)) else {
                    continue;
                };
                if let Some(failure) = self.queue_or_fail(dependent) {
                    to_settle.push((dependent, Outcome::Error(failure)));
                }
            }
        }
    }

    /// Lowers the demand of a task's operands, and of theirs where nothing else needs them.
    fn release_operands(&mut self, index: usize) {
        let mut to_release = vec![index];
        while let Some(index) = to_release.pop() {
            let Some(progress) = self.progress.get_mut(index) else {
                continue;
            };
            if progress.released {
                continue;
            }
            progress.released = true;

            let Some(task) = self.dag.tasks.get(index) else {
                continue;
            };
            for operand in task.operands() {
                let Operand::Task { index, .. } = operand else {
                    continue;
                };
                let index = usize::from(*index);
                let Some(operand_progress) = self.progress.get_mut(index) else {
                    continue;
                };
                operand_progress.demand = operand_progress.demand.saturating_sub(1);
                if operand_progress.demand == 0 {
                    to_release.push(index);
                }
            }
        }
    }

    /// Queues a task if its operands are known; otherwise returns the failure it inherits, if that is decided.
    fn queue_or_fail(&mut self, index: usize) -> Option<Failure> {
        let task = self.dag.tasks.get(index)?;
        let is_call = task.operation == Operation::Call;
        for operand in task.operands() {
            match self.operand_state(operand, index, is_call) {
                OperandState::Pending => return None,
                OperandState::Failed(failure) => return Some(failure),
                OperandState::Value => {}
            }
        }
        if is_call && !fits_input(&self.arguments(task)?) {
            return Some(Failure::TooLarge);
        }

        let progress = self.progress.get_mut(index)?;
        if progress.outcome.is_none() && !progress.queued {
            progress.queued = true;
            self.ready_queue.push(index as u16);
        }
        None
    }

    /// What is known of an operand of the task with the index `dependent`. Unless that task `accepts_text` unchanged, a
    /// function's text must parse as a number.
    fn operand_state(&self, operand: &Operand, dependent: usize, accepts_text: bool) -> OperandState {
        let Operand::Task { index, negated } = operand else {
            return OperandState::Value;
        };
        // A task may only depend on earlier ones, which rules out cycles.
        if usize::from(*index) >= dependent {
            return OperandState::Failed(Failure::Internal);
        }

        let failure = match self.outcome(*index) {
            None => return OperandState::Pending,
            Some(Outcome::Text(text)) if *negated || !accepts_text => decimal_to_canonical(text).err(),
            Some(outcome) => outcome.value().err(),
        };
        failure.map_or(OperandState::Value, OperandState::Failed)
    }

    /// The canonical text of an operand that is known to be a number.
    fn number_text(&self, operand: &Operand) -> Option<String> {
        let (index, negated) = match operand {
            Operand::Literal(text) => return Some(text.clone()),
            Operand::Task { index, negated } => (*index, *negated),
        };
        let number = match self.outcome(index)? {
            Outcome::Text(text) => decimal_to_canonical(text).ok()?,
            outcome => outcome.value().ok()?.to_owned(),
        };
        Some(if negated { negated_text(&number) } else { number })
    }

    /// A known operand that need not be a number: a function's text is passed on unchanged.
    fn operand_value(&self, operand: &Operand) -> Option<Outcome> {
        match operand {
            Operand::Task {
                index,
                negated: false,
            } => self.outcome(*index).cloned(),
            _ => self.number_text(operand).map(Outcome::Value),
        }
    }

    fn arguments(&self, task: &Task) -> Option<Vec<String>> {
        task.arguments
            .iter()
            .map(|argument| Some(self.operand_value(argument)?.value().ok()?.to_owned()))
            .collect()
    }
}

/// Negates a canonical text by changing its sign; 0 has no sign.
fn negated_text(text: &str) -> String {
    match text.strip_prefix('-') {
        Some(magnitude) => magnitude.to_owned(),
        None if text == "0" => text.to_owned(),
        None => format!("-{text}"),
    }
}

/// Returns the `dependent_offsets` and `dependents` of a [`Frontier`].
fn dependents_of(dag: &Dag) -> (Vec<usize>, Vec<u16>) {
    // Each edge is (dependency, dependent).
    let mut edges: Vec<(u16, u16)> = Vec::with_capacity(dag.tasks.len());
    for (dependent, task) in dag.tasks.iter().enumerate() {
        for operand in task.operands() {
            if let Operand::Task { index, .. } = operand
                && usize::from(*index) < dependent
            {
                edges.push((*index, dependent as u16));
            }
        }
    }
    edges.sort_unstable();

    // Count the dependents of each task, then add the counts up: counts 1, 1, 0 give offsets 0, 1, 2, 2.
    let mut dependent_offsets = vec![0; dag.tasks.len() + 1];
    for (dependency, _) in &edges {
        if let Some(count) = dependent_offsets.get_mut(usize::from(*dependency) + 1) {
            *count += 1;
        }
    }
    for index in 1..dependent_offsets.len() {
        dependent_offsets[index] += dependent_offsets[index - 1];
    }
    (
        dependent_offsets,
        edges.into_iter().map(|(_, dependent)| dependent).collect(),
    )
}
