#!/usr/bin/env python3
"""Runs the platform of several builds in turn, to tell a regression from a slower machine:

  tests/benchmarks/versions.py CATALOG BASELINE OTHER...

CATALOG is `workloads/catalog` of the oldest build, whose files all later ones read. The others are `tally` binaries. It prints
the baseline's medians, and for each other build the median and range of its ratios within a round. A round takes about 110 s
per build. CPU time is that of the machine, so it includes the harness and its check of every answer.
"""

import argparse
import json
import os
import re
import statistics
import subprocess
import sys
import tempfile
from pathlib import Path

ROUNDS = 6
LATENCY = ("burst", "dependent", "chaos-leader", "steady+alone", "steady-pbft+alone")
THROUGHPUT = ("steady", "steady-pbft", "steady-pbft+shared")


def experiment(catalog: Path, name: str) -> str:
    """The catalog's file, changed as in `cargo bench workloads`: to 64 users for throughput, one user, or one shared pool."""
    file, _, variant = name.partition("+")
    text = (catalog / f"{file}.toml").read_text()
    if variant == "shared":
        text = text.replace("[platform]\n", '[platform]\npools = "shared"\n')
    if name in THROUGHPUT or variant == "alone":
        text = re.sub(r'pattern = "constant"\nrate = .*', f"users = {1 if variant == 'alone' else 64}", text, count=1)
        text = re.sub(r"(?m)^phases = .*", 'phases = { warmup = "1500ms", measure = "6s", drain = "20s" }', text)
    return text


def busy_seconds() -> float:
    """The CPU time of the whole machine, because the platform's processes are not all waited for."""
    user, nice, system, _, _, irq, softirq = map(int, Path("/proc/stat").read_text().split()[1:8])
    return (user + nice + system + irq + softirq) / os.sysconf("SC_CLK_TCK")


def measure(tally: str, name: str, text: str) -> dict[str, float]:
    with tempfile.TemporaryDirectory() as work:
        file = Path(work, "experiment.toml")
        file.write_text(text)
        command = [tally, "run", str(file), "--json", "--progress", "none", "--runs-dir", work]
        before = busy_seconds()
        done = subprocess.run(command, stdout=subprocess.PIPE, check=False)
        cpu = busy_seconds() - before
    # A run that missed an expectation or was late still has its figures.
    if done.returncode not in (0, 1, 3):
        sys.exit(f"error: {name} exited with {done.returncode} under {tally}")
    summary = json.loads(done.stdout)["experiments"][0]["report"]["trials"][0]["summary"]
    window = next(window for window in summary["windows"] if window["name"] == "always")
    if name in THROUGHPUT:
        return {
            f"`{name}`, requests/s": window["counts"]["answered"] * 1e9 / window["length"],
            f"`{name}`, requests per CPU-second": sum(second["answered"] for second in summary["seconds"]) / cpu,
        }
    return {f"`{name}`, {rank} ms": window["latency"][rank] / 1e6 for rank in ("p50", "p99")}


def main(catalog: Path, builds: list[str], names: list[str]) -> None:
    figures: dict[str, dict[str, list[float]]] = {}
    for number in range(ROUNDS):
        print(f"round {number + 1} of {ROUNDS}", file=sys.stderr)
        first = number % len(builds)
        for name in names:
            for build in builds[first:] + builds[:first]:
                for label, value in measure(build, name, experiment(catalog, name)).items():
                    figures.setdefault(label, {}).setdefault(build, []).append(value)
    print(f"| figure | {' | '.join(Path(build).name for build in builds)} |\n|---|{'--:|' * len(builds)}")
    for label, values in figures.items():
        baseline = values[builds[0]]
        cells = [f"{statistics.median(baseline):,.2f}"]
        for build in builds[1:]:
            ratios = [own / base for own, base in zip(values[build], baseline, strict=True)]
            cells.append(f"**{statistics.median(ratios):.2f}** ({min(ratios):.2f} to {max(ratios):.2f})")
        print(f"| {label} | {' | '.join(cells)} |")


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("catalog", type=Path)
    parser.add_argument("baseline")
    parser.add_argument("others", nargs="+")
    parser.add_argument("--only", nargs="+", choices=LATENCY + THROUGHPUT, default=LATENCY + THROUGHPUT)
    args = parser.parse_args()
    main(args.catalog, [args.baseline, *args.others], args.only)
