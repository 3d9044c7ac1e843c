//! Every figure agrees with an outside count: the log of a server that fails, waits and hangs up at random.
//!
//! Each response has a size of its own, which pairs it with its record in the history. The record may only say when the request was
//! due, and must enclose the server's times. No law depends on the machine's speed. `TALLY_TEST_SEEDS=0..100` searches further.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use rand::seq::{IndexedRandom as _, SliceRandom as _};
use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;
use tally_history::{Counts, Quantiles, Summary, TrialTime, Window, WindowSummary};

use super::mock_server::{HANG_UP, MockServer, response};
use super::program::{Sandbox, service_turn};
use super::protocols::requests;
use super::round_trip::seeds;
use super::scenarios::parts;

const SECOND: u64 = 1_000_000_000;
const MEASURE: Window = Window {
    from: TrialTime(SECOND / 2),
    to: TrialTime(2 * SECOND),
};

/// Each kind of load. `@` is the start of its paths; those without one send `POST @/0`.
const LOADS: [&str; 21] = [
    "rate = '20/s'",
    "pattern = 'poisson', rate = '20/s'",
    "pattern = 'ramp', from = '10/s', to = '30/s'",
    "pattern = 'step', from = '10/s', to = '30/s', at = '500ms'",
    "pattern = 'burst', base = '10/s', peak = '50/s', at = '500ms', for = '300ms'",
    "pattern = 'hill', base = '15/s', peak = '30/s'",
    "pattern = 'square', base = '15/s', peak = '30/s', period = '600ms'",
    "pattern = 'mmpp', base = '15/s', peak = '30/s', calm = '300ms', storm = '300ms'",
    "pattern = 'trace', counts = [12, 0, 9], bucket = '500ms'",
    "stages = [{ for = '1s', rate = '30/s' }]",
    "stages = [{ for = '500ms', users = 3 }, { for = '1s', users = 1 }], think = '50ms'",
    "users = 1",
    "users = 2, pace = '100ms'",
    "rate = '20/s', iterations = 18",
    "users = 2, think = '50ms', iterations = 24",
    "users = 2, think = '50ms', iterations_per_user = 12",
    "rate = '20/s', requests = [{ request = 'POST @/0' }, { request = 'POST @/1' }]",
    "rate = '10/s', steps = [{ request = 'POST @/0' }, { request = 'POST @/1' }]",
    "users = 2, think = '50ms', steps = [{ request = 'POST @/0' }, { request = 'POST @/1' }]",
    "rate = '20/s', stream.last = '[DONE]'",
    "rate = '20/s', model = 'register', write = 'POST @/0?{{ key }}={{ value }}', read = 'POST @/1?{{ key }}'",
];

/// A line of the server's log. Times are nanoseconds on its own clock.
#[derive(Clone, Debug)]
struct Entry {
    load: usize,
    step: usize,
    /// None if it hung up.
    status: Option<u16>,
    arrived: u64,
    replied: u64,
    sizes: [usize; 2],
}

/// An entry, with the times of its record on the trial's clock.
struct Exchange {
    entry: Entry,
    due: u64,
    sent: u64,
    done: u64,
}

impl Exchange {
    fn succeeded(&self) -> bool {
        self.entry.status == Some(200)
    }
}

