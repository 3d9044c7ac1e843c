//! Writes experiment files, with keys in the usual order.

use std::fs::File;
use std::io::Write as _;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;

use tally_output::{CommandError, Exit, Output, sanitize};
use toml::{Table, Value};

pub(super) fn text(text: &str) -> Value {
    Value::String(text.to_owned())
}

pub(super) fn table<const N: usize>(entries: [(&str, Value); N]) -> Value {
    let entries = entries.into_iter().map(|(key, value)| (key.to_owned(), value));
    Value::Table(entries.collect())
}

/// Writes `keys` as TOML in the given order, without empty lists. The caller must put plain values before tables.
pub(super) fn file<'k>(keys: impl IntoIterator<Item = (&'k str, Value)>) -> Result<String, CommandError> {
    let mut document = String::new();
    for (key, value) in keys {
        if matches!(&value, Value::Array(list) if list.is_empty()) {
            continue;
        }
        let is_plain = !matches!(value, Value::Table(_) | Value::Array(_));
        let entry = Value::Table(Table::from_iter([(key.to_owned(), value)]));
        let entry = to_printable_toml(entry).map_err(|error| {
            CommandError::refusal(error, "please report this").context(format!("`{key}` makes no file"))
        })?;
        if !is_plain {
            document.push('\n');
        }
        document.push_str(&entry);
    }
    Ok(document)
}

/// Serializes a table so that it is still valid TOML after printing. The `toml` crate writes invisible characters, such as
/// the joiner in an emoji, as they are, and Tally's terminal output would escape them in Rust's syntax. So they get TOML
/// escapes here.
fn to_printable_toml(mut table: Value) -> Result<String, toml::ser::Error> {
    let unescaped = toml::to_string_pretty(&table)?;
    // Such strings are swapped for a numbered marker that occurs nowhere else, and put back in escaped form at the end.
    let mut marker = "hidden".to_owned();
    while unescaped.contains(&marker) {
        marker.push('n');
    }

    let mut unvisited = vec![&mut table];
    let mut replaced_strings = Vec::new();
    while let Some(value) = unvisited.pop() {
        match value {
            Value::Table(table) => unvisited.extend(table.iter_mut().map(|(_, value)| value)),
            Value::Array(list) => unvisited.extend(list),
            Value::String(text) if sanitize(text, false) != *text => {
                replaced_strings.push(std::mem::replace(
                    text,
                    format!("{marker}{}", replaced_strings.len()),
                ));
            }
            _ => {}
        }
    }

    let escape = |c: char| match c {
        '"' | '\\' | '\n' | '\r' | '\t' => c.escape_default().to_string(),
        _ if sanitize(&c.to_string(), false).starts_with('\\') => format!("\\u{:04X}", u32::from(c)),
        _ => c.to_string(),
    };
    let mut document = toml::to_string_pretty(&table)?;
    for (index, text) in replaced_strings.iter().enumerate() {
        let text: String = text.chars().map(escape).collect();
        document = document.replacen(&format!("\"{marker}{index}\""), &format!("\"{text}\""), 1);
    }
    Ok(document)
}

/// Host and port from curl's `HOST:PORT:HOST:PORT`, or from `HOST:PORT`.
pub(super) fn connect_to(value: &str) -> Result<String, CommandError> {
    // The colons of an IPv6 address such as `[::1]` separate nothing.
    let mut is_in_brackets = false;
    let parts: Vec<&str> = value
        .split(|character| {
            match character {
                '[' => is_in_brackets = true,
                ']' => is_in_brackets = false,
                _ => {}
            }
            character == ':' && !is_in_brackets
        })
        .collect();
    match parts[..] {
        [host, port] | [_, _, host, port] if !host.is_empty() && !port.is_empty() => {
            Ok(format!("{host}:{port}"))
        }
        _ => Err(CommandError::refusal(
            format!("`{}` names no place to connect to", value.escape_debug()),
            "write `HOST:PORT`, such as `127.0.0.1:8443`",
        )),
    }
}

/// Writes a new file, and says how to run it. If it contains credentials, only its owner can read it.
pub(super) fn save(file: &Path, text: &str, output: &Output) -> Result<Exit, CommandError> {
    if file.exists() {
        return Err(CommandError::refusal(
            format!("{} exists", file.display()),
            "name another file",
        ));
    }
    let has_credentials = tally_secrets::conceal_source(text) != text;
    let mode = if has_credentials { 0o600 } else { 0o666 };
    let created = File::options().write(true).create_new(true).mode(mode).open(file);
    let written = created.and_then(|mut file| file.write_all(text.as_bytes()));
    written.map_err(|error| CommandError::unwritable(file, error))?;
    output.note(&format!("wrote {}; nothing was sent", file.display()));
    output.note(&format!("next: tally run {}", file.display()));
    Ok(Exit::Pass)
}
