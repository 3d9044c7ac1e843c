//! `[compare]`: the arms of a comparison, what each one changes, and the order of their trials.

use serde::{Deserialize, Serialize};
use tally_history::Gate;

use crate::diagnose::Diagnostics;
use crate::document::{Entry, Node, Value};
use crate::gate::{GateError, parse_gate};
use crate::keys::{Field, Flat, FromValue, Kind, Table};
use crate::overrides::leaves;
use crate::{choices, keys};

choices! {
    /// See [`Compare::order`].
    #[derive(Serialize, Deserialize)]
    #[serde(rename_all = "lowercase")]
    pub enum CompareOrder {
        /// One trial of each arm in turn, with the same seed.
        Interleaved = "interleaved",
        /// All trials of one arm, then all trials of the next.
        Blocked = "blocked",
    }
}

impl Default for CompareOrder {
    fn default() -> Self {
        crate::defaults::<Compare>().order
    }
}

keys! {
    pub(crate) struct CompareKeys in "[compare]" {
        /// A list of names as for `--against`, or a table of changes for each arm:
        /// `arms.new.program.orders.command = ["./orders-1.5"]`.
        arms: Option<Node> = Kind::Arms, required;
        /// How they are compared.
        compare: Flat<Compare>;
    }

    /// What a comparison does with the experiment.
    #[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
    pub struct Compare in "[compare]" {
        @derived {
            /// Names of the arms, as `--against` takes them.
            arms: Vec<String>;
            /// The overrides of each arm as `(key, value)`, as for `--set`. Empty if the file only lists the names of arms.
            #[serde(default, skip_serializing_if = "Vec::is_empty")]
            changes: Vec<Vec<(String, String)>>;
        }
        /// The order in which trials run.
        order: CompareOrder, default "interleaved";
        /// Differences from the first arm that an arm must be shown not to have: `["p99 > +10%"]`.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        fail_if: Vec<Gate>;
        /// Up to how many trials of each arm an undecided gate adds; 30 if left out.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        max_trials: Option<u32> = Kind::integer(1, 1_000);
    }
}

impl FromValue for Gate {
    fn from_value(field: &Field<'_>, diagnostics: &mut Diagnostics) -> Option<Self> {
        let text = field.text(diagnostics)?;
        let report = |error: GateError| {
            let message = format!("`{}` is not a gate", text.escape_debug());
            diagnostics
                .at(&field.node.place, "F0204", message)
                .label("invalid")
                .help(error.to_string());
        };
        parse_gate(text).map_err(report).ok()
    }
}

/// Keys that all arms share; they are set by a flag or for the whole file.
const SHARED_KEYS: [&str; 5] = ["version", "name", "seed", "trials", "compare"];

/// Keys of `[target]` in which arms usually differ. An arm may leave out `target.` before them.
const TARGET_KEYS: [&str; 4] = ["manifest", "patch", "command", "url"];

/// Reads the table. `scaler_table` is the table to which an arm's `scaler` belongs.
pub(crate) fn read(table: &Table<CompareKeys>, scaler_table: &str, diagnostics: &mut Diagnostics) -> Compare {
    let mut arms = Vec::new();
    let mut changes = Vec::new();
    if let Some(Value::Table(tables)) = table.keys.arms.as_ref().map(|node| &node.value) {
        for arm in tables {
            changes.push(arm_overrides(arm, scaler_table, diagnostics));
            arms.push(arm.key.clone());
        }
    } else {
        arms = table.get("arms", diagnostics).unwrap_or_default();
    }

    // One arm is enough if it is a table of changes, because it is then compared with the unchanged file.
    if table.has("arms") && arms.len() < 2 && changes.is_empty() {
        table
            .invalid("arms", "F0205", "a comparison has at least two arms", diagnostics)
            .label("nothing to compare")
            .help("write `arms = [\"threshold\", \"fixed-4\"]`");
    }
    if arms.len() == 1 && table.has("fail_if") {
        table
            .invalid("fail_if", "F0205", "a gate needs two named arms", diagnostics)
            .label("which is the baseline?")
            .help("list the baseline first; an arm without changes is `arms.old = {}`");
    }

    Compare {
        arms,
        changes,
        ..table.keys.compare.0.clone()
    }
}

