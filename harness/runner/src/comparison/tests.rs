//! How often a comparison says of equal arms that one is better or worse.

use serde_json::json;
use tally_config::CompareOrder;
use tally_history::{Counts, Environment};
use tally_reports::{Arm, ComparedRun, Comparison, Significance};
use tally_workloads::Stream;

use super::order::slots;

/// Comparisons of each kind.
const ROUNDS: u64 = 400;

/// The machine during one trial: by how much it slows down half of the requests, and the slowest ones.
type Slowness = (f64, f64);

fn unit(stream: &mut Stream) -> f64 {
    stream.below(1 << 30) as f64 / f64::from(1 << 30)
}

/// A machine on which another program works now and then, for one trial or for several.
fn busy(trials: usize, stream: &mut Stream) -> Vec<Slowness> {
    let (mut left, mut burden) = (0, 0.0);
    let mut trial = || {
        if left > 0 {
            left -= 1;
        } else if stream.chance(150_000) {
            (left, burden) = (stream.below(4), 0.2 + 0.8 * unit(stream));
        } else {
            burden = 0.0;
        }
        let noise = |size: f64, stream: &mut Stream| size * (unit(stream) + unit(stream) - 1.0);
        (
            1.0 + burden + noise(0.1, stream),
            1.0 + 2.0 * burden + noise(0.8, stream),
        )
    };
    (0..trials).map(|_| trial()).collect()
}

/// One trial of a service whose median latency is 10 ms.
fn result(pair: u32, slowness: Slowness, environment: &Environment) -> ComparedRun {
    let times = |p50: u64, p99: u64| {
        json!({
            "count": 200, "min": 1, "mean": 1.0, "p50": p50, "p75": 1, "p90": 1, "p95": 1, "p99": p99, "p999": 1, "p9999": 1, "max": p99,
        })
    };
    let (p50, p99) = ((slowness.0 * 1e7) as u64, (slowness.1 * 2e7) as u64);
    let counts = Counts {
        offered: 200,
        sent: 200,
        answered: 200,
        ..Counts::default()
    };
    let report = json!({
        "schema_version": 1, "name": "same", "title": "", "run_id": "", "seed": pair, "target": "local", "plan": "", "verdict": "PASS",
        "exit_code": 0, "sentence": "", "expectations": [], "warnings": [], "environment": [], "next": [], "repro": "",
        "trials": [{
            "number": 1, "faults": [], "memory": [],
            "correctness": {
                "accepted": 200, "answered": 200, "lost": 0, "duplicated": 0, "wrong": 0, "conflicting": 0, "unexpected": 0,
                "non_monotonic": 0, "certificates_audited": 0, "certificates_total": 0, "unmet": 0,
            },
            "generator": {
                "lag_p50": 0, "lag_p99": 0, "lag_p999": 0, "lag_max": 0, "bound": 0, "valid": true, "realtime": false, "cpu_seconds": 0.0,
            },
            "summary": {
                "schema_version": 1, "torn": false, "seconds": [], "layers": [], "faults": [],
                "windows": [{
                    "name": "always", "spans": [], "length": 1, "counts": counts, "latency": times(p50, p99), "service": times(1, 1),
                    "lag": times(1, 1), "first_byte": times(1, 1),
                }],
            },
        }],
    });
    ComparedRun {
        id: String::new(),
        seed: u64::from(pair),
        plan: pair.to_string(),
        target: "local".into(),
        settings: json!({ "service": {} }),
        environment: environment.clone(),
        report: serde_json::from_value(report).unwrap(),
        directory: std::path::PathBuf::new(),
        page: None,
        changed_files: None,
    }
}

/// Whether a comparison of equal arms says anything but that no difference is shown, and whether it says `worse`.
fn text(arms: usize, pairs: u32, seed: u64, environment: &Environment) -> [bool; 2] {
    let order = slots(arms, pairs, CompareOrder::Interleaved, seed);
    let machine = busy(order.len(), &mut Stream::new(seed, "machine", "busy"));
    let mut compared: Vec<Arm> = (0..arms)
        .map(|arm| Arm {
            label: arm.to_string(),
            runs: Vec::new(),
        })
        .collect();
    for (slot, slowness) in order.iter().zip(machine) {
        compared[slot.arm]
            .runs
            .push(result(slot.pair, slowness, environment));
    }
    let comparison = Comparison::of(&compared, true, &[]).unwrap();
    let differences = comparison.numbers.iter().flat_map(|number| &number.differences);
    let words: Vec<Significance> = differences.flatten().map(|found| found.verdict).collect();
    assert!(words.len() >= 2 * (arms - 1), "{words:?}");
    let worse = words.contains(&Significance::Worse);
    [worse || words.contains(&Significance::Better), worse]
}

/// With equal arms on a busy machine, at most 1 comparison in 20 calls an arm better or worse, and at most 1 in 40 calls it
/// worse; twice as many with only six trials. `docs/reference/statistics.md` promises this.
#[test]
#[ignore = "long: run with --ignored"]
fn equal_arms_are_rarely_called_better_or_worse() {
    let environment = Environment::observe("test");
    for (arms, pairs, most) in [(2, 6, 0.1), (2, 10, 0.05), (3, 10, 0.05), (3, 20, 0.05)] {
        let text: Vec<[bool; 2]> = (0..ROUNDS)
            .map(|seed| text(arms, pairs, seed, &environment))
            .collect();
        let share = |which: usize| text.iter().filter(|text| text[which]).count() as f64 / ROUNDS as f64;
        let [any, worse] = [share(0), share(1)];
        assert!(
            any <= most && worse <= most / 2.0,
            "{arms} arms, {pairs} trials: {any} say something, {worse} that one is worse"
        );
    }
}
