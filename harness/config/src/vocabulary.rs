//! Every name in experiment files, reports and errors with its meaning, for `tally explain`.
//!
//! Keys and their values come from the tables that the reader uses, so that every valid name is explained.

use tally_expression::code;
use tally_history::other_names;

use crate::CODES;
use crate::key::TOP;
use crate::section::{Key, Kind, Section, Word};

/// What one name means in one place; a name may mean several things.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Meaning {
    /// The topic that it is listed under: `Policies`, `Keys of [platform]`.
    pub topic: String,
    /// The name as written; for a key, without its table.
    pub name: &'static str,
    /// Where it is written, as a path in the file: `platform.scaler`; empty for names that are not in files.
    pub place: String,
    /// The explanation; its first sentence says the most.
    pub help: &'static str,
    /// The allowed values, for a key that takes one of several names.
    pub values: &'static [Word],
}

/// The topic headings for the values of keys.
const TOPICS: &[(&str, &str)] = &[
    ("platform.scaler", "Policies"),
    ("platform.protocol", "Protocols"),
    ("platform.suite", "Signatures and digests"),
    ("platform.leader", "What follows when a leader is gone"),
    ("platform.dispatch", "When a task is sent"),
    ("fault.kind", "Kinds of faults"),
    ("fault.role", "Whom a fault hits"),
    ("fault.pick", "How many a fault hits"),
    ("fault.part", "Parts of the control plane"),
    ("load.pattern", "Load patterns"),
    ("load.expr.kind", "Shapes of expressions"),
];

/// The meaning of `fixed-N`, where N is any number.
const FIXED: Word = (
    "fixed-N",
    "N sets per operation, whatever comes: `fixed-1` to `fixed-64`.",
);

/// Parts of a trial that an expectation can be about.
const TIMES: &[Word] = &[
    ("measure", "The measure phase."),
    (
        "before",
        "The measure phase up to the first fault, the warm-up if that is empty. If it does not hold, nothing is injected.",
    ),
    ("during", "While a fault lasts; `during:NAME` for one of them."),
    (
        "after",
        "From the end of a fault to the next one; `after:NAME` for one of them.",
    ),
    ("steady", "The measure phase without the time of faults."),
    ("always", "The whole trial, warm-up and drain included."),
];

/// The aggregate functions.
const FUNCTIONS: &[Word] = &[
    (
        "p99",
        "A percentile, `p50` to `p99.99`: so many percent are not larger.",
    ),
    ("median", "The same as `p50`."),
    ("avg", "The arithmetic mean."),
    ("min", "The smallest."),
    ("max", "The largest."),
    ("rate", "A counter over the requests that were due, 0 to 1."),
    ("count", "How many."),
];

/// Errors of expressions, which have a crate of their own.
const EXPRESSION_CODES: &[&str] = &[
    code::SYNTAX,
    code::TOO_LARGE,
    code::ZERO_DIVISOR,
    code::TOO_DEEP,
    code::CHARACTER,
    code::NUMBER,
    code::OVERFLOW,
    code::REPORT_FORM,
];

/// Every name, topic by topic, each once per topic.
pub fn vocabulary() -> Vec<Meaning> {
    let mut all: Vec<Meaning> = Vec::new();
    for meaning in everything() {
        let known = |other: &Meaning| other.topic == meaning.topic && other.name == meaning.name;
        if !all.iter().any(known) {
            all.push(meaning);
        }
    }
    all
}

/// What a name means: a value, a key with or without its tables (`scaler`, `platform.scaler`), a metric, an error code.
pub fn meanings(name: &str) -> Vec<Meaning> {
    let fixed = name
        .strip_prefix("fixed-")
        .is_some_and(|sets| sets.parse::<u32>().is_ok());
    let percentile = name
        .strip_prefix('p')
        .is_some_and(|share| share.parse::<f64>().is_ok());
    let name = match name {
        _ if fixed => FIXED.0,
        _ if percentile => FUNCTIONS[0].0,
        name => name,
    };
    let all = if name.contains('.') {
        everything()
    } else {
        vocabulary()
    };
    let metrics = crate::metrics();
    let other = other_names(&metrics).filter(|(other, _)| *other == name);
    all.into_iter()
        .filter(|meaning| {
            meaning.name.eq_ignore_ascii_case(name) || (meaning.is_key() && meaning.place == name)
        })
        .chain(other.map(|word| Meaning::of("No metric, but", "", word)))
        .collect()
}

impl Meaning {
    fn of(topic: &str, place: &str, (name, help): Word) -> Self {
        Self {
            topic: topic.to_owned(),
            name,
            place: place.to_owned(),
            help,
            values: &[],
        }
    }

