//! Tests that `tally replay` repeats simulations exactly, and reports records that differ.

use super::SMALL;
use super::program::Sandbox;

/// The lines that begin with a moment of virtual time.
fn events(out: &str) -> usize {
    let moment = |line: &&str| {
        let first = line.split_whitespace().next().unwrap_or_default();
        first.contains('.') && first.parse::<f64>().is_ok()
    };
    out.lines().filter(moment).count()
}

/// A recorded trial is repeated event by event with the same trace; changed records and runs on real processes are refused.
#[test]
fn a_trial_is_replayed_and_compared_with_its_trace() {
    let sandbox = Sandbox::new();
    let file = sandbox.write("small.toml", SMALL);
    sandbox.tally(&["run", &file, "--target", "sim"]).expect(0);
    let again = sandbox.tally(&["replay", "latest"]).expect(0);
    assert!(events(&again.out) > 100, "{}", again.out);
    assert!(again.out.contains("as recorded"), "{}", again.out);
    let document = sandbox.tally(&["replay", "latest", "--json"]).expect(0).json();
    assert_eq!(document["trace"], document["expected"]);

    let change = |name: &str, from: &str, to: &str| {
        let path = sandbox
            .path("runs/small/latest")
            .canonicalize()
            .unwrap()
            .join(name);
        let text = std::fs::read_to_string(&path).unwrap();
        assert!(text.contains(from), "{text}");
        std::fs::write(&path, text.replacen(from, to, 1)).unwrap();
    };
    let trace = document["trace"].as_str().unwrap();
    let other = "0".repeat(trace.len());
    change("trials/0001/simulation.json", trace, &other);
    let reported = sandbox.tally(&["replay", "latest"]).expect(1);
    assert!(
        reported.err.contains(trace) && reported.err.contains(&other),
        "{}",
        reported.err
    );
    sandbox.tally(&["replay", "latest", "--trial", "2"]).expect(2);
    change("run.json", "\"sim\"", "\"local\"");
    let reported = sandbox.tally(&["replay", "latest"]).expect(2);
    assert!(reported.err.contains("virtual time"), "{}", reported.err);
}

/// A seed always gives the same trace; without an expected one it is run twice.
#[test]
fn a_seed_is_replayed() {
    let sandbox = Sandbox::new();
    let twice = ["replay", "--seed", "3", "--protocols", "none"];
    let reported = sandbox.tally(&twice).expect(0);
    assert!(events(&reported.out) > 100);
    let trace = reported.out.lines().last().unwrap();
    let trace = trace.split("trace ").nth(1).unwrap().split(',').next().unwrap();
    let same = [&twice[..], &["--expect", trace]].concat();
    sandbox.tally(&same).expect(0);
    let other = [&twice[..], &["--expect", "00"]].concat();
    sandbox.tally(&other).expect(1);
    sandbox
        .tally(&["replay", "--seed", "3", "--protocols", "paxos"])
        .expect(2);
    sandbox.tally(&["replay"]).expect(2);
}
