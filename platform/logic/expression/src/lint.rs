//! Warns of what is valid but almost certainly a mistake: divisors that are always 0.

use tally_model::{Diagnostic, Failure, Operation};

use crate::code;
use crate::expression::{Expression, NodeKind};
use crate::limits::MAX_DIAGNOSTICS;
use crate::print::Subtree;
use crate::rational::Rational;

/// Longest subexpression repeated in a label, in bytes.
const MAX_EXCERPT_BYTES: usize = 60;

/// Divisors that are always 0 (`F0412`), in the order of the text's operations, at most [`MAX_DIAGNOSTICS`].
///
/// Such an expression parses and evaluates to `div_by_zero`; whether a lint is a warning or an error is for the caller
/// to say. A divisor that itself fails is not repeated.
///
/// ```
/// use tally_expression::{lint, parse};
/// let found = lint(&parse("1/(2-2)").map_err(|e| e.to_string())?);
/// assert_eq!(found[0].message, "this divisor is always 0");
/// assert_eq!(found[0].label.as_deref(), Some("2-2 = 0"));
/// # Ok::<(), String>(())
/// ```
pub fn lint(expression: &Expression) -> Vec<Diagnostic> {
    let is_division = |kind: &NodeKind| {
        matches!(
            kind,
            NodeKind::Binary {
                operation: Operation::Div,
                ..
            }
        )
    };
    if !expression.nodes().iter().any(|node| is_division(&node.kind)) {
        return Vec::new();
    }

    let values = expression.node_values();
    let is_zero = |index: u32| {
        values
            .get(index as usize)
            .is_some_and(|value| value.as_ref().is_ok_and(Rational::is_zero))
    };
    let zero_divisors = expression.nodes().iter().filter_map(|node| match &node.kind {
        NodeKind::Binary { right, .. } if is_division(&node.kind) && is_zero(*right) => Some(*right),
        _ => None,
    });
    zero_divisors
        .take(MAX_DIAGNOSTICS)
        .filter_map(|divisor| describe(expression, divisor, values.last()?))
        .collect()
}

/// The warning about the node `divisor`. `answer` is the value of the whole expression, which is its last node.
fn describe(expression: &Expression, divisor: u32, answer: &Result<Rational, Failure>) -> Option<Diagnostic> {
    let node = expression.nodes().get(divisor as usize)?;
    let text = Subtree {
        expression,
        root: divisor,
    }
    .to_string();
    let label = if matches!(node.kind, NodeKind::Literal(_)) || text.len() > MAX_EXCERPT_BYTES {
        "this is 0".to_owned()
    } else {
        format!("{text} = 0")
    };
    // A failure further left, such as an overflow, wins over this division. Calls evaluate to `internal` here, which
    // says nothing about the real answer.
    let failure = match answer {
        Err(failure) if failure.is_deterministic() => *failure,
        _ => Failure::DivByZero,
    };
    let help = format!("the platform answers `error:{failure}`; write that as the answer if it is intended");
    let diagnostic = Diagnostic::new(code::ZERO_DIVISOR, "this divisor is always 0");
    Some(diagnostic.at(node.span).label(label).help(help))
}
