//! Binds a [`Request`]: does once, before the load starts, the work that is the same for every time it is sent.
//!
//! Binding resolves the names in the request's templates, merges its headers with the common and the default ones, and
//! decides how values are escaped in its body. The resulting [`BoundRequest`] lacks only per-request values.

use super::bound::{BoundRequest, Message};
use super::multipart::Multipart;
use super::{Method, Request};
use crate::error::ParseError;
use crate::piece::split_at_placeholder;
use crate::schema::Call;
use crate::scope::{Scope, Values};
use crate::template::{BoundTemplate, Template, Within};

impl Request {
    /// The body's format, from its `Content-Type` or guessed from the text.
    fn body_format(&self, content_type: Option<&str>) -> Within {
        let Some(body) = &self.body else {
            return Within::Text;
        };
        if self.is_grpc() {
            return Within::Json;
        }
        Within::of_body(content_type, body.text())
    }

    /// Binds the request for the server `authority` (host and port), which is the default `Host` header. The `common` headers
    /// precede the request's own, and are left out where the request has a header of the same name.
    ///
    /// # Errors
    /// If it contains an unknown name; for a gRPC call, also if its message can never match the method's input type.
    pub fn bind(
        &self,
        scope: &Scope,
        authority: &str,
        common: &[(String, Template)],
    ) -> Result<BoundRequest, ParseError> {
        let mut headers = self.bind_headers(scope, common)?;
        let has_header = |name: &str| header_text(&headers, name).is_some();

        let content_type = header_text(&headers, "Content-Type").filter(|text| !text.is_empty());
        let body_format = self.body_format(content_type.as_deref());
        let mut authorities = vec![authority.to_owned()];
        // A server may build the URLs that it returns from the `Host` header, so that name is accepted too.
        authorities.extend(header_text(&headers, "Host"));
        let has_content_length = has_header("Content-Length");
        // If the body is a file chosen per row, or begins with a placeholder, its format is known only when it is sent.
        let starts_with_value = |body: &Template| {
            let (text, rest) = split_at_placeholder(body.text());
            text.trim().is_empty() && !rest.is_empty()
        };
        let detects_json_body = !has_header("Content-Type")
            && (self.row_files.is_some() || self.body.as_ref().is_some_and(starts_with_value));

        let call = self.grpc_call(scope)?;
        let is_grpc = call.is_some();
        if is_grpc && (self.binary.is_some() || self.row_files.is_some() || !self.parts.is_empty()) {
            return Err(ParseError::new(
                0,
                0,
                "the body of a gRPC call is not text",
                "write the message as JSON",
            ));
        }

        let mut default_header_lines = String::new();
        for (name, value) in self.default_headers(scope, authority, body_format) {
            if !has_header(name) {
                default_header_lines.push_str(&format!("{name}: {value}\r\n"));
            }
        }

        // An empty `User-Agent`, for example, has suppressed the default above, and is not sent either.
        headers.retain(|(name, value)| !turns_default_off(name, value));

        let commands = self.bind_commands(scope)?;
        let body = self.body.as_ref();
        let body = body.map(|body| body.bind(scope, body_format)).transpose()?;
        let path = match &call {
            Some(call) => Template::literal(&call.path()),
            None => self.path.clone(),
        };
        let message = call.as_ref().map(|call| Message::new(call, body.as_ref()));

        let path = path.bind(scope, Within::Url)?;
        // In `GET {{ captured }}`, the value is a whole URL. A read-back repeats this split once the capture is known.
        let leading_url = path.split_leading_url(/* captures_url */ false);
        if leading_url.is_none() && self.path.starts_with_url() {
            return Err(ParseError::new(
                0,
                self.path.text().len(),
                "a value that is the whole path or URL takes no filter that encodes it, and cannot be several columns",
                "write `GET {{ captured }}` or `GET {{ row.path }}`",
            ));
        }

        let mut bound = BoundRequest {
            method: if is_grpc {
                Method::post()
            } else {
                self.method.clone()
            },
            path,
            commands,
            leading_url: leading_url.map(Box::new),
            authorities,
            base_paths: Vec::new(),
            captures_url: false,
            binary: self.binary.clone(),
            row_files: self
                .row_files
                .as_ref()
                .map(|files| files.bind(scope).map(Box::new))
                .transpose()?,
            multipart: Multipart::bind(&self.parts, scope)?.map(Box::new),
            default_header_lines: default_header_lines.as_str().into(),
            headers,
            body,
            message: message.transpose()?,
            call: call.map(Box::new),
            has_content_length,
            detects_json_body,
            is_secure: false,
            is_stream: false,
        };
        bound.drop_emptied_headers(common);
        Ok(bound)
    }

