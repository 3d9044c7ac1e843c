#!/usr/bin/env python3
"""Measures how far a handler's fuel reaches, and how soon an endless one is stopped:  tests/benchmarks/function_limits.py TALLY

Needs the interpreters. Each figure is from one run.
"""

import os
import subprocess
import sys
from functools import partial
from pathlib import Path

from figures import row
from functions import TOKEN, absolute, millis, platform

SOURCES = {
    "f.js": """export default function (what) {
  const kept = [];
  if (what === "loop") for (;;);
  if (what === "allocation") for (;;) kept.push("x".repeat(1000) + kept.length);
  if (what === "output") for (;;) console.log("x");
  let sum = 0;
  for (let step = 0, end = Number(what); step < end; step++) sum += step % 7;
  return sum;
}""",
    "f.py": """def handler(what):
    kept = []
    while what == "loop":
        pass
    while what == "allocation":
        kept.append("x" * 1000 + str(len(kept)))
    while what == "output":
        print("x")
    total = 0
    for step in range(int(what)):
        total += step % 7
    return total
""",
}
ENDLESS = ("loop", "allocation", "output")


def measure(tally: Path, file: str) -> None:
    with platform(tally, "none", keeps_code=True) as (_, folder):
        environment = {**os.environ, "TALLY_STATE_DIR": folder, "TALLY_DEPLOY_TOKEN": TOKEN}
        run = partial(subprocess.run, cwd=folder, env=environment, capture_output=True)
        Path(folder, file).write_text(SOURCES[file])
        run([tally, "deploy", "f", file], check=True)

        def succeeds(what: object) -> bool:
            return run([tally, "calc", f'f("{what}")'], check=False).returncode == 0

        # The most steps that fit, to within 4 %.
        fitting, excessive = 10**5, 10**9
        if not succeeds(fitting):
            sys.exit(f"{file} does not run")
        while excessive > 1.04 * fitting:
            middle = round((fitting * excessive) ** 0.5)
            fitting, excessive = (middle, excessive) if succeeds(middle) else (fitting, middle)
        row(file, f"{fitting / 1e6:.1f}", *(f"{millis(partial(succeeds, what)) / 1000:.2f}" for what in ENDLESS))


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    print("| | million steps |", " | ".join(f"endless {what}, s" for what in ENDLESS), "|\n|---" + "|--:" * (1 + len(ENDLESS)) + "|")
    for name in SOURCES:
        measure(absolute(sys.argv[1]), name)
