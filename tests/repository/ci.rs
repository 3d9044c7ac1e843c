//! CI leaves out no stage and no part, and fails on a skip that is not on its list.

use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::json;

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
}

fn stages() -> impl Iterator<Item = String> {
    let entries = std::fs::read_dir(root().join(".ci/stages")).unwrap();
    entries.map(|entry| entry.unwrap().file_name().into_string().unwrap())
}

/// The words of a script or workflow, without its comments.
fn words(path: &str) -> Vec<String> {
    let text = std::fs::read_to_string(root().join(path)).unwrap();
    let code = text.lines().filter(|line| !line.trim_start().starts_with('#'));
    code.flat_map(|line| line.split([' ', '(', ')']))
        .map(str::to_owned)
        .collect()
}

#[test]
fn every_stage_is_run_locally_and_on_github() {
    for path in [".ci/run", ".github/workflows/ci.yml"] {
        let named = words(path);
        for stage in stages() {
            assert!(named.contains(&stage), "{path} does not name the stage {stage}");
        }
    }
}

#[test]
fn every_part_of_the_container_tests_is_in_a_stage() {
    let named: Vec<String> = stages()
        .flat_map(|stage| words(&format!(".ci/stages/{stage}")))
        .collect();
    for word in words("tests/nodes/run") {
        if let Some(part) = word.strip_prefix("part_") {
            assert!(named.iter().any(|name| name == part), "no stage names {part}");
        }
    }
}

/// Whether a copy of `.ci/run` passes, whose stage `mutants` has this body.
fn passes(body: &str) -> bool {
    let clone = tempfile::tempdir().unwrap();
    let copied = Command::new("cp")
        .arg("-r")
        .arg(root().join(".ci"))
        .arg(clone.path())
        .status();
    assert!(copied.unwrap().success());

    // Written by a child, because a file that this process has open for writing while it forks cannot be executed.
    let script = format!("#!/usr/bin/env bash\n# Time limit: 300 s\n. .ci/lib/stage.sh\n{body}\n");
    let mut run = Command::new("bash");
    run.args([
        "-c",
        "echo \"$0\" >.ci/stages/mutants && .ci/run mutants",
        &script,
    ])
    .current_dir(&clone);
    run.env_clear()
        .env("PATH", std::env::var_os("PATH").unwrap())
        .env("CI", "true");
    run.env("HOME", clone.path()).env("TMPDIR", clone.path());
    run.output().unwrap().status.success()
}

#[test]
fn only_a_listed_skip_passes() {
    for (body, is_allowed) in [
        ("true", true),
        ("attempt bash -c 'exit 75'", true),
        ("echo 'a::b: the generator was late' >>$TALLY_TEST_SKIPS", true),
        ("echo 'a::b: nginx is not installed' >>$TALLY_TEST_SKIPS", false),
        ("reporting_skips echo 'skipped: no FUSE'", false),
        ("skip 'needs root and Docker'; exit 77", false),
        ("exit 77", false),
        ("for n in 1 2 3 4 5; do attempt bash -c 'exit 75' $n; done", true),
        (
            "for n in 1 2 3 4 5 6; do attempt bash -c 'exit 75' $n; done",
            false,
        ),
    ] {
        assert_eq!(passes(body), is_allowed, "{body}");
    }
}

#[test]
fn only_a_disturbed_run_is_repeated_and_only_once() {
    // What every run prints and returns, and how many runs there are.
    for (output, code, runs) in [
        ("the generator was late", 3, 2),
        ("no write was acknowledged", 3, 1),
        ("the generator was late", 1, 1),
        ("", 0, 1),
    ] {
        let folder = tempfile::tempdir().unwrap();
        let script = format!("echo >>runs; echo {output}; exit {code}");
        let mut repeat = Command::new(root().join("tests/support/repeat-if-disturbed"));
        repeat.args(["log", "sh", "-c", &script]).current_dir(&folder);
        assert_eq!(repeat.output().unwrap().status.code(), Some(code));
        let read = |name| std::fs::read_to_string(folder.path().join(name)).unwrap();
        assert_eq!((read("runs").len(), read("log").trim()), (runs, output));
    }
}

#[test]
fn no_script_counts_an_inconclusive_run_as_a_pass() {
    if !crate::skip::installed(&["python3"]) {
        return;
    }
    let counts = json!({"offered": 5, "sent": 5, "answered": 5});
    let steps = ["create", "read", "update", "delete"]
        .map(|step| json!({"name": format!("shop.{step}"), "counts": counts}));
    // Tally's exit code, whether its generator was punctual, the first words that are printed, and whether the script succeeds.
    for (code, is_punctual, words, succeeds) in [
        (0, true, &["ok"][..], true),
        (3, false, &["busy", "busy", "skipped"], true),
        (3, true, &["WRONG"], false),
        (1, false, &["WRONG"], false),
    ] {
        let trial = json!({
            "generator": {"valid": is_punctual},
            "faults": [{"effective": true, "healed": true}],
            "summary": {"windows": [{"name": "always", "counts": counts}], "breakdown": {"endpoints": steps}},
            "correctness": {
                "reads": 5, "lost": 0, "wrong": 0, "duplicated": 0, "unmet": 0,
                "checkers": [{"validity": "valid"}, {"validity": "valid"}],
            },
        });
        let report = json!({"exit_code": code, "sentence": "", "warnings": [], "trials": [trial]});
        let document = json!({"experiments": [{"report": report}]}).to_string();
        for suite in ["apps", "logins", "zoo"] {
            let folder = tempfile::tempdir().unwrap();
            let mut judge = Command::new(root().join("tests/support/judge"));
            judge.arg(root().join(format!("tests/{suite}/verdict.py")));
            judge.args(["kept", "run.json", "echo", &document]);
            let output = judge.current_dir(&folder).output().unwrap();
            let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
            let printed: Vec<_> = text.lines().filter_map(|line| line.split(':').next()).collect();
            assert_eq!(
                (&printed[..], output.status.success()),
                (words, succeeds),
                "{suite}: {text}"
            );
        }
    }
}
