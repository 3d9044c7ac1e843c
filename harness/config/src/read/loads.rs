//! Reads `[[load]]`: each pattern has its own keys and refuses those of the others.

use std::time::Duration;

use tally_workloads::{Keys, PATTERN_KEYS, Pattern, PatternKind, Rate, Shape, ValueType};

use crate::diagnose::Diagnostics;
use crate::read::{Reader, ask, expressions, target};
use crate::section::Kind;
use crate::{Load, RequestSpec};

/// Keys that only a service of the user's own knows.
const OF_A_SERVICE: &[&str] = &[
    "request",
    "requests",
    "headers",
    "body",
    "body_file",
    "data",
    "rows",
    "targets",
    "writes",
    "reads",
    "capture",
];

/// Reads one load of Tally's own platform.
pub(crate) fn read(reader: &Reader<'_>, diagnostics: &mut Diagnostics) -> Option<Load> {
    let name = reader.name("name", diagnostics);
    let pattern = pattern(reader, diagnostics);
    let shape = crate::key::LOAD.key("expr").and_then(|key| match &key.kind {
        kind @ Kind::Expressions { .. } => expressions::read(reader, kind, diagnostics),
        _ => None,
    });
    if !reader.has("expr") {
        diagnostics
            .at(&reader.place, "F0202", "`expr` is missing in [[load]]")
            .label("in this table")
            .help("add `expr = { kind = \"flat\" }`: what is asked; or `[target]`, to ask a service of your own");
    }
    target::refuse(reader, OF_A_SERVICE, target::NEEDS, diagnostics);
    Some(Load {
        name: name?.to_owned(),
        pattern: pattern?,
        shape: shape?,
    })
}

/// Reads one load of a service, and its requests.
pub(crate) fn of_service(reader: &Reader<'_>, diagnostics: &mut Diagnostics) -> Option<(Load, RequestSpec)> {
    let name = reader.name("name", diagnostics);
    let pattern = pattern(reader, diagnostics);
    let ask = ask::ask(reader, diagnostics);
    target::refuse(reader, &["expr"], "a service is asked by `request`", diagnostics);
    let load = Load {
        name: name?.to_owned(),
        pattern: pattern?,
        shape: Shape::Fixed { list: Vec::new() },
    };
    Some((load, ask?))
}

fn pattern(reader: &Reader<'_>, diagnostics: &mut Diagnostics) -> Option<Pattern> {
    let before = diagnostics.count();
    let name = reader.choice("pattern", diagnostics);
    // Values of all keys, so that every wrong one is reported.
    for (key, takes, _) in PATTERN_KEYS {
        value(reader, key, *takes, diagnostics);
    }
    let kind = PatternKind::named(name?)?;
    keys_of(reader, kind, diagnostics);
    let pattern = (kind.read)(&Values(reader));
    if diagnostics.count() == before && pattern.is_silent() {
        let key = kind.required[kind.required.len().min(2) - 1];
        diagnostics
            .at(&reader.place_of(key), "F0205", "this load never sends anything")
            .label("no requests")
            .help("write a rate above 0");
    }
    (diagnostics.count() == before).then_some(pattern)
}

fn has(kind: &PatternKind, key: &str) -> bool {
    kind.required.contains(&key) || kind.optional.contains(&key)
}

/// Whether a key has a value that it takes; what is wrong with it is reported.
fn value(reader: &Reader<'_>, key: &str, takes: ValueType, diagnostics: &mut Diagnostics) -> bool {
    match takes {
        ValueType::Rate => reader.rate(key, diagnostics).is_some(),
        ValueType::Time(_) => reader.duration(key, diagnostics).is_some(),
        ValueType::Number(..) => reader.integer(key, diagnostics).is_some(),
        ValueType::Counts => reader.counts(key, diagnostics).is_some(),
    }
}

/// The values of a table; what is wrong with them was reported before.
struct Values<'a, 'b>(&'a Reader<'b>);

impl Keys for Values<'_, '_> {
    fn rate(&self, key: &str) -> Rate {
        self.0.rate(key, &mut Diagnostics::default()).unwrap_or_default()
    }
    fn time(&self, key: &str) -> Duration {
        self.0
            .duration(key, &mut Diagnostics::default())
            .unwrap_or_default()
    }
    fn number(&self, key: &str) -> u32 {
        self.0
            .integer(key, &mut Diagnostics::default())
            .unwrap_or_default() as u32
    }
    fn counts(&self, key: &str) -> Vec<u32> {
        self.0
            .counts(key, &mut Diagnostics::default())
            .unwrap_or_default()
    }
}

fn keys_of(reader: &Reader<'_>, kind: &PatternKind, diagnostics: &mut Diagnostics) {
    let name = kind.name;
    for key in kind.required.iter().filter(|key| !reader.has(key)) {
        let example = crate::key::LOAD
            .key(key)
            .map_or_else(String::new, |key| key.kind.example());
        diagnostics
            .at(
                &reader.place,
                "F0202",
                format!("`{key}` is missing for `pattern = \"{name}\"`"),
            )
            .label("in this table")
            .help(format!("add `{key} = {example}`"));
    }
    let foreign = PATTERN_KEYS.iter().map(|(key, ..)| *key);
    for key in foreign.filter(|key| reader.has(key) && !has(kind, key)) {
        let owners: Vec<String> = PatternKind::ALL
            .iter()
            .filter(|kind| has(kind, key))
            .map(|owner| format!("`{}`", owner.name))
            .collect();
        diagnostics
            .at(
                &reader.key_place(key),
                "F0210",
                format!("`{key}` means nothing for `pattern = \"{name}\"`"),
            )
            .label("without effect")
            .help(format!("leave it out; it belongs to {}", owners.join(" and ")));
    }
}
