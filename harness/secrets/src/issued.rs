//! The credentials that one user holds: its variables, cookies and row of data. There may be millions, so they are not registered for
//! the whole process. Instead, a thread masks those of one user while it describes that user's request and response.

use std::borrow::Cow;
use std::cell::RefCell;

use crate::forms::{MIN_PART_BYTES, encodings};
use crate::fragments::is_cut_from;
use crate::spellings::spellings_of;

thread_local! {
    static ISSUED: RefCell<Vec<String>> = const { RefCell::new(Vec::new()) };
}

/// Runs `describe`, during which [`crate::mask`] on this thread also replaces `values` with `***`. Short ones stay, since they also
/// occur in unrelated text.
pub fn with_issued<T>(mut values: Vec<String>, describe: impl FnOnce() -> T) -> T {
    values.retain(|value| value.len() >= MIN_PART_BYTES);
    ISSUED.with_borrow(|enclosing| values.extend_from_slice(enclosing));
    // Longest first, because one value may contain another.
    values.sort_by_key(|value| std::cmp::Reverse(value.len()));
    let previous_values = ISSUED.replace(values);
    let described = describe();
    ISSUED.set(previous_values);
    described
}

/// Replaces every encoding of the values of the enclosing [`with_issued`] with `***`.
pub(crate) fn mask(mut text: Cow<'_, str>) -> Cow<'_, str> {
    ISSUED.with_borrow(|values| {
        let text_length = text.len();
        for (_, form) in values
            .iter()
            .filter(|value| value.len() <= text_length)
            .flat_map(|value| encodings(value))
        {
            if text.contains(&form) {
                text = text.replace(&form, "***").into();
            }
        }
        // Encoders leave letters, digits and these marks alone, so most tokens need no second search.
        for value in values
            .iter()
            .filter(|value| value.contains(|c: char| !c.is_ascii_alphanumeric() && !"-_.".contains(c)))
        {
            let found = spellings_of(value, &text);
            if !found.is_empty() {
                text = found
                    .into_iter()
                    .fold(text.to_string(), |text, spelling| text.replace(spelling, "***"))
                    .into();
            }
        }
    });
    text
}

/// Whether `text` was cut from a value of the enclosing [`with_issued`].
pub(crate) fn is_fragment(text: &str) -> bool {
    ISSUED.with_borrow(|values| values.iter().any(|value| is_cut_from(value, text)))
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_nested_call_keeps_the_secrets_of_the_enclosing_one() {
        let inner = || super::with_issued(vec!["password1".into()], || crate::mask("cookie123 password1"));
        assert_eq!(super::with_issued(vec!["cookie123".into()], inner), "*** ***");
    }

    #[test]
    fn an_issued_secret_is_masked_in_any_encoding_and_only_meanwhile() {
        let text = "7 a/b+c/d+e ?t=a%2Fb%2Bc%2Fd%2Be a/b%2bc/d+e";
        let masked = super::with_issued(vec!["7".into(), "a/b+c/d+e".into()], || crate::mask(text));
        assert_eq!((&*masked, &*crate::mask(text)), ("7 *** ?t=*** ***", text));
    }
}
