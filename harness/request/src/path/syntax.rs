//! What the text of a JSONPath shows: its form, its depth, and how to correct a usual mistake. The library keeps its syntax
//! tree private.

/// The length of the quoted string at the start of `text`, with its quotes; none if there is no complete one.
pub(super) fn string_length(text: &str) -> Option<usize> {
    let mut bytes = text.bytes().enumerate();
    let (_, quote) = bytes.next().filter(|(_, byte)| b"\"'".contains(byte))?;
    loop {
        match bytes.next()? {
            (_, b'\\') => _ = bytes.next(),
            (index, byte) if byte == quote => return Some(index + 1),
            _ => {}
        }
    }
}

/// The characters of a path outside its strings, each with the number of brackets and parentheses around it.
fn outside_strings(mut path: &str) -> Vec<(usize, char)> {
    let mut characters = Vec::new();
    let mut depth = 0_usize;
    while let Some(character) = path.chars().next() {
        if matches!(character, '"' | '\'') {
            path = &path[string_length(path).unwrap_or(path.len())..];
            continue;
        }
        characters.push((depth, character));
        match character {
            '[' | '(' => depth += 1,
            ']' | ')' => depth = depth.saturating_sub(1),
            _ => {}
        }
        path = &path[character.len_utf8()..];
    }
    characters
}

/// How deeply brackets and parentheses are nested.
pub(super) fn nesting_depth(path: &str) -> usize {
    outside_strings(path)
        .iter()
        .map(|(depth, _)| *depth)
        .max()
        .unwrap_or(0)
}

/// Whether a filter has an index from the end, such as `@[-1]`.
pub(super) fn has_negative_index_in_filter(path: &str) -> bool {
    let mut characters = outside_strings(path);
    characters.retain(|(_, character)| !character.is_whitespace() && !character.is_ascii_digit());
    characters
        .windows(3)
        .any(|index| matches!(index, [(1.., '['), (_, '-'), (_, ']')]))
}

/// What a path stands for. The last segment that can match several nodes decides.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Form {
    /// One value: the path has only names and indices (a singular query, RFC 9535, section 2.3.5.1).
    Singular,
    /// A field that is sought by a filter or a descent: `$.orders[?@.id == 7].items`, `$..message`. A single match is that value.
    Lookup,
    /// The list of items that a final filter selects: `$.orders[?@.paid]`.
    Filtered,
    /// The list of items that a final wildcard, slice or union selects: `$.roles[*]`.
    Items,
    /// The list of one field of such items: `$.orders[*].id`.
    Fields,
}

impl Form {
    /// The form of a valid path.
    pub(super) fn of(path: &str) -> Self {
        let mut form = Self::Singular;
        let mut previous = '$';
        for (depth, character) in outside_strings(path) {
            form = match (depth, character, form) {
                (0, '.', _) if previous == '.' => Self::Lookup,
                (0, '.' | '[', Self::Filtered) => Self::Lookup,
                (0, '.' | '[', Self::Items) => Self::Fields,
                (1, '?', _) => Self::Filtered,
                // The rest of these brackets is the filter's condition.
                (_, _, Self::Filtered) => form,
                (0 | 1, '*' | ':' | ',', _) => Self::Items,
                _ => form,
            };
            previous = character;
        }
        form
    }
}

/// `path` with a `$` at its start, and with brackets around each name or index that cannot follow a dot.
pub(super) fn corrected(path: &str) -> String {
    let path = match path.trim() {
        rooted if rooted.starts_with('$') => rooted.to_owned(),
        segments if segments.starts_with(['.', '[']) => format!("${segments}"),
        name => format!("$.{name}"),
    };
    let (mut rest, mut result) = (path.as_str(), String::new());
    let mut depth = 0_usize;
    while let Some(character) = rest.chars().next() {
        let mut length = character.len_utf8();
        match character {
            '"' | '\'' => length = string_length(rest).unwrap_or(rest.len()),
            '[' => depth += 1,
            ']' => depth = depth.saturating_sub(1),
            // A number in a filter, whose decimal point begins no segment.
            '0'..='9' => length = rest.find(|c| !matches!(c, '0'..='9' | '.')).unwrap_or(rest.len()),
            '.' => {
                rest = correct_segment(rest, depth > 0, &mut result);
                continue;
            }
            _ => {}
        }
        result.push_str(&rest[..length]);
        rest = &rest[length..];
    }
    result
}

