//! A request that is ready to be written again and again.

use super::Method;
use crate::flaw::Flaw;
use crate::schema::Call;
use crate::scope::Values;
use crate::template::BoundTemplate;

/// A request with everything resolved except the per-request values.
#[derive(Clone, Debug)]
pub struct BoundRequest {
    pub(super) method: Method,
    pub(super) path: BoundTemplate,
    /// Default headers that the user did not set.
    pub(super) head: String,
    pub(super) headers: Vec<(String, BoundTemplate)>,
    pub(super) body: Option<BoundTemplate>,
    pub(super) call: Option<Call>,
    /// For a gRPC call: the protobuf message that the body describes.
    pub(super) message: Option<Message>,
    pub(super) has_length: bool,
}

/// The message of a call.
#[derive(Clone, Debug)]
pub(super) enum Message {
    /// The same for all requests, as it is sent.
    Fixed(Vec<u8>),
    /// Encoded from the body for each request.
    Made,
}

impl Message {
    pub(super) fn of(call: &Call, body: Option<&BoundTemplate>) -> Result<Self, Flaw> {
        let Some(json) = body.map_or(Some(""), BoundTemplate::fixed) else {
            return Ok(Self::Made);
        };
        // An empty body is an empty message.
        let json = if json.trim().is_empty() { "{}" } else { json };
        let mut message = Vec::new();
        match call.write(json, &mut message) {
            Ok(()) => Ok(Self::Fixed(message)),
            Err(why) => Err(Flaw::new(
                0,
                json.len(),
                format!("the body does not fit: {why}"),
                FITTING,
            )),
        }
    }
}

/// Help text for a body that does not match the message type.
const FITTING: &str = "write the message as JSON, with the fields of its type";

impl BoundRequest {
    /// What it calls, if it is a gRPC call.
    pub const fn call(&self) -> Option<&Call> {
        self.call.as_ref()
    }

    /// Whether the message is encoded per request, so that encoding may fail for some values.
    pub const fn is_made(&self) -> bool {
        matches!(self.message, Some(Message::Made))
    }

    /// Looks whether the request can be written with these values.
    ///
    /// # Errors
    /// What is wrong with its message, and in which field.
    pub fn check(&self, values: &Values<'_>) -> Result<(), Flaw> {
        let (Some(call), Some(body), true) = (&self.call, &self.body, self.is_made()) else {
            return Ok(());
        };
        let mut json = String::new();
        body.write(values, &mut json);
        let wrong = |why| Flaw::new(0, json.len(), format!("the body does not fit: {why}"), FITTING);
        call.write(&json, &mut Vec::new()).map_err(wrong)
    }

    /// Appends the request as HTTP/1.1; nothing if its message cannot be written, see [`Self::check`].
    pub fn write(&self, values: &Values<'_>, out: &mut Vec<u8>) {
        let mut text = String::with_capacity(256);
        text.push_str(self.method.name());
        text.push(' ');
        self.path.write(values, &mut text);
        text.push_str(" HTTP/1.1\r\n");
        text.push_str(&self.head);
        for (name, value) in &self.headers {
            text.push_str(name);
            text.push_str(": ");
            value.write(values, &mut text);
            text.push_str("\r\n");
        }
        if let Some(call) = &self.call {
            return self.write_call(call, values, text, out);
        }
        let Some(body) = &self.body else {
            if matches!(self.method.name(), "POST" | "PUT" | "PATCH") && !self.has_length {
                text.push_str("Content-Length: 0\r\n");
            }
            text.push_str("\r\n");
            return out.extend_from_slice(text.as_bytes());
        };
        let mut content = String::new();
        body.write(values, &mut content);
        if !self.has_length {
            let _ =
                std::fmt::Write::write_fmt(&mut text, format_args!("Content-Length: {}\r\n", content.len()));
        }
        text.push_str("\r\n");
        out.extend_from_slice(text.as_bytes());
        out.extend_from_slice(content.as_bytes());
    }

    /// Appends a call whose `head` is there. HTTP/2 needs no length.
    fn write_call(&self, call: &Call, values: &Values<'_>, head: String, out: &mut Vec<u8>) {
        let start = out.len();
        out.extend_from_slice(head.as_bytes());
        out.extend_from_slice(b"\r\n");
        match (&self.message, &self.body) {
            (Some(Message::Fixed(message)), _) => out.extend_from_slice(message),
            (_, Some(body)) => {
                let mut json = String::new();
                body.write(values, &mut json);
                if call.write(&json, out).is_err() {
                    out.truncate(start);
                }
            }
            (_, None) => {}
        }
    }
}
