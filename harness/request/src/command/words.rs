//! Splits commands at whitespace. An argument that begins with a quote ends with that quote.

use super::{next_symbol, unclosed};
use crate::error::ParseError;

/// The words of each command. A symbol is one character or a whole `{{ placeholder }}`, so placeholders are never split.
pub(super) fn split(text: &str) -> Result<Vec<Vec<String>>, ParseError> {
    let mut commands = Vec::new();
    let mut words = Vec::new();
    // `None` between words. An empty word, written `""`, is still an argument.
    let mut word: Option<String> = None;
    let mut at = 0;
    while let Some(symbol) = next_symbol(&text[at..]) {
        at += symbol.len();
        match symbol {
            "\"" | "'" if word.is_none() => word = Some(read_quoted(text, &mut at, symbol)?),
            " " | "\t" | "\r" | "\n" => words.extend(word.take()),
            ";" => {
                words.extend(word.take());
                commands.push(std::mem::take(&mut words));
            }
            _ => word.get_or_insert_default().push_str(symbol),
        }
    }
    words.extend(word);
    commands.push(words);
    commands.retain(|words| !words.is_empty());
    Ok(commands)
}

/// Replaces with `;` each line break whose line begins with an unquoted word that `is_command` accepts.
pub(super) fn separate_lines(text: &str, is_command: &dyn Fn(&str) -> bool) -> Result<String, ParseError> {
    let (mut separated, mut at) = (text.to_owned(), 0);
    // The line break before the next word, unless a command has just ended anyway.
    let mut line_break = None;
    let mut is_in_word = false;
    let mut is_in_command = false;
    while let Some(symbol) = next_symbol(&text[at..]) {
        let start = at;
        at += symbol.len();
        match symbol {
            "\n" if is_in_command => {
                line_break = Some(start);
                is_in_word = false;
            }
            " " | "\t" | "\r" | "\n" => is_in_word = false,
            ";" => {
                line_break = None;
                is_in_word = false;
                is_in_command = false;
            }
            _ if is_in_word => {}
            _ => {
                let mut words = text[start..].split([' ', '\t', '\r', '\n', ';']);
                if let Some(break_offset) = line_break.take()
                    && words.next().is_some_and(is_command)
                {
                    separated.replace_range(break_offset..=break_offset, ";");
                }
                if matches!(symbol, "\"" | "'") {
                    // Skips the quoted word, whose line breaks are data.
                    read_quoted(text, &mut at, symbol)?;
                }
                is_in_word = true;
                is_in_command = true;
            }
        }
    }
    Ok(separated)
}

/// Reads from `at`, which is after the opening `quote`, to after the closing one.
fn read_quoted(text: &str, at: &mut usize, quote: &str) -> Result<String, ParseError> {
    let (start, mut word) = (*at - 1, String::new());
    while let Some(symbol) = next_symbol(&text[*at..]) {
        *at += symbol.len();
        if symbol == quote {
            return Ok(word);
        }
        // Within single quotes, a backslash escapes only a single quote.
        if symbol != "\\" || (quote == "'" && !text[*at..].starts_with('\'')) {
            word.push_str(symbol);
            continue;
        }
        word.push(match text[*at..].chars().next() {
            Some('n') => '\n',
            Some('r') => '\r',
            Some('t') => '\t',
            Some(plain @ ('\\' | '"' | '\'')) => plain,
            _ => {
                return Err(ParseError::new(
                    *at - 1,
                    *at,
                    "unknown escape",
                    r#"use `\n`, `\r`, `\t`, `\"` or `\\`"#,
                ));
            }
        });
        *at += 1;
    }
    Err(unclosed(start, text, quote))
}
