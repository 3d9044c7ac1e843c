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

/// `cart.wasm` fails on a request with a body.
const CARTS: &str = r#"
version = 1
name = "web"
phases = { warmup = "3s", measure = "6s", drain = "60s" }

[platform]
protocol = "pbft"
pools = "shared"
max = 1
functions.cart = { path = "cart.wasm", http = true }

[[load]]
name = "carts"
rate = "4/s"
request = "POST /fn/cart"
headers = { authorization = "Bearer t0ken-of-ann" }
data = "carts.jsonl"
body = "{{ row.body }}"
"#;

/// The requests with the numbers in `failing` have a body.
fn with_carts(text: &str, failing: std::ops::Range<u32>) -> Sandbox {
    let sandbox = with_file(text);
    let row = |n| {
        format!(
            "{{\"body\":\"{}\"}}\n",
            if failing.contains(&n) {
                "cart.py:3 t0ken-of-ann"
            } else {
                ""
            }
        )
    };
    sandbox.write("carts.jsonl", &(0..60).map(row).collect::<String>());
    let body = "(local $length i32)
        (if (local.tee $length (call $read))
            (then (call $write (i32.const 2) (local.get $length)) (call $exit (i32.const 1))))
        (call $write (i32.const 1) (i32.const 13))";
    std::fs::write(sandbox.path("cart.wasm"), guest(r"Status: 200\n\n", body)).unwrap();
    sandbox
}

#[test]
fn no_fault_excuses_the_failures_of_a_function_itself() {
    const LIAR: &str =
        "[[fault]]\nname = 'liar'\nkind = 'corrupt'\nrole = 'follower'\nat = '1s'\nfor = '3s'\n";
    let _turn = turn();
    for (check, finding) in [
        ("check = 'status == 200'\n", "4 failed a check"),
        ("", "4 error(s) of the function itself"),
    ] {
        let sandbox = with_carts(&format!("{CARTS}{check}{LIAR}"), 19..23);
        let failed = sandbox.tally(&["run", "web.toml"]).expect(1);
        let words = failed.out.split_whitespace().collect::<Vec<_>>().join(" ");
        assert!(words.contains(finding), "{}", failed.out);
        assert!(words.contains("first on request 19: cart.py:3"), "{}", failed.out);
        assert!(!words.contains("t0ken"), "{}", failed.out);
        let outages = &findings(&sandbox)["outages"];
        // On a busy machine, slow responses may still make an outage.
        let mut listed = outages.as_array().into_iter().flatten();
        assert!(
            listed.all(|outage| outage["failed"].as_u64().unwrap_or(0) == 0),
            "{outages}"
        );
    }
}

#[test]
fn a_function_that_always_fails_passes_only_if_that_is_expected() {
    const EXPECTATION: &str = "[[expect]]\nthat = 'lost == 0 && wrong == 0'\n";
    let _turn = turn();
    let file = CARTS
        .replace("pbft", "none")
        .replace(r#"warmup = "3s", measure = "6s""#, r#"measure = "2s""#);
    let untested = with_carts(&format!("{file}{EXPECTATION}"), 0..60);
    untested.tally(&["run", "web.toml"]).expect(1);
    assert!(
        findings(&untested)
            .to_string()
            .contains("no request to the function `cart` succeeded")
    );

    let expected = with_carts(&format!("{file}check = 'status == 502'\n{EXPECTATION}"), 0..60);
    expected.tally(&["run", "web.toml"]).expect_of_run(0);
}
