//! The published comparisons with Kubernetes, repeated in virtual time.

use crate::program::Sandbox;

const CHECKED: &str = include_str!("../../platform/plugin/commands/src/evaluation/checked.toml");

/// A cluster's timeouts and pod start. CPUs are unlimited: with `cpus = 2` the model makes a starting pod delay its neighbours
/// far more than it does on kind.
const AS_ON_A_CLUSTER: [&str; 4] = [
    "platform.start_delay=2s",
    "platform.probe_interval=500ms",
    "platform.probe_timeout=1s",
    "platform.quorum_timeout=10s",
];

/// Runs the topic `checked` with `changes`. Returns the longest waits in milliseconds: for one kill, three kills, the hang and
/// the liar.
fn longest_waits(changes: &[&str], exit_code: i32) -> [f64; 4] {
    let sandbox = Sandbox::new();
    let file = sandbox.write("checked.toml", CHECKED);
    let mut arguments = vec!["run", "--target=sim", file.as_str()];
    for &change in AS_ON_A_CLUSTER.iter().chain(changes) {
        arguments.extend(["--set", change]);
    }
    sandbox.tally(&arguments).expect(exit_code);

    let results = std::fs::read(sandbox.path("runs/checked/latest/results.json")).unwrap();
    let results: serde_json::Value = serde_json::from_slice(&results).unwrap();
    let faults = &results["trials"][0]["summary"]["faults"];
    std::array::from_fn(|index| faults[index]["longest_wait"].as_f64().unwrap() / 1e6)
}

#[test]
#[ignore = "long: run with --ignored"]
fn checked_pods_tie_with_plain_ones_on_kills_and_mask_a_hang() {
    // The liar makes the run of plain pods unsafe.
    let plain = longest_waits(&[], 4);
    let two_sets = [
        "platform.protocol=direct",
        "platform.scaler=fixed-2",
        "fault.0.role=follower",
        "fault.1.role=follower",
        "fault.2.role=follower",
        "fault.3.role=follower",
    ];
    let checked = longest_waits(&two_sets, 0);

    // A task takes 100 ms, and a kill makes plain pods compute it twice. A third time would exceed the margin.
    for (fault, max_ratio) in [1.2, 1.2, 0.25].into_iter().enumerate() {
        assert!(
            checked[fault] <= max_ratio * plain[fault],
            "fault {fault}: {checked:?} against {plain:?}"
        );
    }
}

/// The hang has replica 0 replaced, and its successor lags behind when the lying worker is replaced too. A new worker that asked
/// only that replica would wait for up to 2.5 s.
#[test]
#[ignore = "long: run with --ignored"]
fn a_new_worker_does_not_wait_for_a_replica_that_lags() {
    let pbft_and_spare = [
        "platform.protocol=pbft",
        "platform.scaler=fixed-1",
        "platform.spares=1",
        "fault.1.role=follower",
        "fault.2.role=leader",
        // With these times the lie begins just after that replica has asked the others for what it lacks.
        "platform.start_delay=500ms",
        "fault.3.at=49300ms",
    ];
    let [.., liar] = longest_waits(&pbft_and_spare, 0);
    assert!(liar < 600.0, "{liar} ms");
}

#[test]
#[ignore = "long: run with --ignored"]
fn in_a_surge_kalman_halves_the_p99_of_the_tuned_hpa_at_about_its_cost() {
    let sandbox = Sandbox::new();
    sandbox
        .tally(&["evaluate", "--only", "surge", "--trials", "1", "--out", "out"])
        .expect(0);
    let figures = std::fs::read_to_string(sandbox.path("out/surge.csv")).unwrap();

    for (metric, max_ratio) in [("latency_p99", 0.5), ("pod_seconds", 1.05)] {
        let [kalman, hpa] = ["kalman", "hpa+tuned"].map(|arm| -> f64 {
            let start = format!("{metric},{arm},");
            let line = figures.lines().find(|line| line.starts_with(&start)).unwrap();
            line.rsplit(',').next().unwrap().parse().unwrap()
        });
        assert!(kalman <= max_ratio * hpa, "{metric}: {kalman} against {hpa}");
    }
}
