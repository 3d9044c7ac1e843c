//! Detects a file's encoding: by its byte order mark, by a declaration, or because only one is possible.

use std::borrow::Cow;

use encoding_rs::{DecoderResult, Encoding, UTF_8, UTF_16BE, UTF_16LE};

use crate::error::{TableError, quoted};

/// How the bytes of a file become text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Coding {
    /// UTF-8 after a byte order mark of `bom_length` bytes. Invalid bytes are read in the code page `declared`, if the file names one.
    Bytes {
        bom_length: usize,
        declared: Option<&'static Encoding>,
    },
    /// UTF-16, after a byte order mark of `bom_length` bytes.
    Utf16 {
        bom_length: usize,
        encoding: &'static Encoding,
    },
}

/// What to do about an encoding that cannot be known.
const SAVE_AS_UTF_8: &str =
    "save the file as UTF-8 (in Excel `CSV UTF-8`, in an editor `Save with encoding`)";

/// Magic numbers of binary formats that are often mistaken for text: `(magic, description, remedy)`.
const NOT_TEXT: [(&[u8], &str, &str); 8] = [
    (
        b"PK\x03\x04",
        "a workbook or a ZIP archive",
        "save the sheet as `CSV UTF-8`, or unpack the archive",
    ),
    (
        b"\xd0\xcf\x11\xe0",
        "an old Excel workbook",
        "save the sheet as `CSV UTF-8`",
    ),
    (
        b"\x1f\x8b",
        "compressed by gzip",
        "unpack it first: `gunzip FILE`",
    ),
    (
        b"\x28\xb5\x2f\xfd",
        "compressed by zstd",
        "unpack it first: `unzstd FILE`",
    ),
    (b"\xfd7zXZ", "compressed by xz", "unpack it first: `unxz FILE`"),
    (b"Rar!", "a RAR archive", "unpack it first"),
    (
        b"version https://git-lfs.",
        "a pointer of Git LFS",
        "get the file itself: `git lfs pull`",
    ),
    (b"PAR1", "a Parquet file", "export it as CSV"),
];

/// The text of a whole file: UTF-8 or UTF-16, with a mark or without, and a code page where the file names it in a comment
/// at the top (`# coding: windows-1252`) or where every code page reads the same.
///
/// # Errors
/// The first place that cannot be read, with its line.
pub fn text(bytes: &[u8]) -> Result<String, TableError> {
    decode(bytes).map(with_line_feeds)
}

/// Like [`text`], without a copy of plain UTF-8.
pub(crate) fn into_text(bytes: Vec<u8>) -> Result<String, TableError> {
    if !matches!(detect(&bytes)?, Coding::Bytes { bom_length: 0, .. }) {
        return text(&bytes);
    }
    match String::from_utf8(bytes) {
        Ok(utf_8) => Ok(with_line_feeds(utf_8)),
        Err(error) => text(error.as_bytes()),
    }
}

/// Replaces classic Mac line endings (CR alone), which current text formats do not support.
fn with_line_feeds(text: String) -> String {
    let has_mac_line_endings = text.contains('\r') && !text.contains('\n');
    if has_mac_line_endings {
        text.replace('\r', "\n")
    } else {
        text
    }
}

/// The text that a file begins with, as far as it can be decoded from its first bytes; what cannot be read is replaced.
pub fn beginning(bytes: &[u8]) -> String {
    match detect(bytes) {
        Ok(Coding::Utf16 { bom_length, encoding }) => encoding
            .decode_without_bom_handling(&bytes[bom_length..])
            .0
            .into(),
        Ok(Coding::Bytes { bom_length, .. }) => String::from_utf8_lossy(&bytes[bom_length..]).into(),
        Err(_) => String::new(),
    }
}

fn decode(bytes: &[u8]) -> Result<String, TableError> {
    match detect(bytes)? {
        Coding::Utf16 { bom_length, encoding } => decode_utf16(&bytes[bom_length..], encoding),
        Coding::Bytes { bom_length, declared } => {
            let bytes = &bytes[bom_length..];
            let read = decode_utf8_or_code_page(bytes, declared).map(Cow::into_owned);
            read.map_err(|problem| problem.at_line(count_newlines(&bytes[..first_invalid_offset(bytes)]) + 1))
        }
    }
}

