//! A response as checks see it.

use std::borrow::Cow;
use std::cell::OnceCell;
use std::fmt;
use std::sync::OnceLock;
use std::time::Duration;

use serde_json::Value;

use crate::charset::{self, BodyText};
use crate::error::Undecodable;
use crate::json::{Document, Json, ScanError, unquote_documents};
use crate::schema::Call;
use crate::scope::Values;
use crate::{Code, Status};

/// Finds the first header of a name, whatever its case.
pub type Headers<'a> = dyn Fn(&str) -> Option<&'a str> + 'a;

/// A request, as far as a check of its response needs it.
pub trait HasUrl {
    /// Its URL, or that of the target to which it was `redirected`.
    fn url(&self, values: &Values<'_>, redirected: Option<&str>) -> Option<String>;
}

/// Gives a body without chunks and decompressed, or why it cannot be decoded. It is called each time that the body is needed.
pub type BodySource<'a> = dyn Fn() -> Result<&'a [u8], Undecodable> + 'a;

/// The forms in which checks read a body. Each is computed on first use.
#[derive(Debug, Default)]
pub struct ParsedBody {
    text: OnceLock<Result<BodyText, String>>,
    document: OnceLock<Result<Document, Unreadable>>,
    tree: OnceLock<Result<Value, Unreadable>>,
}

#[derive(Clone)]
enum Body<'a> {
    /// The decoded body, or why it cannot be decoded.
    Given(Result<&'a [u8], String>),
    OnDemand(&'a BodySource<'a>),
}

/// The response to one request.
pub struct ResponseView<'a> {
    status: Status,
    headers: &'a Headers<'a>,
    body: Body<'a>,
    /// The gRPC call that this is the response to, if the body is a protobuf message.
    call: Option<&'a Call>,
    took: Duration,
    /// Used unless there is a `shared` one.
    parsed: ParsedBody,
    shared: Option<&'a dyn Fn() -> Option<&'a ParsedBody>>,
    /// The size of a body that was counted but not kept.
    pub discarded_bytes: Option<usize>,
    /// Whether the experiment says that it is a stream. JSON Lines are then a list, even if there is only one.
    pub is_stream: bool,
    /// Whether its media type is that of JSON Lines.
    pub is_json_lines: bool,
    /// It is known to declare no other charset, so a body in UTF-8 needs no copy.
    pub may_be_utf8: bool,
    utf8: OnceCell<Option<&'a str>>,
    with_embedded_json: OnceCell<Option<Box<Self>>>,
    /// The request and, if it was redirected, its final target. Both are needed for `response.url`.
    pub(crate) source: Option<(&'a dyn HasUrl, Option<&'a str>)>,
}

/// Why a condition cannot read what it needs from a response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Unreadable {
    /// The service sent something other than JSON.
    NotJson,
    /// The cause lies with Tally: an encoding, a schema or a limit.
    Undecided(String),
}

impl From<ScanError> for Unreadable {
    fn from(error: ScanError) -> Self {
        match error {
            ScanError::NotJson => Self::NotJson,
            ScanError::TooLong => Self::Undecided("as JSON, the body is longer than 4 GiB".to_owned()),
        }
    }
}

impl fmt::Debug for ResponseView<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Answer")
            .field("status", &self.status)
            .finish_non_exhaustive()
    }
}

impl<'a> ResponseView<'a> {
    /// Creates an HTTP response. `body` is already dechunked and decompressed; `took` counts from when the request was due.
    pub fn new(status: u16, headers: &'a Headers<'a>, body: &'a [u8], took: Duration) -> Self {
        Self::from_parts(Status::Http(status), headers, Body::Given(Ok(body)), took)
    }

    /// Like [`Self::new`], with a body that is decoded only if a condition reads it.
    pub fn on_demand(
        status: u16,
        headers: &'a Headers<'a>,
        body: &'a BodySource<'a>,
        took: Duration,
    ) -> Self {
        Self::from_parts(Status::Http(status), headers, Body::OnDemand(body), took)
    }

    /// Creates the response to a gRPC call, with its message if there is one. The message is decoded when a check needs it.
    pub fn of_call(
        code: Code,
        headers: &'a Headers<'a>,
        message: Option<(&'a Call, &'a [u8])>,
        took: Duration,
    ) -> Self {
        let body = message.map_or(&[][..], |(_, message)| message);
        Self {
            call: message.map(|(call, _)| call),
            ..Self::from_parts(Status::Grpc(code), headers, Body::Given(Ok(body)), took)
        }
    }