/// Starts a server that is down while the file `outage` exists. Without such a path, it fails at random.
fn serve(seed: u64, outage: Option<PathBuf>) -> (MockServer, Arc<Mutex<Vec<Entry>>>) {
    let (log, start) = (Arc::new(Mutex::new(Vec::new())), Instant::now());
    let (entries, random) = (Arc::clone(&log), Mutex::new(ChaCha8Rng::seed_from_u64(seed)));
    let server = MockServer::on("127.0.0.1:0", move |request| {
        let arrived = start.elapsed().as_nanos() as u64;
        let path = parts(request).1.split('?').next().unwrap();
        let Some((load, step)) = path.strip_prefix("/load").and_then(|rest| rest.split_once('/')) else {
            return response("200 OK", "", b"");
        };
        let (draw, wait) = {
            let mut random = random.lock().unwrap();
            (
                random.random_range(0..20),
                *[2, 5, 30, 90].choose(&mut random).unwrap(),
            )
        };
        let status = match (&outage, draw) {
            (Some(flag), _) if flag.exists() => Some(503),
            (None, 0) => Some(500),
            (None, 1) => Some(429),
            (None, 2) => None,
            _ => Some(200),
        };
        std::thread::sleep(Duration::from_millis(wait));

        let mut entries = entries.lock().unwrap();
        let reply = status.map_or_else(
            || HANG_UP.to_vec(),
            |status| reply_to(request, status, entries.len()),
        );
        entries.push(Entry {
            load: load.parse().unwrap(),
            step: step.parse().unwrap(),
            status,
            arrived,
            replied: start.elapsed().as_nanos() as u64,
            sizes: [request.len(), status.map_or(0, |_| reply.len())],
        });
        reply
    });
    (server, log)
}

/// A response that is longer than all before it, of which there are `earlier`.
fn reply_to(request: &str, status: u16, earlier: usize) -> Vec<u8> {
    let (kind, body) = if request.contains("text/event-stream") {
        ("text/event-stream", "data: [DONE]\n\n")
    } else {
        ("text/plain", "")
    };
    let with_padding = |length: usize| {
        let headers = format!("Content-Type: {kind}\r\nPadding: {}\r\n", "x".repeat(length));
        response(&format!("{status} X"), &headers, body.as_bytes())
    };
    with_padding(200 + earlier - with_padding(0).len())
}

struct Run {
    summary: Summary,
    exchanges: Vec<Exchange>,
    /// The earliest moment on the server's clock at which the trial can have begun.
    zero: u64,
    /// When the outage was confirmed, on the trial's clock.
    effect: Option<u64>,
}

/// Runs these kinds of load together, and pairs each line of the log with one record.
#[allow(clippy::print_stdout, reason = "a failure shows the case that it happened in")]
fn run(seed: u64, kinds: &[&str], has_outage: bool) -> Run {
    let sandbox = Sandbox::new();
    let flag = sandbox.path("outage");
    let (server, log) = serve(seed, has_outage.then(|| flag.clone()));
    let load = |(index, kind): (usize, &&str)| {
        let request = if kind.contains('@') {
            ""
        } else {
            ", request = 'POST @/0'"
        };
        let accept = if kind.contains("stream") {
            ", headers.accept = 'text/event-stream'"
        } else {
            ""
        };
        format!("{{ name = 'load{index}', {kind}{request}{accept} }}").replace('@', &format!("/load{index}"))
    };
    let loads: Vec<_> = kinds.iter().enumerate().map(load).collect();
    let mut text = format!(
        "version = 1\nname = 'count'\nseed = {seed}\nphases = {{ warmup = '500ms', measure = '1500ms', drain = '60s' }}\n\
         target = {{ url = 'http://{}', timeout = '60s' }}\nload = [{}]\n",
        server.address,
        loads.join(",\n")
    );
    if has_outage {
        text += &format!(
            "[[fault]]\nname = 'down'\nkind = 'command'\nat = '300ms'\nfor = '500ms'\n\
             do = ['touch', '{flag}']\nundo = ['rm', '-f', '{flag}']\nproof = ['test', '-e', '{flag}']\n",
            flag = flag.display()
        );
    }
    println!("{text}");
    let _turn = service_turn();
    let done = sandbox.tally(&["run", &sandbox.write("count.toml", &text)]);
    assert!([0, 1, 3].contains(&done.code), "{}{}", done.out, done.err);
    let results = std::fs::read(sandbox.path("runs/latest/results.json")).unwrap();
    let mut results: serde_json::Value = serde_json::from_slice(&results).unwrap();
    let summary = serde_json::from_value(results["trials"][0]["summary"].take()).unwrap();

    let mut log = log.lock().unwrap().clone();
    log.sort_by_key(|entry| entry.arrived);
    let exchanges: Vec<_> = (0..kinds.len())
        .flat_map(|load| pair(&sandbox, load, &mut log))
        .collect();
    // Only the overtime and a model's final reads are no part of the load.
    let last = exchanges
        .iter()
        .map(|exchange| exchange.entry.arrived)
        .max()
        .unwrap();
    let may_follow =
        |entry: &Entry| entry.arrived > last && (has_outage || kinds[entry.load].contains("model"));
    assert!(log.iter().all(may_follow), "not recorded: {log:?}");

    let answered = || {
        exchanges
            .iter()
            .filter(|exchange| exchange.entry.status.is_some())
    };
    let zero = answered()
        .map(|it| it.entry.replied.saturating_sub(it.done))
        .max()
        .unwrap();
    for exchange in answered() {
        let is_enclosed = exchange.due <= exchange.sent && zero + exchange.sent <= exchange.entry.arrived;
        assert!(is_enclosed, "no one clock fits all records: {:?}", exchange.entry);
    }
    Run {
        summary,
        exchanges,
        zero,
        effect: results["trials"][0]["faults"][0]["effective"]["at"].as_u64(),
    }
}

