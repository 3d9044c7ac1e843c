//! Values in texts, and mistakes with their place.

use super::*;

fn scope() -> Scope {
    Scope {
        columns: vec!["user".into(), "age".into()],
        environment: [("TOKEN".to_owned(), "s3cret".to_owned())].into(),
        ports: vec![("web".into(), 8080), ("redis".into(), 6379)],
        folder: None,
        ..Scope::default()
    }
}

fn write(text: &str, within: Within, row: &[&str]) -> String {
    let row: Vec<String> = row.iter().map(|cell| (*cell).to_owned()).collect();
    let bound = Template::parse(text).unwrap().bind(&scope(), within).unwrap();
    let mut out = String::new();
    let values = Values {
        id: "r-7",
        n: 7,
        row: &row,
        captured: "",
    };
    bound.write(&values, &mut out);
    out
}

/// Whatever stands in a row, it stays one value of the text around it.
#[test]
fn values_stay_values() {
    for (text, within, row, expected) in [
        (
            "/u/{{ row.user }}?n={{n}}",
            Within::Url,
            "a b/\u{fc}",
            "/u/a%20b%2F%C3%BC?n=7",
        ),
        (
            "{\"u\": \"{{ row.user }}\"}",
            Within::Json,
            "a\"b\\\n",
            "{\"u\": \"a\\\"b\\\\\\n\"}",
        ),
        ("{\"u\": {{ row.user }}}", Within::Json, "12.5", "{\"u\": 12.5}"),
        ("{\"u\": {{ row.user }}}", Within::Json, "012", "{\"u\": \"012\"}"),
        ("{\"u\": {{ id }}}", Within::Json, "", "{\"u\": \"r-7\"}"),
        (
            "Bearer {{ row.user }}",
            Within::Header,
            "a\r\nX: 1",
            "Bearer a  X: 1",
        ),
        ("{{ row.user | base64 }}", Within::Text, "v", "dg=="),
        ("{{ row.user | base64 }}", Within::Url, "v", "dg%3D%3D"),
        ("{{ row.user | raw }}", Within::Url, "a/b", "a/b"),
        (
            "{{ \"{{\" }}name}} {{ '{' }}{{ n }}",
            Within::Text,
            "",
            "{{name}} {7",
        ),
        (
            "{{env.TOKEN}}:{{port}}:{{port.redis}}",
            Within::Text,
            "",
            "s3cret:8080:6379",
        ),
    ] {
        assert_eq!(write(text, within, &[row, "1"]), expected, "{text}");
    }
}

/// A mistake is reported with its position and a suggested fix.
#[test]
fn mistakes_have_a_place() {
    for (text, place, help) in [
        ("a {{ idd }}", "idd", "did you mean `id`?"),
        ("{{ id | base46 }}", "base46", "did you mean `base64`?"),
        ("{{ row }}", "row", "write `row.user`"),
        ("{{ id", "{{ id", "end the value with `}}`"),
        ("x{{ }}", "{{ }}", "write a value such as `{{ id }}`"),
    ] {
        let flaw = Template::parse(text).unwrap_err();
        assert_eq!(
            (&text[flaw.start..flaw.end], flaw.help.as_str()),
            (place, help),
            "{text}"
        );
    }
    for (text, place, help) in [
        ("{{ row.usr }}", "row.usr", "did you mean `user`?"),
        ("{{ env.NOPE }}", "env.NOPE", "set it: `export NOPE=...`"),
        ("{{ port.rediss }}", "port.rediss", "did you mean `redis`?"),
    ] {
        let flaw = Template::parse(text)
            .unwrap()
            .bind(&scope(), Within::Text)
            .unwrap_err();
        assert_eq!(
            (&text[flaw.start..flaw.end], flaw.help.as_str()),
            (place, help),
            "{text}"
        );
    }
}

proptest::proptest! {
    /// Any text in a row comes back out of the JSON it was put into.
    #[test]
    fn json_gives_back_what_was_put_in(cell in ".*") {
        let body = write("{\"u\": \"{{ row.user }}\", \"v\": [\"x\", \"{{row.user}}\"]}", Within::Json, &[&cell, ""]);
        let value: serde_json::Value = serde_json::from_str(&body).unwrap();
        proptest::prop_assert_eq!(value["u"].as_str(), Some(cell.as_str()));
        proptest::prop_assert_eq!(value["v"][1].as_str(), Some(cell.as_str()));
    }

    /// No text makes the reader of templates panic.
    #[test]
    fn any_text_is_read_or_refused(text in "[{} a-z.|\"\u{fc}]*") {
        let _ = Template::parse(&text);
    }
}
