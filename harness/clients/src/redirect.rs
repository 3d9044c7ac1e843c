//! Derives the request that follows a redirect from the one before. Only the final response counts.
//!
//! A redirect leads to another origin only if the user allowed that, and credentials do not follow it there.

use std::fmt::Debug;

use percent_encoding::{AsciiSet, CONTROLS, percent_encode};

use crate::origins::{Origin, Origins};
use crate::response::Response;

/// The headers that follow a redirect to another origin, beside those of the body. Any other may hold a credential.
const PORTABLE_HEADERS: [&str; 5] = [
    "accept",
    "accept-encoding",
    "accept-language",
    "range",
    "user-agent",
];

/// A redirect that is being followed. An origin is its index in [`Origins`], or none for the target.
#[derive(Debug)]
pub struct Hop<'a> {
    /// The request that was redirected.
    pub request: &'a [u8],
    /// The redirect.
    pub response: &'a Response,
    /// The origin that sent it.
    pub from: Option<usize>,
    /// Whether it came over TLS.
    pub is_secure: bool,
    /// The origin that it leads to.
    pub to: Option<usize>,
    /// The request that follows it. If `to` is another origin than `from`, it has no cookies yet.
    pub next: &'a mut Vec<u8>,
    /// The origins that `from` and `to` refer to.
    pub origins: &'a Origins,
}

/// The cookies that the redirects of one request have set.
pub trait RedirectCookies: Debug + Send {
    /// Stores those of the redirect, and updates those of the next request.
    fn follow(&mut self, hop: Hop<'_>);
}

/// What cannot be part of a request target, besides all bytes above 127.
const ILLEGAL_IN_TARGET: &AsciiSet = &CONTROLS.add(b' ');

/// A `Location` with its spaces and non-ASCII bytes percent-encoded, as browsers and curl send them. `head` is the response's as
/// received: if that is not UTF-8, each of its bytes has become one character of `location`.
pub(crate) fn escaped(location: &str, head: &[u8]) -> String {
    let bytes: Vec<u8> = match str::from_utf8(head) {
        Ok(_) => location.into(),
        Err(_) => location.chars().map(|c| c as u8).collect(),
    };
    percent_encode(&bytes, ILLEGAL_IN_TARGET).to_string()
}

/// A request in HTTP/1.1 format, and the origin that it goes to.
#[derive(Clone, Copy)]
pub(crate) struct Addressed<'a> {
    pub(crate) bytes: &'a [u8],
    /// An index in [`Origins`], or none for the target.
    pub(crate) origin: Option<usize>,
}

/// The request that follows a redirect.
pub(crate) struct Followed {
    pub(crate) request: Vec<u8>,
    /// An index in [`Origins`], or none for the target.
    pub(crate) origin: Option<usize>,
    /// See [`Response::trail`].
    pub(crate) destination: String,
}

struct RequestParts<'a> {
    method: &'a str,
    path: &'a str,
    fields: Vec<(&'a str, &'a str)>,
    body: &'a [u8],
}

impl<'a> RequestParts<'a> {
    fn parse(request: &'a [u8]) -> Option<Self> {
        let end = request.windows(4).position(|four| four == b"\r\n\r\n")?;
        let mut lines = str::from_utf8(&request[..end]).ok()?.split("\r\n");
        let mut words = lines.next()?.split(' ');
        let fields = lines.filter_map(|line| line.split_once(':'));
        Some(Self {
            method: words.next()?,
            path: words.next()?,
            fields: fields.map(|(name, value)| (name, value.trim())).collect(),
            body: &request[end + 4..],
        })
    }
}

fn describes_body(name: &str) -> bool {
    const PREFIX: &str = "content-";
    name.get(..PREFIX.len())
        .is_some_and(|start| start.eq_ignore_ascii_case(PREFIX))
}

