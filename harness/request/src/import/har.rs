//! Imports the requests of a HAR 1.2 file (HTTP Archive), in which browsers and proxies record their traffic.
//!
//! A token or id that the server issued during the recording would be stale in a replay. The import therefore finds the
//! response that each such value came from, and adds a capture to it, which stores the fresh value in a variable.

mod format;

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::value::RawValue;

use super::candidates::{Candidate, in_body, in_header};
use super::issued::Issued;
use super::limits::{Budget, MAX_HEADERS, MAX_REQUEST_BYTES, excerpt};
use super::secrets::Secrets;
use super::url::parts;
use super::{Imported, Recorded, is_binary, is_connection_header, merge_header, recorded};
use crate::error::ParseError;
use crate::location::{encode_value, split_origin};
use crate::request::{Method, is_header_name};
use format::{Body, Entry, File, List, Pair, Response, TOO_LONG};

/// The largest response that is searched for tokens, in bytes of the file.
const MAX_SEARCHED_BYTES: usize = 4 << 20;
/// Parts of the media types of static files, whose values are the same for every user.
const STATIC_MEDIA_TYPES: [&str; 6] = ["script", "css", "image/", "font", "audio/", "video/"];

/// Reads the requests of a HAR file that reached a server and got a response.
///
/// # Errors
/// If the text is not HAR or is beyond a limit, with the position; or if it has no request that can be replayed.
pub fn har(source: &str) -> Result<Imported, ParseError> {
    let file: File<'_> = serde_json::from_str(source).map_err(|error| invalid_har(source, &error))?;
    let mut entries = file.log.entries.0;
    // HAR leaves the order of entries to the reader.
    if entries.iter().all(|entry| entry.start_unix_ms().is_some()) {
        entries.sort_by_cached_key(Entry::start_unix_ms);
    }
    let mut issued_by_origin = BTreeMap::new();
    import_entries(&entries, &mut issued_by_origin, Pass::CollectSentValues)?;
    let mut imported = import_entries(&entries, &mut issued_by_origin, Pass::FindSources)?;
    if imported.requests.is_empty() {
        let reasons: Vec<&str> = imported.left_out.keys().copied().collect();
        let message = match &reasons[..] {
            [] => "there is no request in it".to_owned(),
            reasons => format!("none of its requests can be replayed: {}", reasons.join(", ")),
        };
        let help = "open the developer tools, load the page again, and save then";
        return Err(ParseError::new(0, 0, message, help));
    }
    for (request_index, variable, capture) in
        issued_by_origin.into_values().flat_map(|issued| issued.captures)
    {
        let recorded = &mut imported.requests[request_index];
        recorded.captures.push((variable, capture));
        // A 304 would have nothing to capture.
        recorded.request.headers.retain(|(name, _)| !is_conditional(name));
        recorded.statuses.retain(|status| *status != 304);
    }
    imported.is_sanitized = is_sanitized(&entries, file.log.creator);
    Ok(imported)
}

/// Since version 130, Chromium (`WebInspector`) leaves credentials out by default. A CORS preflight still announces them.
fn is_sanitized(entries: &[Entry<'_>], creator: Option<&RawValue>) -> bool {
    let values_of = |name: &'static str| entries.iter().filter_map(move |entry| entry.request.header(name));
    let is_announced = values_of("access-control-request-headers")
        .any(|names| names.to_ascii_lowercase().contains("authorization"));
    let is_from_chromium = creator.is_some_and(|creator| creator.get().contains("\"WebInspector\""));
    let has_credentials = values_of("authorization")
        .chain(values_of("cookie"))
        .next()
        .is_some();
    (is_announced || is_from_chromium) && !has_credentials
}

/// The entries are read twice.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Pass {
    /// Records which values the requests send.
    CollectSentValues,
    /// Also finds the responses that those values came from.
    FindSources,
}

