//! Whether the latest request of a rehearsed iteration is about an earlier item too, which has another key.
//!
//! The rehearsal accepts what it sees a step do, but only to the items that the step is about. A write that always destroys some
//! other item looks the same from a service that replaces it on purpose, and from one that loses it.

use super::item::Item;
use crate::read_back::claims::{Claims, key};
use crate::requests::ReadBackCheck;

/// What connects a request with an earlier item, the weakest first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Relation {
    None,
    /// The check compares the same values for both, and the request sends them.
    SameValues,
    /// The request has the item's key or something that the service issued, or the item's values arrive without being sent.
    Names,
}

/// How the latest request of `item` relates to the item of the `earlier` version.
pub(super) fn relation(
    item: &Item<'_>,
    check: &ReadBackCheck,
    claims: &Claims<'_>,
    earlier: usize,
) -> Relation {
    let (versions, last) = (claims.versions, claims.versions.len() - 1);
    let Some(scenario) = &item.load().scenario else {
        return Relation::Names;
    };
    let step = &scenario.steps[versions[last].step];
    let [old_key, own_key] = [earlier, last].map(|version| key(check, &versions[version].session));
    let is_sent = |value: &str| has_word(&item.evidence, value);
    // A request for a folder is about the files in it.
    let is_named = |(old, own): (&&str, &&str)| old == own || is_sent(old) || has_word(old, own);
    let captures = (versions[..last].iter()).flat_map(|version| &scenario.steps[version.step].captures);
    let mut issued = captures.filter(|(variable, _)| !check.key_variables.contains(variable));
    let compared = claims.compared(earlier);
    let has_same_values = !compared.is_empty() && compared == claims.compared(last);

    if old_key.iter().zip(&own_key).all(is_named)
        || issued.any(|(variable, _)| is_sent(versions[last].session.variables[*variable].text()))
        || (has_same_values && step.compared_in_request.is_empty())
    {
        Relation::Names
    } else if has_same_values {
        Relation::SameValues
    } else {
        Relation::None
    }
}

/// Whether `text` has `word`, and not just as a part of a longer one.
fn has_word(text: &str, word: &str) -> bool {
    let is_whole = |(at, _): (usize, &str)| {
        !text[..at].ends_with(char::is_alphanumeric)
            && !text[at + word.len()..].starts_with(char::is_alphanumeric)
    };
    !word.is_empty() && text.match_indices(word).any(is_whole)
}
