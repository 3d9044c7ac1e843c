//! Evaluates a JSONPath (RFC 9535) on a response. The library `serde_json_path` decides which paths are valid, and `select` follows
//! them in the index of the body.

mod i_regexp;
mod matching;
mod query;
mod select;
mod syntax;
#[cfg(test)]
mod tests;

use std::fmt;

use prost_reflect::{Kind, MessageDescriptor};
use serde_json_path::JsonPath;

use self::query::Query;
pub(crate) use self::syntax::Form;
use crate::error::suggest;
use crate::json::{Json, Node};
use crate::patterns::PatternError;
use crate::response::{ResponseView, Unreadable};
use crate::schema::Call;
use crate::schema::any::UNDECODED;

/// The library's parser recurses, and its time multiplies with each level of brackets.
const MAX_DEPTH: usize = 8;

/// Why a path is refused. It is displayed with its remedy.
#[derive(Debug)]
pub(crate) enum PathError {
    TooDeep,
    /// In a comparison or a call, the library finds nothing at such an index.
    NegativeIndex,
    Syntax(serde_json_path::ParseError),
    /// The library accepts it, although RFC 9535 does not.
    Nonstandard,
    /// It is invalid, and this valid path is probably what was meant.
    Misspelled(String),
    /// This pattern of `match` or `search` is malformed, or in another dialect.
    NoIRegexp(String),
    Pattern(PatternError),
}

impl fmt::Display for PathError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::TooDeep => write!(f, "it is nested more than {MAX_DEPTH} levels deep"),
            Self::NegativeIndex => f.write_str(
                "a filter cannot have a negative index; for the last element, write `value(@.items[-1:])`",
            ),
            Self::Syntax(why) => write!(f, "{why}; write `'$.items[0].key'`"),
            Self::Nonstandard => f.write_str("it does not follow RFC 9535; write `'$.items[0].key'`"),
            Self::Misspelled(path) => write!(
                f,
                "write `'{}'`: a path begins with `$`, and needs brackets for an index, or for a key that is more than a plain word",
                path.replace('\'', "\\'")
            ),
            Self::NoIRegexp(pattern) => write!(
                f,
                r"`{pattern}` is no I-Regexp (RFC 9485), which has no `(?...)`, `*?` or `\b`; write `[0-9]` for `\d`, `[A-Za-z0-9_]` for `\w`, `[ \t]` for `\s`, and `[$]` for `\$`"
            ),
            Self::Pattern(why) => write!(f, "{why}"),
        }
    }
}

/// Parses `text`, if that is within the limits. Also returns the number of its absolute queries.
fn parse_query(text: &str) -> Result<(Query, usize), PathError> {
    if syntax::nesting_depth(text) > MAX_DEPTH {
        return Err(PathError::TooDeep);
    }
    if syntax::has_negative_index_in_filter(text) {
        return Err(PathError::NegativeIndex);
    }
    let text = matching::with_checked_patterns(text)?;
    JsonPath::parse(&text).map_err(PathError::Syntax)?;
    query::parse(&text).ok_or(PathError::Nonstandard)
}

/// A parsed path.
#[derive(Clone, Debug)]
pub struct Path {
    text: String,
    form: Form,
    /// The steps, if the path has only keys and indices.
    plain_steps: Option<Vec<Step>>,
    query: Query,
    /// See [`Query::absolute`].
    absolute_queries: usize,
}

/// A step of a plain path, which has only keys and indices, like `$.items[0].key`.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Step {
    Key(String),
    Index(i64),
}

impl PartialEq for Path {
    fn eq(&self, other: &Self) -> bool {
        self.text == other.text
    }
}

impl Path {
    pub(crate) fn parse(text: &str) -> Result<Self, PathError> {
        let (query, absolute_queries) = parse_query(text).map_err(|error| match syntax::corrected(text) {
            corrected if corrected != text && parse_query(&corrected).is_ok() => {
                PathError::Misspelled(corrected)
            }
            _ => error,
        })?;
        Ok(Self {
            text: text.to_owned(),
            form: Form::of(text),
            plain_steps: parse_plain_steps(text),
            query,
            absolute_queries,
        })
    }

