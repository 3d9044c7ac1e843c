//! Judges and measures streamed responses: server-sent events and JSON Lines.
//!
//! A server that shuts down, or a proxy whose upstream died, may end a stream as if it were complete. Only the step's
//! `stream` setting says where it should have ended.

use tally_clients::{Events, Exchange, Failure, Response, Sent, StreamEnd};
use tally_history::STREAM_SAMPLES;

use crate::requests::BoundLoad;

/// Why a stream with a successful status is no success, if the server ended it early.
pub(crate) fn truncation_reason(end: &StreamEnd, Exchange { sent, response }: &Exchange) -> Option<String> {
    if !(200..300).contains(&response.as_ref()?.status()) {
        return None;
    }
    let events = sent.events.filter(|events| !events.has_reached_end)?;

    let expected = match (&end.last, end.events) {
        (Some(text), _) => format!("one with `{text}`"),
        (None, Some(count)) => format!("all {count}"),
        (None, None) => "its time was up".to_owned(),
    };
    Some(format!(
        "the stream ended after {} event(s), before {expected}",
        events.count
    ))
}

/// Why Tally cannot tell whether a response is a complete stream.
pub(crate) fn undecided_reason(load: &BoundLoad, sent: &Sent, response: &Response) -> Option<String> {
    match (&load.stream, sent.events) {
        // The step expects a stream, but the response was not read as one.
        (Some(_), None) if (200..300).contains(&response.status()) => {
            let is_stream = response.is_json_lines()
                || response
                    .header("content-type")
                    .is_some_and(|kind| kind.to_ascii_lowercase().starts_with("text/event-stream"));
            Some(match response.header("content-encoding") {
                Some(coding) if is_stream => format!(
                    "events that are encoded as `{}` cannot be timed; name one of gzip, deflate, br and zstd in `accept-encoding`",
                    crate::transcript::excerpt(coding)
                ),
                _ => "`stream` needs a response of the type `text/event-stream` or `application/x-ndjson`"
                    .to_owned(),
            })
        }
        // The response is a stream, and nothing would show that it was truncated.
        (None, Some(_))
            if response.header("content-length").is_none()
                && !load.checks.iter().any(|(_, check)| check.asks_body()) =>
        {
            Some(
                "this stream may have been cut short; say where it ends, as in `stream.last = \"[DONE]\"`, or check its body"
                    .to_owned(),
            )
        }
        _ => None,
    }
}

/// The number of events, the wait for the first, and the longest gap. A timeout without any event gives a lower bound on both.
pub(crate) fn samples(load: &BoundLoad, sent: &Sent) -> Vec<(String, serde_json::Number)> {
    let is_timeout = sent.failure == Some(Failure::Timeout);
    // In the order of `STREAM_SAMPLES`. A shorter list leaves the later samples out.
    let values = match sent.events {
        Some(events @ Events { count: 1.., .. }) => vec![
            events.count.into(),
            events.first_ns.saturating_sub(sent.intended_ns),
            events.longest_gap_ns,
        ],
        // No stream was read, and none timed out.
        None if load.stream.is_none() || !is_timeout => return Vec::new(),
        _ if is_timeout => vec![0, sent.response_ns(), sent.service_ns()],
        // The stream ended without an event, so there is nothing to time.
        _ => vec![0],
    };

    let named_values = STREAM_SAMPLES.into_iter().zip(values);
    named_values
        .map(|((name, _), value)| (name.to_owned(), value.into()))
        .collect()
}
