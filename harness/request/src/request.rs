//! A request to a service, and its bytes in HTTP/1.1. gRPC calls use the same form; the sender converts it to HTTP/2.

mod body;
mod bound;
mod multipart;
mod row_files;

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use crate::command::Syntax;
use crate::error::ParseError;
use crate::schema::Call;
use crate::scope::{Scope, Values};
use crate::template::{BoundTemplate, Template, Within};

pub use body::{Binary, MAX_BODY, body_text};
pub use bound::BoundRequest;
use bound::Message;
use multipart::Multipart;
pub use multipart::Part;
pub use row_files::{RowFiles, has_placeholder, media_type};

/// In place of a method: a call of a gRPC method, as in `GRPC shop.Orders/Create`.
const GRPC: &str = "GRPC";
/// The words of commands that [`Request::line`] shows.
const LINE_WORDS: usize = 16;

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
    /// Set if the request is not HTTP but commands, which are in `body`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub syntax: Option<Syntax>,
    /// Path and query, starting with `/` or with a value such as `{{ captured }}`; for a gRPC call, service and method.
    pub path: Template,
    /// Names and values, in their order.
    pub headers: Vec<(String, Template)>,
    /// None if the request has no body.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub body: Option<Template>,
    /// A file with the body. Whoever reads it sets `body` or `binary`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub body_file: Option<PathBuf>,
    /// The parts of a multipart body, in place of `body`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub parts: Vec<Part>,
    /// A body that is not text, in place of `body`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub binary: Option<Binary>,
    /// The bodies that `body_file` names with the values of a row, in place of `body`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub row_files: Option<RowFiles>,
    /// Whether it was written as a whole URL, so that its path is not relative to the target's. Set only while a file is read.
    #[serde(skip)]
    pub is_absolute: bool,
}

impl Request {
    /// Headers that Tally adds by default; an empty value turns one off.
    pub const OPTIONAL_HEADERS: [&str; 3] = ["User-Agent", "Accept", "Content-Type"];

    /// A request without headers or body.
    pub(crate) const fn new(method: Method, path: Template) -> Self {
        Self {
            method,
            syntax: None,
            path,
            headers: Vec::new(),
            body: None,
            parts: Vec::new(),
            body_file: None,
            binary: None,
            row_files: None,
            is_absolute: false,
        }
    }

    /// Reads `POST /orders/{{ id }}`; without a method it is `GET`. `shop.Orders/Create` is a call, with or without `GRPC`.
    ///
    /// # Errors
    /// The first mistake in it.
    pub fn parse(line: &str) -> Result<Self, ParseError> {
        let text = line.trim_start();
        let lead = line.len() - text.len();
        let (method, path) = match text.split_once(char::is_whitespace) {
            _ if text.starts_with(['/', '{']) => ("GET", text),
            _ if is_grpc_method(text.trim_end()) => (GRPC, text),
            Some((method, path)) => (method, path),
            None => (text, ""),
        };
        let start = line.len() - path.trim_start().len();
        let path = path.trim();

        let Some(method) = Method::new(method) else {
            let end = lead + method.len();
            return Err(ParseError::new(
                lead,
                end,
                "this is no method",
                "write `POST /orders`",
            ));
        };
        if method.name() == GRPC {
            return Self::parse_call(method, path, start);
        }

        let is_value = || Template::parse(path).is_ok_and(|path| path.starts_with_url());
        if !path.starts_with('/') && !is_value() {
            return Err(ParseError::new(
                start.min(line.len()),
                line.len(),
                "a request has a path that begins with `/`",
                "write `POST /orders`, or `GET {{ row.path }}` for the paths of a table; the host stands in `[target]`",
            ));
        }

        let shift = |invalid: ParseError| ParseError {
            start: invalid.start + start,
            end: invalid.end + start,
            ..invalid
        };
        let path = Template::parse(path).map_err(shift)?;

        // In a query, a blank is part of a value, and is encoded.
        let is_in_query =
            |blank: &usize| path.text()[..*blank].contains('?') && !path.text().contains(" HTTP/");
        if let Some(blank) = literal_blank(path.text()).filter(|blank| !is_in_query(blank)) {
            return Err(ParseError::new(
                start + blank,
                start + blank + 1,
                "a path has no blanks",
                "write `%20`",
            ));
        }
        Ok(Self::new(method, path))
    }

