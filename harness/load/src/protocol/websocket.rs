//! WebSocket: a handshake in HTTP, and then requests that are a verb and a message.

use tally_clients::{CodecFactory, Response, SWITCHED};
use tally_config::Service;
use tally_request::{BoundRequest, Meaning, ParseError, Request, Scope, Status, Values};

use super::{Protocol, http};
use crate::transcript::excerpt;

/// The lowest close code; all statuses of HTTP are below it.
const FIRST_CLOSE_CODE: u16 = 1_000;

#[derive(Debug)]
pub(super) enum WebSocket {
    Handshake,
    /// What follows the handshake.
    Message,
}

impl Protocol for WebSocket {
    fn codec(&self, _: &Service, _: &Scope) -> Result<CodecFactory, ParseError> {
        Ok(CodecFactory::http1())
    }

    fn probe(&self) -> Result<Request, ParseError> {
        http::Http.probe()
    }

    fn write(&self, request: &BoundRequest, values: &Values<'_>, out: &mut Vec<u8>) {
        match self {
            Self::Handshake => request.write(values, out),
            Self::Message => request.write_message(values, out),
        }
    }

    fn transcript(&self, request: &BoundRequest, values: &Values<'_>) -> String {
        if matches!(self, Self::Handshake) {
            return http::transcript(request, values, None);
        }
        let mut bytes = Vec::new();
        request.write_message(values, &mut bytes);
        excerpt(
            String::from_utf8_lossy(&bytes)
                .replacen("\r\n\r\n", " ", 1)
                .trim_end(),
        )
    }

    fn status(&self, response: &Response) -> Status {
        match response.status() {
            // The server may have acted on a message before it closed.
            code @ FIRST_CLOSE_CODE.. => Status::named(&format!("CLOSED_{code}"), Meaning::Unknown),
            status @ (SWITCHED | 400..) => Status::Http(status),
            _ => Status::named("NOT_UPGRADED", Meaning::Refused),
        }
    }

    fn error(&self, response: &Response) -> (Option<String>, String) {
        let explanation = match response.status() {
            FIRST_CLOSE_CODE.. => String::from_utf8_lossy(response.body().unwrap_or_default()).into_owned(),
            SWITCHED | 400.. => return (None, String::new()),
            status => format!("the server answered the handshake with {status}"),
        };
        (Some(self.status(response).to_string()), explanation)
    }
}
