//! Masks what is left of a secret in quoted text after a regular expression or the service has cut it.

use std::ops::Range;

use rustc_hash::FxHashSet;

use crate::forms::MIN_PART_BYTES;
use crate::shape::{is_host, looks_generated};

/// Every run of [`MIN_PART_BYTES`] bytes in the forms of the secrets.
pub(crate) struct Fragments(FxHashSet<[u8; MIN_PART_BYTES]>);

impl Fragments {
    pub(crate) fn new<'a>(forms: impl Iterator<Item = &'a str>) -> Self {
        let runs = forms
            .filter(|form| !has_public_parts(form))
            .flat_map(|form| form.as_bytes().windows(MIN_PART_BYTES));
        Self(runs.filter_map(|run| run.try_into().ok()).collect())
    }

    /// The place of each fragment in `text` that looks generated. A plain one may be there by chance.
    pub(crate) fn find(&self, text: &str) -> Vec<Range<usize>> {
        let mut places: Vec<Range<usize>> = Vec::new();
        let runs = text.as_bytes().windows(MIN_PART_BYTES).enumerate();
        for (at, _) in runs.filter(|(_, run)| self.0.contains(*run)) {
            let place = text.floor_char_boundary(at)..text.floor_char_boundary(at + MIN_PART_BYTES);
            match places.last_mut() {
                Some(previous) if place.start <= previous.end => previous.end = place.end,
                _ => places.push(place),
            }
        }
        places.retain(|place| looks_generated(&text[place.clone()]));
        places
    }
}

/// Whether `secret` is a URL or a document. Its secret parts are known separately.
fn has_public_parts(secret: &str) -> bool {
    secret.contains("://") || secret.starts_with(['{', '['])
}

/// Whether all of `text` was cut from `secret`.
pub(crate) fn is_cut_from(secret: &str, text: &str) -> bool {
    text.len() >= MIN_PART_BYTES && secret.contains(text) && !has_public_parts(secret) && !is_host(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_cut_of_a_token_is_masked_and_ordinary_words_stay() {
        let token = "q7Zr4Lm9Xp2Wv8KdT5nB";
        let fragments = Fragments::new([token, "my-production-key"].into_iter());
        for start in 0..token.len() {
            for end in start + MIN_PART_BYTES..=token.len() {
                let text = format!("\u{e4}{} in production", &token[start..end]);
                assert_eq!(
                    crate::conceal::hide(text.as_bytes(), fragments.find(&text)),
                    "\u{e4}*** in production".as_bytes()
                );
            }
        }
    }

    #[test]
    fn a_value_that_is_cut_from_a_passphrase_is_masked() {
        let quoted = || ["tiger-lamp-me", "tiger"].map(|text| crate::quote(text, 60));
        assert_eq!(
            crate::with_issued(vec!["tiger-lamp-meadow".into()], quoted),
            ["***", "tiger"]
        );
    }
}
