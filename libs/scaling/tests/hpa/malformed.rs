//! Files that cannot be evaluated.

use serde_json::{Value, json};
use tally_scaling::hpa::cases::evaluate;

fn assert_problems(text: &str, expected: &[(&str, &str)]) {
    let problems = evaluate(text).unwrap_err();
    let found: Vec<(&str, &str)> = problems
        .iter()
        .map(|problem| (problem.row.as_str(), problem.field.as_str()))
        .collect();
    assert_eq!(found, expected, "{text}\n{problems:#?}");
    assert!(problems.iter().all(|problem| !problem.message.is_empty()));
}

#[test]
fn a_file_without_rows_is_refused() {
    for text in ["", "{}", "[]"] {
        assert_problems(text, &[("file", "")]);
    }
}

#[test]
fn every_invalid_row_is_reported_by_name() {
    assert_problems(
        r#"[7, {}, {"id": "a", "kind": "vertical"}, {"src": "s"}]"#,
        &[("row 1", ""), ("row 2", "kind"), ("a", "kind"), ("s", "kind")],
    );
}

/// The kind of a row, the path of a field, and an invalid value for the first key of that path.
const INVALID_FIELDS: &[(&str, &str, &str)] = &[
    ("object_avg", "compat", r#""1.2""#),
    ("object_avg", "target", "0"),
    ("object_avg", "total", r#""x""#),
    ("pods", "cur", "-1"),
    ("pods", "exp", "1.5"),
    ("pods", "tol", "[0.1, 0.1, 0.1]"),
    ("pods", "tol[1]", "[0.1, -1]"),
    ("pods", "pods[0].st", r#"[{"v": 1, "st": "okay"}]"#),
    ("pods", "pods[1].v", r#"[{"st": "missing"}, {"st": "ok"}]"#),
    ("pods", "pods[0]", "[3]"),
    ("rate", "up_events[0].age", r#"[{"n": 1}]"#),
    ("rate", "up.policies[0][1]", r#"{"policies": [["Pods", 0, 15]]}"#),
    (
        "rate",
        "up.policies[0][2]",
        r#"{"policies": [["Percent", 5, 1801]]}"#,
    ),
    ("rate", "up.policies[0][0]", r#"{"policies": [["Few", 1, 1]]}"#),
    ("rate", "up.policies[0]", r#"{"policies": [4]}"#),
    ("rate", "up.select", r#"{"select": "Most"}"#),
    ("reconcile", "cond", r#""ScalingActive=Maybe/X""#),
    (
        "reconcile",
        "metric.pods",
        r#"{"kind": "resource", "target": 50}"#,
    ),
    ("reconcile", "behavior", r#"{"up": {"policies": []}}"#),
];

#[test]
fn an_invalid_field_is_reported_by_path() {
    for &(kind, path, value) in INVALID_FIELDS {
        let mut file = json!([{"kind": kind, "cur": 1, "exp": 1, "pre": 2, "max": 9, "target": 5, "total": 5, "pods": []}]);
        evaluate(&file.to_string()).unwrap();

        let key = path.split(['.', '[']).next().unwrap();
        file[0][key] = serde_json::from_str::<Value>(value).unwrap();
        assert_problems(&file.to_string(), &[("row 1", path)]);
    }
}
