//! A request to a service, and its bytes in HTTP/1.1. gRPC calls use the same form; the sender converts it to HTTP/2.

mod bound;

use serde::{Deserialize, Serialize};

use crate::flaw::Flaw;
use crate::schema::Call;
use crate::scope::Scope;
use crate::template::{Template, Within};

pub use bound::BoundRequest;
use bound::Message;

/// In place of a method: a call of a gRPC method, as in `GRPC shop.Orders/Create`.
const GRPC: &str = "GRPC";

/// A method: letters, as RFC 9110 has them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Method(String);

impl Method {
    /// The method of that name; any case is taken.
    pub fn new(name: &str) -> Option<Self> {
        let fits =
            (1..=20).contains(&name.len()) && name.bytes().all(|b| b.is_ascii_alphabetic() || b == b'-');
        fits.then(|| Self(name.to_ascii_uppercase()))
    }

    pub(crate) fn get() -> Self {
        Self("GET".to_owned())
    }

    pub(crate) fn head() -> Self {
        Self("HEAD".to_owned())
    }

    pub(crate) fn post() -> Self {
        Self("POST".to_owned())
    }

    /// In upper case.
    pub fn name(&self) -> &str {
        &self.0
    }
}

/// A request made of templates.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Request {
    /// `GET`, `POST`; `GRPC` for a call.
    pub method: Method,
    /// Path and query, starting with `/`; for a gRPC call, service and method.
    pub path: Template,
    /// Names and values, in their order.
    pub headers: Vec<(String, Template)>,
    /// None if the request has no body.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub body: Option<Template>,
}

impl Request {
    /// Reads `POST /orders/{{ id }}`; without a method it is `GET`. `GRPC shop.Orders/Create` is a call.
    ///
    /// # Errors
    /// The first mistake in it.
    pub fn parse(line: &str) -> Result<Self, Flaw> {
        let text = line.trim_start();
        let lead = line.len() - text.len();
        let (method, path) = match text.split_once(char::is_whitespace) {
            _ if text.starts_with('/') => ("GET", text),
            Some((method, path)) => (method, path),
            None => (text, ""),
        };
        let start = line.len() - path.trim_start().len();
        let path = path.trim();
        let Some(method) = Method::new(method) else {
            let end = lead + method.len();
            return Err(Flaw::new(lead, end, "this is no method", "write `POST /orders`"));
        };
        if method.name() == GRPC {
            return Self::parse_call(method, path, start);
        }
        if !path.starts_with('/') {
            return Err(Flaw::new(
                start.min(line.len()),
                line.len(),
                "a request has a path that begins with `/`",
                "write `POST /orders`; the host stands in `[target]`",
            ));
        }
        let shift = |flaw: Flaw| Flaw {
            start: flaw.start + start,
            end: flaw.end + start,
            ..flaw
        };
        let path = Template::parse(path).map_err(shift)?;
        if let Some(blank) = literal_blank(path.text()) {
            return Err(Flaw::new(
                start + blank,
                start + blank + 1,
                "a path has no blanks",
                "write `%20`",
            ));
        }
        Ok(Self {
            method,
            path,
            headers: Vec::new(),
            body: None,
        })
    }

    /// Parses a gRPC call whose method name is at `start` in the line.
    fn parse_call(method: Method, path: &str, start: usize) -> Result<Self, Flaw> {
        let name = path.trim_start_matches('/');
        let fits = |c: char| c.is_alphanumeric() || "_./".contains(c);
        if !name.contains(['/', '.']) || !name.chars().all(fits) {
            return Err(Flaw::new(
                start,
                start + path.len(),
                "a call names a method of a service",
                "write `GRPC shop.Orders/Create`; the host stands in `[target]`",
            ));
        }
        Ok(Self {
            method,
            path: Template::literal(&format!("/{name}")),
            headers: Vec::new(),
            body: None,
        })
    }

    /// Whether it is a gRPC call.
    pub fn is_call(&self) -> bool {
        self.method.name() == GRPC
    }

    /// `POST /orders/{{ id }}`.
    pub fn line(&self) -> String {
        let path = self.path.text();
        let path = if self.is_call() { &path[1..] } else { path };
        format!("{} {path}", self.method.name())
    }

    /// The value of a header that is the same for all requests.
    fn header(&self, name: &str) -> Option<&str> {
        let found = self
            .headers
            .iter()
            .find(|(known, _)| known.eq_ignore_ascii_case(name));
        found.map(|(_, value)| value.text())
    }

    /// The body's format, from `Content-Type` or guessed from the text.
    pub fn body_is(&self) -> Within {
        let Some(body) = &self.body else {
            return Within::Text;
        };
        if self.is_call() {
            return Within::Json;
        }
        match self.header("content-type").map(str::to_ascii_lowercase) {
            Some(kind) if kind.contains("json") => Within::Json,
            Some(kind) if kind.starts_with("application/x-www-form-urlencoded") => Within::Url,
            Some(_) => Within::Text,
            // `{{` begins a value; no JSON begins so.
            None if body.text().trim_start().starts_with("{{") => Within::Text,
            None if body.text().trim_start().starts_with(['{', '[']) => Within::Json,
            None => Within::Text,
        }
    }

