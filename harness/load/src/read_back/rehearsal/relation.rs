//! Whether the latest request of a rehearsed iteration is about an earlier item too, which has another key.
//!
//! The rehearsal accepts what it sees a step do, but only to the items that the step is about. A write that always destroys some
//! other item looks the same from a service that replaces it on purpose, and from one that loses it.

use super::item::Item;
use crate::read_back::claims::{Claims, key};
use crate::requests::ReadBackCheck;

/// Whether the latest request of `item` is about the item of the `earlier` version: it has that item's key or something that the
/// service issued, or the item's values arrive under the new key without being sent.
pub(super) fn is_about(item: &Item<'_>, check: &ReadBackCheck, claims: &Claims<'_>, earlier: usize) -> bool {
    let (versions, last) = (claims.versions, claims.versions.len() - 1);
    let Some(scenario) = &item.load().scenario else {
        return true;
    };
    let step = &scenario.steps[versions[last].step];
    let [old_key, own_key] = [earlier, last].map(|version| key(check, &versions[version].session));
    let captures = (versions[..last].iter()).flat_map(|version| &scenario.steps[version.step].captures);
    let mut issued = captures.filter(|(variable, _)| !check.key_variables.contains(variable));
    let compared = claims.compared(earlier);

    (old_key.iter().zip(&own_key)).all(|(old, own)| names(&item.evidence, own, old))
        || issued
            .any(|(variable, _)| has_word(&item.evidence, versions[last].session.variables[*variable].text()))
        || (!compared.is_empty() && compared == claims.compared(last) && step.compared_in_request.is_empty())
}

/// Whether a `request` for the key `own` also names the key `old`.
fn names(request: &str, own: &str, old: &str) -> bool {
    // A request for a folder is about the files in it.
    let folder = format!("{}/", own.trim_end_matches('/'));
    // To send `a-copy` is not to send `a`.
    let has_old_key = if has_word(own, old) {
        request.split(own).any(|rest| has_word(rest, old))
    } else {
        has_word(request, old)
    };
    old == own || old.starts_with(&folder) || has_old_key
}

/// Whether `text` has `word`, and not just as a part of a longer one.
fn has_word(text: &str, word: &str) -> bool {
    let is_whole = |(at, _): (usize, &str)| {
        !text[..at].ends_with(char::is_alphanumeric)
            && !text[at + word.len()..].starts_with(char::is_alphanumeric)
    };
    !word.is_empty() && text.match_indices(word).any(is_whole)
}

#[cfg(test)]
mod tests {
    use super::names;

    #[test]
    fn a_key_that_only_resembles_the_requested_one_is_not_named() {
        assert!(names("MOVE /a\nDestination: /a-new", "a-new", "a"));
        assert!(names("POST /rename/a-old", "a", "a-old"));
        assert!(names("DELETE /a", "a", "a/file"));

        assert!(!names("PUT /a-copy", "a-copy", "a"));
        assert!(!names("PUT /a/file", "a/file", "a"));
        assert!(!names("DELETE /a", "a", "a-copy"));
    }
}
