//! Connections and request rate: what a server sees of them, across all runs that share the limits.

use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::{Duration, Instant};

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use tally_clients::{
    Control, Endpoint, Failure, Limits, Loop, Options, Report, RequestList, RetryPolicy, run,
};

use crate::schedule;
use crate::sink::{Sink, accept, hold_until, reply};

const MS: Duration = Duration::from_millis(1);
const OK: &[u8] = b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n";

fn send(options: &Options, requests: &RequestList) -> Report {
    run(options, requests, &Control::new(0).unwrap()).unwrap()
}

/// Test options with the default for connections ahead.
fn options(target: SocketAddr) -> Options {
    Options {
        connections_min: Options::to(target).connections_min,
        ..crate::options(target)
    }
}

const fn closed(users: u32) -> Loop {
    Loop::Closed {
        users,
        wait_for_result: false,
    }
}

/// Every connection carries a request, so a server that takes one connection at a time is never left waiting.
#[test]
fn no_connection_is_opened_without_a_request() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let accepted = Arc::new(AtomicUsize::new(0));
    let count = Arc::clone(&accepted);
    thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            count.fetch_add(1, Ordering::SeqCst);
            if stream.read(&mut [0; 4096]).unwrap_or(0) > 0 {
                stream.write_all(b"HTTP/1.0 200 OK\r\n\r\n").unwrap();
            }
        }
    });
    let report = send(&options(address), &schedule(address, 20, 2 * MS));
    assert!(report.requests.iter().all(|request| request.status == 200));
    assert_eq!(accepted.load(Ordering::SeqCst), 20);
}

/// Under a limit that the user chose, the wait is in the latency, and the requests behind it are not late.
#[test]
fn queueing_for_a_connection_is_latency() {
    let sink = Sink::start(|arrival| {
        hold_until(Instant::now() + 50 * MS);
        accept(arrival)
    });
    let options = Options {
        connections_max: 1,
        connection_wait_is_latency: true,
        ..options(sink.address)
    };
    let report = send(&options, &schedule(sink.address, 4, Duration::ZERO));
    let [_, second, _, last] = report.requests[..] else {
        panic!("{report:?}");
    };
    assert!(last.response_ns() >= 200_000_000, "{last:?}");
    assert_eq!(last.lag_ns(), second.lag_ns());
}

/// In a queue that is too long, the requests that do get a connection have their full time, and the others are never sent.
#[test]
fn a_queued_request_is_not_cut_short() {
    crate::given_time(|deadline| {
        let sink = Sink::start(move |arrival| {
            hold_until(Instant::now() + deadline * 2 / 3);
            accept(arrival)
        });
        let options = Options {
            connections_max: 1,
            connection_wait_is_latency: true,
            deadline,
            retry: RetryPolicy::ONCE,
            ..options(sink.address)
        };
        let report = send(&options, &schedule(sink.address, 3, Duration::ZERO));
        let failures: Vec<_> = report.requests.iter().map(|request| request.failure).collect();
        failures == [None, None, Some(Failure::NoConnection)] && report.dropped == 0
    });
}

