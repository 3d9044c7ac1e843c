//! Finds placeholders in the strings, paths and patterns of a condition, where they would be compared as plain text.

use crate::error::ParseError;
use crate::scope::Name;
use crate::template::Template;

/// An error for the first `{{ name }}` in `condition` whose name `is_known_name` accepts. Other braces are text that a
/// response may contain.
pub(super) fn find(condition: &str, is_known_name: impl Fn(&Name) -> bool) -> Option<ParseError> {
    // Pairs each `}}` with the nearest `{{` after the previous `}}`.
    let mut previous_close = 0;
    for (close, _) in condition.match_indices("}}") {
        let search_start = std::mem::replace(&mut previous_close, close);
        let Some(open) = condition[search_start..close].rfind("{{") else {
            continue;
        };
        let start = search_start + open;
        let end = close + "}}".len();
        if Template::parse(&condition[start..end]).is_ok_and(|template| template.names().any(&is_known_name))
        {
            return Some(ParseError::new(
                start,
                end,
                "a string in a condition cannot have a placeholder",
                "name the value outside the string: `json('$.items[*].sku') contains sku`. To join it with text, `set` a variable",
            ));
        }
    }
    None
}
