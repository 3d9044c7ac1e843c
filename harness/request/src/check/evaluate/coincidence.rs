//! Recognizes a text search that may match by coincidence in a response that lists many items.
//!
//! `body contains n` finds 1 in `17`, and also in `"page": 1`. Likewise `pear` is in `pearl`. Such a match shows neither
//! that the item was kept nor that it outlived its deletion, so it counts as neither true nor false.
//! A search without a match does show that the item is not listed.

use std::collections::BTreeSet;

use super::{Context, judge_in};
use crate::check::value::Value;
use crate::check::{BoundCheck, CheckOutcome, Node};
use crate::response::{ResponseView, Unreadable};
use crate::scope::{Bound, Values};

/// A number with this many digits is taken not to occur by chance.
const DISTINCTIVE_DIGITS: usize = 10;
/// A text of this length, such as an id, is taken not to be a part of another word by chance.
const DISTINCTIVE_BYTES: usize = 12;

impl BoundCheck {
    /// Like [`Self::judge`], for a response that lists many items. The outcome is undecided if it depends on text that may
    /// belong to something other than the request's item, such as one of the `listed_values` of other items.
    pub fn judge_listing(
        &self,
        view: &ResponseView<'_>,
        values: &Values<'_>,
        listed_values: &BTreeSet<String>,
    ) -> CheckOutcome {
        let context = Context {
            is_listing: true,
            listed_values: Some(listed_values),
            ..Context::new(view, values)
        };
        judge_in(&self.root, &context)
    }
}

impl Context<'_, '_, '_> {
    /// Given that `searched` contains `wanted`, fails if that may be a coincidence.
    pub(super) fn require_unambiguous_match(
        &self,
        searched: &Value<'_>,
        wanted_node: &Node<Bound>,
        wanted: &Value<'_>,
    ) -> Result<(), Unreadable> {
        // Arrays and objects are searched for whole values.
        let is_text_search = !matches!(searched, Value::Json(_));
        if let Some(listed_values) = self.listed_values
            && is_text_search
            && varies_by_request(wanted_node)
            && is_ambiguous_part(&searched.text(), &wanted.text(), listed_values)
        {
            return Err(Unreadable::Undecided(format!(
                "{} may be in the text of the listing by chance, as a part of another value; search for `id`, or compare whole values, as in `json('$.items[*].n') contains n`",
                wanted.shown()
            )));
        }
        Ok(())
    }
}

pub(super) fn varies_by_request(node: &Node<Bound>) -> bool {
    node.any(&mut |node| matches!(node, Node::Name { name, .. } if !matches!(name, Bound::Text(_))))
}

/// Whether `part` is a short number, or occurs only within a longer number, word or listed value.
fn is_ambiguous_part(text: &str, part: &str, listed_values: &BTreeSet<String>) -> bool {
    let is_digit = |character: char| character.is_ascii_digit();
    if part.len() < DISTINCTIVE_DIGITS && part.chars().all(is_digit) {
        return true;
    }

    // Each longer value, with the offset of `part` in it.
    let longer = listed_values.iter().filter(|value| value.len() > part.len());
    let around: Vec<_> = longer
        .flat_map(|value| starts_apart(value, part, is_digit).map(move |offset| (value, offset)))
        .collect();
    let is_letter = |character: char| character.is_ascii_alphabetic();
    let is_short_word = part.len() < DISTINCTIVE_BYTES && part.ends_with(char::is_alphanumeric);
    starts_apart(text, part, is_digit).all(|start| {
        // A letter before it says little, because it may end an escape such as `\n` or `%3A`.
        (is_short_word && text[start + part.len()..].starts_with(is_letter))
            || around.iter().any(|(value, offset)| {
                start >= *offset && text.as_bytes()[start - offset..].starts_with(value.as_bytes())
            })
    })
}

/// Whether `part` occurs in `text` without splitting a run of the characters that `is_joined` accepts.
pub(super) fn occurs_apart(text: &str, part: &str, is_joined: impl Fn(char) -> bool + Copy) -> bool {
    starts_apart(text, part, is_joined).next().is_some()
}

