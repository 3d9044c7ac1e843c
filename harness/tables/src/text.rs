//! Text files are UTF-8, or UTF-16 with a byte order mark. `encoding_rs` decodes them.

use std::borrow::Cow;
use std::io::Read;

use encoding_rs::UTF_8;
use encoding_rs_io::DecodeReaderBytesBuilder;

use crate::error::TableError;

/// The text of a whole file.
///
/// # Errors
/// The first line that does not decode.
pub fn text(bytes: &[u8]) -> Result<String, TableError> {
    decode(bytes).map(Cow::into_owned)
}

/// Like [`text`], without a copy of plain UTF-8: a history may have gigabytes.
pub(crate) fn into_text(bytes: Vec<u8>) -> Result<String, TableError> {
    match decode(&bytes)? {
        Cow::Borrowed(text) if text.len() == bytes.len() => String::from_utf8(bytes).map_err(|_| not_text()),
        text => Ok(text.into_owned()),
    }
}

fn decode(bytes: &[u8]) -> Result<Cow<'_, str>, TableError> {
    let (text, _, has_errors) = UTF_8.decode(bytes);
    refuse_nul(text.as_bytes())?;
    if has_errors {
        let offset = text.find(char::REPLACEMENT_CHARACTER).unwrap_or(0);
        return Err(not_text().at_line(line_at(text.as_bytes(), offset)));
    }
    // TOML and YAML do not take a lone CR for the end of a line.
    if !text.contains('\n') && text.contains('\r') {
        return Ok(text.replace('\r', "\n").into());
    }
    Ok(text)
}

/// The text of a file's first bytes. What does not decode is replaced.
pub fn beginning(bytes: &[u8]) -> String {
    UTF_8.decode(bytes).0.into_owned()
}

/// `source` as UTF-8. Only UTF-16 is converted, with U+FFFD for what does not decode; the caller validates other bytes.
pub(crate) fn stream(source: impl Read) -> impl Read {
    DecodeReaderBytesBuilder::new()
        .utf8_passthru(true)
        .strip_bom(true)
        .build(source)
}

/// NUL is valid UTF-8, but only binary files and UTF-16 without a mark have it.
pub(crate) fn refuse_nul(text: &[u8]) -> Result<(), TableError> {
    memchr::memchr(0, text).map_or(Ok(()), |offset| {
        let help = "unpack an archive, and save a sheet or a text as UTF-8 (in Excel `CSV UTF-8`)";
        Err(
            TableError::new("this is not text in UTF-8: it has NUL bytes", help)
                .at_line(line_at(text, offset)),
        )
    })
}

pub(crate) fn not_text() -> TableError {
    TableError::new(
        "this is not UTF-8",
        "save the file as UTF-8 (in Excel `CSV UTF-8`, in an editor `Save with encoding`)",
    )
}

fn line_at(text: &[u8], offset: usize) -> u64 {
    memchr::memchr_iter(b'\n', &text[..offset]).count() as u64 + 1
}
