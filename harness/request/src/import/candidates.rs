//! Finds the values in a recorded response that a later request may send back, such as a CSRF token in a hidden form
//! field. For each [`Candidate`] it can write the capture that extracts it in a replay.

use core::fmt::NumBuffer;
use std::sync::LazyLock;

use regex::Regex;
use serde_json::Value;

use crate::decode::{html_decode, url_decode};
use crate::request::is_header_name;

/// The longest name or JSON path of a value, in bytes.
const MAX_NAME_BYTES: usize = 200;
/// How many matches a pattern may skip, for a field that a page has several times.
const MAX_SKIPPED_MATCHES: usize = 20;
/// How many path segments of a `Location` are candidates, counted from its end.
const MAX_PATH_SEGMENTS: usize = 20;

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
    for (segments_after, segment) in path.rsplit('/').enumerate().take(MAX_PATH_SEGMENTS) {
        visit_part("location", segment, &|| {
            format!("/([^/?#]+){}(?:[?#]|$)", "/[^/?#]*".repeat(segments_after))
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
        return in_json(&json, "value", &mut "$".to_owned(), visit);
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
        // An unquoted value directly after `=` is taken for a URL parameter, as in `?nonce=a%2Bb`.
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
fn in_json(json: &Value, name: &str, path: &mut String, visit: Visit<'_>) {
    let length = path.len();
    match json {
        _ if length > MAX_NAME_BYTES => {}
        Value::String(value) => visit(Candidate {
            name,
            value,
            is_hidden: false,
            filter: "",
            capture: &|| Some(format!("json({})", quoted(path))),
        }),
        Value::Array(items) => {
            for (index, item) in items.iter().enumerate() {
                path.extend(["[", index.format_into(&mut NumBuffer::new()), "]"]);
                in_json(item, name, path, visit);
                path.truncate(length);
            }
        }
        Value::Object(fields) => {
            for (name, value) in fields.iter().filter(|(name, _)| is_quotable(name)) {
                let is_identifier = name.starts_with(|c: char| !c.is_ascii_digit())
                    && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
                path.extend(if is_identifier {
                    [".", name, ""]
                } else {
                    ["[\"", name, "\"]"]
                });
                in_json(value, name, path, visit);
                path.truncate(length);
            }
        }
        _ => {}
    }
}

/// Visits a hidden `<input>` or a `<meta>` tag, whatever the order and the quotes of its attributes.
fn in_tag(tag: &str, body: &str, visit: Visit<'_>) {
    let Some(name) = Attribute::find(tag, &["name"]) else {
        return;
    };
    let Some(value) = Attribute::find(tag, &["value", "content"]) else {
        return;
    };
    let is_visible =
        Attribute::find(tag, &["type"]).is_some_and(|kind| !kind.text.eq_ignore_ascii_case("hidden"));
    if !is_quotable(name.text) || is_visible {
        return;
    }
    let capture = || {
        let name_pattern = regex::escape(name.whole.as_str());
        let opening_pattern = regex::escape(value.opening());
        let value_pattern = if value.quote.is_empty() {
            r#"[^\s"'>]+"#.to_owned()
        } else {
            format!("[^{}]+", value.quote)
        };
        // Other attributes of the same tag may stand between the two.
        let gap_pattern = r"[^<>]*?\s";
        if name.whole.start() < value.whole.start() {
            let before = format!("{name_pattern}{gap_pattern}{opening_pattern}");
            regex_capture(body, [&before, &value_pattern, ""], value.text)
        } else {
            let after = format!("{gap_pattern}{name_pattern}");
            regex_capture(body, [&opening_pattern, &value_pattern, &after], value.text)
        }
    };
    // Even a value without references needs the filter: the next token may have a `+`, which Go writes as `&#43;`.
    visit(Candidate {
        name: &html_decode(name.text),
        value: &html_decode(value.text),
        is_hidden: true,
        filter: " | htmldecode",
        capture: &capture,
    });
}

/// An attribute of an HTML tag, such as `value="abc"`.
struct Attribute<'a> {
    whole: regex::Match<'a>,
    /// The quote around its value; empty if there is none.
    quote: &'a str,
    /// Its value without the quotes, not yet decoded.
    text: &'a str,
}

impl<'a> Attribute<'a> {
    /// The first attribute of `tag` that has one of `names`.
    fn find(tag: &'a str, names: &[&str]) -> Option<Self> {
        let mut attributes = ATTRIBUTE.as_ref()?.captures_iter(tag);
        let found = attributes.find(|found| names.iter().any(|name| found[1].eq_ignore_ascii_case(name)))?;
        let value = found.get(2)?.as_str();
        let quote = if value.starts_with(['"', '\'']) {
            &value[..1]
        } else {
            ""
        };
        Some(Self {
            whole: found.get(0)?,
            quote,
            text: &value[quote.len()..value.len() - quote.len()],
        })
    }

    /// Everything before its text: `value="` for `value="abc"`.
    fn opening(&self) -> &'a str {
        &self.whole.as_str()[..self.whole.len() - self.text.len() - self.quote.len()]
    }
}

/// A `regex(...)` that yields `raw` from `body`; none if it is not found. The three patterns match the text before the
/// value, the value, and the text after it.
fn regex_capture(body: &str, [before, value, after]: [&str; 3], raw: &str) -> Option<String> {
    let pattern = format!("{before}({value}){after}");
    let regex = Regex::new(&pattern).ok()?;
    let skipped = regex
        .captures_iter(body)
        .take(MAX_SKIPPED_MATCHES + 1)
        .position(|found| &found[1] == raw)?;
    let pattern = match skipped {
        0 => pattern,
        // `regex(...)` yields the first match, so the pattern itself steps over the earlier ones.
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
