#!/usr/bin/env python3
"""Compares the simulation with real runs of the same requests, and prints Markdown tables.

  tests/simulation.py local TALLY    with local processes; also times the simulation
  tests/simulation.py kind TALLY     with the trials on kind whose figures are in reports/results; needs no cluster

The 2 s that simulated pods of `surge` and `quorum` take longer to start are a constant, which overestimates the start
of one pod and underestimates that of five. Without it, the p99 ratio of `quorum: pbft` is about half as large.
"""

import csv
import json
import subprocess
import sys
import tempfile
import time
from pathlib import Path
from typing import Any, NoReturn

from benchmarks.figures import ROUNDS, median_and_range, ratio_and_range, row

KIND_RESULTS = Path(__file__).resolve().parents[1] / "reports/results"
KIND_TOPICS = ("surge", "dependent", "quorum")


def stop(problem: str) -> NoReturn:
    print(problem, file=sys.stderr)
    sys.exit(2)


def tally(arguments: str, *more: str) -> Any:
    command = [sys.argv[2], "--json", "--progress", "none", *arguments.split(), *more]
    done = subprocess.run(command, stdout=subprocess.PIPE, check=False)
    # A comparison has medians even if a trial missed an expectation or was invalid.
    if done.returncode not in (0, 1, 3):
        stop(f"error: `tally {arguments}` exited with {done.returncode}")
    return json.loads(done.stdout)


def metric(comparison: Any, key: str) -> Any:
    return next(number for number in comparison["numbers"] if number["key"] == key)


def head(subject: str, place: str) -> None:
    print(f"| {subject} | metric | ratio | simulated | {place} |\n|---|---|--:|--:|--:|")


def compare(subject: str, number: Any, simulated: Any, real: Any) -> None:
    """Prints a row of the trials that are valid on both sides. Trials at the same position had the same requests."""
    pairs = list(zip(simulated["values"], real["values"], strict=True))
    valid = [pair for pair in pairs if None not in pair]
    if not valid:
        stop(f"error: {subject} has no valid trial")
    note = f" ({len(valid)} of {len(pairs)} trials valid)" if len(valid) < len(pairs) else ""
    unit, scale, digits = (", ms", 1e6, 1) if number["unit"] == "nanoseconds" else ("", 1, 0)
    sides = [[value / scale for value in side] for side in zip(*valid, strict=True)]
    cells = [median_and_range(side, digits) for side in sides]
    row(f"`{subject}`{note}", number["name"] + unit, ratio_and_range(*sides), *cells)


def elapsed(arguments: str) -> float:
    with tempfile.TemporaryDirectory() as runs:
        began = time.monotonic()
        tally(arguments, "--runs-dir", runs)
        return time.monotonic() - began


def local() -> None:
    with tempfile.TemporaryDirectory() as runs:
        head("experiment", "local processes")
        for name in ("burst", "dependent", "chaos-leader"):
            (result,) = tally(f"run {name} --against sim --trials {ROUNDS}", "--runs-dir", runs)["comparisons"]
            for key in ("latency_p50", "latency_p99"):
                number = metric(result["comparison"], key)
                compare(name, number, *number["arms"])
    print("\n| command | elapsed, s |\n|---|--:|")
    for arguments in ("sim --seeds 1000", "sim scaling-step --policies all"):
        row(f"`tally {arguments}`", median_and_range((elapsed(arguments) for _ in range(ROUNDS)), 1))


def read_trials(file: Path, key: str) -> dict[str, list[float | None]]:
    """A metric's value in each trial of an evaluation's CSV file, by arm. An invalid trial has none."""
    arms: dict[str, list[float | None]] = {}
    with file.open(newline="") as lines:
        for line in csv.DictReader(lines):
            if line["metric"] == key:
                arms.setdefault(line["arm"], []).append(float(line["value"]) if line["value"] else None)
    return arms


def kind() -> None:
    head("topic and arm", "on kind")
    for topic in KIND_TOPICS:
        file = KIND_RESULTS / f"{topic}.csv"
        if not file.exists():
            stop(f"error: there is no {file}; first run `docs/benchmarks.sh kubernetes`")
        trials = max(map(len, read_trials(file, "latency_p99").values()))
        with tempfile.TemporaryDirectory() as runs:
            simulated = tally(f"evaluate --only {topic} --trials {trials}", "--runs-dir", runs)["topics"][0]["comparison"]
        # A modelled arm has another label than the live one, but the same position.
        for index, arm in enumerate(simulated["arms"]):
            for key in ("latency_p50", "latency_p99", "pod_seconds"):
                number = metric(simulated, key)
                measured = list(read_trials(file, key).values())[index]
                compare(f"{topic}: {arm['label']}", number, number["arms"][index], {"values": measured})


if __name__ == "__main__":
    if len(sys.argv) != 3 or sys.argv[1] not in ("local", "kind"):
        stop(__doc__)
    {"local": local, "kind": kind}[sys.argv[1]]()