fn starts_apart(
    text: &str,
    part: &str,
    is_joined: impl Fn(char) -> bool + Copy,
) -> impl Iterator<Item = usize> {
    text.match_indices(part).filter_map(move |(start, _)| {
        let continues_before = part.starts_with(is_joined) && text[..start].ends_with(is_joined);
        let continues_after = part.ends_with(is_joined) && text[start + part.len()..].starts_with(is_joined);
        (!continues_before && !continues_after).then_some(start)
    })
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;
    use crate::check::Check;
    use crate::scope::Scope;

    /// Whether `condition` holds for item `n` in a listing of `numbers`; none if that is undecided.
    fn holds(condition: &str, numbers: &[u64], n: u64) -> Option<bool> {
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
        match check.judge_listing(&view, &values, &BTreeSet::new()) {
            CheckOutcome::Undecided(_) => None,
            outcome => Some(outcome == CheckOutcome::Passed),
        }
    }

    /// Conditions that all mean "the item is listed".
    fn presence_conditions() -> impl Strategy<Value = String> {
        let searches = prop::sample::select(vec![
            "body contains n",
            "body contains id",
            "status == 200 && body contains n",
            "json('$.numbers') contains n",
            "json('$.ids[*]') contains id",
        ]);
        searches.prop_map(str::to_owned).prop_recursive(2, 4, 2, |inner| {
            (inner.clone(), inner, 0..3_u8).prop_map(|(left, right, form)| match form {
                0 => format!("({left}) && ({right})"),
                1 => format!("({left}) || ({right})"),
                _ => format!("!(!({left}) || !({right}))"),
            })
        })
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(17), ..ProptestConfig::default() })]

        #[test]
        fn a_correct_store_is_never_accused_and_a_lossy_one_never_passes(
            presence in presence_conditions(),
            others in prop::collection::vec(0..130_u64, 0..20),
            n in 0..13_u64,
        ) {
            let absence = format!("!({presence})");
            let without_item: Vec<u64> = others.into_iter().filter(|other| *other != n).collect();
            let with_item: Vec<u64> = without_item.iter().copied().chain([n]).collect();
            // A store that loses a write lacks the item, and one that loses a deletion still has it.
            for (condition, correct, lossy) in [
                (&presence, &with_item, &without_item),
                (&absence, &without_item, &with_item),
            ] {
                prop_assert_ne!(holds(condition, correct, n), Some(false), "{}", condition);
                prop_assert_ne!(holds(condition, lossy, n), Some(true), "{}", condition);
            }
        }
    }

    #[test]
    fn a_name_within_another_name_shows_nothing() {
        for (name, other, is_written_by_load) in [
            ("pear", "pearl", false),
            ("pear", "spear", true),
            ("tag1", "tag1a", false),
            ("pear", "pear-tree", true),
            ("Ann", "Mary Ann", true),
            ("bob@example.com", "jimbob@example.com", true),
        ] {
            let listed = is_written_by_load.then(|| other.to_owned()).into_iter().collect();
            assert!(is_ambiguous_part(&format!("[{other}]"), name, &listed), "{other}");
            let both = format!("[{other}, %3A{name}.txt]");
            assert!(!is_ambiguous_part(&both, name, &listed), "{both}");
        }
    }

    #[test]
    fn only_an_outcome_that_depends_on_an_ambiguous_match_is_undecided() {
        let numbers = [17, 2_000_000_000];
        for (condition, n, expected) in [
            ("body contains n", 1, None),
            ("body contains n", 17, None),
            ("body contains n", 3, Some(false)),
            ("body contains n", 2_000_000_000, Some(true)),
            ("body contains id", 1, None),
            ("body contains id", 17, Some(true)),
            ("body contains '17'", 1, Some(true)),
            ("body contains n && status == 201", 17, Some(false)),
            ("body contains n || body contains id", 17, Some(true)),
            ("json('$.numbers') contains n", 1, Some(false)),
            ("json('$.numbers') contains n", 17, Some(true)),
            ("json('$.numbers[*]') contains n", 17, Some(true)),
        ] {
            assert_eq!(holds(condition, &numbers, n), expected, "{condition}: {n}");
            let negated = format!("!({condition})");
            let opposite = expected.map(|is_true| !is_true);
            assert_eq!(holds(&negated, &numbers, n), opposite, "{negated}: {n}");
        }
    }
}