/// Takes the line of each record of `load` out of `log`. Those without a response are alike, and are taken in order.
fn pair(sandbox: &Sandbox, load: usize, log: &mut Vec<Entry>) -> Vec<Exchange> {
    let mut exchanges = Vec::new();
    for record in requests(sandbox, load as u16) {
        let (done, timing) = (&record.done, &record.done.timing);
        let Some(sent) = timing.sent else { continue };
        let mut take = |received: usize| {
            let is_it = |entry: &Entry| {
                entry.load == load
                    && entry.sizes[1] == received
                    && record.op.function.contains(&format!("/{}", entry.step))
            };
            let index = log.iter().position(is_it);
            log.remove(index.unwrap_or_else(|| panic!("the server never saw {record:?}")))
        };
        for _ in 1..done.attempts {
            take(0);
        }
        exchanges.push(Exchange {
            entry: take(done.bytes_received as usize),
            due: record.op.intended.0,
            sent: sent.0,
            done: timing.done.or(timing.gave_up).unwrap().0,
        });
    }
    exchanges
}

impl Run {
    fn window(&self, name: &str) -> &WindowSummary {
        self.summary
            .windows
            .iter()
            .find(|window| window.name == name)
            .unwrap()
    }

    fn due_in(&self, spans: &[Window]) -> Vec<&Exchange> {
        let is_inside = |exchange: &&Exchange| {
            spans
                .iter()
                .any(|span| (span.from.0..span.to.0).contains(&exchange.due))
        };
        self.exchanges.iter().filter(is_inside).collect()
    }

    fn successes_in(&self, span: Window) -> u64 {
        let is_inside =
            |exchange: &&Exchange| exchange.succeeded() && (span.from.0..span.to.0).contains(&exchange.done);
        self.exchanges.iter().filter(is_inside).count() as u64
    }
}

#[track_caller]
fn assert_counted(
    counts: &Counts,
    statuses: &BTreeMap<String, u64>,
    latency: &Quantiles,
    seen: &[&Exchange],
) {
    let mut logged = BTreeMap::new();
    for status in seen.iter().filter_map(|exchange| exchange.entry.status) {
        *logged.entry(status.to_string()).or_insert(0) += 1;
    }
    assert_eq!(statuses, &logged);
    let (all, responses) = (seen.len() as u64, logged.values().sum::<u64>());
    let successes = logged.get("200").copied().unwrap_or(0);
    let bytes = |side: usize| {
        seen.iter()
            .map(|exchange| exchange.entry.sizes[side] as u64)
            .sum::<u64>()
    };
    assert_eq!(
        [
            counts.sent,
            counts.responses,
            counts.answered,
            counts.refused + counts.failed,
            counts.timeout,
            counts.bytes_received
        ],
        [
            all,
            responses,
            successes,
            responses - successes,
            all - responses,
            bytes(1)
        ],
        "{counts:?}"
    );
    assert_eq!(counts.offered, all + counts.dropped);
    assert_eq!(latency.count, successes);

    // The histogram is exact to three digits.
    let sorted = |time: fn(&Exchange) -> u64| {
        let mut times: Vec<_> = seen
            .iter()
            .filter(|it| it.succeeded())
            .map(|it| time(it))
            .collect();
        times.sort_unstable();
        times
    };
    let (held, waited) = (
        sorted(|it| it.entry.replied - it.entry.arrived),
        sorted(|it| it.done - it.due),
    );
    for (reported, percent) in [(latency.p50, 50), (latency.max, 100)]
        .into_iter()
        .filter(|_| successes > 0)
    {
        let rank = (held.len() * percent).div_ceil(100) - 1;
        assert!(
            (held[rank]..=waited[rank] + waited[rank] / 500).contains(&reported),
            "{latency:?}"
        );
    }
}