    /// Whether `line` is meant as a gRPC call, even if it has mistakes.
    pub fn names_call(line: &str) -> bool {
        let first = line.split_whitespace().next().unwrap_or_default();
        first.eq_ignore_ascii_case(GRPC) || is_grpc_method(line.trim())
    }

    /// Reads commands such as `SET {{ id }} 1; WAIT 1 100`. The whole text becomes the body.
    ///
    /// # Errors
    /// The first mistake in it.
    pub fn command(text: &str, syntax: Syntax) -> Result<Self, ParseError> {
        let body = Some(Template::parse(text)?);
        syntax.split(text)?;
        Ok(Self {
            syntax: Some(syntax),
            body,
            ..Self::new(Method(String::new()), Template::literal(""))
        })
    }

    fn bind_commands(&self, scope: &Scope) -> Result<Vec<Vec<BoundTemplate>>, ParseError> {
        let (Some(syntax), Some(body)) = (self.syntax, &self.body) else {
            return Ok(Vec::new());
        };
        // The body is bound next, for evidence, and must get the same generated values.
        let scope = &Scope {
            draws: scope.draws.fork(),
            ..scope.clone()
        };
        let bind = |command: &Vec<Template>| {
            command
                .iter()
                .map(|word| word.bind(scope, crate::command::context(word)))
                .collect()
        };
        syntax.split(body.text())?.iter().map(bind).collect()
    }

    /// Parses a gRPC call whose method name is at `start` in the line.
    fn parse_call(method: Method, path: &str, start: usize) -> Result<Self, ParseError> {
        let name = path.trim_start_matches('/');
        let fits = |c: char| c.is_alphanumeric() || "_./".contains(c);
        if !name.contains(['/', '.']) || !name.chars().all(fits) {
            return Err(ParseError::new(
                start,
                start + path.len(),
                "a call names a method of a service",
                "write `GRPC shop.Orders/Create`; the host stands in `[target]`",
            ));
        }
        Ok(Self::new(method, Template::literal(&format!("/{name}"))))
    }

    /// All its templates.
    pub fn templates(&self) -> impl Iterator<Item = &Template> {
        let headers = self.headers.iter().map(|(_, value)| value);
        let parts = self
            .parts
            .iter()
            .flat_map(|part| part.value.iter().chain(&part.filename));
        headers.chain(&self.body).chain([&self.path]).chain(parts)
    }

    /// A copy without the files that are sent unchanged, which have neither placeholders nor credentials that Tally would find.
    pub fn without_binary_files(&self) -> Self {
        let parts = self.parts.iter().map(|part| Part {
            content: None,
            row_files: None,
            ..part.clone()
        });
        Self {
            parts: parts.collect(),
            binary: None,
            row_files: None,
            ..self.clone()
        }
    }

    /// Whether it is a gRPC call.
    pub fn is_call(&self) -> bool {
        self.method.name() == GRPC
    }

    /// `POST /orders/{{ id }}`.
    pub fn line(&self) -> String {
        if let (Some(_), Some(body)) = (self.syntax, &self.body) {
            // Cut between words: a part of a secret would not be masked.
            let mut words: Vec<&str> = body.text().split_whitespace().collect();
            if words.len() > LINE_WORDS {
                words.truncate(LINE_WORDS);
                words.push("...");
            }
            return words.join(" ");
        }
        let path = self.path.text();
        let path = if self.is_call() { &path[1..] } else { path };
        [self.method.name(), path].join(if path.is_empty() { "" } else { " " })
    }

