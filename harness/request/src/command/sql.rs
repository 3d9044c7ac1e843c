//! Splits SQL into statements, and turns placeholders into bound parameters. Follows "Lexical Structure" in PostgreSQL's manual.

use super::parameter::{self, is_word_character};
use super::untyped::Outline;
use super::{next_symbol, unclosed};
use crate::error::ParseError;
use crate::piece::inside;

/// The protocol counts the parameters of a statement in 16 bits.
const MAX_PARAMETERS: usize = 65_535;
const MISPLACED: (&str, &str) = (
    "a parameter cannot stand here",
    "to insert a value into the statement's text, unescaped, write `{{ NAME | raw }}`",
);

/// What is wrong, and what to write.
type Problem = (&'static str, &'static str);

/// A statement as far as it has been read.
#[derive(Default)]
struct Statement {
    sql: String,
    parameters: Vec<String>,
    outline: Outline,
}

impl Statement {
    /// Whether the next character would continue a name, a keyword or a number.
    fn is_in_word(&self) -> bool {
        self.sql.ends_with(is_word_character)
    }

    /// Whether a string that begins here is an `E'...'` constant.
    fn expects_escapes(&self) -> bool {
        self.sql
            .strip_suffix(['e', 'E'])
            .is_some_and(|before| !before.ends_with(is_word_character))
    }

    /// Adds `template` as the next parameter, and writes its `$N` into the statement.
    fn bind(&mut self, template: String) -> Result<(), Problem> {
        // A statement such as `SET` takes no parameters. Checking that at the first one is enough.
        let is_first = self.parameters.is_empty();
        if self.is_in_word() || (is_first && !parameter::are_allowed(&self.sql)) {
            return Err(MISPLACED);
        }
        if self.parameters.len() == MAX_PARAMETERS {
            return Err((
                "a statement has at most 65535 parameters",
                "split it into several statements",
            ));
        }
        self.parameters.push(template);
        self.sql.push_str(&format!("${}", self.parameters.len()));
        Ok(())
    }

    /// Binds the string constant `token`, which `rest` follows. `date '...'` becomes a cast, as the grammar has no `date $1`.
    fn bind_string(&mut self, token: &str, rest: &str) -> Result<(), Problem> {
        let template = token[1..token.len() - 1].replace("''", "'");
        match parameter::take_type(&mut self.sql) {
            Some(cast_type) if parameter::has_interval_field(&cast_type, rest) => {
                return Err((
                    "the unit of this interval must be inside the string",
                    "write `interval '{{ n }} days'`",
                ));
            }
            Some(cast_type) => {
                self.sql.push_str("CAST(");
                self.bind(template)?;
                self.sql.extend([" AS ", &cast_type, ")"]);
            }
            None => {
                // `LIKE'a'` must become `LIKE $1`. A single letter, as in `E'a'`, is part of the constant: it gets no
                // space, so `bind` rejects it.
                let is_after_keyword = self.sql.chars().rev().take(2).all(is_word_character);
                if is_after_keyword {
                    self.sql.push(' ');
                }
                self.bind(template)?;
                if rest.starts_with(is_word_character) {
                    self.sql.push(' ');
                }
            }
        }
        Ok(())
    }

    /// The statement followed by its parameters; none if the statement is empty.
    fn finish(mut self) -> Result<Option<Vec<String>>, ParseError> {
        if let Err(place) = self.outline.check() {
            return Err(ParseError::new(
                place.start,
                place.end,
                "nothing gives this value a type, so PostgreSQL would take it for text, in which 10 < 9",
                "add a cast: `::bigint`, `::numeric` or `::text`",
            ));
        }
        let sql = self.sql.trim();
        self.parameters.insert(0, sql.to_owned());
        Ok((!sql.is_empty()).then_some(self.parameters))
    }
}

