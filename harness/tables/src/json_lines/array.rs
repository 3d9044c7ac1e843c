//! Splits a JSON array into its elements, without holding more than one.

use std::io::{BufRead, Read as _};

use super::MAX_OBJECT_BYTES;
use crate::error::{TableError, unreadable};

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
        .at_line(line)
    };

    let mut element = Vec::new();
    let mut start_line = *line;
    // The number of open braces within an object; 1 within a string or number.
    let mut depth = 0_u64;
    let mut is_in_string = false;
    let mut is_escaped = false;
    for (bytes_read, byte) in (1..).zip(source.bytes()) {
        let byte = byte.map_err(unreadable)?;
        *line += u64::from(byte == b'\n');
        if bytes_read == MAX_OBJECT_BYTES {
            return Err(invalid("this object is larger than 16 MiB", start_line));
        }
        let is_between_elements = depth == 0;
        if is_between_elements {
            match (byte, *place) {
                (b'[', Place::Start) => *place = Place::First,
                (b']', Place::First | Place::Objects | Place::Values) => *place = Place::End,
                (b'{', Place::First | Place::Objects) => {
                    depth = 1;
                    start_line = *line;
                    *place = Place::Objects;
                }
                (b'"' | b'-' | b'0'..=b'9', Place::First | Place::Values) => {
                    depth = 1;
                    start_line = *line;
                    *place = Place::Values;
                    is_in_string = byte == b'"';
                }
                (b',', Place::Objects) | (b' ' | b'\t' | b'\r' | b'\n', _) => {}
                (_, Place::Values) => return Err(invalid("this is not a string or a number", *line)),
                _ => return Err(invalid("this is not an object of the array", *line)),
            }
        } else {
            match byte {
                // A string or number ends at the separator that follows it.
                b',' | b']' if *place == Place::Values && depth == 1 && !is_in_string => {
                    if byte == b']' {
                        *place = Place::End;
                    }
                    return Ok(Some((start_line, [&b"{\"value\":"[..], &element, b"}"].concat())));
                }
                _ if is_escaped => is_escaped = false,
                b'\\' => is_escaped = true,
                b'"' => is_in_string = !is_in_string,
                b'{' if !is_in_string => depth += 1,
                b'}' if !is_in_string => depth -= 1,
                _ => {}
            }
        }

        // The closing brace has brought `depth` back to 0, but still belongs to the element.
        if depth > 0 || !element.is_empty() {
            element.push(byte);
            if depth == 0 {
                return Ok(Some((start_line, element)));
            }
        }
    }

    if *place == Place::End {
        Ok(None)
    } else {
        Err(invalid("the array is not closed", *line))
    }
}
