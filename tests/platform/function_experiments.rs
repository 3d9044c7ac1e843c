//! Tests experiments whose loads call functions.

use crate::guest::guest;
use crate::program::{Sandbox, turn};

/// The users keep the layer of calls busy, however long its first set takes to start.
const FILE: &str = r#"
version = 1
name = "calls"
phases = { measure = "2s", drain = "60s" }

[platform]
protocol = "direct"
scaler = "fixed-1"
functions = { half = "half.wasm", fail = "fail.wasm" }

[[load]]
name = "calls"
users = 16
think = "200ms"
expr = [
  { text = '(half() + echo(3)) * 2', answer = "7" },
  { text = 'echo("a \"b\"")', answer = 'text:a "b"' },
  { text = 'fail() + echo(echo(1))', answer = "error:exit" },
  { text = 'echo("a") + 1', answer = "error:not_a_number" },
  "-(7)",
]

[[expect]]
that = "lost == 0 && wrong == 0 && conflicting == 0"
"#;

fn with_file(text: &str) -> Sandbox {
    let sandbox = Sandbox::new();
    std::fs::create_dir(sandbox.path("own")).unwrap();
    sandbox.write("own/calls.toml", text);

    for (file, body) in [
        ("own/half.wasm", "(call $write (i32.const 1) (i32.const 3))"),
        ("own/fail.wasm", "(call $exit (i32.const 1))"),
    ] {
        std::fs::write(sandbox.path(file), guest("0.5", body)).unwrap();
    }
    sandbox
}

#[test]
#[ignore = "long: run with --ignored"]
fn answers_of_functions_are_checked_without_their_modules() {
    let _turn = turn();
    let sandbox = with_file(FILE);
    sandbox.tally(&["run", "own/calls.toml"]).expect(0);
    std::fs::remove_dir_all(sandbox.path("own")).unwrap();
    sandbox.tally(&["check", "runs/calls/latest"]).expect(0);

    let oracle = sandbox.path("runs/calls/latest/trials/0001/calls.json");
    let stored = std::fs::read_to_string(&oracle).unwrap();
    std::fs::write(&oracle, stored.replace("text:", "text:other ")).unwrap();
    sandbox.tally(&["check", "runs/calls/latest"]).expect(4);

    std::fs::remove_file(oracle).unwrap();
    sandbox.tally(&["check", "runs/calls/latest"]).expect(3);
}

