//! Writes values into the strings of a table: in place of placeholders in templates, and of names in conditions.

use tally_request::{Check, pieces, replace_placeholders};

use crate::document::{Node, Value};

/// Gives the value of a name such as `node` or `port.peer`. A name without one stays as written.
type Lookup<'a> = dyn FnMut(&str) -> Option<String> + 'a;

/// Replaces the placeholders of `template` that `lookup` knows.
pub(super) fn template(template: &str, mut lookup: impl FnMut(&str) -> Option<String>) -> String {
    replace_placeholders(template, |inside| lookup(inside.trim()))
}

/// Fills every string in `node`. An element of a list that becomes empty is removed, so that a flag can be given to some
/// nodes only.
pub(super) fn templates(node: &mut Node, lookup: &mut Lookup<'_>) {
    match &mut node.value {
        Value::Array(items) => items.retain_mut(|item| {
            let was_empty = item.text() == Some("");
            templates(item, lookup);
            was_empty || item.text() != Some("")
        }),
        Value::Table(entries) => {
            for entry in entries {
                templates(&mut entry.node, lookup);
            }
        }
        _ => node.edit_text(|text| template(text, lookup)),
    }
}

/// Fills the condition of every probe and setup step in `node`.
pub(super) fn conditions(node: &mut Node, lookup: &mut Lookup<'_>) {
    let is_action = ["request", "http", "command"]
        .iter()
        .any(|key| node.get(key).is_some());
    match &mut node.value {
        Value::Array(items) => {
            for item in items {
                conditions(item, lookup);
            }
        }
        Value::Table(entries) => {
            for entry in entries {
                if !is_action {
                    conditions(&mut entry.node, lookup);
                } else if entry.key == "that" {
                    entry.node.edit_text(|text| condition(text, lookup));
                }
            }
        }
        _ => {}
    }
}

/// Replaces the names that `lookup` knows in a condition, outside its strings.
fn condition(condition: &str, lookup: &mut Lookup<'_>) -> String {
    let is_name_char = |c: char| c.is_alphanumeric() || "_.-".contains(c);
    let mut out = String::new();
    let mut rest = condition;
    while let Some(first) = rest.chars().next() {
        // The next token is a quoted string, a name, or any other single character.
        let length = match first {
            '\'' | '"' => string_length(rest, first),
            _ => rest
                .find(|c| !is_name_char(c))
                .unwrap_or(rest.len())
                .max(first.len_utf8()),
        };
        let token = &rest[..length];
        let is_name =
            Check::is_variable_name(token) || token.starts_with("port.") || token.starts_with("host.");
        let replacement = if is_name { lookup(token) } else { None };
        match replacement {
            // The index is a number, so it gets no quotes.
            Some(found) if token == "index" => out.push_str(&found),
            Some(found) => out.push_str(&operand(&found)),
            None => out.push_str(token),
        }
        rest = &rest[length..];
    }
    out
}

/// The length of the string that `text` begins with, with its quotes.
fn string_length(text: &str, quote: char) -> usize {
    let mut is_escaped = false;
    let end = text[1..].find(|c: char| {
        let is_end = c == quote && !is_escaped;
        is_escaped = c == '\\' && !is_escaped;
        is_end
    });
    end.map_or(text.len(), |content_length| content_length + 2 * quote.len_utf8())
}

/// Writes a value in the syntax of conditions. A lone placeholder without a filter, `{{ port.db }}`, becomes `port.db`;
/// anything else becomes a quoted string.
fn operand(value: &str) -> String {
    let whole = pieces(value).next().filter(|first| first.written == value);
    match whole
        .and_then(|piece| piece.inside())
        .filter(|name| !name.contains(['{', '|']))
    {
        Some(name) => name.trim().to_owned(),
        None => format!("'{}'", value.replace('\\', "\\\\").replace('\'', "\\'")),
    }
}
