#!/usr/bin/env python3
"""Records what a release does with a corpus, or compares a binary with all recordings. See README.md beside this file."""

import argparse
import sys
import tempfile
import traceback
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

import build
import recording
from corpus import checks, commands, manual, platform, requests, services
from recording import Facts
from sandbox import Case, Disturbed, Sandbox

# Most cases wait more than they compute.
PARALLEL_CASES = 4
# How often a case is repeated, alone, if a busy machine left it without a verdict. Nothing else is repeated.
REPETITIONS = 3
# The exit code that CI counts as "not checked".
UNJUDGED = 75


def corpus(release: str) -> dict[str, Case]:
    """The slowest cases come first."""
    return platform.CASES | commands.CASES | services.CASES | checks.CASES | requests.CASES | manual.cases(release)


@dataclass
class Observer:
    binary: Path
    verbose: bool

    def observe(self, name: str, case: Case) -> Facts | None:
        """The facts of a case, or none if it was disturbed. A case that could not be finished has the fact `error`."""
        with tempfile.TemporaryDirectory(prefix="tally-") as folder, Sandbox(self.binary, Path(folder)) as sandbox:
            try:
                case(sandbox)
            except Disturbed:
                return None
            except Exception:  # noqa: BLE001 - output of another shape fails this case, and the others still run
                sandbox.facts["error"] = f"{traceback.format_exc(-2)}{sandbox.transcript[-1000:]}"
            finally:
                if self.verbose:
                    print(f"== {name}\n{sandbox.transcript}", flush=True)
            return sandbox.facts

    def observe_all(self, cases: dict[str, Case]) -> dict[str, Facts]:
        """Leaves out the cases that were disturbed every time."""
        observed = {}
        with ThreadPoolExecutor(PARALLEL_CASES) as pool:
            for name, facts in zip(cases, pool.map(self.observe, cases, cases.values()), strict=True):
                observed[name] = facts
                if len(observed) % 50 == 0:
                    print(f"{len(observed)} of {len(cases)} cases", file=sys.stderr)
        for _ in range(REPETITIONS):
            observed |= {name: self.observe(name, cases[name]) for name, facts in observed.items() if facts is None}
        return {name: facts for name, facts in observed.items() if facts is not None}


def errors(observed: dict[str, Facts]) -> list[str]:
    return [f"{name} could not be finished:\n{facts['error']}" for name, facts in observed.items() if "error" in facts]


def select(cases: dict[str, Case], prefixes: tuple[str, ...]) -> dict[str, Case]:
    selected = {name: case for name, case in cases.items() if name.startswith(prefixes)}
    if not selected:
        raise SystemExit(f"no case begins with {' or '.join(prefixes)}")
    return selected


def record(release: str, binary: Path | None, prefixes: tuple[str, ...], verbose: bool) -> int:
    with tempfile.TemporaryDirectory() as folder:
        sources = Path(folder, "sources")
        build.export(release, sources)
        manual.collect(release, sources)
        if not binary:
            binary = Path(folder, "tally")
            build.build(sources, binary)
        cases = select(corpus(release), prefixes)
        observed = Observer(binary.resolve(), verbose).observe_all(cases)

    kept = {name: facts for name, facts in recording.load().get(release, {}).items() if not name.startswith(prefixes)}
    recording.save(release, kept | {name: facts for name, facts in observed.items() if "error" not in facts})
    for name, facts in observed.items():
        if recording.REFUSED in facts.values():
            print(f"{release} refuses an input of {name}")
    problems = errors(observed) + [f"{name} was disturbed" for name in cases if name not in observed]
    print(*problems, f"{release}: recorded {len(cases) - len(problems)} of {len(cases)} cases", sep="\n")
    return int(bool(problems))


def compare(binary: Path, prefixes: tuple[str, ...], verbose: bool) -> int:
    recordings, intended = recording.load(), recording.intended()
    corpora = {release: corpus(release) for release in recordings}
    known = {name: case for cases in corpora.values() for name, case in cases.items()}
    selected = select(known, prefixes)
    observed = Observer(binary.resolve(), verbose).observe_all(selected)

    problems, found = errors(observed), list[str]()
    for release, recorded in recordings.items():
        unpaired = sorted(recorded.keys() ^ corpora[release].keys())
        problems += [f"{release} {name}: record this case again" for name in unpaired if name.startswith(prefixes)]
        for name in sorted(recorded.keys() & observed.keys()):
            found += recording.differences(f"{release} {name}", recorded[name], observed[name])
    breaks = [difference for difference in found if not any(line.matches(difference) for line in intended)]
    not_run = known.keys() - observed.keys()
    stale = [line for line in intended if line.case not in not_run and not any(map(line.matches, found))]
    problems += breaks + [f"listed in intended.toml, but does not occur: {line.pattern}" for line in stale]

    unjudged = [f"{name}: not judged, because the machine was busy" for name in selected if name not in observed]
    summary = (
        f"{len(observed)} cases against {', '.join(recordings)}: {len(found) - len(breaks)} intended differences, {len(breaks)} others"
    )
    print(*problems, *unjudged, summary, sep="\n")
    return 1 if problems else UNJUDGED if unjudged else 0


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    actions = parser.add_subparsers(dest="action", required=True)
    comparing = actions.add_parser("compare", help="compare a binary with the recordings")
    comparing.add_argument("binary", type=Path)
    recorder = actions.add_parser("record", help="build a released commit, and record what it does")
    recorder.add_argument("commit")
    recorder.add_argument("--binary", type=Path, help="a binary of that commit, instead of building one")
    for action in (comparing, recorder):
        action.add_argument("--only", nargs="+", default=[""], metavar="PREFIX", help="only the cases whose names begin so")
        action.add_argument("--verbose", action="store_true", help="print each command and its output")
    arguments = parser.parse_args()
    if arguments.action == "record":
        return record(arguments.commit, arguments.binary, tuple(arguments.only), arguments.verbose)
    return compare(arguments.binary, tuple(arguments.only), arguments.verbose)


if __name__ == "__main__":
    sys.exit(main())
