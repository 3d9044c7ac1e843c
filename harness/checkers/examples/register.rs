//! Writes a history of a million reads and writes of a thousand keys, one of which saw an old value, and measures how fast that is found.
//!
//! `cargo run --release -p tally-checkers --example register [OPERATIONS]`

#![allow(clippy::print_stdout, reason = "an example speaks to its user")]

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Instant;

use tally_checkers::{Options, Registry};
use tally_history::{
    Completion, Environment, Observed, Op, Outcome, RegisterOp, RequestRecord, RunReader, RunStart,
    RunWriter, Timing,
};

const KEYS: u64 = 1_000;
/// Between two operations, in nanoseconds: 20,000 a second.
const GAP: u64 = 50_000;

/// SplitMix64 (Steele, Lea, Flood, OOPSLA 2014) of a number.
fn mixed(n: u64) -> u64 {
    let mut z = n.wrapping_add(1).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    z ^ (z >> 31)
}

/// Half of an operation's duration, in nanoseconds. Durations are up to 10 ms, so that operations overlap.
fn half(n: u64) -> u64 {
    100_000 + mixed(n) % 4_900_000
}

/// Writes the operations in the order in which they take effect, each at its midpoint; read number `old` returns a stale value.
fn write(root: &Path, count: u64, old: u64) -> Result<(), Box<dyn std::error::Error>> {
    let start = RunStart {
        seed: 1,
        plan: "plan",
        target: "local",
        command: &[],
        experiment: b"",
    };
    let run = RunWriter::create(
        root,
        "register",
        start,
        &(),
        &(),
        Environment::observe("measured"),
    )?;
    let mut writer = run.trial(1)?;
    let mut order: Vec<u64> = (0..count).collect();
    order.sort_unstable_by_key(|n| n * GAP + half(*n));
    let mut values: BTreeMap<u64, [Option<String>; 2]> = BTreeMap::new();
    for n in order {
        let key = mixed(n ^ count) % KEYS;
        let [now, before] = values.entry(key).or_default();
        let is_write = n % 4 == 0;
        if is_write {
            *before = now.replace(format!("r-{n}"));
        }
        let value = if n == old { before.clone() } else { now.clone() };
        let begun = n * GAP;
        let key = key.to_string();
        let (register, observed) = match (is_write, value) {
            (true, Some(value)) => (RegisterOp::Write { key, value }, None),
            (_, value) => (
                RegisterOp::Read { key },
                Some(value.map_or(Observed::Absent, Observed::Value)),
            ),
        };
        let timing = Timing {
            sent: Some(begun),
            first_byte: Some(begun + 2 * half(n)),
            done: Some(begun + 2 * half(n)),
            gave_up: None,
        };
        writer.request(RequestRecord {
            op: Op {
                id: n,
                load: u16::from(!is_write),
                function: if is_write { "PUT /kv" } else { "GET /kv" }.to_owned(),
                intended: begun,
                register: Some(register),
            },
            done: Completion {
                observed,
                ..Completion::new(Outcome::Ok, 200, timing)
            },
        })?;
    }
    writer.finish()?;
    Ok(())
}

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let count: u64 = std::env::args()
        .nth(1)
        .map_or(Ok(1_000_000), |text| text.parse())?;
    let root = tempfile::tempdir()?;
    // A read near the end, when every key has had several values.
    write(root.path(), count, count - 1_001)?;
    let trial = RunReader::open(root.path(), "latest")?.trials()?.remove(0);
    // Resets the peak (proc_pid_clear_refs(5)); without permission to do so, the peak is that of the whole process.
    let _ = std::fs::write("/proc/self/clear_refs", "5");
    let begun = Instant::now();
    let report = Registry::default().check(&trial, &Options::default())?;
    let took = begun.elapsed().as_secs_f64();
    let status = std::fs::read_to_string("/proc/self/status")?;
    let peak = status.lines().find_map(|line| line.strip_prefix("VmHWM:"));
    println!(
        "{count} operations: {took:.2} s, peak {}, {} in conflict",
        peak.unwrap_or("?").trim(),
        report.conflicting.count
    );
    if report.conflicting.count == 0 {
        return Err("the old value was not found".into());
    }
    Ok(())
}
