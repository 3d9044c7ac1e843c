//! Evaluates a JSONPath (RFC 9535) on a response. A *plain* path has only keys and indices, like `$.items[0].key`, and is
//! followed directly in the JSON text. Any other path is evaluated by the library `serde_json_path`.

mod exact;
mod i_regexp;
mod matching;
mod syntax;

use std::borrow::Cow;
use std::collections::{BTreeMap, HashMap};
use std::fmt;

use prost_reflect::{Kind, MessageDescriptor};
use serde_json_path::{JsonPath, PathElement};

pub(crate) use self::syntax::Form;
use crate::error::suggest;
use crate::json::Json;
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

/// Has the library parse `text`, if that is within the limits.
fn parse_query(text: &str) -> Result<JsonPath, PathError> {
    if syntax::nesting_depth(text) > MAX_DEPTH {
        return Err(PathError::TooDeep);
    }
    if syntax::has_negative_index_in_filter(text) {
        return Err(PathError::NegativeIndex);
    }
    JsonPath::parse(&matching::with_checked_patterns(text)?).map_err(PathError::Syntax)
}

/// A parsed path.
#[derive(Clone, Debug)]
pub struct Path {
    text: String,
    form: Form,
    /// The steps, if the path has only keys and indices.
    plain_steps: Option<Vec<Step>>,
    /// The path as the library parsed it, which is used if `plain_steps` is none.
    parsed: JsonPath,
}

/// A step of a plain path.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Step {
    Key(String),
    Index(usize),
}

impl PartialEq for Path {
    fn eq(&self, other: &Self) -> bool {
        self.text == other.text
    }
}

impl Path {
    /// Reads a path.
    pub(crate) fn parse(text: &str) -> Result<Self, PathError> {
        let parsed = parse_query(text).map_err(|error| match syntax::corrected(text) {
            corrected if corrected != text && parse_query(&corrected).is_ok() => {
                PathError::Misspelled(corrected)
            }
            _ => error,
        })?;
        Ok(Self {
            text: text.to_owned(),
            form: Form::of(text),
            plain_steps: parse_plain_steps(text),
            parsed,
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
        let root = view.raw_json()?;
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
        // The library searches a tree with rounded numbers, so each match is looked up again in the text. Every container is split
        // only once, which keeps the cost linear in the number of matches.
        let mut arrays: HashMap<*const u8, Vec<Json<'a>>> = HashMap::new();
        let mut objects: HashMap<*const u8, BTreeMap<Cow<'a, str>, Json<'a>>> = HashMap::new();
        let undecided = |why: &dyn fmt::Display| Unreadable::Undecided(format!("`{}`: {why}", self.text));
        let separated = exact::may_compare(&self.text).then(|| exact::separated(&self.text, root.text()));
        let copies: (JsonPath, serde_json::Value);
        let (query, tree) = match separated.flatten() {
            Some([path, json]) => {
                let query = parse_query(&path).map_err(|why| undecided(&why))?;
                copies = (query, serde_json::from_str(&json).map_err(|why| undecided(&why))?);
                (&copies.0, &copies.1)
            }
            None => (&self.parsed, view.tree()?),
        };
        let matches = matching::within_limits(|| query.query_located(tree)).map_err(|why| undecided(&why))?;
        if matches.is_empty() && view.is_grpc_message() && root.text().contains(UNDECODED) {
            return Err(undecoded_error());
        }
        let found = matches.locations().filter_map(|location| {
            location.iter().try_fold(root, |container, step| {
                // The address of a container's text identifies the container.
                let address = container.text().as_ptr();
                let next = match step {
                    PathElement::Name(key) => objects
                        .entry(address)
                        .or_insert_with(|| container.members())
                        .get(*key),
                    PathElement::Index(index) => arrays
                        .entry(address)
                        .or_insert_with(|| container.elements())
                        .get(*index),
                };
                next.copied()
            })
        });
        Ok(found.collect())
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
            steps.push(Step::Index(index.parse().ok()?));
            rest = remainder;
        }
    }
    Some(steps)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Walking a plain path gives the same result as the library.
    #[test]
    fn a_plain_path_is_walked_as_the_library_would() {
        let body = br#" {"a": [{"b": 1}, {"b": null}], "c": {"d": "y", "\u0064": "x"}} "#;
        let view = ResponseView::new(200, &|_| None, body, std::time::Duration::ZERO);
        for text in [
            "$",
            "$.a[0].b",
            "$.a[1].b",
            "$.a[2].b",
            "$.c.d",
            "$.c.d.e",
            "$.nothing",
        ] {
            let path = Path::parse(text).unwrap();
            assert!(path.plain_steps.is_some(), "{text}");
            let found = path.find(&view).unwrap();
            let found = found
                .first()
                .map(|json| serde_json::from_str(json.text()).unwrap());
            assert_eq!(
                found.as_ref(),
                path.parsed.query(view.tree().unwrap()).first(),
                "{text}"
            );
        }
        let all = Path::parse("$.a[*].b").unwrap().find(&view).unwrap();
        assert_eq!(
            all.iter().map(|json| json.text()).collect::<Vec<_>>(),
            ["1", "null"]
        );
        assert!(Path::parse("$.a[").is_err());
    }
}
