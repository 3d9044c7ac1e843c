//! Tests experiments that load functions over HTTP.

use crate::guest::guest;
use crate::program::{Sandbox, turn};

/// The function's responses are random, so no check can know them.
const FILE: &str = r#"
version = 1
name = "web"
phases = { warmup = "3s", measure = "6s", drain = "60s" }

[platform]
protocol = "pbft"
min = 0
max = 1
functions.dice = { path = "dice.wasm", http = true, env = { SALT = "pepper" } }

[[load]]
name = "throws"
rate = "10/s"
request = "POST /fn/dice/throws"
headers = { authorization = "Bearer t0ken-of-ann" }
check = "status == 201"

[[fault]]
name = "liar"
kind = "corrupt"
role = "worker"
at = "1s"
for = "2s"

[[expect]]
that = "lost == 0 && wrong == 0"
when = "always"
"#;

const LEADER_KILL: &str =
    "[[fault]]\nname = 'leader'\nkind = 'kill'\nrole = 'leader'\nat = '4s'\nfor = '1s'\n";
const EXPRESSIONS: &str =
    "[[load]]\nname = 'sums'\nrate = '2/s'\nexpr = [{ text = 'echo(3)', answer = '3' }]\n";

fn with_file(text: &str) -> Sandbox {
    let sandbox = Sandbox::new();
    sandbox.write("web.toml", text);
    let body = "(call $write (i32.const 1) (i32.const 13))
        (drop (call $random (i32.const 64) (i32.const 8)))
        (call $write (i32.const 1) (i32.const 8))";
    std::fs::write(sandbox.path("dice.wasm"), guest(r"Status: 201\n\n", body)).unwrap();
    sandbox
}

fn findings(sandbox: &Sandbox) -> serde_json::Value {
    let stored = std::fs::read(sandbox.path("runs/web/latest/check.json")).unwrap();
    let [of_trial] = serde_json::from_slice(&stored).unwrap();
    of_trial
}

#[test]
fn a_liar_is_caught_without_replicas_and_outvoted_with_pbft() {
    let _turn = turn();
    let broken = with_file(&FILE.replace("pbft", "none"));
    broken.tally(&["run", "web.toml"]).expect(4);
    assert!(findings(&broken)["wrong"]["count"].as_u64() > Some(0));
    broken.tally(&["check", "runs/web/latest"]).expect(4);

    let file = FILE.replace(r#"role = "worker""#, r#"role = "follower""#);
    let twin = with_file(&format!("{file}{LEADER_KILL}{EXPRESSIONS}"));
    twin.tally(&["run", "web.toml"]).expect_of_run(0);
    let found = findings(&twin);
    assert_eq!(found["requests"], 90 + 18);
    assert!(
        found["audit"]["certificates_audited"].as_u64() >= Some(90 + 18),
        "{found}"
    );

    let run = twin.path("runs/web/latest");
    for file in ["experiment.toml", "resolved.json", "repro.sh", "report.html"] {
        let text = std::fs::read_to_string(run.join(file)).unwrap();
        assert!(!text.contains("pepper") && !text.contains("t0ken"), "{file}");
    }
}

#[test]
fn mistakes_in_an_http_load_are_refused_with_their_place() {
    for (from, to, cause) in [
        ("/fn/dice/", "/fn/die/", "no function `die` is deployed for HTTP"),
        ("/fn/dice/", "/", "does not begin with `/fn/`"),
        ("http = true", "http = false", "a function with `http = true`"),
        (r#"path = "dice.wasm", "#, "", "`path` is missing"),
        ("env =", "environment =", "use `env`"),
        ("SALT", "1SALT", "starts with no digit"),
        ("pepper", "{{ id }}", "set once"),
        (
            "check =",
            "expr = ['1']\ncheck =",
            "either `request` or expressions",
        ),
        (
            "[[fault]]",
            "[[load]]\nname = 'e'\nrate = '1/s'\nexpr = ['dice()']\n[[fault]]",
            "no expression can call it",
        ),
    ] {
        let refused = with_file(&FILE.replace(from, to))
            .tally(&["validate", "web.toml"])
            .expect(2);
        assert!(
            refused.err.contains(cause) && refused.err.contains("web.toml:"),
            "{}",
            refused.err
        );
    }
}

#[test]
fn an_http_load_that_cannot_run_leaves_no_run() {
    for (text, arguments, cause) in [
        (FILE, &["sim", "web.toml"][..], "nothing goes over HTTP"),
        (
            FILE,
            &["run", "web.toml", "--target", "sim"],
            "nothing goes over HTTP",
        ),
        (FILE, &["run", "web.toml", "--agents", "2"], "agents cannot send"),
        (
            &FILE.replace("pepper", "{{ env.UNSET_SALT }}"),
            &["run", "web.toml"],
            "UNSET_SALT",
        ),
        (
            &FILE.replace("dice.wasm", "."),
            &["run", "web.toml"],
            "function `dice`",
        ),
    ] {
        let sandbox = with_file(text);
        let refused = sandbox.tally(arguments).expect(2);
        assert!(refused.err.contains(cause), "{}", refused.err);
        assert!(!sandbox.path("runs/web").exists());
    }
}
