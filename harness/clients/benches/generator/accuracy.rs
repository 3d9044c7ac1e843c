//! Lag behind the schedule as seen by a sink that timestamps arrivals, idle and with a CPU hog on every core. The baseline is a
//! thread that sends nothing.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use tally_clients::{Control, Options, Report, RequestList, Spin, run};

use crate::Hogs;
use crate::peer::{Grid, PEERS, WORKERS};
use crate::sink::{Arrival, Sink};

/// Rounds of the baseline thread and our generator. Several are run, because a shared machine may stall its cores during any one.
const ROUNDS: usize = 3;

/// What one run looked like at the sink.
struct LagSummary {
    p50: f64,
    p99: f64,
    p999: f64,
    worst: f64,
    rate_error: f64,
}

impl LagSummary {
    /// Summarises lags in microseconds, which must be sorted and not empty.
    fn from_sorted(lags: &[f64], rate_error: f64) -> Self {
        let at = |q: f64| lags[((lags.len() as f64 * q).ceil() as usize).clamp(1, lags.len()) - 1];
        Self {
            p50: at(0.5),
            p99: at(0.99),
            p999: at(0.999),
            worst: at(1.0),
            rate_error,
        }
    }
}

pub(crate) fn measure(full: bool) {
    let (rates, seconds): (&[u64], u64) = if full { (&[1_000, 10_000], 4) } else { (&[200], 1) };
    let load = std::fs::read_to_string("/proc/loadavg").unwrap_or_default();
    println!("Load before: {}", load.trim());
    println!("Lag of arrivals at the sink behind the declared schedule, microseconds, {seconds} s each");
    println!("rate/s cores generator            p50       p99      p99.9        max  rate err  notes");
    for rate in rates {
        for hogged in [false, true] {
            let hogs = hogged.then(Hogs::on_every_core);
            measure_rate(*rate, seconds, hogged, full);
            drop(hogs);
        }
    }
}

/// Measures all generators at one rate. Each round of ours follows a thread that only waits, which shows the machine's best case
/// at that time.
fn measure_rate(rate: u64, seconds: u64, hogged: bool, full: bool) {
    let cores = if hogged { "hog" } else { "idle" };
    let mut sink = Sink::start("fifo");
    let rounds = if full { ROUNDS } else { 1 };
    let (mut baseline, mut by_own_record, mut at_sink) = (Vec::new(), Vec::new(), Vec::new());
    for _ in 0..rounds {
        let floor = LagSummary::from_sorted(&crate::floor::lags(rate, seconds), 0.0);
        let note = "a thread that only waits for its deadlines";
        print(rate, cores, "nothing fifo", &floor, note);
        let (summary, tally_p999) = run_and_print(&mut sink, (rate, cores, "tally fifo"), seconds, |_| {});
        baseline.push(floor.p999);
        by_own_record.push(tally_p999);
        at_sink.push(summary.p999);
    }
    run_and_print(&mut sink, (rate, cores, "tally alone"), seconds, |options| {
        options.standby = false;
    });
    run_and_print(&mut sink, (rate, cores, "tally plain"), seconds, |options| {
        options.realtime = false;
    });
    // A peer runs once, so it is compared with the median of our runs.
    let tally_p999 = median_and_max(&mut at_sink).0;
    let (median, worst) = median_and_max(&mut by_own_record);
    println!(
        "{rate:>6} {cores:5} p99.9 of tally fifo, {rounds} rounds: median {median:.1}, worst {worst:.1} by its own record; at the sink, median {tally_p999:.1}; of nothing fifo, median {:.1}",
        median_and_max(&mut baseline).0,
    );
    for peer in PEERS.iter().filter(|_| full) {
        sink.take();
        if !peer.run(rate, seconds, sink.address) {
            println!(
                "{rate:>6} {cores:5} {:14} SKIPPED: not installed, not measured",
                peer.name
            );
            continue;
        }
        match summarise_arrivals(&sink.take(), rate, peer.grid) {
            Some(summary) => {
                print(
                    rate,
                    cores,
                    peer.name,
                    &summary,
                    &format!("p99.9 is {:.1}x of ours", summary.p999 / tally_p999),
                );
            }
            None => println!(
                "{rate:>6} {cores:5} {:14} FAILED: no requests arrived, not measured",
                peer.name
            ),
        }
    }
}

/// The median and maximum; `values` must not be empty.
fn median_and_max(values: &mut [f64]) -> (f64, f64) {
    values.sort_by(f64::total_cmp);
    (values[values.len() / 2], values[values.len() - 1])
}

