//! The dependencies among the tasks of an expression, numbered as the platform numbers them.

use tally_expression::{Operand, Task};

/// The tasks whose results a task needs.
pub(crate) type Operands = Vec<u16>;

/// Empty if the text is not an expression.
fn tasks(expression: &str) -> Vec<Task> {
    tally_expression::parse_with_calls(expression).map_or_else(|_| Vec::new(), |parsed| parsed.dag().tasks)
}

/// The operands of every task of `expression`, by number.
pub(crate) fn operands(expression: &str) -> Vec<Operands> {
    let index = |operand: &Operand| match *operand {
        Operand::Task { index, .. } => Some(index),
        Operand::Literal(_) => None,
    };
    let tasks = tasks(expression).into_iter();
    tasks
        .map(|task| task.operands().filter_map(index).collect())
        .collect()
}

/// The number of operations on the critical path of `expression`; 0 if the text is not an expression.
pub fn longest_chain(expression: &str) -> usize {
    tally_expression::parse_with_calls(expression).map_or(0, |parsed| parsed.dag().critical_path())
}

/// How many operations of each kind `expression` has, in the order of the layers.
pub(crate) fn operations(expression: &str) -> [u64; 4] {
    let mut counts = [0; 4];
    for task in tasks(expression) {
        if let Some(count) = counts.get_mut(task.operation.index()) {
            *count += 1;
        }
    }
    counts
}

#[cfg(test)]
mod tests {
    use super::{operands, operations};

    /// Signs are not operations, and every operation is counted once.
    #[test]
    fn operations_are_counted_by_kind() {
        for (text, expected) in [
            ("-7", [0, 0, 0, 0]),
            ("1 - -2 -(3)", [0, 2, 0, 0]),
            ("-(1+2)*-3.5/(4-(5+6))", [2, 1, 1, 1]),
        ] {
            assert_eq!(operations(text), expected, "{text}");
            assert_eq!(expected.iter().sum::<u64>(), operands(text).len() as u64);
        }
    }

    /// Precedence, association, parentheses and signs decide which task waits for which.
    #[test]
    fn tasks_depend_on_their_operands() {
        for (text, expected) in [
            ("7", vec![]),
            ("-7", vec![]),
            ("f(g(), 1, 2+3)", vec![vec![], vec![], vec![0, 1]]),
            ("1+2", vec![vec![]]),
            ("1+2*3", vec![vec![], vec![0]]),
            ("1-2-3", vec![vec![], vec![0]]),
            ("(3+5)*(4/2)", vec![vec![], vec![], vec![0, 1]]),
            ("-(1+2)*-3", vec![vec![], vec![0]]),
            ("2 * (1.5 - -4)", vec![vec![], vec![0]]),
        ] {
            assert_eq!(operands(text), expected, "{text}");
        }
    }
}
