//! What passes from clients to a program through the proxy, and what each fault does to them.

#![allow(clippy::unwrap_used, reason = "a set-up that fails must fail the test")]

#[path = "proxy/http.rs"]
mod http;

use std::io::{ErrorKind, Read, Write};
use std::net::{Ipv4Addr, Shutdown, SocketAddr, TcpListener, TcpStream};
use std::num::NonZeroU64;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::{Duration, Instant};

use tally_proxy::{Direction, NetworkFault, Proxy, Route, Slow};

/// Long enough for the slowest machine; only a test that fails waits for it.
const LONG: Duration = Duration::from_mins(1);

/// An echo server that reports what it receives.
struct Echo {
    address: SocketAddr,
    heard: Receiver<Received>,
}

#[derive(Debug, PartialEq, Eq)]
enum Received {
    Bytes(Vec<u8>),
    End,
}

impl Echo {
    fn start() -> Self {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        let address = listener.local_addr().unwrap();
        let (events, heard) = channel();
        std::thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let events = events.clone();
                std::thread::spawn(move || echo(stream, &events));
            }
        });
        Self { address, heard }
    }

    fn next(&self) -> Received {
        self.heard.recv_timeout(LONG).unwrap()
    }
}

fn echo(mut stream: TcpStream, events: &Sender<Received>) {
    let mut buffer = vec![0; 4_096];
    loop {
        let Ok(length @ 1..) = stream.read(&mut buffer) else {
            let _test_is_over = events.send(Received::End);
            return;
        };
        let _test_is_over = events.send(Received::Bytes(buffer[..length].to_vec()));
        if stream.write_all(&buffer[..length]).is_err() {
            return;
        }
    }
}

fn proxy_to(echo: &Echo) -> Proxy {
    let route = Route {
        port: tally_programs::reserve_port().unwrap(),
        to: vec![echo.address],
        ..Route::default()
    };
    Proxy::start(vec![route]).unwrap()
}

fn client(proxy: &Proxy) -> TcpStream {
    let stream = proxy.connect(0, LONG).unwrap();
    stream.set_read_timeout(Some(LONG)).unwrap();
    stream.set_nodelay(true).unwrap();
    stream
}

fn read_reply(stream: &mut TcpStream, length: usize) -> Vec<u8> {
    let mut read_reply = vec![0; length];
    stream.read_exact(&mut read_reply).unwrap();
    read_reply
}

fn round_trip(stream: &mut TcpStream, text: &[u8]) -> Vec<u8> {
    stream.write_all(text).unwrap();
    read_reply(stream, text.len())
}

fn is_reset(stream: &mut TcpStream) -> bool {
    stream
        .read(&mut [0; 16])
        .is_err_and(|error| error.kind() == ErrorKind::ConnectionReset)
}

/// More than any buffer holds comes back whole, and each end of the stream is passed on alone.
#[test]
fn everything_passes_without_a_fault() {
    let echo = Echo::start();
    let proxy = proxy_to(&echo);
    let mut stream = client(&proxy);
    let sent: Vec<u8> = (0..3_000_000_u32).map(|n| (n % 251) as u8).collect();
    let mut writing = stream.try_clone().unwrap();
    std::thread::scope(|scope| {
        scope.spawn(|| {
            writing.write_all(&sent).unwrap();
            writing.shutdown(Shutdown::Write).unwrap();
        });
        let mut found = Vec::new();
        stream.read_to_end(&mut found).unwrap();
        assert!(found == sent);
    });
    assert_eq!(proxy.status(0).reached, 1);
}

/// Nothing arrives in a blackhole and nothing is lost by it, neither of old connections nor of new ones.
#[test]
fn a_blackhole_holds_what_is_sent() {
    let echo = Echo::start();
    let proxy = proxy_to(&echo);
    let mut old = client(&proxy);
    assert_eq!(round_trip(&mut old, b"before"), b"before");
    assert_eq!(echo.next(), Received::Bytes(b"before".to_vec()));
    let fault = proxy.inject(0, NetworkFault::Blackhole(Direction::Both), 1);
    old.write_all(b"old").unwrap();
    let mut new = client(&proxy);
    new.write_all(b"new").unwrap();
    let counts = fault.until(LONG, |counts| counts.connections == 2).unwrap();
    assert_eq!(
        (counts.bytes, proxy.status(0).reached),
        (3, 1),
        "a new connection waits"
    );
    assert!(echo.heard.try_recv().is_err());
    fault.heal();
    assert_eq!(
        (read_reply(&mut old, 3), read_reply(&mut new, 3)),
        (b"old".to_vec(), b"new".to_vec())
    );
    assert!(fault.until(LONG, |counts| counts.longest_delay_ns > 0).is_some());
}

