//! Several HTTP/2 requests in flight on one connection, and what ends one of them without harming the others.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::sync_channel;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use h2::Reason;
use h2::server::{Builder, SendResponse};
use tally_clients::{
    CodecFactory, Control, Endpoint, Failure, Limits, Loop, Options, RequestList, RetryPolicy, SendError,
    Sent, run,
};

use crate::given_time;
use crate::http2::listen;

/// A request that has arrived.
struct Stream {
    path: String,
    respond: SendResponse<Bytes>,
}

impl Stream {
    fn ok(mut self) {
        self.respond.send_response(http::Response::new(()), true).unwrap();
    }
}

/// A server that allows `max_streams` on a connection; `handle` returns false to end it with a GOAWAY. Also returns the count of its
/// connections.
fn serve(
    max_streams: u32,
    handle: impl FnMut(Stream) -> bool + Send + 'static,
) -> (SocketAddr, Arc<AtomicUsize>) {
    let (handle, connections) = (Arc::new(Mutex::new(handle)), Arc::new(AtomicUsize::new(0)));
    let count = Arc::clone(&connections);
    let address = listen(None, move |socket| {
        count.fetch_add(1, Ordering::SeqCst);
        let handle = Arc::clone(&handle);
        async move {
            let handshake = Builder::new()
                .max_concurrent_streams(max_streams)
                .handshake(socket);
            let Ok(mut connection) = handshake.await else {
                return;
            };
            while let Some(Ok((request, respond))) = connection.accept().await {
                let path = request.uri().path().to_owned();
                if !handle.lock().unwrap()(Stream { path, respond }) {
                    connection.abrupt_shutdown(Reason::INTERNAL_ERROR);
                }
            }
        }
    });
    (address, connections)
}

fn options(address: SocketAddr, connections_max: usize) -> Options {
    Options {
        endpoint: Endpoint {
            codec: CodecFactory::http2(),
            ..address.into()
        },
        connections_min: 0,
        connections_max,
        retry: RetryPolicy::ONCE,
        ..crate::options(address)
    }
}

/// Sends a GET for each path, one every `gap`.
fn get(options: &Options, paths: &[&str], gap: Duration) -> Vec<Sent> {
    let mut requests = RequestList::new();
    for (n, path) in (0..).zip(paths) {
        let request = format!("GET {path} HTTP/1.1\r\nHost: shop\r\n\r\n");
        requests.push(n.into(), gap * n, |bytes| {
            bytes.extend_from_slice(request.as_bytes());
        });
    }
    run(options, &requests, &Control::new(0).unwrap())
        .unwrap()
        .requests
}

/// A server that responds only when `count` requests are in flight.
fn in_groups_of(count: usize) -> impl FnMut(Stream) -> bool {
    let mut held = Vec::new();
    move |stream| {
        held.push(stream);
        if held.len() == count {
            held.drain(..).rev().for_each(Stream::ok);
        }
        true
    }
}

/// The server would refuse a stream above its limit, which would show as a second attempt.
#[test]
fn every_connection_carries_as_many_requests_as_the_server_allows() {
    for connections in [1, 3] {
        let (address, opened) = serve(8, in_groups_of(8 * connections));
        let sent = get(&options(address, connections), &["/"; 96], Duration::ZERO);
        assert!(
            sent.iter().all(|sent| (sent.status, sent.attempts) == (200, 1)),
            "{sent:?}"
        );
        assert_eq!(opened.load(Ordering::SeqCst), connections);
    }
}

/// Behind a load balancer it is the other way round, so that every server gets load.
#[test]
fn a_connection_is_shared_before_another_is_opened() {
    for (life, connections) in [(None, 1), (Some(Duration::from_hours(1)), 4)] {
        given_time(|time| {
            let (address, opened) = serve(100, in_groups_of(4));
            let options = Options {
                connection_lifetime: life,
                ..options(address, 100)
            };
            assert!(
                get(&options, &["/"; 4], time / 4)
                    .iter()
                    .all(|sent| sent.status == 200)
            );
            opened.load(Ordering::SeqCst) == connections
        });
    }
}

#[test]
fn a_timeout_resets_only_its_own_stream() {
    given_time(|timeout| {
        let (resets, reset) = sync_channel(1);
        let mut before = None;
        let (address, opened) = serve(100, move |mut stream| {
            if stream.path == "/hang" {
                let resets = resets.clone();
                tokio::spawn(async move {
                    let reason = std::future::poll_fn(|cx| stream.respond.poll_reset(cx)).await;
                    let _ = resets.send(reason.ok());
                });
            } else if stream.path == "/last" {
                before.take().into_iter().chain([stream]).for_each(Stream::ok);
            } else if let Some(earlier) = before.replace(stream) {
                // Each request waits for the next, so one is always in flight.
                Stream::ok(earlier);
            }
            true
        });
        let mut options = options(address, 1);
        options.retry.attempt_timeout = timeout;
        let sent = get(
            &options,
            &[&["/hang"][..], &["/"; 14], &["/last"]].concat(),
            timeout / 8,
        );
        assert_eq!(
            (sent[0].failure, sent[0].error),
            (Some(Failure::Timeout), Some(SendError::Unknown))
        );
        assert_eq!(reset.recv().unwrap(), Some(Reason::CANCEL));
        sent[1..]
            .iter()
            .all(|sent| (sent.status, sent.attempts) == (200, 1))
            && opened.load(Ordering::SeqCst) == 1
    });
}

