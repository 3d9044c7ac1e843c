//! Recognizes a condition that may hold by coincidence in a response that lists many items.
//!
//! `body contains n` finds 1 in `17`, and also in `"page": 1`, so it does not show that item 1 is listed.

use super::Context;
use crate::check::value::Value;
use crate::check::{BoundCheck, Function, Node, Operator};
use crate::path::Form;
use crate::response::ResponseView;
use crate::scope::{Bound, Values};

/// A number with this many digits is taken not to occur by chance.
const DISTINCTIVE_DIGITS: usize = 10;

/// How well a condition that holds identifies the item of its request, from the worst to the best.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Identification {
    Absent,
    Ambiguous,
    Exact,
}

impl BoundCheck {
    /// For a response that passes: whether the request's item was recognized only by digits that may belong to something else.
    pub fn may_hold_by_coincidence(&self, view: &ResponseView<'_>, values: &Values<'_>) -> bool {
        Context::new(view, values).identification(&self.root) == Identification::Ambiguous
    }
}

impl<'a> Context<'a, '_, '_> {
    fn identification(&self, node: &'a Node<Bound>) -> Identification {
        match node {
            Node::And(left, right) => self.identification(left).max(self.identification(right)),
            Node::Or(left, right) => [&**left, &**right]
                .into_iter()
                .filter(|side| matches!(self.find_failure(side), Ok(None)))
                .map(|side| self.identification(side))
                .max()
                .unwrap_or(Identification::Absent),
            Node::Compare {
                left,
                operator: Operator::Contains,
                right,
            } if varies_by_request(right) && self.is_ambiguous_search(left, right) => {
                Identification::Ambiguous
            }
            Node::Compare {
                operator: Operator::Contains | Operator::Equal,
                ..
            } if varies_by_request(node) => Identification::Exact,
            _ => Identification::Absent,
        }
    }

    fn is_ambiguous_search(&self, searched: &'a Node<Bound>, wanted: &'a Node<Bound>) -> bool {
        // Lists, arrays and objects are searched for whole values.
        let is_list = matches!(searched, Node::Json(path) if path.form() != Form::Singular)
            || matches!(searched, Node::Apply(Function::All, _));
        if is_list {
            return false;
        }
        match (self.value(searched), self.value(wanted)) {
            (Ok(Value::Json(_)) | Err(_), _) | (_, Err(_)) => false,
            (Ok(text), Ok(part)) => is_ambiguous_part(&text.text(), &part.text()),
        }
    }
}

fn varies_by_request(node: &Node<Bound>) -> bool {
    node.any(&mut |node| matches!(node, Node::Name { name, .. } if !matches!(name, Bound::Text(_))))
}

/// Whether `part` is a short number, or occurs only where its digits continue, as `note-1` does in `note-17`.
fn is_ambiguous_part(text: &str, part: &str) -> bool {
    let is_digit = |character: char| character.is_ascii_digit();
    if part.len() < DISTINCTIVE_DIGITS && part.chars().all(is_digit) {
        return true;
    }
    text.match_indices(part).all(|(start, _)| {
        (part.starts_with(is_digit) && text[..start].ends_with(is_digit))
            || (part.ends_with(is_digit) && text[start + part.len()..].starts_with(is_digit))
    })
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::check::{Check, CheckOutcome};
    use crate::scope::Scope;

    /// Whether `condition` passes for item `n` in a listing of the items from `first` to 29, and whether that is trusted.
    fn read(condition: &str, first: u64, n: u64) -> (bool, bool) {
        let numbers: Vec<u64> = (first..30).collect();
        let ids: Vec<String> = numbers.iter().map(|number| format!("note-{number}")).collect();
        let body = format!(r#"{{"page": 1, "numbers": {numbers:?}, "ids": {ids:?}}}"#);
        let headers: &crate::Headers<'_> = &|_| None;
        let view = ResponseView::new(200_u16, headers, body.as_bytes(), Duration::ZERO);
        let id = format!("note-{n}");
        let values = Values {
            id: &id,
            n,
            ..Values::NONE
        };
        let check = Check::parse(condition).unwrap().bind(&Scope::default()).unwrap();
        let passes = check.judge(&view, &values) == CheckOutcome::Passed;
        (passes, passes && !check.may_hold_by_coincidence(&view, &values))
    }

    #[test]
    fn a_lost_item_is_never_trusted_and_a_kept_one_never_fails() {
        for (condition, is_exact) in [
            ("body contains n", false),
            ("status == 200 && body contains n", false),
            ("body contains n || json('$.page') == id", false),
            ("body contains id", true),
            ("body contains n && body contains id", true),
            ("json('$.numbers') contains n", true),
            ("json('$.numbers[*]') contains n", true),
        ] {
            // With `first` at 0, nothing is lost.
            for first in 0..30 {
                for n in 0..30 {
                    let (passes, is_trusted) = read(condition, first, n);
                    assert!(passes || n < first, "{condition}: {n} from {first}");
                    assert_eq!(
                        is_trusted,
                        is_exact && n >= first,
                        "{condition}: {n} from {first}"
                    );
                }
            }
        }
    }
}