/// Three runs share two connections, and all of them finish.
#[test]
fn runs_share_the_connections() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let most = Arc::new(AtomicUsize::new(0));
    let seen = Arc::clone(&most);
    thread::spawn(move || {
        let mut open: Vec<TcpStream> = Vec::new();
        for mut stream in listener.incoming().flatten() {
            // A close comes before the connection that replaces it, but may be delivered by another CPU.
            let timeout = Timespec {
                tv_sec: 0,
                tv_nsec: 100_000_000,
            };
            let mut all: Vec<_> = open
                .iter()
                .map(|stream| PollFd::new(stream, PollFlags::RDHUP))
                .collect();
            poll(
                &mut all,
                Some(&if open.len() < 2 {
                    Timespec::default()
                } else {
                    timeout
                }),
            )
            .unwrap();
            let mut is_open = all
                .iter()
                .map(|one| one.revents().is_empty())
                .collect::<Vec<_>>()
                .into_iter();
            open.retain(|_| is_open.next().unwrap());
            open.push(stream.try_clone().unwrap());
            seen.fetch_max(open.len(), Ordering::SeqCst);
            thread::spawn(move || {
                while stream.read(&mut [0; 4096]).unwrap_or(0) > 0 {
                    hold_until(Instant::now() + 2 * MS);
                    stream.write_all(OK).unwrap();
                }
            });
        }
    });
    let limits = Limits::new(f64::INFINITY, 2);
    thread::scope(|scope| {
        for mode in [Loop::Open, closed(4), closed(1)] {
            let options = Options {
                mode,
                limits: limits.clone(),
                ..options(address)
            };
            scope.spawn(move || {
                let report = send(&options, &schedule(address, 40, Duration::ZERO));
                assert!(
                    report
                        .requests
                        .iter()
                        .all(|request| (request.status, request.attempts) == (200, 1))
                );
            });
        }
    });
    assert_eq!(most.load(Ordering::SeqCst), 2);
}

/// Two closed loops and their redirects together keep to the rate.
#[test]
fn runs_share_the_rate() {
    let arrivals = Arc::new(Mutex::new(Vec::new()));
    let times = Arc::clone(&arrivals);
    let sink = Sink::start(move |arrival| {
        times.lock().unwrap().push(Instant::now());
        reply(
            if arrival.body > 0 {
                "303 See Other\r\nLocation: /done"
            } else {
                "200 OK"
            },
            "",
        )
    });
    let (limits, began) = (Limits::new(200.0, usize::MAX), Instant::now());
    thread::scope(|scope| {
        for _ in 0..2 {
            let options = Options {
                mode: closed(1),
                max_redirects: 1,
                limits: limits.clone(),
                ..options(sink.address)
            };
            scope.spawn(move || send(&options, &schedule(options.endpoint.address, 30, Duration::ZERO)));
        }
    });
    let arrivals = arrivals.lock().unwrap();
    assert_eq!(arrivals.len(), 120);
    // 5 ms each, less the credit for a few.
    assert!(arrivals[119] - began >= 560 * MS, "{:?}", arrivals[119] - began);
}

/// Retries keep to the rate once a second of it is spent, and their wait is the generator's lag, not the server's latency.
#[test]
fn retries_keep_to_the_rate() {
    let sink = Sink::start(|arrival| {
        if arrival.seen < 2 {
            reply("503 Busy", "")
        } else {
            accept(arrival)
        }
    });
    let mut options = options(sink.address);
    (options.retry.retries_429_and_503, options.limits) = (true, Limits::new(20.0, usize::MAX));
    let report = send(&options, &schedule(sink.address, 10, Duration::ZERO));
    assert!(report.requests.iter().all(|request| request.status == 202));
    assert!(report.elapsed >= 440 * MS, "{:?}", report.elapsed);
    assert!(!report.is_valid(Duration::ZERO));
}

/// Every address of a name gets its share, also over kept connections; one that refuses costs no request.
#[test]
fn load_is_spread_over_all_addresses() {
    let sinks = [Sink::start(accept), Sink::start(accept)];
    let reserved = TcpListener::bind("127.0.0.7:0").unwrap();
    let nobody = reserved.local_addr().unwrap();
    drop(reserved);
    let options = Options {
        endpoint: Endpoint {
            others: vec![nobody, sinks[1].address],
            ..sinks[0].address.into()
        },
        mode: closed(1),
        retry: RetryPolicy::ONCE,
        ..options(nobody)
    };
    let report = send(&options, &schedule(nobody, 40, Duration::ZERO));
    assert!(
        report
            .requests
            .iter()
            .all(|request| (request.status, request.attempts) == (202, 1))
    );
    assert_eq!(sinks.map(|sink| sink.arrivals().len()), [20, 20]);
}
