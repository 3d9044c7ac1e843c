//! Rules about one file at a time.

use std::sync::LazyLock;

use regex::Regex;

use super::File;

/// A rule, its reason, and a file that violates it.
pub(crate) struct Rule {
    /// What is demanded.
    pub(crate) name: &'static str,
    pub(crate) reason: &'static str,
    /// Every place where a file violates it.
    pub(crate) violations: fn(&File) -> Vec<String>,
    /// Path and text that violate it. `~` is removed first, so that this file does not violate it itself.
    pub(crate) planted: (&'static str, &'static str),
}

/// Every rule.
pub(crate) const RULES: &[Rule] = &[
    Rule {
        name: "a source begins with its idea",
        reason: "who opens a file should know after one line whether to read on: begin with `//!`",
        violations: without_idea,
        planted: ("platform/logic/model/src/x.rs", "use std::fmt;\n"),
    },
    Rule {
        name: "a term is defined on its crate's front page",
        reason: "a second definition drifts from the first: move it to `lib.rs`, or say what happens without a term",
        violations: terms_off_the_front_page,
        planted: ("harness/load/src/x.rs", "//! A *~lane* sends.\n"),
    },
    Rule {
        name: "nothing is left for later",
        reason: "what is not done is an issue, not a comment; what is debugged is not shipped",
        violations: left_for_later,
        planted: ("platform/logic/model/src/x.rs", "//! x\n// TO~DO: more\n"),
    },
    Rule {
        name: "every test runs",
        reason: "a test that is switched off rots: call `skip` if it lacks something, or mark it as long (CONTRIBUTING.md), which `.ci/run --full` runs",
        violations: switched_off,
        planted: ("platform/logic/model/src/x.rs", "//! x\n#[ig~nore]\nfn f() {}\n"),
    },
    Rule {
        name: "a test states a claim",
        reason: "the attribute already says that it is a test: name what holds, without `test_`",
        violations: prefixed_tests,
        planted: ("platform/logic/model/src/x.rs", "//! x\nfn te~st_it() {}\n"),
    },
    Rule {
        name: "names say what is inside",
        reason: "a drawer called utils, helpers, common or misc fills up; mod.rs hides its name",
        violations: vague_names,
        planted: ("platform/logic/model/src/utils.rs", "//! x\n"),
    },
    Rule {
        name: "source is ASCII",
        reason: "what looks alike must be alike: write \\u{...} for the rest",
        violations: not_ascii,
        planted: ("platform/logic/model/src/x.rs", "//! x\u{2212}y\n"),
    },
    Rule {
        name: "only targets know which target runs",
        reason: "what asks for a capability or a `Feature` works on the next target too",
        violations: names_a_target,
        planted: (
            "harness/load/src/x.rs",
            "//! x\nlet is_compose = service.compose.is_some();\n",
        ),
    },
    Rule {
        name: "all output passes the gate",
        reason: "each write of its own is a way for a secret to get out: use `tally_secrets::gate`, `Output` or the run's writer",
        violations: super::gate::writes_around_the_gate,
        planted: ("harness/runner/src/x.rs", "//! x\nstd::fs::write(path, text)?;\n"),
    },
    Rule {
        name: "errors between crates have types",
        reason: "a caller can tell types apart, and a text loses its cause: derive `thiserror::Error`",
        violations: string_errors,
        planted: (
            "harness/load/src/x.rs",
            "//! x\npub f~n f(\n    a: u8,\n) -> Result<(), String> {\n}\n",
        ),
    },
    Rule {
        name: "logic is pure",
        reason: "logic takes `now` and randomness as arguments and iterates in order, so that it can be simulated",
        violations: impure,
        planted: (
            "platform/logic/model/src/x.rs",
            "//! x\nuse std::collections::HashMap;\n",
        ),
    },
    Rule {
        name: "nothing names this machine",
        reason: "a clone must work elsewhere: no absolute homes, no hosts of registries",
        violations: machine_names,
        planted: ("docs/x.md", "see /ho~me/somebody/x\n"),
    },
    Rule {
        name: "text ends its lines plainly",
        reason: "diffs should show changes only: no trailing blanks, no carriage returns, a newline at the end",
        violations: untidy_lines,
        planted: ("docs/x.md", "two blanks  \n"),
    },
];

