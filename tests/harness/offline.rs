//! Tests commands that start no processes.

use serde_json::Value;

use super::SMALL;
use super::flags::commands;
use super::program::{Done, Sandbox};

/// Four mistakes in four places.
const BAD: &str = r#"
version = 1
name = "bad"
title = "Four mistakes"
phases = { warmup = "1s", measure = "2", drain = "1s" }

[platform]
protcol = "none"
replicas = 5

[[load]]
name = "l"
pattern = "constant"
rate = "many"
expr = { kind = "flat" }
"#;

/// Every command there is, as clap lists them.
fn all_commands(sandbox: &Sandbox) -> Vec<String> {
    let mut all = commands(&sandbox.tally(&["help"]).expect(0).out);
    all.retain(|command| command != "help");
    for known in ["run", "load", "import", "hpa-replay"] {
        assert!(all.iter().any(|command| command == known), "{known}: {all:?}");
    }
    all
}

/// `--help` has every exit code, and every command has a line there and help of its own.
#[test]
fn help_lists_every_exit_code_and_every_command() {
    let sandbox = Sandbox::new();
    let help = sandbox.tally(&["help"]).expect(0).out;
    let table = help.split("Exit codes:").nth(1).unwrap();
    for code in ["0", "1", "2", "3", "4", "5", "6", "7", "70", "130"] {
        let listed = table
            .lines()
            .any(|line| line.split_whitespace().next() == Some(code));
        assert!(listed, "{code} is not in\n{table}");
    }
    assert!(table.contains("143"));
    for command in all_commands(&sandbox) {
        let reported = help
            .lines()
            .find_map(|line| line.strip_prefix(&format!("  {command} ")));
        assert!(
            reported.is_some_and(|reported| reported.trim().len() > 10),
            "{command}"
        );
        let own = sandbox.tally(&[&command, "--help"]).expect(0).out;
        assert!(own.contains(&format!("Usage: tally {command}")), "{own}");
    }
}

/// All errors of a file are reported at once, each with its line, and nothing is run.
#[test]
fn all_errors_of_a_file_are_reported_at_once() {
    let sandbox = Sandbox::new();
    let file = sandbox.write("bad.toml", BAD);
    for command in ["validate", "run", "explain"] {
        let done = sandbox.tally(&[command, &file]).expect(2);
        for place in ["bad.toml:5:", "bad.toml:8:", "bad.toml:9:", "bad.toml:14:"] {
            assert!(
                done.err.contains(place),
                "{command}: {place} is not in\n{}",
                done.err
            );
        }
        assert!(done.err.contains("protocol"), "no remedy in\n{}", done.err);
    }
    let reported = sandbox.tally(&["validate", &file, "--json"]).expect(2).json();
    assert!(
        reported.to_string().matches("\"line\"").count() >= 4,
        "{reported:#}"
    );
    assert!(!sandbox.path("runs").exists());
}

/// Bad input ends with exit code 2 and an error on standard error; standard output stays empty.
#[test]
fn bad_input_ends_with_2_and_a_remedy() {
    let sandbox = Sandbox::new();
    let small = sandbox.write("small.toml", SMALL);
    let cases: &[&[&str]] = &[
        &[],
        &["frobnicate"],
        &["run"],
        &["run", "missing.toml"],
        &["run", &small, "missing.toml"],
        &["run", &small, "--target", "moon"],
        &["run", &small, "--set", "nonsense"],
        &["run", &small, "--set", "platform.replicas=5"],
        &["validate", "missing.toml"],
        &["explain", "F9999"],
        &["explain", "--expr", "1+"],
        &["calc", "1\u{2212}1"],
        &["calc", "1+", "--reference"],
        &["calc", ""],
        &["report", "latest"],
        &["check", "nowhere/latest"],
        &["init", "--template", "nothing"],
        &["up", "--protocol", "carrier-pigeon"],
        &["up", "--suite", "none"],
        &["up", "--replicas", "5"],
        &["completions", "sinclair-basic"],
        &["-C", "nowhere", "status"],
    ];
    for case in cases {
        let done = sandbox.tally(case);
        assert_eq!(done.code, 2, "{case:?}\n{}", done.err);
        assert!(
            done.out.is_empty(),
            "{case:?} wrote to standard output:\n{}",
            done.out
        );
        assert!(!done.err.trim().is_empty(), "{case:?} says nothing");
    }
    assert!(sandbox.members().is_empty() && !sandbox.path("runs").exists());
}

