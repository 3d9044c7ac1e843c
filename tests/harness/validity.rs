//! Tests what reports claim: no latencies from an invalid trial, no result without data, and the same text every time.

use std::process::Command;

use rustix::process::Signal;
use serde_json::Value;

use super::SMALL;
use super::program::{Done, Sandbox, send, turn, until};

fn report(done: &Done) -> Value {
    done.json()["experiments"][0]["report"].clone()
}

fn edit(sandbox: &Sandbox, name: &str, from: &str, to: &str) {
    let path = sandbox.path(&format!("runs/small/latest/{name}"));
    let text = std::fs::read_to_string(&path).unwrap();
    assert!(text.contains(from), "`{from}` is not in {name}");
    std::fs::write(&path, text.replace(from, to)).unwrap();
}

/// If the harness was paused, expectations about latency are inconclusive, and those about answers still hold.
#[test]
fn a_stalled_harness_is_not_reported_as_a_slow_platform() {
    let _turn = turn();
    let sandbox = Sandbox::new();
    let text = SMALL.replace("measure = \"1s\"", "measure = \"4s\"")
        + "\n[[expect]]\nthat = \"max(latency) < 500ms\"\n";
    let file = sandbox.write("small.toml", &text);
    let job = sandbox.start(&["run", &file, "--json"]);
    // Requests are under way, and more are due.
    until("the first answers", || {
        let series = sandbox.path("runs/small/latest/trials/0001/series.jsonl");
        let text = std::fs::read_to_string(series).ok()?;
        (text.lines().count() > 2).then_some(())
    });
    send(job.process(), Signal::STOP);
    std::thread::sleep(std::time::Duration::from_secs(1));
    send(job.process(), Signal::CONT);
    let reported = report(&job.wait().expect(3));
    assert_eq!(
        reported["trials"][0]["void"],
        serde_json::json!(["generator-late"])
    );
    assert_eq!(reported["expectations"][0]["held"], true, "{reported:#}");
    assert_eq!(reported["expectations"][1]["held"], Value::Null);
    let sentence = reported["sentence"].as_str().unwrap();
    assert!(
        sentence.starts_with("Cannot tell: the generator was late"),
        "{sentence}"
    );
    assert!(!sentence.contains("slowest"), "{sentence}");
    sandbox.is_deserted();
}

/// With no requests nothing is lost, but the run does not pass.
#[test]
fn no_expectation_holds_without_data() {
    let sandbox = Sandbox::new();
    let rare = SMALL.replace("20/s", "1/h").replace("when = \"always\"", "");
    let done = sandbox.tally(&["run", &sandbox.write("small.toml", &rare), "--target", "sim"]);
    let done = done.expect(3);
    assert!(done.out.contains("no request was due"), "{}", done.out);
    assert!(!done.out.contains("took longer than"), "{}", done.out);
}

/// Each trial in virtual time has its own seed, so six trials are independent.
#[test]
fn each_trial_has_its_own_seed() {
    let sandbox = Sandbox::new();
    let file = sandbox.write("small.toml", &SMALL.replace("\"constant\"", "\"poisson\""));
    let run = ["run", &file, "--target", "sim", "--trials", "6", "--json"];
    let reported = report(&sandbox.tally(&run).expect(0));
    let draws: Vec<&Value> = reported["trials"]
        .as_array()
        .unwrap()
        .iter()
        .map(|trial| &trial["draw"])
        .collect();
    let seeds: Vec<u64> = draws.iter().filter_map(|draw| draw["seed"].as_u64()).collect();
    assert_eq!(seeds, [7, 8, 9, 10, 11, 12]);
    let plans: std::collections::BTreeSet<&str> =
        draws.iter().filter_map(|draw| draw["plan"].as_str()).collect();
    assert_eq!(plans.len(), 6);
    sandbox.tally(&["check", "latest"]).expect(0);
    sandbox.tally(&["replay", "latest", "--trial", "6"]).expect(0);
}

