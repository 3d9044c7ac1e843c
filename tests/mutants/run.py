#!/usr/bin/env python3
"""Measures the share of planted bugs that the README's tests catch:  tests/mutants/run.py SEED COUNT [--also FILE] [--copy FOLDER]

Needs cargo-mutants, which lists the possible bugs in the files of .cargo/mutants.toml. It would build and test once for each, which
takes a quarter of an hour for one that is missed. This script builds a whole sample into one copy of the workspace instead, each bug
behind a switch, and runs every test once with all switches on. If a test fails, it bisects for the bugs that fail it alone.

It prints the missed bugs with their diffs, and fails unless nine in ten were caught. A test that a bug makes hang is killed, and can
leave its platform running or its disk mounted, so use a machine that you can discard.
"""

import argparse
import sys
from pathlib import Path

from hunt import Hunt
from planting import ROOT, build, candidates, sample


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("seed", help="draws the sample; take a new one after adding tests")
    parser.add_argument("count", type=int, help="its size, including the bugs that turn out not to compile")
    parser.add_argument("--also", type=Path, help="an earlier output, whose missed bugs are tried again and counted apart")
    parser.add_argument("--copy", type=Path, default=ROOT / "target/mutants", help="where to build; its files are overwritten")
    arguments = parser.parse_args()
    if arguments.copy.resolve() == ROOT:
        parser.error("--copy must not be the repository itself")

    population = candidates()
    earlier = arguments.also.read_text().splitlines() if arguments.also else []
    again = [mutant for mutant in population if f"missed: {mutant.name}" in earlier]
    drawn = sample(population, arguments.seed, arguments.count, beside=again)
    planted, executables = build(drawn + again, arguments.copy.resolve())
    print(f"drew {len(drawn)} of {len(population)} bugs; {sum(mutant not in planted for mutant in drawn)} do not compile", flush=True)

    hunt = Hunt(planted)
    hunt.run_all(executables)

    for mutant in planted:
        if mutant in hunt.alive:
            note = "" if mutant in hunt.reached else "no test calls this function\n"
            print(f"\nmissed: {mutant.name}\n{note}{mutant.diff}")
    for test in hunt.broken:
        print(f"fails without any bug: {test}")

    def score(mutants):
        compiled = [mutant for mutant in mutants if mutant in planted]
        return sum(mutant not in hunt.alive for mutant in compiled), len(compiled)

    if again:
        print("caught {} of the {} that were missed before".format(*score(again)))
    caught, tried = score(drawn)
    print(f"caught {caught} of {tried}")
    return 0 if caught >= 0.9 * tried and not hunt.broken else 1


if __name__ == "__main__":
    sys.exit(main())
