#!/usr/bin/env python3
"""Measures what it costs Tally to write to Redis and read every write back, and prints a Markdown table.

Needs redis-server and an optimised build of Tally.
Exits with 1 if a write was not read back, or Tally needed more than 256 MiB.
"""

import argparse
import json
import os
import subprocess
import sys
import tempfile
import time
from pathlib import Path
from typing import NamedTuple

from figures import ROUNDS, head, median_and_range, row

EXPERIMENT = Path(__file__).resolve().parent / "read-back.toml"
RATE = 10_000
MAX_MIB = 256


class Run(NamedTuple):
    read_back: int
    validity: str
    seconds_after: float
    cpu_seconds: float
    peak_mib: float


def usage(pid: int) -> tuple[float, float] | None:
    """CPU seconds and peak resident MiB of a process without its children; none once it has exited."""
    lines = Path(f"/proc/{pid}/status").read_text().splitlines()
    peak = next((int(line.split()[1]) for line in lines if line.startswith("VmHWM:")), None)
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    cpu = (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")
    return None if peak is None else (cpu, peak / 1024)


def run(tally: Path, seconds: int) -> Run:
    with tempfile.TemporaryDirectory() as folder, open(f"{folder}/out", "w+") as output:
        command = [str(tally), "--json", "--progress", "none", "run", str(EXPERIMENT)]
        began = time.monotonic()
        process = subprocess.Popen(
            [*command, "--set", f"phases.measure={seconds}s"],
            cwd=folder,
            env={**os.environ, "TALLY_STATE_DIR": f"{folder}/state"},
            stdout=output,
        )
        cpu, peak = 0.0, 0.0
        while process.poll() is None:
            cpu, peak = usage(process.pid) or (cpu, peak)
            time.sleep(0.01)
        after = time.monotonic() - began - seconds
        output.seek(0)
        report = json.load(output)["experiments"][0]["report"]
    checkers = report["trials"][0]["correctness"]["checkers"]
    durability = next(one for one in checkers if one["checker"] == "durability")
    return Run(durability["examined"], durability["validity"], after, cpu, peak)


def measure(tally: Path, writes: int) -> bool:
    """Prints a row, and returns whether every run met the aims."""
    seconds = writes // RATE
    counts, validities, after, cpu, peaks = zip(*(run(tally, seconds) for _ in range(ROUNDS)), strict=True)
    is_complete = set(counts) == {seconds * RATE}
    row(
        f"{counts[0]:,}" if is_complete else median_and_range(counts),
        ", ".join(sorted(set(validities))),
        median_and_range(after, 1),
        median_and_range(cpu, 1),
        median_and_range(peaks),
    )
    return is_complete and set(validities) == {"valid"} and max(peaks) < MAX_MIB


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("tally", type=Path, help="the program")
    parser.add_argument("--writes", nargs="+", type=int, default=[100_000, 1_000_000])
    options = parser.parse_args()
    head("writes read back", "durability", "time after the load, s", "Tally's CPU time, s", "Tally's peak memory, MiB")
    results = [measure(options.tally.resolve(), writes) for writes in options.writes]
    sys.exit(0 if all(results) else 1)


if __name__ == "__main__":
    main()
