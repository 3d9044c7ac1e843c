//! Splits a URL into origin, path and login.

use super::text::Text;
use crate::decode::url_decode;
use crate::location::encode_illegal;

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

/// Takes a URL apart. `default_scheme` applies if it has no scheme.
pub(super) fn parts(url: &Text, default_scheme: &str) -> Result<Parts, UrlProblem> {
    let start = url.start();
    let (scheme, host_start) = match start.find("://").filter(|at| !start[..*at].contains(['/', '?'])) {
        Some(scheme_end) => (start[..scheme_end].to_ascii_lowercase(), scheme_end + 3),
        None if start.starts_with("data:") || start.starts_with("blob:") || start.starts_with("about:") => {
            return Err(UrlProblem::Scheme);
        }
        None => (default_scheme.to_ascii_lowercase(), 0),
    };
    if !matches!(scheme.as_str(), "http" | "https") {
        return Err(UrlProblem::Scheme);
    }
    let authority_end = start[host_start..]
        .find(['/', '?', '#'])
        .map(|length| host_start + length)
        .or_else(|| url.plain().map(str::len))
        .ok_or(UrlProblem::Host)?;
    let (login, authority) = match start[host_start..authority_end].rsplit_once('@') {
        Some((login, authority)) => (Some(url_decode(login)), authority),
        None => (None, &start[host_start..authority_end]),
    };
    if authority.is_empty() {
        return Err(UrlProblem::Host);
    }
    let rest = url.without_start(authority_end);
    let rest = rest.split_once('#').map_or(rest, |(before, _)| before);
    let mut path = Text::default();
    if !rest.start().starts_with('/') {
        path.push('/');
    }
    path.append(rest.map(|text| encode_illegal(text).into_owned()));
    Ok(Parts {
        origin: format!("{scheme}://{}", authority.to_ascii_lowercase()),
        path,
        login,
    })
}
