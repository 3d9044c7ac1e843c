//! JSON as a table: one object a line, or one array of objects. Their keys are the columns. An array of strings or numbers has the one
//! column `value`.

mod array;

use std::collections::HashMap;
use std::fmt;
use std::io::{BufRead, Read};

use serde::Deserialize;
use serde::de::{Deserializer, MapAccess, Visitor};
use serde_json::value::RawValue;

use crate::error::{TableError, quoted, unreadable};
use crate::row::JsonType;
use crate::text::not_text;

/// The size limit of one object, whether it is a line or an element of an array.
pub(crate) const MAX_OBJECT_BYTES: u64 = 16 << 20;

/// The text and the type of a value.
type Field = (String, JsonType);

/// An object as its keys and the text of their values, in the order of the file.
struct Object(Vec<(String, Field)>);

impl<'de> Deserialize<'de> for Object {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Entries;
        impl<'de> Visitor<'de> for Entries {
            type Value = Object;
            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("an object, `{\"column\": \"value\"}`")
            }
            fn visit_map<M: MapAccess<'de>>(self, mut map: M) -> Result<Object, M::Error> {
                let mut entries = Vec::new();
                while let Some((key, value)) = map.next_entry::<String, Box<RawValue>>()? {
                    entries.push((key, to_field(value.get())));
                }
                Ok(Object(entries))
            }
        }
        deserializer.deserialize_map(Entries)
    }
}

/// A text without its quotes, nothing for `null`, and everything else as it is written.
fn to_field(value: &str) -> Field {
    match serde_json::from_str::<Option<String>>(value) {
        Ok(Some(text)) => (text, JsonType::String),
        Ok(None) => (String::new(), JsonType::Null),
        Err(_) => (value.to_owned(), JsonType::Other),
    }
}

/// Whether a line is blank, a comment, or a fence of Markdown.
fn is_ignored_line(line: &[u8]) -> bool {
    matches!(
        line.trim_ascii(),
        [] | [b'#', ..] | [b'/', b'/', ..] | [b'`', b'`', b'`', ..]
    )
}

/// Whether a file whose first bytes are `start` is JSON or JSON Lines.
pub(crate) fn is_json(start: &[u8]) -> bool {
    let lines = start.split_inclusive(|byte| *byte == b'\n');
    let skipped: usize = lines
        .take_while(|line| is_ignored_line(line))
        .map(<[u8]>::len)
        .sum();
    let start = start[skipped..].trim_ascii_start();
    match start.strip_prefix(b"[").map(<[u8]>::trim_ascii_start) {
        None => start.starts_with(b"{"),
        Some([b'{', ..]) => true,
        // One list a line is a table of one column.
        Some(_) if start.windows(2).any(|pair| pair == b"\n[") => false,
        // A cell of a CSV file may begin with a bracket too, but then the first line is not JSON.
        Some(_) => match serde_json::from_slice::<serde::de::IgnoredAny>(start) {
            Ok(_) => true,
            // It is still JSON if the sample is cut off, or the mistake is on a later line or is a trailing comma.
            Err(error) => error.is_eof() || error.line() > 1 || start.trim_ascii_end().ends_with(b",]"),
        },
    }
}

/// Reads the objects of a JSON array or of JSON Lines, one at a time.
pub(crate) struct Objects<R> {
    source: R,
    /// The current line; 0 before anything has been read.
    line: u64,
    /// Where in the file's array the reader is; none for JSON Lines.
    array: Option<array::Place>,
}

impl<R: BufRead> Objects<R> {
    pub(crate) const fn new(source: R) -> Self {
        Self {
            source,
            line: 0,
            array: None,
        }
    }

    /// The line number and the entries of the next object; none at the end of the file.
    pub(crate) fn next(&mut self) -> Result<Option<(u64, Vec<(String, Field)>)>, TableError> {
        if self.line == 0 && self.starts_with_array()? {
            self.line = 1;
            self.array = Some(array::Place::Start);
        }

        if let Some(place) = &mut self.array {
            let Some((line, text)) = array::next(&mut self.source, place, &mut self.line)? else {
                return Ok(None);
            };
            let text = str::from_utf8(&text).map_err(|_| not_text().at_line(line))?;
            let invalid =
                |_| TableError::new("this object is not valid JSON", "`jq . FILE` shows why").at_line(line);
            let Object(entries) = serde_json::from_str::<Object>(text).map_err(invalid)?;
            return Ok(Some((line, entries)));
        }

        self.next_line_object()
    }

