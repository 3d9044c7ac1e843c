//! Conditions, the answers they hold for, and mistakes in them.

use super::*;

fn scope() -> Scope {
    Scope {
        columns: vec!["user".into()],
        ..Scope::default()
    }
}

fn judge(check: &str, status: u16, body: &str) -> Verdict {
    let headers: &crate::Headers<'_> = &|name| {
        name.eq_ignore_ascii_case("content-type")
            .then_some("application/json")
    };
    let answer = Answer::new(status, headers, body.as_bytes(), Duration::from_millis(120));
    let row = ["7".to_owned()];
    let values = Values {
        id: "r-1",
        n: 1,
        row: &row,
        captured: "",
    };
    let bound = Check::parse(check).unwrap_or_else(|flaw| panic!("{check}: {flaw}"));
    bound.bind(&scope()).unwrap().judge(&answer, &values)
}

/// Conditions hold for the answers they describe and for no others.
#[test]
fn conditions_hold_for_what_they_describe() {
    let body = r#"{"key":"r-1","user":7,"big":12345678901234567891,"tags":["a","b"],"ok":true,"none":null}"#;
    for (check, passes) in [
        ("status == 201", true),
        ("status != 201", false),
        ("status >= 200 && status < 300", true),
        ("json('$.key') == id", true),
        ("id == jsonpath(\"$.key\")", true),
        ("json('$.user') == row.user", true),
        ("json('$.user') == 8 || json('$.ok')", true),
        ("json('$.big') == '12345678901234567891'", true),
        ("json('$.big') == '12345678901234567890'", false),
        (
            "json('$.tags') contains 'b' and not json('$.tags') contains 'c'",
            true,
        ),
        ("count('$.tags') == 2 && count(json('$.tags[*]')) == 2", true),
        ("header('content-type') contains 'json'", true),
        ("body matches '\"key\":\"r-\\d+\"'", true),
        ("duration < 200ms", true),
        ("duration < 100ms", false),
        ("size > 10", true),
        ("base64(id) == 'ci0x' && status == 201", true),
        ("json('$.none') == null", true),
        ("json('$.nothing') != 3", false),
    ] {
        assert_eq!(
            judge(check, 201, body) == Verdict::Passed,
            passes,
            "{check}: {:?}",
            judge(check, 201, body)
        );
    }
}

/// A missing value is distinguished from a changed one, even if the service answers 200 in both cases.
#[test]
fn gone_is_told_from_changed() {
    let gone = |check, status, body| matches!(judge(check, status, body), Verdict::Gone(_));
    let kept = "status == 200 && json('$.user') == row.user";
    assert!(gone(kept, 404, "not found"));
    assert!(gone(kept, 200, "{}"));
    assert!(gone(kept, 200, r#"{"user":null}"#));
    assert_eq!(
        judge(kept, 200, r#"{"user":8}"#),
        Verdict::Failed("`$.user` is 8, not '7'".into())
    );
    assert_eq!(
        judge(kept, 200, "<html>"),
        Verdict::Gone("the body is not JSON: '<html>'".into())
    );
    assert_eq!(
        judge(kept, 500, ""),
        Verdict::Failed("the status is 500, not 200".into())
    );
    assert!(gone(
        "json('$.kvs[0].value') == base64(row.user)",
        200,
        r#"{"header":{}}"#
    ));
    let one = "count('$.items') == 1";
    assert!(gone(one, 200, r#"{"items":[]}"#));
    assert!(!gone(one, 200, r#"{"items":[1,2]}"#));
    assert!(!gone("count('$.items') == 0", 200, r#"{"items":[1]}"#));
    assert_eq!(
        judge("json('$.user') contains 'x'", 200, "{}"),
        Verdict::Gone("`$.user` is nothing, and should contain 'x'".into())
    );
}

/// A mistake is reported with its position and a suggested fix.
#[test]
fn mistakes_have_a_place() {
    for (text, place, help) in [
        ("body == {{ id }}", "{{", "write `body == id`"),
        ("body == '{{ id }}'", "{{", "write `body == id`"),
        ("status = 200", "=", "write `==`"),
        ("statsu == 200", "statsu", "did you mean `status`?"),
        ("json($.a) == 1", "$", "texts stand in quotes: `'$.key'`"),
        (
            "status == 200 status",
            "status",
            "join conditions with `&&` or `||`",
        ),
        ("status == ", "", "write `status == 200`"),
        ("header('a' == 1", "==", "add `)`"),
        ("body contains 'x", "'x", "close it with `'`"),
        (
            "status == 700",
            "status == 700",
            "a final status is from 200 to 599",
        ),
        ("status == 'ok'", "status == 'ok'", "compare it with a number"),
        (
            "1 == 1",
            "1 == 1",
            "compare `status`, `body`, `header('x')` or `json('$.x')`",
        ),
        ("duration < 300", "duration < 300", "write `duration < 300ms`"),
        ("duration < 0ms", "duration < 0ms", "write `duration < 300ms`"),
        (
            "status > 600",
            "status > 600",
            "a final status is from 200 to 599",
        ),
        (
            "600 <= status",
            "600 <= status",
            "a final status is from 200 to 599",
        ),
        ("size < 0", "size < 0", "compare it with a number from 0 on"),
        (
            "status == 200 && size > 0 && status == 201",
            "status == 200 && size > 0 && status == 201",
            "join them with `||`",
        ),
    ] {
        let flaw = Check::parse(text).unwrap_err();
        assert_eq!(
            (&text[flaw.start..flaw.end], flaw.help.as_str()),
            (place, help),
            "{text}"
        );
    }
    for possible in [
        "600 > status",
        "status >= 200 && status < 300",
        "size >= 0",
        "status == 200 || status == 201",
    ] {
        assert!(Check::parse(possible).is_ok(), "{possible}");
    }
    let flaw = Check::parse("json('$.a') == row.usr")
        .unwrap()
        .bind(&scope())
        .unwrap_err();
    assert_eq!(flaw.help, "did you mean `user`?");
}

proptest::proptest! {
    /// No text makes the reader panic, and every place lies in the text.
    #[test]
    fn any_text_is_read_or_refused(text in "[a-z0-9 ()!&|=<>'\"$.,\\\\\u{fc}-]*") {
        if let Err(flaw) = Check::parse(&text) {
            proptest::prop_assert!(text.get(flaw.start..flaw.end).is_some(), "{flaw:?}");
        }
    }
}
