//! How long the tasks of a request waited and worked.
//!
//! In `(1+2)*(3+4)` the additions can run in parallel and the multiplication needs both, so each addition forms a chain
//! with it.

use super::dependencies::operands;
use super::skim::{Head, TaskTimes};

/// Three times of a request in nanoseconds, by the platform's clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Waits {
    /// When it was due.
    pub(crate) intended: u64,
    /// How long tasks waited for a worker, summed along the chain that the last answer came from.
    pub(crate) queue_wait: u64,
    /// From its first ready task to its last certified answer.
    pub(crate) dag_wait: u64,
    /// The longest chain of service times (dispatch to certified answer): no scheduler could be faster.
    pub(crate) critical_path: u64,
}

impl Waits {
    /// The times of a request; none if a task is missing, which happens after an arithmetic error.
    pub(crate) fn of(head: &Head<'_>, tasks: &[TaskTimes]) -> Option<Self> {
        let intended = head.intended?;
        // With `dispatch = whole`, the entire expression is a single task.
        if let [only_task] = tasks
            && only_task.is_whole_expression
        {
            return Some(Self {
                intended,
                queue_wait: only_task.queue_wait(),
                dag_wait: only_task.done.saturating_sub(only_task.ready),
                critical_path: only_task.service_time(),
            });
        }

        let dependencies = operands(&head.expression);
        if dependencies.is_empty() || dependencies.len() != tasks.len() {
            return None;
        }

        let mut sorted_copy = Vec::new();
        let tasks = if is_numbered_in_order(tasks) {
            tasks
        } else {
            sorted_copy.extend_from_slice(tasks);
            sorted_copy.sort_unstable_by_key(|task| task.index);
            // If sorting did not help, a task is missing or duplicated.
            if !is_numbered_in_order(&sorted_copy) {
                return None;
            }
            &sorted_copy
        };

        // For each task, the longest sum of service times along a chain that ends with the task.
        let mut chain_times: Vec<u64> = Vec::with_capacity(tasks.len());
        for (task, operands) in tasks.iter().zip(&dependencies) {
            let operand_chains = operands
                .iter()
                .filter_map(|operand| chain_times.get(usize::from(*operand)));
            let longest_chain = operand_chains.max().copied().unwrap_or(0);
            chain_times.push(longest_chain.saturating_add(task.service_time()));
        }

        let first_ready = tasks.iter().map(|task| task.ready).min()?;
        let last_done = tasks.iter().map(|task| task.done).max()?;
        Some(Self {
            intended,
            queue_wait: total_queue_wait(tasks, &dependencies)?,
            dag_wait: last_done.saturating_sub(first_ready),
            critical_path: chain_times.last().copied()?,
        })
    }
}

/// Whether the tasks have the indices 0, 1, 2 and so on.
fn is_numbered_in_order(tasks: &[TaskTimes]) -> bool {
    tasks
        .iter()
        .enumerate()
        .all(|(position, task)| usize::from(task.index) == position)
}

/// Follows the chain back from the last task, always to the operand that was ready later.
fn total_queue_wait(tasks: &[TaskTimes], dependencies: &[super::dependencies::Operands]) -> Option<u64> {
    let mut task_index = tasks.len() - 1;
    let mut sum = 0_u64;
    loop {
        sum = sum.saturating_add(tasks.get(task_index)?.queue_wait());
        let operand_indices = dependencies
            .get(task_index)?
            .iter()
            .map(|operand| usize::from(*operand));
        // Operands have smaller numbers than their task, so this ends.
        match operand_indices.max_by_key(|operand| tasks.get(*operand).map(|task| task.done)) {
            Some(latest_operand) if latest_operand < task_index => task_index = latest_operand,
            _ => return Some(sum),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::borrow::Cow;

    use tally_model::Layer;

    use super::*;

    fn waits(expression: &str, times: &[[u64; 4]]) -> Option<[u64; 3]> {
        waits_of(expression, times, false)
    }

    fn waits_of(expression: &str, times: &[[u64; 4]], whole: bool) -> Option<[u64; 3]> {
        let tasks: Vec<TaskTimes> = times
            .iter()
            .map(|[index, ready, dispatched, done]| TaskTimes {
                index: *index as u16,
                layer: Layer::Add,
                is_whole_expression: whole,
                ready: *ready,
                dispatched: *dispatched,
                done: *done,
            })
            .collect();
        let head = Head {
            intended: Some(1),
            expression: Cow::Borrowed(expression),
        };
        let waits = Waits::of(&head, &tasks)?;
        Some([waits.queue_wait, waits.dag_wait, waits.critical_path])
    }

    /// Waiting counts along the chain that decided the end; the critical path is the longest chain of service times, which may
    /// be another one; the whole is from the first ready task to the last answer. The order of the tasks does not matter.
    #[test]
    fn times_are_summed_along_dependency_chains() {
        let (left, right, root) = ([0, 10, 15, 35], [1, 10, 40, 50], [2, 50, 53, 60]);
        let expected = Some([33, 50, 27]);
        assert_eq!(waits("(1+2)*(3+4)", &[left, right, root]), expected);
        assert_eq!(waits("(1+2)*(3+4)", &[right, left, root]), expected);
        assert_eq!(waits("1+2", &[[0, 10, 15, 35]]), Some([5, 25, 20]));
    }

    /// A whole expression is a chain of one, however many operations it has.
    #[test]
    fn a_whole_expression_is_a_chain_of_one() {
        let expected = Some([5, 25, 20]);
        assert_eq!(waits_of("(1+2)*(3+4)", &[[0, 10, 15, 35]], true), expected);
    }

    /// A request whose tasks are not all there, or of which one is there twice, has no such times.
    #[test]
    fn missing_tasks_give_no_times() {
        assert_eq!(waits("(1+2)*(3+4)", &[[0, 10, 15, 35], [1, 10, 40, 50]]), None);
        assert_eq!(waits("(1+2)*3", &[[0, 10, 15, 35], [0, 10, 15, 35]]), None);
        assert_eq!(waits("7", &[]), None);
    }
}
