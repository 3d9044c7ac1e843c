//! The shapes of generated expressions: one operation, a tree, a chain, or a given list.

use serde::{Deserialize, Serialize};
use tally_model::{Operation, Outcome};

use super::operands::{Decimals, OperationWeights, ValueRange};

/// The most operands of one generated expression; half of the platform's limit of 8,192 nodes.
pub(crate) const MAX_OPERANDS: u64 = 4_096;
/// The deepest generated tree, in operations.
pub(crate) const MAX_DEPTH: u32 = 64;
/// The most operands in one pair of parentheses.
pub(crate) const MAX_FANOUT: u32 = 16;
/// The longest generated chain, in operations; below the platform's limit of 256 parentheses.
pub(crate) const MAX_CHAIN: u32 = 200;

/// Which numbers and operations an expression is made of.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Terms {
    /// How often each operation is drawn.
    pub operations: OperationWeights,
    /// The numbers.
    pub values: ValueRange,
    /// Digits after the point.
    #[serde(default)]
    pub decimals: Decimals,
}

impl Default for Terms {
    fn default() -> Self {
        Self {
            operations: OperationWeights::uniform(&Operation::ALL),
            values: ValueRange { min: 1, max: 99 },
            decimals: Decimals(0),
        }
    }
}

/// One expression of a list.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct FixedExpression {
    /// The text that is sent.
    pub text: String,
    /// What the answer must be; without it the checker computes it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub answer: Option<Outcome>,
}

/// One shape of a mix.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct MixedPart {
    /// Its weight relative to the other parts.
    pub weight: u32,
    /// The shape that is drawn.
    pub shape: Shape,
}

/// The shape of the expressions of a load. Generated ones never divide by zero: a 0 that would be a divisor is replaced by
/// another digit, and a division by a parenthesis that is 0 becomes a sum.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "lowercase")]
pub(crate) enum Shape {
    /// One operation on two numbers: `(3+5)`.
    Flat {
        /// The numbers and operations to draw from.
        #[serde(flatten)]
        terms: Terms,
    },
    /// Nested parentheses: operations on one level can be computed in parallel, levels wait for each other.
    Tree {
        /// Levels of parentheses; the longest path in operations when `fanout` is 2.
        depth: u32,
        /// Operands of each parenthesis.
        fanout: u32,
        /// How likely an operand is a parenthesis and not a number, in millionths. One operand per parenthesis
        /// always is, so that the depth is always reached.
        dependent: u32,
        /// The numbers and operations to draw from.
        #[serde(flatten)]
        terms: Terms,
    },
    /// Every operation needs the one before: `(((1+2)*3)-4)`. Nothing can be computed in parallel.
    Chained {
        /// The number of operations.
        length: u32,
        /// The numbers and operations to draw from.
        #[serde(flatten)]
        terms: Terms,
    },
    /// Several shapes, each as often as its weight says.
    Mixed {
        /// At least one, none of them mixed itself.
        parts: Vec<MixedPart>,
    },
    /// A list of given expressions, drawn uniformly.
    Fixed {
        /// At least one.
        list: Vec<FixedExpression>,
    },
}

impl Shape {
    /// Whether an expression of this shape may have this operator; true for a list.
    pub(crate) fn may_use_operator(&self, operator: Operation) -> bool {
        match self {
            // A division by a parenthesis that is 0 becomes a sum.
            Self::Tree { terms, .. }
                if operator == Operation::Add && terms.operations.weight_of(Operation::Div) > 0 =>
            {
                true
            }
            Self::Flat { terms } | Self::Tree { terms, .. } | Self::Chained { terms, .. } => {
                terms.operations.weight_of(operator) > 0
            }
            Self::Mixed { parts } => parts.iter().any(|part| part.shape.may_use_operator(operator)),
            Self::Fixed { .. } => true,
        }
    }

    /// The most operands one expression of this shape can have; 0 for a list.
    pub(crate) fn max_operands(&self) -> u64 {
        match self {
            Self::Flat { .. } => 2,
            Self::Tree { depth, fanout, .. } => u64::from(*fanout).saturating_pow(*depth),
            Self::Chained { length, .. } => u64::from(*length) + 1,
            Self::Mixed { parts } => parts
                .iter()
                .map(|part| part.shape.max_operands())
                .max()
                .unwrap_or(0),
            Self::Fixed { .. } => 0,
        }
    }
}