/// What one arm changes, as for `--set`.
fn arm_overrides(arm: &Entry, scaler_table: &str, diagnostics: &mut Diagnostics) -> Vec<(String, String)> {
    let is_name_byte = |b: u8| b.is_ascii_alphanumeric() || b"-_".contains(&b);
    if !(1..=40).contains(&arm.key.len()) || !arm.key.bytes().all(is_name_byte) {
        diagnostics
            .at(
                &arm.key_place,
                "F0301",
                format!("`{}` is not a valid arm name", arm.key.escape_debug()),
            )
            .label("its name")
            .help("1 to 40 letters, digits, `-` and `_`");
    }

    let Value::Table(entries) = &arm.node.value else {
        let help = "an arm is a table of changes: `program.orders.command = [\"./orders-1.5\"]`";
        return arm.node.wrong_type(help, diagnostics).unwrap_or_default();
    };
    for entry in entries
        .iter()
        .filter(|entry| SHARED_KEYS.contains(&entry.key.as_str()))
    {
        let message = format!("`{}` is the same for all arms", entry.key);
        diagnostics
            .at(&entry.key_place, "F0210", message)
            .label("no effect")
            .help("write it at the top of the file");
    }

    let to_override = |(path, leaf): (Vec<&str>, &Entry)| {
        let key = path.join(".");
        // Expand the short forms: `url` stands for `target.url`.
        let key = match key.split('.').next().unwrap_or_default() {
            "scaler" => format!("{scaler_table}.{key}"),
            first if TARGET_KEYS.contains(&first) => format!("target.{key}"),
            _ => key,
        };
        Some((key, to_toml_value(&leaf.node, diagnostics)?.to_string()))
    };
    leaves(entries).into_iter().filter_map(to_override).collect()
}

/// Converts a node to a TOML value without source positions. A date is reported, because no key takes one.
fn to_toml_value(node: &Node, diagnostics: &mut Diagnostics) -> Option<toml::Value> {
    Some(match &node.value {
        Value::Text { text, .. } | Value::HugeInteger(text) => toml::Value::String(text.clone()),
        Value::Integer(number) => toml::Value::Integer(*number),
        Value::Float(number) => toml::Value::Float(*number),
        Value::Boolean(flag) => toml::Value::Boolean(*flag),
        Value::Datetime => return node.wrong_type("put it in quotes to use it as text", diagnostics),
        Value::Array(items) => {
            let items = items.iter().map(|item| to_toml_value(item, diagnostics));
            toml::Value::Array(items.collect::<Option<_>>()?)
        }
        Value::Table(entries) => {
            let entries = entries
                .iter()
                .map(|entry| Some((entry.key.clone(), to_toml_value(&entry.node, diagnostics)?)));
            toml::Value::Table(entries.collect::<Option<_>>()?)
        }
    })
}

#[cfg(test)]
mod tests {
    use crate::{Format, parse};

    #[test]
    fn a_date_in_an_arm_needs_quotes() {
        let file = |value: &str| {
            format!(
                "version = 1\nname = 'a'\ntrials = 10\nphases = {{ warmup = '0s', measure = '10s' }}\n\
                 target.url = 'http://127.0.0.1:1'\n[[load]]\nname = 'a'\nrequest = 'GET /'\nusers = 1\n\
                 [compare]\narms.old = {{}}\narms.new.target.headers.X-Version = {value}"
            )
        };
        parse(&file("'2024-01-01'"), &Format::default()).unwrap();
        for value in ["2024-01-01", "[2024-01-01]", "[{ day = 2024-01-01 }]"] {
            let problems = parse(&file(value), &Format::default()).unwrap_err();
            assert_eq!(problems[0].message, "this is a date", "{value}");
        }
    }
}