/// A typographic minus sign is named, with the character to use instead.
#[test]
fn a_look_alike_of_an_operator_is_named() {
    let done = Sandbox::new().tally(&["calc", "1\u{2212}1"]).expect(2);
    assert!(done.err.contains("U+2212"), "{}", done.err);
    assert!(
        done.err.contains("use '-'") || done.err.contains("`-`"),
        "{}",
        done.err
    );
}

/// An expression may begin with a sign, before and after flags, and is no flag then.
#[test]
fn an_expression_may_begin_with_a_minus() {
    let sandbox = Sandbox::new();
    for (arguments, answer) in [
        (&["calc", "-1+2", "--reference"][..], "1\n"),
        (&["calc", "--reference", "-(1/3)+1"], "2/3\n"),
        (&["-q", "calc", "--reference", "--1"], "1\n"),
    ] {
        assert_eq!(sandbox.tally(arguments).expect(0).out, answer, "{arguments:?}");
    }
    let reported = sandbox.tally(&["explain", "--expr", "-(1/3)+1"]).expect(0).out;
    assert!(reported.contains("= 2/3"), "{reported}");
    sandbox.tally(&["calc", "--reference", "--", "-1+2"]).expect(0);
    sandbox.tally(&["calc", "--refrence", "1+2"]).expect(2);
}

/// A file with an impossible name is refused, and every accepted name works.
#[test]
fn names_are_those_that_runs_can_have() {
    let sandbox = Sandbox::new();
    let long = "a".repeat(41);
    for name in [
        "latest",
        "comparisons",
        "-x",
        "x/y",
        "X",
        "",
        &long,
        "latest-1",
        "0-",
        &long[..40],
    ] {
        let text = SMALL.replace("name = \"small\"", &format!("name = \"{name}\""));
        let start = tally_history::RunStart {
            seed: 1,
            plan: "",
            target: "local",
            command: &[],
            experiment: b"",
        };
        let environment = tally_history::Environment::observe("test");
        let made = tally_history::RunWriter::create(&sandbox.path("runs"), name, start, "", "", environment);
        let code = i32::from(made.is_err()) * 2;
        sandbox
            .tally(&["validate", &sandbox.write("named.toml", &text)])
            .expect(code);
    }
}

/// With `--json` there is exactly one document on standard output, however the command ends.
#[test]
#[ignore = "long: run with --ignored"]
fn json_is_one_document_whatever_happens() {
    let sandbox = Sandbox::new();
    let (small, bad) = (sandbox.write("small.toml", SMALL), sandbox.write("bad.toml", BAD));
    let cases: &[(&[&str], i32)] = &[
        (&["validate", &small], 0),
        (&["validate", &small, &bad, &bad], 2),
        (&["validate", "missing.toml", &bad], 2),
        (&["explain", "F0412"], 0),
        (&["explain", "latency"], 0),
        (&["explain", &small], 0),
        (&["explain", "--expr", "((3+5)*(4/2))"], 0),
        (&["explain", "nothing-of-the-kind"], 2),
        (&["init", "started"], 0),
        (&["init", "started"], 2),
        (&["init", "--list"], 0),
        (&["schema"], 0),
        (&["doctor"], 0),
        (&["status"], 0),
        (&["down"], 0),
        (&["down", "--dry-run"], 0),
        (&["calc", "1+2", "--reference"], 0),
        (&["calc", "1/0", "--reference"], 1),
        (&["calc", "1+"], 2),
        (&["run", &small, "--dry-run"], 0),
        (&["run", &small, &bad, "missing.toml"], 2),
        (&["run", &small, "--target", "moon"], 2),
        (&["run", &small, "--attach"], 6),
        (&["report", "latest/nowhere"], 2),
        (&["check", "latest/nowhere"], 2),
        (&["up", "--replicas", "5"], 2),
        (&["-C", "nowhere", "status"], 2),
    ];
    for (case, code) in cases {
        let done = sandbox.tally(&[&["--json"], *case].concat());
        assert_eq!(done.code, *code, "{case:?}\n{}{}", done.out, done.err);
        let document = done.json();
        let empty = document.is_null() || document == Value::Array(Vec::new());
        assert!(!empty, "{case:?}: the document says nothing");
    }
}