fn assert_rate(reported: f64, count: usize, length: u64) {
    let counted = count as f64 * SECOND as f64 / length as f64;
    assert!(
        (reported - counted).abs() <= counted / 1e6,
        "{reported}/s, but {count} in {length} ns"
    );
}

/// The laws for every run.
fn assert_figures(run: &Run, kinds: &[&str]) {
    // In a summary, `always` is the measure phase.
    let (measure, measured) = (run.window("always"), run.due_in(&[MEASURE]));
    assert_counted(&measure.counts, &measure.statuses, &measure.latency, &measured);
    if !kinds.iter().all(|kind| kind.contains("iterations")) {
        assert_rate(measure.rate().unwrap(), measured.len(), MEASURE.nanos());
        assert_rate(
            measure.goodput().unwrap(),
            run.successes_in(MEASURE) as usize,
            MEASURE.nanos(),
        );
    }

    for second in &run.summary.seconds {
        let span = Window {
            from: TrialTime(second.second * SECOND),
            to: TrialTime((second.second + 1) * SECOND),
        };
        let due = run.due_in(&[span]);
        let successes = due.iter().filter(|exchange| exchange.succeeded()).count() as u64;
        let has_arrived =
            |it: &&Exchange| it.entry.status.is_some() && (span.from.0..span.to.0).contains(&it.done);
        let responses = run.exchanges.iter().filter(has_arrived).count() as u64;
        assert_eq!(
            [second.answered, second.completed],
            [successes, responses],
            "{second:?}"
        );
    }

    let breakdown = run.summary.breakdown.as_ref().unwrap();
    assert_eq!(breakdown.loads.len(), kinds.len());
    for (load, (group, kind)) in breakdown.loads.iter().zip(kinds).enumerate() {
        let own: Vec<_> = measured
            .iter()
            .copied()
            .filter(|it| it.entry.load == load)
            .collect();
        assert_counted(&group.counts, &group.statuses, &group.latency, &own);
        let all = || run.exchanges.iter().filter(|it| it.entry.load == load);
        if *kind == LOADS[0] {
            assert_eq!(group.counts.offered, 30);
        }
        if !kind.contains("iterations") {
            assert_rate(group.rate, own.len(), MEASURE.nanos());
        } else if kind.contains("rate") {
            assert_rate(group.rate, 20, SECOND);
        } else if !own.is_empty() {
            // It ran until its last response, and at most until its next request would have been due.
            let last = all().map(|it| it.done).max().unwrap();
            let [shortest, longest] = [last, last + last / (all().count() as u64 - 1) + SECOND / 10]
                .map(|end| end.min(MEASURE.to.0) - MEASURE.from.0);
            let length = (own.len() as f64 * SECOND as f64 / group.rate) as u64;
            assert!(
                (shortest - 1_000..=longest + 1_000).contains(&length),
                "{kind}: {length} ns, until {last}"
            );
        }
    }
    for group in &breakdown.endpoints {
        let is_own = |it: &&Exchange| {
            group
                .request
                .ends_with(&format!("/load{}/{}", it.entry.load, it.entry.step))
        };
        let own: Vec<_> = measured.iter().copied().filter(is_own).collect();
        assert_counted(&group.counts, &group.statuses, &group.latency, &own);
    }
    let in_endpoints: u64 = breakdown.endpoints.iter().map(|group| group.counts.sent).sum();
    assert_eq!(in_endpoints, measure.counts.sent);
}

