//! A function's variables, as a custom section at the start of its module.
//!
//! So they are part of its version, and are stored, fetched and checked with it. A random salt keeps anybody from testing
//! guesses against the version, and padding hides their length.

use tally_model::function::{MAX_VARIABLE_BYTES, Variables};

use crate::binary::MODULE_HEADER;

/// Random bytes that are never shown.
pub type Salt = [u8; 32];

/// The id of a custom section, its size in LEB128, and its name after its length.
const SECTION_HEADER: &[u8] = b"\0\xb0\x20\x0ftally.variables";
// The size in the header (`b0 20` in LEB128) must equal the length of what follows the 3 bytes of id and size.
const _: () =
    assert!(SECTION_HEADER.len() - 3 + size_of::<Salt>() + MAX_VARIABLE_BYTES == 0x30 + (0x20 << 7));
/// Shorter values are not masked: they keep no secret, and `1` would garble every number.
const MIN_MASKED_BYTES: usize = 4;
/// The same for a part of a value. Shorter ones are mostly ordinary words, such as the keys of JSON.
const MIN_MASKED_PART_BYTES: usize = 8;
/// The longest text that is masked as one: a value in which each byte is escaped.
pub(crate) const MAX_SPELLING_BYTES: usize = 2 * MAX_VARIABLE_BYTES;

/// Inserts the variables into a valid module. Without variables, the module is returned unchanged.
pub fn embed_variables(module: Vec<u8>, variables: &Variables, salt: &Salt) -> Vec<u8> {
    if variables.is_empty() {
        return module;
    }
    let entries = variables
        .iter()
        .flat_map(|(name, value)| [name, "=", value, "\0"]);
    let mut text = entries.collect::<String>().into_bytes();
    text.resize(MAX_VARIABLE_BYTES, 0);

    let sections = module.get(MODULE_HEADER.len()..).unwrap_or_default();
    [MODULE_HEADER, SECTION_HEADER, salt, &text, sections].concat()
}

/// The salt in the first bytes of a module that has variables.
pub fn salt_of(module: &[u8]) -> Option<Salt> {
    split_section(module).map(|(salt, _)| *salt)
}

pub(crate) fn variables_of(module: &[u8]) -> Variables {
    let text = split_section(module).and_then(|(_, text)| str::from_utf8(text).ok());
    let mut variables = Variables::default();
    for (name, value) in text
        .unwrap_or_default()
        .split('\0')
        .filter_map(|entry| entry.split_once('='))
    {
        // Only a section that was made by hand has invalid variables; they are skipped.
        let _invalid = variables.set(name, value);
    }
    variables
}

/// The salt and the padded `NAME=VALUE` entries, if the module begins with a section of variables.
fn split_section(module: &[u8]) -> Option<(&Salt, &[u8])> {
    let section = module.strip_prefix(MODULE_HEADER)?.strip_prefix(SECTION_HEADER)?;
    let (salt, rest) = section.split_first_chunk()?;
    Some((salt, rest.get(..MAX_VARIABLE_BYTES)?))
}

/// How a value can appear in a log: as it is, or quoted as a string of JSON or Python. Its long parts between the characters that
/// anybody might escape cover other quoting, and single lines of a key.
fn spellings(value: &str) -> Vec<String> {
    // A program that trims a value, such as one that was read from a file, has not changed the secret.
    let value = value.trim();
    if value.len() < MIN_MASKED_BYTES {
        return Vec::new();
    }
    let escapes = [("\\", r"\\"), ("\n", r"\n"), ("\r", r"\r"), ("\t", r"\t")];
    let escaped = escapes.iter().fold(value.to_owned(), |text, (plain, escape)| {
        text.replace(plain, escape)
    });
    let mut spellings = vec![
        value.to_owned(),
        escaped.replace('"', "\\\""),
        escaped.replace('\'', r"\'"),
        escaped,
    ];

    let parts = value.split(|c: char| !(' '..='~').contains(&c) || matches!(c, '"' | '\'' | '\\'));
    spellings.extend(
        parts
            .filter(|part| part.len() >= MIN_MASKED_PART_BYTES)
            .map(str::to_owned),
    );
    spellings.sort();
    spellings.dedup();
    spellings
}

/// The first `limit` bytes of `text`, with `***` for each value of a variable, also for one that the limit cuts.
pub(crate) fn mask_values(text: &[u8], limit: usize, variables: &Variables) -> Vec<u8> {
    let kept_len = text.len().min(limit);
    let mut is_secret = vec![false; text.len()];
    for spelling in variables.iter().flat_map(|(_, value)| spellings(value)) {
        for start in (0..kept_len).filter(|start| text[*start..].starts_with(spelling.as_bytes())) {
            is_secret[start..start + spelling.len()].fill(true);
        }
    }

    let mut masked = Vec::with_capacity(kept_len);
    for (index, byte) in text[..kept_len].iter().enumerate() {
        if !is_secret[index] {
            masked.push(*byte);
        } else if index == 0 || !is_secret[index - 1] {
            // One mask replaces a whole run of secret bytes.
            masked.extend_from_slice(b"***");
        }
    }
    masked
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_masked_where_they_overlap_and_where_the_text_is_cut() {
        let mut variables = Variables::default();
        for (name, value) in [("A", "secret\n"), ("B", "retry"), ("C", "1")] {
            variables.set(name, value).unwrap();
        }
        assert_eq!(mask_values(b"1 secretry, secret", 100, &variables), b"1 ***, ***");
        assert_eq!(mask_values(b"a secret", 7, &variables), b"a ***");
    }

    #[test]
    fn values_are_masked_however_they_are_quoted() {
        let mut variables = Variables::default();
        variables.set("A", "a'b\"c\\d\ne").unwrap();
        variables
            .set("B", "{\"type\": \"schl\u{fc}ssel-12345\"}")
            .unwrap();
        for (logged, masked) in [
            (r#""a'b\"c\\d\ne""#, r#""***""#),
            (r#"'a\'b"c\\d\ne'"#, "'***'"),
            (r"type: schl\u00fcssel-12345", r"type: schl\u00fc***"),
        ] {
            assert_eq!(mask_values(logged.as_bytes(), 100, &variables), masked.as_bytes());
        }
    }
}
