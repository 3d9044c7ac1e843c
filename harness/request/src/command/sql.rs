//! Splits SQL into statements, and turns placeholders into bound parameters. Follows "Lexical Structure" in PostgreSQL's manual.

use super::{unclosed, unit};
use crate::error::ParseError;

/// A statement as far as it has been read.
#[derive(Default)]
struct Statement {
    sql: String,
    parameters: Vec<String>,
}

impl Statement {
    /// Whether the next character would continue a name, a keyword or a number.
    fn is_in_word(&self) -> bool {
        self.sql.ends_with(is_word)
    }

    fn bind(&mut self, template: String) {
        self.parameters.push(template);
        self.sql.push_str(&format!("${}", self.parameters.len()));
    }

    fn finish(mut self) -> Option<Vec<String>> {
        let sql = self.sql.trim();
        self.parameters.insert(0, sql.to_owned());
        (!sql.is_empty()).then_some(self.parameters)
    }
}

fn is_word(c: char) -> bool {
    c.is_alphanumeric() || c == '_'
}

/// Each statement, followed by the templates of its parameters.
pub(super) fn split(text: &str) -> Result<Vec<Vec<String>>, ParseError> {
    let (mut statements, mut statement, mut at) = (Vec::new(), Statement::default(), 0);
    while let Some(next) = unit(&text[at..]) {
        let rest = &text[at..];
        if rest.starts_with("--") || rest.starts_with("/*") {
            at += comment_length(rest).ok_or_else(|| unclosed(at, text, "*/"))?;
            statement.sql.push(' ');
            continue;
        }
        let quote = match next {
            "'" | "\"" => Some(next),
            "$" if !statement.is_in_word() => dollar_quote(rest),
            _ => None,
        };
        let prefix = statement.sql.rsplit(|c| !is_word(c)).next();
        let has_escapes = next == "'" && matches!(prefix, Some("e" | "E"));
        let (token, has_parameter) = match quote {
            Some(quote) => quoted(rest, quote, has_escapes).ok_or_else(|| unclosed(at, text, quote))?,
            None => (next, is_parameter(next)),
        };
        match quote {
            None if token == ";" => statements.extend(std::mem::take(&mut statement).finish()),
            _ if !has_parameter => statement.sql.push_str(token),
            None if !statement.is_in_word() => statement.bind(token.to_owned()),
            Some("'") if !statement.is_in_word() => {
                statement.bind(token[1..token.len() - 1].replace("''", "'"));
            }
            _ => {
                let help = "to insert a value into the statement's text, unescaped, write `{{ NAME | raw }}`";
                return Err(ParseError::new(
                    at,
                    at + token.len(),
                    "a parameter cannot stand here",
                    help,
                ));
            }
        }
        at += token.len();
    }
    statements.extend(statement.finish());
    Ok(statements)
}

/// Whether `unit` is a placeholder that is neither raw nor the escape for literal braces.
fn is_parameter(unit: &str) -> bool {
    let inner = unit.strip_prefix("{{").and_then(|rest| rest.strip_suffix("}}"));
    inner.is_some_and(|inner| {
        !inner.trim_start().starts_with(['"', '\''])
            && inner.split('|').skip(1).all(|filter| filter.trim() != "raw")
    })
}

/// The `$$` or `$tag$` that `text` begins with.
fn dollar_quote(text: &str) -> Option<&str> {
    let end = 1 + text[1..].find(|c| !is_word(c))?;
    text[end..].starts_with('$').then(|| &text[..=end])
}

/// The quoted token that `text` begins with, and whether it has a parameter.
fn quoted<'a>(text: &'a str, quote: &str, has_escapes: bool) -> Option<(&'a str, bool)> {
    let (mut at, mut has_parameter) = (quote.len(), false);
    loop {
        let next = unit(&text[at..])?;
        at += match text[at..].strip_prefix(quote) {
            Some(after) if quote.len() == 1 && after.starts_with(quote) => 2,
            Some(_) => return Some((&text[..at + quote.len()], has_parameter)),
            None if has_escapes && next == "\\" && text[at + 1..].starts_with(['\\', '\'']) => 2,
            None => next.len(),
        };
        has_parameter |= is_parameter(next);
    }
}

/// Block comments nest.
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
