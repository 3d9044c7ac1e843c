//! Describes a protocol other than HTTP and gRPC, such as Redis or PostgreSQL, to the parser of experiment files: its
//! URL schemes, its default port and the syntax of its requests.

use tally_request::{ParseError, Request, Syntax, Template, separate_lines};

/// Looks up an environment variable that a URL names.
pub(crate) type Environment = fn(&str) -> Option<String>;

/// Finds a mistake among the commands of a request; returns it with its remedy.
type Rule = fn(&[Vec<Template>]) -> Option<(&'static str, &'static str)>;

/// A protocol's part of the file format.
#[derive(Clone, Copy, Debug)]
pub struct Scheme {
    /// Its URL schemes, which are also the values of `protocol`. Stored runs name the protocol by the first.
    pub names: &'static [&'static str],
    /// Its URL schemes with TLS.
    pub secure_names: &'static [&'static str],
    /// Whether its URL may have libpq's parameters.
    pub is_libpq: bool,
    /// The default port; 0 if there is none.
    pub port: u16,
    /// The syntax of its requests.
    pub syntax: Syntax,
    /// The commands that Tally refuses, as `(names, help text)`. A name may have several words.
    pub unsupported: &'static [(&'static [&'static str], &'static str)],
    /// Whether a word in upper case names a command, so that a line which begins with it needs no `;` before it.
    pub is_command: Option<fn(&str) -> bool>,
    /// An additional, protocol-specific check of a request.
    pub rule: Option<Rule>,
}

impl Scheme {
    /// The name of the protocol that the key `driver` selects.
    pub const DRIVER: &str = "driver";

    /// A protocol without TLS whose commands are lists of words, such as `SET key value`.
    pub const fn new(names: &'static [&'static str], port: u16) -> Self {
        Self {
            names,
            secure_names: &[],
            is_libpq: false,
            port,
            syntax: Syntax::Words,
            unsupported: &[],
            is_command: None,
            rule: None,
        }
    }

    pub(crate) fn is_called(&self, name: &str) -> bool {
        self.names.contains(&name) || self.secure_names.contains(&name)
    }

    /// Parses a request of one or more commands, and rejects the commands that Tally does not support.
    pub(crate) fn parse(&self, text: &str) -> Result<Request, ParseError> {
        // A word in lower case can begin a command only if the first command has lower case too, and the word has no
        // dot. Among commands in upper case, a word such as `type` is an argument.
        let starts_in_lower_case = text
            .trim_start()
            .chars()
            .take_while(char::is_ascii_alphabetic)
            .any(char::is_lowercase);
        let text = &match self.is_command {
            Some(is_command) => separate_lines(text, &|word| {
                let ignores_case = starts_in_lower_case && !word.contains('.');
                is_command(word) || (ignores_case && is_command(&word.to_ascii_uppercase()))
            })?,
            None => text.to_owned(),
        };

        let refuse = |message: &str, help: &str| {
            Err(ParseError {
                start: 0,
                end: text.len(),
                message: message.to_owned(),
                help: help.to_owned(),
            })
        };
        let commands = self.syntax.split(text)?;
        if let Some((message, help)) = self.rule.and_then(|rule| rule(&commands)) {
            return refuse(message, help);
        }

        for command in commands {
            let begins_with = |name: &str| {
                name.split(' ').enumerate().all(|(index, part)| {
                    command
                        .get(index)
                        .is_some_and(|word| word.text().eq_ignore_ascii_case(part))
                })
            };
            for (names, help) in self.unsupported {
                if let Some(name) = names.iter().find(|name| begins_with(name)) {
                    return refuse(&format!("`{name}` is not supported"), help);
                }
            }
        }
        Request::command(text, self.syntax)
    }
}