    /// Creates the response to commands; `body` is JSON.
    pub fn of_commands(status: Status, headers: &'a Headers<'a>, body: &'a [u8], took: Duration) -> Self {
        Self::from_parts(status, headers, Body::Given(Ok(body)), took)
    }

    /// Creates a response whose body cannot be decoded. Conditions on its status, headers and duration work as usual; those that
    /// need the body are [`crate::CheckOutcome::Undecided`] with `why`. `status` is a [`Status`], a [`Code`] or a `u16`.
    pub fn undecodable(
        status: impl Into<Status>,
        headers: &'a Headers<'a>,
        why: String,
        took: Duration,
    ) -> Self {
        Self::from_parts(status.into(), headers, Body::Given(Err(why)), took)
    }

    fn from_parts(status: Status, headers: &'a Headers<'a>, body: Body<'a>, took: Duration) -> Self {
        Self {
            status,
            headers,
            body,
            call: None,
            took,
            parsed: ParsedBody::default(),
            shared: None,
            with_embedded_json: OnceCell::new(),
            source: None,
            discarded_bytes: None,
            is_stream: false,
            is_json_lines: false,
            may_be_utf8: false,
            utf8: OnceCell::new(),
        }
    }

    /// Names its `request`, and the target that redirects led to, for `response.url`.
    pub const fn set_source(&mut self, request: &'a dyn HasUrl, redirected: Option<&'a str>) {
        self.source = Some((request, redirected));
    }

    /// Keeps what is parsed in `shared`, so that the next view of the same response to the same request need not parse it again.
    #[must_use]
    pub const fn sharing(mut self, shared: &'a dyn Fn() -> Option<&'a ParsedBody>) -> Self {
        self.shared = Some(shared);
        self
    }

    fn parsed(&self) -> &ParsedBody {
        self.shared.and_then(|shared| shared()).unwrap_or(&self.parsed)
    }

    /// The HTTP or gRPC status.
    pub const fn status(&self) -> Status {
        self.status
    }

