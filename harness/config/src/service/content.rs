//! The headers and the body of a request.

use std::path::{Path, PathBuf};

use tally_request::{Part, Request, Template, has_placeholder, media_type};

use super::structured::Structured;
use crate::diagnose::Diagnostics;
use crate::keys;
use crate::keys::{Kind, Reader, Table};

/// The keys that give a body.
pub(super) const BODIES: [&str; 4] = ["body", "body_file", "form", "multipart"];

keys! {
    #[derive(Default)]
    pub(crate) struct Content in "a request" {
        /// Request headers, in addition to those of `[target]`. A list repeats a header. An empty one removes a header of that
        /// name that `[target]`, the load or Tally would send: `authorization = ""`.
        headers: Vec<(String, Template)> = Kind::Headers;
        /// The request body. A table or a list is sent as JSON.
        body: Option<Structured>;
        /// A file with the request body, instead of `body`. A text file may contain placeholders; a binary file is sent unchanged, and so is one that the row chooses: `orders/{{ row.file }}`.
        body_file: Option<PathBuf>;
        /// The fields of a URL-encoded form, instead of `body`: `{ user = "{{ row.user }}" }`. A list repeats a field.
        form: Vec<FormField> = Kind::Headers;
        /// The fields and files of a `multipart/form-data` body, instead of `body`.
        multipart: Vec<Table<PartKeys>>;
    }

    pub(crate) struct PartKeys in "`multipart`" {
        /// The name of the field.
        name: String;
        /// Its text.
        value: Option<Template>;
        /// A file to upload unchanged, instead of `value`. The row may choose it: `photos/{{ row.file }}`.
        file: Option<PathBuf>;
        /// The file name that the server sees. Default: that of `file`.
        filename: Option<Template>;
        /// The media type of the part. Default: for a file, by its extension.
        content_type: Option<String>;
    }
}

/// A field of a form; unlike a header, it may have any name.
pub(crate) struct FormField {
    name: String,
    value: Template,
}

impl crate::FromValue for FormField {
    fn from_value(field: &crate::Field<'_>, diagnostics: &mut Diagnostics) -> Option<Self> {
        Some(Self {
            name: field.name.to_owned(),
            value: Template::from_value(field, diagnostics)?,
        })
    }
}

impl Content {
    /// Adds the headers and body to the `request` of `table`, which is no step.
    pub(super) fn apply_to_request(
        &self,
        request: Option<&Request>,
        table: &Reader,
        diagnostics: &mut Diagnostics,
    ) -> Option<Request> {
        if request.is_some_and(Request::opens_websocket) {
            table
                .invalid("request", "F0210", "only a step can open a WebSocket", diagnostics)
                .label("here")
                .help("write `steps = [{ request = \"WS /chat\" }, { send = \"hello\", wait = \"body == 'hello'\" }]`");
        }
        self.apply_to_step(request, table, diagnostics)
    }

    /// Adds the headers and body to the `request` of a step.
    pub(super) fn apply_to_step(
        &self,
        request: Option<&Request>,
        table: &Reader,
        diagnostics: &mut Diagnostics,
    ) -> Option<Request> {
        let keys = [&["headers"][..], &BODIES].concat();
        table.refuse_without(&keys, "request", diagnostics);
        let mut request = request?.clone();
        let is_command = request.syntax.is_some();
        let is_grpc = request.is_grpc();
        if is_command {
            table.refuse(
                &keys,
                "it only applies to HTTP: write the whole command in `request`",
                diagnostics,
            );
        } else if request.opens_websocket() {
            table.refuse(
                &BODIES,
                "a handshake has no body; a later step has `send`",
                diagnostics,
            );
        } else if is_grpc {
            table.refuse(
                &["form", "multipart"],
                "write the message as JSON in `body`",
                diagnostics,
            );
        }

        let mut bodies = BODIES.into_iter().filter(|key| table.has(key));
        if let (Some(first), Some(second)) = (bodies.next(), bodies.next()) {
            let message = format!("a request has `{first}` or `{second}`, not both");
            table.refuse_together([first, second], &message, "leave one of them out", diagnostics);
        }

        request.headers = self.headers.clone();
        request.body = self.body.as_ref().map(|body| body.0.clone()).or(request.body);
        request.body_file = self.body_file.clone();
        request.parts = self
            .multipart
            .iter()
            .map(|table| read_part(table, diagnostics))
            .collect();
        if table.has("form") {
            let fields: Vec<_> = self
                .form
                .iter()
                .map(|field| (field.name.clone(), field.value.clone()))
                .collect();
            request.body = Template::form(&fields).ok();
        }

        let is_content_type = |(name, value): &(String, Template), content_type: &str| {
            name.eq_ignore_ascii_case("content-type") && value.text().starts_with(content_type)
        };
        // A user's multipart content type is dropped, because it lacks Tally's boundary. A user's form content type is
        // kept.
        if table.has("multipart") {
            request
                .headers
                .retain(|header| !is_content_type(header, "multipart/form-data"));
        } else if request
            .headers
            .iter()
            .any(|header| is_content_type(header, "application/x-www-form-urlencoded"))
        {
            return Some(request);
        }
        // For multipart, an empty content type overrides the one in `[target]`. The real value contains the boundary,
        // and is added with the body.
        for (key, content_type) in [("form", "application/x-www-form-urlencoded"), ("multipart", "")] {
            if !table.has(key) {
                continue;
            }
            let was_added =
                add_header_if_absent(&mut request, "content-type", &Template::literal(content_type));
            if !was_added {
                let message = format!("`{key}` sets the header `content-type` itself");
                table
                    .invalid("headers", "F0210", message, diagnostics)
                    .label("here")
                    .help("remove that header");
            }
        }
        Some(request)
    }
}

/// Adds a header, unless the request has one of that name. Returns whether it did.
fn add_header_if_absent(request: &mut Request, name: &str, value: &Template) -> bool {
    let is_new = !request
        .headers
        .iter()
        .any(|(existing, _)| existing.eq_ignore_ascii_case(name));
    if is_new {
        request.headers.push((name.to_owned(), value.clone()));
    }
    is_new
}

fn read_part(table: &Table<PartKeys>, diagnostics: &mut Diagnostics) -> Part {
    let keys = &table.keys;
    if table.has("value") == table.has("file") {
        table.report_incomplete(
            "a part has either `value` or `file`",
            "write `{ name = \"photo\", file = \"cat.png\" }`",
            diagnostics,
        );
    }
    // The name and the type of a file that the row chooses are known only when it is sent.
    let file = keys.file.as_deref().filter(|file| !has_placeholder(file));
    let default_filename = file
        .and_then(Path::file_name)
        .map(|name| Template::literal(&name.to_string_lossy()));
    Part {
        name: keys.name.clone(),
        value: keys.value.clone(),
        file: keys.file.clone(),
        content: None,
        row_files: None,
        filename: keys.filename.clone().or(default_filename),
        content_type: keys.content_type.clone().or_else(|| file.map(media_type)),
    }
}
