//! A request to a service, and its bytes in HTTP/1.1. gRPC calls use the same form; the sender converts it to HTTP/2.

mod bind;
mod body;
mod bound;
mod multipart;
mod row_files;

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use crate::command::Syntax;
use crate::error::ParseError;
use crate::piece::{Piece, pieces};
use crate::template::Template;

pub use body::{Binary, MAX_BODY, body_text};
pub use bound::BoundRequest;
pub use multipart::Part;
pub use row_files::{RowFiles, has_placeholder, media_type};

/// In place of a method: a call of a gRPC method, as in `GRPC shop.Orders/Create`.
const GRPC: &str = "GRPC";
/// In place of a method: the handshake of a WebSocket, as in `WS /chat`.
const WEBSOCKET: &str = "WS";
/// How many words of a command request [`Request::line`] shows.
const MAX_SHOWN_WORDS: usize = 16;

/// An HTTP method name, or `GRPC`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Method(String);

impl Method {
    /// Parses a method name, ignoring case.
    pub fn new(name: &str) -> Option<Self> {
        let is_valid =
            (1..=20).contains(&name.len()) && name.bytes().all(|b| b.is_ascii_alphabetic() || b == b'-');
        is_valid.then(|| Self(name.to_ascii_uppercase()))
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

    /// Whether it is `HEAD`, whose response has no body.
    pub fn is_head(&self) -> bool {
        *self == Self::head()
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
    /// A file with the body. The code that loads the file puts its content into `body` or `binary`.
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
    pub row_files: Option<Box<RowFiles>>,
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
        let indent = line.len() - text.len();
        // A path may begin with a placeholder, such as `{{ row.path }}`.
        let starts_with_path = text.starts_with(['/', '{']);
        let (method, path) = if starts_with_path {
            ("GET", text)
        } else if is_grpc_method(text.trim_end()) {
            (GRPC, text)
        } else {
            text.split_once(char::is_whitespace).unwrap_or((text, ""))
        };
        let path_start = line.len() - path.trim_start().len();
        let path = path.trim();

        let Some(method) = Method::new(method) else {
            let end = indent + method.len();
            return Err(ParseError::new(
                indent,
                end,
                "this is no method",
                "write `POST /orders`",
            ));
        };
        if method.name() == GRPC {
            return Self::parse_call(method, path, path_start);
        }

        let starts_with_url_value = || Template::parse(path).is_ok_and(|path| path.starts_with_url());
        if !path.starts_with('/') && !starts_with_url_value() {
            return Err(ParseError::new(
                path_start.min(line.len()),
                line.len(),
                "a request has a path that begins with `/`",
                "write `POST /orders`, or `GET {{ row.path }}` for the paths of a table; the host stands in `[target]`",
            ));
        }

        let relative_to_line = |invalid: ParseError| ParseError {
            start: invalid.start + path_start,
            end: invalid.end + path_start,
            ..invalid
        };
        let path = Template::parse(path).map_err(relative_to_line)?;

        // A space in a query is part of a value and gets encoded, unless the user pasted a request line with ` HTTP/1.1`.
        let is_in_query =
            |blank: &usize| path.text()[..*blank].contains('?') && !path.text().contains(" HTTP/");
        if let Some(blank) = literal_blank(path.text()).filter(|blank| !is_in_query(blank)) {
            return Err(ParseError::new(
                path_start + blank,
                path_start + blank + 1,
                "a path has no blanks",
                "write `%20`",
            ));
        }
        Ok(Self::new(method, path))
    }

    /// Whether `line` is meant as a gRPC call, even if it has mistakes.
    pub fn names_grpc_call(line: &str) -> bool {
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

    /// Parses a gRPC call whose method name is at `start` in the line.
    fn parse_call(method: Method, path: &str, start: usize) -> Result<Self, ParseError> {
        let name = path.trim_start_matches('/');
        let is_valid = |c: char| c.is_alphanumeric() || "_./".contains(c);
        if !name.contains(['/', '.']) || !name.chars().all(is_valid) {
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
    pub fn is_grpc(&self) -> bool {
        self.method.name() == GRPC
    }

    /// A use of the user's WebSocket. It has no path, and the `verb` is one that the engine knows, such as `PING`.
    pub fn on_websocket(verb: &str) -> Self {
        Self::new(Method(verb.to_owned()), Template::literal(""))
    }

    /// Whether it is the handshake of a WebSocket.
    pub fn opens_websocket(&self) -> bool {
        self.method.name() == WEBSOCKET
    }

    /// Whether it [uses](Self::on_websocket) a WebSocket that is open.
    pub fn needs_websocket(&self) -> bool {
        self.syntax.is_none() && self.path.text().is_empty()
    }

    /// The request on one line, for display: `POST /orders/{{ id }}`, or the first words of its commands.
    pub fn line(&self) -> String {
        if self.syntax.is_some()
            && let Some(body) = &self.body
        {
            // Cut between words: a part of a secret would not be masked.
            let mut words: Vec<&str> = body.text().split_whitespace().collect();
            if words.len() > MAX_SHOWN_WORDS {
                words.truncate(MAX_SHOWN_WORDS);
                words.push("...");
            }
            return words.join(" ");
        }
        let path = self.path.text();
        // A gRPC method is shown without its leading slash.
        let path = if self.is_grpc() { &path[1..] } else { path };
        let method = self.method.name();
        if path.is_empty() {
            method.to_owned()
        } else {
            format!("{method} {path}")
        }
    }
}

/// Whether `word` is `package.Service/Method`. The service's capital tells it from a path that lacks its slash, and from a host.
fn is_grpc_method(word: &str) -> bool {
    let is_name = |name: &str| !name.is_empty() && name.chars().all(|c| c.is_alphanumeric() || c == '_');
    word.rsplit_once(['/', '.']).is_some_and(|(service, method)| {
        let service_name = service.rsplit('.').next().unwrap_or_default();
        let has_package = service.contains('.');
        // Without a package, the method needs a capital too. Otherwise `GET/orders`, which only lacks a space, would be a
        // call.
        let is_service = service_name.starts_with(char::is_uppercase)
            && (has_package || method.starts_with(char::is_uppercase));
        is_service && is_name(method) && service.split('.').all(is_name)
    })
}

/// Whether `name` is a valid header name (RFC 9110, section 5.1).
pub(crate) fn is_header_name(name: &str) -> bool {
    let is_token = |byte: u8| byte.is_ascii_alphanumeric() || b"!#$%&'*+-.^_`|~".contains(&byte);
    !name.is_empty() && name.bytes().all(is_token)
}

/// The first blank of a path that is not between braces.
fn literal_blank(path: &str) -> Option<usize> {
    pieces(path)
        .filter(Piece::is_text)
        .find_map(|piece| Some(piece.start + piece.written.find(|c: char| c.is_ascii_whitespace())?))
}

#[cfg(test)]
mod tests;