    /// Binds the `common` headers that the request does not override, followed by the request's own.
    fn bind_headers(
        &self,
        scope: &Scope,
        common: &[(String, Template)],
    ) -> Result<Vec<(String, BoundTemplate)>, ParseError> {
        let is_overridden = |name: &str| {
            self.headers
                .iter()
                .any(|(other, _)| other.eq_ignore_ascii_case(name))
        };
        let inherited = common.iter().filter(|(name, _)| !is_overridden(name));
        let mut headers = Vec::with_capacity(common.len() + self.headers.len());
        for (name, value) in inherited.chain(&self.headers) {
            check_header(name, value)?;
            headers.push((name.clone(), value.bind(scope, Within::Header)?));
        }
        Ok(headers)
    }

    /// The names and values of the headers that Tally adds unless the user sets them.
    fn default_headers(
        &self,
        scope: &Scope,
        authority: &str,
        body_format: Within,
    ) -> Vec<(&'static str, String)> {
        let user_agent = concat!("tally/", env!("CARGO_PKG_VERSION")).to_owned();
        // `BoundRequest::readdressed` relies on `Host` being the first.
        let mut headers = vec![("Host", authority.to_owned())];
        if self.is_grpc() {
            // gRPC's own headers come first, and its unit `m` is milliseconds (`doc/PROTOCOL-HTTP2.md` of grpc/grpc).
            if !scope.timeout.is_zero() {
                headers.push(("grpc-timeout", format!("{}m", scope.timeout.as_millis().max(1))));
            }
            headers.push(("te", "trailers".to_owned()));
            headers.push(("Content-Type", "application/grpc".to_owned()));
            headers.push(("User-Agent", user_agent));
        } else {
            headers.push(("User-Agent", user_agent));
            headers.push(("Accept", "*/*".to_owned()));
            if self.body.is_some() && body_format == Within::Json {
                headers.push(("Content-Type", "application/json".to_owned()));
            }
        }
        headers
    }

    /// Looks the gRPC method up in the service's schema; `None` if the request is not gRPC.
    fn grpc_call(&self, scope: &Scope) -> Result<Option<Call>, ParseError> {
        if !self.is_grpc() {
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

    /// Splits the body into commands and binds each of their arguments. The list is empty for HTTP and gRPC.
    fn bind_commands(&self, scope: &Scope) -> Result<Vec<Vec<BoundTemplate>>, ParseError> {
        let (Some(syntax), Some(body)) = (self.syntax, &self.body) else {
            return Ok(Vec::new());
        };
        // The caller also binds the body as a whole, to show what was sent. Forking the seeds gives both copies the same
        // generated values, such as `{{ uuid }}`.
        let scope = &Scope {
            draws: scope.draws.fork(),
            ..scope.clone()
        };
        let bind = |command: &Vec<Template>| {
            command
                .iter()
                .map(|word| word.bind(scope, crate::command::argument_format(word)))
                .collect()
        };
        syntax.split(body.text())?.iter().map(bind).collect()
    }
}

/// The value of the header `name`, rendered without per-request values.
fn header_text(headers: &[(String, BoundTemplate)], name: &str) -> Option<String> {
    let (_, value) = headers
        .iter()
        .find(|(other, _)| other.eq_ignore_ascii_case(name))?;
    let mut text = String::new();
    value.write(&Values::NONE, &mut text);
    Some(text)
}

/// Whether the user has emptied a header that Tally would add by default.
fn turns_default_off(name: &str, value: &BoundTemplate) -> bool {
    let is_optional = Request::OPTIONAL_HEADERS
        .iter()
        .any(|optional| optional.eq_ignore_ascii_case(name));
    is_optional && value.fixed() == Some("")
}

/// Rejects a header that would change where the server thinks a header or the body ends.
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
