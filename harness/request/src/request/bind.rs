//! Resolves what is the same in a request each time that it is sent: its headers, and the format of its body.

use super::bound::{BoundRequest, Message};
use super::multipart::Multipart;
use super::{Method, Request};
use crate::error::ParseError;
use crate::schema::Call;
use crate::scope::{Scope, Values};
use crate::template::{BoundTemplate, Template, Within};

impl Request {
    /// The body's format, from its `Content-Type` or guessed from the text.
    fn body_format(&self, content_type: Option<&str>) -> Within {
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
        let configured = common
            .iter()
            .filter(|(name, _)| !is_own(name))
            .chain(&self.headers);
        let mut headers = Vec::new();
        for (name, value) in configured {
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
        let has_header = |name: &str| header(name).is_some();

        let within = self.body_format(header("Content-Type").as_deref().filter(|kind| !kind.is_empty()));
        let authorities = [authority.to_owned()].into_iter().chain(header("Host")).collect();
        let has_length = has_header("Content-Length");
        let starts_with_value = |body: &Template| body.text().trim_start().starts_with("{{");
        let may_be_json = !has_header("Content-Type")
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
            if wanted && !has_header(name) {
                head.push_str(&format!("{name}: {value}\r\n"));
            }
        }

        headers.retain(|(name, value)| {
            let mut optional = Self::OPTIONAL_HEADERS.iter();
            value.fixed() != Some("") || !optional.any(|known| known.eq_ignore_ascii_case(name))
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

        let mut bound = BoundRequest {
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
        };
        bound.drop_emptied(common);
        Ok(bound)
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
