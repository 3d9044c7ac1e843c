//! HAR 1.2 (*HTTP Archive*), as browsers and proxies save what they asked.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::Value;
use serde_json::value::RawValue;

use super::issued::Issued;
use super::secrets::Secrets;
use super::url::parts;
use super::{Imported, Recorded, is_of_the_connection, put, recorded};
use crate::error::ParseError;
use crate::location::{encode_value, split_origin};
use crate::request::Method;

/// The largest response that is searched for tokens, in bytes of the file.
const MAX_SEARCHED: usize = 4 << 20;

#[derive(Deserialize)]
struct File<'a> {
    #[serde(borrow)]
    log: Log<'a>,
}

#[derive(Deserialize)]
struct Log<'a> {
    #[serde(borrow)]
    entries: Vec<Entry<'a>>,
}

#[derive(Deserialize)]
struct Entry<'a> {
    request: HarRequest,
    #[serde(borrow)]
    response: Option<HarResponse<'a>>,
    #[serde(default, rename = "startedDateTime")]
    started: Value,
    /// In milliseconds.
    #[serde(default)]
    time: Value,
    /// Set by Chromium if the response came from the cache.
    #[serde(rename = "_fromCache")]
    from_cache: Option<IgnoredAny>,
}

#[derive(Deserialize)]
struct HarResponse<'a> {
    #[serde(default)]
    status: Value,
    #[serde(borrow)]
    headers: Option<&'a RawValue>,
    #[serde(borrow)]
    content: Option<&'a RawValue>,
}

impl HarResponse<'_> {
    /// Notes what it issued; it is the response to the request with this index.
    fn note(&self, request: usize, issued: &mut Issued) {
        let headers = self
            .headers
            .and_then(|raw| serde_json::from_str::<Vec<Pair>>(raw.get()).ok());
        for header in headers
            .iter()
            .flatten()
            .filter(|header| header.name.eq_ignore_ascii_case("set-cookie"))
        {
            issued.note_cookies(&header.value);
        }
        let content = self
            .content
            .map(RawValue::get)
            .filter(|raw| raw.len() <= MAX_SEARCHED);
        if let Some(text) = content.and_then(|raw| serde_json::from_str::<Body>(raw).ok()?.text) {
            issued.note_body(request, &text);
        }
    }

    fn status(&self) -> i64 {
        integer(&self.status)
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct HarRequest {
    method: String,
    url: String,
    #[serde(default)]
    headers: Vec<Pair>,
    post_data: Option<Body>,
}

#[derive(Deserialize)]
struct Pair {
    name: String,
    #[serde(default)]
    value: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Body {
    #[serde(default)]
    mime_type: String,
    text: Option<String>,
    #[serde(default)]
    params: Vec<Pair>,
    /// Some proxies set this for binary bodies.
    encoding: Option<String>,
}

/// Reads the requests of a HAR file that a server was asked and that it answered.
///
/// # Errors
/// If the text is not HAR, with the position; or if it has no request that can be replayed.
pub fn har(source: &str) -> Result<Imported, ParseError> {
    let file: File<'_> = serde_json::from_str(source).map_err(|error| {
        let place = offset(source, error.line(), error.column());
        let reason = error.to_string();
        let reason = reason.split(" at line ").next().unwrap_or_default().to_owned();
        let help = if error.is_eof() {
            "the file ends too early: save it from the browser again"
        } else {
            "save it from the browser again: Network, `Save all as HAR`"
        };
        ParseError::new(place, place, format!("this is no HAR file: {reason}"), help)
    })?;
    let mut imported = Imported::default();
    let mut secrets = Secrets::default();
    let mut servers = BTreeMap::<String, Issued>::new();
    for entry in file.log.entries {
        let issued = servers.entry(split_origin(&entry.request.url).0).or_default();
        secrets.issued = std::mem::take(issued);
        let recorded = taken(entry, imported.requests.len(), &mut secrets);
        *issued = std::mem::take(&mut secrets.issued);
        match recorded {
            Ok(recorded) => imported.requests.push(recorded),
            Err(reason) => *imported.left_out.entry(reason).or_default() += 1,
        }
    }
    if imported.requests.is_empty() {
        let reasons: Vec<&str> = imported.left_out.keys().copied().collect();
        let message = match &reasons[..] {
            [] => "there is no request in it".to_owned(),
            reasons => format!("none of its requests can be replayed: {}", reasons.join(", ")),
        };
        let help = "open the developer tools, load the page again, and save then";
        return Err(ParseError::new(0, 0, message, help));
    }
    for (request, variable, capture) in servers.into_values().flat_map(|issued| issued.captures) {
        imported.requests[request].captures.push((variable, capture));
    }
    imported.secrets = secrets.known;
    Ok(imported)
}

/// A number, which some programs write as a text or with a point; 0 if it is missing.
fn integer(value: &Value) -> i64 {
    let text = value.as_str().and_then(|text| text.trim().parse().ok());
    text.or_else(|| value.as_f64()).map_or(0, |number| number as i64)
}

