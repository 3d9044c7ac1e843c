//! Finds the values in a recorded response that a later request may send back, such as a CSRF token in a hidden form field.
//! For each *candidate* it can write a *capture*: the expression, such as `json('$.token')`, that extracts it in a replay.

use std::sync::LazyLock;

use regex::Regex;
use serde_json::Value;

use crate::decode::{html_decode, url_decode};
use crate::request::is_header_name;

/// The longest name or JSON path of a value, in bytes.
const MAX_NAME_BYTES: usize = 200;
/// How many matches a pattern may skip, for a field that a page has several times.
const MAX_SKIPPED: usize = 20;

type Pattern = LazyLock<Option<Regex>>;

static TAG: Pattern = LazyLock::new(|| Regex::new(r"<(?i-u:input|meta)[ \t\r\n][^<>]*>").ok());
static ATTRIBUTE: Pattern =
    LazyLock::new(|| Regex::new(r#"([A-Za-z0-9_:-]+)[ \t]*=[ \t]*("[^"]*"|'[^']*'|[^ \t\r\n"'>]+)"#).ok());
/// `csrfToken: 'x'` in a script, `data-token="x"` in a tag, `?nonce=x` in a link.
static ASSIGNMENT: Pattern = LazyLock::new(|| {
    Regex::new(&format!(
        r#"([A-Za-z_][A-Za-z0-9_-]{{2,}})["']?[ \t]*[:=][ \t]*["']?({TOKEN})"#
    ))
    .ok()
});
const TOKEN: &str = "[A-Za-z0-9_+/=%.~|:-]+";
/// Attributes whose name does not identify a value, and the version parameter of static files.
const GENERIC_NAMES: [&str; 9] = [
    "value", "content", "name", "class", "for", "href", "src", "action", "ver",
];

/// A value of a response.
pub(super) struct Candidate<'a> {
    pub(super) name: &'a str,
    /// Decoded, as a client reads it.
    pub(super) value: &'a str,
    /// Whether it is a hidden field, which a browser submits under the same name.
    pub(super) is_hidden: bool,
    /// What decodes the captured text: ` | htmldecode`, or nothing.
    pub(super) filter: &'static str,
    /// Writes the expression that captures it, if there is one. This may search the whole body.
    pub(super) capture: &'a dyn Fn() -> Option<String>,
}

type Visit<'v> = &'v mut dyn FnMut(Candidate<'_>);

/// Visits the value of a response header, or the path segments and parameters of a `Location`.
pub(super) fn in_header(name: &str, value: &str, visit: Visit<'_>) {
    if !name.eq_ignore_ascii_case("location") {
        let is_usable = is_header_name(name) && name.len() <= MAX_NAME_BYTES;
        return visit(Candidate {
            name,
            value,
            is_hidden: false,
            filter: "",
            capture: &|| is_usable.then(|| format!("header({})", quoted(&name.to_lowercase()))),
        });
    }
    let mut visit_part = |name: &str, raw: &str, pattern: &dyn Fn() -> String| {
        visit(Candidate {
            name,
            value: &url_decode(raw),
            is_hidden: false,
            filter: " | urldecode",
            capture: &|| {
                let pattern = pattern();
                let is_found = Regex::new(&pattern).ok()?.captures(value)?.get(1)?.as_str() == raw;
                is_found.then(|| format!("header('location') matches {}", quoted(&pattern)))
            },
        });
    };
    let (path, query) = value.split_at(value.find(['?', '#']).unwrap_or(value.len()));
    // A segment is identified by the number of segments after it.
    for (after, segment) in path.rsplit('/').enumerate().take(MAX_SKIPPED) {
        visit_part("location", segment, &|| {
            format!("/([^/?#]+){}(?:[?#]|$)", "/[^/?#]*".repeat(after))
        });
    }
    let fields = query
        .split(['?', '&', '#'])
        .filter_map(|field| field.split_once('='));
    for (name, raw) in fields.filter(|(name, _)| is_quotable(name)) {
        visit_part(name, raw, &|| format!("[?&#]{}=([^&#]+)", regex::escape(name)));
    }
}

/// Visits the strings of a JSON body, or the fields and assignments of any other.
pub(super) fn in_body(body: &str, visit: Visit<'_>) {
    if let Ok(json) = serde_json::from_str(body) {
        return in_json(&json, "value", "$", visit);
    }
    for tag in TAG.iter().flat_map(|pattern| pattern.find_iter(body)) {
        in_tag(tag.as_str(), body, visit);
    }
    for found in ASSIGNMENT.iter().flat_map(|pattern| pattern.captures_iter(body)) {
        let (whole, [name, raw]) = found.extract();
        if GENERIC_NAMES.contains(&name) || !is_quotable(name) {
            continue;
        }
        let before = &whole[..whole.len() - raw.len()];
        let is_encoded = before.ends_with('=');
        visit(Candidate {
            name,
            value: &if is_encoded {
                url_decode(raw)
            } else {
                raw.to_owned()
            },
            is_hidden: false,
            filter: if is_encoded { " | urldecode" } else { "" },
            capture: &|| regex_capture(body, [&regex::escape(before), TOKEN, ""], raw),
        });
    }
}

/// Visits each string in `json`, which is the field `name` at the JSONPath `path`. The JSON parser limits the depth.
fn in_json(json: &Value, name: &str, path: &str, visit: Visit<'_>) {
    match json {
        _ if path.len() > MAX_NAME_BYTES => {}
        Value::String(value) => visit(Candidate {
            name,
            value,
            is_hidden: false,
            filter: "",
            capture: &|| Some(format!("json({})", quoted(path))),
        }),
        Value::Array(items) => {
            for (index, item) in items.iter().enumerate() {
                in_json(item, name, &format!("{path}[{index}]"), visit);
            }
        }
        Value::Object(fields) => {
            for (name, value) in fields.iter().filter(|(name, _)| is_quotable(name)) {
                let is_identifier = name.starts_with(|c: char| !c.is_ascii_digit())
                    && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
                let path = if is_identifier {
                    format!("{path}.{name}")
                } else {
                    format!("{path}[\"{name}\"]")
                };
                in_json(value, name, &path, visit);
            }
        }
        _ => {}
    }
}

/// Visits a hidden `<input>` or a `<meta>` tag, whatever the order and the quotes of its attributes.
fn in_tag(tag: &str, body: &str, visit: Visit<'_>) {
    // Finds an attribute, and returns the whole `name="value"` and the value with its quotes.
    let attribute = |names: &[&str]| {
        let mut all = ATTRIBUTE.iter().flat_map(|pattern| pattern.captures_iter(tag));
        let found = all.find(|found| names.iter().any(|name| found[1].eq_ignore_ascii_case(name)))?;
        Some((found.get(0)?, found.get(2)?.as_str()))
    };
    let (Some((name_attribute, name)), Some((value_attribute, value))) =
        (attribute(&["name"]), attribute(&["value", "content"]))
    else {
        return;
    };
    let kind = attribute(&["type"]).map(|(_, kind)| unquoted(kind).1);
    let (name, (quote, raw)) = (unquoted(name).1, unquoted(value));
    if !is_quotable(name) || kind.is_some_and(|kind| !kind.eq_ignore_ascii_case("hidden")) {
        return;
    }
    let capture = || {
        let start = &value_attribute.as_str()[..value_attribute.len() - value.len() + quote.len()];
        let (start, field) = (regex::escape(start), regex::escape(name_attribute.as_str()));
        let text = if quote.is_empty() {
            r#"[^\s"'>]+"#.to_owned()
        } else {
            format!("[^{quote}]+")
        };
        if name_attribute.start() < value_attribute.start() {
            regex_capture(body, [&format!(r"{field}[^<>]*?\s{start}"), &text, ""], raw)
        } else {
            regex_capture(body, [&start, &text, &format!(r"[^<>]*?\s{field}")], raw)
        }
    };
    // Even a value without references needs the filter: the next token may have a `+`, which Go writes as `&#43;`.
    visit(Candidate {
        name: &html_decode(name),
        value: &html_decode(raw),
        is_hidden: true,
        filter: " | htmldecode",
        capture: &capture,
    });
}

/// The quote of an attribute's value, if it has one, and its text.
fn unquoted(value: &str) -> (&str, &str) {
    if value.starts_with(['"', '\'']) {
        (&value[..1], &value[1..value.len() - 1])
    } else {
        ("", value)
    }
}

/// A `regex(...)` that yields `raw` from `body`; none if it is not found. The three patterns match the text before the
/// value, the value, and the text after it.
fn regex_capture(body: &str, [before, value, after]: [&str; 3], raw: &str) -> Option<String> {
    let pattern = format!("{before}({value}){after}");
    let regex = Regex::new(&pattern).ok()?;
    let skipped = regex
        .captures_iter(body)
        .take(MAX_SKIPPED + 1)
        .position(|found| &found[1] == raw)?;
    let pattern = match skipped {
        0 => pattern,
        _ => format!("(?s)(?:{before}{value}{after}.*?){{{skipped}}}{pattern}"),
    };
    Some(format!("regex({})", quoted(&pattern)))
}

/// Whether a name can stand in a pattern or a JSON path.
fn is_quotable(name: &str) -> bool {
    name.len() <= MAX_NAME_BYTES && !name.contains(|c: char| c.is_control() || "\\\"'{".contains(c))
}

/// Writes `text` as a string literal of the capture expression.
fn quoted(text: &str) -> String {
    format!("'{}'", text.replace('\'', "\\'"))
}
