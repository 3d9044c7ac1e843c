//! Tree to text: the fewest parentheses and no spaces, using an explicit stack.

use std::fmt::{Display, Formatter, Result, Write};

use tally_model::Operation;

use crate::decimal;
use crate::expression::{Expression, NodeKind};

/// How tightly the outermost construct of a subtree binds, loosest first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Binding {
    Sum,
    Product,
    Negation,
    /// A number, string or call, which never needs parentheses.
    Atom,
}

const fn binding(kind: &NodeKind) -> Binding {
    match kind {
        NodeKind::Literal(_) | NodeKind::Text(_) | NodeKind::Call { .. } => Binding::Atom,
        NodeKind::Negate { .. } => Binding::Negation,
        NodeKind::Binary {
            operation: Operation::Add | Operation::Sub,
            ..
        } => Binding::Sum,
        NodeKind::Binary { .. } => Binding::Product,
    }
}

/// What is still to be written, last first.
enum Step {
    Symbol(char),
    /// The subtree at this node index, in parentheses if it binds looser than the given binding.
    Subtree(u32, Binding),
}

/// One subtree of an expression, printed like the whole.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Subtree<'e> {
    pub(crate) expression: &'e Expression,
    pub(crate) root: u32,
}

impl Display for Subtree<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        let mut steps = vec![Step::Subtree(self.root, Binding::Sum)];
        while let Some(step) = steps.pop() {
            let (index, min_binding) = match step {
                Step::Symbol(symbol) => {
                    f.write_char(symbol)?;
                    continue;
                }
                Step::Subtree(index, min_binding) => (index, min_binding),
            };
            let Some(node) = self.expression.nodes().get(index as usize) else {
                continue;
            };
            let node_binding = binding(&node.kind);
            if node_binding < min_binding {
                f.write_char('(')?;
                steps.push(Step::Symbol(')'));
            }

            match &node.kind {
                NodeKind::Literal(value) => decimal::write(value, f)?,
                NodeKind::Text(text) => f.write_str(&crate::call::quote(text))?,
                NodeKind::Call { name, arguments } => {
                    write!(f, "{name}(")?;
                    steps.push(Step::Symbol(')'));
                    for (position, argument) in arguments.iter().enumerate().rev() {
                        steps.push(Step::Subtree(*argument, Binding::Sum));
                        if position > 0 {
                            steps.push(Step::Symbol(','));
                        }
                    }
                }
                NodeKind::Negate { operand } => {
                    f.write_char('-')?;
                    steps.push(Step::Subtree(*operand, Binding::Negation));
                }
                NodeKind::Binary {
                    operation,
                    left,
                    right,
                } => {
                    // Left associative: an equal operation on the right needs its parentheses.
                    let right_binding = if node_binding == Binding::Sum {
                        Binding::Product
                    } else {
                        Binding::Negation
                    };
                    steps.push(Step::Subtree(*right, right_binding));
                    steps.push(Step::Symbol(operation.symbol()));
                    steps.push(Step::Subtree(*left, node_binding));
                }
            }
        }
        Ok(())
    }
}

impl Display for Expression {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        let root = (self.nodes().len() as u32).saturating_sub(1);
        Subtree {
            expression: self,
            root,
        }
        .fmt(f)
    }
}
