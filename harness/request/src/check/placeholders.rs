//! Finds placeholders in the strings, paths and patterns of a condition, where they would be compared as plain text.

use crate::error::ParseError;
use crate::scope::Name;
use crate::template::Template;

/// An error for the first `{{ name }}` in `condition` whose name `is_known_name` accepts. Other braces are text that a
/// response may contain.
pub(super) fn find(condition: &str, is_known_name: impl Fn(&Name) -> bool) -> Option<ParseError> {
    // Pairs each `}}` with the nearest `{{` after the previous `}}`.
    condition.match_indices("}}").scan(0, |previous_close, (at, _)| {
        let search_start = std::mem::replace(previous_close, at);
        Some(condition[search_start..at].rfind("{{").map(|start| search_start + start..at + 2))
    })
    .flatten()
    .find(|span| Template::parse(&condition[span.clone()]).is_ok_and(|template| template.names().any(&is_known_name)))
    .map(|span| ParseError::new(
        span.start,
        span.end,
        "a string in a condition cannot have a placeholder",
        "name the value outside the string: `json('$.items[*].sku') contains sku`. To join it with text, `set` a variable",
    ))
}