/// The laws for a run with an outage.
fn assert_downtime(run: &Run) {
    let [before, during, steady] = ["before", "during", "steady"].map(|name| run.window(name));
    // A request that the fault caught in flight moves into its window.
    for window in [before, steady] {
        let (due, impact) = (run.due_in(&window.spans), during.spans[0]);
        let untouched = due
            .iter()
            .filter(|it| it.done < impact.from.0 || it.due >= impact.to.0)
            .count();
        assert!(
            (untouched..=due.len()).contains(&(window.counts.sent as usize)),
            "{window:?}"
        );
    }
    let caught = run.due_in(&[Window {
        from: TrialTime::START,
        to: MEASURE.from,
    }]);
    let from_warm_up = caught
        .iter()
        .filter(|it| it.done >= during.spans[0].from.0)
        .count() as u64;
    let measured = run.window("always").counts.sent;
    assert!((measured..=measured + from_warm_up).contains(&(during.counts.sent + steady.counts.sent)));

    // The server's times, on the trial's clock, are early by at most this.
    let replied = |it: &Exchange| it.entry.replied.saturating_sub(run.zero);
    let slack = run
        .exchanges
        .iter()
        .map(|it| it.done - replied(it))
        .max()
        .unwrap();
    let mut successes: Vec<_> = run
        .exchanges
        .iter()
        .filter(|it| it.succeeded())
        .map(replied)
        .collect();
    successes.sort_unstable();
    let refusals = run.exchanges.iter().filter(|it| !it.succeeded());
    let (Some(last_refused), Some(last_success)) = (refusals.map(|it| it.sent).max(), successes.last())
    else {
        return;
    };
    if last_refused >= *last_success {
        // The machine was so slow that the outage outlasted the load.
        return;
    }

    let (fault, effect) = (&run.summary.faults[0], run.effect.unwrap());
    let gaps = || successes.windows(2).map(|pair| (pair[0], pair[1]));
    let overlapping = gaps().filter(|(from, to)| from + slack < last_refused && *to > effect);
    let shortest = overlapping
        .map(|(from, to)| to - from)
        .max()
        .unwrap_or(0)
        .saturating_sub(slack);
    let longest = gaps().map(|(from, to)| to - from).max().unwrap() + slack;
    assert!(
        (shortest..=longest).contains(&fault.answer_gap.unwrap()),
        "{fault:?}: {shortest}..={longest}"
    );
    if let Some(recovery) = fault.time_to_recover {
        assert!(
            effect + recovery >= last_refused,
            "{fault:?}: refused at {last_refused}"
        );
    }
}

#[test]
fn the_figures_of_all_kinds_of_load_together_are_those_of_the_servers_log() {
    for seed in seeds() {
        assert_figures(&run(seed, &LOADS, false), &LOADS);
    }
}

#[test]
fn the_downtime_is_that_of_the_servers_log() {
    for seed in seeds() {
        let other = LOADS.choose(&mut ChaCha8Rng::seed_from_u64(seed)).unwrap();
        let run = run(seed, &[LOADS[0], other], true);
        assert_figures(&run, &[LOADS[0], other]);
        assert_downtime(&run);
    }
}

#[test]
#[ignore = "long: run with --ignored"]
fn further_loads_alone_and_in_pairs_agree_with_the_servers_log() {
    for seed in seeds() {
        let mut kinds = LOADS;
        kinds.shuffle(&mut ChaCha8Rng::seed_from_u64(seed));
        let pairs = kinds.as_chunks::<2>().0.iter().map(|pair| &pair[..]);
        for kinds in kinds.chunks(1).chain(pairs) {
            assert_figures(&run(seed, kinds, false), kinds);
        }
    }
}
