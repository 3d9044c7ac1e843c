//! Writes a request as HTTP/1.1 bytes, filling in the values that differ from one request to the next.
//!
//! A read-back can use a value captured from the response to its write: `GET {{ captured }}` follows a `Location`
//! header, for example.

use bytes::Bytes;

use super::multipart::Multipart;
use super::row_files::BoundRowFiles;
use super::{Binary, Method};
use crate::check::BoundCheck;
use crate::error::ParseError;
use crate::location::{encode_illegal, foreign_origin, resolve, split_origin};
use crate::schema::Call;
use crate::scope::Values;
use crate::template::{BoundTemplate, Template};

/// A smaller body is cheaper to copy than to send with a system call of its own.
const MIN_SHARED_BYTES: usize = 32 << 10;

thread_local! {
    /// The buffer for the head of a request, kept so that writing one allocates nothing.
    static HEAD_BUFFER: std::cell::Cell<String> = const { std::cell::Cell::new(String::new()) };
}

/// A request with everything resolved except the per-request values.
///
/// A targets file makes millions of these, so the large parts that few requests have are boxed.
#[derive(Clone, Debug)]
pub struct BoundRequest {
    pub(super) method: Method,
    pub(super) path: BoundTemplate,
    /// The arguments of each command; empty for HTTP and gRPC.
    pub(super) commands: Vec<Vec<BoundTemplate>>,
    /// For a path such as `{{ captured }}?full=1`: the value that is a whole path or URL, and the text after it. If set, it
    /// is written in place of `path`.
    pub(super) leading_url: Option<Box<(BoundTemplate, BoundTemplate)>>,
    /// The host and port of the server's URL, followed by the user's `Host` header if there is one.
    pub(super) authorities: Vec<String>,
    /// The paths of the load's requests, which a relative captured URL is resolved against.
    pub(super) base_paths: Vec<BoundTemplate>,
    /// Whether the captured value is known to be a URL.
    pub(super) captures_url: bool,
    /// Default headers that the user did not set.
    pub(super) default_header_lines: Box<str>,
    pub(super) headers: Vec<(String, BoundTemplate)>,
    pub(super) body: Option<BoundTemplate>,
    pub(super) binary: Option<Binary>,
    pub(super) row_files: Option<Box<BoundRowFiles>>,
    pub(super) multipart: Option<Box<Multipart>>,
    /// The gRPC method, if the request is a gRPC call.
    pub(super) call: Option<Box<Call>>,
    /// For a gRPC call: the protobuf message that the body describes.
    pub(super) message: Option<Message>,
    /// Whether the user has set `Content-Length`.
    pub(super) has_content_length: bool,
    /// Whether each body is tested for being JSON, because no `Content-Type` is set and the format depends on the values.
    pub(super) detects_json_body: bool,
    /// Whether it is sent over TLS.
    pub is_secure: bool,
    /// Whether the experiment says that its response is a stream.
    pub is_stream: bool,
}

/// The protobuf message of a gRPC call.
#[derive(Clone, Debug)]
pub(super) enum Message {
    /// Encoded once, because the body has no per-request values.
    Fixed(Vec<u8>),
    /// Encoded from the body for each request.
    PerRequest,
}

impl Message {
    pub(super) fn new(call: &Call, body: Option<&BoundTemplate>) -> Result<Self, ParseError> {
        let fixed_json = match body {
            Some(body) => body.fixed(),
            None => Some(""),
        };
        let Some(json) = fixed_json else {
            return Ok(Self::PerRequest);
        };
        // An empty body is an empty message.
        let json = if json.trim().is_empty() { "{}" } else { json };
        let mut message = Vec::new();
        match call.write(json, &mut message) {
            Ok(()) => Ok(Self::Fixed(message)),
            Err(why) => Err(body_mismatch(json, &why.to_string())),
        }
    }
}

fn is_json_document(body: &[u8]) -> bool {
    str::from_utf8(body).is_ok_and(|text| {
        text.trim_start().starts_with(['{', '[']) && crate::json::Json::parse(text).is_some()
    })
}

/// The error for a body that does not match the gRPC message type.
fn body_mismatch(json: &str, why: &str) -> ParseError {
    ParseError::new(
        0,
        json.len(),
        format!("the body does not fit: {why}"),
        "write the message as JSON, with the fields of its type",
    )
}