fn without_idea(file: &File) -> Vec<String> {
    let begins = file.text.starts_with("//!");
    if file.is_rust() && !begins {
        vec![format!("{}:1", file.path)]
    } else {
        Vec::new()
    }
}

/// Comments introduce a term in italics.
fn terms_off_the_front_page(file: &File) -> Vec<String> {
    static TERM: LazyLock<Regex> =
        LazyLock::new(|| Regex::new(r"^\s*//.*[ (]\*[a-zA-Z][a-zA-Z -]*\*([ ,.:;)s]|$)").unwrap());
    if !file.is_rust() || file.path.ends_with("/lib.rs") || file.path.ends_with("/main.rs") {
        return Vec::new();
    }
    places(file, &["*"], |(_, line)| TERM.is_match(line))
}

fn left_for_later(file: &File) -> Vec<String> {
    let marks = [concat!("TO", "DO"), concat!("FIX", "ME"), concat!("XX", "X:")];
    let calls = [
        concat!("db", "g!("),
        concat!("to", "do!("),
        concat!("unimplem", "ented!("),
    ];
    let mut found = if is_prose_or_code(file) {
        places(file, &marks, |_| true)
    } else {
        Vec::new()
    };
    if file.is_rust() {
        found.extend(places(file, &calls, |_| true));
    }
    found
}

fn switched_off(file: &File) -> Vec<String> {
    if !file.is_rust() {
        return Vec::new();
    }
    // The test command prints this reason beside each test that it leaves out.
    let long = concat!("#[", "ignore = \"long: run with --ignored\"]");
    places(file, &[concat!("#[", "ignore")], |(_, line)| line.trim() != long)
}

fn prefixed_tests(file: &File) -> Vec<String> {
    if !file.is_rust() {
        return Vec::new();
    }
    places(file, &[concat!("fn te", "st_")], |_| true)
}

fn vague_names(file: &File) -> Vec<String> {
    let vague = ["util", "utils", "helper", "helpers", "common", "misc", "stuff"];
    let names = file
        .path
        .split('/')
        .map(|part| part.split('.').next().unwrap_or(part));
    let is_vague = names.into_iter().any(|name| vague.contains(&name)) || file.path.ends_with("/mod.rs");
    if is_vague {
        vec![file.path.clone()]
    } else {
        Vec::new()
    }
}

fn not_ascii(file: &File) -> Vec<String> {
    if !file.is_rust() {
        return Vec::new();
    }
    let lines = file.text.lines().enumerate().filter(|(_, line)| !line.is_ascii());
    lines
        .map(|(index, line)| format!("{}:{}: {}", file.path, index + 1, line.trim()))
        .collect()
}

/// Public functions, aliases and methods of public traits that fail with a `String`.
fn string_errors(file: &File) -> Vec<String> {
    static ITEM: LazyLock<Regex> = LazyLock::new(|| {
        Regex::new(r"(?ms)^ *pub (const |async )?(fn|type) [^{;]*|^pub trait .*?^\}").unwrap()
    });
    static FAILS: LazyLock<Regex> =
        LazyLock::new(|| Regex::new(r"Result<[^{;=]*, (String|\([^()]*String\))>[ \n;)]").unwrap());
    if !file.is_rust() || !file.path.contains("/src/") {
        return Vec::new();
    }
    let items = ITEM.find_iter(&file.text);
    items
        .filter(|item| FAILS.is_match(&format!("{} ", item.as_str())))
        .map(|item| format!("{}:{}", file.path, file.text[..item.start()].lines().count() + 1))
        .collect()
}

