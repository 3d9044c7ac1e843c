//! What generators report for a server that freezes for one second out of ten.
//!
//! A thousand requests are due in that second, and wait between a whole second and no time. They are a tenth of all ten thousand,
//! so p95 is half a second and p99 is 0.9 seconds.

use std::net::SocketAddr;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};
use tally_clients::{Control, Options, RequestList, RetryPolicy, run};

use crate::nginx::Nginx;

const RATE: u64 = 1_000;
const SECONDS: u64 = 10;
const STOP: Duration = Duration::from_secs(1);

/// Peers that are run with the same load, and how each labels a percentile.
const PEERS: [(&str, &str, [&str; 2]); 2] = [
    ("wrk", "-t1 -c16 -d10s --latency", ["90%", "99%"]),
    ("hey", "-c=16 -q=63 -z=10s", ["95% in", "99% in"]),
];

pub(crate) fn measure(full: bool) {
    println!("\nA server that stands still for one second of ten (truth: p95 500 ms, p99 900 ms)");
    let Some(server) = Nginx::start() else {
        println!("SKIPPED: nginx is not installed, or did not start; not measured");
        return;
    };
    let seconds = if full { SECONDS } else { 1 };
    let (p95, p99) = ours(server.address, seconds, &|| stand_still(&server, full));
    println!("tally  p95 {p95:.0} ms, p99 {p99:.0} ms");
    for (program, arguments, percentiles) in PEERS.iter().filter(|_| full) {
        let stated = std::thread::scope(|scope| {
            scope.spawn(|| stand_still(&server, full));
            Command::new(program)
                .args(arguments.split(' '))
                .arg(format!("http://{}/", server.address))
                .stdin(Stdio::null())
                .output()
        });
        match stated {
            Ok(output) => {
                let text = String::from_utf8_lossy(&output.stdout).into_owned();
                let lines = text.lines().map(str::trim);
                let message =
                    lines.filter(|line| percentiles.iter().any(|percentile| line.starts_with(percentile)));
                println!("{program}    {}", message.collect::<Vec<_>>().join(", "));
            }
            Err(_) => println!("{program}    SKIPPED: not installed"),
        }
    }
}

/// Stops the server for a second, in the middle of the load.
fn stand_still(server: &Nginx, full: bool) {
    std::thread::sleep(Duration::from_millis(if full { 4_500 } else { 500 }));
    let process = Pid::from_raw(server.process() as i32).unwrap();
    kill_process(process, Signal::STOP).unwrap();
    std::thread::sleep(if full { STOP } else { STOP / 100 });
    kill_process(process, Signal::CONT).unwrap();
}

/// The p95 and p99 latency in milliseconds.
fn ours(address: SocketAddr, seconds: u64, hurt: &(dyn Fn() + Sync)) -> (f64, f64) {
    let mut requests = RequestList::new();
    for n in 0..RATE * seconds {
        requests.push(n, Duration::from_micros(n * 1_000_000 / RATE), |bytes| {
            bytes.extend_from_slice(format!("GET / HTTP/1.1\r\nHost: {address}\r\n\r\n").as_bytes());
        });
    }
    let options = Options {
        start: Instant::now() + Duration::from_millis(100),
        retry: RetryPolicy::ONCE,
        ..Options::to(address)
    };
    let report = std::thread::scope(|scope| {
        scope.spawn(hurt);
        run(&options, &requests, &Control::new(0).unwrap()).unwrap()
    });
    let mut times: Vec<u64> = report
        .requests
        .iter()
        .map(tally_clients::Sent::response_ns)
        .collect();
    times.sort_unstable();
    let at = |percent: usize| times[times.len() * percent / 100 - 1] as f64 / 1e6;
    (at(95), at(99))
}
