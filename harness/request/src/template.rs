//! Parses templates: `/orders/{{ id }}`, `{"user": "{{ row.user }}"}`, `{{ id | base64 }}`.
//!
//! Values are escaped for their context: a quote in a row cannot end a JSON string, and a space cannot end a URL. `raw` turns
//! escaping off, except for what would break the request line or start another header.

mod binary;
mod bound;
mod filter;
mod slot;

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::error::ParseError;
use crate::generated::Generator;
use crate::location::encode_value;
use crate::piece::pieces;
use crate::scope::{Name, candidates, unknown_name_error};
pub use bound::BoundTemplate;
use filter::{Filter, Operation};

use slot::breaks_header;

/// The limit on placeholders in a template. Only a `body_file` is large enough to reach it.
const MAX_PLACEHOLDERS: usize = 250_000;
/// The limit on filters in a placeholder, since each may multiply the length of the value.
const MAX_FILTERS: usize = 8;
/// The most characters that all `text(...)` of a template generate: as many as a body may have.
const MAX_GENERATED_CHARACTERS: i64 = 64 << 20;

/// The context of a template, which decides how values are escaped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Within {
    /// A path with its query: values are percent-encoded, and a fragment is left out.
    Url,
    /// A form: values are percent-encoded.
    Form,
    /// XML or HTML: markup characters in values become references.
    Xml,
    /// A header: values have no line breaks.
    Header,
    /// JSON: values are escaped in a string, and become one outside of it unless they are numbers, `true`, `false` or `null`.
    Json,
    /// Anything else: values as they are.
    Text,
}

impl Within {
    /// Recognizes JSON and XML by their first character.
    pub fn guess(body: &str) -> Option<Self> {
        match body.trim_start_matches('\u{feff}').trim_start().as_bytes() {
            // `{{` begins a value; no JSON begins so.
            [b'{', b'{', ..] => None,
            [b'{' | b'[', ..] => Some(Self::Json),
            [b'<', ..] => Some(Self::Xml),
            _ => None,
        }
    }

