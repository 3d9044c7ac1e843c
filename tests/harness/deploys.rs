//! `stop`, and rolling restarts.

use serde_json::Value;

use super::crash_states::first_fault;
use super::program::{Sandbox, installed, service_turn};

const ROLLING: &str = include_str!("../../examples/nginx/rolling-restart.toml");

/// The two shutdowns of the example with one changed value, which must exit with `code`.
fn shutdowns(change: &str, code: i32) -> Vec<Value> {
    if !installed(&["nginx"]) {
        return Vec::new();
    }
    let (_turn, sandbox) = (service_turn(), Sandbox::new());
    let file = sandbox.write("rolling.toml", ROLLING);
    let fault = first_fault(
        &sandbox
            .tally(&["run", "--json", &file, "--set", change])
            .expect_of_run(code),
    );
    let all = fault["shutdowns"].as_array().unwrap().clone();
    assert!(
        all.len() == 2 && all[0]["exited"].as_u64() < all[1]["signalled"].as_u64(),
        "{fault}"
    );
    all
}

#[test]
#[ignore = "long: run with --ignored"]
fn a_graceful_rolling_restart_drops_nothing() {
    for one in shutdowns("fault.deploy.signal=SIGQUIT", 0) {
        assert!(
            one["in_flight"] != 0 && one["dropped"] == 0 && one["killed"] == false,
            "{one}"
        );
    }
}

#[test]
fn a_server_that_exits_at_once_drops_requests() {
    for one in shutdowns("fault.deploy.signal=SIGTERM", 1) {
        assert!(one["dropped"] != 0 && one["killed"] == false, "{one}");
    }
}

#[test]
fn a_server_that_outlasts_its_grace_period_is_killed() {
    for one in shutdowns("fault.deploy.grace=10ms", 1) {
        assert!(one["dropped"] != 0 && one["killed"] == true, "{one}");
    }
}

#[test]
fn a_rolling_restart_of_one_victim_is_refused() {
    let sandbox = Sandbox::new();
    let file = sandbox.write("rolling.toml", &ROLLING.replace("pick = \"all\"", ""));
    assert!(
        sandbox
            .tally(&["validate", &file])
            .expect(2)
            .err
            .contains("only one victim")
    );
}
