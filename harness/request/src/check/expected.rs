//! Which statuses a condition names as expected. Only such a status can make an error response count as a success.
//! A condition can also name a status to exclude it, as `status != 409` does.

use std::time::Duration;

use super::evaluate::{is_known_before_response, judge};
use super::{CheckOutcome, Node, Operator};
use crate::response::{Headers, ResponseView};
use crate::scope::{Bound, Values};
use crate::{Code, Meaning, Status};

/// What a condition says about one status, from the least to the most favourable.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Stance {
    /// The condition cannot hold with this status: `status == 200` for 404.
    Excludes,
    /// The condition may hold, but does not ask for this status: `status != 500` for 404.
    Allows,
    /// The condition asks for this status: `status == 404` for 404.
    Names,
}

/// Whether the condition `root` asks for `status`. Without `values`, a comparison with a per-request value asks for none.
pub(super) fn expects(root: &Node<Bound>, status: Status, values: Option<&Values<'_>>) -> bool {
    stance(root, false, status, values) == Stance::Names
}

/// Whether the condition `root` is false for every response with `status`.
pub(super) fn rules_out(root: &Node<Bound>, status: Status) -> bool {
    stance(root, false, status, None) == Stance::Excludes
}

/// Whether a part of `node` says that the status differs from `status`. `negated` is set below an odd number of `!`.
pub(super) fn names_as_excluded(node: &Node<Bound>, negated: bool, status: Status) -> bool {
    match node {
        Node::Not(inner) => names_as_excluded(inner, !negated, status),
        Node::And(left, right) | Node::Or(left, right) => {
            names_as_excluded(left, negated, status) || names_as_excluded(right, negated, status)
        }
        Node::Compare { operator, .. } => {
            let is_inequality = matches!(
                (operator, negated),
                (Operator::Unequal, false) | (Operator::Equal, true)
            );
            is_inequality && stance(node, negated, status, None) == Stance::Excludes
        }
        _ => false,
    }
}

/// What `node` says about `status`. `negated` is set below an odd number of `!`.
fn stance(node: &Node<Bound>, negated: bool, status: Status, values: Option<&Values<'_>>) -> Stance {
    match node {
        Node::Not(inner) => stance(inner, !negated, status, values),
        Node::And(left, right) | Node::Or(left, right) => {
            let [left, right] = [left, right].map(|side| stance(side, negated, status, values));
            // Under a negation, `&&` and `||` swap roles (De Morgan's laws).
            let needs_both = matches!(node, Node::And(..)) != negated;
            if needs_both && left.min(right) == Stance::Excludes {
                Stance::Excludes
            } else {
                left.max(right)
            }
        }
        _ => leaf_stance(node, negated, status, values),
    }
}

/// Like [`stance`], for a node other than `!`, `&&` and `||`. Only a test of the status can exclude or name one.
fn leaf_stance(node: &Node<Bound>, negated: bool, status: Status, values: Option<&Values<'_>>) -> Stance {
    // Whether the node only rules statuses out, as `status != 500` does.
    let is_exclusion = match node {
        Node::Matches { left, .. } if matches!(**left, Node::Status) => negated,
        Node::Compare {
            left,
            operator,
            right,
        } => match (&**left, &**right) {
            (Node::Status, other) | (other, Node::Status) if is_known(other, values) => match operator {
                Operator::Equal | Operator::Contains => negated,
                Operator::Unequal => !negated,
                _ => false,
            },
            _ => return Stance::Allows,
        },
        _ => return Stance::Allows,
    };

    // The node reads only the status, so it can be tried on a response that has nothing else.
    let holds = |status: Status| {
        let headers: &Headers<'_> = &|_| None;
        let view = ResponseView::undecodable(status, headers, String::new(), Duration::ZERO);
        (judge(node, &view, values.unwrap_or(&Values::NONE)) == CheckOutcome::Passed) != negated
    };

    // `status >= 200` holds for every status, so it singles out none. These samples stand in for "every status".
    let sample_statuses = match status {
        Status::Http(_) => [200, 399, 400, 599].map(Status::Http),
        Status::Named(..) => ["00000", "ERR", "OK", "XX000"].map(|name| Status::named(name, Meaning::Done)),
        Status::Grpc(_) => [0, 1, 15, 16].map(|code| Status::Grpc(Code::numbered(code))),
    };

    if !holds(status) {
        Stance::Excludes
    } else if is_exclusion || sample_statuses.into_iter().all(holds) {
        Stance::Allows
    } else {
        Stance::Names
    }
}

/// Whether the value of `node` is known without a response.
fn is_known(node: &Node<Bound>, values: Option<&Values<'_>>) -> bool {
    let varies_per_request =
        |node: &Node<Bound>| matches!(node, Node::Name { name, .. } if !matches!(name, Bound::Text(_)));
    is_known_before_response(node) && (values.is_some() || !node.any(&mut |node| varies_per_request(node)))
}