/// Which encoding a file is in that begins with `start`.
pub(crate) fn detect(start: &[u8]) -> Result<Coding, TableError> {
    if let Some((_, what, help)) = NOT_TEXT.iter().find(|(magic, ..)| start.starts_with(magic)) {
        return Err(TableError::new(format!("this is {what}, not text"), *help));
    }
    if start.starts_with(b"\xff\xfe\0\0") || start.starts_with(b"\0\0\xfe\xff") {
        return Err(TableError::new(
            "this is UTF-32, which hardly anything reads",
            SAVE_AS_UTF_8,
        ));
    }
    if let Some((encoding, bom_length)) = Encoding::for_bom(start) {
        return Ok(if encoding == UTF_8 {
            Coding::Bytes {
                bom_length,
                declared: None,
            }
        } else {
            Coding::Utf16 { bom_length, encoding }
        });
    }
    if let Some(encoding) = detect_utf16_without_bom(start) {
        return Ok(Coding::Utf16 {
            bom_length: 0,
            encoding,
        });
    }
    if start.contains(&0) {
        return Err(TableError::new(
            "this is not text: it contains NUL bytes",
            SAVE_AS_UTF_8,
        ));
    }
    let declared = declared_code_page(start)?;
    Ok(Coding::Bytes {
        bom_length: 0,
        declared,
    })
}

/// UTF-16 without a mark: at least a quarter of all bytes are 0, and all of those at even or all at odd offsets. No other
/// text has a byte of 0.
fn detect_utf16_without_bom(start: &[u8]) -> Option<&'static Encoding> {
    let count_alternate_zeros = |first_offset: usize| {
        start
            .iter()
            .skip(first_offset)
            .step_by(2)
            .filter(|byte| **byte == 0)
            .count()
    };
    match (count_alternate_zeros(0), count_alternate_zeros(1)) {
        (0, odd_zeros) if odd_zeros * 4 >= start.len().max(4) => Some(UTF_16LE),
        (even_zeros, 0) if even_zeros * 4 >= start.len().max(4) => Some(UTF_16BE),
        _ => None,
    }
}

/// The code page that a comment in the first two lines names, as editors and Python read it.
fn declared_code_page(start: &[u8]) -> Result<Option<&'static Encoding>, TableError> {
    let lines = start.split(|byte| *byte == b'\n').take(2).enumerate();
    for (index, line) in lines.filter(|(_, line)| line.trim_ascii_start().starts_with(b"#")) {
        let line = String::from_utf8_lossy(line);
        let Some((_, after)) = line.split_once("coding:").or_else(|| line.split_once("coding=")) else {
            continue;
        };
        let is_label_char = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
        let label: String = after
            .trim_start()
            .chars()
            .take_while(|c| is_label_char(*c))
            .collect();
        // Python and editors write `latin-1` and `utf_8`; the standard's labels use other punctuation.
        let standard_label = label.replace('_', "-").replace("latin-", "latin");
        return match Encoding::for_label(standard_label.as_bytes()) {
            Some(encoding) => Ok(Some(encoding)),
            None => Err(
                TableError::new(format!("no encoding is called {}", quoted(&label)), SAVE_AS_UTF_8)
                    .at_line(index as u64 + 1),
            ),
        };
    }
    Ok(None)
}

/// Code pages that Windows, spreadsheets and editors write by default.
const CODE_PAGES: [&Encoding; 14] = [
    encoding_rs::WINDOWS_1252,
    encoding_rs::WINDOWS_1250,
    encoding_rs::WINDOWS_1251,
    encoding_rs::WINDOWS_1253,
    encoding_rs::WINDOWS_1254,
    encoding_rs::WINDOWS_1255,
    encoding_rs::WINDOWS_1256,
    encoding_rs::WINDOWS_1257,
    encoding_rs::WINDOWS_1258,
    encoding_rs::WINDOWS_874,
    encoding_rs::SHIFT_JIS,
    encoding_rs::GB18030,
    encoding_rs::BIG5,
    encoding_rs::EUC_KR,
];

