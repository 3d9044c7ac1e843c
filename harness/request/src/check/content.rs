//! Decides whether a condition says anything about what an item contains. Most headers, such as `Server`, do not.

use std::time::Duration;

use super::evaluate::judge;
use super::{Check, CheckOutcome, Node, Operator};
use crate::Status;
use crate::response::{Headers, ResponseView};
use crate::scope::{Name, Scope, Values};

/// The headers whose value stands for the whole content.
const DIGEST_HEADERS: [&str; 5] = ["etag", "digest", "content-digest", "repr-digest", "content-md5"];

impl Check {
    /// Whether it reads the body or its size, or tests a header in a way that depends on what was written.
    pub fn compares_content(&self) -> bool {
        self.asks_body_content()
            || self.root.any(&mut |node| matches!(node, Node::Size))
            || compares_by_header(&self.root, false)
    }
}

/// `negated` is set below an odd number of `!`.
fn compares_by_header(node: &Node<Name>, negated: bool) -> bool {
    match node {
        Node::Not(inner) => compares_by_header(inner, !negated),
        Node::And(left, right) | Node::Or(left, right) => {
            compares_by_header(left, negated) || compares_by_header(right, negated)
        }
        _ if uses_written_value(node) => node.any(&mut |part| matches!(part, Node::Header(_))),
        Node::Compare {
            operator: Operator::Equal | Operator::Contains,
            ..
        } if reads_header(node, &DIGEST_HEADERS) => !negated,
        _ => reads_header(node, &["content-length"]) && holds_for_length_zero(node) == negated,
    }
}

fn uses_written_value(node: &Node<Name>) -> bool {
    node.names().iter().any(|(name, _)| {
        matches!(
            name,
            Name::Id | Name::Number | Name::Captured | Name::Row(_) | Name::Variable(_)
        )
    })
}

fn reads_header(node: &Node<Name>, names: &[&str]) -> bool {
    node.any(&mut |part| {
        matches!(part, Node::Header(header) if names.iter().any(|name| header.eq_ignore_ascii_case(name)))
    })
}

/// False also if `node` needs the environment, which is taken to give the expected length.
fn holds_for_length_zero(node: &Node<Name>) -> bool {
    let headers: &Headers<'_> = &|_| Some("0");
    let view = ResponseView::undecodable(Status::Http(200), headers, String::new(), Duration::ZERO);
    node.bind(&Scope::default())
        .is_ok_and(|bound| judge(&bound, &view, &Values::NONE) == CheckOutcome::Passed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unrelated_header_never_changes_whether_content_is_compared() {
        for (condition, expected) in [
            ("status == 200", false),
            ("header('content-length')", false),
            ("header('content-length') < 100", false),
            ("header('etag')", false),
            ("header('Content-Length') > 0", true),
            ("!(header('content-length') == 0)", true),
            ("header('etag') == 'abc'", true),
            ("header('x-key') == id", true),
            ("size > 0", true),
            ("body == id", true),
        ] {
            for unrelated in [
                "",
                " && header('server') contains 'lighttpd'",
                " && header('date')",
            ] {
                let text = format!("{condition}{unrelated}");
                assert_eq!(
                    Check::parse(&text).unwrap().compares_content(),
                    expected,
                    "{text}"
                );
            }
        }
    }
}
