#!/usr/bin/env python3
"""The latency that Tally adds to a link between two nodes.

Usage: tests/cluster/bench.py TALLY. Needs redis-server and redis-benchmark. Prints a Markdown table.
"""

import csv
import json
import subprocess
import sys
import tempfile
from pathlib import Path

from figures import ROUNDS, median_and_range, row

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


def percentiles(file: Path) -> dict[str, list[float]]:
    """The microseconds of each round in the output of redis-benchmark."""
    rounds = list(csv.reader(file.read_text().splitlines()))
    return {key: [float(fields[column]) * 1e3 for fields in rounds] for key, column in (("p50", 4), ("p99", 6))}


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
    direct, switched = (percentiles(folder / f"{node}.csv") for node in (0, 1))
    added = {key: [far - near for near, far in zip(direct[key], switched[key], strict=True)] for key in direct}
    print("| round trip of a Redis PING | p50, µs | p99, µs |\n|---|--:|--:|")
    for name, times in {"direct": direct, "through the switch": switched, "added": added}.items():
        row(name, *map(median_and_range, times.values()))


def main() -> None:
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    with tempfile.TemporaryDirectory() as folder:
        link(Path(folder))


if __name__ == "__main__":
    main()
