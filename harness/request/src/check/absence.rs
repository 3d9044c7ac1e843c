//! Diagnoses a condition that reads a header or JSON field which the response lacks, perhaps because its name is misspelled.
//!
//! It finds what the response has in the field's place, and whether the condition would have failed anyway:
//! `status == 200 && json('$.nmae') == 'a'` fails on a 500 whatever the field holds.

use super::evaluate::judge;
use super::{BoundCheck, CheckOutcome, Node};
use crate::error::{closest, suggest};
use crate::json::{Json, Kind};
use crate::path::Path;
use crate::response::ResponseView;
use crate::scope::{Bound, Values};

/// The most keys that a hint lists.
const MAX_LISTED_KEYS: usize = 8;

/// A path that a condition reads.
#[derive(Debug)]
pub struct JsonField {
    path: Path,
    /// The prefixes of the path, the longest first: `$.a` and `$` for `$.a.b`.
    parents: Vec<Path>,
}

/// What a response has at the path of a field.
#[derive(Debug, PartialEq, Eq)]
pub enum Presence {
    /// The field exists, even if it is null.
    Present,
    /// The path ends in null, in an empty list or object, or in a body that is not JSON.
    Empty,
    /// There is other content in its place.
    Other {
        /// What there is instead.
        hint: String,
        /// Whether that has almost the same name.
        is_similar: bool,
    },
}

impl JsonField {
    fn new(path: &Path) -> Self {
        let step_starts = path.text().rmatch_indices(['.', '[']);
        Self {
            parents: step_starts
                .filter_map(|(at, _)| Path::parse(&path.text()[..at]).ok())
                .collect(),
            path: path.clone(),
        }
    }

    /// The path, as written.
    pub fn text(&self) -> &str {
        self.path.text()
    }

    /// Whether it, or one of its parents, leads to one of `values` or into it.
    pub(crate) fn leads_into(&self, values: &[Json<'_>], view: &ResponseView<'_>) -> bool {
        let paths = std::iter::once(&self.path).chain(&self.parents);
        // Each value is a slice of the body's text.
        let span = |value: &Json<'_>| value.text().as_bytes().as_ptr_range();
        let mut found = paths.flat_map(|path| path.find(view).unwrap_or_default());
        found.any(|found| {
            values
                .iter()
                .any(|value| span(value).contains(&span(&found).start))
        })
    }

    /// Looks for it in a response.
    pub fn presence(&self, view: &ResponseView<'_>) -> Presence {
        // A database reply may hold its JSON inside a string.
        let view = view.with_embedded_json_parsed().unwrap_or(view);
        if self.path.find(view).is_ok_and(|found| !found.is_empty()) {
            return Presence::Present;
        }
        let deepest_existing_parent = self
            .parents
            .iter()
            .find_map(|parent| Some((parent.text(), *parent.find(view).ok()?.first()?)));
        let Some((parent, found)) = deepest_existing_parent.filter(|(_, found)| !is_empty(*found)) else {
            return Presence::Empty;
        };
        let members = found.members();
        let keys: Vec<&str> = members.keys().map(AsRef::as_ref).collect();
        // For `$.user.nmae` below the parent `$.user`, the missing key is `nmae`.
        let mut remaining_steps = self.text()[parent.len()..].split(['.', '[', ']', '\'', '"']);
        let missing_key = remaining_steps.find(|word| !word.is_empty()).unwrap_or_default();
        let similar = closest(missing_key, keys.iter().copied());
        // The similar key goes first, so that the limit cannot cut it off.
        let listed: Vec<&str> = similar.into_iter().chain(keys).take(MAX_LISTED_KEYS).collect();
        Presence::Other {
            hint: suggest(missing_key, &listed, &format!("the path ends at `{parent}`")),
            is_similar: similar.is_some(),
        }
    }
}

fn is_empty(json: Json<'_>) -> bool {
    match json.kind() {
        Kind::Null => true,
        Kind::Array => json.element(0).is_none(),
        Kind::Object => json.members().is_empty(),
        _ => false,
    }
}

impl BoundCheck {
    /// The fields that it reads.
    pub fn fields(&self) -> Vec<JsonField> {
        let mut fields = Vec::new();
        self.root.for_each(&mut |node| {
            if let Node::Json(path) | Node::Count(path) = node {
                fields.push(JsonField::new(path));
            }
        });
        fields
    }

    /// The names of the headers that it reads.
    pub fn headers(&self) -> Vec<String> {
        let mut names = Vec::new();
        self.root.for_each(&mut |node| {
            if let Node::Header(name) = node {
                names.push(name.clone());
            }
        });
        names
    }

    /// Whether `view` would fail the condition whatever values the headers or fields `unknown` had.
    pub fn fails_regardless(&self, unknown: &[String], view: &ResponseView<'_>, values: &Values<'_>) -> bool {
        fails_on_known_values(&self.root, unknown, view, values)
    }
}

fn fails_on_known_values(
    node: &Node<Bound>,
    unknown: &[String],
    view: &ResponseView<'_>,
    values: &Values<'_>,
) -> bool {
    let side_fails = |side| fails_on_known_values(side, unknown, view, values);
    let mut is_unknown = |node: &Node<Bound>| match node {
        Node::Header(name) => unknown.contains(name),
        Node::Json(path) | Node::Count(path) => unknown.iter().any(|text| text == path.text()),
        _ => false,
    };
    match node {
        Node::And(left, right) => side_fails(left) || side_fails(right),
        Node::Or(left, right) => side_fails(left) && side_fails(right),
        _ if node.any(&mut is_unknown) => false,
        _ => matches!(
            judge(node, view, values),
            CheckOutcome::Gone(_) | CheckOutcome::Failed(_)
        ),
    }
}
