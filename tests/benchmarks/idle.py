#!/usr/bin/env python3
"""Measures the CPU time and wake-ups of an idle local platform:  tests/benchmarks/idle.py TALLY

Each run starts a plain `tally up`. Exits with 1 if the median is more than 1 % of a core.
"""

import os
import subprocess
import sys
import tempfile
import time
from pathlib import Path
from statistics import median

from figures import ROUNDS, median_and_range, row

SETTLE_SECONDS = 10
# A multiple of the 5 s between two probes of an idle member.
SECONDS = 15
TARGET_PERCENT = 1


def processes(state: str) -> list[Path]:
    """The supervisor, which holds a file of the state directory open, and its children."""
    found = []
    for process in Path("/proc").glob("[0-9]*"):
        try:
            if b"supervisor" in (process / "cmdline").read_bytes() and any(
                os.readlink(file).startswith(state) for file in (process / "fd").iterdir()
            ):
                found.append(process)
        except OSError:
            continue  # It has exited, or is another user's.
    parents = ",".join(process.name for process in found)
    children = subprocess.run(["pgrep", "-P", parents], capture_output=True, text=True, check=True).stdout
    return found + [Path("/proc", child) for child in children.split()]


def usage(members: list[Path]) -> dict[Path, list[int]]:
    """For each thread: nanoseconds on a CPU, nanoseconds waiting for one, and time slices."""
    files = (file for process in members for file in process.glob("task/*/schedstat"))
    return {file: [int(field) for field in file.read_text().split()] for file in files}


def measure(tally: str) -> tuple[int, float, float]:
    """The processes of a new platform, their percentage of a core, and their wake-ups per second."""
    with tempfile.TemporaryDirectory() as state:
        environment = {**os.environ, "TALLY_STATE_DIR": state}
        subprocess.run([tally, "up"], env=environment, stdout=subprocess.DEVNULL, check=True)
        try:
            time.sleep(SETTLE_SECONDS)
            members = processes(state)
            before = usage(members)
            time.sleep(SECONDS)
            after = usage(members)
        finally:
            subprocess.run([tally, "down"], env=environment, stdout=subprocess.DEVNULL, check=True)
    nanos, slices = (sum(now[field] - before.get(file, [0] * 3)[field] for file, now in after.items()) for field in (0, 2))
    return len(members), nanos / 1e7 / SECONDS, slices / SECONDS


def main(tally: str) -> int:
    members, percent, wake_ups = zip(*(measure(tally) for _ in range(ROUNDS)), strict=True)
    print("| processes | share of a core, % | wake-ups per second |\n|--:|--:|--:|")
    row(median_and_range(members), median_and_range(percent, 2), median_and_range(wake_ups))
    return int(median(percent) > TARGET_PERCENT)


if __name__ == "__main__":
    if len(sys.argv) != 2:
        print(__doc__, file=sys.stderr)
        sys.exit(2)
    sys.exit(main(sys.argv[1]))
