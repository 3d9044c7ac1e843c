"""Builds many mutants into one copy of the workspace, each behind a switch (mutant schemata: Untch, Offutt and Harrold, 1993)."""

import hashlib
import json
import re
import shutil
import subprocess
import sys
from dataclasses import dataclass
from functools import cache
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]

# Appended to each crate with mutants. MUTANTS has a 1 for each that is on, and MUTANTS_REACHED names a file for those that ran.
SWITCH = """
fn is_mutant_on(index: usize) -> bool {
    use std::io::Write;
    use std::sync::{LazyLock, Once};
    static SWITCHES: LazyLock<Vec<(bool, Once)>> =
        LazyLock::new(|| std::env::var("MUTANTS").unwrap_or_default().bytes().map(|digit| (digit == b'1', Once::new())).collect());
    let Some((true, first_call)) = SWITCHES.get(index) else { return false };
    first_call.call_once(|| {
        if let Ok(mut file) = std::fs::File::options().append(true).open(std::env::var("MUTANTS_REACHED").unwrap_or_default()) {
            let _ = file.write_all(format!("{index}\\n").as_bytes());
        }
    });
    true
}
"""


@dataclass(frozen=True)
class Mutant:
    name: str
    diff: str
    file: str
    # The offsets of its function's body in the file, with both braces, and what it makes of that body.
    start: int
    end: int
    body: str


@dataclass(frozen=True)
class Executable:
    """A test program, and the folder of its package."""

    path: str
    folder: Path

    @property
    def runs_program(self):
        return self.folder.name == "cli"


@cache
def source(file):
    return (ROOT / file).read_text()


def offset(text, place):
    return sum(len(line) + 1 for line in text.split("\n")[: place["line"] - 1]) + place["column"] - 1


def candidates():
    """What cargo-mutants lists, except in constants and `const fn`, which cannot read a switch."""
    listed = json.loads(subprocess.check_output(["cargo", "mutants", "--workspace", "--list", "--json"], cwd=ROOT))
    mutants = []
    for entry in listed:
        if not entry["function"]:
            continue
        text = source(entry["file"])
        function_start, end = (offset(text, entry["function"]["span"][side]) for side in ("start", "end"))
        # rustfmt ends the signature's last line with the opening brace.
        signature = re.compile(r"^[a-z() ]*\bfn .*?\{$", re.MULTILINE | re.DOTALL).search(text, text.rfind("\n", 0, function_start) + 1)
        if "const fn" in signature[0]:
            continue
        start = signature.end() - 1
        cut_from, cut_to = (offset(text, entry["span"][side]) for side in ("start", "end"))
        body = text[start:cut_from] + entry["replacement"] + text[cut_to:end]
        mutants.append(Mutant(entry["name"], entry["diff"], entry["file"], start, end, body))
    return mutants


def sample(population, seed, count, beside):
    """Draws at most one mutant of a function, since only one body can run."""
    drawn = []
    for mutant in sorted(population, key=lambda mutant: hashlib.sha256(f"{seed} {mutant.name}".encode()).digest()):
        overlaps = any(other.file == mutant.file and other.start < mutant.end and mutant.start < other.end for other in drawn + beside)
        if len(drawn) < count and not overlaps:
            drawn.append(mutant)
    return drawn


def weave(switches):
    """The new text of each changed file, and the lines that each mutant's function has in it."""
    texts, lines = {}, {}
    for file in {mutant.file for mutant in switches}:
        original, text, done = source(file), "", 0
        for mutant in sorted((mutant for mutant in switches if mutant.file == file), key=lambda mutant: mutant.start):
            text += original[done : mutant.start]
            first = text.count("\n") + 1
            text += f"{{ if crate::is_mutant_on({switches[mutant]}) {mutant.body} else {original[mutant.start : mutant.end]} }}"
            lines[mutant] = range(first, text.count("\n") + 2)
            done = mutant.end
        texts[file] = text + original[done:]
    for root in {file.split("/src/")[0] + "/src/lib.rs" for file in texts}:
        texts[root] = texts.get(root, source(root)) + SWITCH
    return texts, lines


def write_copy(copy, texts):
    """Leaves equal files alone, so that cargo builds only what changed."""
    for file in subprocess.check_output(["git", "ls-files", "--cached", "--others", "--exclude-standard"], cwd=ROOT, text=True).splitlines():
        if not (ROOT / file).is_file():
            continue
        content = texts[file].encode() if file in texts else (ROOT / file).read_bytes()
        if not (copy / file).is_file() or (copy / file).read_bytes() != content:
            (copy / file).parent.mkdir(parents=True, exist_ok=True)
            (copy / file).write_bytes(content)
            shutil.copymode(ROOT / file, copy / file)


def places(span):
    """Where an error is, also if that is the call of a macro."""
    while span:
        yield span["file_name"], span["line_start"]
        span = span["expansion"] and span["expansion"]["span"]


def build(mutants, copy):
    """Builds the tests. Returns the mutants that compile, each with the index of its switch, and the test programs."""
    switches = {mutant: index for index, mutant in enumerate(mutants)}
    while True:
        texts, lines = weave(switches)
        write_copy(copy, texts)
        print(f"building with {len(switches)} bugs", file=sys.stderr)
        command = ["cargo", "test", "--workspace", "--locked", "--no-run", "--message-format=json"]
        built = subprocess.run(command, cwd=copy, stdout=subprocess.PIPE, text=True, check=False)
        messages = [json.loads(line) for line in built.stdout.splitlines()]
        if built.returncode == 0:
            tests = [message for message in messages if message.get("executable") and message["profile"]["test"]]
            return switches, [Executable(test["executable"], Path(test["manifest_path"]).parent) for test in tests]

        errors = [message["message"] for message in messages if message.get("message", {}).get("level") == "error"]
        wrong = [place for error in errors for span in error["spans"] for place in places(span)]
        unviable = [mutant for mutant in switches if any(file == mutant.file and line in lines[mutant] for file, line in wrong)]
        if not unviable:
            sys.exit("".join(error["rendered"] for error in errors) + "the build fails, and no bug is the cause")
        for mutant in unviable:
            del switches[mutant]
