//! `--set key=value`: replaces values in the tree before it is checked.

use crate::diagnose::{Diagnostics, Place, one_of};
use crate::read::document::{Document, Entry, Node, Value, override_value};

/// The longest key, in parts.
const MAX_PARTS: usize = 8;

/// Sets `key`, or reports why that is impossible. Unknown keys are reported later, by the reader of the table.
pub(crate) fn apply(document: &mut Document, key: &str, value: &str, diagnostics: &mut Diagnostics) {
    let parts: Vec<&str> = key.split('.').map(str::trim).collect();
    let place = Place {
        span: None,
        set: Some(format!("{key}={value}")),
    };
    if parts.len() > MAX_PARTS || parts.iter().any(|part| part.is_empty()) {
        diagnostics
            .at(&place, "F0211", "this is not a key of an experiment")
            .help("write the path of a value, such as `--set platform.scaler=fixed-2`");
        return;
    }
    let node = override_value(key, value);
    set(&mut document.entries, &parts, node, &place, diagnostics);
}

/// Sets every value of `changes`, a table with the structure of the file.
pub(crate) fn merge(document: &mut Document, changes: &Node, diagnostics: &mut Diagnostics) {
    let Value::Table(entries) = &changes.value else {
        let message = format!("[live] is a table, not {}", changes.value.describe());
        diagnostics
            .at(&changes.place, "F0203", message)
            .help("write what changes as it stands in the file, such as `phases.measure = \"75s\"`");
        return;
    };
    let mut path = Vec::new();
    for entry in entries {
        merge_entry(document, &mut path, entry, diagnostics);
    }
}

/// The depth is limited by the TOML parser, to 80 levels.
fn merge_entry<'a>(
    document: &mut Document,
    path: &mut Vec<&'a str>,
    entry: &'a Entry,
    diagnostics: &mut Diagnostics,
) {
    path.push(&entry.key);
    match &entry.node.value {
        Value::Table(inner) => {
            for entry in inner {
                merge_entry(document, path, entry, diagnostics);
            }
        }
        _ => set(
            &mut document.entries,
            path,
            entry.node.clone(),
            &entry.key_place,
            diagnostics,
        ),
    }
    path.pop();
}

fn set(entries: &mut Vec<Entry>, parts: &[&str], node: Node, place: &Place, diagnostics: &mut Diagnostics) {
    let Some((first, rest)) = parts.split_first() else {
        return;
    };
    let index = entries
        .iter()
        .position(|entry| entry.key == *first)
        .unwrap_or_else(|| {
            let value = Value::Table(Vec::new());
            let empty = Node {
                place: place.clone(),
                value,
            };
            entries.push(Entry {
                key: (*first).to_owned(),
                key_place: place.clone(),
                node: empty,
            });
            entries.len() - 1
        });
    let entry = &mut entries[index];
    if rest.is_empty() {
        entry.node = node;
        return;
    }
    match &mut entry.node.value {
        Value::Table(inner) => set(inner, rest, node, place, diagnostics),
        Value::Array(items) => set_in_list(items, first, rest, node, place, diagnostics),
        value => {
            diagnostics
                .at(
                    place,
                    "F0211",
                    format!("`{first}` is {} and has no keys", value.describe()),
                )
                .help(format!("write `--set {first}=VALUE`"));
        }
    }
}

/// Reaches one table of a list by its number or its name.
fn set_in_list(
    items: &mut [Node],
    list: &str,
    parts: &[&str],
    node: Node,
    place: &Place,
    diagnostics: &mut Diagnostics,
) {
    let Some((which, rest)) = parts.split_first() else {
        return;
    };
    let names: Vec<String> = items
        .iter()
        .map(|item| name_of(item).unwrap_or_default().to_owned())
        .collect();
    let index = which.parse().ok().filter(|index| *index < items.len());
    let found = index.or_else(|| names.iter().position(|name| name == which));
    match found.map(|index| &mut items[index].value) {
        Some(Value::Table(inner)) if !rest.is_empty() => set(inner, rest, node, place, diagnostics),
        Some(value) if rest.is_empty() && !matches!(value, Value::Table(_) | Value::Array(_)) => {
            *value = node.value;
        }
        Some(_) => {
            diagnostics
                .at(
                    place,
                    "F0211",
                    format!("only values inside of `{list}.{which}` can be set"),
                )
                .help(format!("write `--set {list}.{which}.KEY=VALUE`"));
        }
        None => {
            let known = names.iter().map(String::as_str).filter(|name| !name.is_empty());
            let help = if names.iter().all(String::is_empty) {
                format!("there are {} of them, numbered from 0", names.len())
            } else {
                one_of(which, known.collect::<Vec<_>>())
            };
            diagnostics
                .at(place, "F0211", format!("there is no `{list}` called `{which}`"))
                .help(help);
        }
    }
}

fn name_of(node: &Node) -> Option<&str> {
    let Value::Table(entries) = &node.value else {
        return None;
    };
    let entry = entries.iter().find(|entry| entry.key == "name")?;
    match &entry.node.value {
        Value::Text { text, .. } => Some(text),
        _ => None,
    }
}
