//! Every released key and value is still accepted, and all spellings of one mean the same.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use serde_json::Value;
use tally_config::{Experiment, meanings, parse, parse_with, schema};
use tally_platform_config::{PlatformExperiment, format, parse_live};

/// The path of each key in a released schema, followed by the values that it lists. Lines are only ever added.
const RELEASED: &str = include_str!("released-keys.txt");

/// The schemas that can apply at `path`, each with an inline table that has `@` in place of the value.
fn schemas_at<'a>(schema: &'a Value, path: &[&str], written: &str, found: &mut Vec<(&'a Value, String)>) {
    let alternatives = ["oneOf", "anyOf"]
        .into_iter()
        .filter_map(|key| schema[key].as_array());
    for alternative in alternatives.flatten() {
        schemas_at(alternative, path, written, found);
    }
    if let Some(items) = schema.get("items") {
        schemas_at(items, path, &written.replace('@', "[@]"), found);
    }
    match path.split_first() {
        None => found.push((schema, written.to_owned())),
        Some((key, rest)) => {
            if let Some(property) = schema["properties"].get(key) {
                schemas_at(
                    property,
                    rest,
                    &written.replace('@', &format!("{{ {key} = @ }}")),
                    found,
                );
            }
        }
    }
}

fn accepts(schema: &Value, value: &Value) -> bool {
    let name = value
        .as_str()
        .unwrap_or_default()
        .replace("fixed-1", "fixed-[0-9]+");
    let mut pattern = schema["pattern"].as_str().unwrap_or("^").split(['(', '|', ')']);
    schema["enum"]
        .as_array()
        .is_some_and(|values| values.contains(value))
        || schema["const"] == *value
        || pattern.any(|part| part == name)
}

/// The codes with which the reader refuses a file that has nothing but this inline table.
fn refusals(table: &str) -> Vec<String> {
    let file = format!("{}\n", &table[1..table.len() - 1]);
    let all = parse(&file, format()).unwrap_err().into_iter();
    all.map(|found| found.code)
        .filter(|code| ["F0101", "F0201", "F0206", "F0207"].contains(&code.as_str()))
        .collect()
}

#[test]
fn released_keys_and_values_are_still_accepted() {
    let schema = schema(format());
    for line in RELEASED.lines() {
        let mut words = line.split(' ');
        let path: Vec<&str> = words.next().unwrap().split('.').collect();
        let mut found = Vec::new();
        schemas_at(&schema, &path, "@", &mut found);
        let (_, table) = found.first().unwrap_or_else(|| panic!("the schema lacks {line}"));
        assert_eq!(refusals(&table.replace('@', "{}")), [""; 0], "{line}");
        for value in words {
            let parsed: Value = serde_json::from_str(value).unwrap();
            let accepting = found.iter().find(|(schema, _)| accepts(schema, &parsed));
            let (_, table) = accepting.unwrap_or_else(|| panic!("the schema lacks {value} of {path:?}"));
            assert_eq!(
                refusals(&table.replace('@', value)),
                [""; 0],
                "{value} of {path:?}"
            );
        }
    }
    assert_eq!(
        refusals("{ load = [{ expr = { kind = 'nonsense', nonsense = 1 } }] }"),
        ["F0206", "F0201"]
    );
}

const START: &str = "version = 1\nname = 'x'\ntrials = 6\nphases = { measure = '1s' }\n";
const LOAD: &str = "[[load]]\nname = 'a'\npattern = 'constant'\nrate = '5/s'\n";

fn service(target: &str, overrides: &[(&str, &str)]) -> Experiment {
    let text = format!("{START}[target]\ncommand = ['x']\n{target}\n{LOAD}request = 'GET /'");
    let overrides: Vec<_> = overrides
        .iter()
        .map(|(key, value)| ((*key).to_owned(), (*value).to_owned()))
        .collect();
    parse_with(&text, &overrides, format()).unwrap()
}

#[test]
fn an_override_replaces_a_key_in_any_spelling() {
    let names = ["ready_timeout", "ready-timeout", "patience"];
    let wanted = service("ready_timeout = '7s'", &[]);
    assert_ne!(wanted, service("", &[]));
    for written in names {
        assert_eq!(service(&format!("{written} = '7s'"), &[]), wanted);
        for set in names {
            assert_eq!(
                service(&format!("{written} = '1s'"), &[(&format!("target.{set}"), "7s")]),
                wanted
            );
        }
        assert_eq!(
            meanings(&format!("target.{written}"), format())[0].name,
            "ready_timeout"
        );
    }
}

#[test]
fn names_that_users_choose_keep_their_spelling() {
    let experiment = service("headers = { x-a = '1' }", &[("target.headers.x_a", "'2'")]);
    let names: Vec<&String> = experiment
        .service()
        .unwrap()
        .headers
        .iter()
        .map(|(name, _)| name)
        .collect();
    assert_eq!(names, ["x-a", "x_a"]);
}

#[test]
fn live_changes_a_key_in_either_spelling_but_not_in_both() {
    let file =
        |live: &str| format!("{START}platform.scale-down-after = '1s'\n{LOAD}expr = ['1+1']\n[live]\n{live}");
    let once = "platform.scale_down_after = '9s'";
    let live = parse_live(&file(once), &[], format()).unwrap();
    assert_eq!(live.platform().timing.scale_down_after.as_secs(), 9);
    let twice = file(&format!("{once}\nplatform.scale-down-after = '8s'"));
    assert_eq!(parse(&twice, format()).unwrap_err()[0].code, "F0209");
}
