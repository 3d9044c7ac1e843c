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
    pub fn pinned(mut self, versions: &Versions) -> Self {
        for task in &mut self.tasks {
            if let Operand::Literal(name) = &mut task.left
                && let Some(version) = versions.get(name)
            {
                *name = format!("{name}@{version}");
            }
        }
        self
    }

    /// Number of tasks: the time on one worker, in operations.
    pub fn work(&self) -> usize {
        self.tasks.len()
    }

    /// Replaces all tasks by one, of the operation that the answer comes from, for a worker that is given the whole
    /// expression ([`tally_model::Dispatch::Whole`]). It has no operands, and its outcome is the answer. An expression
    /// without operations stays the literal that it is.
    pub fn undivided(self) -> Self {
        let Some(last) = self.tasks.last() else {
            return self;
        };

        let nothing = || Operand::Literal(String::new());
        let whole = Task {
            index: 0,
            operation: last.operation,
            left: nothing(),
            right: nothing(),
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

/// An operand during the walk; its text is written when its parent is known.
enum Part {
    Literal(Rational),
    Text(String),
    Task { index: u16, negated: bool, level: u16 },
}

impl Part {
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
        let mut stack: Vec<Part> = Vec::new();
        for node in self.nodes() {
            let part = match &node.kind {
                NodeKind::Literal(value) => Part::Literal(value.clone()),
                NodeKind::Negate { .. } => match pop(&mut stack) {
                    Part::Literal(value) => Part::Literal(value.negated()),
                    text @ Part::Text(_) => text,
                    Part::Task {
                        index,
                        negated,
                        level,
                    } => Part::Task {
                        index,
                        negated: !negated,
                        level,
                    },
                },
                NodeKind::Text(text) => Part::Text(text.clone()),
                NodeKind::Call { name, arguments } => {
                    let arguments = stack.split_off(stack.len() - arguments.len());
                    let operands = [name.to_string(), String::new()].map(Part::Text);
                    push_task(&mut tasks, Operation::Call, operands, arguments, node.span)
                }
                NodeKind::Binary { operation, .. } => {
                    let right = pop(&mut stack);
                    let left = pop(&mut stack);
                    push_task(&mut tasks, *operation, [left, right], Vec::new(), node.span)
                }
            };
            stack.push(part);
        }

        let (root, _) = pop(&mut stack).into_operand();
        Dag { tasks, root }
    }
}

/// Appends a task, and returns its result as an operand.
fn push_task(
    tasks: &mut Vec<Task>,
    operation: Operation,
    operands: [Part; 2],
    arguments: Vec<Part>,
    span: Span,
) -> Part {
    let [(left, left_level), (right, right_level)] = operands.map(Part::into_operand);
    let (arguments, levels): (Vec<_>, Vec<_>) = arguments.into_iter().map(Part::into_operand).unzip();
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
    Part::Task {
        index,
        negated: false,
        level,
    }
}

fn pop(stack: &mut Vec<Part>) -> Part {
    debug_assert!(!stack.is_empty(), "an arena in postorder");
    stack.pop().unwrap_or(Part::Literal(Rational::integer(0)))
}
