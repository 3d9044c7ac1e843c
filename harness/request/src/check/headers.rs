//! Tells a response that fails a condition only for lack of a header from one that fails it anyway.

use super::evaluate::judge;
use super::{BoundCheck, CheckOutcome, Node};
use crate::response::ResponseView;
use crate::scope::{Bound, Values};

impl BoundCheck {
    /// The names of the headers that it reads.
    pub fn headers(&self) -> Vec<String> {
        let mut names = Vec::new();
        self.root.any(&mut |node| {
            if let Node::Header(name) = node {
                names.push(name.clone());
            }
            false
        });
        names
    }

    /// Whether `view` would fail the condition whatever values the headers `unknown` had.
    pub fn fails_regardless(&self, unknown: &[String], view: &ResponseView<'_>, values: &Values<'_>) -> bool {
        fails(&self.root, unknown, view, values)
    }
}

fn fails(node: &Node<Bound>, unknown: &[String], view: &ResponseView<'_>, values: &Values<'_>) -> bool {
    let side = |side| fails(side, unknown, view, values);
    match node {
        Node::And(left, right) => side(left) || side(right),
        Node::Or(left, right) => side(left) && side(right),
        _ if node.any(&mut |node| matches!(node, Node::Header(name) if unknown.contains(name))) => false,
        _ => matches!(
            judge(node, view, values),
            CheckOutcome::Gone(_) | CheckOutcome::Failed(_)
        ),
    }
}