    /// As written.
    pub fn text(&self) -> &str {
        &self.text
    }

    /// Whether it stands for one value or for a list.
    pub(crate) const fn form(&self) -> Form {
        self.form
    }

    /// All matches in the body, as the service wrote them.
    pub(crate) fn find<'a>(&self, view: &'a ResponseView<'_>) -> Result<Vec<Json<'a>>, Unreadable> {
        Ok(self.find_nodes(view)?.into_iter().map(Node::json).collect())
    }

    /// Like [`Self::find`], for a caller that looks inside the matches.
    pub(crate) fn find_nodes<'a>(&self, view: &'a ResponseView<'_>) -> Result<Vec<Node<'a>>, Unreadable> {
        let document = view.document()?;
        let root = document.root();
        if let Some(steps) = &self.plain_steps {
            let mut last_container = root;
            let found = steps.iter().try_fold(root, |container, step| {
                last_container = container;
                match step {
                    Step::Key(key) => container.member(key),
                    Step::Index(index) => container.element(*index),
                }
            });
            // The field may be inside a protobuf `Any` that Tally could not decode, so it cannot be called absent.
            if found.is_none() && view.is_grpc_message() && last_container.member(UNDECODED).is_some() {
                return Err(undecoded_error());
            }
            return Ok(Vec::from_iter(found));
        }
        // A search recurses and compares, so it takes only what `serde_json` can represent.
        if document.is_extreme() {
            view.tree()?;
        }
        let found = matching::within_limits(|| select::select(&self.query, self.absolute_queries, root))
            .map_err(|why| Unreadable::Undecided(format!("`{}`: {why}", self.text)))?;
        if found.is_empty() && view.is_grpc_message() && root.json().text().contains(UNDECODED) {
            return Err(undecoded_error());
        }
        Ok(found)
    }
}

impl Call {
    /// Why no response has anything at `path`, if its type says so. Paths with wildcards or filters are not looked at.
    pub(crate) fn why_always_absent(&self, path: &Path) -> Option<String> {
        let mut message_type = self.output.clone();
        for step in path.plain_steps.as_ref()? {
            // A list index leaves the message type unchanged.
            let Step::Key(key) = step else { continue };
            if message_type.full_name().starts_with("google.protobuf.") {
                // Most well-known types have a special JSON form.
                return None;
            }
            let Some(field) = message_type.get_field_by_json_name(key) else {
                return Some(missing_field_message(&message_type, key));
            };
            match field.kind() {
                // A map can have any key.
                Kind::Message(next) if !field.is_map() => message_type = next,
                _ => return None,
            }
        }
        None
    }
}

fn missing_field_message(message_type: &MessageDescriptor, key: &str) -> String {
    let help = match message_type.get_field_by_name(key) {
        Some(field) => format!("in JSON it is `{}`", field.json_name()),
        None => {
            let fields: Vec<_> = message_type.fields().collect();
            let names: Vec<&str> = fields.iter().map(|field| field.json_name()).collect();
            suggest(key, &names, "it has no fields")
        }
    };
    format!(
        "`{}` has no `{}`: {help}",
        message_type.full_name(),
        key.escape_debug()
    )
}

fn undecoded_error() -> Unreadable {
    Unreadable::Undecided("the path leads into an `Any` whose type is not in the schema".to_owned())
}

/// The steps of a path that has only keys and indices.
fn parse_plain_steps(text: &str) -> Option<Vec<Step>> {
    let mut rest = text.strip_prefix('$')?;
    let mut steps = Vec::new();
    while !rest.is_empty() {
        if let Some(after) = rest.strip_prefix('.') {
            let end = after.find(['.', '[']).unwrap_or(after.len());
            let (key, remainder) = after.split_at(end);
            let is_key_char = |c: char| c.is_ascii_alphanumeric() || c == '_';
            if key.is_empty() || !key.chars().all(is_key_char) {
                return None;
            }
            steps.push(Step::Key(key.to_owned()));
            rest = remainder;
        } else {
            let (index, remainder) = rest.strip_prefix('[')?.split_once(']')?;
            steps.push(Step::Index(index.parse().ok().filter(|index| *index >= 0)?));
            rest = remainder;
        }
    }
    Some(steps)
}
