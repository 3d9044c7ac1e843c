//! `cargo bench reaction -- [--bursts N]`: how soon a new worker answers on the local world.
//!
//! Sends sudden bursts to an idle platform, one layer at a time. For each burst it measures the time from the enqueue that brings
//! the layer above the threshold (the fifth message) to the first answer of a new set; both are observations of the platform, on
//! one clock. The target is 100 ms for 99 % of the bursts.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Once;

use tally::Exit;
use tally_benches::{Args, Benchmark};
use tally_model::{Layer, Observation, SetId, Step};

/// The p99 target, in nanoseconds.
const TARGET: u64 = 100_000_000;
/// The interval between two bursts on one layer, in units of [`BUCKET`].
const PERIOD: usize = 10;
/// Length of a burst.
const BUCKET: &str = "400ms";

pub(crate) fn benchmarks() -> Vec<Benchmark<'static>> {
    let benchmark = |protocol| {
        Benchmark::checked(format!("reaction/{protocol}"), move |args| {
            measure(protocol, args)
        })
    };
    ["none", "pbft"].map(benchmark).into()
}

fn measure(protocol: &str, args: &Args) -> bool {
    let episodes = args.bursts.unwrap_or(if args.measures() { 12 } else { 1 });
    let runs = tempfile::tempdir().unwrap();
    let result =
        tally::run_experiment(&experiment(protocol, episodes), runs.path()).expect("the experiment is valid");
    let directory = result.directory.expect("a run has a directory");
    let mut times = reactions(&directory.join("trials/0001/events.jsonl"));
    times.sort_unstable();
    let Some(last) = times.last() else {
        println!(
            "no new set answered anything; the run ended with {:?}",
            result.exit
        );
        // On a busy machine, the one burst of a test run can be over before a set has started.
        return !args.measures() && matches!(result.exit, Exit::Pass | Exit::Inconclusive);
    };
    let at = |percent: usize| times[(times.len() * percent).div_ceil(100) - 1] as f64 / 1e6;
    static HEADER: Once = Once::new();
    HEADER.call_once(|| {
        println!("| protocol | p50 | p90 | p99 | longest | bursts that got a new worker | over 100 ms |");
        println!("|---|---|---|---|---|---|---|");
    });
    println!(
        "| `{protocol}` | {:.0} ms | {:.0} ms | {:.0} ms | {:.0} ms | {} of {} | {} |",
        at(50),
        at(90),
        at(99),
        *last as f64 / 1e6,
        times.len(),
        episodes * 4,
        times.iter().filter(|time| **time > TARGET).count()
    );
    // These times come from the platform's own events, so a late generator does not spoil them.
    matches!(result.exit, Exit::Pass | Exit::Inconclusive)
}

/// Bursts of 24 tasks on each layer in turn, with time in between to let the added set go again.
fn experiment(protocol: &str, episodes: usize) -> String {
    let mut text = format!(
        "version = 1\nname = \"reaction\"\nphases = {{ measure = \"{}ms\", drain = \"10s\" }}\n\n\
         [platform]\nprotocol = \"{protocol}\"\nscaler = \"threshold\"\nthreshold = 4\nmin = 1\nmax = 2\n\
         scale_down_after = \"300ms\"\nwork = {{ kind = \"delay\", mean = \"20ms\", dist = \"fixed\" }}\n",
        episodes * PERIOD * 400
    );
    for (index, sign) in ["+", "-", "*", "/"].into_iter().enumerate() {
        let mut counts = vec![0; episodes * PERIOD];
        for episode in 0..episodes {
            counts[episode * PERIOD + index * 2 + 1] = 24;
        }
        text.push_str(&format!(
            "\n[[load]]\nname = \"bursts-{index}\"\npattern = \"trace\"\nbucket = \"{BUCKET}\"\ncounts = {counts:?}\n\
             expr = {{ kind = \"flat\", ops = [\"{sign}\"] }}\n"
        ));
    }
    text
}

/// Nanoseconds from each time that a layer went above the threshold to the first answer of a set that was new.
fn reactions(events: &Path) -> Vec<u64> {
    let text = std::fs::read_to_string(events).unwrap();
    let mut over: BTreeMap<Layer, u64> = BTreeMap::new();
    let mut created_in_burst: BTreeMap<SetId, bool> = BTreeMap::new();
    let mut found = Vec::new();
    for line in text.lines() {
        let Ok(event) = serde_json::from_str::<Observation>(line) else {
            continue;
        };
        match (event.step, event.operation, event.set) {
            (Step::OverThreshold, Some(operation), _) => {
                over.insert(operation, event.at.as_nanos());
            }
            (Step::CallAccepted, Some(operation), Some(set)) => {
                created_in_burst.insert(set, over.contains_key(&operation));
            }
            (Step::BacklogDrained, Some(operation), _) => {
                over.remove(&operation);
            }
            (Step::FirstAnswer, Some(operation), Some(set)) if created_in_burst.get(&set) == Some(&true) => {
                if let Some(since) = over.remove(&operation) {
                    found.push(event.at.as_nanos().saturating_sub(since));
                }
            }
            _ => {}
        }
    }
    found
}