    /// True for a key of the file, false for what is written as a value, for metrics and codes.
    pub fn is_key(&self) -> bool {
        self.topic.starts_with(KEYS)
    }

    /// The first sentence of the explanation, for lists.
    pub fn first_sentence(&self) -> &'static str {
        let end = self.help.find(". ").map_or(self.help.len(), |end| end + 1);
        &self.help[..end]
    }
}

/// How topics of keys begin.
const KEYS: &str = "Keys of ";

fn everything() -> Vec<Meaning> {
    let (mut values, mut keys) = (Vec::new(), Vec::new());
    walk(&TOP, "", &mut values, &mut keys);
    // The meanings that people ask for most come first, the rest in the order of the file.
    values.sort_by_key(|value| {
        let known = TOPICS.iter().position(|(place, _)| *place == value.place);
        known.unwrap_or(TOPICS.len())
    });
    let metrics = crate::metrics()
        .into_iter()
        .map(|metric| (metric.name(), metric.help()));
    let of = |topic, place, words: &[Word]| -> Vec<Meaning> {
        words
            .iter()
            .map(|word| Meaning::of(topic, place, *word))
            .collect()
    };
    let metrics: Vec<Word> = metrics.collect();
    let rest = [
        of("Metrics", "expect.that", &metrics),
        of("Functions of metrics", "expect.that", FUNCTIONS),
        of("Parts of a trial", "expect.when", TIMES),
    ];
    let of_expressions = EXPRESSION_CODES
        .iter()
        .filter_map(|code| Some((*code, code::code_help(code)?)));
    let mut codes: Vec<Word> = CODES.iter().copied().chain(of_expressions).collect();
    codes.sort_unstable();
    values
        .into_iter()
        .chain(rest.into_iter().flatten())
        .chain(keys)
        .chain(of("Error codes", "", &codes))
        .collect()
}

/// The keys of a table and of those in it, and the names that they take.
fn walk(section: &'static Section, path: &str, values: &mut Vec<Meaning>, keys: &mut Vec<Meaning>) {
    let place = |key: &Key| {
        if path.is_empty() {
            key.name.to_owned()
        } else {
            format!("{path}.{}", key.name)
        }
    };
    for key in section.keys {
        let place = place(key);
        let words = key.kind.words();
        let topic = TOPICS.iter().find(|(known, _)| *known == place);
        let topic = topic.map_or_else(
            || format!("Values of `{place}`"),
            |(_, topic)| (*topic).to_owned(),
        );
        values.extend(words.iter().map(|word| Meaning::of(&topic, &place, *word)));
        if matches!(key.kind, Kind::Scaler { .. }) {
            values.push(Meaning::of(&topic, &place, FIXED));
        }
        keys.push(Meaning {
            values: words,
            ..Meaning::of(&format!("{KEYS}{}", section.title), &place, (key.name, key.doc))
        });
    }
    for key in section.keys {
        let place = place(key);
        match key.kind {
            Kind::Table(inner) | Kind::Tables(inner) => walk(inner, &place, values, keys),
            Kind::Expressions { shape, fixed } => {
                walk(shape, &place, values, keys);
                walk(fixed, &place, values, keys);
            }
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Every name has an explanation that is a sentence, and is found under itself; keys under their path as well.
    #[test]
    fn every_name_is_explained() {
        for meaning in vocabulary() {
            assert!(
                meaning.help.ends_with(['.', '`', ')']) && meaning.help.len() > 5,
                "{meaning:?}"
            );
            assert!(
                !meaning.help.contains("[`"),
                "a link for programmers: {meaning:?}"
            );
            assert!(meanings(meaning.name).contains(&meaning), "{meaning:?}");
            if meaning.is_key() {
                assert!(meanings(&meaning.place).contains(&meaning), "{meaning:?}");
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
            assert!(!meanings(name).is_empty(), "{name}");
        }
        assert!(meanings("nonsense").is_empty());
    }

    /// The explained functions and windows are those that files can use.
    #[test]
    fn functions_and_times_are_those_of_files() {
        for (function, _) in FUNCTIONS {
            let metric = if matches!(*function, "rate" | "count") {
                "lost"
            } else {
                "latency"
            };
            let condition = format!(
                "{function}({metric}) < 1{}",
                if metric == "latency" { "s" } else { "" }
            );
            assert!(crate::parse_condition(&condition).is_ok(), "{condition}");
        }
        for (time, _) in TIMES {
            let chaos = crate::templates().iter().find(|(name, _)| *name == "chaos");
            let chaos = chaos.unwrap().1;
            let file = chaos.replace("when = \"steady\"", &format!("when = \"{time}\""));
            assert!(file.contains(time) && crate::parse(&file).is_ok(), "{time}");
        }
    }
}
