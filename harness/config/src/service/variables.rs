//! Finds the variables that a file declares, before its templates and checks are read.

use tally_request::ParseError;

use crate::document::{Node, Value};
use crate::keys::Reader;

/// The variables of a load with `model`.
const OF_MODELS: [&str; 3] = ["key", "value", "expected"];

/// The variables of all loads.
pub(crate) fn declared(file: &Reader) -> Vec<String> {
    let (mut names, mut open): (_, Vec<&Node>) = (Vec::new(), Vec::from_iter(file.node("load")));
    while let Some(node) = open.pop() {
        match &node.value {
            Value::Array(items) => open.extend(items),
            Value::Table(entries) => {
                for entry in entries {
                    match (entry.key.as_str(), &entry.node.value) {
                        ("capture" | "set", Value::Table(own)) => {
                            names.extend(own.iter().map(|entry| entry.key.clone()))
                        }
                        ("model", _) => names.extend(OF_MODELS.map(str::to_owned)),
                        _ => open.push(&entry.node),
                    }
                }
            }
            _ => {}
        }
    }
    names
}

/// `parsed`, unless `unknown` finds a variable in it that is not declared in the file of `table`.
pub(crate) fn if_declared<T>(
    parsed: Result<T, ParseError>,
    table: &Reader,
    unknown: impl Fn(&T, &[String]) -> Vec<ParseError>,
) -> Result<T, ParseError> {
    let parsed = parsed?;
    unknown(&parsed, &table.variables)
        .into_iter()
        .next()
        .map_or(Ok(parsed), Err)
}
