//! Evaluates each part of a condition on its own, to tell apart responses that fail it in different ways.

use super::evaluate::judge;
use super::{BoundCheck, CheckOutcome, Node};
use crate::response::ResponseView;
use crate::scope::{Bound, Values};

/// The result, for one response, of one of the parts that `&&` joins.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Clause {
    /// Whether it is true.
    pub holds: bool,
    /// The value of each header, field and body that it reads; empty for one that is missing.
    pub operands: Vec<String>,
}

impl BoundCheck {
    /// Its clauses, from left to right.
    pub fn clauses(&self, view: &ResponseView<'_>, values: &Values<'_>) -> Vec<Clause> {
        clauses(&self.root, view, values)
    }

    /// The value of each header, field and body that it reads, in a fixed order.
    pub fn operands(&self, view: &ResponseView<'_>) -> Vec<String> {
        operands(&self.root, view)
    }
}

fn clauses(node: &Node<Bound>, view: &ResponseView<'_>, values: &Values<'_>) -> Vec<Clause> {
    if let Node::And(left, right) = node {
        return [clauses(left, view, values), clauses(right, view, values)].concat();
    }
    vec![Clause {
        holds: matches!(judge(node, view, values), CheckOutcome::Passed),
        operands: operands(node, view),
    }]
}

fn operands(root: &Node<Bound>, view: &ResponseView<'_>) -> Vec<String> {
    let mut operands = Vec::new();
    root.for_each(&mut |node| {
        match node {
            Node::Body | Node::Size | Node::Regex(_) => operands.push(view.text().into_owned()),
            Node::Header(name) => operands.push(view.header(name).unwrap_or_default().to_owned()),
            Node::Json(path) | Node::Count(path) => {
                let find = |view| path.find(view).ok().filter(|found| !found.is_empty());
                // A database reply may hold its JSON inside a string.
                let found = find(view)
                    .or_else(|| find(view.with_embedded_json_parsed()?))
                    .unwrap_or_default();
                operands.push(found.iter().map(|json| json.text()).collect::<Vec<_>>().join(","));
            }
            _ => {}
        }
    });
    operands
}