fn unusable_capture(captured: &str, why: &str) -> ParseError {
    let message = format!("the captured value `{}` {why}", captured.escape_debug());
    ParseError::new(
        0,
        0,
        message,
        "`GET {{ captured }}` follows a URL on the same server",
    )
}

impl crate::response::HasUrl for BoundRequest {
    fn url(&self, values: &Values<'_>, redirected: Option<&str>) -> Option<String> {
        let scheme = if self.is_secure { "https" } else { "http" };
        let mut url = format!("{scheme}://{}", self.authorities.first()?);
        match redirected {
            Some(target) if target.starts_with('/') => url.push_str(target),
            Some(whole) => whole.clone_into(&mut url),
            None => self.write_target(values, &mut url).ok()?,
        }
        Some(url)
    }
}

impl BoundRequest {
    /// What it calls, if it is a gRPC call.
    pub fn call(&self) -> Option<&Call> {
        self.call.as_deref()
    }

    /// The arguments of each command; none for HTTP and gRPC.
    pub fn commands(&self) -> &[Vec<BoundTemplate>] {
        &self.commands
    }

    /// The body as the experiment writes it, before any encoding.
    pub fn body_text(&self, values: &Values<'_>) -> String {
        let mut text = String::new();
        if let Some(body) = &self.body {
            body.write(values, &mut text);
        }
        text
    }

    /// The [marks](crate::Generator::is_mark) that it sends: those that it generates, and the values of the variables with these
    /// indices.
    pub fn marks(&self, values: &Values<'_>, variables: &[usize]) -> Vec<String> {
        let parts = self.multipart.iter().flat_map(|multipart| multipart.templates());
        let headers = self.headers.iter().map(|(_, value)| value);
        let templates = self.body.iter().chain([&self.path]).chain(parts).chain(headers);
        templates
            .flat_map(|template| template.marks(values, variables))
            .collect()
    }

    /// Whether the message is encoded per request, so that encoding may fail for some values.
    pub const fn is_encoded_per_request(&self) -> bool {
        matches!(self.message, Some(Message::PerRequest))
    }

    /// Whether the path begins with a value from the user's data, such as `{{ row.path }}`, which may be invalid in some rows.
    pub fn has_user_supplied_path(&self) -> bool {
        self.path.starts_with_user_supplied_value()
    }

