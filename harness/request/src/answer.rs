//! An answer as checks see it.

use std::borrow::Cow;
use std::cell::OnceCell;
use std::fmt;
use std::time::Duration;

use serde_json::Value;

use crate::schema::Call;
use crate::status::{Code, Status};

/// Finds the first header of a name, whatever its case.
pub type Headers<'a> = dyn Fn(&str) -> Option<&'a str> + 'a;

/// What came back for one request.
pub struct Answer<'a> {
    status: Status,
    headers: &'a Headers<'a>,
    body: &'a [u8],
    /// The gRPC call that this answers, if the body is a protobuf message.
    call: Option<&'a Call>,
    took: Duration,
    json: OnceCell<Result<Value, String>>,
}

impl fmt::Debug for Answer<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Answer")
            .field("status", &self.status)
            .finish_non_exhaustive()
    }
}

impl<'a> Answer<'a> {
    /// Creates an HTTP answer. `body` is already dechunked and decompressed; `took` counts from when the request was due.
    pub fn new(status: u16, headers: &'a Headers<'a>, body: &'a [u8], took: Duration) -> Self {
        Self {
            status: Status::Http(status),
            headers,
            body,
            call: None,
            took,
            json: OnceCell::new(),
        }
    }

    /// Creates the answer to a gRPC call, with its message if there is one. The message is decoded when a check needs it.
    pub fn of_call(
        code: Code,
        headers: &'a Headers<'a>,
        message: Option<(&'a Call, &'a [u8])>,
        took: Duration,
    ) -> Self {
        Self {
            status: Status::Grpc(code),
            headers,
            body: message.map_or(&[], |(_, message)| message),
            call: message.map(|(call, _)| call),
            took,
            json: OnceCell::new(),
        }
    }

    /// The HTTP or gRPC status.
    pub const fn status(&self) -> Status {
        self.status
    }

    /// The first header of a name, whatever its case.
    pub fn header(&self, name: &str) -> Option<&'a str> {
        (self.headers)(name)
    }

    /// The body as text; what is not UTF-8 is replaced. A message is written as JSON.
    pub fn text(&self) -> Cow<'a, str> {
        match self.call.and_then(|_| self.json()) {
            Some(json) => json.to_string().into(),
            None => String::from_utf8_lossy(self.body),
        }
    }

    /// Length of the body in bytes.
    pub const fn size(&self) -> usize {
        self.body.len()
    }

    /// From when the request was due to the end of its answer.
    pub const fn took(&self) -> Duration {
        self.took
    }

    /// The body as JSON, read once; none if it is not JSON.
    pub fn json(&self) -> Option<&Value> {
        self.read().as_ref().ok()
    }

    /// Why the body cannot be read as JSON, if it is a message.
    pub(crate) fn damage(&self) -> Option<&str> {
        self.call?;
        self.read().as_ref().err().map(String::as_str)
    }

    fn read(&self) -> &Result<Value, String> {
        self.json.get_or_init(|| match self.call {
            Some(call) => call.read(self.body),
            None => serde_json::from_slice(self.body).map_err(|_| String::new()),
        })
    }
}
