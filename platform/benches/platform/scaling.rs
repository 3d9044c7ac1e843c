//! `cargo bench scaling -- [--seeds N] [--start SECONDS]`: every policy on the same arrivals and service times of a set of
//! traces, as a queueing model in virtual time; then the same model in SimPy.
//!
//! The model is one layer with one queue, first come first served, and sets that work on one task at a time, take a fixed time
//! to start, and finish their task before they stop. `tally sim` measures what the whole platform adds.

mod layer;
mod peer;
mod score;
mod traces;

use std::time::Instant;

use score::{Table, scores};
use tally_benches::{Args, Benchmark};
use tally_model::Scaler;

pub(crate) fn benchmarks() -> Vec<Benchmark<'static>> {
    vec![
        Benchmark::new("scaling/policies", policies),
        Benchmark::new("scaling/simpy", |args| peer::compare(args.measures())),
    ]
}

fn policies(args: &Args) {
    let (seeds, traces) = if args.measures() { (3, usize::MAX) } else { (1, 1) };
    let seeds: u64 = args.seeds.unwrap_or(seeds);
    let start = args.start.unwrap_or(2.0);
    let started = Instant::now();
    let policies: Vec<Scaler> = Scaler::NAMES
        .iter()
        .filter_map(|name| Scaler::from_name(name))
        .collect();
    let mut table = Table::new(&policies);
    let mut events = 0;
    for trace in traces::set().into_iter().take(traces) {
        for seed in 1..=seeds {
            let arrivals = trace.tasks(seed);
            for &scaler in &policies {
                let run = layer::simulate(&trace, &arrivals, scaler, start);
                events += run.events;
                table.add(trace.name, scaler, scores(&run));
            }
        }
    }
    let seconds = started.elapsed().as_secs_f64();
    table.print(start);
    println!(
        "{events} events in {seconds:.2} s: {:.2} million per second on one thread",
        events as f64 / seconds / 1e6
    );
}
