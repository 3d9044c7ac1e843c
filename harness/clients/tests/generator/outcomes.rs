//! The recorded outcome of requests that were not answered.

use std::net::TcpListener;
use std::time::Duration;

use tally_clients::{Control, Failure, Options, Report, RequestList, RetryPolicy, SendError, run};

use crate::checking::send_each;
use crate::sink::{Sink, reply};
use crate::{given_time, options, schedule};

const MS: Duration = Duration::from_millis(1);

fn send(options: &Options, requests: &RequestList) -> Report {
    run(options, requests, &Control::new(0).unwrap()).unwrap()
}

/// An unanswered request is refused if nothing can have arrived, and unknown if something may have.
#[test]
fn what_cannot_be_resolved_is_refused_or_unknown_and_never_guessed() {
    let retry = RetryPolicy {
        attempts: 2,
        initial_backoff: MS,
        max_backoff: MS,
        ..RetryPolicy::default()
    };
    let reserved = TcpListener::bind("127.0.0.4:0").unwrap();
    let nobody = reserved.local_addr().unwrap();
    drop(reserved);
    let silent = Sink::start(|_| None).address;
    let garbled = Sink::start(|_| reply("200 OK\r\nContent-Length: 9", "")).address;
    for (target, error, failure, malformed) in [
        (nobody, SendError::Refused, Failure::Refused, 0),
        (silent, SendError::Unknown, Failure::Reset, 0),
        (garbled, SendError::Unknown, Failure::Malformed, 10),
    ] {
        let options = Options {
            retry,
            ..options(target)
        };
        let report = send(&options, &schedule(target, 5, MS));
        assert!(
            report
                .requests
                .iter()
                .all(|r| r.error == Some(error) && r.attempts == 2),
            "{error:?}"
        );
        for request in &report.requests {
            assert_eq!(
                (request.failure, request.indeterminate),
                (Some(failure), target != nobody)
            );
        }
        assert_eq!(report.malformed, malformed);
        assert_eq!(report.malformed_reason.is_some(), malformed > 0);
        assert_eq!(report.refused + report.unknown, 5);
    }
}

/// A lost response and then "come back later": the first attempt may have been accepted, so the outcome is unknown. Without the lost response it
/// is a refusal.
#[test]
fn busy_after_a_lost_response_is_no_refusal() {
    let busy = || reply("429 Too Many Requests", "");
    let silent_first = Sink::start(move |arrival| busy().filter(|_| arrival.seen > 0)).address;
    let busy_at_once = Sink::start(move |_| busy()).address;
    for (target, error, attempts) in [
        (silent_first, Some(SendError::Unknown), 2),
        (busy_at_once, None, 1),
    ] {
        let options = Options {
            retry: RetryPolicy {
                retries_429_and_503: false,
                initial_backoff: MS,
                max_backoff: MS,
                ..RetryPolicy::default()
            },
            ..options(target)
        };
        for request in send(&options, &schedule(target, 3, MS)).requests {
            assert_eq!(
                (request.error, request.status, request.attempts),
                (error, 429, attempts)
            );
        }
    }
}

/// A server that cannot tell whether it took a request is asked again if it is known to remember the key; otherwise its 503 counts.
#[test]
fn unavailable_is_retried_only_where_that_is_safe() {
    let target = Sink::start(|arrival| {
        let status = if arrival.seen > 1 {
            "200 OK"
        } else {
            "503 Service Unavailable"
        };
        reply(status, "")
    })
    .address;
    for (unavailable, status, attempts) in [(false, 503, 1), (true, 200, 2)] {
        let options = Options {
            retry: RetryPolicy {
                retries_503: unavailable,
                initial_backoff: MS,
                max_backoff: MS,
                ..RetryPolicy::default()
            },
            ..options(target)
        };
        for request in send(&options, &schedule(target, 3, MS)).requests {
            assert_eq!((request.status, request.attempts), (status, attempts));
            assert_eq!((request.failure, request.indeterminate), (None, unavailable));
        }
    }
}

/// A server that takes the request and never responds is given up at the deadline, not waited for.
#[test]
fn a_deadline_ends_a_request_that_never_gets_a_response() {
    given_time(|deadline| {
        let sink = Sink::start(|_| Some(Vec::new()));
        let options = Options {
            deadline,
            ..options(sink.address)
        };
        let report = send(&options, &schedule(sink.address, 3, MS));
        assert_eq!(report.requests.len(), 3);
        for request in &report.requests {
            assert!(request.error.is_some(), "{request:?}");
            assert!(
                u128::from(request.response_ns()) >= deadline.as_nanos(),
                "{request:?}"
            );
        }
        report
            .requests
            .iter()
            .all(|request| request.failure == Some(Failure::Timeout))
    });
}

/// A GET that the server read and dropped on a kept connection is a failure, and is not sent again.
#[test]
fn a_dropped_get_is_not_resent() {
    let sink = Sink::start(|arrival| reply("200 OK", "").filter(|_| arrival.key != "/drop"));
    let requests = [("GET", "/ok"), ("GET", "/drop")];
    let (_, exchanges) = send_each(sink.address, &requests, |options| {
        (options.connections_min, options.connections_max) = (0, 1);
    });
    let sent = exchanges[1].sent;
    assert_eq!(
        (sent.failure, sent.resent, sent.indeterminate),
        (Some(Failure::Reset), 0, false)
    );
    assert_eq!(sink.arrivals()["/drop"], 1);
}

/// The server has acted on a POST that it redirected, whatever becomes of the follow-up.
#[test]
fn a_redirected_request_is_indeterminate() {
    let sink = Sink::start(|arrival| match arrival.key.as_str() {
        "/new" => reply("303 See Other\r\nLocation: /missing", ""),
        "/large" => reply(&format!("200 OK\r\nX: {}", "x".repeat(5_000)), ""),
        _ => reply("404 Not Found", ""),
    });
    let requests = [("POST", "/new"), ("POST", "/missing"), ("GET", "/large")];
    let (_, exchanges) = send_each(sink.address, &requests, |options| {
        (options.max_redirects, options.response_limit) = (1, 4_096);
    });
    let found: Vec<_> = exchanges
        .iter()
        .map(|exchange| {
            (
                exchange.sent.status,
                exchange.sent.failure,
                exchange.sent.indeterminate,
            )
        })
        .collect();
    assert_eq!(
        found,
        [
            (404, None, true),
            (404, None, false),
            (0, Some(Failure::TooLarge), false)
        ]
    );
}
