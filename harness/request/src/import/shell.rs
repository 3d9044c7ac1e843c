//! Splits text into commands and words like a POSIX shell (POSIX.1-2024, Shell & Utilities, section 2). It covers what is
//! common around curl: quotes, variables, continued lines and output redirection. Nothing is executed.

use std::iter::Peekable;
use std::str::CharIndices;

use super::limits::{MAX_REQUEST_BYTES, MAX_WORDS, request_too_large, too_many_words};
use super::text::Text;
use super::{ansi, is_binary, is_curl_program};
use crate::error::ParseError;

/// A word of a command, with its byte range in the source.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Word {
    pub(super) text: Text,
    pub(super) start: usize,
    pub(super) end: usize,
}

impl Word {
    /// Creates an error at this word's position.
    pub(super) fn error(&self, message: impl Into<String>, help: impl Into<String>) -> ParseError {
        ParseError::new(self.start, self.end, message, help)
    }
}

/// Takes the words of a text as a shell would.
struct Shell<'a> {
    source: &'a str,
    characters: Peekable<CharIndices<'a>>,
    commands: Vec<Vec<Word>>,
    /// The finished words of the current command.
    words: Vec<Word>,
    /// The word that is being read; none between words.
    word: Option<Word>,
    /// Set after `>`: the next word names an output file, and is no argument.
    skips_next_word: bool,
    /// The words and `$` signs so far, in all commands. Both count against `MAX_WORDS`.
    word_count: usize,
    /// Whether the current word has a `{` outside quotes that is not closed yet.
    is_in_braces: bool,
    /// Whether Firefox wrote the text, which means `\xe9` as a character and not as a byte.
    is_from_firefox: bool,
    /// Whether the current command has the word `curl`.
    is_in_curl: bool,
}

/// Whether the commands have the `User-Agent` of Firefox.
pub(super) fn is_from_firefox(source: &str) -> bool {
    source.contains("Firefox/")
}

pub(super) fn commands(source: &str) -> Result<Vec<Vec<Word>>, ParseError> {
    let mut shell = Shell {
        source,
        characters: source.char_indices().peekable(),
        commands: Vec::new(),
        words: Vec::new(),
        word: None,
        skips_next_word: false,
        word_count: 0,
        is_in_braces: false,
        is_from_firefox: is_from_firefox(source),
        is_in_curl: false,
    };
    while let Some((at, character)) = shell.characters.next() {
        shell.read_character(at, character)?;
        if shell.word_count > MAX_WORDS {
            return Err(too_many_words(at));
        }
    }
    shell.end_command(source.len());
    Ok(shell.commands)
}