/// `repro.sh` runs the stored experiment with the changed values, from any folder, also if the original file is gone.
/// `explain` and `run` show the same hash of the plan.
#[test]
fn a_run_is_repeated_from_anywhere() {
    let sandbox = Sandbox::new();
    let file = sandbox.write("small.toml", SMALL);
    let run = [
        "run",
        &file,
        "--target",
        "sim",
        "--seed",
        "9",
        "--set",
        "platform.max=3",
        "--json",
    ];
    let first = report(&sandbox.tally(&run).expect(0));
    let plan = first["plan"].as_str().unwrap();
    let explained = sandbox
        .tally(&["run", &file, "--seed", "9", "--dry-run"])
        .expect(0)
        .out;
    assert!(explained.contains(&format!("plan {plan}")), "{explained}");
    sandbox.write("small.toml", &SMALL.replace("20/s", "5/s"));
    let script = sandbox.path("runs/small/latest/repro.sh");
    let done = Command::new("sh")
        .arg(script.canonicalize().unwrap())
        .arg("--json")
        .current_dir(sandbox.path("temporary"))
        .env("TALLY_STATE_DIR", sandbox.path("state"))
        .env_remove("TALLY_RUNS_DIR")
        .output()
        .unwrap();
    let reported = String::from_utf8_lossy(&done.stderr);
    assert!(done.status.success(), "{reported}");
    let again: Value = serde_json::from_slice(&done.stdout).unwrap();
    let again = &again["experiments"][0]["report"];
    assert_eq!((&again["plan"], &again["seed"]), (&first["plan"], &first["seed"]));
    assert_eq!(
        sandbox.directories("runs/small").len(),
        2,
        "it is recorded beside the first"
    );
    let settings = std::fs::read_to_string(sandbox.path("runs/small/latest/resolved.json")).unwrap();
    let settings: Value = serde_json::from_str(&settings).unwrap();
    assert_eq!(settings["platform"]["bounds"]["max"], 3);
}

/// The report of an experiment that never ran says why.
#[test]
fn a_run_that_never_ran_says_why() {
    let sandbox = Sandbox::new();
    let file = sandbox.write("small.toml", SMALL);
    let done = sandbox.tally(&["run", &file, "--attach", "--json"]).expect(6);
    let reported = report(&done);
    let sentence = reported["sentence"].as_str().unwrap();
    assert!(
        sentence.starts_with("There is no result: no platform runs"),
        "{sentence}"
    );
    assert_eq!(reported["expectations"][0]["shown"], "nothing was run");
    let page = std::fs::read_to_string(sandbox.path("runs/small/latest/report.html")).unwrap();
    assert!(!page.contains("expects nothing") && page.contains("no platform runs"));
}

/// Every command that shows an edited run names the changed files.
#[test]
fn an_edited_run_is_not_trusted() {
    let sandbox = Sandbox::new();
    let file = sandbox.write("small.toml", SMALL);
    for scaler in ["fixed-1", "fixed-2"] {
        let set = format!("platform.scaler={scaler}");
        sandbox
            .tally(&["run", &file, "--target", "sim", "--set", &set])
            .expect(0);
    }
    let runs = sandbox.directories("runs/small");
    let runs: Vec<String> = runs.iter().map(|run| run.display().to_string()).collect();
    let all = |reported: bool, code: i32| {
        let compare = ["compare", &runs[0], &runs[1]];
        for (arguments, code) in [
            (&["report", "latest"][..], 0),
            (&["report", "latest", "--format", "markdown"], 0),
            (&compare, 0),
            (&["check", "latest"], code),
        ] {
            let done = sandbox.tally(arguments).expect(code);
            assert_eq!(
                done.out.contains("after it ended"),
                reported,
                "{arguments:?}\n{}",
                done.out
            );
        }
    };
    all(false, 0);
    edit(&sandbox, "results.json", "\"PASS\"", "\"FAIL\"");
    all(true, 0);
    all(true, 0);
    edit(&sandbox, "plan.json", "\"seed\": 7", "\"seed\":  7");
    all(true, 3);
}