/// `explain` knows codes, metrics, files and expressions.
#[test]
fn explain_knows_codes_metrics_files_and_expressions() {
    let sandbox = Sandbox::new();
    let small = sandbox.write("small.toml", SMALL);
    let says = |arguments: &[&str], words: &[&str]| {
        let Done { out, .. } = sandbox.tally(arguments).expect(0);
        for word in words {
            assert!(out.contains(word), "`{word}` is not in\n{out}");
        }
    };
    says(&["explain", "F0412"], &["F0412: "]);
    says(&["explain", "latency"], &["latency: ", "due"]);
    says(&["explain", "success_rate"], &["divided by sent requests"]);
    says(&["explain", "p95"], &["A percentile"]);
    says(&["explain", "throughput"], &["`goodput` is"]);
    says(&["explain", &small], &["listed", "20"]);
    says(
        &["explain", "--expr", "((3+5)*(4/2))"],
        &[
            "f1 = 3 + 5",
            "f2 = 4 / 2",
            "f3 = f1 * f2",
            "answer = f3 = 16",
            "3 task(s) in 2 level(s)",
        ],
    );
}

/// Verdicts are explained by name, as a summary writes them, and by exit code, from where exit codes are defined.
#[test]
fn verdicts_and_exit_codes_are_explained() {
    let sandbox = Sandbox::new();
    for (requested, reported) in [
        (&["inconclusive"][..], "inconclusive: a fault had no effect"),
        (&["UNSAFE"], "unsafe: a safety violation"),
        (&["pass"], "exit code 0"),
        (&["fail"], "exit code 1"),
        (&["bad", "input"], "exit code 2"),
        (&["5"], "`tally doctor`"),
        (&["exit code 143"], "by SIGTERM"),
        (&["exit"], "  130  interrupted"),
        (&["exit", "codes"], "  3  inconclusive"),
    ] {
        let out = sandbox.tally(&[&["explain"], requested].concat()).expect(0).out;
        assert!(out.contains(reported), "{requested:?}: {out}");
    }
    sandbox.tally(&["explain", "8"]).expect(2);
    let help = sandbox.tally(&["help"]).expect(0).out;
    assert!(help.contains(sandbox.tally(&["explain", "exit"]).expect(0).out.trim()));
}

/// `init` writes valid files, and overwrites none unless told to.
#[test]
fn what_init_writes_is_valid() {
    let sandbox = Sandbox::new();
    sandbox.tally(&["init", "new"]).expect(0);
    let files = sandbox.files("new");
    let experiments: Vec<String> = files
        .iter()
        .filter(|path| path.extension().is_some_and(|end| end == "toml"))
        .map(|path| path.display().to_string())
        .collect();
    assert!(experiments.len() >= 4, "{files:?}");
    let arguments: Vec<&str> = std::iter::once("validate")
        .chain(experiments.iter().map(String::as_str))
        .collect();
    sandbox.tally(&arguments).expect(0);
    let written = std::fs::read_to_string(sandbox.path("new/tally.schema.json")).unwrap();
    assert_eq!(written, sandbox.tally(&["schema"]).expect(0).out);
    sandbox.tally(&["init", "new"]).expect(2);
    sandbox.tally(&["init", "new", "--force"]).expect(0);
}

/// The schema is JSON and knows the sections of an experiment; the completions are a script.
#[test]
fn schema_and_completions_are_well_formed() {
    let sandbox = Sandbox::new();
    let schema = sandbox.tally(&["schema"]).expect(0).json();
    for section in ["platform", "load", "fault", "expect", "phases"] {
        assert!(schema["properties"][section].is_object(), "{section}");
    }
    let script = sandbox.tally(&["completions", "bash"]).expect(0).out;
    assert!(
        script.contains("complete -F") && script.contains("validate"),
        "{script}"
    );
}

/// There is a manual page for the program and for each command, and it says what the command's help says.
#[test]
fn every_command_has_a_manual_page() {
    let sandbox = Sandbox::new();
    let folder = sandbox.path("pages/man1");
    sandbox.tally(&["manual", folder.to_str().unwrap()]).expect(0);
    let page = |name: &str| std::fs::read_to_string(folder.join(name)).unwrap();
    assert!(page("tally.1").starts_with(".ie"), "{}", page("tally.1"));
    for command in all_commands(&sandbox) {
        assert!(
            page(&format!("tally-{command}.1")).contains(".SH SYNOPSIS"),
            "{command}"
        );
    }
    sandbox.write("file", "");
    sandbox.tally(&["manual", "file"]).expect(2);
    // Nothing can be created in /proc, not even by root.
    sandbox.tally(&["manual", "/proc/man"]).expect(5);
}

/// A dry run prints the timeline and leaves no file, folder or process.
#[test]
fn a_dry_run_touches_nothing() {
    let sandbox = Sandbox::new();
    let small = sandbox.write("small.toml", SMALL);
    let out = sandbox.tally(&["run", &small, "--dry-run"]).expect(0).out;
    assert!(out.contains("listed"), "{out}");
    assert!(!sandbox.path("runs").exists());
    assert!(sandbox.files("state").is_empty() && sandbox.files("temporary").is_empty());
    assert!(sandbox.members().is_empty());
}