/// The request that follows `last` after a redirect with `status` to `location`; none if that is invalid or not allowed. `first`
/// is the request that the redirects began with, and `is_secure` says whether `last` went over TLS.
pub(crate) fn follow(
    [first, last]: [Addressed<'_>; 2],
    is_secure: bool,
    status: u16,
    location: &str,
    origins: &Origins,
) -> Option<Followed> {
    let RequestParts {
        method,
        path,
        mut fields,
        body,
    } = RequestParts::parse(last.bytes)?;
    let (_, host) = *fields
        .iter()
        .find(|(name, _)| name.eq_ignore_ascii_case("host"))?;
    let (new_origin, path) = resolve(location.trim(), path, host, is_secure)?;
    let origin = match &new_origin {
        None => last.origin,
        Some(other) if origins.target.names.contains(other) => None,
        Some(other) => Some(origins.index(other)?),
    };

    let authority = new_origin
        .as_ref()
        .map_or_else(|| host.to_owned(), Origin::authority);
    if origin != last.origin {
        // Back at the first origin, the request gets its original headers again. At the target, it gets the target's
        // headers.
        let mut destination_headers = if origin == first.origin {
            RequestParts::parse(first.bytes)?.fields
        } else if origin.is_none() {
            let headers = origins.target.headers.iter();
            headers.map(|(name, value)| (&**name, &**value)).collect()
        } else {
            Vec::new()
        };
        destination_headers.retain(|(name, _)| !describes_body(name) && !name.eq_ignore_ascii_case("cookie"));
        fields.retain(|(name, _)| {
            describes_body(name)
                || PORTABLE_HEADERS
                    .iter()
                    .any(|known| known.eq_ignore_ascii_case(name))
        });
        fields.insert(0, ("Host", &authority));
        // The destination's headers replace those with the same name.
        fields.retain(|(name, _)| {
            destination_headers
                .iter()
                .all(|(other, _)| !other.eq_ignore_ascii_case(name))
        });
        fields.extend(destination_headers);
    }

    // As browsers and curl do (RFC 9110, sections 15.4.2 to 15.4.4).
    let becomes_get = match status {
        303 => method != "HEAD",
        301 | 302 => method == "POST",
        _ => false,
    };
    let method = if becomes_get { "GET" } else { method };
    let mut head = format!("{method} {path} HTTP/1.1\r\n");
    for (name, value) in fields {
        if !(becomes_get && describes_body(name)) {
            head.extend([name, ": ", value, "\r\n"]);
        }
    }
    head.push_str("\r\n");
    let mut request = head.into_bytes();
    if !becomes_get {
        request.extend_from_slice(body);
    }

    let begins_and_ends_at_target = first.origin.is_none() && origin.is_none();
    let leads_to_tls = new_origin.map_or(is_secure, |other| other.is_secure);
    let destination = if begins_and_ends_at_target {
        path
    } else if leads_to_tls {
        format!("https://{authority}{path}")
    } else {
        format!("http://{authority}{path}")
    };
    Some(Followed {
        request,
        origin,
        destination,
    })
}

/// Resolves `location` against a request for `path` on `host` (RFC 3986, section 5.2). Returns the new origin, if it
/// differs from the request's, and the new path and query.
fn resolve(location: &str, path: &str, host: &str, is_secure: bool) -> Option<(Option<Origin>, String)> {
    let location = location.split('#').next()?;
    let scheme = location
        .split_once(':')
        .filter(|(scheme, _)| !scheme.contains(['/', '?']));
    let (leads_to_tls, rest) = match scheme {
        None => (is_secure, location),
        Some((scheme, rest)) if scheme.eq_ignore_ascii_case("https") => (true, rest),
        Some((scheme, rest)) if scheme.eq_ignore_ascii_case("http") => (false, rest),
        Some(_) => return None,
    };

    let mut other_origin = None;
    let path_and_query = match rest.strip_prefix("//") {
        Some(rest) => {
            let end = rest.find(['/', '?']).unwrap_or(rest.len());
            let named_origin = Origin::new(leads_to_tls, &rest[..end])?;
            // An absolute URL may name the origin that the request already went to.
            if Origin::new(is_secure, host).as_ref() != Some(&named_origin) {
                other_origin = Some(named_origin);
            }
            match &rest[end..] {
                path if path.starts_with('/') => path.to_owned(),
                query => format!("/{query}"),
            }
        }
        // A URL with another scheme must name its host.
        None if leads_to_tls != is_secure => return None,
        None if rest.starts_with('/') => rest.to_owned(),
        None => {
            let base_path = path.split('?').next()?;
            match rest {
                "" => path.to_owned(),
                query if query.starts_with('?') => format!("{base_path}{query}"),
                file => format!("{}/{file}", base_path.rsplit_once('/')?.0),
            }
        }
    };
    let is_printable = path_and_query.bytes().all(|byte| byte.is_ascii_graphic());
    is_printable.then(|| (other_origin, without_dots(&path_and_query)))
}

/// Resolves `.` and `..` in a path: `/a/b/../c` becomes `/a/c` (RFC 3986, section 5.2.4).
fn without_dots(path_and_query: &str) -> String {
    let (path, query) = path_and_query.split_at(path_and_query.find('?').unwrap_or(path_and_query.len()));
    let mut parts: Vec<&str> = Vec::new();
    let mut segments = path.split('/').skip(1).peekable();
    while let Some(segment) = segments.next() {
        let is_last = segments.peek().is_none();
        match segment {
            "." | ".." => {
                if segment == ".." {
                    parts.pop();
                }
                if is_last {
                    // Keeps the trailing slash: `/a/b/..` becomes `/a/`.
                    parts.push("");
                }
            }
            _ => parts.push(segment),
        }
    }
    format!("/{}{query}", parts.join("/"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::origins::{AllowedHost, TargetOrigin};

    /// The place that a location names on the same server.
    fn target(location: &str, path: &str, host: &str, is_secure: bool) -> Option<String> {
        let (other, path) = resolve(location, path, host, is_secure)?;
        other.is_none().then_some(path)
    }

    /// The last request after redirects with `status` to each of `locations`. The host `login` is allowed.
    fn after(first: Addressed<'_>, status: u16, locations: &[&str]) -> Option<String> {
        let target = TargetOrigin {
            names: vec![Origin::new(false, "shop")?],
            headers: vec![("X-Gate".to_owned(), "g".to_owned())],
        };
        let login = AllowedHost {
            name: "login".to_owned(),
            ports: None,
            addresses: vec![[127, 0, 0, 1].into()],
            security: None,
        };
        let origins = Origins::new(target, Vec::new(), vec![login]);
        origins.index(&Origin::new(false, "login")?);

        let (mut bytes, mut origin) = (first.bytes.to_vec(), first.origin);
        for location in locations {
            let last = Addressed {
                bytes: &bytes,
                origin,
            };
            let next = follow([first, last], false, status, location, &origins)?;
            (bytes, origin) = (next.request, next.origin);
        }
        String::from_utf8(bytes).ok()
    }

    #[test]
    fn an_origin_gets_only_its_own_credentials() {
        let bytes = b"GET /a HTTP/1.1\r\nHost: shop\r\nAccept: x\r\nX-Key: k\r\nCookie: c=1\r\n\r\n";
        let first = Addressed { bytes, origin: None };
        for (locations, expected) in [
            (&["http://login/b"][..], Some("Host: login\r\nAccept: x")),
            (
                &["http://login/", "//login:81/b"],
                Some("Host: login:81\r\nAccept: x"),
            ),
            (
                &["http://login/", "http://shop/b"],
                Some("Host: shop\r\nAccept: x\r\nX-Key: k"),
            ),
            (&["http://other/b"], None),
        ] {
            let expected = expected.map(|head| format!("GET /b HTTP/1.1\r\n{head}\r\n\r\n"));
            assert_eq!(after(first, 302, locations), expected, "{locations:?}");
        }

        let bytes = b"GET /a HTTP/1.1\r\nHost: login\r\nAuthorization: a\r\n\r\n";
        let back = after(
            Addressed {
                bytes,
                origin: Some(0),
            },
            302,
            &["http://shop/b"],
        );
        assert_eq!(
            back.unwrap(),
            "GET /b HTTP/1.1\r\nHost: shop\r\nX-Gate: g\r\n\r\n"
        );
    }

    #[test]
    fn places_of_the_same_server_are_told_from_others() {
        for (location, expected) in [
            ("/b?c#d", Some("/b?c")),
            ("http://Shop:80/b", Some("/b")),
            ("http://shop?x", Some("/?x")),
            ("//shop/b", Some("/b")),
            ("b", Some("/a/b")),
            ("../b/./c/", Some("/b/c/")),
            ("/a/..", Some("/")),
            ("?q=2", Some("/a/x?q=2")),
            ("", Some("/a/x?q=1")),
            ("b:c/d", None),
            ("https://shop/b", None),
            ("http://shop:81/b", None),
            ("http://shop.evil/b", None),
            ("//evil/b", None),
            ("/a b", None),
        ] {
            assert_eq!(
                target(location, "/a/x?q=1", "shop", false).as_deref(),
                expected,
                "{location}"
            );
        }
        assert_eq!(
            target("https://shop:443/b", "/", "shop", true).as_deref(),
            Some("/b")
        );
    }

    #[test]
    fn an_unescaped_location_is_sent_byte_for_byte() {
        for (location, head, expected) in [
            ("/price list?q=a b#c d", &b""[..], "/price%20list?q=a%20b"),
            ("/caf\u{e9}/50%25", b"\xc3\xa9", "/caf%C3%A9/50%25"),
            ("http://shop/caf\u{e9}", b"\xe9", "/caf%E9"),
        ] {
            let target = target(&escaped(location, head), "/", "shop", false);
            assert_eq!(target.as_deref(), Some(expected));
        }
    }

    /// The next request is the same one at the new location, or a GET without a body where the status calls for that.
    #[test]
    fn the_next_request_is_what_clients_make_of_it() {
        let post =
            b"POST /a HTTP/1.1\r\nHost: shop\r\nContent-Type: x/y\r\nContent-Length: 2\r\nA: b\r\n\r\nhi";
        let whole =
            "POST /b HTTP/1.1\r\nHost: shop\r\nContent-Type: x/y\r\nContent-Length: 2\r\nA: b\r\n\r\nhi";
        let bare = "GET /b HTTP/1.1\r\nHost: shop\r\nA: b\r\n\r\n";
        for (status, expected) in [(301, bare), (302, bare), (303, bare), (307, whole), (308, whole)] {
            let next = after(
                Addressed {
                    bytes: post,
                    origin: None,
                },
                status,
                &["/b"],
            );
            assert_eq!(next.unwrap(), expected, "{status}");
        }
        let bytes = b"HEAD /a HTTP/1.1\r\nHost: shop\r\n\r\n";
        let head = after(Addressed { bytes, origin: None }, 303, &["/b"]).unwrap();
        assert!(head.starts_with("HEAD /b "));
    }
}