/// Makes one pass over the entries. `issued_by_origin` carries the findings from one pass to the next.
fn import_entries(
    entries: &[Entry<'_>],
    issued_by_origin: &mut BTreeMap<String, Issued>,
    pass: Pass,
) -> Result<Imported, ParseError> {
    let mut imported = Imported::default();
    let mut secrets = Secrets::default();
    let mut budget = Budget::default();
    // A writer that does not measure sizes may put 0 everywhere.
    let has_transfer_sizes = entries.iter().any(|entry| entry.transfer_size() > Some(0));
    for entry in entries {
        let (origin, _) = split_origin(&entry.request.url);
        let issued = issued_by_origin.entry(origin).or_default();
        issued.begin_request(imported.requests.len());
        // Lends this server's state to `secrets` for one entry.
        secrets.issued = std::mem::take(issued);
        let recorded = import_entry(entry, has_transfer_sizes, &mut secrets);
        *issued = std::mem::take(&mut secrets.issued);
        match recorded {
            Ok(recorded) => {
                // The position of an entry in the file is not known.
                budget.spend(entry.request_bytes(), 0, 0)?;
                imported.requests.push(recorded);
                if pass == Pass::FindSources
                    && let Some(response) = &entry.response
                {
                    response.find_issued_values(issued);
                }
            }
            Err(reason) => *imported.left_out.entry(reason).or_default() += 1,
        }
    }
    imported.secrets = secrets.known;
    Ok(imported)
}

fn invalid_har(source: &str, error: &serde_json::Error) -> ParseError {
    let offset = byte_offset(source, error.line(), error.column());
    let reason = error.to_string();
    let reason = reason.split(" at line ").next().unwrap_or_default();
    // Serde carries the error of a visitor only as text.
    if reason.starts_with(TOO_LONG) {
        return ParseError::new(offset, offset, reason, "record fewer requests");
    }
    // The parser quotes a string that stands in the wrong place, which may be a secret.
    // `invalid type: string "abc", expected a list` becomes `invalid type: string, expected a list`.
    let reason = match (reason.split_once(" \""), reason.rsplit_once("\", ")) {
        (Some((before, _)), Some((_, after))) => format!("{before}, {after}"),
        _ => excerpt(reason, 100),
    };
    let help = if error.is_eof() {
        "the file ends too early: save it from the browser again"
    } else {
        "save it from the browser again: Network, `Save all as HAR`"
    };
    ParseError::new(
        offset,
        offset,
        format!("this is not a valid HAR file: {reason}"),
        help,
    )
}

impl Entry<'_> {
    fn start_unix_ms(&self) -> Option<i64> {
        self.started.0.parse().ok().map(jiff::Timestamp::as_millisecond)
    }

    /// The recorded status, or 0 if the response has none, as for a request that was blocked or aborted.
    fn status(&self) -> Option<i64> {
        self.response
            .as_ref()
            .map(|response| response.status.integer().unwrap_or(0))
    }

    fn transfer_size(&self) -> Option<i64> {
        self.response.as_ref()?.transfer_size.integer()
    }

    fn request_bytes(&self) -> usize {
        let size = |pairs: &[Pair]| {
            pairs
                .iter()
                .map(|pair| pair.name.len() + pair.value.0.len() + ": ".len())
                .sum::<usize>()
        };
        let body = self.request.post_data.as_ref().map_or(0, |body| {
            body.mime_type.0.len() + size(&body.params.0).max(body.text.as_ref().map_or(0, String::len))
        });
        self.request.url.len() + size(&self.request.headers.0) + body
    }

    /// Whether the browser served it without asking the server. A 304 is the server's own response.
    fn is_cached(&self, has_transfer_sizes: bool) -> bool {
        let is_marked_cached =
            !matches!(self.from_cache.0.as_str(), "" | "false") || self.fetch_type.0.ends_with("Cache");
        // A service worker may have asked the server even though the entry shows no transferred bytes.
        let is_via_service_worker = self.fetch_type.0 == "Service Worker"
            || self
                .response
                .as_ref()
                .is_some_and(|response| response.worker_source.0 == "network");
        let transferred_nothing = has_transfer_sizes
            && self.transfer_size() == Some(0)
            && self.request.method == "GET"
            && !is_via_service_worker;
        (is_marked_cached || transferred_nothing) && self.status() != Some(304)
    }

    /// The statuses that are right for a replay. Whether a cached copy is still valid may have changed since the recording.
    fn accepted_statuses(&self) -> Vec<u16> {
        let has_condition = self
            .request
            .headers
            .0
            .iter()
            .any(|header| is_conditional(&header.name));
        match self.status() {
            Some(200 | 304) if has_condition => vec![200, 304],
            Some(304) => vec![200],
            // Only the first replay creates the item; later ones may find or replace it (RFC 9110, section 9.3.4).
            Some(201) if self.request.method == "PUT" => vec![200, 201, 204],
            Some(201) => vec![200, 201],
            Some(status @ 200..) => vec![status as u16],
            _ => Vec::new(),
        }
    }
}

