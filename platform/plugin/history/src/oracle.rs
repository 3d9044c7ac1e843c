//! The correct answers of one trial.

use std::collections::{BTreeMap, VecDeque};

use serde::{Deserialize, Serialize};
use tally_expression::{Dag, Frontier};
use tally_model::{Failure, Job, Outcome, RequestId, TaskId};

use crate::reference::{self, Reference, ReferenceTask};
use crate::secret::{has_secret, outcome_has_secret};

/// Gives the correct answer to an expression: from the reference evaluator or, if it calls functions, from a stored
/// table.
///
/// The table is computed before the load, with the platform's own parser and WebAssembly engine, and stored with the
/// trial. A later check therefore needs no module. It finds results that the platform mixed up or corrupted, but not
/// bugs of the engine.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Oracle {
    expressions: BTreeMap<String, Reference>,
}

impl Oracle {
    /// Computes an expression with calls, by giving `run` every task that the platform may run for it.
    ///
    /// # Errors
    /// The first error of `run`.
    pub fn learn<E>(
        &mut self,
        text: &str,
        dag: Dag,
        mut run: impl FnMut(&Job) -> Result<Outcome, E>,
    ) -> Result<(), E> {
        // A task whose operand failed never runs, and keeps these placeholders.
        let placeholder = || Outcome::Error(Failure::Internal);
        let never_run = dag.tasks.iter().map(|task| ReferenceTask {
            operation: task.operation,
            left: placeholder(),
            right: placeholder(),
            outcome: placeholder(),
        });
        let mut tasks: Vec<_> = never_run.collect();

        let mut frontier = Frontier::exhaustive(dag);
        let mut ready = VecDeque::from(frontier.ready());
        while let Some(next) = ready.pop_front() {
            let job = Job {
                task: TaskId {
                    request: RequestId(0),
                    index: next.index,
                },
                operation: next.operation,
                expression: None,
                left: next.left,
                right: next.right,
            };
            let task = &mut tasks[usize::from(next.index)];
            task.outcome = run(&job)?;
            task.left = Outcome::Value(job.left);
            task.right = Outcome::Value(job.right);

            frontier.complete(next.index, task.outcome.clone());
            ready.extend(frontier.ready());
        }

        let outcome = frontier.answer().unwrap_or_else(placeholder);
        self.expressions
            .insert(text.to_owned(), Reference { outcome, tasks });
        Ok(())
    }

    /// Whether any expression calls a function.
    pub fn has_calls(&self) -> bool {
        !self.expressions.is_empty()
    }

    /// Whether this expression calls a function and has not been computed.
    pub(crate) fn lacks_answer_to(&self, text: &str) -> bool {
        !self.expressions.contains_key(text)
            && tally_expression::parse_with_calls(text).is_ok_and(|parsed| parsed.calls().next().is_some())
    }

    /// Whether masking would change this expression, or its entry in the table.
    pub(crate) fn involves_secret(&self, text: &str) -> bool {
        let has_secret_outcome = |known: &Reference| {
            let of_tasks = known
                .tasks
                .iter()
                .flat_map(|task| [&task.left, &task.right, &task.outcome]);
            of_tasks.chain([&known.outcome]).any(outcome_has_secret)
        };
        has_secret(text) || self.expressions.get(text).is_some_and(has_secret_outcome)
    }

    /// The table as it is stored. The requests of the other expressions [state their correct answer](crate::AnswerMasker).
    pub(crate) fn without_secrets(&self) -> Self {
        let mut stored = self.clone();
        stored.expressions.retain(|text, _| !self.involves_secret(text));
        stored
    }

    /// The correct answer.
    pub fn evaluate(&self, text: &str) -> Outcome {
        match self.expressions.get(text) {
            Some(known) => known.outcome.clone(),
            None => reference::evaluate(text),
        }
    }

    /// The correct answer, and every task on the way.
    pub fn trace(&self, text: &str) -> Reference {
        self.expressions
            .get(text)
            .cloned()
            .unwrap_or_else(|| reference::trace(text))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The platform may finish the right side before the left one fails, and the audit must know those tasks.
    #[test]
    fn tasks_that_a_failure_makes_needless_are_known() {
        let text = "fail() + (f(f()) + f(fail(), f(f())))";
        let dag = tally_expression::parse_with_calls(text).unwrap().dag();
        let (mut oracle, mut calls) = (Oracle::default(), 0);

        let learned = oracle.learn(text, dag, |job| {
            calls += 1;
            Ok::<_, ()>(match job.left.as_str() {
                "fail" => Outcome::FailedCall(Failure::Exit, String::new()),
                _ => Outcome::Text("no number".to_owned()),
            })
        });

        assert_eq!((learned, calls), (Ok(()), 6));
        assert_eq!(oracle.evaluate(text), Outcome::Error(Failure::Exit));
    }
}