#[test]
fn a_dry_run_lists_what_each_target_would_touch() {
    let sandbox = Sandbox::new();
    let workload = "workload = 'shop/deployment/web'\npatch = 'spec: {maxReplicas: 9}'\n[safety]\ncontexts = ['kind-shop']";
    for (target, fault, expected) in [
        (
            "url = 'http://127.0.0.1:1'",
            "'command', do = ['true'], undo = ['sync']",
            &["loads    127.0.0.1:1", "runs     sync"][..],
        ),
        (
            "command = ['true', '{{ port }}']",
            "'cpu-stress'",
            &["runs     true", "disrupts the CPUs"],
        ),
        (
            "container = 'web'",
            "'stop'",
            &["loads    the container web", "disrupts the container web"],
        ),
        (
            workload,
            "'node-kill'",
            &["disrupts a node", "changes  the autoscaler", "creates  a Lease"],
        ),
    ] {
        let text = format!(
            "version = 1\nname = 'own'\nphases = {{ measure = '30s' }}\n\
             load = [{{ name = 'get', rate = '9/s', request = 'GET /' }}]\n\
             fault = [{{ name = 'f', at = '1s', for = '1s', kind = {fault} }}]\n[target]\n{target}"
        );
        let out = sandbox
            .tally(&["run", &sandbox.write("own.toml", &text), "--dry-run"])
            .expect(0)
            .out;
        assert!(expected.iter().all(|line| out.contains(line)), "{out}");
    }

    for (flags, expected) in [
        (&[][..], "touches nothing"),
        (&["--target", "kind"], "the kind cluster"),
        (
            &["--target", "kind", "--against", "hpa-queue"],
            "the external metrics API",
        ),
    ] {
        let out = sandbox
            .tally(&[&["run", "burst", "--dry-run"], flags].concat())
            .expect(0)
            .out;
        assert!(out.contains(expected), "{out}");
    }
}

/// An unwritable folder and a damaged state file are problems of the environment.
#[test]
fn a_broken_environment_ends_with_5() {
    let sandbox = Sandbox::new();
    let small = sandbox.write("small.toml", SMALL);
    let in_the_way = sandbox.write("occupied", "a file where a folder should be\n");
    sandbox
        .tally(&["run", &small, "--runs-dir", &in_the_way])
        .expect(5);
    sandbox.write("state/platform.json", "no JSON");
    for command in ["status", "up", "down"] {
        let done = sandbox.tally(&[command]).expect(5);
        assert!(!done.err.is_empty(), "{command}");
    }
    assert!(sandbox.members().is_empty());
}

/// For a platform of another user, the error names the owner and the remedy, not only that access is denied.
#[test]
fn another_users_platform_is_reported_as_such() {
    use std::os::unix::fs::PermissionsExt as _;
    use std::os::unix::process::CommandExt as _;
    if !rustix::process::geteuid().is_root() {
        super::program::skip("only root can act as another user");
        return;
    }
    // A folder that all users can enter, unlike those of other tests.
    let open = tempfile::tempdir().unwrap();
    let allow = |path: &std::path::Path, mode| {
        std::fs::set_permissions(path, std::fs::Permissions::from_mode(mode)).unwrap();
    };
    allow(open.path(), 0o755);
    let (program, state) = (open.path().join("tally"), open.path().join("state"));
    // If this process wrote the copy, a child that another test forks meanwhile could keep it open, and it could not be executed.
    let mut copy = std::process::Command::new("cp");
    assert!(
        copy.arg(env!("CARGO_BIN_EXE_tally"))
            .arg(&program)
            .status()
            .unwrap()
            .success()
    );
    std::fs::create_dir(&state).unwrap();
    std::fs::write(state.join("platform.json"), "{}").unwrap();
    allow(&state, 0o700);
    for command in ["status", "down", "up"] {
        let done = std::process::Command::new(&program)
            .arg(command)
            .current_dir(open.path())
            .env("TALLY_STATE_DIR", &state)
            .uid(65_534)
            .output()
            .unwrap();
        let reported = String::from_utf8_lossy(&done.stderr);
        assert_eq!(done.status.code(), Some(5), "{command}: {reported}");
        for part in ["belongs to `root`", "sudo -u USER", "TALLY_STATE_DIR"] {
            assert!(reported.contains(part), "{command}: {part}: {reported}");
        }
    }
}
