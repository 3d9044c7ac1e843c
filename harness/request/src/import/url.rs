//! Splits a URL into origin, path and login.

use super::text::Text;

/// The parts of a URL.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Parts {
    /// `https://shop.example:8443`.
    pub(super) origin: String,
    /// Path and query, from `/` on.
    pub(super) path: Text,
    /// `name:password`, decoded.
    pub(super) login: Option<String>,
}

/// Why a URL cannot be used.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum UrlProblem {
    /// Its scheme is neither http nor https.
    Scheme,
    /// Its host is no plain text.
    Host,
}

/// Takes a URL apart; without a scheme it is http, as for curl.
pub(super) fn parts(url: &Text) -> Result<Parts, UrlProblem> {
    let start = url.start();
    let (scheme, host) = match start.find("://") {
        Some(end) => (start[..end].to_ascii_lowercase(), end + 3),
        None if start.starts_with("data:") || start.starts_with("blob:") || start.starts_with("about:") => {
            return Err(UrlProblem::Scheme);
        }
        None => ("http".to_owned(), 0),
    };
    if !matches!(scheme.as_str(), "http" | "https") {
        return Err(UrlProblem::Scheme);
    }
    let end = start[host..]
        .find(['/', '?', '#'])
        .map(|length| host + length)
        .or_else(|| url.plain().map(str::len))
        .ok_or(UrlProblem::Host)?;
    let (login, authority) = match start[host..end].rsplit_once('@') {
        Some((login, authority)) => (Some(decoded(login)), authority),
        None => (None, &start[host..end]),
    };
    if authority.is_empty() {
        return Err(UrlProblem::Host);
    }
    let rest = url.without_start(end);
    let rest = rest.split_once('#').map_or(rest, |(before, _)| before);
    let mut path = Text::default();
    if !rest.start().starts_with('/') {
        path.push('/');
    }
    path.append(rest.map(encoded));
    Ok(Parts {
        origin: format!("{scheme}://{}", authority.to_ascii_lowercase()),
        path,
        login,
    })
}

/// What may not stand in a request line, percent-encoded (RFC 3986, section 2.1); the rest is as it was written.
fn encoded(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for byte in text.bytes() {
        if byte.is_ascii_graphic() {
            out.push(byte.into());
        } else {
            out.push_str(&format!("%{byte:02X}"));
        }
    }
    out
}

/// Text as a value of a query or form, percent-encoded.
pub(super) fn encoded_value(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for byte in text.bytes() {
        if byte.is_ascii_alphanumeric() || b"-._~".contains(&byte) {
            out.push(byte.into());
        } else {
            out.push_str(&format!("%{byte:02X}"));
        }
    }
    out
}

/// Decodes percent-encoding; invalid escapes stay as they are.
pub(super) fn decoded(text: &str) -> String {
    let mut out = Vec::with_capacity(text.len());
    let mut rest = text.as_bytes();
    while let Some((first, after)) = rest.split_first() {
        let code = after.get(..2).and_then(|code| std::str::from_utf8(code).ok());
        match code.and_then(|code| u8::from_str_radix(code, 16).ok()) {
            Some(byte) if *first == b'%' => {
                out.push(byte);
                rest = &after[2..];
            }
            _ => {
                out.push(*first);
                rest = after;
            }
        }
    }
    String::from_utf8_lossy(&out).into_owned()
}
