//! Splits a JSON array into its elements, without holding more than one.

use std::io::{BufRead, Read as _};

use super::MAX_LINE;
use crate::decoded::unreadable;
use crate::error::TableError;

/// Where the reader is: before the opening bracket, among the elements (objects, or strings and numbers), or after the
/// closing bracket.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Place {
    Start,
    /// Before the first element, which decides what the others must be.
    First,
    Objects,
    Values,
    End,
}

/// The JSON of the next element, and the line in which it begins. A string or number is wrapped as `{"value": ...}`.
/// `line` is the reader's current line, and is advanced.
pub(super) fn next(
    source: &mut impl BufRead,
    place: &mut Place,
    line: &mut u64,
) -> Result<Option<(u64, Vec<u8>)>, TableError> {
    let invalid = |message: &str, line| {
        TableError::new(
            message,
            "write one array of objects or of values, or one object a line",
        )
        .at(line)
    };

    let mut text = Vec::new();
    let mut start_line = *line;
    let mut depth = 0_u64;
    let mut is_quoted = false;
    let mut is_escaped = false;
    for (bytes_read, byte) in (1..).zip(source.bytes()) {
        let byte = byte.map_err(unreadable)?;
        *line += u64::from(byte == b'\n');
        // `depth` is 0 between elements. It counts the open braces within an object, and is 1 within a string or
        // number.
        match (depth, byte, *place) {
            _ if bytes_read == MAX_LINE => {
                return Err(invalid("this object is larger than 16 MiB", start_line));
            }
            (0, b'[', Place::Start) => *place = Place::First,
            (0, b']', Place::First | Place::Objects | Place::Values) => *place = Place::End,
            (0, b'{', Place::First | Place::Objects) => {
                depth = 1;
                start_line = *line;
                *place = Place::Objects;
            }
            (0, b'"' | b'-' | b'0'..=b'9', Place::First | Place::Values) => {
                depth = 1;
                start_line = *line;
                *place = Place::Values;
                is_quoted = byte == b'"';
            }
            (1, b',' | b']', Place::Values) if !is_quoted => {
                if byte == b']' {
                    *place = Place::End;
                }
                return Ok(Some((start_line, [&b"{\"value\":"[..], &text, b"}"].concat())));
            }
            (0, b',', Place::Objects) | (0, b' ' | b'\t' | b'\r' | b'\n', _) => {}
            (0, _, Place::Values) => return Err(invalid("this is not a string or a number", *line)),
            (0, ..) => return Err(invalid("this is not an object of the array", *line)),
            _ if is_escaped => is_escaped = false,
            (_, b'\\', _) => is_escaped = true,
            (_, b'"', _) => is_quoted = !is_quoted,
            (_, b'{', _) if !is_quoted => depth += 1,
            (_, b'}', _) if !is_quoted => depth -= 1,
            _ => {}
        }

        if depth > 0 || !text.is_empty() {
            text.push(byte);
            if depth == 0 {
                return Ok(Some((start_line, text)));
            }
        }
    }

    if *place == Place::End {
        Ok(None)
    } else {
        Err(invalid("the array is not closed", *line))
    }
}
