//! Every operator and function on a path with no match, with one and with two.

use super::tests::{bound, judge};
use super::*;

/// `+` holds, `-` does not, `?` is undecided.
fn sign(check: &str, body: &str) -> char {
    match judge(check, 200, body) {
        CheckOutcome::Passed => '+',
        CheckOutcome::Gone(_) | CheckOutcome::Failed(_) => '-',
        CheckOutcome::Undecided(_) => '?',
        CheckOutcome::NotJson(why) => panic!("{check} on {body}: {why}"),
    }
}

/// A body in which each of [`PATHS`] matches these values.
fn body(values: &[&str]) -> String {
    let items: Vec<String> = values.iter().map(|value| format!(r#"{{"v":{value}}}"#)).collect();
    format!("[{}]", items.join(","))
}

/// Every way to write a list: a wildcard, a slice, a union and a final filter.
const PATHS: [&str; 5] = ["$[*].v", "$[*].*", "$[0:5].v", "$[0,1].v", "$[*][?!@.skip]"];
/// Paths that seek the same values by a filter or a descent.
const LOOKUPS: [&str; 4] = ["$..v", "$[*]..v", "$[?!@.skip].v", "$[?@.*][\"v\"]"];

#[test]
fn a_lookup_means_the_value_of_one_match_and_the_list_of_several() {
    let conditions = [
        "count(P) == 0",
        "count(P) == 1",
        "count(P) == 2",
        "count(json(P)) == 3",
        "json(P)",
        "json(P) == 7",
        "json(P) contains 7",
        "json(P) contains 'decline'",
        "json(P) contains id",
        "json(P) matches 'card'",
        "all(json(P))",
        "all(json(P)) == '[7,8,9]'",
        "all(json(P)) contains 7",
        "pick(json(P)) >= 7",
    ];
    let values = [
        "null",
        "true",
        "0",
        "7",
        r#""""#,
        r#""card declined""#,
        r#""order r-1 is paid""#,
        "[]",
        "[7,8,9]",
        "[[7]]",
        r#"["decline"]"#,
        r#"{"decline":1}"#,
    ];
    for condition in conditions
        .into_iter()
        .flat_map(|plain| [plain.to_owned(), format!("!({plain})")])
    {
        for value in values {
            for (count, equivalent) in [(0, "$[0].v"), (1, "$[0].v"), (2, "$[*].v")] {
                let body = body(&vec![value; count]);
                let result = |path: &str| sign(&condition.replace('P', &format!("'{path}'")), &body);
                assert_eq!(
                    LOOKUPS.map(result),
                    [result(equivalent); 4],
                    "{condition} on {body}"
                );
            }
        }
    }
}

#[test]
fn a_word_in_the_only_text_of_a_list_is_undecided_where_it_may_be_meant() {
    for (list, text, expected) in [
        ("json('$[*].v')", r#""card declined""#, '?'),
        ("json('$[*].v')", r#""not_declined""#, '-'),
        ("json('$[0].*')", r#""card declined""#, '-'),
        ("all(json('$[*].v'))", r#""card declined""#, '-'),
    ] {
        assert_eq!(
            sign(&format!("{list} contains 'declined'"), &body(&[text])),
            expected,
            "{list} on {text}"
        );
    }
}

#[test]
fn a_list_means_the_same_with_no_match_one_and_two() {
    // The condition, the value that matches, and the results for 0, 1 and 2 matches.
    for (condition, value, expected) in [
        ("json(P) == 7", "7", "-+?"),
        ("json(P) == 8", "7", "--?"),
        ("7 == json(P)", "7", "-+?"),
        ("json(P) != 8", "7", "-+?"),
        ("json(P) < 8", "7", "-+?"),
        ("json(P) <= 7", "7", "-+?"),
        ("json(P) > 6", "7", "-+?"),
        ("json(P) >= 8", "7", "--?"),
        ("json(P) matches '^a'", r#""ab""#, "-+?"),
        ("json(P) contains 7", "7", "-++"),
        ("json(P) contains 7", "17", "---"),
        ("json(P) contains id", r#""r-1""#, "-++"),
        ("json(P) contains id", r#""r-2""#, "---"),
        ("json(P) contains 7", "[7,8]", "-++"),
        ("json(P) contains '[7,8]'", "[7,8]", "-++"),
        ("json(P) contains 'key'", r#"{"key":1}"#, "-++"),
        ("json(P) contains null", "null", "-++"),
        ("json(P)", "true", "-++"),
        ("json(P)", "{}", "-++"),
        ("json(P)", "false", "---"),
        ("json(P)", "0", "---"),
        ("!json(P)", "null", "+++"),
        ("!json(P)", r#""boom""#, "+--"),
        ("json(P) && status == 200", "false", "---"),
        ("json(P) || status == 201", "true", "-++"),
        ("count(P) == 1", "[7,8,9]", "-+-"),
        ("count(P) == 2", "[7,8]", "--+"),
        ("count(P) == 0", "null", "+--"),
        ("count(P) == 0", "[]", "+--"),
        ("count(json(P)) == 1", "[7,8,9]", "-+-"),
        ("count(all(json(P))) == 1", "[7,8,9]", "-+-"),
        ("all(json(P))", "true", "-++"),
        ("all(json(P))", "false", "---"),
        ("all(json(P)) contains 7", "7", "-++"),
        ("all(json(P)) contains 7", "17", "---"),
        ("all(json(P)) == '[[7]]'", "[7]", "-+-"),
        ("pick(json(P)) == '[7,8]'", "[7,8]", "-++"),
        ("pick(all(json(P))) == 7", "7", "-++"),
        ("optional(json(P)) == null", "7", "+-?"),
        ("base64(json(P)) == 'YQ=='", r#""a""#, "-+?"),
        ("urldecode(json(P)) == 'a b'", r#""a%20b""#, "-+?"),
        ("htmldecode(json(P)) == 'a&b'", r#""a&amp;b""#, "-+?"),
    ] {
        for path in PATHS {
            let check = condition.replace('P', &format!("'{path}'"));
            let seen: String = (0..3)
                .map(|count| sign(&check, &body(&vec![value; count])))
                .collect();
            assert_eq!(seen, expected, "{check} on {value}");
        }
    }
}

#[test]
fn a_part_of_an_element_is_never_taken_for_the_element() {
    let [one, two] = [body(&[r#""r-10""#]), body(&[r#""r-10""#, r#""r-11""#])];
    for (check, expected) in [
        ("json('$[*].v') contains id", ['-', '-']),
        ("all(regex('(r-[0-9]+)')) contains id", ['-', '-']),
        ("json('$[?@.v].v') contains id", ['-', '-']),
        ("json('$..v') contains id", ['-', '-']),
        ("json('$[0].v') contains id", ['+', '+']),
    ] {
        assert_eq!([sign(check, &one), sign(check, &two)], expected, "{check}");
    }
}

#[test]
fn a_list_with_true_and_false_elements_never_passes_for_true() {
    let mixed = body(&["true", "false"]);
    for (check, body, expected) in [
        ("json('$[*].v')", mixed.as_str(), '?'),
        ("!json('$[*].v')", &mixed, '?'),
        ("all(json('$[*].v'))", &mixed, '-'),
        ("count('$[?@.v == false]') == 0", &mixed, '-'),
        ("json('$')", "[true,false]", '?'),
        ("json('$')", "[false,null]", '-'),
        ("json('$')", "[true,true]", '+'),
        // Items, not conditions.
        ("json('$')", "[0,1]", '+'),
        ("json('$')", r#"[null,{"code":1}]"#, '+'),
    ] {
        assert_eq!(sign(check, body), expected, "{check} on {body}");
    }
}

#[test]
fn a_singular_path_counts_the_elements_of_its_array() {
    for check in [
        "count('$.rows') == 1",
        "count('$.rows[-1]') == 3",
        "count('$[\"rows\"][0]') == 3",
    ] {
        assert_eq!(sign(check, r#"{"rows":[["key",5,"new"]]}"#), '+', "{check}");
    }
}

#[test]
fn a_captured_list_is_a_list_with_one_element_too() {
    let capture = |expression: &str, values: &[&str]| {
        let body = body(values);
        let view = ResponseView::new(200, &|_| None, body.as_bytes(), Duration::ZERO);
        let cell = bound(expression).capture(&view, &Values::NONE).unwrap();
        cell.unwrap().to_json()
    };
    assert_eq!(capture("all(json('$[*].v'))", &[]), "[]");
    assert_eq!(capture("all(json('$[*].v'))", &["[7]"]), "[[7]]");
    assert_eq!(capture("all(json('$[*].v'))", &["[7]", "[8]"]), "[[7],[8]]");
    assert_eq!(capture("pick(all(json('$[*].v')))", &[r#""a""#]), r#""a""#);
}