impl Response<'_> {
    fn media_type(&self) -> Option<String> {
        let content: format::MediaType = serde_json::from_str(self.content?.get()).ok()?;
        Some(content.name.0)
    }

    /// Records in `issued` the cookies that this response sets, and the values in it that later requests send.
    fn find_issued_values(&self, issued: &mut Issued) {
        let pairs = |raw: Option<&RawValue>| {
            let list = raw.and_then(|raw| serde_json::from_str::<List<Pair, MAX_HEADERS>>(raw.get()).ok());
            list.unwrap_or_default().0
        };
        for Pair { name, value } in pairs(self.cookies) {
            issued.record_cookies(&format!("{name}={}", value.0));
        }
        for Pair { name, value } in pairs(self.headers) {
            if name.eq_ignore_ascii_case("set-cookie") {
                issued.record_cookies(&value.0);
            } else {
                in_header(&name, value.0.trim(), &mut |found: Candidate<'_>| {
                    issued.record_source(&found);
                });
            }
        }
        if let Some(text) = self.searchable_body() {
            in_body(&text, &mut |found: Candidate<'_>| issued.record_source(&found));
        }
    }

    /// Its body, unless that is missing, large, binary or a static file.
    fn searchable_body(&self) -> Option<String> {
        let raw = self
            .content
            .map(RawValue::get)
            .filter(|raw| raw.len() <= MAX_SEARCHED_BYTES)?;
        let body: Body = serde_json::from_str(raw).ok()?;
        if STATIC_MEDIA_TYPES
            .iter()
            .any(|kind| body.mime_type.0.contains(kind))
        {
            return None;
        }
        let text = body.text?;
        match body.encoding.0.as_str() {
            "base64" => String::from_utf8(STANDARD.decode(text).ok()?).ok(),
            _ => Some(text),
        }
    }
}

/// Whether a header lets the server respond with 304.
fn is_conditional(name: &str) -> bool {
    ["if-none-match", "if-modified-since"]
        .iter()
        .any(|known| known.eq_ignore_ascii_case(name))
}

/// Where a line and column are, both from 1, in bytes.
fn byte_offset(source: &str, line: usize, column: usize) -> usize {
    let before = source.split_inclusive('\n').take(line.saturating_sub(1));
    let start: usize = before.map(str::len).sum();
    source.floor_char_boundary(start + column.saturating_sub(1))
}

