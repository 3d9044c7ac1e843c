//! Gives `h2` the head of a request. The engine holds a request as text, which redirects, retries, cookies and evidence also read.
//!
//! Consecutive requests of a connection have mostly the same lines. So a line is converted once, and again only when it has
//! changed; an unchanged one is only compared.

use bytes::Bytes;
use http::uri::{Authority, PathAndQuery, Scheme};
use http::{HeaderMap, HeaderName, HeaderValue, Method, Request, Uri};

/// Connection-specific headers, which HTTP/2 does not allow (section 8.2.2).
const CONNECTION_HEADERS: [&str; 6] = [
    "connection",
    "keep-alive",
    "proxy-connection",
    "transfer-encoding",
    "upgrade",
    "http2-settings",
];

/// What a header line becomes.
#[derive(Debug)]
enum Field {
    Authority(Authority),
    Header(HeaderName, HeaderValue),
    Dropped,
}

impl Field {
    fn of(line: &Bytes) -> Option<Self> {
        let colon = memchr::memchr(b':', line)?;
        let name = HeaderName::from_bytes(&line[..colon]).ok()?;
        let value = line.slice_ref(line[colon + 1..].trim_ascii());
        Some(match name.as_str() {
            "host" => Self::Authority(Authority::from_maybe_shared(value).ok()?),
            // HTTP/2 allows `TE` only with this value (section 8.2.2).
            "te" if value != "trailers" => Self::Dropped,
            name if CONNECTION_HEADERS.contains(&name) => Self::Dropped,
            _ => Self::Header(name, HeaderValue::from_maybe_shared(value).ok()?),
        })
    }
}

/// The lines of a connection's last request, each with its line break.
#[derive(Debug)]
pub(super) struct Heads {
    scheme: Scheme,
    request_line: Option<(Bytes, Method, PathAndQuery)>,
    lines: Vec<(Bytes, Field)>,
}

impl Heads {
    pub(super) const fn new(is_secure: bool) -> Self {
        Self {
            scheme: if is_secure { Scheme::HTTPS } else { Scheme::HTTP },
            request_line: None,
            lines: Vec::new(),
        }
    }

    /// The head and the body of `request`; none if HTTP/2 cannot express it.
    pub(super) fn split<'a>(&mut self, request: &'a [u8]) -> Option<(Request<()>, &'a [u8])> {
        if (self.request_line.as_ref()).is_none_or(|(line, ..)| !request.starts_with(line)) {
            let line = Bytes::copy_from_slice(&request[..=memchr::memchr(b'\n', request)?]);
            let (method, target) = line.split_at(memchr::memchr(b' ', &line)?);
            let target = line.slice_ref(target[1..].strip_suffix(b" HTTP/1.1\r\n")?);
            let method = Method::from_bytes(method).ok()?;
            self.request_line = Some((line, method, path(&target)?));
        }
        let (line, method, target) = self.request_line.as_ref()?;
        let mut rest = &request[line.len()..];
        let mut uri = http::uri::Parts::default();
        uri.path_and_query = Some(target.clone());

        let mut headers = HeaderMap::with_capacity(self.lines.len());
        let mut index = 0;
        while !rest.starts_with(b"\r\n") {
            if self
                .lines
                .get(index)
                .is_none_or(|(line, _)| !rest.starts_with(line))
            {
                let line = Bytes::copy_from_slice(&rest[..=memchr::memchr(b'\n', rest)?]);
                let field = Field::of(&line)?;
                match self.lines.get_mut(index) {
                    Some(earlier) => *earlier = (line, field),
                    None => self.lines.push((line, field)),
                }
            }
            let (line, field) = &self.lines[index];
            match field {
                Field::Authority(authority) => {
                    (uri.scheme, uri.authority) = (Some(self.scheme.clone()), Some(authority.clone()));
                }
                Field::Header(name, value) => {
                    headers.try_append(name, value.clone()).ok()?;
                }
                Field::Dropped => {}
            }
            rest = &rest[line.len()..];
            index += 1;
        }

        let mut head = Request::new(());
        *head.method_mut() = method.clone();
        *head.uri_mut() = Uri::from_parts(uri).ok()?;
        *head.headers_mut() = headers;
        Some((head, &rest[2..]))
    }
}

fn path(target: &Bytes) -> Option<PathAndQuery> {
    PathAndQuery::from_maybe_shared(target.clone()).ok().or_else(|| {
        // `http` rejects these characters, which RFC 3986 does not allow either.
        let text = str::from_utf8(target)
            .ok()?
            .replace('<', "%3C")
            .replace('>', "%3E");
        text.replace('`', "%60").replace('"', "%22").parse().ok()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shown(heads: &mut Heads, request: &str) -> Option<String> {
        let (head, body) = heads.split(request.as_bytes())?;
        let body = str::from_utf8(body).unwrap();
        Some(format!(
            "{} {} {:?} {body}",
            head.method(),
            head.uri(),
            head.headers()
        ))
    }

    #[test]
    fn no_request_takes_anything_from_the_one_before() {
        let requests = [
            (
                "GET /a HTTP/1.1\r\nHost: h\r\nX: 1\r\n\r\n",
                Some(r#"GET http://h/a {"x": "1"} "#),
            ),
            (
                "GET /<b> HTTP/1.1\r\nHost: h\r\nX: 12\r\nx: 3\r\n\r\n",
                Some(r#"GET http://h/%3Cb%3E {"x": "12", "x": "3"} "#),
            ),
            (
                "PUT /a HTTP/1.1\r\nHost: i:8\r\n\r\nX: 1\r\n",
                Some("PUT http://i:8/a {} X: 1\r\n"),
            ),
            (
                "GET / HTTP/1.1\r\nHost: h\r\nConnection: close\r\nTE: gzip\r\n\r\n",
                Some("GET http://h/ {} "),
            ),
            ("GET / HTTP/1.1\r\nHost: h\r\nX Y: 1\r\n\r\n", None),
            ("GET / HTTP/1.1\r\nHost: h\r\nX: 1\r\n", None),
        ];
        for (earlier, _) in requests {
            for (request, expected) in requests {
                let mut heads = Heads::new(false);
                shown(&mut heads, earlier);
                assert_eq!(
                    shown(&mut heads, request).as_deref(),
                    expected,
                    "after {earlier:?}"
                );
            }
        }
    }
}