    /// Makes this the read-back of a load with these `requests` and this `capture`.
    pub fn make_read_back_of<'a>(
        &mut self,
        requests: impl IntoIterator<Item = &'a Self>,
        capture: Option<&BoundCheck>,
    ) {
        self.captures_url = capture.is_some_and(BoundCheck::is_location);
        self.leading_url = self.path.split_leading_url(self.captures_url).map(Box::new);
        if self.leading_url.is_some() {
            self.base_paths = requests.into_iter().map(|request| request.path.clone()).collect();
            self.base_paths.dedup();
        }
    }

    /// Removes each empty header that overrides an `inherited` one. That is how a request turns a common header off.
    pub fn drop_emptied_headers(&mut self, inherited: &[(String, Template)]) {
        self.headers
            .retain(|(name, value)| value.fixed() != Some("") || !has_nonempty_header(inherited, name));
    }

    /// If these values make the request follow a URL on another server: whether that URL is `https`, and its host and port.
    pub fn foreign_origin(&self, values: &Values<'_>) -> Option<(bool, String)> {
        let (captured, rest) = self.leading_url.as_deref()?;
        let mut url = String::new();
        captured.write(values, &mut url);
        rest.write(values, &mut url);
        foreign_origin(&url, &self.authorities, self.is_secure)
    }

    /// The same request to another server. It must not have a `Host` header of its own.
    #[must_use]
    pub fn readdressed(&self, is_secure: bool, authority: &str) -> Self {
        // `Request::default_headers` puts `Host` first.
        let (_host_line, other_lines) = self.default_header_lines.split_once("\r\n").unwrap_or_default();
        Self {
            default_header_lines: format!("Host: {authority}\r\n{other_lines}").into(),
            authorities: vec![authority.to_owned()],
            is_secure,
            ..self.clone()
        }
    }

    /// Appends the request target, which has one of three sources:
    /// - an ordinary path template, such as `/orders/{{ id }}`;
    /// - a whole path from the user's data, such as `{{ row.path }}`;
    /// - a URL from a response, such as `{{ captured }}`.
    fn write_target(&self, values: &Values<'_>, out: &mut String) -> Result<(), ParseError> {
        let Some((value, rest)) = self.leading_url.as_deref() else {
            if self.captures_url && values.captured.contains('/') && self.path.has_captured_segment() {
                return Err(unusable_capture(
                    values.captured,
                    "is a URL, and the read-back uses it as one segment of a path",
                ));
            }
            self.path.write(values, out);
            return Ok(());
        };
        if self.has_user_supplied_path() {
            return self.write_user_supplied_path(value, rest, values, out);
        }
        self.write_captured_url(value, rest, values, out)
    }

    /// Appends the path and query of a URL from a response. The URL may be relative, and must be on the same server.
    fn write_captured_url(
        &self,
        value: &BoundTemplate,
        rest: &BoundTemplate,
        values: &Values<'_>,
        out: &mut String,
    ) -> Result<(), ParseError> {
        let mut captured = String::new();
        value.write(values, &mut captured);
        if captured.trim().is_empty() {
            return Err(unusable_capture(&captured, "is empty"));
        }
        let mut url = captured.clone();
        rest.write(values, &mut url);

        let base_paths = self.base_paths.iter().map(|base| {
            let mut path = String::new();
            base.write(values, &mut path);
            path
        });
        let target = resolve(&url, &self.authorities, base_paths);
        out.push_str(&target.map_err(|why| unusable_capture(&captured, &why))?);
        Ok(())
    }

    /// Appends a path that the user supplied, such as `{{ row.path }}`. It is not normalized: in an access log, `//a` names
    /// no host, and `/a/../b` is what the client sent.
    fn write_user_supplied_path(
        &self,
        value: &BoundTemplate,
        rest: &BoundTemplate,
        values: &Values<'_>,
        out: &mut String,
    ) -> Result<(), ParseError> {
        let mut given = String::new();
        value.write(values, &mut given);
        let given = given.split('#').next().unwrap_or_default();
        let mut target = encode_illegal(given).into_owned();
        rest.write(values, &mut target);

        let resolved = if target.starts_with('/') {
            Ok(target)
        } else if given.contains("://") {
            // Resolving only shows that the URL is on this server; its result is normalized.
            resolve(&target, &self.authorities, std::iter::empty()).map(|_| split_origin(&target).1)
        } else {
            Err("does not begin with `/`".to_owned())
        };
        out.push_str(&resolved.map_err(|why| {
            ParseError::new(
                0,
                0,
                format!("the path `{}` {why}", given.escape_debug()),
                "give a path such as `/items/1`, or a URL of the target; for a path without its first slash, write `/{{ row.path | raw }}`",
            )
        })?);
        Ok(())
    }

    /// Checks that the request can be written with these values.
    ///
    /// # Errors
    /// If a captured URL cannot be followed, or a gRPC message does not fit its type.
    pub fn check(&self, values: &Values<'_>) -> Result<(), ParseError> {
        self.write_target(values, &mut String::new())?;
        if !self.is_encoded_per_request() {
            return Ok(());
        }
        let (Some(call), Some(body)) = (&self.call, &self.body) else {
            return Ok(());
        };
        let mut json = String::new();
        body.write(values, &mut json);
        call.write(&json, &mut Vec::new())
            .map_err(|why| body_mismatch(&json, &why.to_string()))
    }

    /// Appends the request as HTTP/1.1; nothing if [`Self::check`] fails.
    pub fn write(&self, values: &Values<'_>, out: &mut Vec<u8>) {
        for piece in self.write_sharing(values, out) {
            out.extend_from_slice(&piece);
        }
    }

    /// Like [`Self::write`], but a large body is returned instead of appended, in pieces that share their memory with its files.
    pub fn write_sharing(&self, values: &Values<'_>, out: &mut Vec<u8>) -> Vec<Bytes> {
        let mut head = HEAD_BUFFER.take();
        head.clear();
        let mut upload = Vec::new();
        if self.write_head(values, &mut head).is_ok() {
            match &self.call {
                Some(call) => self.write_call(call, values, &head, out),
                None => upload = self.write_with_body(values, &mut head, out),
            }
        }
        HEAD_BUFFER.set(head);
        upload
    }

    /// Appends a [use of a WebSocket](super::Request::on_websocket): its verb, an empty line and its message.
    pub fn write_message(&self, values: &Values<'_>, out: &mut Vec<u8>) {
        out.extend_from_slice(self.method.name().as_bytes());
        out.extend_from_slice(b"\r\n\r\n");
        let file = match &self.row_files {
            Some(files) => files.choose(values).map(|(_, content)| content),
            None => self.binary.as_ref(),
        };
        if let Some(file) = file {
            out.extend_from_slice(file.bytes());
        } else if let Some(body) = &self.body {
            let mut text = HEAD_BUFFER.take();
            text.clear();
            body.write(values, &mut text);
            out.extend_from_slice(text.as_bytes());
            HEAD_BUFFER.set(text);
        }
    }

    /// Appends the request line, and the headers that do not depend on the body.
    fn write_head(&self, values: &Values<'_>, head: &mut String) -> Result<(), ParseError> {
        head.push_str(self.method.name());
        head.push(' ');
        self.write_target(values, head)?;
        head.push_str(" HTTP/1.1\r\n");
        head.push_str(&self.default_header_lines);
        for (name, value) in &self.headers {
            head.push_str(name);
            head.push_str(": ");
            value.write(values, head);
            head.push_str("\r\n");
        }
        if let Some(jar) = values.cookies {
            jar.write(head);
        }
        Ok(())
    }

    /// Completes `head` and appends it. Appends the body too, unless it is returned.
    fn write_with_body(&self, values: &Values<'_>, head: &mut String, out: &mut Vec<u8>) -> Vec<Bytes> {
        let mut rendered = String::new();
        // If there are any, they are the body.
        let mut pieces = Vec::new();
        let file = match &self.row_files {
            Some(files) => files.choose(values).map(|(_, content)| content),
            None => self.binary.as_ref(),
        };
        let content: Option<&[u8]> = if let Some(multipart) = &self.multipart {
            pieces = multipart.render(values, head);
            Some(&[])
        } else if file.is_some() || self.row_files.is_some() {
            pieces.extend(
                file.filter(|file| file.0.len() >= MIN_SHARED_BYTES)
                    .map(|file| file.0.clone()),
            );
            file.map(Binary::bytes)
        } else if let Some(body) = &self.body
            && let Some(fixed) = body.fixed()
        {
            if fixed.len() >= MIN_SHARED_BYTES {
                pieces.extend(body.shared());
            }
            Some(fixed.as_bytes())
        } else if let Some(body) = &self.body {
            body.write(values, &mut rendered);
            Some(rendered.as_bytes())
        } else if matches!(self.method.name(), "POST" | "PUT" | "PATCH") {
            // These methods are expected to have a body, so they get `Content-Length: 0`.
            Some(&[])
        } else {
            None
        };

        if self.detects_json_body && content.is_some_and(is_json_document) {
            head.push_str("Content-Type: application/json\r\n");
        }
        let copied = content.filter(|_| pieces.is_empty()).unwrap_or_default();
        let shared_length: usize = pieces.iter().map(Bytes::len).sum();
        if content.is_some() && !self.has_content_length {
            let length = copied.len() + shared_length;
            let _ = std::fmt::Write::write_fmt(head, format_args!("Content-Length: {length}\r\n"));
        }
        head.push_str("\r\n");
        out.extend_from_slice(head.as_bytes());
        out.extend_from_slice(copied);
        if shared_length < MIN_SHARED_BYTES {
            for piece in pieces.drain(..) {
                out.extend_from_slice(&piece);
            }
        }
        pieces
    }

    /// Appends `head` and the encoded gRPC message, or nothing if encoding fails. HTTP/2 needs no `Content-Length`.
    fn write_call(&self, call: &Call, values: &Values<'_>, head: &str, out: &mut Vec<u8>) {
        let start = out.len();
        out.extend_from_slice(head.as_bytes());
        out.extend_from_slice(b"\r\n");
        if let Some(Message::Fixed(message)) = &self.message {
            out.extend_from_slice(message);
        } else if let Some(body) = &self.body {
            let mut json = String::new();
            body.write(values, &mut json);
            if call.write(&json, out).is_err() {
                out.truncate(start);
            }
        }
    }
}

/// Whether one of `headers` has this name, and is not empty.
fn has_nonempty_header(headers: &[(String, Template)], name: &str) -> bool {
    headers
        .iter()
        .any(|(other, value)| other.eq_ignore_ascii_case(name) && !value.text().is_empty())
}