/// With the return direction blocked, the program handles requests but its responses do not arrive.
#[test]
fn a_blackhole_can_hold_responses_alone() {
    let echo = Echo::start();
    let proxy = proxy_to(&echo);
    let mut stream = client(&proxy);
    let fault = proxy.inject(0, NetworkFault::Blackhole(Direction::Downstream), 1);
    stream.write_all(b"done").unwrap();
    assert_eq!(echo.next(), Received::Bytes(b"done".to_vec()));
    assert!(fault.until(LONG, |counts| counts.bytes == 4).is_some());
    stream.set_nonblocking(true).unwrap();
    assert_eq!(
        stream.read(&mut [0; 4]).unwrap_err().kind(),
        ErrorKind::WouldBlock
    );
    stream.set_nonblocking(false).unwrap();
    fault.heal();
    assert_eq!(read_reply(&mut stream, 4), b"done");
}

/// Open connections are reset, new ones are refused, and the same port serves again afterwards, repeatedly.
#[test]
fn a_link_that_refuses_opens_again() {
    let echo = Echo::start();
    let proxy = proxy_to(&echo);
    for _ in 0..3 {
        let mut stream = client(&proxy);
        assert_eq!(round_trip(&mut stream, b"x"), b"x");
        let fault = proxy.inject(0, NetworkFault::Refuse, 1);
        assert!(is_reset(&mut stream));
        proxy.until(0, LONG, |status| status.is_closed).unwrap();
        assert_eq!(
            proxy.connect(0, LONG).unwrap_err().kind(),
            ErrorKind::ConnectionRefused
        );
        // The connection of the round before may end later than this one begins.
        let counts = fault.until(LONG, |counts| counts.connections >= 1);
        assert!(counts.is_some());
        fault.heal();
        proxy.until(0, LONG, |status| !status.is_closed).unwrap();
        assert_eq!(round_trip(&mut client(&proxy), b"y"), b"y");
    }
}

/// Old connections break at once, new ones as soon as they are made.
#[test]
fn a_reset_breaks_old_and_new_connections() {
    let echo = Echo::start();
    let proxy = proxy_to(&echo);
    let mut old = client(&proxy);
    assert_eq!(round_trip(&mut old, b"x"), b"x");
    let fault = proxy.inject(0, NetworkFault::Reset, 1);
    assert!(is_reset(&mut old));
    // The reset may arrive before `connect` returns.
    let is_broken = match proxy.connect(0, LONG) {
        Ok(mut new) => is_reset(&mut new),
        Err(error) => error.kind() == ErrorKind::ConnectionReset,
    };
    assert!(is_broken);
    assert!(fault.until(LONG, |counts| counts.connections == 2).is_some());
    fault.heal();
    assert_eq!(round_trip(&mut client(&proxy), b"y"), b"y");
}

/// The program has lost the connection, and its client learns of it only when the link is healed; new connections work.
#[test]
fn a_half_open_connection_ends_for_the_program_alone() {
    let echo = Echo::start();
    let proxy = proxy_to(&echo);
    let mut old = client(&proxy);
    assert_eq!(round_trip(&mut old, b"x"), b"x");
    assert_eq!(echo.next(), Received::Bytes(b"x".to_vec()));
    let fault = proxy.inject(0, NetworkFault::HalfOpen, 1);
    assert_eq!(echo.next(), Received::End);
    old.write_all(b"is anybody there?").unwrap();
    assert_eq!(round_trip(&mut client(&proxy), b"new"), b"new");
    old.set_nonblocking(true).unwrap();
    assert_eq!(old.read(&mut [0; 4]).unwrap_err().kind(), ErrorKind::WouldBlock);
    old.set_nonblocking(false).unwrap();
    fault.heal();
    assert!(is_reset(&mut old));
}

/// Never earlier than the delay says, in the right order, and healed in the middle nothing is lost.
#[test]
fn a_slow_link_is_late_and_loses_nothing() {
    let echo = Echo::start();
    let proxy = proxy_to(&echo);
    let mut stream = client(&proxy);
    assert_eq!(round_trip(&mut stream, b"x"), b"x");
    let delay = Duration::from_millis(50);
    let slow = Slow {
        delay,
        ..Slow::default()
    };
    let fault = proxy.inject(0, NetworkFault::Slow(slow, Direction::Both), 1);
    let begun = Instant::now();
    assert_eq!(round_trip(&mut stream, b"late"), b"late");
    assert!(begun.elapsed() >= delay);
    assert_eq!(fault.counts().connections, 1);
    let narrow = Slow {
        delay: LONG,
        bandwidth: NonZeroU64::new(10_000),
        loss: 0.5,
        ..Slow::default()
    };
    fault.heal();
    let fault = proxy.inject(0, NetworkFault::Slow(narrow, Direction::Both), 1);
    let sent: Vec<u8> = (0..10_000_u32).map(|n| (n % 251) as u8).collect();
    stream.write_all(&sent).unwrap();
    assert!(fault.until(LONG, |counts| counts.bytes == 10_000).is_some());
    fault.heal();
    assert!(read_reply(&mut stream, sent.len()) == sent);
}

