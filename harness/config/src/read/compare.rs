//! `[compare]`: which arms are played, what each changes, and in which order.

use crate::diagnose::Diagnostics;
use crate::read::document::Entry;
use crate::read::reader::wrong_type;
use crate::read::{Node, Reader, Value};
use crate::{Compare, CompareOrder};

/// Keys that all arms share; they are set by a flag or for the whole file.
const SHARED: [&str; 5] = ["version", "name", "seed", "trials", "compare"];

/// Keys of `[target]` in which arms usually differ. An arm may leave out `target.` before them.
const OF_TARGET: [&str; 5] = ["manifest", "patch", "scaler", "command", "url"];

/// Reads the table; `has_target` says whether the file tests something other than the platform.
pub(crate) fn read(table: &Reader<'_>, has_target: bool, diagnostics: &mut Diagnostics) -> Compare {
    let (mut arms, mut changes) = (Vec::new(), Vec::new());
    if let Some(Value::Table(tables)) = table.node("arms").map(|node| &node.value) {
        for arm in tables {
            let mut own = changed(arm, diagnostics);
            for (key, _) in &mut own {
                add_table(key, has_target);
            }
            changes.push(own);
            arms.push(arm.key.clone());
        }
    } else {
        let names = table.texts("arms", diagnostics);
        arms.extend(names.into_iter().map(|(arm, _)| arm.to_owned()));
    }
    // A single table is compared with the unchanged file.
    if table.has("arms") && arms.len() < 2 && changes.is_empty() {
        diagnostics
            .at(
                &table.place_of("arms"),
                "F0205",
                "a comparison has at least two arms",
            )
            .label("nothing to compare")
            .help("write `arms = [\"threshold\", \"fixed-4\"]`");
    }
    let order = match table.choice("order", diagnostics) {
        Some("blocked") => CompareOrder::Blocked,
        _ => CompareOrder::Interleaved,
    };
    Compare { arms, changes, order }
}

/// Puts the table before a key that an arm wrote without it.
fn add_table(key: &mut String, has_target: bool) {
    let first = key.split('.').next().unwrap_or_default();
    if first == "scaler" && !has_target {
        key.insert_str(0, "platform.");
    } else if OF_TARGET.contains(&first) {
        key.insert_str(0, "target.");
    }
}

/// What one arm changes, as for `--set`.
fn changed(arm: &Entry, diagnostics: &mut Diagnostics) -> Vec<(String, String)> {
    let fits = |b: u8| b.is_ascii_alphanumeric() || b"-_".contains(&b);
    if !(1..=40).contains(&arm.key.len()) || !arm.key.bytes().all(fits) {
        diagnostics
            .at(
                &arm.key_place,
                "F0301",
                format!("`{}` is not the name of an arm", arm.key.escape_debug()),
            )
            .label("its name")
            .help("1 to 40 letters, digits, `-` and `_`");
    }
    let mut changes = Vec::new();
    match &arm.node.value {
        Value::Table(entries) => {
            for entry in entries
                .iter()
                .filter(|entry| SHARED.contains(&entry.key.as_str()))
            {
                diagnostics
                    .at(
                        &entry.key_place,
                        "F0210",
                        format!("`{}` is the same for all arms", entry.key),
                    )
                    .label("without effect")
                    .help("write it at the top of the file");
            }
            flatten(entries, "", &mut changes);
        }
        other => {
            let help = "an arm is a table of what it changes: `target.command = [\"./orders-1.5\"]`";
            wrong_type(&arm.node, other, help, diagnostics);
        }
    }
    changes
}

/// Every value with its path. Recursion ends at 80 levels, the limit of the TOML parser itself.
fn flatten(entries: &[Entry], path: &str, changes: &mut Vec<(String, String)>) {
    for entry in entries {
        let key = if path.is_empty() {
            entry.key.clone()
        } else {
            format!("{path}.{}", entry.key)
        };
        match &entry.node.value {
            Value::Table(inner) => flatten(inner, &key, changes),
            _ => changes.push((key, plain(&entry.node).to_string())),
        }
    }
}

/// Converts a node to a TOML value without source positions.
fn plain(node: &Node) -> toml::Value {
    match &node.value {
        Value::Text { text, .. } | Value::Beyond(text) => toml::Value::String(text.clone()),
        Value::Integer(number) => toml::Value::Integer(*number),
        Value::Float(number) => toml::Value::Float(*number),
        Value::Boolean(flag) => toml::Value::Boolean(*flag),
        // No key takes a date; that error is reported when the arm is read.
        Value::Datetime => toml::Value::String("a date".to_owned()),
        Value::Array(items) => toml::Value::Array(items.iter().map(plain).collect()),
        Value::Table(entries) => {
            let entries = entries
                .iter()
                .map(|entry| (entry.key.clone(), plain(&entry.node)));
            toml::Value::Table(entries.collect())
        }
    }
}
