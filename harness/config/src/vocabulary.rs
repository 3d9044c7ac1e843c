//! Every name in experiment files, reports and errors with its meaning, for `tally explain`.
//!
//! Keys and their values come from the tables that the reader uses, so that every valid name is explained.

use tally_history::other_names;

use crate::Format;
use crate::code::CODES;
use crate::keys::{Section, Word};
use crate::read::FileKeys;

/// What one name means in one place; a name may mean several things.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Meaning {
    /// The topic that it is listed under: `Load patterns`, `Keys of [target]`.
    pub topic: String,
    /// The name as written; for a key, without its table.
    pub name: &'static str,
    /// Where it is written, as a path in the file: `target.url`; empty for names that are not in files.
    pub place: String,
    /// The explanation; its first sentence says the most.
    pub help: &'static str,
    /// True for a key of the file, false for values, metrics and codes.
    pub is_key: bool,
    /// The allowed values, for a key that takes one of several names.
    pub values: &'static [Word],
}

/// The topic headings for the values of keys.
const TOPICS: &[(&str, &str)] = &[
    ("fault.kind", "Kinds of faults"),
    ("fault.pick", "How many instances a fault targets"),
    ("load.pattern", "Load patterns"),
];

/// Parts of a trial that an expectation can be about.
const TRIAL_PARTS: &[Word] = &[
    ("measure", "The measure phase."),
    (
        "before",
        "The measure phase up to the first fault, or the warm-up if that is empty. If the condition is false, nothing is injected.",
    ),
    ("during", "While a fault lasts; `during:NAME` for one of them."),
    (
        "after",
        "From the end of each fault to the start of the next; `after:NAME` only after that fault.",
    ),
    ("steady", "The measure phase, excluding the faults."),
    ("always", "The whole trial, warm-up and drain included."),
];

/// The aggregate functions.
const FUNCTIONS: &[Word] = &[
    (
        "p99",
        "A percentile, `p50` to `p99.99`: that percentage of the values is no larger.",
    ),
    ("median", "The same as `p50`."),
    ("avg", "The arithmetic mean."),
    ("min", "The smallest value."),
    ("max", "The largest value."),
    (
        "rate",
        "A counter divided by the number of requests that were due: 0 to 1. For a custom metric, the share of its samples that are not 0.",
    ),
    (
        "count",
        "The value of a counter, or the number of samples of a custom metric.",
    ),
    ("sum", "The sum of the samples of a custom metric."),
];

/// Every name, topic by topic, each once per topic.
pub fn vocabulary(format: &Format) -> Vec<Meaning> {
    let mut all: Vec<Meaning> = Vec::new();
    for meaning in all_meanings(format) {
        let is_duplicate = |other: &Meaning| other.topic == meaning.topic && other.name == meaning.name;
        if !all.iter().any(is_duplicate) {
            all.push(meaning);
        }
    }
    all
}

/// What a name means: a value, a key with or without its tables (`url`, `target.url`), a metric, an error code.
pub fn meanings(name: &str, format: &Format) -> Vec<Meaning> {
    let is_percentile = name
        .strip_prefix('p')
        .is_some_and(|share| share.parse::<f64>().is_ok());
    // All percentiles share one entry.
    let name = if is_percentile { "p99" } else { name };
    // A value such as `fixed-3` is listed as `fixed-N`.
    let numbered = name
        .rsplit_once('-')
        .filter(|(_, number)| number.parse::<u32>().is_ok());
    let numbered = numbered.map(|(stem, _)| format!("{stem}-N"));
    // A table may occur under several paths, of which `vocabulary` keeps only the first.
    let all = if name.contains('.') {
        all_meanings(format)
    } else {
        vocabulary(format)
    };
    let metrics = format.metrics();
    let non_metrics = other_names(&metrics).filter(|(other, _)| *other == name);
    all.into_iter()
        .filter(|meaning| {
            // A key may be asked for with its table in front.
            let table = if meaning.is_key {
                meaning.place.strip_suffix(meaning.name)
            } else {
                None
            };
            let unqualified_name = table.and_then(|table| name.strip_prefix(table)).unwrap_or(name);
            meaning.name.eq_ignore_ascii_case(unqualified_name) || numbered.as_deref() == Some(meaning.name)
        })
        .chain(non_metrics.map(|word| Meaning::of("Not a metric", "", word)))
        .collect()
}

