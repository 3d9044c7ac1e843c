#!/usr/bin/env python3
"""Measures the rate and latency of a driver in Python. Needs an optimised build. Exits with 1 if the rate misses its aim."""

import argparse
import json
import os
import resource
import subprocess
import sys
import tempfile
from pathlib import Path
from statistics import median
from typing import Any

from figures import ROUNDS, median_and_range, row, unreliable_runs

CLIENTS = 16
DRIVER_RATE = 10_000
ECHO = """import json, sys
for line in sys.stdin:
    operation = json.loads(line)
    print(json.dumps({"id": operation["id"], "outcome": "ok", "value": operation["args"]}), flush=True)
"""


def timed(command: list[str], work: Path) -> tuple[str, float]:
    """The output of a command, and the CPU-seconds of all its processes."""
    before = sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2])
    done = subprocess.run(command, cwd=work, capture_output=True, text=True, check=False)
    if done.returncode not in (0, 3):
        sys.exit(f"error: {command[0]} exited with {done.returncode}: {done.stderr}")
    return done.stdout, sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2]) - before


def tally(args: argparse.Namespace, work: Path, target: str, load: str, check: str) -> tuple[Any, float]:
    """The measured window of a run in which every request succeeded, and its CPU-seconds."""
    (work / "bench.toml").write_text(f"""version = 1
name = "bench"
phases = {{ warmup = "0s", measure = "{args.seconds}s" }}
safety.max_rate = "1000000/s"
target = {{ {target} }}
load = [{{ name = "load", {load} }}]
check = [{{ name = "right", that = "{check}" }}]
""")
    output, cpu = timed([args.tally, "run", "--json", "--progress=none", "bench.toml"], work)
    (trial,) = json.loads(output)["experiments"][0]["report"]["trials"]
    window = next(one for one in trial["summary"]["windows"] if one["name"] == "always")
    if window["counts"]["answered"] < window["counts"]["sent"]:
        sys.exit(f"error: requests failed: {window['counts']}")
    return window | {"valid": trial["generator"]["valid"]}, cpu


def measure_driver(args: argparse.Namespace, work: Path) -> bool:
    """Prints the table of a driver, and returns whether its closed loop is fast enough."""
    (work / "echo.py").write_text(ECHO)
    target = 'driver = ["python3", "echo.py"]'
    print("| load on a driver in Python | operations per second | p50, ms | p99, ms |\n|---|--:|--:|--:|")
    rates = {}
    for name, pattern in [("open", f'rate = "{DRIVER_RATE}/s"'), ("closed", f'users = {CLIENTS}, think = "0s"')]:
        load = pattern + ', request = "echo {{ n }}"'
        windows = [tally(args, work, target, load, "json('$[0]') == n")[0] for _ in range(args.runs)]
        # A driver that falls behind completes its operations after the load has ended.
        rates[name] = [one["counts"]["answered"] / (args.seconds + one["latency"]["max"] / 1e9) for one in windows]
        latencies = [median_and_range((one["latency"][key] / 1e6 for one in windows), 2) for key in ("p50", "p99")]
        row(name + unreliable_runs(sum(not one["valid"] for one in windows)), median_and_range(rates[name]), *latencies)
    return median(rates["closed"]) >= DRIVER_RATE


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("tally", type=os.path.abspath, help="the binary")
    parser.add_argument("--seconds", type=int, default=3, help="of each run (default: 3)")
    parser.add_argument("--runs", type=int, default=ROUNDS, help="of each tool (default: %(default)s)")
    args = parser.parse_args()
    with tempfile.TemporaryDirectory() as folder:
        met = measure_driver(args, Path(folder))
    return 0 if met else 1


if __name__ == "__main__":
    sys.exit(main())
