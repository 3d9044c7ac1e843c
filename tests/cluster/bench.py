#!/usr/bin/env python3
"""The latency that Tally adds to a link between two nodes.

Usage: tests/cluster/bench.py TALLY. Needs redis-server and redis-benchmark. Prints a Markdown table.
"""

import csv
import json
import statistics
import subprocess
import sys
import tempfile
from pathlib import Path

ROUNDS = 3
HEAD = """
version = 1
name = "bench"
phases = { warmup = "0s", measure = "100ms", drain = "1s" }
target.links = "namespaces"
"""


def tally(folder: Path, experiment: str) -> None:
    (folder / "bench.toml").write_text(HEAD + experiment)
    command = [str(Path(sys.argv[1]).resolve()), "run", "bench.toml"]
    done = subprocess.run(command, cwd=folder, capture_output=True, text=True, check=False)
    # The token load may be inconclusive: everything is measured before it.
    if done.returncode not in (0, 3):
        sys.exit(done.stdout + done.stderr)


def link(folder: Path) -> None:
    """redis-benchmark runs in the namespace of the first node, and sends to that node and to the other in turns."""
    ping = "redis-benchmark -t ping_mbulk -c 1 -n 5000 --csv -p {{ port.redis-%d }} | tail -n 1 >> %d.csv"
    steps = [["sh", "-c", ping % (node, node)] for node in [0, 1] * ROUNDS]
    experiment = """
        target.protocol = "redis"
        load = [{ name = "ping", rate = "10/s", request = "PING" }]
        [[program]]
        name = "redis"
        count = 2
        command = ["redis-server", "--bind", "127.0.0.1", "--port", "{{ port }}", "--save", ""]
        setup = """
    tally(folder, experiment + json.dumps(steps))
    medians = []
    for node in (0, 1):
        rows = list(csv.reader((folder / f"{node}.csv").read_text().splitlines()))
        medians.append([statistics.median(float(row[column]) * 1e3 for row in rows) for column in (4, 6)])
    added = [switched - direct for direct, switched in zip(*medians, strict=True)]
    print(f"| round trip of a Redis PING, median of {ROUNDS} rounds | p50 | p99 |\n|---|--:|--:|")
    for name, (p50, p99) in zip(["direct", "through the switch", "added"], [*medians, added], strict=True):
        print(f"| {name} | {p50:.0f} µs | {p99:.0f} µs |")


def main() -> None:
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    with tempfile.TemporaryDirectory() as folder:
        link(Path(folder))


if __name__ == "__main__":
    main()
