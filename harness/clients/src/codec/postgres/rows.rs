//! Converts the results of statements to JSON: `{"rows":[{"v":1}],"value":1,"count":1}`.
//!
//! `value` is the first column of the first row, and `count` is the number of rows affected or returned.

use std::io;
use std::ops::Range;

use fallible_iterator::FallibleIterator as _;
use postgres_protocol::message::backend::{DataRowBody, RowDescriptionBody};

use crate::codec::commands::push_string;

#[derive(Clone, Copy, Debug)]
enum Type {
    Bool,
    Number,
    Json,
    Text,
}

#[derive(Debug)]
pub(super) struct Column {
    /// Its name as a JSON string.
    name: Vec<u8>,
    kind: Type,
    is_array: bool,
}

impl Column {
    pub(super) fn all(description: &RowDescriptionBody) -> io::Result<Vec<Self>> {
        let columns = description.fields().map(|field| {
            // The fixed OIDs of `pg_type`.
            let (kind, is_array) = match field.type_oid() {
                16 => (Type::Bool, false),
                // int8, int2, int4, oid, float4, float8 and numeric.
                20 | 21 | 23 | 26 | 700 | 701 | 1700 => (Type::Number, false),
                // json and jsonb.
                114 | 3802 => (Type::Json, false),
                // The array types.
                1000 => (Type::Bool, true),
                1005 | 1007 | 1016 | 1021 | 1022 | 1231 => (Type::Number, true),
                199 | 3807 => (Type::Json, true),
                // Arrays of name, text, char, varchar and uuid.
                1003 | 1009 | 1014 | 1015 | 2951 => (Type::Text, true),
                _ => (Type::Text, false),
            };
            let mut name = Vec::new();
            push_string(field.name().as_bytes(), &mut name);
            Ok(Self { name, kind, is_array })
        });
        columns.collect()
    }
}

/// The results of a request so far, as a JSON array that is not closed.
#[derive(Debug, Default)]
pub(super) struct Results {
    json: Vec<u8>,
    statements: usize,
    /// The number of rows of the current statement.
    rows: u64,
    /// Where the first value of the current statement is in `json`.
    first_value: Option<Range<usize>>,
}

impl Results {
    pub(super) fn clear(&mut self) {
        self.json.clear();
        self.statements = 0;
    }

    pub(super) fn begin_statement(&mut self) {
        self.json.push(if self.statements == 0 { b'[' } else { b',' });
        self.json.extend_from_slice(br#"{"rows":["#);
        self.statements += 1;
        self.rows = 0;
        self.first_value = None;
    }

    pub(super) fn push_row(&mut self, columns: &[Column], row: &DataRowBody) -> io::Result<()> {
        let json = &mut self.json;
        let mut ranges = row.ranges();
        if self.rows > 0 {
            json.push(b',');
        }
        json.push(b'{');
        for (index, column) in columns.iter().enumerate() {
            if index > 0 {
                json.push(b',');
            }
            json.extend_from_slice(&column.name);
            json.push(b':');
            let start = json.len();
            match ranges.next()?.ok_or(io::ErrorKind::InvalidData)? {
                None => json.extend_from_slice(b"null"),
                Some(range) if column.is_array => push_array(column.kind, &row.buffer()[range], json),
                Some(range) => push_value(column.kind, &row.buffer()[range], json),
            }
            self.first_value.get_or_insert(start..json.len());
        }
        json.push(b'}');
        self.rows += 1;
        Ok(())
    }

    /// A `tag` such as `UPDATE 3` ends with the number of affected rows.
    pub(super) fn end_statement(&mut self, tag: &str) {
        self.json.extend_from_slice(br#"],"value":"#);
        match self.first_value.take() {
            Some(value) => self.json.extend_from_within(value),
            None => self.json.extend_from_slice(b"null"),
        }
        let count = tag.rsplit(' ').next().and_then(|count| count.parse().ok());
        self.json.extend_from_slice(br#","count":"#);
        self.json
            .extend_from_slice(itoa::Buffer::new().format(count.unwrap_or(self.rows)).as_bytes());
        self.json.push(b'}');
    }

    /// The result of the only statement, or the array of all.
    pub(super) fn finish(&mut self) -> &[u8] {
        if self.statements == 1 {
            // Skips the opening bracket.
            return &self.json[1..];
        }
        self.json.push(b']');
        &self.json
    }
}

fn push_value(kind: Type, text: &[u8], out: &mut Vec<u8>) {
    match kind {
        Type::Bool if text == b"t" => out.extend_from_slice(b"true"),
        Type::Bool => out.extend_from_slice(b"false"),
        // JSON has no `NaN` and no `Infinity`.
        Type::Number if text.last().is_some_and(u8::is_ascii_digit) => out.extend_from_slice(text),
        Type::Json => out.extend_from_slice(text),
        Type::Number | Type::Text => push_string(text, out),
    }
}

/// Converts `{a,"b c",NULL}`, which may follow its bounds: `[0:2]=`.
fn push_array(kind: Type, text: &[u8], out: &mut Vec<u8>) {
    let mut bytes = text.iter().copied().skip_while(|byte| *byte != b'{');
    let mut element = Vec::new();
    while let Some(byte) = bytes.next() {
        match byte {
            b'{' => out.push(b'['),
            b'"' => {
                while let Some(byte) = bytes.next().filter(|byte| *byte != b'"') {
                    element.extend(if byte == b'\\' { bytes.next() } else { Some(byte) });
                }
                push_value(kind, &element, out);
                element.clear();
            }
            b',' | b'}' => {
                match &element[..] {
                    // Nothing is pending after a quoted element or a nested array, or in an empty array.
                    b"" => {}
                    b"NULL" => out.extend_from_slice(b"null"),
                    text => push_value(kind, text, out),
                }
                element.clear();
                out.push(if byte == b',' { b',' } else { b']' });
            }
            _ => element.push(byte),
        }
    }
}
