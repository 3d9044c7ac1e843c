//! Tests of autoscalers that users bring: a program that reads a line and answers with a number.

use crate::SMALL;
use crate::policies::STEP;
use crate::program::{Sandbox, turn};
use crate::script::write_script;

/// The program in the manual.
fn of_the_manual() -> String {
    let page = include_str!("../../docs/guides/autoscalers.md");
    let (_, rest) = page.split_once("```python\n").unwrap();
    rest.split_once("```").unwrap().0.to_owned()
}

fn program(sandbox: &Sandbox, text: &str) {
    write_script(&sandbox.path("mine.py"), text);
}

/// Claim: the manual's autoscaler drives the number of sets in virtual time, and is compared with others.
#[test]
#[ignore = "long: run with --ignored"]
fn the_autoscaler_of_the_manual_decides() {
    let sandbox = Sandbox::new();
    program(&sandbox, &of_the_manual());
    let file = sandbox.write("step.toml", STEP);
    let run = [
        "run",
        &file,
        "--target",
        "sim",
        "--set",
        "platform.scaler=./mine.py",
    ];
    let done = sandbox.tally(&run).expect(0);
    assert!(!done.out.contains("did not decide"), "{}", done.out);
    let events =
        std::fs::read_to_string(sandbox.path("runs/little-step/latest/trials/0001/events.jsonl")).unwrap();
    assert!(events.contains("the program answered"), "{events}");
    let sim = ["sim", &file, "--policies", "./mine.py,hpa", "--seeds", "1"];
    let done = sandbox.tally(&sim).expect(0);
    assert!(done.out.contains("program"), "{}", done.out);
}

/// Claim: if the autoscaler fails, the platform keeps working, and the report says what happened.
#[test]
fn a_failing_autoscaler_is_reported() {
    let _turn = turn();
    let sandbox = Sandbox::new();
    program(
        &sandbox,
        "#!/bin/sh\nread a; echo 2; read b; echo lots; read c; echo 'no more ideas' >&2; exit 3\n",
    );
    let file = sandbox.write("small.toml", SMALL);
    let done = sandbox
        .tally(&["run", "-v", &file, "--set", "platform.scaler=./mine.py"])
        .expect_of_run(0);
    assert!(
        done.out.contains("answered `lots`, which is not a number"),
        "{}",
        done.out
    );
}

/// Claim: a missing or non-executable program is refused by name before anything starts.
#[test]
fn an_autoscaler_that_cannot_run_is_refused() {
    let sandbox = Sandbox::new();
    sandbox.write("mine.py", "print(1)");
    let file = sandbox.write("small.toml", SMALL);
    for (name, says) in [("./mine.py", "chmod +x"), ("./other.py", "No such file")] {
        let change = format!("platform.scaler={name}");
        let done = sandbox.tally(&["run", "-v", &file, "--set", &change]).expect(2);
        assert!(done.err.contains(says), "{}", done.err);
        let done = sandbox.tally(&["sim", &file, "--policies", name]).expect(2);
        assert!(done.err.contains(says), "{}", done.err);
    }
    let kind = [
        "run",
        &file,
        "--target",
        "kind",
        "--set",
        "platform.scaler=./mine.py",
    ];
    let done = sandbox.tally(&kind).expect(2);
    assert!(done.err.contains("runs on this machine"), "{}", done.err);
}