impl Shell<'_> {
    fn read_character(&mut self, at: usize, character: char) -> Result<(), ParseError> {
        match character {
            '\n' | ';' | '|' | '(' | ')' => self.end_command(at),
            '&' => self.read_ampersand(at)?,
            _ if character.is_whitespace() => self.end_word(at),
            '#' if self.word.is_none() => {
                while self.characters.next_if(|(_, next)| *next != '\n').is_some() {}
            }
            '<' | '>' => self.read_redirect(at, character)?,
            '\\' => self.read_backslash(at),
            '\'' => {
                let text = self.read_single_quoted(at)?;
                self.current_word(at).push_str(&text);
            }
            '"' => self.read_double_quoted(at)?,
            '$' => self.read_dollar(at, /* in_double_quotes */ false)?,
            '`' => return Err(substitution_error(at)),
            '\u{2018}'..='\u{201f}' if self.word.is_none() => {
                return Err(ParseError::new(
                    at,
                    at + character.len_utf8(),
                    "this is a quote of typography, which no shell knows",
                    "write `'` or `\"`",
                ));
            }
            ',' if self.is_in_braces && self.is_in_curl => {
                let message = "a shell makes several words of these braces";
                return Err(ParseError::new(
                    at,
                    at + 1,
                    message,
                    "put the word in single quotes",
                ));
            }
            other => {
                self.is_in_braces = other == '{' || (self.is_in_braces && other != '}');
                self.current_word(at).push(other);
            }
        }
        Ok(())
    }

    /// The word that is being read; begins one at `at` if there is none.
    fn current_word(&mut self, at: usize) -> &mut Text {
        let word = self.word.get_or_insert_with(|| Word {
            text: Text::default(),
            start: at,
            end: at,
        });
        &mut word.text
    }

    /// Skips the characters up to and including the one at the offset `last`.
    fn skip_through(&mut self, last: usize) {
        while self.characters.next_if(|(offset, _)| *offset <= last).is_some() {}
    }

    fn end_word(&mut self, at: usize) {
        let Some(word) = self.word.take() else {
            return;
        };
        self.is_in_braces = false;
        self.is_in_curl |= word.text.as_literal().is_some_and(is_curl_program);
        if self.skips_next_word {
            self.skips_next_word = false;
        } else {
            self.word_count += 1;
            self.words.push(Word { end: at, ..word });
        }
    }

    fn end_command(&mut self, at: usize) {
        self.end_word(at);
        self.skips_next_word = false;
        self.is_in_curl = false;
        if !self.words.is_empty() {
            self.commands.push(std::mem::take(&mut self.words));
        }
    }

    /// `&` ends a command. In the middle of a word it is probably part of an unquoted URL, which is an error.
    fn read_ampersand(&mut self, at: usize) -> Result<(), ParseError> {
        let next = self.characters.peek().map(|(_, next)| *next);
        let is_inside_word = self.word.is_some() && next.is_some_and(|next| next.is_alphanumeric());
        if is_inside_word {
            return Err(ParseError::new(
                at,
                at + 1,
                "a shell ends the command at this `&`",
                "put the URL in quotes",
            ));
        }
        self.end_command(at);
        Ok(())
    }

    /// Skips a redirection such as `> file` or `2>&1`.
    fn read_redirect(&mut self, at: usize, sign: char) -> Result<(), ParseError> {
        if sign == '<' {
            return Err(ParseError::new(
                at,
                at + 1,
                "input from elsewhere is not read here",
                "write the body itself: `-d '...'`, or `-d @file`",
            ));
        }
        let is_file_descriptor = |word: &Word| {
            word.text
                .as_literal()
                .is_some_and(|text| text.parse::<u8>().is_ok())
        };
        if self.word.as_ref().is_some_and(is_file_descriptor) {
            self.word = None;
        }
        self.end_word(at);
        // Skips the rest of `>>`, `>&` or `>|`.
        while self
            .characters
            .next_if(|(_, next)| matches!(next, '>' | '&' | '|'))
            .is_some()
        {}
        self.skips_next_word = true;
        Ok(())
    }

    /// A backslash at the end of a line continues the line, even with trailing blanks, as in text copied from web pages.
    fn read_backslash(&mut self, at: usize) {
        let rest = &self.source[at + 1..];
        let blank_bytes = rest.len() - rest.trim_start_matches([' ', '\t', '\r']).len();
        // Where nothing follows that could continue the command, the backslash escapes a blank.
        let is_continued =
            |next: &str| blank_bytes == 0 || next.lines().next().is_some_and(|line| !super::is_curl(line));
        if rest[blank_bytes..].strip_prefix('\n').is_some_and(is_continued) {
            let line_break = at + 1 + blank_bytes;
            self.skip_through(line_break);
        } else if let Some((_, next)) = self.characters.next() {
            self.current_word(at).push(next);
        }
    }

    /// Reads up to the closing single quote. The opening quote is at the offset `at`.
    fn read_single_quoted(&mut self, at: usize) -> Result<String, ParseError> {
        let mut text = String::new();
        loop {
            match self.characters.next() {
                Some((_, '\'')) => return Ok(text),
                Some((_, other)) => text.push(other),
                None => return Err(unclosed(at)),
            }
        }
    }

    fn read_double_quoted(&mut self, opening_quote: usize) -> Result<(), ParseError> {
        // Starts a word even if the quotes are empty.
        self.current_word(opening_quote);
        loop {
            let Some((at, character)) = self.characters.next() else {
                return Err(unclosed(opening_quote));
            };
            match character {
                '"' => return Ok(()),
                '$' => self.read_dollar(at, /* in_double_quotes */ true)?,
                '`' => return Err(substitution_error(at)),
                '\\' => match self.characters.next() {
                    None => return Err(unclosed(opening_quote)),
                    Some((_, '\n')) => {}
                    Some((_, next @ ('"' | '\\' | '$' | '`'))) => self.current_word(opening_quote).push(next),
                    Some((_, next)) => {
                        self.current_word(opening_quote).push('\\');
                        self.current_word(opening_quote).push(next);
                    }
                },
                '^' if self.is_in_curl
                    && self.source[at + 1..].starts_with(|c| "&|<>{}[]@#!%\n".contains(c)) =>
                {
                    return Err(ParseError::new(
                        at,
                        at + 1,
                        "this `^` is text in a POSIX shell, and an escape in a command that was copied for `cmd`",
                        "copy it as `cURL (bash)`, or put the word in single quotes",
                    ));
                }
                other => self.current_word(opening_quote).push(other),
            }
        }
    }

    /// `$'...'`, `$NAME`, `${NAME}`, or only a dollar.
    fn read_dollar(&mut self, at: usize, in_double_quotes: bool) -> Result<(), ParseError> {
        let is_name_char = |c: char| c.is_ascii_alphanumeric() || c == '_';
        // A variable takes far more memory than its text, so the size limit is checked before one is added.
        if self
            .word
            .as_ref()
            .is_some_and(|word| at - word.start > MAX_REQUEST_BYTES)
        {
            return Err(request_too_large(at, at + 1));
        }

        self.word_count += 1;
        match self.characters.peek().map(|(_, next)| *next) {
            Some('\'') if !in_double_quotes => {
                self.characters.next();
                let quoted = ansi::read(&mut self.characters).ok_or_else(|| unclosed(at))?;
                let is_text = !quoted.has_bytes || self.is_from_firefox;
                if self.is_in_curl && (quoted.is_inexact || !is_text || is_binary(&quoted.text)) {
                    let help = "leave the command out: an experiment can send a binary file with `body_file` or `multipart`";
                    return Err(ParseError::new(
                        at,
                        at + 2,
                        "this word has bytes that are not text",
                        help,
                    ));
                }
                self.current_word(at).push_str(&quoted.text);
            }
            Some('(') => return Err(substitution_error(at)),
            Some('{') => {
                let name = self.source[at + 2..].split('}').next().unwrap_or_default();
                if name.is_empty() || !name.chars().all(is_name_char) {
                    return Err(ParseError::new(
                        at,
                        at + 2,
                        "only whole variables are read here",
                        "write `${NAME}`, or the text itself",
                    ));
                }
                let closing_brace = at + 2 + name.len();
                self.skip_through(closing_brace);
                self.current_word(at).push_environment_variable(name);
            }
            Some(first) if first.is_ascii_alphabetic() || first == '_' => {
                let mut name = String::new();
                while let Some((_, next)) = self.characters.next_if(|(_, next)| is_name_char(*next)) {
                    name.push(next);
                }
                self.current_word(at).push_environment_variable(&name);
            }
            Some(next)
                if self.is_in_curl
                    && (next.is_ascii_digit()
                        || "$?!#*@-[".contains(next)
                        || (next == '"' && !in_double_quotes)) =>
            {
                let message = format!("a shell replaces `${next}`");
                return Err(ParseError::new(
                    at,
                    at + 2,
                    message,
                    "for the text itself, use single quotes, or write `\\$`",
                ));
            }
            _ => self.current_word(at).push('$'),
        }
        Ok(())
    }
}

fn unclosed(at: usize) -> ParseError {
    ParseError::new(
        at,
        at + 1,
        "this quote is not closed",
        "copy the whole command, or add the other quote",
    )
}

fn substitution_error(at: usize) -> ParseError {
    ParseError::new(
        at,
        at + 1,
        "no other program is run here for its output",
        "write the text itself, or a variable of the environment: `$TOKEN`",
    )
}
