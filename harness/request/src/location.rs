//! URLs: splitting one into origin and request target, and following a URL that a service returned.

use std::borrow::Cow;
use std::collections::BTreeSet;

use percent_encoding::{AsciiSet, CONTROLS, NON_ALPHANUMERIC, utf8_percent_encode};
use url::{Host, Position, Url};

use crate::piece::pieces;

/// Everything but the unreserved characters of RFC 3986, section 2.3.
const RESERVED: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'-')
    .remove(b'.')
    .remove(b'_')
    .remove(b'~');
/// What cannot be part of a request target, besides all non-ASCII characters.
const ILLEGAL: &AsciiSet = &CONTROLS.add(b' ').add(b'#');

/// Percent-encodes a value for a path segment, query or form.
pub(crate) fn encode_value(text: &str) -> Cow<'_, str> {
    utf8_percent_encode(text, RESERVED).into()
}

/// Percent-encodes only what would break the request line.
pub(crate) fn encode_illegal(text: &str) -> Cow<'_, str> {
    utf8_percent_encode(text, ILLEGAL).into()
}

/// Splits a URL into its origin (empty if it begins with `/`) and the rest, which begins with `/` and is otherwise unchanged.
pub(crate) fn split_origin(url: &str) -> (String, String) {
    let scheme_end = url.find("://").filter(|at| !url[..*at].contains(['/', '?', '#']));
    let host_start = scheme_end.map_or(0, |at| at + "://".len());
    let origin_end = url[host_start..]
        .find(['/', '?', '#'])
        .map_or(url.len(), |at| host_start + at);
    let authority = &url[host_start..origin_end];
    let (host, port) = authority.split_at(authority.find(':').unwrap_or(authority.len()));
    let origin = match (!host.is_ascii()).then(|| Host::parse(host)) {
        Some(Ok(punycode)) => format!("{}{punycode}{port}", &url[..host_start]),
        _ => url[..origin_end].to_owned(),
    };
    let slash = if url[origin_end..].starts_with('/') {
        ""
    } else {
        "/"
    };
    (origin, format!("{slash}{}", &url[origin_end..]))
}

/// Splits a URL as a user types it into its origin and the request target that a client sends for it: without fragment and dot
/// segments, and percent-encoded. Template values such as `{{ id }}` stay as they are.
pub fn split_url(url: &str) -> (String, String) {
    let (origin, target) = split_origin(url);
    (origin, normalize(&target))
}

/// A marker of the form `_slotN_` that does not occur in `target`.
fn unused_marker(target: &str) -> String {
    let used_numbers: BTreeSet<&str> = target
        .split("slot")
        .skip(1)
        .filter_map(|rest| rest.split('_').next())
        .collect();
    let unused_number = (0..=used_numbers.len())
        .map(|number| number.to_string())
        .find(|number| !used_numbers.contains(number.as_str()));
    format!("_slot{}_", unused_number.unwrap_or_default())
}

/// See [`split_url`]; `target` begins with `/`.
pub(crate) fn normalize(target: &str) -> String {
    let marker = unused_marker(target);
    // The URL parser would encode placeholders, so each is replaced by the marker and its index, and put back afterwards.
    // For example, `/a/{{ id }}` is parsed as `/a/_slot0_0_`.
    let mut masked = String::new();
    let mut placeholders = Vec::new();
    for piece in pieces(target) {
        if piece.is_text() {
            masked.push_str(piece.written);
        } else {
            masked.push_str(&format!("{marker}{}_", placeholders.len()));
            placeholders.push(piece.written);
        }
    }
    // Browsers turn a backslash into a slash and drop tabs and line breaks; so does the parser, unless they are encoded first.
    let masked = utf8_percent_encode(&masked, const { &CONTROLS.add(b'\\') }).to_string();
    let Ok(parsed) = Url::parse(&format!("http://host{masked}")) else {
        return target.to_owned();
    };
    let target = request_target(&parsed, &masked);
    let mut parts = target.split(&marker);
    let mut normalized = parts.next().unwrap_or_default().to_owned();
    for (index, rest) in parts.filter_map(|part| part.split_once('_')) {
        let placeholder = index
            .parse()
            .ok()
            .and_then(|index: usize| placeholders.get(index));
        normalized.extend([placeholder.copied().unwrap_or_default(), rest]);
    }
    normalized
}

