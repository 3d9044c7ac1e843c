//! A text with values in it: `/orders/{{ id }}`, `{"user": "{{ row.user }}"}`, `{{ id | base64 }}`.
//!
//! Values are escaped for their context: a quote in a row cannot end a JSON string, and a blank cannot end a URL. `raw` turns
//! escaping off.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use serde::{Deserialize, Serialize};

use crate::flaw::{Flaw, suggest};
use crate::scope::{Bound, Name, Scope, Values};

/// The context of a template, which decides how values are escaped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Within {
    /// A path with its query, or a form: values are percent-encoded.
    Url,
    /// A header: values have no line breaks.
    Header,
    /// JSON: values are escaped in a string, and become one outside of it unless they are numbers, `true`, `false` or `null`.
    Json,
    /// Anything else: values as they are.
    Text,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Filter {
    Base64,
    Url,
    Json,
    Raw,
}

const FILTERS: [(&str, Filter); 4] = [
    ("base64", Filter::Base64),
    ("url", Filter::Url),
    ("json", Filter::Json),
    ("raw", Filter::Raw),
];

#[derive(Clone, Debug, PartialEq, Eq)]
enum Part {
    Literal(String),
    Value {
        name: Name,
        filters: Vec<Filter>,
        start: usize,
        end: usize,
    },
}

/// A parsed template.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Template {
    text: String,
    parts: Vec<Part>,
}

impl Template {
    /// Reads a template.
    ///
    /// # Errors
    /// The first mistake in it.
    pub fn parse(text: &str) -> Result<Self, Flaw> {
        let mut parts = Vec::new();
        let mut at = 0;
        while let Some(found) = text[at..].find("{{") {
            let open = at + found;
            if open > at {
                parts.push(Part::Literal(text[at..open].to_owned()));
            }
            let inner = open + 2;
            let Some(length) = text[inner..].find("}}") else {
                return Err(Flaw::new(
                    open,
                    text.len(),
                    "`{{` is not closed",
                    "end the value with `}}`",
                ));
            };
            let inside = &text[inner..inner + length];
            parts.push(match quoted(inside.trim()) {
                Some(literal) => Part::Literal(literal.to_owned()),
                None => value(inside, inner)?,
            });
            at = inner + length + 2;
        }
        if at < text.len() {
            parts.push(Part::Literal(text[at..].to_owned()));
        }
        Ok(Self {
            text: text.to_owned(),
            parts,
        })
    }

    /// A text without values, whatever braces it has.
    pub fn literal(text: &str) -> Self {
        Self {
            text: text.to_owned(),
            parts: vec![Part::Literal(text.to_owned())],
        }
    }

    /// As written.
    pub fn text(&self) -> &str {
        &self.text
    }

    /// The names in it.
    pub fn names(&self) -> impl Iterator<Item = &Name> {
        self.parts.iter().filter_map(|part| match part {
            Part::Value { name, .. } => Some(name),
            Part::Literal(_) => None,
        })
    }

    /// Resolves the names that are the same for all requests.
    ///
    /// # Errors
    /// If it contains an unknown name.
    pub fn bind(&self, scope: &Scope, within: Within) -> Result<BoundTemplate, Flaw> {
        let mut pieces: Vec<Piece> = Vec::new();
        let mut quoted = false;
        let mut escaped = false;
        let literal = |text: &str, pieces: &mut Vec<Piece>| match pieces.last_mut() {
            Some(Piece::Literal(before)) => before.push_str(text),
            _ => pieces.push(Piece::Literal(text.to_owned())),
        };
        for part in &self.parts {
            match part {
                Part::Literal(text) => {
                    for byte in text.bytes() {
                        match byte {
                            _ if escaped => escaped = false,
                            b'\\' if quoted => escaped = true,
                            b'"' => quoted = !quoted,
                            _ => {}
                        }
                    }
                    literal(text, &mut pieces);
                }
                Part::Value {
                    name,
                    filters,
                    start,
                    end,
                } => {
                    let value = name.bind(scope, *start, *end)?;
                    let place = Slot {
                        value,
                        filters: filters.clone(),
                        within,
                        quoted,
                    };
                    if matches!(place.value, Bound::Text(_)) {
                        let none = Values {
                            id: "",
                            n: 0,
                            row: &[],
                            captured: "",
                        };
                        let mut text = String::new();
                        place.write(&none, &mut text);
                        literal(&text, &mut pieces);
                    } else {
                        pieces.push(Piece::Slot(place));
                    }
                }
            }
        }
        Ok(BoundTemplate { pieces })
    }
}

impl TryFrom<String> for Template {
    type Error = Flaw;

