//! `tally hunt` aims itself at the store and the cluster in `tests/hunt`. Each test waits for a result, however many runs that takes.

use rustix::process::Signal;
use serde_json::{Value, json};

use super::disk::can_run;
use super::program::{Sandbox, installed, send, service_turn};

/// Hunts with these kinds of fault until it has printed `progress`. In the file's own schedule they do no harm.
fn hunt(bug: &str, kinds: &[&str], progress: &str) -> Value {
    let _turn = service_turn();
    let sandbox = Sandbox::new();
    sandbox.write("store.py", include_str!("../hunt/store.py"));

    let mut text = include_str!("../hunt/store.toml")
        .replace("none", bug)
        .replace("2500ms", "1600ms");
    for (kind, at) in kinds.iter().zip(["300ms", "1s"]) {
        text += &format!("[[fault]]\nname = '{kind}'\nkind = '{kind}'\nat = '{at}'\nfor = '10ms'\n");
    }

    hunt_until(&sandbox, &text, progress)
}

fn hunt_until(sandbox: &Sandbox, text: &str, progress: &str) -> Value {
    let mut job = sandbox.start(&[
        "hunt",
        "--json",
        "--seed",
        "1",
        &sandbox.write("hunted.toml", text),
    ]);
    job.says(progress);
    // Shrinking has its own tests.
    send(job.process(), Signal::INT);
    job.wait().json()
}

#[test]
fn a_hunt_strikes_a_store_within_its_compaction_and_shows_the_last_calls() {
    if !can_run(&["python3"]) {
        return;
    }
    let found = &hunt("early-truncation", &["power-loss"], ": lost")["found"];

    assert_eq!(found["kind"], "lost");
    assert!(
        found["explanation"].to_string().contains("truncate ./log"),
        "{found}"
    );
}

#[test]
#[ignore = "long: run with --ignored"]
fn a_hunt_follows_a_clean_restart_with_a_power_loss() {
    if !can_run(&["python3"]) {
        return;
    }
    let found = &hunt("clean-restart", &["power-loss", "stop"], ": lost")["found"];

    assert_eq!(found["kind"], "lost");
    assert!(
        found["explanation"].to_string().contains("service/log lost"),
        "{found}"
    );
}

#[test]
#[ignore = "long: run with --ignored"]
fn a_hunt_spares_the_correct_store_and_names_what_it_did_not_strike() {
    if !can_run(&["python3"]) {
        return;
    }
    let result = hunt("none", &["power-loss"], "./log: no violation");

    assert_eq!(result["found"], Value::Null);
    let coverage = &result["coverage"];
    assert_eq!(
        coverage["omitted"],
        json!(["kill", "stop", "disk-full", "disk-fail", "pause"])
    );

    // Only a `stop` would lead there.
    let site = json!({ "during": "shutdown", "on": "create", "file": "./clean" });
    assert!(
        coverage["sites"][0]["not_struck"]
            .as_array()
            .unwrap()
            .contains(&site),
        "{coverage}"
    );
}

#[test]
fn a_hunt_does_not_pass_a_store_that_refuses_writes_until_its_restart() {
    const REFUSAL: &str = r#"
            try:
                if request["op"] == "put" and "has-failed" in operations:
                    raise OSError
                value = operations[request["op"]](*request["args"])
            except OSError:
                operations["has-failed"] = None
                print(dumps({"id": request["id"], "outcome": "fail", "error": "read-only"}), flush=True)
                continue"#;
    if !can_run(&["python3"]) {
        return;
    }
    let (_turn, sandbox) = (service_turn(), Sandbox::new());
    let call = r#"value = operations[request["op"]](*request["args"])"#;
    sandbox.write(
        "store.py",
        &include_str!("../hunt/store.py").replace(call, REFUSAL),
    );
    let text = include_str!("../hunt/store.toml").replace("2500ms", "5s")
        + "[[fault]]\nname = 'full'\nkind = 'disk-full'\nat = '1s'\nfor = '1s'\n\
           [[fault]]\nname = 'restart'\nkind = 'kill'\nat = '4s'\nfor = '10ms'\n";

    let file = sandbox.write("hunted.toml", &text);
    let done = sandbox.tally(&["hunt", "--for", "0s", &file]).expect(3);
    assert!(done.out.contains("only after a later restart"), "{}", done.out);
}

/// Hunts the cluster with a fault that is too short to do harm, and then its correct twin with what was found. Returns that file.
fn hunt_cluster(bug: &str, kind: &str) -> String {
    let _turn = service_turn();
    let sandbox = Sandbox::new();
    sandbox.write("cluster.py", include_str!("../hunt/cluster.py"));

    let text = include_str!("../hunt/cluster.toml").replace("none", bug);
    let text = format!("{text}[[fault]]\nname = 'f'\nkind = '{kind}'\nat = '300ms'\nfor = '10ms'\n");
    let result = hunt_until(&sandbox, &text, ": conflicting");
    let file = sandbox.path(result["found"]["file"].as_str().unwrap());
    let found = std::fs::read_to_string(file).unwrap();

    let twin = hunt_until(
        &sandbox,
        &found.replace(bug, "none"),
        "of the successor: no violation",
    );
    assert_eq!(twin["found"], Value::Null);
    assert!(twin["coverage"]["successors"][kind].as_u64() > Some(0), "{twin}");
    found
}

#[test]
#[ignore = "long: run with --ignored"]
fn a_hunt_keeps_clients_on_a_deposed_leader() {
    if installed(&["python3"]) {
        let found = hunt_cluster("frozen-lease", "pause");
        assert!(found.contains("follow_deposed = true"), "{found}");
    }
}

#[test]
#[ignore = "long: run with --ignored"]
fn a_hunt_kills_a_leader_while_it_takes_over() {
    if installed(&["python3"]) {
        hunt_cluster("takeover-in-place", "kill");
    }
}
