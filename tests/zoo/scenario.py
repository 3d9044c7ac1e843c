#!/usr/bin/env python3
"""Measures a three-step scenario against nginx, and prints a Markdown table. Figures are those of the whole process.

Needs `tests/zoo/install --tools` and an optimised build of Tally. Exits with 1 if a figure misses its aim.
"""

import argparse
import json
import os
import resource
import subprocess
import sys
import tempfile
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from statistics import median

from bench import HERE, efficiency_row, in_zoo, serving
from figures import ROUNDS, head, median_and_range, ratio_and_range, row

USERS = 16
CROWD = 5_000
ROUTES = """
    default_type application/json;
    if ($request_method = POST) { return 201 '{"id": "$request_id"}'; }
    if ($request_method = DELETE) { return 204; }
    if ($uri ~ ^/items/(.+)) { return 200 '{"id": "$1"}'; }
"""


@dataclass
class Usage:
    requests: int
    cpu_seconds: float
    peak_mib: float

    def efficiency(self) -> float:
        return self.requests / self.cpu_seconds


def measure(command: list[str]) -> tuple[bytes, float, float]:
    """Returns the output of a command, its CPU seconds and its peak resident MiB."""
    with tempfile.TemporaryDirectory() as folder:
        environment = os.environ | {"TALLY_STATE_DIR": f"{folder}/state", "TALLY_RUNS_DIR": f"{folder}/runs"}
        with subprocess.Popen(command, cwd=folder, env=environment, stdout=subprocess.PIPE) as process:
            assert process.stdout
            output = process.stdout.read()
            usage = os.wait4(process.pid, 0)[2]
    return output, usage.ru_utime + usage.ru_stime, usage.ru_maxrss / 1024


def tally(program: Path, url: str, users: int, think: int, seconds: int) -> Usage:
    values = {
        "target.url": url,
        "phases.measure": f"{seconds}s",
        "load.shopper.stages.0.users": users,
        "load.shopper.think": f"{think}s..{3 * think}s",
    }
    flags = [f"--set={key}={value}" for key, value in values.items()]
    output, cpu, peak = measure([str(program), "--json", "--progress=none", "run", str(HERE / "scenario.toml"), *flags])
    (trial,) = json.loads(output)["experiments"][0]["report"]["trials"]
    counts = next(one for one in trial["summary"]["windows"] if one["name"] == "always")["counts"]
    if counts["answered"] != counts["offered"]:
        sys.exit(f"error: requests of Tally failed: {counts}")
    return Usage(counts["answered"], cpu, peak)


def k6(url: str, users: int, think: int, seconds: int) -> Usage:
    values = {"URL": url, "USERS": users, "THINK": think, "SECONDS": seconds}
    flags = ["--quiet", "--no-usage-report", "--address=127.0.0.1:0"]
    flags += [f"--env={name}={value}" for name, value in values.items()]
    output, cpu, peak = measure(in_zoo('exec k6 run "$@"', *flags, str(HERE / "scenario.js")))
    counts = json.loads(output)
    if counts["failed"]:
        sys.exit(f"error: requests of k6 failed: {counts}")
    return Usage(counts["requests"], cpu, peak)


def cpu(program: Path, url: str) -> bool:
    head("requests per CPU-second", "ratio", "Tally", "k6")
    ratio = efficiency_row(
        f"three steps, {USERS} users, no think time",
        lambda: tally(program, url, USERS, 0, 5).efficiency(),
        lambda: k6(url, USERS, 0, 5).efficiency(),
        rounds=ROUNDS,
    )
    return ratio >= 8


def memory_table(subjects: dict[str, Callable[[], Usage]], title: str = f"{CROWD:,} users that think for 1 to 3 s") -> float:
    """Runs two subjects in turn, prints them, and returns the median peak memory of the second relative to the first."""
    rounds = [{name: run() for name, run in subjects.items()} for _ in range(ROUNDS)]
    peaks = {name: [runs[name].peak_mib for runs in rounds] for name in subjects}
    first, second = subjects
    head(title, "ratio", "peak memory, MiB", "requests", "requests per CPU-second")
    for name in subjects:
        row(
            name,
            "" if name == first else ratio_and_range(peaks[name], peaks[first], 3),
            median_and_range(peaks[name]),
            median_and_range(runs[name].requests for runs in rounds),
            median_and_range(runs[name].efficiency() for runs in rounds),
        )
    return median(peaks[second]) / median(peaks[first])


def memory(program: Path, url: str) -> bool:
    return memory_table({"k6": partial(k6, url, CROWD, 1, 15), "Tally": partial(tally, program, url, CROWD, 1, 15)}) <= 0.1


def flat(program: Path, url: str, seconds: int) -> bool:
    return memory_table({f"{one} s": partial(tally, program, url, CROWD, 1, one) for one in (seconds, 10 * seconds)}) <= 1.25


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("figure", choices=["cpu", "memory", "flat"])
    parser.add_argument("tally", type=lambda path: Path(path).resolve(), help="the program")
    parser.add_argument("--seconds", type=int, default=5, help="flat: the shorter duration")
    options = parser.parse_args()
    # k6 opens a connection for each user.
    most = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
    os.environ["NGINX_DIRECTIVES"] = ROUTES
    with tempfile.TemporaryDirectory(prefix="tally-zoo.") as folder, serving("nginx", Path(folder)) as (url, *_):
        origin = url.rpartition("/")[0]
        if options.figure == "flat":
            met = flat(options.tally, origin, options.seconds)
        else:
            met = (cpu if options.figure == "cpu" else memory)(options.tally, origin)
    sys.exit(0 if met else 1)


if __name__ == "__main__":
    main()
