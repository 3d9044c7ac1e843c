//! Replaces values that look like secrets with environment variables.

use std::fmt;
use std::sync::LazyLock;

use regex::Regex;
use tally_secrets::{is_credential_field, is_credential_header};

use super::issued::Issued;
use super::text::Text;
use super::url::decoded;
use crate::template::Within;

/// A secret of the file that is not in the result.
#[derive(Clone, PartialEq, Eq)]
pub struct Secret {
    /// The variable of the environment that stands for it.
    pub variable: String,
    /// Where it was: "the header `cookie`".
    pub place: String,
    /// The last value seen. Must not appear in records or messages.
    pub value: String,
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Secret")
            .field("variable", &self.variable)
            .finish_non_exhaustive()
    }
}

/// Finds the fields of a body: the name in group 1, the value in group 2.
type Pattern = LazyLock<Option<Regex>>;

static JSON: Pattern =
    LazyLock::new(|| Regex::new(r#""([A-Za-z0-9_.-]{2,40})"\s*:\s*"((?:[^"\\]|\\.)+)""#).ok());
static XML: Pattern =
    LazyLock::new(|| Regex::new(r"<([A-Za-z0-9_.:-]{2,60})(?:\s[^<>]*[^<>/])?>([^<]+)</").ok());
static MULTIPART: Pattern =
    LazyLock::new(|| Regex::new(r#"; *name="([^"\r\n]+)"(?:\r?\n[^\r\n]+)*\r?\n\r?\n([^\r\n]+)"#).ok());

/// The secrets found in a file.
#[derive(Debug, Default)]
pub(super) struct Secrets {
    pub(super) known: Vec<Secret>,
    /// What the server of the current request has issued.
    pub(super) issued: Issued,
}

impl Secrets {
    /// The variable for a value that `name` has at `place`.
    fn variable(&mut self, name: &str, place: String, value: &str) -> Text {
        let (scheme, token) = value.split_at(value.find(' ').map_or(0, |at| at + 1));
        if let Some(placeholder) = self.issued.placeholder(token) {
            let mut text = Text::from(scheme);
            text.push_placeholder(&placeholder);
            return text;
        }
        let fits = |c: char| {
            if c.is_ascii_alphanumeric() {
                c.to_ascii_uppercase()
            } else {
                '_'
            }
        };
        let name: String = name
            .trim_matches(|c: char| !c.is_ascii_alphanumeric())
            .chars()
            .map(fits)
            .collect();
        // Cookies change all the time in a recording; one session is enough for a load, so they share one variable.
        let changes = name == "COOKIE";
        let mut variable = name.clone();
        let mut number = 1;
        while let Some(known) = self.known.iter_mut().find(|known| known.variable == variable) {
            if changes || known.value == value {
                value.clone_into(&mut known.value);
                return named(&variable);
            }
            number += 1;
            variable = format!("{name}_{number}");
        }
        self.known.push(Secret {
            variable: variable.clone(),
            place,
            value: value.to_owned(),
        });
        named(&variable)
    }

    /// The value of a header, or the variable that replaces it.
    pub(super) fn header(&mut self, name: &str, value: Text) -> Text {
        match value.plain() {
            Some(text) if !text.is_empty() && is_credential_header(name) => {
                self.variable(name, format!("the header `{name}`"), text)
            }
            _ => value,
        }
    }

    /// `name:password` as the value of `Authorization`; none if only a part of it is a variable.
    pub(super) fn login(&mut self, login: &Text) -> Option<Text> {
        let inside = match login.plain() {
            Some(text) => self.variable("login", "a name and its password".to_owned(), text),
            None => login.clone(),
        };
        let mut value = Text::from("Basic ");
        value.append(inside.in_base64()?);
        Some(value)
    }

    /// The path of a request, with the secrets of its query replaced.
    pub(super) fn path(&mut self, path: Text) -> Text {
        let Some((mut text, query)) = path.split_once('?') else {
            return path;
        };
        text.push('?');
        text.append(query.flat_map(|part| self.fields(part, "the query")));
        text
    }

    /// Replaces secrets in form fields such as `a=1&password=x`.
    fn fields(&mut self, fields: &str, place: &str) -> Text {
        let mut text = Text::default();
        for (number, field) in fields.split('&').enumerate() {
            if number > 0 {
                text.push('&');
            }
            match field.split_once('=') {
                Some((name, value)) if is_credential_field(&decoded(name)) && !value.is_empty() => {
                    text.push_str(&format!("{name}="));
                    let value = decoded(&value.replace('+', " "));
                    text.append(self.variable(
                        &decoded(name),
                        format!("`{}` in {place}", decoded(name)),
                        &value,
                    ));
                }
                _ => text.push_str(field),
            }
        }
        text
    }

    /// A body of the type `kind`, which is what its header says.
    pub(super) fn body(&mut self, body: Text, kind: &str) -> Text {
        // curl labels any body as a form, and `fetch` any string as plain text.
        let guess = Within::guess(body.start());
        body.flat_map(|text| {
            if kind.starts_with("multipart/") {
                self.replace(text, &MULTIPART, |value| Some(value.to_owned()))
            } else if kind.contains("json") || guess == Some(Within::Json) {
                self.replace(text, &JSON, |value| {
                    serde_json::from_str(&format!("\"{value}\"")).ok()
                })
            } else if guess == Some(Within::Xml) {
                self.replace(text, &XML, unescape_xml)
            } else if kind.starts_with("application/x-www-form-urlencoded") {
                self.fields(text, "a form")
            } else {
                text.into()
            }
        })
    }

    /// Replaces the secret fields that `pattern` finds, at any depth, and leaves the rest unchanged.
    fn replace(&mut self, text: &str, pattern: &Pattern, decode: fn(&str) -> Option<String>) -> Text {
        let mut whole = Text::default();
        let mut end = 0;
        for found in pattern.iter().flat_map(|pattern| pattern.captures_iter(text)) {
            let (Some(value), name) = (found.get(2).filter(|_| is_credential_field(&found[1])), &found[1])
            else {
                continue;
            };
            let Some(plain) = decode(value.as_str()) else {
                continue;
            };
            whole.push_str(&text[end..value.start()]);
            whole.append(self.variable(name, format!("`{name}` in a body"), &plain));
            end = value.end();
        }
        whole.push_str(&text[end..]);
        whole
    }
}

/// Resolves XML's predefined entities and character references.
fn unescape_xml(text: &str) -> Option<String> {
    let mut parts = text.split('&');
    let mut plain = parts.next()?.to_owned();
    for part in parts {
        let (name, rest) = part.split_once(';')?;
        plain.push(match (name, name.strip_prefix("#x")) {
            ("amp", _) => '&',
            ("lt", _) => '<',
            ("gt", _) => '>',
            ("quot", _) => '"',
            ("apos", _) => '\'',
            (_, Some(hex)) => char::from_u32(u32::from_str_radix(hex, 16).ok()?)?,
            (_, None) => char::from_u32(name.strip_prefix('#')?.parse().ok()?)?,
        });
        plain.push_str(rest);
    }
    Some(plain)
}

fn named(variable: &str) -> Text {
    let mut text = Text::default();
    text.push_variable(variable);
    text
}
