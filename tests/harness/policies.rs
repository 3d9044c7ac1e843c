//! Tests comparisons of policies in virtual time: what is refused, and what they write.

use std::path::Path;

use serde_json::Value;

use crate::program::Sandbox;

/// A short step on one layer.
pub(crate) const STEP: &str = r#"
version = 1
name = "little-step"
seed = 5
phases = { warmup = "1s", measure = "20s", drain = "10s" }

[platform]
protocol = "none"
scaler = "kalman"
policies = ["kalman", "fixed-2", "clairvoyant"]
min = 1
max = 6
start_delay = "500ms"
work = { kind = "delay", mean = "40ms", dist = "exponential" }

[[load]]
name = "step"
pattern = "step"
from = "5/s"
to = "60/s"
at = "5s"
expr = { kind = "flat", ops = ["+"] }
"#;

/// Without requests no policy has a score.
#[test]
fn policies_are_not_compared_without_data() {
    let sandbox = Sandbox::new();
    let rare = STEP.replace("\"5/s\"", "\"1/h\"").replace("\"60/s\"", "\"1/h\"");
    let done = sandbox
        .tally(&["sim", &sandbox.write("rare.toml", &rare)])
        .expect(3);
    assert!(
        done.err.contains("cannot tell: no request was due"),
        "{}",
        done.err
    );
    assert!(!done.out.contains("least"), "{}", done.out);
}

/// Every bad flag is reported with its remedy before anything is run.
#[test]
fn bad_policies_and_sweeps_are_refused() {
    let sandbox = Sandbox::new();
    let file = sandbox.write("step.toml", STEP);
    let bad = [
        "sim",
        &file,
        "--policies",
        "kalmann,hpa,fixed-0",
        "--sweep",
        "platform.max",
    ];
    let done = sandbox.tally(&bad).expect(2);
    for reported in [
        "`kalmann`, `fixed-0`",
        "there are threshold,",
        "--sweep platform.max is not",
    ] {
        assert!(done.err.contains(reported), "{reported}: {}", done.err);
    }
    let wrong = sandbox
        .tally(&["sim", &file, "--sweep", "platform.maxx=3"])
        .expect(2);
    assert!(wrong.err.contains("maxx"), "{}", wrong.err);
    assert!(sandbox.files("runs").is_empty());
}

/// The file's policies on two seeds and two points give one page, the same scores every time, and the regret against the
/// clairvoyant policy.
#[test]
#[ignore = "long: run with --ignored"]
fn a_comparison_of_policies_is_one_reproducible_page() {
    let sandbox = Sandbox::new();
    let file = sandbox.write("step.toml", STEP);
    let line = [
        "sim",
        &file,
        "--seeds",
        "2",
        "--sweep",
        "platform.start_delay=100ms,2s",
        "--json",
    ];
    let document = sandbox.tally(&line).expect(0).json();
    let cases = document["comparison"]["cases"].as_array().unwrap();
    let names: Vec<&str> = cases.iter().filter_map(|case| case["name"].as_str()).collect();
    assert_eq!(
        names,
        [
            "little-step platform.start_delay=100ms",
            "little-step platform.start_delay=2s"
        ]
    );
    for case in cases {
        let arms = case["arms"].as_array().unwrap();
        let policies: Vec<&str> = arms.iter().filter_map(|arm| arm["policy"].as_str()).collect();
        assert_eq!(policies, ["kalman", "fixed-2", "clairvoyant"]);
        for run in arms.iter().flat_map(|arm| arm["runs"].as_array().unwrap()) {
            assert!(
                run["scores"]["cost"].as_f64().unwrap() >= 20.0,
                "a set for 20 s: {run}"
            );
            assert_eq!(
                (&run["unanswered"], &run["wrong"]),
                (&Value::from(0), &Value::from(0))
            );
        }
        // Two sets serve 50 tasks of 40 ms per second, and 60 come.
        let worst = &arms[1]["runs"][0]["scores"]["violations"];
        assert!(worst.as_f64().unwrap() > 30.0, "{worst}");
    }
    let page = std::fs::read_to_string(sandbox.path(document["page"].as_str().unwrap())).unwrap();
    for part in [
        "missed more than the ideal, points",
        "Workers against demand over time",
        "fixed-2",
        "--sweep platform.start_delay=100ms,2s",
    ] {
        assert!(page.contains(part), "{part}");
    }
    let again = sandbox.tally(&line).expect(0).json();
    assert_eq!(again["comparison"]["cases"], document["comparison"]["cases"]);
}

/// An Azure Functions trace of 2019 becomes an experiment for comparing policies; another file is refused line by line.
#[test]
fn policies_are_compared_on_an_imported_trace() {
    let sandbox = Sandbox::new();
    let traces = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../workloads/traces");
    let [invocations, durations] =
        ["invocations.csv", "durations.csv"].map(|name| traces.join(name).display().to_string());
    let line = [
        "import",
        &invocations,
        &durations,
        "--function",
        "bursty",
        "--from",
        "600",
        "--minutes",
        "12",
        "--bucket",
        "5",
        "--scale",
        "0.05",
        "--out",
        "trace.toml",
    ];
    sandbox.tally(&line).expect(0);
    let line = [
        "sim",
        "trace.toml",
        "--policies",
        "kalman,hpa",
        "--set",
        "platform.protocol=none",
        "--json",
    ];
    let document = sandbox.tally(&line).expect(0).json();
    let case = &document["comparison"]["cases"][0];
    let arms = case["arms"].as_array().unwrap();
    let costs: Vec<f64> = arms
        .iter()
        .filter_map(|arm| arm["runs"][0]["scores"]["cost"].as_f64())
        .collect();
    assert_eq!(costs.len(), 2, "{case}");
    assert!(
        costs.iter().all(|cost| *cost >= 60.0),
        "a set for a minute: {costs:?}"
    );
    let file = sandbox.write(
        "broken.csv",
        "HashOwner,HashApp,HashFunction,Trigger,1\no,a,f,http,many\n",
    );
    let refused = sandbox.tally(&["import", &file]).expect(2);
    assert!(refused.err.contains("broken.csv"), "{}", refused.err);
    let nobody = sandbox
        .tally(&["import", &invocations, "--function", "nobody"])
        .expect(2);
    assert!(
        nobody.err.contains("the first functions in the file are"),
        "{}",
        nobody.err
    );
}
