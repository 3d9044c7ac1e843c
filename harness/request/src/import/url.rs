//! Splits a URL into origin, path and login.

use super::text::Text;
use crate::decode::url_decode;
use crate::location::encode_illegal;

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
    /// Its host is missing or contains a variable.
    Host,
}

/// Takes a URL apart. `default_scheme` applies if it has no scheme.
pub(super) fn parts(url: &Text, default_scheme: &str) -> Result<Parts, UrlProblem> {
    let prefix = url.literal_prefix();
    // A `://` in the path or query belongs to another URL, as in `host/login?next=http://other`.
    let (scheme, host_start) = match prefix
        .find("://")
        .filter(|at| !prefix[..*at].contains(['/', '?']))
    {
        Some(scheme_end) => (
            prefix[..scheme_end].to_ascii_lowercase(),
            scheme_end + "://".len(),
        ),
        None if prefix.starts_with("data:")
            || prefix.starts_with("blob:")
            || prefix.starts_with("about:") =>
        {
            return Err(UrlProblem::Scheme);
        }
        None => (default_scheme.to_ascii_lowercase(), 0),
    };
    if !matches!(scheme.as_str(), "http" | "https") {
        return Err(UrlProblem::Scheme);
    }
    let authority_end = match prefix[host_start..].find(['/', '?', '#']) {
        Some(length) => host_start + length,
        None if url.as_literal().is_some() => prefix.len(),
        // A variable follows, and may be part of the host.
        None => return Err(UrlProblem::Host),
    };
    let (login, authority) = match prefix[host_start..authority_end].rsplit_once('@') {
        Some((login, authority)) => (Some(url_decode(login)), authority),
        None => (None, &prefix[host_start..authority_end]),
    };
    if authority.is_empty() {
        return Err(UrlProblem::Host);
    }
    let rest = url.without_prefix(authority_end);
    let rest = rest.split_once('#').map_or(rest, |(before, _)| before);
    let mut path = Text::default();
    if !rest.literal_prefix().starts_with('/') {
        path.push('/');
    }
    path.append(rest.map(|text| encode_illegal(text).into_owned()));
    Ok(Parts {
        origin: format!("{scheme}://{}", authority.to_ascii_lowercase()),
        path,
        login,
    })
}
