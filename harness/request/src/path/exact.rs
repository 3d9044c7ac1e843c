//! Makes the comparisons of a filter exact. The library compares numbers as floats, in which neighbouring 64-bit ids are equal.
//!
//! Numbers that would collide are moved apart, in their true order, in a copy of the path and of the document. The query only
//! yields locations, so no check sees a moved number.

use std::collections::BTreeMap;
use std::ops::Range;

use super::syntax::string_length;
use crate::number::Number;

/// Different numbers of at most this many digits are different floats.
const EXACT_DIGITS: usize = 15;
/// The least relative distance of two different numbers: the library's parser may miss a float by a few steps.
const MIN_DISTANCE: f64 = 16.0 * f64::EPSILON;

/// Whether `path` may have a comparison.
pub(super) fn may_compare(path: &str) -> bool {
    path.contains(['=', '<', '>'])
}

/// `path` and `json` with numbers that floats tell apart; none if they have such numbers already.
pub(super) fn separated(path: &str, json: &str) -> Option<[String; 2]> {
    // The other numbers of a path are indices, or part of a name.
    let is_operand = |number: &Range<usize>| {
        let (before, after) = (path[..number.start].trim_end(), path[number.end..].trim_start());
        before.ends_with(['=', '<', '>'])
            || (before.ends_with(['?', '(', '&', '|']) && after.starts_with(['=', '!', '<', '>']))
    };
    let operands = || numbers(path).filter(is_operand);
    if !operands()
        .chain(numbers(json))
        .any(|number| number.len() > EXACT_DIGITS)
    {
        return None;
    }

    let texts = operands()
        .map(|at| &path[at])
        .chain(numbers(json).map(|at| &json[at]));
    let mut floats: BTreeMap<Number, f64> = texts
        .filter_map(Number::parse)
        .map(|number| (number, 0.0))
        .collect();
    let (mut lowest_free, mut has_moved) = (f64::NEG_INFINITY, false);
    for (number, float) in &mut floats {
        let nearest = number.to_f64();
        has_moved |= nearest < lowest_free;
        *float = nearest.max(lowest_free);
        lowest_free = (*float + float.abs() * MIN_DISTANCE).next_up();
    }
    has_moved.then(|| {
        [
            replaced(path, operands(), &floats),
            replaced(json, numbers(json), &floats),
        ]
    })
}

/// Where `text` has numbers outside of strings.
fn numbers(text: &str) -> impl Iterator<Item = Range<usize>> {
    let mut at = 0;
    std::iter::from_fn(move || {
        loop {
            at += text[at..].find(|c| matches!(c, '"' | '\'' | '-' | '0'..='9'))?;
            let (start, rest) = (at, &text[at..]);
            if rest.starts_with(['"', '\'']) {
                at += string_length(rest)?;
            } else {
                at += rest
                    .bytes()
                    .take_while(|byte| byte.is_ascii_digit() || b"+-.eE".contains(byte))
                    .count();
                return Some(start..at);
            }
        }
    })
}

fn replaced(
    text: &str,
    numbers: impl Iterator<Item = Range<usize>>,
    floats: &BTreeMap<Number, f64>,
) -> String {
    let (mut result, mut copied_up_to) = (String::new(), 0);
    for at in numbers {
        if let Some(float) = Number::parse(&text[at.clone()]).and_then(|number| floats.get(&number)) {
            result.push_str(&text[copied_up_to..at.start]);
            result.push_str(&format!("{float:e}"));
            copied_up_to = at.end;
        }
    }
    result + &text[copied_up_to..]
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use crate::path::Path;
    use crate::response::ResponseView;

    fn select(path: &str, body: &str) -> Vec<String> {
        let view = ResponseView::new(200, &|_| None, body.as_bytes(), Duration::ZERO);
        let found = Path::parse(path).expect(path).find(&view).expect(path);
        found.iter().map(|json| json.text().to_owned()).collect()
    }

    #[test]
    fn indices_names_strings_and_small_numbers_keep_their_meaning() {
        let body = r#"[{"a1": [7, "9 \" 9"], "id": 0.10000000000000000001}, {"a1": [-2.0], "id": 0.1}]"#;
        for (filter, expected) in [
            ("@.a1[0] == 7", "0.10000000000000000001"),
            ("@.a1[1] == '9 \" 9'", "0.10000000000000000001"),
            ("length(@.a1) == 1 && -2 == value(@.a1[-1:])", "0.1"),
            ("@.id == 1e-1", "0.1"),
        ] {
            assert_eq!(select(&format!("$[?{filter}].id"), body), [expected], "{filter}");
        }
    }

    #[test]
    fn a_negative_index_that_the_library_would_not_find_is_refused() {
        for path in ["$[?@[-1] == 2]", "$[?match(@.a[ -2 ].b, 'x')]"] {
            assert!(
                Path::parse(path).unwrap_err().to_string().contains("[-1:]"),
                "{path}"
            );
        }
        assert_eq!(select("$[?@[0] == 1][-1]", "[[1, 2]]"), ["2"]);
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(9535), ..ProptestConfig::default() })]

        #[test]
        fn a_filter_compares_as_integers_do(
            base in prop::sample::select(vec![0_i128, 1 << 53, 1_234_567_890_123_456_789, -(1 << 62), 1 << 100]),
            offsets in prop::collection::vec(-3..3_i128, 1..6),
            (operator, holds) in prop::sample::select(vec![
                ("==", [false, true, false]),
                ("!=", [true, false, true]),
                ("<", [true, false, false]),
                (">=", [false, true, true]),
            ]),
        ) {
            let ids: Vec<String> = offsets.iter().map(|offset| (base + offset).to_string()).collect();
            let body = format!(r#"{{"wanted": {base}, "ids": [{}]}}"#, ids.join(","));
            let selected = offsets.iter().filter(|offset| holds[(offset.signum() + 1) as usize]);
            let expected: Vec<String> = selected.map(|offset| (base + offset).to_string()).collect();
            // The decimal point lets a literal exceed the integers of RFC 9535.
            for operand in ["$.wanted".to_owned(), format!("{base}.0")] {
                prop_assert_eq!(&select(&format!("$.ids[?@ {operator} {operand}]"), &body), &expected);
            }
        }
    }
}
