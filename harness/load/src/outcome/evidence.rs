//! Puts a response, or the lack of one, into words.

use std::time::Duration;

use tally_clients::{Exchange, Failure, Sent};
use tally_history::Cause;

use crate::protocol::PreparedRequest;
use crate::transcript;

/// The cause of a request without a response, also in words.
pub(super) fn failure_cause(sent: &Sent) -> (Cause, &'static str) {
    match sent.failure {
        Some(Failure::Timeout) => (Cause::Timeout, "timeout: no complete response came in time"),
        Some(Failure::Reset) | None => (
            Cause::Reset,
            "the connection was closed before a complete response",
        ),
        Some(Failure::Refused) => (
            Cause::Refused,
            "the connection was refused, or not accepted in time",
        ),
        Some(Failure::Tls) => (Cause::Tls, "the TLS handshake failed"),
        Some(Failure::Malformed) => (Cause::Undecided, "the response cannot be decoded"),
        Some(Failure::TooLarge) => (Cause::Undecided, "the response is larger than `max_response`"),
        Some(Failure::NoConnection) => (Cause::NoConnection, "no connection became free in time"),
        Some(Failure::NoFiles) => (
            Cause::Undecided,
            "Tally has reached its limit on open files; raise `ulimit -n`, or use fewer connections",
        ),
        Some(Failure::NoPorts) => (
            Cause::Undecided,
            "this machine has no local port or address to connect from; reuse connections, or widen `net.ipv4.ip_local_port_range`",
        ),
        Some(Failure::NoMemory) => (
            Cause::Undecided,
            "this machine has no memory for another socket; use fewer connections",
        ),
        Some(Failure::Stopped) => (Cause::Stopped, "the load was stopped"),
    }
}

/// The response of an exchange as evidence.
pub(crate) fn describe(exchange: &Exchange, request: &PreparedRequest) -> String {
    let Some(response) = &exchange.response else {
        return failure_cause(&exchange.sent).1.to_owned();
    };
    let body = request.decode(response, Duration::ZERO, |decoded| {
        transcript::excerpt(&decoded.text())
    });
    // A failed gRPC call has no body, but a message beside its status.
    let (_, message) = request.protocol.error(response);
    let body = if message.is_empty() {
        body
    } else {
        Ok(transcript::excerpt(&message))
    };
    let location = response.header("location").map(transcript::url_excerpt);
    let location = location.map(|location| format!(" [location: {location}]"));
    let followed = response.redirected_to().map(transcript::url_excerpt);
    let location = location.or_else(|| followed.map(|path| format!(" [redirected to {path}]")));
    let status = request.protocol.status(response);
    let location = location.unwrap_or_default();
    format!("{status}{location} {}", body.unwrap_or_default())
        .trim_end()
        .to_owned()
}