    /// The first header of a name, whatever its case.
    pub fn header(&self, name: &str) -> Option<&'a str> {
        (self.headers)(name)
    }

    /// The body as text for a message; empty if it cannot be decompressed.
    pub fn text(&self) -> Cow<'_, str> {
        match self.text_to_search("") {
            Ok(text) => text.into(),
            // Its secrets must still be found.
            Err(_) => crate::decode::lossy(self.content().unwrap_or_default()),
        }
    }

    /// Length of the decoded body in bytes; 0 if it cannot be decoded.
    pub fn size(&self) -> usize {
        self.bytes().map_or(0, <[u8]>::len)
    }

    /// From when the request was due to the end of its response.
    pub const fn took(&self) -> Duration {
        self.took
    }

    /// The body as a JSON tree, with numbers rounded to floats; none if it is not JSON.
    pub fn json(&self) -> Option<&Value> {
        self.tree().ok()
    }

    /// Whether the body is a gRPC message.
    pub(crate) const fn is_grpc_message(&self) -> bool {
        self.call.is_some()
    }

    /// The decoded body.
    pub(crate) fn bytes(&self) -> Result<&'a [u8], Unreadable> {
        self.decoded().map_err(Unreadable::Undecided)
    }

    fn decoded(&self) -> Result<&'a [u8], String> {
        match &self.body {
            Body::Given(body) => body.clone(),
            Body::OnDemand(decode) => decode().map_err(|error| error.0),
        }
    }

    /// What `body` means in a condition: the decoded body, or a gRPC message as JSON.
    pub(crate) fn content(&self) -> Result<&[u8], Unreadable> {
        match self.call {
            Some(_) => Ok(self.raw_json()?.text().as_bytes()),
            None => self.bytes(),
        }
    }

    /// [`Self::content`] as text, for a comparison with the text or pattern `wanted`.
    pub(crate) fn text_to_search(&self, wanted: &str) -> Result<&str, Unreadable> {
        if self.call.is_some() {
            return Ok(self.raw_json()?.text());
        }
        let as_utf8 = || charset::borrow_utf8(self.decoded().ok()?);
        if self.may_be_utf8
            && let Some(text) = self.utf8.get_or_init(as_utf8)
        {
            return Ok(text);
        }
        let body = self.body_text()?;
        if body.is_only_ascii_known && !wanted.is_ascii() {
            let why = "the body is not UTF-8 and declares no charset, so it can be compared only with ASCII";
            return Err(Unreadable::Undecided(why.to_owned()));
        }
        Ok(&body.text)
    }

    fn body_text(&self) -> Result<&BodyText, Unreadable> {
        let decode = || charset::decode(self.decoded()?, self.header("content-type").unwrap_or_default());
        let text = self.parsed().text.get_or_init(decode).as_ref();
        text.map_err(|why| Unreadable::Undecided(why.clone()))
    }

    /// The body as JSON, scanned once.
    pub(crate) fn document(&self) -> Result<&Document, Unreadable> {
        let document = self.parsed().document.get_or_init(|| self.body_as_json());
        document.as_ref().map_err(Clone::clone)
    }

    /// The text of [`Self::document`].
    pub(crate) fn raw_json(&self) -> Result<Json<'_>, Unreadable> {
        Ok(self.document()?.root().json())
    }

    /// The body as a tree; built once.
    pub(crate) fn tree(&self) -> Result<&Value, Unreadable> {
        let tree = self.parsed().tree.get_or_init(|| {
            serde_json::from_str(self.raw_json()?.text()).map_err(|error| {
                Unreadable::Undecided(format!(
                    "a path with wildcards or filters cannot search this JSON: {error}"
                ))
            })
        });
        tree.as_ref().map_err(Clone::clone)
    }

    /// The reply to commands with the JSON documents in its strings parsed, if it has any. Redis, and a `text` column, return JSON
    /// as a string.
    pub(crate) fn with_embedded_json_parsed(&self) -> Option<&Self> {
        let build = || {
            let is_command_reply = matches!(self.status, Status::Named(..));
            if !is_command_reply {
                return None;
            }
            let text = unquote_documents(self.raw_json().ok()?.text())?;
            Some(Box::new(Self {
                parsed: ParsedBody {
                    document: OnceLock::from(Document::parse(text).map_err(Unreadable::from)),
                    ..ParsedBody::default()
                },
                // Only one level of embedded JSON is parsed.
                with_embedded_json: OnceCell::from(None),
                ..Self::from_parts(self.status, self.headers, self.body.clone(), self.took)
            }))
        };
        self.with_embedded_json.get_or_init(build).as_deref()
    }

    pub(crate) fn is_event_stream(&self) -> bool {
        self.header("content-type")
            .is_some_and(|kind| kind.to_ascii_lowercase().starts_with("text/event-stream"))
    }

    fn body_as_json(&self) -> Result<Document, Unreadable> {
        let bytes = self.bytes()?;
        if let Some(call) = self.call {
            let message = call.read(bytes).map_err(|error| Unreadable::Undecided(error.0))?;
            return Ok(Document::parse(message.to_string())?);
        }
        // RFC 8259, section 8.1, lets a parser ignore a byte order mark.
        let (text, is_exact) = match str::from_utf8(bytes.strip_prefix(b"\xef\xbb\xbf").unwrap_or(bytes)) {
            // JSON is UTF-8 whatever its header says, unless it cannot be. No JSON has a NUL, but UTF-16 does.
            Ok(text) if memchr::memchr(0, bytes).is_none() => (text, true),
            _ => {
                let text = self.body_text()?.text.as_str();
                let is_exact = !text.contains(char::REPLACEMENT_CHARACTER);
                (text, is_exact)
            }
        };
        if self.is_stream && self.is_json_lines {
            let list = crate::events::lines_to_json(text).ok_or(Unreadable::NotJson)?;
            return Ok(Document::parse(list)?);
        }

        let document = Document::parse(text);
        if !matches!(document, Err(ScanError::NotJson)) {
            if is_exact {
                Ok(document?)
            } else {
                Err(Unreadable::Undecided(
                    "the body is JSON, but neither in UTF-8 nor in a charset that it declares".to_owned(),
                ))
            }
        } else if self.is_json_lines
            && !text.trim().is_empty()
            && crate::events::lines_to_json(text).is_some()
        {
            Err(Unreadable::Undecided(
                "the body is JSON Lines, which are read as a list only with `stream`; in a read-back, search `body`".to_owned(),
            ))
        } else if self.is_event_stream() {
            Ok(Document::parse(crate::events::to_json(text))?)
        } else {
            Err(Unreadable::NotJson)
        }
    }
}