    fn try_from(text: String) -> Result<Self, Flaw> {
        Self::parse(&text)
    }
}

impl From<Template> for String {
    fn from(template: Template) -> Self {
        template.text
    }
}

/// The text of `{{ "{{" }}`, the syntax for literal braces.
fn quoted(inside: &str) -> Option<&str> {
    let text = inside.strip_prefix(['"', '\''])?;
    let text = text.strip_suffix(inside.chars().next()?)?;
    (!text.contains(['"', '\''])).then_some(text)
}

/// What stands between the braces, at `start` of the text.
fn value(inner: &str, start: usize) -> Result<Part, Flaw> {
    let mut words = Vec::new();
    let mut at = start;
    for word in inner.split('|') {
        let lead = word.len() - word.trim_start().len();
        words.push((at + lead, word.trim()));
        at += word.len() + 1;
    }
    let (place, word) = words[0];
    if word.is_empty() {
        return Err(Flaw::new(
            start - 2,
            start + inner.len() + 2,
            "there is no name in the braces",
            "write a value such as `{{ id }}`",
        ));
    }
    let name = Name::parse(word, place)?;
    let mut filters = Vec::new();
    for (place, word) in &words[1..] {
        match FILTERS.iter().find(|(known, _)| known == word) {
            Some((_, filter)) => filters.push(*filter),
            None => {
                let known = FILTERS.map(|(name, _)| name);
                return Err(Flaw::new(
                    *place,
                    place + word.len(),
                    format!("`{}` is no filter", word.escape_debug()),
                    suggest(word, &known, ""),
                ));
            }
        }
    }
    Ok(Part::Value {
        name,
        filters,
        start: place,
        end: place + word.len(),
    })
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Piece {
    Literal(String),
    Slot(Slot),
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Slot {
    value: Bound,
    filters: Vec<Filter>,
    within: Within,
    /// Inside a JSON string.
    quoted: bool,
}

/// A template with everything resolved except the per-request values.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BoundTemplate {
    pieces: Vec<Piece>,
}

impl BoundTemplate {
    /// Appends the text for a request.
    pub fn write(&self, values: &Values<'_>, out: &mut String) {
        for piece in &self.pieces {
            match piece {
                Piece::Literal(text) => out.push_str(text),
                Piece::Slot(slot) => slot.write(values, out),
            }
        }
    }

    /// The text, if it is the same for all requests.
    pub fn fixed(&self) -> Option<&str> {
        match &self.pieces[..] {
            [] => Some(""),
            [Piece::Literal(text)] => Some(text),
            _ => None,
        }
    }
}

impl Slot {
    fn write(&self, values: &Values<'_>, out: &mut String) {
        let plain = matches!(self.value, Bound::Id | Bound::Number) && self.filters.is_empty();
        // Ids and numbers need no escaping, except that an id needs quotes in JSON outside a string.
        if plain && (self.within != Within::Json || self.quoted || self.value == Bound::Number) {
            return self.value.write(values, out);
        }
        let mut text = String::new();
        self.value.write(values, &mut text);
        let mut done = false;
        for filter in &self.filters {
            text = match filter {
                Filter::Base64 => STANDARD.encode(&text),
                Filter::Url => percent(&text),
                Filter::Json => escaped(&text),
                Filter::Raw => text,
            };
            done |= *filter != Filter::Base64;
        }
        match self.within {
            _ if done => out.push_str(&text),
            Within::Text => out.push_str(&text),
            Within::Url => out.push_str(&percent(&text)),
            Within::Header => out.extend(text.chars().map(|c| if c.is_control() { ' ' } else { c })),
            Within::Json if self.quoted => out.push_str(&escaped(&text)),
            Within::Json if is_json_word(&text) => out.push_str(&text),
            Within::Json => {
                out.push('"');
                out.push_str(&escaped(&text));
                out.push('"');
            }
        }
    }
}

/// RFC 3986, section 2.3: everything but the unreserved characters.
fn percent(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for byte in text.bytes() {
        if byte.is_ascii_alphanumeric() || b"-._~".contains(&byte) {
            out.push(byte as char);
        } else {
            let _ = std::fmt::Write::write_fmt(&mut out, format_args!("%{byte:02X}"));
        }
    }
    out
}

/// The inside of a JSON string.
fn escaped(text: &str) -> String {
    let quoted = serde_json::Value::from(text).to_string();
    quoted[1..quoted.len() - 1].to_owned()
}

fn is_json_word(text: &str) -> bool {
    matches!(text, "true" | "false" | "null") || serde_json::from_str::<serde_json::Number>(text).is_ok()
}

#[cfg(test)]
mod tests;
