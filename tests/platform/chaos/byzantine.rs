//! Tests of replicas that lie.

use super::faults::verified;
use crate::program::{Sandbox, turn};

/// Only sums, so the other sets send no messages.
const SUMS: &str = r#"
version = 1
name = "lies"
title = "One replica of four lies"
seed = 6
phases = { warmup = "500ms", measure = "5s", drain = "90s" }

[platform]
protocol = "pbft"
scaler = "fixed-1"
task_timeout = "2s"

[[load]]
name = "sums"
pattern = "constant"
rate = "30/s"
expr = { kind = "flat", ops = ["+"] }

[[expect]]
that = "lost == 0 && wrong == 0 && conflicting == 0 && duplicated == 0"
when = "always"
"#;

fn lie(how: &str, role: &str, operation: &str) -> String {
    format!(
        "[[fault]]\nname = \"{how}\"\nkind = \"corrupt\"\nhow = \"{how}\"\nrole = \"{role}\"\noperation = \"{operation}\"\n\
         at = \"500ms\"\nfor = \"1s\"\n"
    )
}

/// A replica lies in several ways, on processes and in virtual time. Each lie is counted, ends, and costs no answer.
#[test]
#[ignore = "long: run with --ignored"]
fn a_byzantine_replica_loses_no_answer() {
    let _turn = turn();

    // One run each: a liar is replaced, and on a slow machine the next fault would find no victim.
    for (how, role) in [
        ("equivocate", "leader"),
        ("flood", "follower"),
        ("mute", "leader"),
    ] {
        let sandbox = Sandbox::new();
        sandbox.write("lies.toml", &[SUMS, &lie(how, role, "add")].concat());
        verified(&sandbox, "lies", 1, |name| {
            if name == "mute" { "not said" } else { "false" }
        });
        sandbox.is_deserted();
    }
}

/// A replica that sends no messages cannot lie, so such a fault proves nothing.
#[test]
#[ignore = "long: run with --ignored"]
fn a_byzantine_fault_without_effect_is_no_pass() {
    let _turn = turn();
    let sandbox = Sandbox::new();
    let text = [SUMS, &lie("withhold", "follower", "div")];
    let file = sandbox.write("lies.toml", &text.concat());
    let done = sandbox
        .tally(&["run", &file, "--set", "phases.measure=2s"])
        .expect(3);
    assert!(done.out.contains("withhold"), "{}", done.out);
}