    /// Resolves what is the same for all requests to `authority`, which is the `Host`; `common` headers come first unless the
    /// request has its own.
    ///
    /// # Errors
    /// If it contains an unknown name; for a gRPC call, also if its message can never match the method's input type.
    pub fn bind(
        &self,
        scope: &Scope,
        authority: &str,
        common: &[(String, Template)],
    ) -> Result<BoundRequest, Flaw> {
        let within = self.body_is();
        let own = common.iter().filter(|(name, _)| self.header(name).is_none());
        let mut headers = Vec::new();
        let has = |name: &str| {
            own.clone()
                .chain(&self.headers)
                .any(|(known, _)| known.eq_ignore_ascii_case(name))
        };
        let call = self.call(scope)?;
        let is_call = call.is_some();
        let defaults = [
            ("Host", authority.to_owned(), true),
            // gRPC's own headers come first (`doc/PROTOCOL-HTTP2.md` of grpc/grpc).
            (
                "grpc-timeout",
                format!("{}m", scope.timeout.as_millis().max(1)),
                is_call && !scope.timeout.is_zero(),
            ),
            ("te", "trailers".to_owned(), is_call),
            ("Content-Type", "application/grpc".to_owned(), is_call),
            (
                "User-Agent",
                concat!("tally/", env!("CARGO_PKG_VERSION")).to_owned(),
                true,
            ),
            ("Accept", "*/*".to_owned(), !is_call),
            (
                "Content-Type",
                "application/json".to_owned(),
                self.body.is_some() && within == Within::Json && !is_call,
            ),
        ];
        let mut head = String::new();
        for (name, value, wanted) in defaults {
            if wanted && !has(name) {
                head.push_str(&format!("{name}: {value}\r\n"));
            }
        }
        for (name, value) in own.clone().chain(&self.headers) {
            headers.push((name.clone(), value.bind(scope, Within::Header)?));
        }
        let body = self.body.as_ref();
        let body = body.map(|body| body.bind(scope, within)).transpose()?;
        let path = match &call {
            Some(call) => Template::literal(&call.path()),
            None => self.path.clone(),
        };
        let message = call.as_ref().map(|call| Message::of(call, body.as_ref()));
        Ok(BoundRequest {
            method: if is_call {
                Method::post()
            } else {
                self.method.clone()
            },
            path: path.bind(scope, Within::Url)?,
            head,
            headers,
            body,
            message: message.transpose()?,
            call,
            has_length: has("Content-Length"),
        })
    }

    /// What is called, if it is a call.
    fn call(&self, scope: &Scope) -> Result<Option<Call>, Flaw> {
        if !self.is_call() {
            return Ok(None);
        }
        let name = self.path.text();
        match &scope.schema {
            Some(schema) => schema.call(name).map(Some),
            None => Err(Flaw::new(
                0,
                name.len(),
                "nobody knows the methods of this service",
                "name its `.proto` or a descriptor set: `proto = \"orders.proto\"` in [target]",
            )),
        }
    }
}

/// The first blank of a path that is not between braces.
fn literal_blank(path: &str) -> Option<usize> {
    let mut inside = false;
    let bytes = path.as_bytes();
    (0..bytes.len()).find(|at| {
        match &bytes[*at..] {
            [b'{', b'{', ..] => inside = true,
            [b'}', b'}', ..] => inside = false,
            _ => {}
        }
        !inside && bytes[*at].is_ascii_whitespace()
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Values;

    fn write(request: &Request, common: &[(String, Template)]) -> String {
        let bound = request.bind(&Scope::default(), "127.0.0.1:80", common).unwrap();
        let mut out = Vec::new();
        bound.write(
            &Values {
                id: "r-1",
                n: 1,
                row: &[],
                captured: "",
            },
            &mut out,
        );
        String::from_utf8(out).unwrap()
    }

    /// The bytes are those of RFC 9112, with a length and a type that fit the body, and no header twice.
    #[test]
    fn a_request_is_written_as_http() {
        let mut request = Request::parse("post /orders/{{ id }}?a=1").unwrap();
        request.body = Some(Template::parse("{\"key\": \"{{ id }}\"}").unwrap());
        request
            .headers
            .push(("accept".into(), Template::parse("text/plain").unwrap()));
        let common = [
            ("X-A".to_owned(), Template::parse("b").unwrap()),
            ("Accept".to_owned(), Template::parse("c").unwrap()),
        ];
        let text = write(&request, &common);
        let version = env!("CARGO_PKG_VERSION");
        assert_eq!(
            text,
            format!(
                "POST /orders/r-1?a=1 HTTP/1.1\r\nHost: 127.0.0.1:80\r\nUser-Agent: tally/{version}\r\n\
                 Content-Type: application/json\r\nX-A: b\r\naccept: text/plain\r\nContent-Length: 14\r\n\r\n{{\"key\": \"r-1\"}}"
            )
        );
        let bare = write(&Request::parse("/").unwrap(), &[]);
        assert!(
            bare.starts_with("GET / HTTP/1.1\r\nHost: ") && bare.ends_with("Accept: */*\r\n\r\n"),
            "{bare}"
        );
    }

    /// An invalid request line is rejected with the position of the mistake.
    #[test]
    fn a_line_that_is_no_request_is_refused() {
        for (line, place) in [
            ("POST orders", "orders"),
            ("POST", ""),
            ("PO$T /x", "PO$T"),
            ("GET /a b", " "),
            ("GET /a/{{ nope }}", "nope"),
        ] {
            let flaw = Request::parse(line).unwrap_err();
            assert_eq!(&line[flaw.start..flaw.end], place, "{line}: {flaw}");
        }
    }
}
