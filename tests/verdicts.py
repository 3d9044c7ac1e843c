#!/usr/bin/env python3
"""Runs the generators of harness/runner/src/run/verdicts for longer than the tests do.

  tests/verdicts.py many       over 100,000 runs; fails if a verdict is wrong
  tests/verdicts.py released   runs them against the rules of c84a979a; fails unless each finds a wrong verdict there

The second shows that the generators can fail. It needs the history of the repository, and builds that commit.
"""

import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
RELEASE = "c84a979a"
# The last commit whose generators write times as plain numbers, as the release does.
GENERATORS = "bccb908e"
VERDICTS = "harness/runner/src/run/verdicts"

# The longest comes first. Most seeds make several runs.
SEEDS = {
    "generated_apis_get_their": 27_000,
    "generated_shapes": 25_000,
    "generated_logins": 12_000,
    "generated_errors_at_any": 11_000,
    "generated_limits": 5_000,
    "generated_refusals": 2_000,
    "generated_apis_are_not_accused_when_a_new_login": 2_000,
    "ends_among_the_reads": 2_000,
    "generated_faults_anywhere": 3_000,
    "whose_reads_keep_missing": 1_000,
    "generated_reads_that_keep_failing": 1_000,
    "generated_values_that_nobody": 500,
    "generated_slow_services": 1_000,
    "generated_scattered_errors": 1_000,
    "generated_hangs": 1_000,
    "generated_loads_need_a_success": 1_000,
    "generated_loads_without_any": 200,
    "generated_errors_that_outlast": 200,
    "generated_sparse_errors": 200,
    "generated_failures_of_the_overtime": 200,
    "behind_a_sign_in_page": 2_000,
}

# What the generators need of that commit in order to compile, as (file, pattern, replacement). None of it changes a rule.
SKIP = "if tally_config::parse(&{}.text(), tally_faults::format()).is_err() {{ continue; }}"
ITERATE = "harness/load/src/scenario/iterate.rs"
PORT = [
    (
        "harness/load/src/lib.rs",
        r"iterate::iterate;",
        "iterate::{iterate, iterate_while};",
    ),
    (
        ITERATE,
        r"(?s)pub fn iterate(\(.*?)\) -> u32 \{",
        (
            r"\g<0> iterate_while(loads, first, recorder, send, &|| false) }"
            r" pub fn iterate_while\1 goes_on: &dyn Fn() -> bool) -> u32 { let mut is_first = true;"
        ),
    ),
    (ITERATE, r"position == first", "std::mem::take(&mut is_first)"),
    (ITERATE, r"first\.ordinal", "position.ordinal"),
    (
        ITERATE,
        r"users\.flush\(",
        r"if goes_on() { users.end(turn.user); position.ordinal += 1; is_first = true; continue; } \g<0>",
    ),
    (f"{VERDICTS}.rs", r"mod laws;", "mod laws; mod logins;"),
    (
        f"{VERDICTS}/apis.rs",
        r"(?s)let record = (complete.*?request\(position, record)",
        r"let (record, captured) = \1, captured",
    ),
    # That commit learns of faults only afterwards. The assertions of this generator would stop it before it has counted.
    (
        f"{VERDICTS}/logins.rs",
        r"use tally_core::FaultSpans;",
        (
            "struct FaultSpans; impl FaultSpans { fn all(&self) -> Vec<()> { Vec::new() }"
            " fn begin(&self, _: &str, _: u64) {} fn end(&self, _: &str, _: u64) {} }"
            " macro_rules! assert { ($($any:tt)*) => {} } macro_rules! assert_eq { ($($any:tt)*) => {} }"
        ),
    ),
    (f"{VERDICTS}/logins.rs", r"&loads\.fault_spans", "&FaultSpans"),
    # A file with a newer key is left out.
    (
        f"{VERDICTS}/logins.rs",
        r"let broken = Case::draw\(seed\);",
        r"\g<0>" + SKIP.format("broken"),
    ),
    (
        f"{VERDICTS}/apis/shapes.rs",
        r"\.map\(Shape::draw\) \{",
        r"\g<0>" + SKIP.format("shape"),
    ),
]


def build(tree, *flags):
    """Builds the tests of the runner in `tree`, and returns their executable."""
    command = ["cargo", "test", "--locked", "--lib", "--no-run", "-p", "tally-runner"]
    lines = subprocess.check_output(
        [*command, *flags, "--message-format=json-render-diagnostics"], cwd=tree
    ).splitlines()
    return next(
        artifact["executable"]
        for artifact in map(json.loads, lines)
        if artifact.get("executable") and artifact["target"]["name"] == "tally_runner"
    )


def generate(executable, test, seeds):
    """Returns whether `test` passes for so many seeds, and its output."""
    result = subprocess.run(
        [executable, test, "--nocapture"],
        env=os.environ | {"TALLY_TEST_SEEDS": f"0..{seeds}"},
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        check=False,
    )
    return "test result: ok. 1 passed" in result.stdout, result.stdout


def many():
    # With these packages, the build shares its dependencies with that of the binary.
    executable = build(ROOT, "--release", "-p", "tally", "--features", "tally/cluster")

    def passes(test):
        passed, output = generate(executable, test, SEEDS[test])
        print(output, flush=True)
        return passed

    with ThreadPoolExecutor(os.cpu_count()) as pool:
        return set(pool.map(passes, SEEDS)) == {True}


def port(tree):
    """Writes the release to `tree`, with the later generators."""

    def extract(commit, *paths):
        archive = subprocess.check_output(["git", "archive", commit, *paths], cwd=ROOT)
        subprocess.run(["tar", "-x", "-C", tree], input=archive, check=True)

    extract(RELEASE)
    for name in ("apis", "laws"):
        shutil.rmtree(tree / VERDICTS / name)
    names = ("apis", "laws", "apis.rs", "laws.rs", "logins.rs")
    extract(GENERATORS, *(f"{VERDICTS}/{name}" for name in names))
    later = subprocess.check_output(
        ["git", "show", f"{GENERATORS}:{VERDICTS}.rs"], cwd=ROOT, text=True
    )
    with (tree / f"{VERDICTS}.rs").open("a") as file:
        file.write(re.search(r"(?s)\nfn serve_in_turn\(.*?\n\}\n", later)[0])

    for name, pattern, replacement in PORT:
        text, count = re.subn(pattern, replacement, (tree / name).read_text())
        if count != 1:
            sys.exit(f"error: `{pattern}` matches {count} times in {name}; update PORT")
        (tree / name).write_text(text)


def released():
    with tempfile.TemporaryDirectory() as directory:
        port(Path(directory))
        executable = build(directory, "--config", 'build.warnings="allow"')
        counts = []
        for test in ("generated_errors_at_any", "generated_logins", "generated_shapes"):
            _, output = generate(executable, test, 200)
            summary = re.search(r".*?(\d+) wrong.*", output)
            print(f"{test}: {summary[0] if summary else output}", flush=True)
            counts.append(int(summary[1]) if summary else 0)
    return all(counts)


if __name__ == "__main__":
    if sys.argv[1:] not in (["many"], ["released"]):
        sys.exit(__doc__)
    sys.exit(not (many() if sys.argv[1] == "many" else released()))