/// Runs our generator once; returns what the sink saw, and the p99.9 lag by the generator's own record, in microseconds.
fn run_and_print(
    sink: &mut Sink,
    (rate, cores, name): (u64, &str, &str),
    seconds: u64,
    change: fn(&mut Options),
) -> (LagSummary, f64) {
    let stolen = steal_time_ms();
    let (options, report, summary) = run_tally(sink, rate, seconds, change);
    let stolen = steal_time_ms() - stolen;
    let tally_p999 = report.lag.value_at_quantile(0.999) as f64 / 1e3;
    let note = format!(
        "own record p50 {:.1} p99.9 {tally_p999:.1} max {:.0}; {} relieved, run delay {:.1} ms, stolen {stolen} ms, cpu {:.0} %{}",
        report.lag.value_at_quantile(0.5) as f64 / 1e3,
        report.lag.max() as f64 / 1e3,
        report.relieved,
        report.run_delay.as_secs_f64() * 1e3,
        100.0 * report.cpu_seconds / report.elapsed.as_secs_f64(),
        if options.realtime && !report.realtime {
            "; SCHED_FIFO NOT PERMITTED"
        } else {
            ""
        },
    );
    print(rate, cores, name, &summary, &note);
    (summary, tally_p999)
}

fn print(rate: u64, cores: &str, name: &str, summary: &LagSummary, note: &str) {
    println!(
        "{rate:>6} {cores:5} {name:14} {:>9.1} {:>9.1} {:>10.1} {:>10.1} {:>8.3}%  {note}",
        summary.p50,
        summary.p99,
        summary.p999,
        summary.worst,
        100.0 * summary.rate_error,
    );
}

fn run_tally(
    sink: &mut Sink,
    rate: u64,
    seconds: u64,
    change: fn(&mut Options),
) -> (Options, Report, LagSummary) {
    let requests = constant_rate_requests(sink, rate * seconds, Duration::from_nanos(1_000_000_000 / rate));
    let mut options = Options {
        connections_min: 16,
        spin: Spin::Adaptive(Duration::from_micros(60)),
        start: Instant::now() + Duration::from_millis(100),
        ..Options::to(sink.address)
    };
    change(&mut options);
    sink.take();
    let report = run(&options, &requests, &Control::new(0).unwrap()).unwrap();
    let summary = summarise_arrivals(&sink.take(), rate, Grid::Shared).unwrap();
    (options, report, summary)
}

/// Milliseconds the hypervisor kept from all cores since boot: lag that no program here can avoid.
fn steal_time_ms() -> u64 {
    let text = std::fs::read_to_string("/proc/stat").unwrap_or_default();
    let ticks = text
        .lines()
        .next()
        .and_then(|line| line.split_ascii_whitespace().nth(8)?.parse::<u64>().ok());
    // The kernel reports in hundredths of a second whatever its own tick is.
    ticks.unwrap_or(0) * 10
}

/// `count` different submissions, one every `gap`.
fn constant_rate_requests(sink: &Sink, count: u64, gap: Duration) -> RequestList {
    let mut requests = RequestList::new();
    for n in 0..count {
        let body = "{\"expression\":\"((3+5)*(4/2))\"}";
        let request = format!(
            "POST /v1/expressions HTTP/1.1\r\nHost: {}\r\nContent-Type: application/json\r\nIdempotency-Key: bench-{n:016x}\r\n\
             Tally-Tag: bench\r\nTally-Work-Key: {n}\r\nContent-Length: {}\r\n\r\n{body}",
            sink.address,
            body.len()
        );
        requests.push(n, Duration::from_nanos(gap.as_nanos() as u64 * n), |out| {
            out.extend_from_slice(request.as_bytes());
        });
    }
    requests
}

/// Summarises how late the requests arrived. A generator's start time is unknown, so its evenly spaced schedule is
/// shifted until no arrival is early and one is exactly on time.
fn summarise_arrivals(arrivals: &[Arrival], rate: u64, grid: Grid) -> Option<LagSummary> {
    let mut schedules: BTreeMap<u32, Vec<u64>> = BTreeMap::new();
    for (time, connection) in arrivals {
        let key = if grid == Grid::Shared { 0 } else { *connection };
        schedules.entry(key).or_default().push(*time);
    }
    // A sink that was late reads several connections in any order; the kernel's stamps tell which came first.
    for times in schedules.values_mut() {
        times.sort_unstable();
    }
    let share = if grid == Grid::Shared {
        rate
    } else {
        rate / WORKERS
    };
    let gap = 1e9 / share as f64;
    let mut lags = Vec::new();
    let (mut sent, mut wanted) = (0.0, 0.0);
    for times in schedules.values().filter(|times| times.len() > 10) {
        let first = times[0];
        let late = |(index, time): (usize, &u64)| (*time - first) as f64 - index as f64 * gap;
        let on_time = times.iter().enumerate().map(late).fold(f64::INFINITY, f64::min);
        lags.extend(
            times
                .iter()
                .enumerate()
                .map(late)
                .map(|lag| (lag - on_time) / 1e3),
        );
        sent += (times.len() - 1) as f64;
        wanted += (times[times.len() - 1] - first) as f64 / gap;
    }
    if lags.is_empty() {
        return None;
    }
    lags.sort_by(f64::total_cmp);
    Some(LagSummary::from_sorted(&lags, sent / wanted - 1.0))
}
