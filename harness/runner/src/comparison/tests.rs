//! The verdict of a comparison, how often it says of equal arms that one is better or worse, and how often a gate is wrong.

use serde_json::json;
use tally_config::CompareOrder;
use tally_history::{ArmTrial, Counts, Environment};
use tally_output::Exit;
use tally_reports::{Arm, ComparedRun, Comparison, Significance};
use tally_workloads::Stream;

use super::decision::{exit_of, is_open, verdict};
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
/// worse; twice as many with only six trials.
///
/// Of 4,000 comparisons of two metrics, these shares called an arm worse, and better or worse
/// (`docs/guides/comparisons.md` quotes some):
///
/// - two arms, 6 trials: 1.7 % and 3.4 %
/// - two arms, 10 trials: 1.1 % and 1.8 %
/// - three arms, 10 trials: 1.6 % and 3.2 %
/// - three arms, 20 trials: 1.4 % and 3.3 %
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

/// Adds pairs as a run does, until the gate `p50 > +10%` is decided on an arm that is `factor` times as slow. Returns the result,
/// and the number of pairs.
fn gate(factor: f64, seed: u64, environment: &Environment) -> (Option<bool>, usize) {
    let gates = [tally_config::parse_gate("p50 > +10%").unwrap()];
    let order = slots(2, 30, CompareOrder::Interleaved, seed);
    let machine = busy(order.len(), &mut Stream::new(seed, "machine", "busy"));
    let mut arms = ["old", "new"].map(|label| Arm {
        label: label.to_owned(),
        runs: Vec::new(),
    });
    let mut comparison: Option<Comparison> = None;
    for (index, (slot, (median, tail))) in order.iter().zip(machine).enumerate() {
        let median = if slot.arm == 1 { median * factor } else { median };
        arms[slot.arm]
            .runs
            .push(result(slot.pair, (median, tail), environment));
        if index % 2 == 1 {
            // Only the gates change from pair to pair.
            let comparison = comparison.get_or_insert_with(|| Comparison::of(&arms, true, &[]).unwrap());
            comparison.gates.clear();
            comparison.apply_gates(&gates, &arms, &[]);
            if !is_open(comparison, 1) {
                break;
            }
        }
    }
    let result = comparison.unwrap().gates.remove(0);
    (result.passed, result.trials)
}

/// For an arm that is identical, at the limit and 25 % slower: the shares that pass and fail, and the median number of pairs.
fn gate_rates(rounds: u64) -> [(f64, f64, usize); 3] {
    let environment = Environment::observe("test");
    let rates = [1.0, 1.1, 1.25].map(|factor| {
        let mut results: Vec<_> = (0..rounds).map(|seed| gate(factor, seed, &environment)).collect();
        results.sort_by_key(|(_, pairs)| *pairs);
        let share =
            |passed| results.iter().filter(|result| result.0 == Some(passed)).count() as f64 / rounds as f64;
        (share(true), share(false), results[results.len() / 2].1)
    });
    println!("{rates:?}");
    rates
}

#[test]
fn a_gate_on_a_busy_machine_decides_rightly_in_a_dozen_pairs() {
    let [identical, _, slower] = gate_rates(20);
    assert!(identical.0 >= 0.9 && identical.1 == 0.0 && identical.2 <= 12);
    assert!(slower.1 >= 0.9 && slower.0 == 0.0 && slower.2 <= 12);
}

/// `docs/guides/comparisons.md` has these rates.
#[test]
#[ignore = "long: run with --ignored"]
fn further_gates_keep_their_error_rates_although_they_look_after_every_pair() {
    let [identical, at_limit, slower] = gate_rates(1_000);
    assert!(at_limit.0 <= 0.05 && at_limit.1 <= 0.05);
    assert!(identical.0 >= 0.95 && identical.2 <= 12);
    assert!(slower.1 >= 0.95 && slower.2 <= 12);
}

/// A comparison of one pair, with gates that have these results.
fn gated(results: &[Option<bool>], environment: &Environment) -> Comparison {
    let arms = ["old", "new"].map(|label| Arm {
        label: label.to_owned(),
        runs: vec![result(1, (1.0, 1.0), environment)],
    });
    let mut comparison = Comparison::of(&arms, true, &[]).unwrap();
    let gates = vec![tally_config::parse_gate("p50 > +10%").unwrap(); results.len()];
    comparison.apply_gates(&gates, &arms, &[]);
    for (gate, passed) in comparison.gates.iter_mut().zip(results) {
        gate.passed = *passed;
    }
    comparison
}

#[test]
fn a_comparison_has_the_worst_verdict_unless_its_trials_explain_an_undecided_gate() {
    let environment = Environment::observe("test");
    for (gates, trials, exit) in [
        (vec![], None, None),
        (vec![], Some(Exit::Fail), Some(Exit::Fail)),
        (vec![Some(true)], None, Some(Exit::Pass)),
        (
            vec![Some(true), Some(false)],
            Some(Exit::Inconclusive),
            Some(Exit::Fail),
        ),
        (vec![None], Some(Exit::Pass), Some(Exit::Inconclusive)),
        (vec![None], Some(Exit::Setup), Some(Exit::Setup)),
    ] {
        assert_eq!(
            verdict(&gated(&gates, &environment), trials),
            exit,
            "{gates:?}, {trials:?}"
        );
    }
    for (unsafe_arm, exit) in [(0, Exit::Pass), (1, Exit::Unsafe)] {
        let mut comparison = gated(&[Some(true)], &environment);
        comparison.arms[unsafe_arm].trials[0].verdict = Exit::Unsafe.word().into();
        assert_eq!(verdict(&comparison, None), Some(exit));
    }
}

#[test]
fn a_comparison_is_open_while_a_gate_needs_pairs_and_none_has_failed() {
    let mut comparison = gated(&[None], &Environment::observe("test"));
    for (passed, needs_more_trials, pairs, expected) in [
        (None, true, 5, true),
        (None, false, 4, false),
        (Some(true), false, 4, true),
        (Some(true), false, 5, false),
        (Some(true), false, 6, false),
        (Some(false), true, 4, false),
    ] {
        let gate = &mut comparison.gates[0];
        (gate.passed, gate.needs_more_trials, gate.trials) = (passed, needs_more_trials, pairs);
        assert_eq!(
            is_open(&comparison, 5),
            expected,
            "{passed:?}, {needs_more_trials}, {pairs}"
        );
    }
}

#[test]
fn a_recorded_exit_code_that_is_no_verdict_is_a_bug() {
    for (exit_code, exit) in [
        (0, Exit::Pass),
        (Exit::Unsafe.code(), Exit::Unsafe),
        (99, Exit::Bug),
    ] {
        assert_eq!(
            exit_of(&ArmTrial {
                arm: 0,
                pair: 1,
                seed: 1,
                run: None,
                exit_code
            }),
            exit
        );
    }
}
