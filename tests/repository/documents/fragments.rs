//! Checks the code blocks that show a part of an experiment, by completing them.

use toml::{Table, Value};

use super::{blocks, pages};

/// What every experiment here begins with.
const HEAD: &str = r#"
version = 1
name = "whole"
trials = 6
phases = { measure = "2m", drain = "10s" }

[[load]]
name = "background"
pattern = "constant"
rate = "10/s"
"#;

/// The rest of an experiment for the platform, for a program and for a workload.
const TARGETS: [&str; 3] = [
    "expr = { kind = 'flat' }",
    "request = 'GET /'\n[target]\ncommand = ['./server', '{{ port }}', '{{ folder }}']",
    "request = 'GET /'\n[target]\nworkload = 'shop/deployment/checkout'\n[safety]\ncontexts = ['kind-shop']",
];

/// The problems of `fragment` with each target; nothing if it is valid with one of them.
fn problems(fragment: &str) -> Option<Vec<String>> {
    let fragment: Table = match fragment.parse() {
        Ok(fragment) => fragment,
        Err(error) => return Some(vec![format!("{error}")]),
    };
    let format = tally::registry().format.with_compose(
        |_| {
            Ok(["etcd-0", "etcd-1"]
                .map(|name| tally_config::ComposeService {
                    name: name.to_owned(),
                    replicas: 1,
                })
                .into())
        },
        "".as_ref(),
    );
    let with = |target: &str| {
        let mut whole: Table = format!("{HEAD}{target}").parse().unwrap();
        for (key, value) in fragment.clone() {
            match (whole.get_mut(&key), value) {
                (Some(Value::Array(known)), Value::Array(more)) => known.extend(more),
                (_, value) => drop(whole.insert(key, value)),
            }
        }
        let problems = tally_config::parse(&whole.to_string(), &format).err()?;
        Some(format!("{problems:?}"))
    };
    TARGETS.into_iter().map(with).collect()
}

/// Every part of an experiment on a page is valid in a whole one.
#[test]
fn parts_of_experiments_on_pages_are_valid() {
    let mut seen = 0;
    for (page, text) in pages() {
        for block in blocks(&text, "toml") {
            if !block.contains("version = 1") {
                seen += 1;
                assert_eq!(problems(block), None, "{page}:\n{block}");
            }
        }
    }
    assert!(seen > 10, "only {seen} parts were found");
    assert!(problems("[[fault]]\nname = 'a'\nkind = 'melt'\nat = '1s'\nfor = '1s'").is_some());
}
