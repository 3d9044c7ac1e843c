#!/usr/bin/env python3
"""Tunes the arms of `tally evaluate` in virtual time, on loads that it does not report:  tests/benchmarks/tune.py TALLY [TOPIC...]

Every arm is tuned for the same score, the product of its p99 latency and its pod-seconds, as a geometric mean over two
seeds. One group of settings is varied at a time, in the order below. A later choice must be 2 % better than an earlier one.
The results belong in platform/plugin/commands/src/evaluation/topics.rs.
"""

import json
import statistics
import subprocess
import sys
import tempfile
from functools import cache
from pathlib import Path

# Their loads begin 9 s apart in the sync period of an HPA, which is 15 s.
SEEDS = (7001, 7002)
MIN_GAIN = 0.98

HEAD = """version = 1
name = "tuning"
phases = {{ warmup = "{warmup}s", measure = "{measure}s", drain = "60s" }}
expect = [{{ that = "pod_seconds > 0" }}]
[platform]
protocol = "none"
cpus = 2
slots = {slots}
"""
# As much work as the peak of the evaluation's burst, which an operator would know, in fewer and longer tasks.
BURST = """work = { mean = "125ms", dist = "exponential" }
[[load]]
name = "surge"
pattern = "burst"
base = "2/s"
peak = "80/s"
at = "5s"
for = "30s"
expr = { kind = "flat" }
"""
# The same for `surge`. Each of its arms begins with four pods, and may grow to twelve.
SURGE = """start_delay = "2s"
work = { mean = "200ms", dist = "exponential", cpu = 4 }
[[load]]
name = "surge"
pattern = "burst"
base = "2/s"
peak = "48/s"
at = "5s"
for = "25s"
expr = { kind = "flat" }
"""


def functions() -> str:
    """Twenty functions with about the work of the evaluation's, but other rates and durations."""
    ranks = range(1, 21)
    declared = (f'functions.f{rank} = {{ mean = "{(90, 30, 250, 150)[rank % 4]}ms", dist = "exponential" }}\n' for rank in ranks)
    loads = (f'[[load]]\nname = "f{rank}"\npattern = "poisson"\nrate = "{28_800 / rank**2:.0f}/h"\nexpr = ["f{rank}(1)"]\n' for rank in ranks)
    return "".join([*declared, *loads])


def choices(key: str, *values: object) -> list[str]:
    return [f"{key}={value}" for value in values]


POOL_BOUNDS = [f"min={least} max={most}" for least, most in ((1, 2), (1, 3), (1, 5), (2, 3), (2, 5), (3, 5))]
WARM_LAYOUTS = ["pools=shared min=4 max=12", "pools=per-operation min=1 max=3"]
SHARED_SIZES = [f"pools=shared max={sets}" for sets in (12, 16, 24)]
# For each topic its experiment, and for each arm its fixed settings and the groups that are varied.
TOPICS: dict[str, tuple[str, dict[str, list[list[str]]]]] = {
    "surge": (
        HEAD.format(warmup=1, measure=60, slots=1) + SURGE,
        {
            "scaler=hpa": [
                WARM_LAYOUTS,
                choices("hpa.up_pods", 12, 4),
                choices("hpa.target", 1, 4, 16),
                choices("hpa.down_window", "0s", "30s"),
            ],
            "scaler=threshold": [WARM_LAYOUTS, choices("threshold", 4, 1, 16), choices("scale_down_after", "1s", "10s")],
            # With a pool for each operation it would meet the burst with eight pods, which is no equal start.
            "scaler=kalman": [WARM_LAYOUTS[:1], choices("scale_down_after", "1s", "10s")],
        },
    ),
    "functions": (
        HEAD.format(warmup=10, measure=60, slots=1) + functions(),
        {
            "scaler=hpa pools=per-function": [choices("max", 1, 2, 4), choices("threshold", 1, 4)],
            "scaler=kpa pools=per-function min=0": [choices("max", 1, 2, 4), choices("threshold", 1, 4)],
            "scaler=kalman pools=shared": [POOL_BOUNDS],
            # One Deployment for all functions: of a fixed size, or under an HPA.
            "pools=shared": [
                [*choices("scaler", "fixed-2", "fixed-3", "fixed-4"), *(f"scaler=hpa hpa.target=1 {bounds}" for bounds in POOL_BOUNDS)],
            ],
        },
    ),
    "burst": (
        HEAD.format(warmup=1, measure=90, slots=1) + BURST,
        {
            "scaler=hpa": [
                [*SHARED_SIZES, *(f"pools=per-operation max={sets}" for sets in (3, 4, 6))],
                choices("hpa.up_pods", 24, 4),
                choices("hpa.target", 1, 4, 16),
                choices("hpa.down_window", "0s", "30s"),
            ],
            "scaler=kalman": [SHARED_SIZES, choices("scale_down_after", "1s", "10s")],
            "pools=shared": [[f"scaler=fixed-{sets} min={sets} max={sets}" for sets in (12, 14, 16)]],
        },
    ),
    "slots": (
        HEAD.format(warmup=1, measure=40, slots=16) + BURST,
        {
            "scaler=hpa pools=shared": [choices("max", 2, 1), choices("hpa.target", 16, 8)],
            "scaler=kalman pools=shared": [choices("max", 2, 1)],
        },
    ),
}


def simulate(tally: str, experiment: str, settings: str, seed: int) -> tuple[float, float]:
    """The p99 latency in seconds, and the pod-seconds."""
    with tempfile.TemporaryDirectory() as work:
        file = Path(work, "tuning.toml")
        file.write_text(experiment)
        changes = [word for setting in settings.split() for word in ("--set", f"platform.{setting}")]
        command = [tally, "run", str(file), "--target", "sim", "--seed", str(seed), "--json", "--runs-dir", work, "--progress", "none"]
        done = subprocess.run([*command, *changes], stdout=subprocess.PIPE, check=True)
    report = json.loads(done.stdout)["experiments"][0]["report"]
    window = next(window for window in report["trials"][0]["summary"]["windows"] if window["name"] == "always")
    pod_seconds = report["expectations"][0]["shown"].removeprefix("pod_seconds = ")
    return window["latency"]["p99"] / 1e9, float(pod_seconds)


@cache
def score(tally: str, experiment: str, settings: str) -> float:
    runs = [simulate(tally, experiment, settings, seed) for seed in SEEDS]
    latency, cost = (statistics.geometric_mean(values) for values in zip(*runs, strict=True))
    print(f"{settings}: p99 {latency:.2f} s, {cost:.0f} pod-seconds", file=sys.stderr)
    return latency * cost


def tune(tally: str, experiment: str, fixed: str, groups: list[list[str]]) -> str:
    best = [group[0] for group in groups]
    for position, group in enumerate(groups):
        for choice in group[1:]:
            other = [*best[:position], choice, *best[position + 1 :]]
            before, after = (score(tally, experiment, " ".join([fixed, *settings])) for settings in (best, other))
            if after < MIN_GAIN * before:
                best = other
    return " ".join(best)


def main(tally: str, topics: list[str]) -> None:
    print("| topic | arm | tuned settings |\n|---|---|---|")
    for topic in topics:
        experiment, arms = TOPICS[topic]
        for fixed, groups in arms.items():
            print(f"| `{topic}` | `{fixed}` | `{tune(tally, experiment, fixed, groups)}` |", flush=True)


if __name__ == "__main__":
    if len(sys.argv) < 2 or not set(sys.argv[2:]) <= set(TOPICS):
        print(__doc__, file=sys.stderr)
        sys.exit(2)
    main(sys.argv[1], sys.argv[2:] or list(TOPICS))