impl Meaning {
    fn of(topic: &str, place: &str, (name, help): Word) -> Self {
        Self {
            topic: topic.to_owned(),
            name,
            place: place.to_owned(),
            help,
            is_key: false,
            values: &[],
        }
    }

    /// The first sentence of the explanation, for lists.
    pub fn first_sentence(&self) -> &'static str {
        let end = self.help.find(". ").map_or(self.help.len(), |end| end + 1);
        &self.help[..end]
    }
}

fn all_meanings(format: &Format) -> Vec<Meaning> {
    let mut values = Vec::new();
    let mut keys = Vec::new();
    let topics = [TOPICS, format.plugin.map_or(&[], |plugin| plugin.topics())].concat();
    collect_meanings(FileKeys::SECTION, "", format, &topics, &mut values, &mut keys);
    // The most frequently used topics come first, the rest in the order of the file.
    values.sort_by_key(|value| {
        let rank = topics.iter().position(|(place, _)| *place == value.place);
        rank.unwrap_or(topics.len())
    });
    let metrics = format
        .metrics()
        .into_iter()
        .map(|metric| (metric.name(), metric.help()));
    let meanings_of = |topic, place, words: &[Word]| -> Vec<Meaning> {
        words
            .iter()
            .map(|word| Meaning::of(topic, place, *word))
            .collect()
    };
    let metrics: Vec<Word> = metrics.collect();
    let expectation_terms = [
        meanings_of("Metrics", "expect.that", &metrics),
        meanings_of("Functions of metrics", "expect.that", FUNCTIONS),
        meanings_of("Parts of a trial", "expect.when", TRIAL_PARTS),
    ];
    let mut codes = CODES.to_vec();
    codes.extend(format.plugin.iter().flat_map(|plugin| plugin.codes()));
    codes.sort_unstable();
    values
        .into_iter()
        .chain(expectation_terms.into_iter().flatten())
        .chain(keys)
        .chain(meanings_of("Error codes", "", &codes))
        .collect()
}

/// Collects the keys of a table and of the tables in it, and the names of their values.
fn collect_meanings(
    section: &Section,
    path: &str,
    format: &Format,
    topics: &[(&str, &str)],
    values: &mut Vec<Meaning>,
    keys: &mut Vec<Meaning>,
) {
    let section_keys = section.all_keys(&format.additions);
    for key in &section_keys {
        let place = format!("{path}{}", key.name);
        let topic = topics.iter().find(|(topic_place, _)| *topic_place == place);
        let topic = topic.map_or_else(
            || format!("Values of `{place}`"),
            |(_, topic)| (*topic).to_owned(),
        );
        values.extend(
            key.kind
                .words()
                .iter()
                .map(|word| Meaning::of(&topic, &place, *word)),
        );
        keys.push(Meaning {
            is_key: true,
            values: key.kind.words(),
            ..Meaning::of(
                &format!("Keys of {}", section.title),
                &place,
                (key.name, key.help),
            )
        });
    }

    for key in &section_keys {
        for inner in key.kind.tables() {
            collect_meanings(
                inner,
                &format!("{path}{}.", key.name),
                format,
                topics,
                values,
                keys,
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Two structs that are flattened into one table would each refuse the other's use of a shared key.
    #[test]
    fn no_key_is_declared_twice() {
        let mut seen = std::collections::BTreeSet::new();
        for key in all_meanings(&Format::default())
            .into_iter()
            .filter(|meaning| meaning.is_key)
        {
            assert!(seen.insert((key.topic, key.place.clone())), "{}", key.place);
        }
    }
}