/// Clocks, threads, files, sockets and unordered maps in the shipped part of the logic.
fn impure(file: &File) -> Vec<String> {
    let inside = [
        "platform/logic/",
        "platform/plugin/config/src/",
        "libs/base/src/",
        "libs/scaling/src/",
        "harness/condition/src/",
        "harness/config/src/",
        "workloads/src/",
    ];
    let is_test = file.path.contains("/tests") || file.path.ends_with("small_stack.rs");
    if !file.is_rust() || is_test || !inside.iter().any(|room| file.path.starts_with(room)) {
        return Vec::new();
    }
    let outside = [
        "tokio",
        "std::time::Instant",
        "SystemTime",
        "HashMap",
        "HashSet",
        "std::thread",
        "std::net",
        "std::fs",
        "std::env",
        "std::process",
    ];
    let shipped = file
        .text
        .lines()
        .position(|line| line.trim() == "#[cfg(test)]")
        .unwrap_or(usize::MAX);
    let is_code = |(index, line): (usize, &str)| index < shipped && !line.trim_start().starts_with("//");
    places(file, &outside, is_code)
}

fn machine_names(file: &File) -> Vec<String> {
    let names = [
        concat!("/ho", "me/"),
        concat!("/ro", "ot/"),
        concat!("/Us", "ers/"),
        concat!("/wo", "rk/"),
        concat!("gh", "cr.io"),
        concat!("docker", ".io/"),
        concat!("regis", "try.k8s"),
        concat!("static.", "crates.io"),
        concat!("index.", "crates.io"),
    ];
    places(file, &names, |_| true)
}

fn untidy_lines(file: &File) -> Vec<String> {
    if !is_prose_or_code(file) {
        return Vec::new();
    }
    let untidy = |line: &str| line.ends_with([' ', '\t', '\r']);
    let lines = file.text.split('\n').enumerate().filter(|(_, line)| untidy(line));
    let mut found: Vec<String> = lines
        .map(|(index, _)| format!("{}:{}", file.path, index + 1))
        .collect();
    if !file.text.is_empty() && !file.text.ends_with('\n') {
        found.push(format!("{}: no newline at the end", file.path));
    }
    found
}

/// Text that people write, not programs.
fn is_prose_or_code(file: &File) -> bool {
    let written = ["rs", "toml", "md", "proto", "sh", "yml", "yaml"];
    let stored =
        file.path.contains("/golden/") || file.path.contains("corpus/") || file.path.contains("/fixtures/");
    !stored
        && written
            .iter()
            .any(|extension| super::has_extension(&file.path, extension))
}

/// `path:line: text` for every line that holds one of `needles` and that `counts` accepts.
fn places(file: &File, needles: &[&str], counts: impl Fn((usize, &str)) -> bool) -> Vec<String> {
    let lines = file.text.lines().enumerate();
    let hits = lines
        .filter(|(index, line)| needles.iter().any(|needle| line.contains(needle)) && counts((*index, line)));
    hits.map(|(index, line)| format!("{}:{}: {}", file.path, index + 1, line.trim()))
        .collect()
}

fn names_a_target(file: &File) -> Vec<String> {
    let allowed = [
        "harness/targets/",
        "harness/config/",
        "harness/commands/src/launcher.rs",
        "tests/",
    ];
    if !file.is_rust()
        || file.path.contains("/tests/")
        || allowed.iter().any(|start| file.path.starts_with(start))
    {
        return Vec::new();
    }
    let questions = [
        "service.workload",
        "service.compose",
        "service.managed",
        ".has_containers()",
        "== TargetKind::",
        "!= TargetKind::",
    ];
    let code: String = file.text.lines().map(str::trim).collect();
    let asked = questions.iter().filter(|question| code.contains(**question));
    asked
        .map(|question| format!("{}: {question}", file.path))
        .collect()
}
