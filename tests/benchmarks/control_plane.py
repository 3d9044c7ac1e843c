#!/usr/bin/env python3
"""Measures the CPU time of the control plane on kind at 140 requests/s:  tests/benchmarks/control_plane.py TALLY...

Each binary, built with the feature `cluster`, runs the same experiment on twelve fixed workers. Later ones are also given as
a ratio to the first. Needs an otherwise idle machine with no other platform on it, and leaves the cluster running.
"""

import os
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path

RATE = 140
SECONDS = 60
PARTS = ("gateway", "scheduler", "queue", "etcd")
# Of the loaded seconds, these are left out at each end.
MARGIN = 5
# Only keys that every release reads.
EXPERIMENT = f"""version = 1
name = "control-plane"
seed = 1
phases = {{ warmup = "0s", measure = "{SECONDS}s", drain = "60s" }}

[platform]
protocol = "none"
scaler = "fixed-3"
work = {{ kind = "delay", mean = "70ms", dist = "lognormal" }}

[[load]]
name = "steady"
pattern = "poisson"
rate = "{RATE}/s"
expr = {{ kind = "flat", values = "-999..999" }}

[[expect]]
that = "success_rate >= 99%"
"""


def part_of(arguments: list[str]) -> str | None:
    """The platform's etcd, unlike that of Kubernetes, advertises an address in `tally-store`."""
    if arguments[:2] == ["/tally", "serve"] and arguments[2] in PARTS:
        return arguments[2]
    is_etcd = Path(arguments[0]).name == "etcd"
    return "etcd" if is_etcd and any("etcd.tally-store" in argument for argument in arguments) else None


def cpu_seconds() -> dict[tuple[str, str], float]:
    """By part and process id. The processes of kind's pods are visible on the host."""
    found = {}
    for process in Path("/proc").glob("[0-9]*"):
        try:
            if part := part_of((process / "cmdline").read_text(errors="replace").split("\0")):
                user, system = (process / "stat").read_text().rpartition(")")[2].split()[11:13]
                found[part, process.name] = (int(user) + int(system)) / os.sysconf("SC_CLK_TCK")
        except OSError:
            continue  # It has exited.
    return found


def sample(run: subprocess.Popen[bytes]) -> list[dict[str, float]]:
    """The cores that each part used, second by second."""
    samples, before, then = [], cpu_seconds(), time.monotonic()
    while run.poll() is None:
        time.sleep(1)
        after, now = cpu_seconds(), time.monotonic()
        cores = dict.fromkeys(PARTS, 0.0)
        for key in after.keys() & before.keys():
            cores[key[0]] += (after[key] - before[key]) / (now - then)
        samples.append(cores)
        before, then = after, now
    return samples


def under_load(samples: list[dict[str, float]]) -> dict[str, float]:
    """The means over the middle of the stretch in which the gateway was busiest, which is as long as the load."""
    stretches = (samples[start : start + SECONDS] for start in range(len(samples) - SECONDS + 1))
    loaded = max(stretches, key=lambda stretch: sum(cores["gateway"] for cores in stretch))
    return {part: statistics.mean(cores[part] for cores in loaded[MARGIN:-MARGIN]) for part in PARTS}


def measure(tally: str) -> dict[str, float]:
    # Outside a checkout, each binary uses its own manifests.
    with tempfile.TemporaryDirectory() as work:
        Path(work, "load.toml").write_text(EXPERIMENT)
        command = [os.path.abspath(tally), "run", "load.toml", "--target", "kind", "--progress", "plain"]
        with subprocess.Popen(command, cwd=work, stdout=sys.stderr) as run:
            samples = sample(run)
    if run.returncode != 0:
        sys.exit(f"error: the run of {tally} exited with {run.returncode}")

    cores = under_load(samples)
    if unseen := [part for part in PARTS if cores[part] == 0]:
        sys.exit(f"error: no process of {', '.join(unseen)} is visible; the cluster must run on this kernel")
    return cores


def main(builds: list[str]) -> None:
    results = [measure(tally) for tally in builds]
    print(f"| build | {' | '.join(PARTS)} | cores in all | ms per request | ratio |\n|---|{'--:|' * (len(PARTS) + 3)}")
    for tally, cores in zip(builds, results, strict=True):
        total = sum(cores.values())
        cells = [*cores.values(), total, 1000 * total / RATE, total / sum(results[0].values())]
        print(f"| {Path(tally).name} | {' | '.join(f'{value:.2f}' for value in cells)} |")


if __name__ == "__main__":
    if len(sys.argv) < 2:
        print(__doc__, file=sys.stderr)
        sys.exit(2)
    main(sys.argv[1:])