    fn starts_with_array(&mut self) -> Result<bool, TableError> {
        let start = self.source.fill_buf().map_err(unreadable)?;
        Ok(start.trim_ascii_start().starts_with(b"["))
    }

    /// Like [`Self::next`], for JSON Lines.
    fn next_line_object(&mut self) -> Result<Option<(u64, Vec<(String, Field)>)>, TableError> {
        let mut line = Vec::new();
        loop {
            line.clear();
            let mut bounded = self.source.by_ref().take(MAX_OBJECT_BYTES);
            if bounded.read_until(b'\n', &mut line).map_err(unreadable)? == 0 {
                return Ok(None);
            }
            self.line += 1;
            if line.len() as u64 == MAX_OBJECT_BYTES {
                return Err(
                    TableError::new("this line is longer than 16 MiB", "write one object a line")
                        .at_line(self.line),
                );
            }
            if !is_ignored_line(&line) {
                break;
            }
        }

        match serde_json::from_slice::<Object>(&line) {
            Ok(Object(entries)) => Ok(Some((self.line, entries))),
            Err(error) => Err(self.not_an_object(&line, &error)),
        }
    }

    fn not_an_object(&self, line: &[u8], error: &serde_json::Error) -> TableError {
        if str::from_utf8(line).is_err() {
            return not_text().at_line(self.line);
        }
        if line.trim_ascii_start().starts_with(b"[") || error.is_eof() {
            let message = "this is JSON, but not one object a line";
            return TableError::new(
                message,
                "write it so: `jq -c '.[]' FILE` for a list, `jq -c . FILE` for objects",
            )
            .at_line(self.line);
        }
        // The parser saw only this line, so the line number in its message is dropped.
        let reason = error.to_string();
        let reason = reason.split(" at line ").next().unwrap_or("no JSON").to_owned();
        let message = format!(
            "this is not a JSON object: {reason} at character {}",
            error.column()
        );
        TableError::new(message, "each line is one object, `{\"column\": \"value\"}`").at_line(self.line)
    }
}

/// The number of each key's column.
#[derive(Default)]
pub(crate) struct Columns(HashMap<String, usize>);

impl Columns {
    /// The keys of the objects in `start`, in order of first appearance, and their columns. `is_truncated` says that
    /// the file is longer than `start`.
    pub(crate) fn of(start: &[u8], is_truncated: bool) -> Result<(Vec<String>, Self), TableError> {
        let mut objects = Objects::new(start);
        let mut names = Vec::new();
        let mut columns = Self::default();
        loop {
            match objects.next() {
                Ok(Some((_, entries))) => {
                    columns.add_keys(&entries, &mut names);
                }
                Ok(None) => return Ok((names, columns)),
                // The sample may end within an object. A real error is met again when the rows are read.
                Err(_) if is_truncated && !names.is_empty() => return Ok((names, columns)),
                Err(problem) => return Err(problem),
            }
        }
    }

    /// Gives each new key a column, and appends it to `names`.
    fn add_keys(&mut self, entries: &[(String, Field)], names: &mut Vec<String>) {
        for (key, _) in entries {
            if !self.0.contains_key(key) {
                self.0.insert(key.clone(), names.len());
                names.push(key.clone());
            }
        }
    }

    /// Puts the values into the order of the columns; a key that is missing is empty. New keys are appended to `names`.
    pub(crate) fn in_order(
        &mut self,
        line: u64,
        entries: Vec<(String, Field)>,
        names: &mut Vec<String>,
    ) -> Result<(Vec<String>, Vec<JsonType>), TableError> {
        self.add_keys(&entries, names);
        let mut values: Vec<Option<Field>> = vec![None; self.0.len()];
        for (key, value) in entries {
            let column = self.0[&key];
            if values[column].is_some() {
                let message = format!("the key {} is there twice", quoted(&key));
                return Err(TableError::new(message, "leave one out").at_line(line));
            }
            values[column] = Some(value);
        }
        Ok(values.into_iter().map(Option::unwrap_or_default).unzip())
    }
}