/// If a lossy route happens to lose nothing, it counts no affected connection.
#[test]
fn what_was_not_late_does_not_count() {
    let echo = Echo::start();
    let proxy = proxy_to(&echo);
    let lucky = Slow {
        loss: 1e-9,
        ..Slow::default()
    };
    let fault = proxy.inject(0, NetworkFault::Slow(lucky, Direction::Both), 1);
    assert_eq!(round_trip(&mut client(&proxy), b"in time"), b"in time");
    assert_eq!((fault.counts().connections, fault.counts().bytes), (0, 0));
}

/// Whatever is done to a link in between, every client gets its own responses, whole and in order.
#[test]
fn each_client_gets_its_own_responses() {
    let echo = Echo::start();
    let proxy = proxy_to(&echo);
    let over = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let clients: Vec<_> = (0..8)
            .map(|client| {
                let mut stream = self::client(&proxy);
                scope.spawn(move || {
                    for n in 0..300 {
                        let text = format!("{client} asks {n};");
                        assert_eq!(round_trip(&mut stream, text.as_bytes()), text.as_bytes());
                    }
                })
            })
            .collect();
        let hurting = scope.spawn(|| {
            let slow = Slow {
                jitter: Duration::from_micros(500),
                delay: Duration::from_millis(1),
                ..Slow::default()
            };
            let harms = [
                NetworkFault::Blackhole(Direction::Both),
                NetworkFault::Slow(slow, Direction::Both),
                NetworkFault::Blackhole(Direction::Downstream),
            ];
            for (seed, fault) in harms.into_iter().cycle().enumerate() {
                if over.load(Ordering::Acquire) {
                    return;
                }
                let fault = proxy.inject(0, fault, seed as u64);
                fault.until(Duration::from_millis(5), |counts| counts.connections == 8);
                fault.heal();
                std::thread::yield_now();
            }
        });
        let ended: Vec<_> = clients
            .into_iter()
            .map(std::thread::ScopedJoinHandle::join)
            .collect();
        over.store(true, Ordering::Release);
        hurting.join().unwrap();
        assert!(ended.iter().all(Result::is_ok));
    });
}

/// When the proxy is dropped or its process ends, clients are disconnected and the port refuses connections.
#[test]
fn nothing_outlives_the_proxy() {
    let echo = Echo::start();
    let proxy = proxy_to(&echo);
    let mut stream = client(&proxy);
    assert_eq!(round_trip(&mut stream, b"x"), b"x");
    let port = proxy.port(0);
    drop(proxy);
    assert!(matches!(stream.read(&mut [0; 4]), Ok(0) | Err(_)));
    let rto = TcpStream::connect((Ipv4Addr::LOCALHOST, port));
    assert_eq!(rto.unwrap_err().kind(), ErrorKind::ConnectionRefused);
}

/// A large message is in flight all at once, so it is delayed once and not once for each window.
#[test]
fn a_delay_does_not_limit_the_bandwidth() {
    let echo = Echo::start();
    let proxy = proxy_to(&echo);
    let mut stream = client(&proxy);
    assert_eq!(round_trip(&mut stream, b"open"), b"open");
    let slow = Slow {
        delay: LONG * 10,
        ..Slow::default()
    };
    let fault = proxy.inject(0, NetworkFault::Slow(slow, Direction::Upstream), 1);
    let sent = vec![7; 8 << 20];
    stream.set_write_timeout(Some(LONG)).unwrap();
    stream.write_all(&sent).unwrap();
    assert!(fault.until(LONG, |counts| counts.bytes == 8 << 20).is_some());
    fault.heal();
    assert!(read_reply(&mut stream, sent.len()) == sent);
}

#[test]
fn overlapping_faults_count_and_end_separately() {
    let echo = Echo::start();
    let proxy = proxy_to(&echo);
    let mut stream = client(&proxy);
    assert_eq!(round_trip(&mut stream, b"open"), b"open");
    let responses = proxy.inject(0, NetworkFault::Blackhole(Direction::Downstream), 1);
    let requests = proxy.inject(0, NetworkFault::Blackhole(Direction::Upstream), 2);
    stream.write_all(b"abc").unwrap();
    requests.until(LONG, |counts| counts.bytes == 3).unwrap();
    assert_eq!(responses.counts().connections, 0);
    requests.heal();
    responses.until(LONG, |counts| counts.bytes == 3).unwrap();
    assert!(proxy.has_fault(0));
    responses.heal();
    assert_eq!(read_reply(&mut stream, 3), b"abc");
}
