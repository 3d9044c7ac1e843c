//! What the proxy costs, and how exact its delays are: round trips of 100 bytes, in turns with and without it.

#![allow(
    clippy::unwrap_used,
    clippy::print_stdout,
    reason = "a benchmark prints, and ends if it cannot"
)]

use std::io::{Read, Write};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::process::ExitCode;
use std::time::{Duration, Instant};

use tally_benches::Benchmark;
use tally_proxy::{Direction, NetworkFault, Proxy, Route, Slow};

const BYTES: usize = 100;
/// Round trips of one turn.
const TURN: usize = 1_000;

fn main() -> ExitCode {
    tally_benches::run([Benchmark::new("proxy/round-trip", |args| {
        measure(args.measures());
    })])
}

fn measure(full: bool) {
    let (turns, delayed) = if full { (40, 100) } else { (1, 3) };
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
    let address = listener.local_addr().unwrap();
    std::thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            std::thread::spawn(move || echo(stream));
        }
    });
    let to = vec![address];
    let proxy = Proxy::start(vec![Route {
        to,
        ..Route::default()
    }])
    .unwrap();
    let open = |port: u16| {
        let stream = TcpStream::connect((Ipv4Addr::LOCALHOST, port)).unwrap();
        stream.set_nodelay(true).unwrap();
        stream
    };
    let (mut direct, mut proxied) = (open(address.port()), open(proxy.port(0)));
    let (mut without, mut with) = (Vec::new(), Vec::new());
    for _ in 0..turns {
        turn(&mut direct, TURN, &mut without);
        turn(&mut proxied, TURN, &mut with);
    }
    show("without the proxy", &mut without);
    show("with it", &mut with);
    for millis in [1, 50] {
        let slow = Slow {
            delay: Duration::from_millis(millis),
            ..Slow::default()
        };
        let fault = proxy.inject(0, NetworkFault::Slow(slow, Direction::Both), 1);
        let mut late = Vec::new();
        turn(&mut proxied, delayed, &mut late);
        show(&format!("with {millis} ms of delay"), &mut late);
        fault.heal();
    }
}

fn echo(mut stream: TcpStream) {
    stream.set_nodelay(true).unwrap();
    let mut buffer = [0; BYTES];
    while stream.read_exact(&mut buffer).is_ok() && stream.write_all(&buffer).is_ok() {}
}

fn turn(stream: &mut TcpStream, count: usize, times: &mut Vec<Duration>) {
    let mut buffer = [7; BYTES];
    for _ in 0..count {
        let begun = Instant::now();
        stream.write_all(&buffer).unwrap();
        stream.read_exact(&mut buffer).unwrap();
        times.push(begun.elapsed());
    }
}

fn show(what: &str, times: &mut [Duration]) {
    times.sort_unstable();
    let at = |share: usize| times[(times.len() - 1) * share / 100].as_secs_f64() * 1e3;
    println!("{what:22} p50 {:8.3} ms   p99 {:8.3} ms", at(50), at(99));
}