/// Without this, all load would stay on a connection whose peer has vanished.
#[test]
fn a_connection_that_stays_silent_for_a_whole_timeout_is_replaced() {
    given_time(|timeout| {
        let mut held = Vec::new();
        let (address, opened) = serve(100, move |stream| {
            if stream.path == "/hang" {
                held.push(stream);
            } else {
                stream.ok();
            }
            true
        });
        let mut options = options(address, 1);
        (options.retry.attempt_timeout, options.mode) = (timeout, ONE_USER);
        let sent = get(&options, &["/", "/hang", "/"], Duration::ZERO);
        assert_eq!(sent[1].failure, Some(Failure::Timeout));
        sent[2].status == 200 && opened.load(Ordering::SeqCst) == 2
    });
}

const ONE_USER: Loop = Loop::Closed {
    users: 1,
    wait_for_result: false,
};

/// Only a refusal proves that a request was not processed; after a reset, or a GOAWAY that includes its stream, it is not resent.
#[test]
fn only_a_refused_request_is_resent() {
    let (arrivals, arrived) = sync_channel(100);
    let mut held = Vec::new();
    let (address, _) = serve(100, move |mut stream| {
        arrivals.send(stream.path.clone()).unwrap();
        match stream.path.as_str() {
            "/refused" => stream.respond.send_reset(Reason::REFUSED_STREAM),
            "/reset" => stream.respond.send_reset(Reason::INTERNAL_ERROR),
            "/large" => {
                let head = http::Response::builder().header("x", "x".repeat(5_000));
                stream
                    .respond
                    .send_response(head.body(()).unwrap(), true)
                    .unwrap();
            }
            "/goaway" => {
                held.push(stream);
                return false;
            }
            _ => stream.ok(),
        }
        true
    });
    let options = Options {
        mode: ONE_USER,
        response_limit: 4_096,
        ..options(address, 1)
    };
    let sent = get(
        &options,
        &["/refused", "/reset", "/large", "/goaway", "/a<b>"],
        Duration::ZERO,
    );
    let outcomes: Vec<_> = sent.iter().map(|sent| (sent.error, sent.failure)).collect();
    let (refused, unknown) = (Some(SendError::Refused), Some(SendError::Unknown));
    let (reset, large) = (Some(Failure::Reset), Some(Failure::TooLarge));
    assert_eq!(
        outcomes,
        [
            (refused, reset),
            (unknown, reset),
            (unknown, large),
            (unknown, reset),
            (None, None)
        ]
    );
    let (resent, once): (Vec<_>, Vec<_>) = arrived.try_iter().partition(|path| path == "/refused");
    assert_eq!(resent.len(), 17);
    assert_eq!(once, ["/reset", "/large", "/goaway", "/a%3Cb%3E"]);
}

/// `h2` by itself ends a connection after 100 of them.
#[test]
fn empty_data_frames_are_tolerated() {
    let (address, opened) = serve(100, |mut stream| {
        let mut body = stream
            .respond
            .send_response(http::Response::new(()), false)
            .unwrap();
        body.send_data(Bytes::new(), false).unwrap();
        body.send_data("hello".into(), true).unwrap();
        true
    });
    assert!(
        get(&options(address, 1), &["/"; 300], Duration::ZERO)
            .iter()
            .all(|sent| sent.status == 200)
    );
    assert_eq!(opened.load(Ordering::SeqCst), 1);
}

/// The first run keeps a request in flight until the second has been served, so its connection is never idle.
#[test]
fn a_busy_connection_is_drained_for_a_run_that_has_none() {
    let (arrivals, arrived) = sync_channel(1);
    let (address, _) = serve(100, move |stream| {
        let _ = arrivals.try_send(());
        tokio::spawn(async move {
            tokio::time::sleep(Duration::from_millis(50)).await;
            stream.ok();
        });
        true
    });
    let options = Options {
        limits: Limits::new(f64::INFINITY, 1),
        ..options(address, 1)
    };
    let (mut endless, control) = (RequestList::new(), Control::new(0).unwrap());
    for n in 0..60_000 {
        endless.push(n.into(), Duration::from_millis(5) * n, |bytes| {
            bytes.extend_from_slice(b"GET / HTTP/1.1\r\nHost: shop\r\n\r\n");
        });
    }
    std::thread::scope(|scope| {
        scope.spawn(|| run(&options, &endless, &control).unwrap());
        arrived.recv().unwrap();
        let sent = get(&options, &["/"], Duration::ZERO);
        control.stop();
        assert_eq!(sent[0].status, 200);
    });
}
