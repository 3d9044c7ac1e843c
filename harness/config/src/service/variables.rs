//! The variables of a file: which it declares, and whether they are set where templates and checks use them.
//!
//! A load declares a variable with `set`, `capture` or `each`; a `model` brings its own. Declarations are collected
//! from the raw TOML before any template is parsed, so that a misspelled name can be told from one that is not yet set.

use tally_request::{Check, Name, ParseError, Template};

use crate::diagnose::Diagnostics;
use crate::document::{Node, Value};
use crate::keys::Reader;

/// The variables of a load with `model`.
pub(super) fn model_variables() -> Vec<String> {
    tally_consistency::variables()
        .iter()
        .copied()
        .map(str::to_owned)
        .collect()
}

/// The variables that Tally sets, unless the load does: the number of the user, of the iteration in the load, and of the iteration of
/// that user.
pub const COUNTERS: [&str; 3] = ["vu", "iteration", "vu_iteration"];

/// The most variables of a file. Checking their uses takes quadratic time.
pub(crate) const MAX_VARIABLES: usize = 5_000;

/// The most uses of unset variables that are reported for one string.
const MAX_REPORTS_PER_STRING: usize = 100;

/// Stands in for a key that the user chose, such as the name of a header.
const USER_KEY: &str = "";

/// The variables of all loads.
pub(crate) fn declared(file: &Reader) -> Vec<String> {
    let VariableNames {
        declared,
        used_counters,
    } = names_in(Vec::from_iter(file.node("load").map(|node| ("load", node))));
    let mut seen = std::collections::BTreeSet::new();
    declared
        .into_iter()
        .chain(used_counters)
        .filter(|name| seen.insert(name.clone()))
        .collect()
}

/// The [`COUNTERS`] that a load uses, and does not set itself.
pub(super) fn counters(load: &Reader) -> Vec<String> {
    let VariableNames {
        declared,
        mut used_counters,
    } = names_in(load.nodes().collect());
    used_counters.retain(|name| !declared.contains(name));
    used_counters
}

/// Whether a load has a variable `id`, which then replaces the built-in one.
pub(super) fn declares_id(load: &Reader) -> bool {
    names_in(load.nodes().collect())
        .declared
        .iter()
        .any(|name| name == "id")
}

/// The variables that count as set when `load` begins. If another load declares `id`, it is a variable throughout the
/// file, but in this load it still has its built-in value.
pub(super) fn initially_set(load: &Reader) -> Vec<String> {
    let id = load.variables.iter().find(|name| *name == "id");
    match id {
        Some(id) if !declares_id(load) => vec![id.clone()],
        _ => Vec::new(),
    }
}

/// The variables found in a part of the file.
struct VariableNames {
    declared: Vec<String>,
    /// The [`COUNTERS`] that its templates and conditions use.
    used_counters: Vec<String>,
}

/// Searches the `(key, value)` pairs in `pending`, and everything nested in them.
fn names_in<'a>(mut pending: Vec<(&'a str, &'a Node)>) -> VariableNames {
    let mut declared = Vec::new();
    let mut used = Vec::new();
    while let Some((key, node)) = pending.pop() {
        match &node.value {
            Value::Array(items) => pending.extend(items.iter().map(|item| (key, item))),
            Value::Table(entries) => {
                // The user chooses the keys within these tables, so they are not keys of the file format.
                let has_user_keys = matches!(
                    key,
                    "capture"
                        | "set"
                        | "each"
                        | "metric"
                        | "body"
                        | "form"
                        | "headers"
                        | "send"
                        | "answer"
                        | USER_KEY
                );
                for entry in entries {
                    match (entry.key.as_str(), &entry.node.value) {
                        _ if has_user_keys => {}
                        ("capture" | "set" | "each", Value::Table(variables)) => {
                            declared.extend(variables.iter().map(|entry| entry.key.clone()));
                        }
                        ("model", _) => declared.extend(model_variables()),
                        _ => {}
                    }
                    // The key decides how the value is read. Metrics and captures have the syntax of a `check`.
                    let child_key = match key {
                        "metric" | "capture" => "check",
                        _ if has_user_keys => USER_KEY,
                        _ => &entry.key,
                    };
                    // A search that begins at a load's own keys meets `set` here, and not as an entry above.
                    if key == "set" {
                        declared.push(entry.key.clone());
                    }
                    pending.push((child_key, &entry.node));
                }
            }
            Value::Text { text, .. } if COUNTERS.iter().any(|name| text.contains(name)) => {
                let names = match key {
                    "if" | "while" | "until" | "check" | "wait" => {
                        Check::try_from(text.clone()).map(|check| check.names())
                    }
                    _ => Template::parse(text).map(|template| template.names().cloned().collect()),
                };
                used.extend(names.unwrap_or_default());
            }
            _ => {}
        }
    }

    let counters = COUNTERS.map(str::to_owned).into_iter();
    let used_counters = counters
        .filter(|name| used.contains(&Name::Variable(name.clone())))
        .collect();
    VariableNames {
        declared,
        used_counters,
    }
}

/// Turns `parsed` into an error if it uses a variable that the file does not declare. `undeclared_uses` lists those uses, given
/// the declared names.
pub(crate) fn reject_undeclared<T>(
    parsed: Result<T, ParseError>,
    table: &Reader,
    undeclared_uses: impl Fn(&T, &[String]) -> Vec<ParseError>,
) -> Result<T, ParseError> {
    let parsed = parsed?;
    undeclared_uses(&parsed, &table.variables)
        .into_iter()
        .next()
        .map_or(Ok(parsed), Err)
}