    /// The body's format, from its `Content-Type` or guessed from the text.
    fn body_is(&self, content_type: Option<&str>) -> Within {
        let Some(body) = &self.body else {
            return Within::Text;
        };
        if self.is_call() {
            return Within::Json;
        }
        let guess = Within::guess(body.text());
        let Some(content_type) = content_type.map(str::to_ascii_lowercase) else {
            return guess.unwrap_or(Within::Text);
        };
        match content_type.split(';').next().unwrap_or_default().trim() {
            kind if kind.contains("json") => Within::Json,
            kind if kind.ends_with("xml") || kind == "text/html" => Within::Xml,
            // curl gives this type to any body, so it says little.
            "application/x-www-form-urlencoded" => guess.unwrap_or(Within::Form),
            _ => Within::Text,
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
    ) -> Result<BoundRequest, ParseError> {
        let is_own = |name: &str| self.headers.iter().any(|(own, _)| own.eq_ignore_ascii_case(name));
        let given = common
            .iter()
            .filter(|(name, _)| !is_own(name))
            .chain(&self.headers);
        let mut headers = Vec::new();
        for (name, value) in given {
            check_header(name, value)?;
            headers.push((name.clone(), value.bind(scope, Within::Header)?));
        }

        let header = |name: &str| {
            let found = headers.iter().find(|(known, _)| known.eq_ignore_ascii_case(name));
            found.map(|(_, value)| {
                let mut text = String::new();
                value.write(&Values::NONE, &mut text);
                text
            })
        };
        let has = |name: &str| header(name).is_some();

        let within = self.body_is(header("Content-Type").as_deref().filter(|kind| !kind.is_empty()));
        let authorities = [authority.to_owned()].into_iter().chain(header("Host")).collect();
        let has_length = has("Content-Length");
        let starts_with_value = |body: &Template| body.text().trim_start().starts_with("{{");
        let may_be_json = !has("Content-Type")
            && (self.row_files.is_some() || self.body.as_ref().is_some_and(starts_with_value));

        let call = self.call(scope)?;
        let is_call = call.is_some();
        if is_call && (self.binary.is_some() || self.row_files.is_some() || !self.parts.is_empty()) {
            return Err(ParseError::new(
                0,
                0,
                "the body of a gRPC call is not text",
                "write the message as JSON",
            ));
        }

        let defaults = self.default_headers(scope, authority, within);
        let mut head = String::new();
        for (name, value, wanted) in defaults {
            if wanted && !has(name) {
                head.push_str(&format!("{name}: {value}\r\n"));
            }
        }

        headers.retain(|(name, value)| {
            let is_optional = Self::OPTIONAL_HEADERS
                .iter()
                .any(|known| known.eq_ignore_ascii_case(name));
            !(is_optional || has_value(common, name)) || value.fixed() != Some("")
        });

        let commands = self.bind_commands(scope)?;
        let body = self.body.as_ref();
        let body = body.map(|body| body.bind(scope, within)).transpose()?;
        let path = match &call {
            Some(call) => Template::literal(&call.path()),
            None => self.path.clone(),
        };
        let message = call.as_ref().map(|call| Message::of(call, body.as_ref()));

        let path = path.bind(scope, Within::Url)?;
        let reference = path.after_captured(false);
        if reference.is_none() && self.path.starts_with_url() {
            return Err(ParseError::new(
                0,
                self.path.text().len(),
                "a value that is the whole path or URL takes no filter that encodes it, and cannot be several columns",
                "write `GET {{ captured }}` or `GET {{ row.path }}`",
            ));
        }

        Ok(BoundRequest {
            method: if is_call {
                Method::post()
            } else {
                self.method.clone()
            },
            path,
            commands,
            reference,
            authorities,
            bases: Vec::new(),
            captures_url: false,
            binary: self.binary.clone(),
            row_files: self
                .row_files
                .as_ref()
                .map(|files| files.bind(scope))
                .transpose()?,
            multipart: Multipart::bind(&self.parts, scope)?,
            head,
            headers,
            body,
            message: message.transpose()?,
            call,
            has_length,
            may_be_json,
            is_secure: false,
            is_stream: false,
        })
    }

    /// The headers that Tally adds, each with whether this request needs it.
    fn default_headers(
        &self,
        scope: &Scope,
        authority: &str,
        within: Within,
    ) -> [(&'static str, String, bool); 7] {
        let is_call = self.is_call();
        [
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
        ]
    }

    /// What is called, if it is a call.
    fn call(&self, scope: &Scope) -> Result<Option<Call>, ParseError> {
        if !self.is_call() {
            return Ok(None);
        }
        let name = self.path.text();
        match &scope.schema {
            Some(schema) => schema.call(name).map(Some),
            None => Err(ParseError::new(
                0,
                name.len(),
                "the methods of this service are unknown",
                "name its `.proto` or a descriptor set: `proto = \"orders.proto\"` in [target]",
            )),
        }
    }
}

/// Whether `word` is `package.Service/Method`. The service's capital tells it from a path that lacks its slash, and from a host.
fn is_grpc_method(word: &str) -> bool {
    let is_name = |name: &str| !name.is_empty() && name.chars().all(|c| c.is_alphanumeric() || c == '_');
    word.rsplit_once(['/', '.']).is_some_and(|(service, method)| {
        let last = service.rsplit('.').next().unwrap_or_default();
        // `GET/orders` lacks a blank.
        let is_service = last.starts_with(char::is_uppercase)
            && (last != service || method.starts_with(char::is_uppercase));
        is_service && is_name(method) && service.split('.').all(is_name)
    })
}

/// Whether one of `headers` has this name, and is not empty.
fn has_value(headers: &[(String, Template)], name: &str) -> bool {
    headers
        .iter()
        .any(|(own, value)| own.eq_ignore_ascii_case(name) && !value.text().is_empty())
}

/// Whether `name` is a valid header name (RFC 9110, section 5.1).
pub(crate) fn is_header_name(name: &str) -> bool {
    let is_token = |byte: u8| byte.is_ascii_alphanumeric() || b"!#$%&'*+-.^_`|~".contains(&byte);
    !name.is_empty() && name.bytes().all(is_token)
}

/// Refuses a header that would make the server read another request than the one that was meant.
fn check_header(name: &str, value: &Template) -> Result<(), ParseError> {
    let (problem, help) = if value.has_control_character() {
        (
            "has a line break or another control character",
            "write its value on one line",
        )
    } else if name.eq_ignore_ascii_case("transfer-encoding") {
        (
            "cannot be set",
            "remove it: Tally sends every body with `Content-Length`",
        )
    } else {
        return Ok(());
    };
    Err(ParseError::new(
        0,
        0,
        format!("the header `{name}` {problem}"),
        help,
    ))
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

    fn write(request: &Request, common: &[(String, Template)]) -> String {
        let bound = request.bind(&Scope::default(), "127.0.0.1:80", common).unwrap();
        let mut out = Vec::new();
        bound.write(
            &Values {
                id: "r-1",
                n: 1,
                ..Values::NONE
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

    /// The target's `Content-Type` decides the escaping too, and an empty value turns a default header off.
    #[test]
    fn common_headers_count_like_those_of_the_request() {
        let header = |name: &str, value| (name.to_owned(), Template::parse(value).unwrap());
        let mut request = Request::parse("POST /").unwrap();
        request.body = Some(Template::parse("{{ env.A }}").unwrap());
        let scope = Scope {
            environment: [("A".to_owned(), "<".to_owned())].into(),
            ..Scope::default()
        };
        let common = [
            header("content-type", "text/xml; charset=utf-8"),
            header("accept", ""),
        ];
        let mut out = Vec::new();
        request
            .bind(&scope, "h", &common)
            .unwrap()
            .write(&Values::NONE, &mut out);
        let text = String::from_utf8(out).unwrap().to_lowercase();
        assert!(
            text.ends_with("\r\n\r\n&lt;") && !text.contains("accept"),
            "{text}"
        );
        for wrong in [header("a", "1\r\nb: 2"), header("Transfer-Encoding", "chunked")] {
            assert!(request.bind(&scope, "h", &[wrong]).is_err());
        }
    }

    /// A captured URL is followed on the same server only; anything else is an error, and nothing is sent.
    #[test]
    fn a_captured_url_is_followed() {
        let scope = Scope {
            captures: true,
            ..Scope::default()
        };
        let bind = |line| {
            Request::parse(line)
                .unwrap()
                .bind(&scope, "shop:8080", &[])
                .unwrap()
        };
        let capture = crate::Check::parse("header('Location')")
            .unwrap()
            .bind(&scope)
            .unwrap();
        for (line, captured, expected) in [
            ("GET {{ captured }}", "/o/a%20b?v=1#top", Some("GET /o/a%20b?v=1")),
            (
                "{{ captured | raw }}/items",
                "http://SHOP:8080/o/1",
                Some("GET /o/1/items"),
            ),
            ("GET /{{ captured }}", "//shop:8080/o/1", Some("GET /o/1")),
            ("GET {{ captured }}", "7", Some("GET /v1/orders/7")),
            ("GET {{ captured }}", "../a b", Some("GET /v1/a%20b")),
            ("GET /o/{{ captured }}", "7", Some("GET /o/7")),
            ("GET /find?url={{ captured }}", "/o", Some("GET /find?url=%2Fo")),
            ("GET /o/{{ captured }}", "/o/7", None),
            ("GET {{ captured }}", "http://other:8080/o/1", None),
            ("GET {{ captured }}", "//other:8080/o/1", None),
            ("GET {{ captured }}", "http://shop/o/1", None),
            ("GET {{ captured }}", "urn:order:1", None),
            ("GET {{ captured }}/items", "", None),
        ] {
            let mut request = bind(line);
            request.reads_back(&[bind("POST /v1/orders/")], Some(&capture));
            let values = Values {
                captured,
                ..Values::NONE
            };
            let mut out = Vec::new();
            request.write(&values, &mut out);
            let sent = String::from_utf8(out).unwrap();
            assert_eq!(
                sent.split_once(" HTTP/").map(|(line, _)| line),
                expected,
                "{line} {captured}"
            );
            assert_eq!(
                request.check(&values).is_ok(),
                expected.is_some(),
                "{line} {captured}"
            );
        }
    }

    #[test]
    fn a_path_that_the_user_gives_is_sent_as_it_is() {
        let scope = Scope {
            columns: vec!["path".to_owned()],
            environment: [("PREFIX".to_owned(), "/a/b".to_owned())].into(),
            ..Scope::default()
        };
        for (line, cell, expected) in [
            (
                "GET {{ row.path }}",
                "/search?q=a%20b&page=2",
                Some("GET /search?q=a%20b&page=2"),
            ),
            ("{{ row }}", "//a/../b c#top", Some("GET //a/../b%20c")),
            (
                "GET {{ row.path }}/{{ n }}",
                "http://shop:8080/a",
                Some("GET /a/0"),
            ),
            (
                "GET {{ env.PREFIX }}/{{ row.path }}",
                "c/d",
                Some("GET /a/b/c%2Fd"),
            ),
            ("GET {{ choice('/a/b') }}", "", Some("GET /a/b")),
            ("GET {{ row.path }}", "http://other/a", None),
            ("GET {{ row.path }}", "items/1", None),
            ("GET {{ row.path }}", "", None),
        ] {
            let request = Request::parse(line)
                .unwrap()
                .bind(&scope, "shop:8080", &[])
                .unwrap();
            let values = Values {
                row: &[cell.into()],
                ..Values::NONE
            };
            let mut out = Vec::new();
            request.write(&values, &mut out);

            let sent = String::from_utf8(out).unwrap();
            assert_eq!(
                sent.split_once(" HTTP/").map(|(line, _)| line),
                expected,
                "{line} {cell}"
            );
            assert_eq!(
                request.check(&values).is_ok(),
                expected.is_some(),
                "{line} {cell}"
            );
        }
    }

    /// An invalid request line is rejected with the position of the mistake.
    #[test]
    fn a_line_that_is_no_request_is_refused() {
        for (line, place) in [
            ("POST orders", "orders"),
            ("POST", ""),
            ("GET/orders", "GET/orders"),
            ("example.org/Orders", "example.org/Orders"),
            ("PO$T /x", "PO$T"),
            ("GET /a b", " "),
            ("GET /a/{{ id | nope }}", "nope"),
        ] {
            let invalid = Request::parse(line).unwrap_err();
            assert_eq!(&line[invalid.start..invalid.end], place, "{line}: {invalid}");
        }
    }
}