/// Each statement, followed by the templates of its parameters.
pub(super) fn split(text: &str) -> Result<Vec<Vec<String>>, ParseError> {
    let mut statements = Vec::new();
    let mut statement = Statement::default();
    let mut at = 0;
    while let Some(symbol) = next_symbol(&text[at..]) {
        let rest = &text[at..];
        if rest.starts_with("--") || rest.starts_with("/*") {
            at += comment_length(rest).ok_or_else(|| unclosed(at, text, "*/"))?;
            statement.sql.push(' ');
            statement.outline.push(" ", at, false);
            continue;
        }

        let quote = match symbol {
            "'" | "\"" => Some(symbol),
            "$" if !statement.is_in_word() => dollar_quote(rest),
            _ => None,
        };
        let has_escapes = symbol == "'" && statement.expects_escapes();
        let (token, has_parameter) = match quote {
            Some(quote) => quoted_token(rest, quote, has_escapes).ok_or_else(|| unclosed(at, text, quote))?,
            None => (symbol, is_parameter(symbol)),
        };

        let end = at + token.len();
        let after = &rest[token.len()..];
        if token != ";" {
            statement.outline.push(token, at, has_parameter);
        }
        let result = match quote {
            None if token == ";" => {
                statements.extend(std::mem::take(&mut statement).finish()?);
                Ok(())
            }
            _ if !has_parameter => {
                statement.sql.push_str(token);
                Ok(())
            }
            // No word may follow directly: `{{ n }}0` would become `$10`.
            None if !after.starts_with(is_word_character) => statement.bind(token.to_owned()),
            Some("'") => statement.bind_string(token, after),
            // The placeholder runs into a word, or is in a quoted name or a dollar-quoted string.
            _ => Err(MISPLACED),
        };
        result.map_err(|(message, help)| ParseError::new(at, end, message, help))?;
        at = end;
    }

    statements.extend(statement.finish()?);
    Ok(statements)
}

/// Whether `symbol` is a placeholder that is neither raw nor the escape for literal braces.
fn is_parameter(symbol: &str) -> bool {
    inside(symbol).is_some_and(|inner| {
        !inner.trim_start().starts_with(['"', '\''])
            && inner.split('|').skip(1).all(|filter| filter.trim() != "raw")
    })
}

/// The `$$` or `$tag$` that `text` begins with.
fn dollar_quote(text: &str) -> Option<&str> {
    let end = 1 + text[1..].find(|c| !is_word_character(c))?;
    text[end..].starts_with('$').then(|| &text[..=end])
}

/// The quoted token that `text` begins with, and whether it has a parameter.
fn quoted_token<'a>(text: &'a str, quote: &str, has_escapes: bool) -> Option<(&'a str, bool)> {
    let (mut at, mut has_parameter) = (quote.len(), false);
    loop {
        let symbol = next_symbol(&text[at..])?;
        at += match text[at..].strip_prefix(quote) {
            // A doubled quote is an escaped quote.
            Some(after) if quote.len() == 1 && after.starts_with(quote) => 2,
            Some(_) => return Some((&text[..at + quote.len()], has_parameter)),
            None if has_escapes && symbol == "\\" && text[at + 1..].starts_with(['\\', '\'']) => 2,
            None => symbol.len(),
        };
        has_parameter |= is_parameter(symbol);
    }
}

/// The length of the comment that `text` begins with; none if it is not closed. Block comments nest.
fn comment_length(text: &str) -> Option<usize> {
    if text.starts_with("--") {
        return Some(text.find('\n').unwrap_or(text.len()));
    }
    let (mut depth, mut at) = (1, 2);
    while depth > 0 {
        (depth, at) = match text.as_bytes().get(at..at + 2)? {
            b"/*" => (depth + 1, at + 2),
            b"*/" => (depth - 1, at + 2),
            _ => (depth, at + 1),
        };
    }
    Some(at)
}

/// Finds a statement that needs another part of the protocol.
pub(super) fn unsupported(statements: &[Vec<String>]) -> Option<(String, &'static str)> {
    let is_copy = |statement: &Vec<String>| {
        let sql = statement[0].to_ascii_uppercase();
        sql.starts_with("COPY")
            && sql
                .split_whitespace()
                .any(|word| matches!(word, "STDIN" | "STDOUT"))
    };
    let message = "`COPY` to or from the client is not supported";
    statements
        .iter()
        .any(is_copy)
        .then(|| (message.to_owned(), "use `INSERT` or `SELECT`"))
}