/// Reports a syntax error in the string `node` at its place in the file.
pub(super) fn report_parse_error<T>(
    parsed: Result<T, ParseError>,
    node: &Node,
    diagnostics: &mut Diagnostics,
) -> Option<T> {
    let report = |error: ParseError| {
        let place = node.place_of_range(error.start, error.end);
        diagnostics
            .at(&place, "F0460", error.message)
            .label("here")
            .help(error.help);
    };
    parsed.map_err(report).ok()
}

/// Reads a condition on responses in the protocol of the file.
pub(super) fn condition(
    text: &str,
    node: &Node,
    table: &Reader,
    is_grpc: bool,
    diagnostics: &mut Diagnostics,
) -> Option<Check> {
    let check = match table.scheme {
        Some(scheme) => Check::of_commands(text, scheme.syntax),
        None if is_grpc => Check::of_grpc(text),
        None => Check::parse(text),
    };
    report_parse_error(
        reject_undeclared(check, table, Check::unknown_variables),
        node,
        diagnostics,
    )
}

/// Reads the condition of `key`, which says what kind of response one is, whatever was asked.
pub(super) fn response_condition(
    key: &str,
    (text, node): &(String, Node),
    table: &Reader,
    is_grpc: bool,
    diagnostics: &mut Diagnostics,
) -> Option<Check> {
    let check = condition(text, node, table, is_grpc, diagnostics)?;
    let is_of_request = |name: &Name| !matches!(name, Name::Environment(_));
    if check.asks_duration() || check.names().iter().any(is_of_request) {
        table
            .invalid(
                key,
                "F0460",
                format!("`{key}` sees only the status, headers and body"),
                diagnostics,
            )
            .label("here")
            .help("test durations and the values of a request in a `check`");
    }
    Some(check)
}

/// Reports the variables that the request of `table` uses, and that are not among `already_set`.
pub(crate) fn require_in_request(table: &Reader, already_set: &[String], diagnostics: &mut Diagnostics) {
    for key in ["request", "headers", "body", "form", "multipart", "send"] {
        require_in_templates(table.node(key), table, already_set, diagnostics);
    }
}

/// Reports the variables that the templates in `node` use, and that are not among `already_set`.
pub(super) fn require_in_templates(
    node: Option<&Node>,
    table: &Reader,
    already_set: &[String],
    diagnostics: &mut Diagnostics,
) {
    let names = |text: &str| {
        Ok(Template::parse(text)?
            .located_names()
            .map(|(name, start)| (name.clone(), start))
            .collect())
    };
    report_unset(Vec::from_iter(node), table, already_set, &names, diagnostics);
}

/// Reports the variables that the conditions under `keys` use, and that are not among `already_set`.
pub(crate) fn require_in_conditions(
    keys: &[&str],
    table: &Reader,
    already_set: &[String],
    diagnostics: &mut Diagnostics,
) {
    let names = |text: &str| Check::try_from(text.to_owned()).map(|check| check.located_names());
    report_unset(
        keys.iter().filter_map(|key| table.node(key)).collect(),
        table,
        already_set,
        &names,
        diagnostics,
    );
}

/// Reports each use of a declared variable that is not among `already_set`. `names` lists the names in a string with their
/// offsets. Syntax errors and undeclared names were already reported when the strings were read.
fn report_unset(
    mut pending: Vec<&Node>,
    table: &Reader,
    already_set: &[String],
    names: &dyn Fn(&str) -> Result<Vec<(Name, usize)>, ParseError>,
    diagnostics: &mut Diagnostics,
) {
    if table.variables.is_empty() {
        return;
    }
    let is_read_back = ["when", "request"].iter().all(|key| table.node(key).is_some());
    while let Some(node) = pending.pop() {
        match &node.value {
            Value::Array(items) => pending.extend(items),
            Value::Table(entries) => pending.extend(entries.iter().map(|entry| &entry.node)),
            Value::Text { text, .. } => {
                let names = names(text).unwrap_or_default();
                let variables = names
                    .iter()
                    .filter_map(|(name, start)| Some((name.as_variable()?, *start)));
                let is_unset = |name: &str| {
                    table.variables.iter().any(|variable| variable == name)
                        && already_set.iter().all(|variable| variable != name)
                };
                for (name, start) in variables
                    .filter(|(name, _)| is_unset(name))
                    .take(MAX_REPORTS_PER_STRING)
                {
                    let help = if name == "id" {
                        "a variable `id` replaces the built-in `{{ id }}` in its whole load: to use both, call it `item_id`"
                    } else if is_read_back {
                        "a read-back sees what is set by the end of the first step with an `effect`; for a second item, set the same variable again"
                    } else {
                        "it is set only later, in a step that may be skipped, or in another load: capture or set it in an earlier step that always runs, or test it with `if`"
                    };
                    diagnostics
                        .at(
                            &node.place_of_range(start, start + name.len()),
                            "F0461",
                            format!("`{name}` is used before it is set"),
                        )
                        .label("no value yet")
                        .help(help);
                }
            }
            _ => {}
        }
    }
}
