//! `--set key=value`: replaces values in the tree before it is checked.
//!
//! A key is a dotted path into the parsed TOML document, such as `load.spike.rate`. An element of a list is selected by
//! its `name` or its index.

use crate::diagnose::{Diagnostics, Place, one_of};
use crate::document::{Document, Entry, Node, Value, override_value};

/// The limit on the dot-separated segments of a key.
const MAX_PATH_SEGMENTS: usize = 8;

fn entry<'a>(entries: &'a [Entry], key: &str) -> Option<&'a Entry> {
    entries.iter().find(|entry| entry.key == key)
}

/// Adds an empty `[target]` to a file that has `[[program]]` but neither `[target]` nor `[platform]`.
pub(crate) fn imply_target(document: &mut Document) {
    let has = |key: &str| entry(&document.entries, key).is_some();
    if has("target") || has("platform") {
        return;
    }
    if let Some(program) = entry(&document.entries, "program") {
        // The copy keeps the position of `[[program]]`, so diagnostics about the target point there.
        let mut target = program.clone();
        "target".clone_into(&mut target.key);
        target.node.value = Value::Table(Vec::new());
        document.entries.push(target);
    }
}

/// The path that `target.command.N` stands for if the service is a `[[program]]`. `--against` replaces a binary in this way.
fn program_command_path(document: &Document, key: &str) -> Option<String> {
    let argument_index = key.strip_prefix("target.command.")?;
    let value = |key| Some(&entry(&document.entries, key)?.node.value);
    let (Value::Table(target), Value::Array(programs)) = (value("target")?, value("program")?) else {
        return None;
    };
    if entry(target, "command").is_some() {
        return None;
    }
    // The service is the last program, unless `[target]` names another.
    let name = match entry(target, "program") {
        Some(chosen) => chosen.node.text()?,
        None => name_of(programs.last()?)?,
    };
    Some(format!("program.{name}.command.{argument_index}"))
}

/// Sets `key`, or reports why that is impossible. Unknown keys are reported later, by the reader of the table.
pub(crate) fn apply(document: &mut Document, key: &str, value: &str, diagnostics: &mut Diagnostics) {
    let path = program_command_path(document, key).unwrap_or_else(|| key.to_owned());
    let parts: Vec<&str> = path.split('.').map(str::trim).collect();
    let place = Place {
        span: None,
        set: Some(format!("{key}={value}")),
    };
    if parts.len() > MAX_PATH_SEGMENTS || parts.iter().any(|part| part.is_empty()) {
        diagnostics
            .at(&place, "F0211", "this is not a key of an experiment")
            .help("write the path of a value, such as `--set phases.measure=1m`");
        return;
    }
    let node = override_value(key, value);
    set(&mut document.entries, &parts, node, &place, diagnostics);
}

/// Sets every value of `changes`, a table with the structure of the file.
pub(crate) fn merge(document: &mut Document, changes: &Entry, diagnostics: &mut Diagnostics) {
    let Value::Table(entries) = &changes.node.value else {
        let message = format!(
            "[{}] is a table, not {}",
            changes.key,
            changes.node.value.describe()
        );
        diagnostics
            .at(&changes.node.place, "F0203", message)
            .help("write each change as it would appear in the file, such as `phases.measure = \"75s\"`");
        return;
    };
    for (path, leaf) in leaves(entries) {
        set(
            &mut document.entries,
            &path,
            leaf.node.clone(),
            &leaf.key_place,
            diagnostics,
        );
    }
}

/// Every value that is not a table, with its path. The TOML parser bounds the recursion at 80 levels.
pub(crate) fn leaves(entries: &[Entry]) -> Vec<(Vec<&str>, &Entry)> {
    let mut found = Vec::new();
    for entry in entries {
        let mut below = match &entry.node.value {
            Value::Table(inner) => leaves(inner),
            _ => vec![(Vec::new(), entry)],
        };
        for (path, _) in &mut below {
            path.insert(0, &entry.key);
        }
        found.extend(below);
    }
    found
}

/// Puts `node` at the path `parts` below `entries`, and creates the tables that are missing on the way.
fn set(entries: &mut Vec<Entry>, parts: &[&str], node: Node, place: &Place, diagnostics: &mut Diagnostics) {
    let Some((first, rest)) = parts.split_first() else {
        return;
    };
    let existing = entries.iter().position(|entry| entry.key == *first);
    let index = existing.unwrap_or(entries.len());
    if existing.is_none() {
        let empty_table = Node {
            place: place.clone(),
            value: Value::Table(Vec::new()),
        };
        entries.push(Entry {
            key: (*first).to_owned(),
            key_place: place.clone(),
            node: empty_table,
        });
    }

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

/// Like `set`, within the list named `list`. The first of `parts` selects an element by index or by name.
fn set_in_list(
    items: &mut [Node],
    list: &str,
    parts: &[&str],
    node: Node,
    place: &Place,
    diagnostics: &mut Diagnostics,
) {
    let Some((index_or_name, rest)) = parts.split_first() else {
        return;
    };
    let names: Vec<String> = items
        .iter()
        .map(|item| name_of(item).unwrap_or_default().to_owned())
        .collect();
    let index = index_or_name.parse().ok().filter(|index| *index < items.len());
    let found = index.or_else(|| names.iter().position(|name| name == index_or_name));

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
                    format!("only values inside `{list}.{index_or_name}` can be set"),
                )
                .help(format!("write `--set {list}.{index_or_name}.KEY=VALUE`"));
        }
        None => {
            let known = names.iter().map(String::as_str).filter(|name| !name.is_empty());
            let help = if names.iter().all(String::is_empty) {
                format!("the list has {} elements, numbered from 0", names.len())
            } else {
                one_of(index_or_name, known.collect::<Vec<_>>())
            };
            diagnostics
                .at(
                    place,
                    "F0211",
                    format!("there is no `{list}` called `{index_or_name}`"),
                )
                .help(help);
        }
    }
}

fn name_of(node: &Node) -> Option<&str> {
    let Value::Table(entries) = &node.value else {
        return None;
    };
    let entry = entries.iter().find(|entry| entry.key == "name")?;
    entry.node.text()
}
