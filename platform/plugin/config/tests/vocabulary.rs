//! `tally explain` knows every name of an experiment file.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use tally_config::{meanings, parse, parse_condition, vocabulary};
use tally_platform_config::format;

fn names(topic: &str) -> Vec<&'static str> {
    let all = vocabulary(format()).into_iter();
    let names: Vec<_> = all
        .filter(|meaning| meaning.topic == topic)
        .map(|meaning| meaning.name)
        .collect();
    assert!(!names.is_empty(), "{topic}");
    names
}

/// Every name has an explanation that is a sentence, and is found under itself; keys under their path as well.
#[test]
fn every_name_is_explained() {
    for meaning in vocabulary(format()) {
        assert!(
            meaning.help.ends_with(['.', '`', ')']) && meaning.help.len() > 5,
            "{meaning:?}"
        );
        assert!(
            !meaning.help.contains("[`"),
            "a link for programmers: {meaning:?}"
        );
        assert!(meanings(meaning.name, format()).contains(&meaning), "{meaning:?}");
        if meaning.is_key {
            assert!(
                meanings(&meaning.place, format()).contains(&meaning),
                "{meaning:?}"
            );
        }
    }
    for name in [
        "kalman",
        "fixed-3",
        "pbft",
        "node-kill",
        "mmpp",
        "latency",
        "p99",
        "F0412",
        "f0501",
        "platform.work.mul.mean",
    ] {
        assert!(!meanings(name, format()).is_empty(), "{name}");
    }
    assert!(meanings("nonsense", format()).is_empty());
}

/// The explained functions and windows are those that files can use.
#[test]
fn documented_functions_and_windows_parse() {
    let mut metrics = format().metrics();
    metrics.push(tally_config::Metric::custom(
        "items",
        tally_config::Custom::Numbers,
    ));
    for function in names("Functions of metrics") {
        let metric = match function {
            "rate" | "count" => "lost",
            "sum" => "metric.items",
            _ => "latency",
        };
        let condition = format!(
            "{function}({metric}) < 1{}",
            if metric == "latency" { "s" } else { "" }
        );
        assert!(parse_condition(&condition, &metrics).is_ok(), "{condition}");
    }
    for time in names("Parts of a trial") {
        let chaos = format()
            .templates()
            .into_iter()
            .find(|(name, _)| *name == "chaos");
        let chaos = chaos.unwrap().1;
        let file = chaos.replace("when = \"steady\"", &format!("when = \"{time}\""));
        assert!(file.contains(time) && parse(&file, format()).is_ok(), "{time}");
    }
}
