//! Keeps session values and secrets out of imported requests. A value that the server issued becomes a placeholder for
//! the fresh value; any other credential, and any other value that looks generated, becomes `{{ env.NAME }}`.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::LazyLock;

use regex::Regex;
use tally_secrets::{
    has_credential, is_credential_field, is_credential_header, is_csrf_token_name, is_harmless_header,
    is_key_name, looks_generated,
};

use super::issued::Issued;
use super::text::Text;
use crate::decode::{html_decode, url_decode};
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

/// Matches `"name": "value"`.
static JSON: Pattern =
    LazyLock::new(|| Regex::new(r#""([A-Za-z0-9_.-]{1,60})"\s*:\s*"((?:[^"\\]|\\.)+)""#).ok());
/// Matches a string without spaces that ends an element of an array, or a field whose name [`JSON`] does not match.
static JSON_ELEMENT: Pattern = LazyLock::new(|| Regex::new(r#"()"([A-Za-z0-9+/=_.~-]{8,})"\s*[,\]}]"#).ok());
/// Matches `<name attribute="x">value</`.
static XML: Pattern =
    LazyLock::new(|| Regex::new(r"<([A-Za-z0-9_.:-]{2,60})(?:\s[^<>]*[^<>/])?>([^<]+)</").ok());
/// Matches `; name="name"`, any further headers of the part, a blank line, and the first line of the value.
static MULTIPART: Pattern =
    LazyLock::new(|| Regex::new(r#"; *name="([^"\r\n]+)"(?:\r?\n[^\r\n]+)*\r?\n\r?\n([^\r\n]+)"#).ok());

/// A body that is only one word is taken for a token from this length on.
const MIN_BARE_TOKEN_BYTES: usize = 20;

/// Headers that describe the client or its cache, so that their values are never the session's.
const DESCRIPTIVE_HEADER_PREFIXES: [&str; 8] = [
    "accept",
    "content-",
    "user-agent",
    "origin",
    "referer",
    "sec-",
    "if-none-match",
    "if-modified-since",
];

/// Whether a `value` may be a secret, although its name does not say so. Sentences, addresses and documents count only if
/// they have a credential in them.
fn may_be_secret(value: &str) -> bool {
    let is_token = value
        .chars()
        .all(|c| c.is_ascii_alphanumeric() || "+/=_.~-".contains(c));
    is_token && looks_generated(value) || has_credential(value)
}

/// Whether a segment of a path may be a secret, as that of a webhook is. Ids and the names of assets have one case, or a dot.
fn is_secret_segment(segment: &str) -> bool {
    let has_both_cases = segment.contains(char::is_lowercase) && segment.contains(char::is_uppercase);
    has_credential(segment) || has_both_cases && !segment.contains('.') && may_be_secret(segment)
}

/// Whether the query or the fragment of the `url` of an earlier page has a credential.
fn has_secret_query(url: &str) -> bool {
    let mut fields = url
        .split(['?', '#', '&', ';'])
        .skip(1)
        .filter_map(|field| field.split_once('='));
    has_credential(url)
        || fields.any(|(name, value)| {
            let is_telling =
                is_key_name(name) || ["key", "code", "sig", "auth", "ticket", "jsessionid"].contains(&name);
            is_telling && looks_generated(&url_decode(value))
        })
}

/// The secrets found in a file.
#[derive(Debug, Default)]
pub(super) struct Secrets {
    pub(super) known: Vec<Secret>,
    /// The index in `known` by name and value; for cookies, by name and server.
    indices: BTreeMap<(String, String), usize>,
    /// For each variable name in use, its highest suffix so far: a second `TOKEN` becomes `TOKEN_2`.
    highest_suffixes: BTreeMap<String, usize>,
    /// The origin of the current request.
    pub(super) server: String,
    /// The values that this origin has issued so far.
    pub(super) issued: Issued,
    /// See [`super::Recorded::stale_tokens`].
    pub(super) stale_tokens: Vec<String>,
}

impl Secrets {
    /// The environment variable for a value that `name` has at `place`.
    fn environment_variable(&mut self, name: &str, place: String, value: &str) -> Text {
        let to_variable_char = |c: char| {
            if c.is_ascii_alphanumeric() {
                c.to_ascii_uppercase()
            } else {
                '_'
            }
        };
        let name: String = name
            .trim_matches(|c: char| !c.is_ascii_alphanumeric())
            .chars()
            .map(to_variable_char)
            .collect();
        // A shell sets `PWD` itself, and takes no name that begins with a digit.
        let name = if name == "PWD" || name.starts_with(|c: char| c.is_ascii_digit()) {
            format!("RECORDED_{name}")
        } else {
            name
        };

        // Cookies change all the time in a recording; one session is enough for a load, so those of a server share one variable.
        let identity = if name == "COOKIE" {
            self.server.as_str()
        } else {
            value
        };
        let new_index = self.known.len();
        let index = *self
            .indices
            .entry((name.clone(), identity.to_owned()))
            .or_insert(new_index);

        if index == new_index {
            let variable = self.reserve_variable_name(&name);
            self.known.push(Secret {
                variable,
                place,
                value: String::new(),
            });
        }

        value.clone_into(&mut self.known[index].value);
        let mut text = Text::default();
        text.push_environment_variable(&self.known[index].variable);
        text
    }

    /// Reserves the first unused one of `NAME`, `NAME_2`, `NAME_3` and so on.
    fn reserve_variable_name(&mut self, name: &str) -> String {
        let mut variable = name.to_owned();
        while self.highest_suffixes.contains_key(&variable) {
            let suffix = self.highest_suffixes.entry(name.to_owned()).or_default();
            *suffix += 1;
            variable = format!("{name}_{suffix}");
        }
        self.highest_suffixes.insert(variable.clone(), 1);
        variable
    }

    /// The placeholder for a value that the server issued, which may follow a scheme such as `Bearer`.
    fn issued_placeholder(&mut self, name: &str, value: &str, is_credential: bool) -> Option<Text> {
        let after_scheme = if is_credential {
            value.find(' ').map(|at| at + 1)
        } else {
            None
        };
        // Tries the whole value first, then the part after the scheme.
        [0].into_iter().chain(after_scheme).find_map(|start| {
            let mut text = Text::from(&value[..start]);
            text.push_placeholder(&self.issued.placeholder(name, &value[start..], is_credential)?);
            Some(text)
        })
    }

    /// What replaces the `value` of `name`, unless it stays as it is.
    fn replacement(&mut self, name: &str, value: &str, is_credential: bool, place: String) -> Option<Text> {
        if value.is_empty() {
            return None;
        }
        if let Some(placeholder) = self.issued_placeholder(name, value, is_credential) {
            return Some(placeholder);
        }
        if is_credential || is_key_name(name) && looks_generated(value) && !is_csrf_token_name(name) {
            return Some(self.environment_variable(name, place, value));
        }
        if is_csrf_token_name(name) {
            self.stale_tokens.push(name.to_owned());
        } else if may_be_secret(value) {
            // Without the prefix, a field such as `user` or `path` would silently take its value from the shell.
            return Some(self.environment_variable(&format!("recorded_{name}"), place, value));
        }
        None
    }

    /// Like [`Self::replacement`], for a field of a query or a body.
    fn field_replacement(&mut self, name: &str, value: &str, place: &str) -> Option<Text> {
        self.replacement(
            name,
            value,
            is_credential_field(name),
            if name.is_empty() {
                format!("a value in {place}")
            } else {
                format!("`{name}` in {place}")
            },
        )
    }

    /// The value of a header, or what replaces it.
    pub(super) fn replace_in_header(&mut self, name: &str, value: Text) -> Text {
        let Some(text) = value.as_literal() else {
            return value;
        };
        let lowercase_name = name.to_ascii_lowercase();
        let place = format!("the header `{name}`");
        if lowercase_name == "cookie" {
            return self.replace_in_cookies(name, text, place);
        }
        let is_credential = is_credential_header(name);
        let is_descriptive = DESCRIPTIVE_HEADER_PREFIXES
            .iter()
            .any(|prefix| lowercase_name.starts_with(prefix));
        if lowercase_name == "referer" && has_secret_query(text) {
            return self.environment_variable("recorded_referer", place, text);
        }
        if is_descriptive && !is_credential {
            return value;
        }
        let replaced = if is_harmless_header(name) && !is_credential {
            self.issued_placeholder(name, text, is_credential)
        } else {
            self.replacement(name, text, is_credential, place)
        };
        replaced.unwrap_or(value)
    }

    /// A `Cookie` header. A script may have copied an issued token into a cookie; the other cookies are one secret.
    fn replace_in_cookies(&mut self, header: &str, pairs: &str, place: String) -> Text {
        let (mut text, mut secret_pairs) = (Text::default(), Vec::new());
        for pair in pairs.split(';') {
            let (name, value) = pair.trim().split_once('=').unwrap_or_default();
            let Some(placeholder) = self.issued_placeholder(name, value, /* is_credential */ false) else {
                secret_pairs.push(pair);
                continue;
            };
            text.push_str(if text.is_empty() { "" } else { "; " });
            text.push_str(&format!("{name}="));
            text.append(placeholder);
        }
        let secret_pairs = secret_pairs.join(";");
        if !secret_pairs.trim().is_empty() {
            text.push_str(if text.is_empty() { "" } else { "; " });
            text.append(self.environment_variable(header, place, secret_pairs.trim()));
        }
        text
    }

    /// `name:password` as the value of `Authorization`; none if only a part of it is a variable.
    pub(super) fn basic_authorization(&mut self, login: &Text) -> Option<Text> {
        let credentials = match login.as_literal() {
            Some(text) => self.environment_variable("login", "a name and its password".to_owned(), text),
            None => login.clone(),
        };
        let mut value = Text::from("Basic ");
        value.append(credentials.in_base64()?);
        Some(value)
    }

    /// The path of a request, with its issued ids and the secrets of its query replaced.
    pub(super) fn replace_in_path(&mut self, target: &Text) -> Text {
        let parts = target.split_once('?');
        let path = parts.as_ref().map_or(target, |(path, _)| path);
        let mut text = path.flat_map(|part| self.replace_in_segments(part));
        if let Some((_, query)) = parts {
            text.push('?');
            text.append(query.flat_map(|part| self.replace_in_form(part, "the query")));
        }
        text
    }

    fn replace_in_segments(&mut self, path: &str) -> Text {
        let mut text = Text::default();
        for (number, segment) in path.split('/').enumerate() {
            text.push_str(if number > 0 { "/" } else { "" });
            let decoded = url_decode(segment);
            let placeholder = self
                .issued_placeholder("", &decoded, /* is_credential */ false)
                .or_else(|| {
                    // Escaping would give another path for `cart;jsessionid=1`.
                    let has_delimiter = segment.contains(|c| "!$&'()*+,;=:@".contains(c));
                    let value = if has_delimiter { segment } else { &decoded };
                    let variable = is_secret_segment(&decoded)
                        .then(|| self.environment_variable("recorded_segment", "a path".to_owned(), value))?;
                    Some(if has_delimiter {
                        variable.unescaped()
                    } else {
                        variable
                    })
                });
            text.append(placeholder.unwrap_or_else(|| segment.into()));
        }
        text
    }

    /// Replaces secrets in form fields such as `a=1&password=x`.
    fn replace_in_form(&mut self, fields: &str, place: &str) -> Text {
        let mut text = Text::default();
        for (number, field) in fields.split('&').enumerate() {
            if number > 0 {
                text.push('&');
            }
            let (name, value) = field.split_once('=').unwrap_or_default();
            let (decoded_name, decoded) = (url_decode(name), url_decode(&value.replace('+', " ")));
            // Bytes that are not UTF-8, as in a form in Latin-1, stay encoded.
            let replacement = if decoded.contains(char::REPLACEMENT_CHARACTER) {
                self.field_replacement(&decoded_name, value, place)
                    .map(Text::unescaped)
            } else {
                self.field_replacement(&decoded_name, &decoded, place)
            };
            match replacement {
                Some(placeholder) => {
                    text.push_str(&format!("{name}="));
                    text.append(placeholder);
                }
                None => text.push_str(field),
            }
        }
        text
    }

    /// Replaces the secrets and issued values in a body. `content_type` is its header in lower case.
    pub(super) fn replace_in_body(&mut self, body: Text, content_type: &str) -> Text {
        // curl labels any body as a form, and `fetch` any string as plain text.
        let guess = Within::guess(body.literal_prefix());
        // The run escapes a value by the content type, so one that it would leave unescaped keeps its escapes.
        let escaping = Within::of_body(
            Some(content_type).filter(|name| !name.is_empty()),
            body.literal_prefix(),
        );
        body.flat_map(|text| {
            if content_type.starts_with("multipart/") {
                self.replace_matches(text, &MULTIPART, |value| Some(value.to_owned()))
            } else if content_type.contains("json") || guess == Some(Within::Json) {
                let decode = |value: &str| {
                    let decoded: String = serde_json::from_str(&format!("\"{value}\"")).ok()?;
                    let needs_escapes = decoded.contains(|c| matches!(c, '"' | '\\' | ..' '));
                    Some(if needs_escapes && escaping == Within::Text {
                        value.to_owned()
                    } else {
                        decoded
                    })
                };
                let named = self.replace_matches(text, &JSON, decode);
                named.flat_map(|text| self.replace_matches(text, &JSON_ELEMENT, decode))
            } else if guess == Some(Within::Xml) {
                self.replace_matches(text, &XML, |value| {
                    let decoded = html_decode(value);
                    let needs_escapes = decoded.contains(['<', '&']);
                    Some(if needs_escapes && escaping == Within::Text {
                        value.to_owned()
                    } else {
                        decoded
                    })
                })
            } else if content_type.starts_with("application/x-www-form-urlencoded") {
                self.replace_in_form(text, "a form")
            } else if text.len() >= MIN_BARE_TOKEN_BYTES || has_credential(text) {
                self.field_replacement("", text, "a body")
                    .unwrap_or_else(|| text.into())
            } else {
                text.into()
            }
        })
    }

    /// Replaces the secret and issued fields that `pattern` finds, at any depth, and leaves the rest unchanged.
    fn replace_matches(
        &mut self,
        text: &str,
        pattern: &Pattern,
        decode: impl Fn(&str) -> Option<String>,
    ) -> Text {
        let mut result = Text::default();
        let mut copied_up_to = 0;
        for found in pattern.iter().flat_map(|pattern| pattern.captures_iter(text)) {
            let Some(value) = found.get(2) else {
                continue;
            };
            let decoded = decode(value.as_str());
            let Some(placeholder) =
                decoded.and_then(|decoded| self.field_replacement(&found[1], &decoded, "a body"))
            else {
                continue;
            };
            result.push_str(&text[copied_up_to..value.start()]);
            result.append(placeholder);
            copied_up_to = value.end();
        }
        result.push_str(&text[copied_up_to..]);
        result
    }
}