/// Where a line and column are, both from 1, in bytes.
fn offset(source: &str, line: usize, column: usize) -> usize {
    let before = source.split_inclusive('\n').take(line.saturating_sub(1));
    let start: usize = before.map(str::len).sum();
    (start + column.saturating_sub(1)).min(source.len())
}

/// The request of an entry, which will have this `index`, or why there is none.
fn taken(entry: Entry<'_>, index: usize, secrets: &mut Secrets) -> Result<Recorded, &'static str> {
    let sent = entry.request;
    let url = parts(&sent.url.as_str().into()).map_err(|_| "not over http")?;
    match entry.response.as_ref().map(|response| response.status()) {
        Some(..=0) => return Err("without a response"),
        Some(101) => return Err("a change to another protocol"),
        Some(400..) => return Err("with an error status"),
        _ if entry.from_cache.is_some() => return Err("served from the browser's cache"),
        _ => {}
    }
    let method = Method::new(&sent.method).ok_or("not over http")?;
    let mut headers = Vec::new();
    for Pair { name, value } in sent.headers {
        let name = name.trim();
        // `:authority` and the like are how HTTP/2 writes the first line.
        if name.starts_with(':') || is_of_the_connection(name) {
            continue;
        }
        let is_cookie = name.eq_ignore_ascii_case("cookie");
        let value = if is_cookie {
            secrets.issued.without_issued(&value)
        } else {
            value
        };
        if !is_cookie || !value.is_empty() {
            put(&mut headers, name, value.trim().into());
        }
    }
    let has_type = headers
        .iter()
        .any(|(name, _)| name.eq_ignore_ascii_case("content-type"));
    if let Some(body) = sent
        .post_data
        .as_ref()
        .filter(|body| !has_type && !body.mime_type.is_empty())
    {
        put(&mut headers, "Content-Type", body.mime_type.as_str().into());
    }
    let body = sent.post_data.map(content).transpose()?.flatten();
    let body = body.map(|body| body.as_str().into());
    // Plain text always makes a valid template.
    let recorded = recorded(method, url, headers, body, secrets).map_err(|_| "not readable")?;
    if let Some(response) = &entry.response {
        response.note(index, &mut secrets.issued);
    }
    let start = entry
        .started
        .as_str()
        .and_then(|text| text.parse().ok())
        .map(jiff::Timestamp::as_millisecond);
    let took = integer(&entry.time).max(0);
    Ok(Recorded {
        span: start.map(|start| (start, start.saturating_add(took))),
        ..recorded
    })
}

/// Whether form fields are still percent-encoded. HAR does not say: Chromium leaves them so, and Firefox decodes them.
fn are_encoded(params: &[Pair]) -> bool {
    let mut texts = params.iter().flat_map(|pair| [&pair.name, &pair.value]);
    let is_valid = |text: &String| {
        let is_escape = |rest: &str| rest.bytes().take(2).filter(u8::is_ascii_hexdigit).count() == 2;
        text.split('%').skip(1).all(is_escape)
            && text
                .bytes()
                .all(|byte| byte.is_ascii_alphanumeric() || b"%+-._~*!'()".contains(&byte))
    };
    texts.clone().any(|text| text.contains('%')) && texts.all(is_valid)
}

/// Whether a multipart body has a file without content: Chromium does not record the content of uploads.
fn lacks_upload(text: &str) -> bool {
    text.split("; filename=\"").skip(1).any(|part| {
        let content = part.split_once("\r\n\r\n").map(|(_, content)| content);
        !part.starts_with('"') && content.is_some_and(|content| content.starts_with("\r\n--"))
    })
}

/// The text of a body. Fields of a form may be there without it.
fn content(body: Body) -> Result<Option<String>, &'static str> {
    if body.encoding.is_some_and(|encoding| !encoding.is_empty()) {
        return Err("a body that is no text");
    }
    match body.text {
        Some(text) if !text.is_empty() => {
            // Browsers write U+FFFD for bytes that were not text.
            let is_damaged = text.contains(char::REPLACEMENT_CHARACTER);
            if is_damaged {
                Err("a body that is no text")
            } else if lacks_upload(&text) {
                Err("a form with files")
            } else {
                Ok(Some(text))
            }
        }
        _ if body.params.is_empty() => Ok(None),
        _ if body.mime_type.to_ascii_lowercase().starts_with("multipart/") => Err("a form with files"),
        _ => {
            let are_encoded = are_encoded(&body.params);
            let field = |Pair { name, value }: &Pair| {
                if are_encoded {
                    format!("{name}={value}")
                } else {
                    format!("{}={}", encode_value(name), encode_value(value))
                }
            };
            let fields: Vec<String> = body.params.iter().map(field).collect();
            Ok(Some(fields.join("&")))
        }
    }
}
