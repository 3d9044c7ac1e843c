//! Requests outside the HTTP family: commands with arguments, separated by `;`.
//!
//! The text is split before any value is filled in, so a value can never end an argument or begin a command.

mod sql;
mod words;

use serde::{Deserialize, Serialize};

use crate::error::ParseError;
use crate::template::Template;

/// How the text of a request is split into commands and arguments.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Syntax {
    /// Words between whitespace, which may be quoted.
    Words,
    /// SQL. A command is the statement followed by its parameters.
    Sql,
}

impl Syntax {
    /// The arguments of each command of `text`, which is a valid template.
    ///
    /// # Errors
    /// The first mistake in it.
    pub fn split(self, text: &str) -> Result<Vec<Vec<Template>>, ParseError> {
        let commands = match self {
            Self::Words => words::split(text)?,
            Self::Sql => sql::split(text)?,
        };
        let problem = match self {
            _ if commands.is_empty() => Some(("the request is empty".to_owned(), "write a command")),

            Self::Sql => sql::unsupported(&commands),
            Self::Words => None,
        };
        if let Some((message, help)) = problem {
            return Err(ParseError::new(0, text.len(), message, help));
        }
        let parse = |command: &Vec<String>| command.iter().map(|word| Template::parse(word)).collect();
        commands.iter().map(parse).collect()
    }
}

/// The placeholder or the character that `text` begins with.
fn unit(text: &str) -> Option<&str> {
    match text.strip_prefix("{{").and_then(|rest| rest.find("}}")) {
        Some(length) => Some(&text[..length + 4]),
        None => text.chars().next().map(|first| &text[..first.len_utf8()]),
    }
}

fn unclosed(start: usize, text: &str, end: &str) -> ParseError {
    ParseError::new(
        start,
        text.len(),
        "this is not closed",
        format!("end it with `{end}`"),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn split(syntax: Syntax, text: &str) -> String {
        let join = |command: &Vec<Template>| command.iter().map(Template::text).collect::<Vec<_>>().join("~");
        match syntax.split(text) {
            Ok(commands) => commands.iter().map(join).collect::<Vec<_>>().join(" / "),
            Err(error) => error.message,
        }
    }

    #[test]
    fn words_are_split_outside_quotes_and_placeholders() {
        for (text, expected) in [
            (
                "SET k:{{ id | base64 }} \u{e4};\r\n WAIT 2 9;",
                "SET~k:{{ id | base64 }}~\u{e4} / WAIT~2~9",
            ),
            (r#"SET "a \"b;\n" '' '\n{{ n }}'"#, "SET~a \"b;\n~~\\n{{ n }}"),
            (r#"SET k {"a":1}"#, r#"SET~k~{"a":1}"#),
            ("SET k 'v", "this is not closed"),
            (r#"SET k "\xff""#, "unknown escape"),
            (" ; ", "the request is empty"),
        ] {
            assert_eq!(split(Syntax::Words, text), expected);
        }
    }

    #[test]
    fn placeholders_of_statements_become_parameters() {
        for (text, expected) in [
            (
                "SELECT {{ n }}::int, {{ n }}; END;",
                "SELECT $1::int, $2~{{ n }}~{{ n }} / END",
            ),
            (
                "SELECT 'it''s {{ id }}', 'a;''b'",
                "SELECT $1, 'a;''b'~it's {{ id }}",
            ),
            (
                "TABLE t_{{ n | raw }} -- a; {{ id }}\r\n",
                "TABLE t_{{ n | raw }}",
            ),
            ("SET x = '{{ n|raw }}' /* ; /* ' */ ; */", "SET x = '{{ n|raw }}'"),
            (
                r#"DO $a$ b; $$ $a$; SELECT E'\';', ";""#,
                r#"DO $a$ b; $$ $a$ / SELECT E'\';', ";""#,
            ),
            ("TABLE t_{{ n }}", "a parameter cannot stand here"),
            ("DO $$ {{ n }} $$", "a parameter cannot stand here"),
            ("SELECT 'a", "this is not closed"),
            (
                "copy t from stdin",
                "`COPY` to or from the client is not supported",
            ),
        ] {
            assert_eq!(split(Syntax::Sql, text), expected);
        }
    }
}
