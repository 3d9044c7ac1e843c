//! Imports requests from the HAR files of browsers and from curl command lines.
//!
//! A value that looks like a secret is replaced with `{{ env.NAME }}`, so that the result can be stored and shown.

mod ansi;
mod call;
mod candidates;
mod cmd;
mod curl;
mod flags;
mod foreign;
mod har;
mod issued;
mod limits;
mod secrets;
mod shell;
mod text;
mod url;

use std::collections::BTreeMap;
use std::time::Duration;

use crate::error::ParseError;
use crate::request::{Method, Request};
use crate::template::Template;
use secrets::Secrets;

pub use curl::curl;
pub use foreign::unsupported_format;
pub use har::har;
pub use secrets::Secret;
pub use text::Text;

/// The result of importing a file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Imported {
    /// In the order of the file.
    pub requests: Vec<Recorded>,
    /// Values that have to be set before the requests can be sent.
    pub secrets: Vec<Secret>,
    /// Skipped entries, counted by reason.
    pub left_out: BTreeMap<&'static str, u32>,
    /// Whether the browser seems to have saved the recording without `Authorization` and cookies.
    pub is_sanitized: bool,
    /// curl's connection options.
    pub connection: ConnectionOptions,
}

/// A request, and where it went.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Recorded {
    /// Scheme, host and port: `https://shop.example:8443`.
    pub origin: String,
    /// The request itself.
    pub request: Request,
    /// The variables that later requests need from its response, each with its expression.
    pub captures: Vec<(String, String)>,
    /// The statuses that a replay must get one of; none if no response was recorded.
    pub statuses: Vec<u16>,
    /// The fields and headers that look like a CSRF token and keep their recorded value, because no response has it.
    pub stale_tokens: Vec<String>,
    /// When it began and ended, in milliseconds of Unix time, if that was recorded.
    pub span: Option<(i64, i64)>,
    /// Whether it fetches a script, a style sheet, an image, a font or other media.
    pub is_static: bool,
}

/// curl's connection options; unset where no flag was given.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ConnectionOptions {
    /// Accept any certificate.
    pub insecure: bool,
    /// Speak HTTP/2.
    pub http2: bool,
    pub follows_redirects: bool,
    /// File of CA certificates.
    pub ca_file: Option<String>,
    /// File of the client's certificate.
    pub certificate: Option<String>,
    /// File of the client's private key.
    pub key: Option<String>,
    /// The request timeout, from `--max-time`.
    pub timeout: Option<Duration>,
    /// `HOST:PORT:HOST:PORT`: connect to the second address instead of the first.
    pub connect_to: Option<String>,
}

/// Adds a header, or appends its value to an earlier header of the same name (RFC 9110, section 5.3).
fn merge_header(headers: &mut Vec<(String, Text)>, name: &str, value: Text) {
    let existing = headers
        .iter_mut()
        .find(|(known, _)| known.eq_ignore_ascii_case(name));
    match existing {
        Some(_) if value.is_empty() => {}
        Some((_, existing_value)) if existing_value.is_empty() => *existing_value = value,
        Some((_, existing_value)) => {
            let is_cookie = name.eq_ignore_ascii_case("cookie");
            existing_value.push_str(if is_cookie { "; " } else { ", " });
            existing_value.append(value);
        }
        None => headers.push((name.to_owned(), value)),
    }
}

/// Builds an imported request, with its secrets and the values that the server issued replaced by placeholders.
fn recorded(
    method: Method,
    url: url::Parts,
    headers: Vec<(String, Text)>,
    body: Option<Text>,
    secrets: &mut Secrets,
) -> Result<Recorded, ParseError> {
    let template = |text: &Text| Template::parse(&text.to_template());
    let content_type = headers
        .iter()
        .find(|(name, _)| name.eq_ignore_ascii_case("content-type"))
        .map_or(String::new(), |(_, value)| {
            value.literal_prefix().to_ascii_lowercase()
        });
    secrets.server.clone_from(&url.origin);
    let mut request = Request::new(method, template(&secrets.replace_in_path(&url.path))?);
    for (name, value) in headers {
        let value = match value.as_literal() {
            Some(codings) if name.eq_ignore_ascii_case("accept-encoding") => {
                decodable_codings(codings).as_str().into()
            }
            _ => value,
        };
        let value = template(&secrets.replace_in_header(&name, value))?;
        request.headers.push((name, value));
    }
    if let Some(body) = body {
        request.body = Some(template(&secrets.replace_in_body(body, &content_type))?);
    }
    Ok(Recorded {
        captures: Vec::new(),
        statuses: Vec::new(),
        stale_tokens: std::mem::take(&mut secrets.stale_tokens),
        span: None,
        is_static: request.method.name() == "GET" && has_static_extension(request.path.text()),
        origin: url.origin,
        request,
    })
}

fn has_static_extension(target: &str) -> bool {
    const EXTENSIONS: &str = "js mjs css map png jpg jpeg gif svg ico webp avif woff woff2 ttf otf eot mp3 mp4 webm wasm webmanifest";
    let path = target.split('?').next().unwrap_or_default();
    path.rsplit_once('.').is_some_and(|(_, extension)| {
        EXTENSIONS
            .split(' ')
            .any(|known| known.eq_ignore_ascii_case(extension))
    })
}

/// Reduces `Accept-Encoding` to the codings that Tally can decode.
fn decodable_codings(codings: &str) -> String {
    let is_decodable = |coding: &&str| {
        let name = coding
            .split(';')
            .next()
            .unwrap_or_default()
            .trim()
            .to_ascii_lowercase();
        matches!(name.as_str(), "gzip" | "deflate" | "br" | "zstd" | "identity")
    };
    let codings: Vec<&str> = codings.split(',').map(str::trim).filter(is_decodable).collect();
    codings.join(", ")
}

/// Whether a header belongs to the recorded connection or is generated for each request.
fn is_connection_header(name: &str) -> bool {
    const CONNECTION_HEADERS: [&str; 10] = [
        "host",
        "connection",
        "keep-alive",
        "proxy-connection",
        "content-length",
        "transfer-encoding",
        "te",
        "trailer",
        "upgrade",
        "expect",
    ];
    CONNECTION_HEADERS
        .iter()
        .any(|known| known.eq_ignore_ascii_case(name))
}

/// Whether a text is a HAR file: JSON with a log of entries near its beginning.
pub fn is_har(text: &str) -> bool {
    let text = text.trim_start();
    text.starts_with('{') && text[..text.floor_char_boundary(4096)].contains("\"log\"")
}

/// Whether some line of the text begins with `curl`, possibly after a shell prompt.
pub fn is_curl(text: &str) -> bool {
    let mut lines = text
        .lines()
        .map(|line| line.trim_start().trim_start_matches(['$', '>', '%', ' ']));
    lines.any(|line| {
        line.split(char::is_whitespace)
            .next()
            .is_some_and(is_curl_program)
    })
}

/// Whether a word is the program's name, with or without its folder.
fn is_curl_program(word: &str) -> bool {
    let name = word.rsplit(['/', '\\']).next().unwrap_or(word);
    matches!(name, "curl" | "curl.exe")
}

/// Whether a recorded text stands for bytes. Browsers write U+FFFD for those that are not UTF-8, or each byte as a character
/// of Latin-1, which then includes control characters that no text has.
fn is_binary(text: &str) -> bool {
    let is_latin1 = !text.is_ascii() && text.chars().all(|c| c <= '\u{ff}');
    text.contains(char::REPLACEMENT_CHARACTER)
        || (is_latin1 && text.contains(|c: char| c.is_control() && !"\t\r\n".contains(c)))
}