/// Decodes bytes that are UTF-8, in the declared code page, or the same in every code page.
pub(crate) fn decode_utf8_or_code_page<'b>(
    bytes: &'b [u8],
    declared: Option<&'static Encoding>,
) -> Result<Cow<'b, str>, TableError> {
    if let Ok(text) = str::from_utf8(bytes) {
        return Ok(Cow::Borrowed(text));
    }
    let decode_as = |encoding: &'static Encoding| {
        let text = encoding.decode_without_bom_handling_and_without_replacement(bytes)?;
        // A control character stands for a byte that the code page does not have.
        let is_unmapped = |c: char| c.is_control() && !c.is_ascii();
        if text.contains(is_unmapped) {
            None
        } else {
            Some(text)
        }
    };
    if let Some(encoding) = declared {
        let unreadable = || {
            let message = format!(
                "it is declared as {}, and has bytes that are not",
                encoding.name()
            );
            TableError::new(message, SAVE_AS_UTF_8)
        };
        return decode_as(encoding).ok_or_else(unreadable);
    }
    let mut readings = CODE_PAGES.into_iter().filter_map(decode_as);
    match readings.next() {
        Some(first) if readings.all(|text| text == first) => Ok(first),
        _ => Err(ambiguous_encoding_error(first_invalid_word(bytes))),
    }
}

/// A problem that shows the possible readings of a word.
fn ambiguous_encoding_error(word: &[u8]) -> TableError {
    let mut readings: Vec<(&str, Cow<'_, str>)> = Vec::new();
    for encoding in CODE_PAGES {
        let text = encoding.decode_without_bom_handling_and_without_replacement(word);
        if let Some(text) = text
            && readings.iter().all(|(_, known)| *known != text)
        {
            readings.push((encoding.name(), text));
        }
    }
    let shown = readings.iter().take(2);
    let shown: Vec<String> = shown
        .map(|(name, text)| format!("{} in {name}", quoted(text)))
        .collect();
    let message = match shown.as_slice() {
        [] => "this is not UTF-8".to_owned(),
        _ => format!(
            "this is not UTF-8 but in an older code page: {}",
            shown.join(", ")
        ),
    };
    TableError::new(message, SAVE_AS_UTF_8)
}

/// The offset of the first byte that is not UTF-8.
fn first_invalid_offset(bytes: &[u8]) -> usize {
    str::from_utf8(bytes).map_or_else(|error| error.valid_up_to(), str::len)
}

/// The letters around the first byte that is not UTF-8.
fn first_invalid_word(bytes: &[u8]) -> &[u8] {
    let at = first_invalid_offset(bytes);
    let is_boundary = |byte: &u8| byte.is_ascii() && !byte.is_ascii_alphanumeric();
    let start = bytes[..at]
        .iter()
        .rposition(is_boundary)
        .map_or(0, |before| before + 1);
    let end = bytes[at..]
        .iter()
        .position(is_boundary)
        .map_or(bytes.len(), |length| at + length);
    &bytes[start..end]
}

fn decode_utf16(bytes: &[u8], encoding: &'static Encoding) -> Result<String, TableError> {
    let mut decoder = encoding.new_decoder_without_bom_handling();
    let room = decoder.max_utf8_buffer_length_without_replacement(bytes.len());
    let mut text = String::with_capacity(room.unwrap_or(bytes.len()));
    let (result, _bytes_read) = decoder.decode_to_string_without_replacement(bytes, &mut text, true);
    match result {
        DecoderResult::InputEmpty => Ok(text),
        _ => Err(malformed(encoding).at_line(count_newlines(text.as_bytes()) + 1)),
    }
}

pub(crate) fn malformed(encoding: &'static Encoding) -> TableError {
    let message = format!(
        "it begins as {} and has bytes that are not, or ends within a character",
        encoding.name()
    );
    TableError::new(message, SAVE_AS_UTF_8)
}

pub(crate) fn count_newlines(bytes: &[u8]) -> u64 {
    memchr::memchr_iter(b'\n', bytes).count() as u64
}
