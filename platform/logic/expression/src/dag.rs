//! Splits an expression into tasks, in dependency order. For example, `(3+5)*(4/2)` becomes task 0 (`3+5`), task 1
//! (`4/2`), and task 2, which multiplies their results.

use tally_model::function::Versions;
use tally_model::{Operation, Span};

use crate::expression::{Expression, NodeKind};
use crate::rational::Rational;

/// One operand of a task.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Operand {
    /// A known value: canonical rational text, unary minuses folded in. An argument may be any text.
    Literal(String),
    /// The result of an earlier task.
    Task {
        /// Which task.
        index: u16,
        /// Whether its result is negated first. A failure stays what it is.
        negated: bool,
    },
}

/// One operation on two operands, or a call. The left operand of a call is its function, and the right one is empty.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Task {
    /// Its position in [`Dag::tasks`].
    pub index: u16,
    /// The operation to apply.
    pub operation: Operation,
    /// Left operand; refers to lower indices only.
    pub left: Operand,
    /// Right operand; refers to lower indices only.
    pub right: Operand,
    /// The arguments of a call; they refer to lower indices only.
    pub arguments: Vec<Operand>,
    /// Length of the longest chain of tasks that ends here, itself included: 1 when both operands are literals.
    pub level: u16,
    /// The text it came from, its parentheses included.
    pub span: Span,
}

impl Task {
    /// Everything that it waits for, from left to right.
    pub fn operands(&self) -> impl Iterator<Item = &Operand> {
        [&self.left, &self.right].into_iter().chain(&self.arguments)
    }
}

/// The tasks of an expression and the operand that is its answer.
///
/// Every operation of the text is one task; equal subexpressions are not merged, so that the number of tasks is the
/// number of operators a user typed. Unary minus is not a task.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Dag {
    /// In dependency order.
    pub tasks: Vec<Task>,
    /// The answer; a literal when the expression has no operation.
    pub root: Operand,
}

impl Dag {
    /// Binds each call to the version of its function.
    pub fn with_versions(mut self, versions: &Versions) -> Self {
        for task in &mut self.tasks {
            // Only calls match: a function's name starts with a letter, so no number is in `versions`.
            if let Operand::Literal(name) = &mut task.left
                && let Some(version) = versions.get(name)
            {
                *name = format!("{name}@{version}");
            }
        }
        self
    }

    /// Number of tasks: the time on one worker, in operations.
    pub fn task_count(&self) -> usize {
        self.tasks.len()
    }

    /// Replaces all tasks by one, of the operation that the answer comes from, for a worker that is given the whole
    /// expression ([`tally_model::Dispatch::Whole`]). It has no operands, and its outcome is the answer. An expression
    /// without operations stays the literal that it is.
    pub fn into_single_task(self) -> Self {
        let Some(last) = self.tasks.last() else {
            return self;
        };

        let empty_operand = || Operand::Literal(String::new());
        let whole = Task {
            index: 0,
            operation: last.operation,
            left: empty_operand(),
            right: empty_operand(),
            arguments: Vec::new(),
            level: 1,
            span: last.span,
        };
        Self {
            tasks: vec![whole],
            root: Operand::Task {
                index: 0,
                negated: false,
            },
        }
    }

    /// Length of the longest chain of dependent tasks: the time on unlimited workers, in operations. 0 without tasks.
    pub fn critical_path(&self) -> usize {
        self.tasks
            .iter()
            .map(|task| usize::from(task.level))
            .max()
            .unwrap_or(0)
    }
}

/// An operand during the walk; a number is not text yet, because a unary minus may still negate it.
enum StackOperand {
    Literal(Rational),
    Text(String),
    Task { index: u16, negated: bool, level: u16 },
}

impl StackOperand {
    /// The operand, and the level of the task that computes it: 0 for a literal.
    fn into_operand(self) -> (Operand, u16) {
        match self {
            Self::Literal(value) => (Operand::Literal(value.to_string()), 0),
            Self::Text(text) => (Operand::Literal(text), 0),
            Self::Task {
                index,
                negated,
                level,
            } => (Operand::Task { index, negated }, level),
        }
    }
}

impl Expression {
    /// Its tasks. The arena is in postorder, so one pass with a stack of operands builds them in dependency order.
    pub fn dag(&self) -> Dag {
        let mut tasks: Vec<Task> = Vec::new();
        let mut stack: Vec<StackOperand> = Vec::new();
        for node in self.nodes() {
            let operand = match &node.kind {
                NodeKind::Literal(value) => StackOperand::Literal(value.clone()),
                NodeKind::Negate { .. } => match pop(&mut stack) {
                    StackOperand::Literal(value) => StackOperand::Literal(value.negated()),
                    // Unreachable in practice: the parser refuses a minus before a string.
                    text @ StackOperand::Text(_) => text,
                    StackOperand::Task {
                        index,
                        negated,
                        level,
                    } => StackOperand::Task {
                        index,
                        negated: !negated,
                        level,
                    },
                },
                NodeKind::Text(text) => StackOperand::Text(text.clone()),
                NodeKind::Call { name, arguments } => {
                    let arguments = stack.split_off(stack.len() - arguments.len());
                    let operands = [name.to_string(), String::new()].map(StackOperand::Text);
                    push_task(&mut tasks, Operation::Call, operands, arguments, node.span)
                }
                NodeKind::Binary { operation, .. } => {
                    let right = pop(&mut stack);
                    let left = pop(&mut stack);
                    push_task(&mut tasks, *operation, [left, right], Vec::new(), node.span)
                }
            };
            stack.push(operand);
        }

        let (root, _) = pop(&mut stack).into_operand();
        Dag { tasks, root }
    }
}

/// Appends a task, and returns its result as an operand.
fn push_task(
    tasks: &mut Vec<Task>,
    operation: Operation,
    operands: [StackOperand; 2],
    arguments: Vec<StackOperand>,
    span: Span,
) -> StackOperand {
    let [(left, left_level), (right, right_level)] = operands.map(StackOperand::into_operand);
    let (arguments, levels): (Vec<_>, Vec<_>) = arguments.into_iter().map(StackOperand::into_operand).unzip();
    let level = levels.into_iter().fold(left_level.max(right_level), u16::max) + 1;

    // At most MAX_NODES tasks, which fits (see `limits`).
    let index = tasks.len() as u16;
    tasks.push(Task {
        index,
        operation,
        left,
        right,
        arguments,
        level,
        span,
    });
    StackOperand::Task {
        index,
        negated: false,
        level,
    }
}

fn pop(stack: &mut Vec<StackOperand>) -> StackOperand {
    debug_assert!(!stack.is_empty(), "an arena in postorder");
    stack.pop().unwrap_or(StackOperand::Literal(Rational::integer(0)))
}
