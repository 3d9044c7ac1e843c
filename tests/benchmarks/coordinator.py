#!/usr/bin/env python3
"""What `tally run --agents` itself spends on each record of its agents:  tests/benchmarks/coordinator.py TALLY

Needs redis-server. Prints a Markdown table.
"""

import json
import os
import subprocess
import sys
import tempfile
from pathlib import Path

from figures import ROUNDS, median_and_range, row

EXPERIMENT = """
version = 1
name = "coordinator"
phases = { warmup = "0s", measure = "4s", drain = "10s" }
target = { protocol = "redis", command = ["redis-server", "--bind", "127.0.0.1", "--port", "{{ port }}", "--save", ""] }
safety.max_rate = "100000/s"
[[load]]
name = "write"
"""
LOADS = {
    "plain requests, 10,000/s": 'rate = "10000/s"\nrequest = "SET {{ id }} {{ n }}"',
    "a scenario's writes with read-back, 5,000/s": """
        rate = "5000/s"
        steps = [{ request = "SET {{ id }} {{ n }}", effect = "write" }]
        [[check]]
        name = "kept"
        when = "after"
        request = "GET {{ id }}"
        that = "body == n"
    """,
}


def usage(process: int) -> tuple[float, int]:
    """The CPU seconds and resident bytes of a process, without its children."""
    fields = Path(f"/proc/{process}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK"), int(fields[21]) * os.sysconf("SC_PAGESIZE")


def measure(tally: Path, load: str) -> list[float]:
    """Per record: CPU seconds during the load, CPU seconds after it, and bytes that the load added."""
    with tempfile.TemporaryDirectory() as work:
        Path(work, "load.toml").write_text(EXPERIMENT + load)
        command = [str(tally), "run", "load.toml", "--agents", "2", "--progress", "plain"]
        environment = os.environ | {"TALLY_RUNS_DIR": f"{work}/runs"}
        with subprocess.Popen(command, cwd=work, env=environment, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as run:
            lines = [(line, usage(run.pid)) for line in run.stdout or []]
        # A late generator changes no cost, but a lost agent does.
        if run.returncode not in (0, 3) or Path(work, "runs/latest/trials/0001/lost-agents.json").exists():
            sys.exit("".join(line for line, _ in lines))
        records = json.loads(Path(work, "runs/latest/results.json").read_text())["trials"][0]["correctness"]["answered"]
    ready, sent = (next(used for line, used in lines if step in line) for step in ("agent(s) ready", "load sent"))
    return [total / records for total in (sent[0] - ready[0], lines[-1][1][0] - sent[0], sent[1] - ready[1])]


def main(tally: Path) -> None:
    print("| per record | CPU during the load, µs | CPU after it, µs | memory, B | requests/s that one core keeps up with |")
    print("|---|--:|--:|--:|--:|")
    for name, load in LOADS.items():
        during, after, memory = zip(*(measure(tally, load) for _ in range(ROUNDS)), strict=True)
        times = [median_and_range((seconds * 1e6 for seconds in phase), 1) for phase in (during, after)]
        row(name, *times, median_and_range(memory), median_and_range(round(1 / seconds, -3) for seconds in during))


if __name__ == "__main__":
    if len(sys.argv) != 2:
        print(__doc__, file=sys.stderr)
        sys.exit(2)
    main(Path(sys.argv[1]).resolve())
