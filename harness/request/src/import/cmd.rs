//! Splits Windows command lines into commands and words. As on Windows, this takes two stages: `cmd.exe` resolves `^` escapes
//! and separates commands, then the C runtime resolves quotes and backslashes and separates arguments.

use super::limits::{MAX_WORDS, too_many_words};
use super::shell::Word;
use super::text::Text;
use crate::error::ParseError;

/// Whether a text was written for `cmd.exe`: it quotes, escapes or continues lines with `^`, or doubles the quotes in JSON.
/// What a POSIX shell has in single quotes or in a comment does not count.
pub(super) fn is_cmd(source: &str) -> bool {
    // After the first, these are the ways in which a JSON argument such as `"{""a"":1}"` can begin.
    const OUTSIDE_QUOTES: [&str; 5] = [" ^\"", " \"{\"\"", " \"[\"\"", " \"[{\"\"", " \"{ \"\""];
    // How Chromium escapes a quote and a percent sign in a command of one line.
    const IN_DOUBLE_QUOTES: [&str; 2] = ["^\\^\"", "^%^"];

    // The open quote; `$` for `$'`, and `#` for a comment.
    let mut quote = None;
    let mut characters = source.char_indices();
    while let Some((at, character)) = characters.next() {
        let (before, rest) = source.split_at(at);
        let ends_line = || {
            matches!(
                rest[1..].trim_start_matches([' ', '\t', '\r']).bytes().next(),
                None | Some(b'\n')
            )
        };
        match (quote, character) {
            (None, ' ') if OUTSIDE_QUOTES.iter().any(|mark| rest.starts_with(mark)) => return true,
            (None, '^') if ends_line() => return true,
            // Only a POSIX shell continues a line in this way.
            (None, '\\') if before.ends_with(' ') && ends_line() => return false,
            (Some('"'), '^') if IN_DOUBLE_QUOTES.iter().any(|mark| rest.starts_with(mark)) => return true,
            (None | Some('"' | '$'), '\\') => _ = characters.next(),
            (None, '\'') if before.ends_with('$') => quote = Some('$'),
            (None, '#') if before.chars().next_back().is_none_or(char::is_whitespace) => quote = Some('#'),
            (None, '\'' | '"') => quote = Some(character),
            (Some('\'' | '$'), '\'') | (Some('"'), '"') | (Some('#'), '\n') => quote = None,
            _ => {}
        }
    }
    false
}

/// Browsers put `^` before every quote, and a backslash before every backslash, whether or not one is needed.
fn is_from_browser(source: &str) -> bool {
    source.contains(" ^\"") || source.contains("^\\^\"")
}

/// The byte offset in the source, and a character that `cmd.exe` passes on to the program.
type LocatedChar = (usize, char);

pub(super) fn commands(source: &str) -> Result<Vec<Vec<Word>>, ParseError> {
    let from_browser = is_from_browser(source);
    let (mut commands, mut word_count) = (Vec::new(), 0);
    for line in unescaped_lines(source) {
        let words = words(&line, from_browser);
        word_count += words.len();
        if let Some(last) = words.last() {
            if word_count > MAX_WORDS {
                return Err(too_many_words(last.start));
            }
            commands.push(words);
        }
    }
    Ok(commands)
}

/// Applies the escaping rules of `cmd.exe` and splits the text into commands.
fn unescaped_lines(source: &str) -> Vec<Vec<LocatedChar>> {
    let mut characters = source.char_indices().filter(|(_, c)| *c != '\r').peekable();
    let mut lines = Vec::new();
    let mut line = Vec::new();
    let mut is_in_quotes = false;

    while let Some((at, character)) = characters.next() {
        let previous = line.last().map_or(' ', |(_, previous): &LocatedChar| *previous);
        let next = characters.peek().map_or('\n', |(_, next)| *next);
        match character {
            '^' => {
                // Text copied from web pages may have blanks after the `^`; at the end of a line they are ignored.
                let after_blanks = source[at + 1..].trim_start_matches([' ', '\t', '\r']);
                if after_blanks.starts_with('\n') {
                    let line_end = source.len() - after_blanks.len();
                    while characters.next_if(|(offset, _)| *offset < line_end).is_some() {}
                }

                let next = characters.peek().map_or('\n', |(_, next)| *next);
                // In quotes `^` is literal to cmd.exe, but older browsers use it there too, to escape everything but letters and
                // digits.
                if is_in_quotes && next.is_ascii_alphanumeric() && previous != '%' {
                    line.push((at, '^'));
                } else if previous == '%' && next.is_ascii_alphanumeric() {
                    // This `^` only keeps `%20` from being read as a variable.
                } else if let Some((offset, next)) = characters.next() {
                    // The end of a line joins the next one, whose first character is escaped in its turn.
                    match next {
                        '\n' => line.extend(characters.next()),
                        _ => line.push((offset, next)),
                    }
                }
            }
            // In the middle of a word, `&` or `|` is part of an unquoted URL.
            '&' | '|' if !is_in_quotes && (previous.is_whitespace() || next.is_whitespace()) => {
                if !line.is_empty() {
                    lines.push(std::mem::take(&mut line));
                }
            }
            '\n' => {
                // No quote lasts longer than its line.
                is_in_quotes = false;
                if !line.is_empty() {
                    lines.push(std::mem::take(&mut line));
                }
            }
            '"' => {
                is_in_quotes = !is_in_quotes;
                line.push((at, character));
            }
            _ => line.push((at, character)),
        }
    }

    lines.push(line);
    lines
}

/// The arguments of a command line (Microsoft, "Parsing C command-line arguments"), stopping once there are more than
/// [`MAX_WORDS`].
fn words(line: &[LocatedChar], from_browser: bool) -> Vec<Word> {
    let mut words = Vec::new();
    let mut word: Option<Word> = None;
    let mut is_in_quotes = false;
    let mut at = 0;

    while words.len() <= MAX_WORDS
        && let Some((offset, character)) = line.get(at).copied()
    {
        at += 1;
        if !is_in_quotes && character.is_whitespace() {
            words.extend(word.take().map(|word| Word { end: offset, ..word }));
            continue;
        }

        let current = word.get_or_insert_with(|| Word {
            text: Text::default(),
            start: offset,
            end: offset,
        });
        let next = line.get(at).map(|(_, next)| *next);
        match character {
            '\\' if from_browser && matches!(next, Some('\\' | '"' | '$' | '`')) => {
                current.text.push(next.unwrap_or('\\'));
                at += 1;
            }
            '\\' if !from_browser => {
                let backslashes = 1 + line[at..].iter().take_while(|(_, next)| *next == '\\').count();
                at += backslashes - 1;
                let before_quote = line.get(at).is_some_and(|(_, next)| *next == '"');
                // Before a quote, each pair of backslashes stands for one, and an odd one left over escapes the quote.
                let kept = if before_quote {
                    backslashes / 2
                } else {
                    backslashes
                };
                current.text.push_str(&"\\".repeat(kept));
                if before_quote && backslashes % 2 == 1 {
                    current.text.push('"');
                    at += 1;
                }
            }
            '"' if is_in_quotes && next == Some('"') => {
                current.text.push('"');
                at += 1;
            }
            '"' => is_in_quotes = !is_in_quotes,
            other => current.text.push(other),
        }
    }

    let end = line.last().map_or(0, |(offset, last)| offset + last.len_utf8());
    words.extend(word.map(|word| Word { end, ..word }));
    words
}