/// Resolves a URL reference (RFC 3986, section 5) to a request target on the server that `authorities` name. `bases` are the
/// targets of the requests that may have returned it.
pub(crate) fn resolve(
    reference: &str,
    authorities: &[String],
    bases: impl Iterator<Item = String>,
) -> Result<String, String> {
    let authority = authorities.first().map_or("", String::as_str);
    let join = |base: &str| {
        let url = Url::parse(&format!("http://{authority}{base}")).and_then(|base| base.join(reference));
        url.map_err(|error| format!("is not a URL ({error})"))
    };
    let url = if reference.starts_with('/') || Url::parse(reference).is_ok() {
        join("/")?
    } else {
        // It is not known which request returned the reference, so all bases must give the same URL.
        let urls = bases.map(|base| join(&base)).collect::<Result<Vec<_>, _>>()?;
        let agreed = urls.first().filter(|first| urls.iter().all(|url| url == *first));
        let url = agreed.ok_or("is relative, and the load's requests have different paths")?;
        url.clone()
    };
    if !matches!(url.scheme(), "http" | "https") || !is_among(&url, authorities) {
        return Err(format!("is not on {authority}"));
    }
    Ok(request_target(&url, reference))
}

/// The path and query of `url`, which was parsed from `written`. The parser encodes an apostrophe in a query. It is legal there,
/// and `%27` is not equivalent to it (RFC 3986, section 2.2), for example under a signature; so it stays as written.
fn request_target(url: &Url, written: &str) -> String {
    const ILLEGAL_IN_QUERY: &AsciiSet = &ILLEGAL.add(b'"').add(b'<').add(b'>');
    let before_fragment = written.trim_ascii().split('#').next().unwrap_or_default();
    match before_fragment.split_once('?') {
        Some((_, query)) if query.contains('\'') => {
            format!("{}?{}", url.path(), utf8_percent_encode(query, ILLEGAL_IN_QUERY))
        }
        _ => url[Position::BeforePath..Position::AfterQuery].to_owned(),
    }
}

/// Whether `url` is on one of these servers.
/// A server behind a TLS proxy often reports the wrong scheme, so only host and port count.
fn is_among(url: &Url, authorities: &[String]) -> bool {
    authorities.iter().any(|authority| {
        let own = Url::parse(&format!("{}://{authority}", url.scheme()));
        own.is_ok_and(|own| own.origin() == url.origin())
    })
}

/// If `reference` is a URL on a server that is not among `authorities`: whether it is `https`, and its host and port. A
/// reference such as `//host/path` is `https` if `is_secure` is set.
pub(crate) fn foreign_origin(
    reference: &str,
    authorities: &[String],
    is_secure: bool,
) -> Option<(bool, String)> {
    let url = match reference.trim_start() {
        rest if rest.starts_with("//") && is_secure => Url::parse(&format!("https:{rest}")),
        rest if rest.starts_with("//") => Url::parse(&format!("http:{rest}")),
        whole => Url::parse(whole),
    };
    let url = url.ok()?;
    let authority = &url[Position::BeforeHost..Position::AfterPort];
    (matches!(url.scheme(), "http" | "https") && !is_among(&url, authorities))
        .then(|| (url.scheme() == "https", authority.to_owned()))
}

/// The URL that `reference` means in a response from `base`.
pub fn absolute_url(base: &str, reference: &str) -> Option<String> {
    Some(Url::parse(base).ok()?.join(reference).ok()?.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The target is what a client sends, and template values survive.
    #[test]
    fn a_url_is_split_into_origin_and_target() {
        for (url, origin, target) in [
            ("http://h:1?q=1", "http://h:1", "/?q=1"),
            ("h?q='a b'%27#'", "h", "/?q='a%20b'%27"),
            ("h:1#top", "h:1", "/"),
            ("h?next=http://a/b", "h", "/?next=http://a/b"),
            ("http://[::1]:1/a/../caf\u{e9}#x", "http://[::1]:1", "/caf%C3%A9"),
            (
                "http://b\u{fc}cher.example:1//a\\b",
                "http://xn--bcher-kva.example:1",
                "//a%5Cb",
            ),
            (
                "h/slot0_/{{ row.a | raw }}?n={{n}}#{{ id }}",
                "h",
                "/slot0_/{{ row.a | raw }}?n={{n}}",
            ),
        ] {
            assert_eq!(split_url(url), (origin.to_owned(), target.to_owned()), "{url}");
        }
    }
}