/// The request of an entry, or why it is left out.
fn import_entry(
    entry: &Entry<'_>,
    has_transfer_sizes: bool,
    secrets: &mut Secrets,
) -> Result<Recorded, &'static str> {
    let request = &entry.request;
    let url = parts(&request.url.as_str().into(), "http").map_err(|_| "not over http")?;
    match entry.status() {
        Some(..=0) => return Err("without a response"),
        Some(101) => return Err("a change to another protocol"),
        Some(400..) => return Err("with an error status"),
        _ if entry.is_cached(has_transfer_sizes) => return Err("served from the browser's cache"),
        _ if entry.request_bytes() > MAX_REQUEST_BYTES => return Err("larger than 1 MiB"),
        _ => {}
    }

    let method = Method::new(&request.method).ok_or("not over http")?;
    let mut headers = Vec::new();
    for Pair { name, value } in &request.headers.0 {
        let name = name.trim();
        // `:authority` and the like are how HTTP/2 writes the first line.
        if !is_header_name(name) || is_connection_header(name) {
            continue;
        }
        if name.eq_ignore_ascii_case("cookie") {
            let older_cookies = secrets.issued.without_issued_cookies(&value.0);
            if !older_cookies.is_empty() {
                merge_header(&mut headers, name, older_cookies.trim().into());
            }
        } else {
            merge_header(&mut headers, name, value.0.trim().into());
        }
    }

    let has_type = headers
        .iter()
        .any(|(name, _)| name.eq_ignore_ascii_case("content-type"));
    let body = request.post_data.as_ref();
    if let Some(body) = body
        && !has_type
        && !body.mime_type.0.is_empty()
    {
        merge_header(&mut headers, "Content-Type", body.mime_type.0.as_str().into());
    }
    let body = match body {
        Some(body) => request_body_text(body)?,
        None => None,
    };
    check_body_is_exact(request, body.as_deref())?;
    let body = body.map(|body| body.as_str().into());

    // Plain text always makes a valid template.
    let recorded = recorded(method, url, headers, body, secrets).map_err(|_| "not readable")?;
    let duration_ms = entry.time.integer().unwrap_or(0).max(0);
    Ok(Recorded {
        statuses: entry.accepted_statuses(),
        is_static: match entry.response.as_ref().and_then(Response::media_type) {
            Some(kind) if STATIC_MEDIA_TYPES.iter().any(|part| kind.contains(part)) => {
                request.method == "GET"
            }
            // A page about a file, such as `/src/main.js` of a code host.
            Some(kind) if kind.contains("html") => false,
            _ => recorded.is_static,
        },
        span: entry
            .start_unix_ms()
            .map(|start| (start, start.saturating_add(duration_ms))),
        ..recorded
    })
}

/// Gives the reason if the headers of `request` show that it had other bytes than `text` has in UTF-8.
fn check_body_is_exact(request: &format::Request, text: Option<&str>) -> Result<(), &'static str> {
    let length = request
        .header("content-length")
        .and_then(|length| length.parse::<usize>().ok());
    let Some(text) = text else {
        return if length > Some(0) {
            Err("a body that was not recorded")
        } else {
            Ok(())
        };
    };
    if request
        .header("content-encoding")
        .is_some_and(|coding| !coding.eq_ignore_ascii_case("identity"))
    {
        return Err("a compressed body");
    }
    let media_type = request.post_data.as_ref().map(|body| body.mime_type.0.as_str());
    let content_type = request.header("content-type").or(media_type).unwrap_or_default();
    let had_a_byte_a_character = !text.is_ascii() && length == Some(text.chars().count());
    // The server must read the replay as the text that was recorded.
    let is_read_back = crate::charset::decode(text.as_bytes(), content_type)
        .is_ok_and(|read| read.text == text.trim_start_matches('\u{feff}'));
    if had_a_byte_a_character || !is_read_back {
        return Err("a body that is not UTF-8");
    }
    Ok(())
}

/// Whether form fields are still percent-encoded. HAR does not say: Chromium leaves them so, and Firefox decodes them.
fn are_encoded(params: &[Pair]) -> bool {
    let mut texts = params.iter().flat_map(|pair| [&pair.name, &pair.value.0]);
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
        // A file input that was left empty is sent with `filename=""`.
        let has_file_name = !part.starts_with('"');
        let is_boundary_next = content.is_some_and(|content| content.starts_with("\r\n--"));
        has_file_name && is_boundary_next
    })
}

/// The text of a request body, or why it cannot be replayed. A form recorded only as fields is put together again.
fn request_body_text(body: &Body) -> Result<Option<String>, &'static str> {
    if !body.encoding.0.is_empty() {
        return Err("a body that is no text");
    }
    if let Some(text) = &body.text
        && !text.is_empty()
    {
        return if is_binary(text) {
            Err("a body that is no text")
        } else if lacks_upload(text) {
            Err("a form with files")
        } else {
            Ok(Some(text.clone()))
        };
    }
    if body.params.0.is_empty() {
        return Ok(None);
    }
    if body.mime_type.0.to_ascii_lowercase().starts_with("multipart/") {
        return Err("a form with files");
    }
    let are_encoded = are_encoded(&body.params.0);
    let field = |Pair { name, value }: &Pair| {
        if are_encoded {
            format!("{name}={}", value.0)
        } else {
            format!("{}={}", encode_value(name), encode_value(&value.0))
        }
    };
    let fields: Vec<String> = body.params.0.iter().map(field).collect();
    Ok(Some(fields.join("&")))
}
