//! The signed requests of the manual, verified by the libraries of those who receive them.

use std::collections::BTreeSet;
use std::io::{BufRead as _, BufReader};
use std::path::Path;
use std::process::{Child, Command, Stdio};

use super::program::{Done, Sandbox, service_turn, skip};

const GUIDE: &str = include_str!("../../docs/guides/logins.md");
const VERIFIER: &str = include_str!("../support/verifier.py");
const KEY: &str = "right-key-5f1c9a7e3b2d4c6f8a0e1d3c";

/// Whether the Python of the system has all `modules`; reports a skip if not.
fn has_python_modules(modules: &[&str]) -> bool {
    let find = "import importlib.util, sys; sys.exit(not all(map(importlib.util.find_spec, sys.argv[1:])))";
    let status = Command::new("/usr/bin/python3")
        .args(["-c", find])
        .args(modules)
        .status();
    let has_all = status.is_ok_and(|status| status.success());
    if !has_all {
        skip(format_args!(
            "/usr/bin/python3 lacks one of {}",
            modules.join(", ")
        ));
    }
    has_all
}

struct Verifier(Child);

impl Drop for Verifier {
    fn drop(&mut self) {
        let _has_ended = self.0.kill().and_then(|()| self.0.wait());
    }
}

/// Runs the experiment of the guide with `key`. Also returns the paths of the requests that were found valid.
fn run(sandbox: &Sandbox, key: &str, flags: &[&str]) -> (Done, BTreeSet<String>) {
    let mut python = Command::new("/usr/bin/python3");
    python
        .args(["-c", VERIFIER])
        .env("KEY", KEY)
        .stdout(Stdio::piped());
    let mut verifier = Verifier(python.spawn().unwrap());
    let mut lines = BufReader::new(verifier.0.stdout.take().unwrap()).lines();
    let port = lines.next().unwrap().unwrap();

    let experiment = GUIDE.split("```").nth(3).unwrap().strip_prefix("toml").unwrap();
    let experiment = experiment
        .replace(":8080", &format!(":{port}"))
        .replace("\"10s\"", "\"1s\"");
    let file = sandbox.write("signed.toml", &experiment);
    let environment = [
        ("WEBHOOK_SECRET", key),
        ("JWT_SECRET", key),
        ("AWS_SECRET_ACCESS_KEY", key),
        ("AWS_ACCESS_KEY_ID", "id"),
    ];
    let environment = environment.map(|(name, value)| (name, Path::new(value)));
    let done = sandbox
        .start_with(&[&["run", &file], flags].concat(), &environment)
        .wait();

    drop(verifier);
    (done, lines.map(Result::unwrap).collect())
}

#[test]
fn other_libraries_accept_the_signatures_and_no_record_has_a_key() {
    if !has_python_modules(&["jwt", "stripe", "botocore", "oauthlib"]) {
        return;
    }
    let _turn = service_turn();
    let (done, verified) = run(&Sandbox::new(), KEY, &["--once"]);
    assert!(!(done.out.clone() + &done.err).contains(KEY));
    done.expect(0);
    assert_eq!(Vec::from_iter(verified), ["/me", "/orders", "/token", "/webhook"]);

    // Refused requests are stored as evidence, with what the server repeats of them.
    let (sandbox, wrong_key) = (Sandbox::new(), "wrong-key-0a1b2c3d4e5f60718293a4b5");
    let (done, verified) = run(&sandbox, wrong_key, &[]);
    assert_ne!(done.code, 0);
    assert_eq!(Vec::from_iter(verified), ["/token"]);
    super::secrets::assert_hidden(&sandbox, &[wrong_key]);
}