/// Appends the segment whose dot begins `text`, and returns what follows it.
fn correct_segment<'a>(text: &'a str, is_in_filter: bool, result: &mut String) -> &'a str {
    let descent = if text.starts_with("..") { ".." } else { "" };
    let (dots, text) = text.split_at(descent.len().max(1));
    let ends_name = |c| ".[]()\"'".contains(c) || (is_in_filter && " =!<>&|,".contains(c));
    let (name, rest) = text.split_at(text.find(ends_name).unwrap_or(text.len()));

    let is_name_character = |c: char| c.is_ascii_alphanumeric() || c == '_' || !c.is_ascii();
    let may_follow_dot =
        name.chars().all(is_name_character) && !name.starts_with(|c: char| c.is_ascii_digit());
    if name.is_empty() {
        result.push_str(descent);
    } else if may_follow_dot || name == "*" {
        result.extend([dots, name]);
    } else if name.parse::<u32>().is_ok_and(|index| index.to_string() == name) {
        result.extend([descent, "[", name, "]"]);
    } else {
        result.extend([descent, "[\"", name, "\"]"]);
    }
    rest
}

#[cfg(test)]
mod tests {
    use serde_json_path::JsonPath;

    use super::*;
    use crate::Check;

    /// RFC 9535 allows only a singular query in a comparison, so the library's parser is a second opinion.
    #[test]
    fn the_last_segment_with_several_matches_decides_the_form() {
        for (text, form) in [
            ("$", Form::Singular),
            ("$.a[0].b", Form::Singular),
            ("$.a[-1]", Form::Singular),
            (r#"$['*']["a,b"]['..']['it\'s:?']"#, Form::Singular),
            ("$.gr\u{f6}sse", Form::Singular),
            ("$.*", Form::Items),
            ("$..*", Form::Items),
            ("$[0:1]", Form::Items),
            ("$['a','b']", Form::Items),
            ("$[?@.a].b[*]", Form::Items),
            ("$.a[*].b", Form::Fields),
            ("$..a[0,1][2]", Form::Fields),
            ("$..a", Form::Lookup),
            ("$[*]..['a'][0]", Form::Lookup),
            ("$[*].a[?@.* && @..c[1:2]].b", Form::Lookup),
            ("$..[?match(@.a, 'b')]", Form::Filtered),
        ] {
            assert!(JsonPath::parse(text).is_ok(), "{text}");
            assert_eq!(Form::of(text), form, "{text}");
            let is_comparable = JsonPath::parse(&format!("$[?{text} == 1]")).is_ok();
            assert_eq!(is_comparable, form == Form::Singular, "{text}");
            assert_eq!(corrected(text), text);
        }
    }

    #[test]
    fn a_refused_path_is_shown_as_it_must_be_written() {
        for (written, right) in [
            ("$.order-id", r#"$["order-id"]"#),
            ("$..order-id.a", r#"$..["order-id"].a"#),
            ("$.@type", r#"$["@type"]"#),
            ("$.a.$ref", r#"$.a["$ref"]"#),
            (
                "$.hydra:member[0].first name",
                r#"$["hydra:member"][0]["first name"]"#,
            ),
            ("$.2fa", r#"$["2fa"]"#),
            ("$.items.0.id", "$.items[0].id"),
            ("$.items.[0]", "$.items[0]"),
            ("data.id", "$.data.id"),
            (".data", "$.data"),
            (
                r#"$[?@.unit-price>1.5 && @.a == "b.c-d"]"#,
                r#"$[?@["unit-price"]>1.5 && @.a == "b.c-d"]"#,
            ),
            // There is no correction, so the help has an example.
            ("$.a[", "$.items[0].key"),
        ] {
            let help = Check::parse(&format!("json('{written}')"))
                .expect_err(written)
                .help;
            assert!(help.contains(&format!("`'{right}'`")), "{written}: {help}");
            Check::parse(&format!("json('{right}')")).unwrap();
        }
    }
}