    /// The format of `body`, from its `Content-Type` or guessed from the text.
    pub(crate) fn of_body(content_type: Option<&str>, body: &str) -> Self {
        let guess = Self::guess(body);
        let Some(content_type) = content_type.map(str::to_ascii_lowercase) else {
            return guess.unwrap_or(Self::Text);
        };
        match content_type.split(';').next().unwrap_or_default().trim() {
            media_type if media_type.contains("json") => Self::Json,
            media_type if media_type.ends_with("xml") || media_type == "text/html" => Self::Xml,
            // curl gives this type to any body, so it says little.
            "application/x-www-form-urlencoded" => guess.unwrap_or(Self::Form),
            _ => Self::Text,
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Part {
    /// Shared with the bound templates: it may be a large file that many steps send.
    Literal(Arc<String>),
    Value {
        name: Name,
        filters: Vec<Filter>,
        /// `start..end` is the byte range of the name in the template.
        start: usize,
        end: usize,
    },
}

impl Part {
    fn literal(text: &str) -> Self {
        Self::Literal(Arc::new(text.to_owned()))
    }
}

/// A parsed template. Clones share its text.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "Stored", into = "Stored")]
pub struct Template {
    text: Arc<str>,
    parts: Arc<[Part]>,
    is_structured: bool,
}

/// The serialized form of a template.
#[derive(Serialize, Deserialize)]
#[serde(untagged)]
enum Stored {
    Text(String),
    Structured { json: String },
}

impl TryFrom<Stored> for Template {
    type Error = ParseError;

    fn try_from(stored: Stored) -> Result<Self, ParseError> {
        match stored {
            // Masking leaves labels that are no filters, as in `{{ env.URL | piece 1 }}`.
            Stored::Text(text) if text.contains("{{ env.") => {
                Ok(Self::parse(&text).unwrap_or_else(|_| Self::literal(&text)))
            }
            Stored::Text(text) => Self::parse(&text),
            Stored::Structured { json } => Self::structured(&json),
        }
    }
}

impl From<Template> for Stored {
    fn from(template: Template) -> Self {
        if template.is_structured {
            Self::Structured {
                json: template.text.to_string(),
            }
        } else {
            Self::Text(template.into())
        }
    }
}

impl Template {
    /// Reads a template.
    ///
    /// # Errors
    /// The first mistake in it.
    pub fn parse(text: &str) -> Result<Self, ParseError> {
        let mut parts = Vec::new();
        let mut placeholder_count = 0;
        let mut generated_length = 0;
        for piece in pieces(text) {
            if piece.is_text() {
                parts.push(Part::literal(piece.written));
                continue;
            }
            let open = piece.start;
            placeholder_count += 1;
            if placeholder_count > MAX_PLACEHOLDERS {
                let message = format!("a template has at most {MAX_PLACEHOLDERS} placeholders");
                return Err(ParseError::new(
                    open,
                    open + 2,
                    message,
                    "split it into several requests",
                ));
            }

            let Some(content) = piece.inside() else {
                return Err(ParseError::new(
                    open,
                    text.len(),
                    "`{{` is not closed",
                    "end the value with `}}`",
                ));
            };
            if content.starts_with('{') {
                let help = r#"for a brace before a value, as in a hash tag, write `{{ "{" }}{{ id }}}`; for a value without escaping, `{{ id | raw }}`"#;
                return Err(ParseError::new(
                    open,
                    open + 3,
                    "a placeholder begins with two braces, not three",
                    help,
                ));
            }
            parts.push(match quoted(content.trim()) {
                Some(literal) => Part::literal(literal),
                None => parse_placeholder(content, open + "{{".len())?,
            });

            if let Some(Part::Value {
                name: Name::Generated(Generator::Text(_, max_length) | Generator::Characters(max_length, _)),
                ..
            }) = parts.last()
            {
                generated_length += max_length;
            }
            if generated_length > MAX_GENERATED_CHARACTERS {
                let message = "a template generates at most 64 MiB of text";
                return Err(ParseError::new(
                    open,
                    open + piece.written.len(),
                    message,
                    "give `text` a shorter length",
                ));
            }
        }

        Ok(Self {
            text: text.into(),
            parts: parts.into(),
            is_structured: false,
        })
    }

    /// Reads a template that stands for a JSON list or object, and not for its text.
    ///
    /// # Errors
    /// As for [`Self::parse`].
    pub fn structured(json: &str) -> Result<Self, ParseError> {
        Ok(Self {
            is_structured: true,
            ..Self::parse(json)?
        })
    }

    /// Whether it stands for a JSON list or object rather than for text.
    pub const fn is_structured(&self) -> bool {
        self.is_structured
    }

    /// A text without values, whatever braces it has.
    pub fn literal(text: &str) -> Self {
        Self {
            text: text.into(),
            parts: [Part::literal(text)].into(),
            is_structured: false,
        }
    }

    /// As written.
    pub fn text(&self) -> &str {
        &self.text
    }

    pub fn names(&self) -> impl Iterator<Item = &Name> {
        self.located_names().map(|(name, _)| name)
    }

    /// Whether one of its placeholders has a default.
    pub fn has_default(&self) -> bool {
        self.parts
            .iter()
            .any(|part| matches!(part, Part::Value { filters, .. } if has_default(filters)))
    }

    /// Its names, also those in the arguments of filters, each with its position.
    pub fn located_names(&self) -> impl Iterator<Item = (&Name, usize)> {
        let values = self.parts.iter().filter_map(|part| match part {
            Part::Value {
                name, filters, start, ..
            } => Some(((name, *start), filters)),
            Part::Literal(_) => None,
        });
        values.flat_map(|(value_name, filters)| {
            let arguments = filters.iter().filter_map(|filter| filter.name.as_ref());
            [value_name]
                .into_iter()
                .chain(arguments.map(|(name, start)| (name, *start)))
        })
    }

    /// An error for each variable in it that is not among `known`, up to a hundred.
    pub fn unknown_variables(&self, known: &[String]) -> Vec<ParseError> {
        let errors = self.located_names().filter_map(|(name, start)| match name {
            Name::Variable(name) if !known.contains(name) => {
                Some(unknown_name_error(name, start, &candidates(known, &[])))
            }
            _ => None,
        });
        errors.take(100).collect()
    }

    /// The body of a form with these fields. Their literal text is percent-encoded here, and their values when they are written.
    ///
    /// # Errors
    /// Those of [`Self::parse`].
    pub fn form(fields: &[(String, Self)]) -> Result<Self, ParseError> {
        let field = |(name, value): &(String, Self)| {
            let parts = value.parts.iter().map(|part| match part {
                Part::Literal(text) => encode_value(text).into_owned(),
                // Copies the placeholder as written, with its filters.
                Part::Value { start, .. } => format!(
                    "{{{{ {}}}}}",
                    value.text[*start..].split("}}").next().unwrap_or_default()
                ),
            });
            format!("{}={}", encode_value(name), parts.collect::<String>())
        };
        Self::parse(&fields.iter().map(field).collect::<Vec<_>>().join("&"))
    }

    /// Whether it begins with `{{ captured }}` or a variable.
    pub fn starts_with_captured(&self) -> bool {
        matches!(
            self.parts.first(),
            Some(Part::Value {
                name: Name::Captured | Name::Variable(_),
                ..
            })
        )
    }

    /// Whether it begins with a value that can be a whole path or URL.
    pub(crate) fn starts_with_url(&self) -> bool {
        match self.parts.first() {
            Some(Part::Value { name, .. }) => match name {
                Name::Captured | Name::Variable(_) | Name::Row(_) | Name::Environment(_) => true,
                Name::Generated(Generator::Choice(paths)) => paths.iter().all(|path| path.starts_with('/')),
                _ => false,
            },
            _ => false,
        }
    }

    /// Whether it is one placeholder, with at most white space around it.
    fn is_one_value(&self) -> bool {
        let is_blank = |part: &&Part| matches!(part, Part::Literal(text) if text.trim().is_empty());
        let mut others = self.parts.iter().filter(|part| !is_blank(part));
        matches!((others.next(), others.next()), (Some(Part::Value { .. }), None))
    }

    /// Whether its own text, apart from values, has a character that no header may have.
    pub(crate) fn has_control_character(&self) -> bool {
        let breaks_a_header =
            |part: &Part| matches!(part, Part::Literal(text) if text.contains(breaks_header));
        self.parts.iter().any(breaks_a_header)
    }
}

impl TryFrom<String> for Template {
    type Error = ParseError;

    fn try_from(text: String) -> Result<Self, ParseError> {
        Self::parse(&text)
    }
}

impl From<Template> for String {
    fn from(template: Template) -> Self {
        // The text of a literal template must not gain values when it is parsed again.
        match &template.parts[..] {
            [Part::Literal(text)] if **text == *template.text => text.replace("{{", "{{ \"{{\" }}"),
            _ => template.text.to_string(),
        }
    }
}

fn has_default(filters: &[Filter]) -> bool {
    filters
        .iter()
        .any(|filter| filter.operation == Operation::Default)
}

/// The text between the quotes of `"{{"`, which is the syntax for literal braces, or of `'{"a": 1}'`.
fn quoted(inside: &str) -> Option<&str> {
    let quote = inside
        .chars()
        .next()
        .filter(|first| matches!(first, '"' | '\''))?;
    let text = inside[1..].strip_suffix(quote)?;
    (!text.contains(quote)).then_some(text)
}

/// Parses `inner`, the text between the braces of a placeholder, which is at the offset `start` of the template.
fn parse_placeholder(inner: &str, start: usize) -> Result<Part, ParseError> {
    // The name and then each filter, with their offsets in the template.
    let mut words = Vec::new();
    let mut at = start;
    for word in inner.split('|') {
        let indent = word.len() - word.trim_start().len();
        if words.len() > MAX_FILTERS {
            let message = format!("a placeholder has at most {MAX_FILTERS} filters");
            return Err(ParseError::new(at, at + word.len(), message, "leave some out"));
        }
        words.push((at + indent, word.trim()));
        at += word.len() + 1;
    }
    let (offset, word) = words[0];
    if word.is_empty() {
        return Err(ParseError::new(
            start - 2,
            start + inner.len() + 2,
            "there is no name in the braces",
            "write a value such as `{{ id }}`",
        ));
    }
    let (word, field_path) = Name::split_field(word);
    let name = match quoted(word) {
        Some(text) => Name::Quoted(text.to_owned()),
        None => Name::parse(word, offset)?,
    };
    // In `item.owner.id`, selecting `owner.id` is the first filter.
    let mut filters = Vec::from_iter(field_path.map(Filter::field));
    for (offset, word) in &words[1..] {
        filters.push(Filter::parse(word, *offset)?);
    }
    // Checkers rely on a value with `n` in it being unique.
    if name == Name::Number && filters.iter().any(|filter| filter.operation == Operation::Mod) {
        return Err(ParseError::new(
            offset,
            offset + 1,
            "`n` has gaps, so its remainders are uneven",
            "use `iteration`",
        ));
    }
    // A part of `id` or `n` would not be unique either, and a part of a secret would not be masked.
    let keeps_only_part = filters
        .iter()
        .any(|filter| matches!(filter.operation, Operation::Slice(..) | Operation::Date));
    if keeps_only_part && matches!(name, Name::Id | Name::Number | Name::Environment(_)) {
        return Err(ParseError::new(
            offset,
            offset + word.len(),
            format!("`{word}` has to stay whole"),
            "use a variable, `uuid` or `text(8)`",
        ));
    }

    if has_default(&filters)
        && matches!(&name, Name::Environment(variable) if tally_secrets::is_credential_header(variable))
    {
        return Err(ParseError::new(
            offset,
            offset + word.len(),
            "the default of a credential would be stored with the run",
            "remove it, and set the variable",
        ));
    }

    Ok(Part::Value {
        name,
        filters,
        start: offset,
        end: offset + word.len(),
    })
}

#[cfg(test)]
mod tests;