#[test]
fn mistakes_about_functions_are_refused_before_the_load() {
    for (from, to, cause) in [
        ("half() +", "whole() +", "there is no function `whole`"),
        ("half.wasm", "missing.wasm", "missing.wasm"),
        ("half.wasm", "calls.toml", "not a WebAssembly module"),
        (r#"answer = "7""#, r#"answer = "8""#, "gives 7"),
        (r#", answer = "error:exit""#, "", "gives error:exit"),
    ] {
        let sandbox = with_file(&FILE.replace(from, to));
        let refused = sandbox.tally(&["run", "own/calls.toml"]).expect(2);
        assert!(refused.err.contains(cause), "{}", refused.err);
    }

    with_file(&FILE.replace("half.wasm", "calls.toml"))
        .tally(&["validate", "own/calls.toml"])
        .expect(2);
    with_file(FILE).tally(&["sim", "own/calls.toml"]).expect(2);
}

#[test]
#[ignore = "long: run with --ignored"]
fn a_fault_without_an_operation_hits_the_sets_under_load() {
    for (expression, layer) in [("['f(1)']", "call"), ("{ kind = 'flat', ops = ['*'] }", "mul")] {
        let sandbox = with_file(&format!(
            "version = 1
            name = 'calls'
            phases = {{ warmup = '5s', measure = '5s', drain = '60s' }}
            platform = {{ protocol = 'none', functions = {{ f = {{ mean = '1ms' }} }} }}
            load = [{{ name = 'calls', rate = '20/s', expr = {expression} }}]
            fault = [{{ name = 'kill', kind = 'kill', role = 'worker', at = '1s', for = '1s' }}]"
        ));
        for seed in ["1", "2", "3"] {
            sandbox
                .tally(&["sim", "own/calls.toml", "--seed", seed])
                .expect(0);
            let faults =
                std::fs::read_to_string(sandbox.path("runs/calls/latest/trials/0001/faults.jsonl")).unwrap();
            assert!(faults.contains(&format!("\"target\":\"{layer}-")), "{faults}");
        }
    }
}

const SECRET: &str = "q7Zr4Lm9xK2p";

/// `key()` returns its variable, and `pin()` a number that is one.
const WITH_VARIABLES: &str = r#"
version = 1
name = "calls"
phases = { warmup = "2s", measure = "3s", drain = "60s" }

[platform]
protocol = "pbft"
pools = "shared"
max = 1
functions.key = { path = "key.wasm", env = { KEY = "q7Zr4Lm9xK2p", PIN = "480913" } }
functions.pin = "pin.wasm"

[[load]]
name = "calls"
rate = "6/s"
expr = ["key()", "echo(key())", "pin() / 7", "480912 + 1", "1 + 2"]
"#;

fn with_variables(text: &str) -> Sandbox {
    let sandbox = with_file(text);
    for (file, output) in [("own/key.wasm", SECRET), ("own/pin.wasm", "480913")] {
        let body = format!("(call $write (i32.const 1) (i32.const {}))", output.len());
        std::fs::write(sandbox.path(file), guest(output, &body)).unwrap();
    }
    sandbox
}

#[test]
fn a_secret_in_an_answer_is_not_stored_and_changes_no_verdict() {
    let _turn = turn();
    let sandbox = with_variables(WITH_VARIABLES);
    sandbox.tally(&["run", "own/calls.toml"]).expect_of_run(0);
    sandbox.tally(&["check", "runs/calls/latest"]).expect(0);

    let trial = sandbox.path("runs/calls/latest/trials/0001");
    let mut stored = std::fs::read(trial.join("calls.json")).unwrap();
    for file in ["history.jsonl.zst", "certificates.jsonl.zst"] {
        let (parts, _) = tally_history::fold_frames(&trial.join(file), 1, Vec::new, |all, line, _| {
            all.extend_from_slice(line);
            Ok(())
        })
        .unwrap();
        stored.extend(parts.concat());
    }
    let stored = String::from_utf8(stored).unwrap();
    assert!(stored.contains("{{ env.TALLY_KEY }}"));
    for form in [SECRET, "71375a72344c6d39784b3270", "\"480913"] {
        assert!(!stored.contains(form), "{form}");
    }

    std::fs::remove_file(trial.join("masked-audit.json")).unwrap();
    sandbox.tally(&["check", "runs/calls/latest"]).expect(3);

    let liar = "[[fault]]\nname = 'liar'\nkind = 'corrupt'\nrole = 'worker'\nat = '1s'\nfor = '2s'\n";
    let only_secrets = WITH_VARIABLES.replace(r#", "1 + 2""#, "").replace("pbft", "none");
    let broken = with_variables(&format!("{only_secrets}{liar}"));
    let found = broken.tally(&["run", "own/calls.toml"]).expect(4);
    assert!(!found.out.contains(SECRET), "{}", found.out);
    broken.tally(&["check", "runs/calls/latest"]).expect(4);
}

#[test]
fn an_expression_takes_neither_a_secret_nor_a_placeholder() {
    let with_argument =
        |text: &str| with_variables(&WITH_VARIABLES.replace(r#""1 + 2""#, &format!("'echo(\"{text}\")'")));
    for command in ["validate", "run"] {
        let refused = with_argument(SECRET)
            .tally(&[command, "own/calls.toml"])
            .expect(2);
        assert!(
            refused.err.contains("contains the value of the variable `KEY`") && !refused.err.contains(SECRET),
            "{}",
            refused.err
        );
    }
    let warned = with_argument("{{ env.TOKEN }}")
        .tally(&["validate", "own/calls.toml"])
        .expect(0);
    assert!(
        warned.err.contains("`expr` has no placeholders"),
        "{}",
        warned.err
    );
}
