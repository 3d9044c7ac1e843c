#!/usr/bin/env python3
"""How soon a fault in a container takes effect, and what Tally adds to the start of a project:  tests/benchmarks/containers.py TALLY

Needs Docker Compose, zstd and `examples/containers/images.sh redis`. Every write waits for a replica, which the faults hit. So a
fault was in effect by the time of the first write that failed; they are 5 ms apart. Prints a Markdown table.
"""

import json
import os
import shutil
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from figures import head, median_and_range, row

RUNS = 5
KINDS = ["partition", "pause", "kill"]
COMPOSE = """
services:
  primary: {image: "example-redis:1", pull_policy: never, command: redis-server --protected-mode no --repl-diskless-sync-delay 0}
  replica: {image: "example-redis:1", pull_policy: never, command: redis-server --replicaof primary 6379, depends_on: [primary]}
"""
EXPERIMENT = """
version = 1
name = "onset"
phases = { warmup = "0s", measure = "10s", drain = "2s" }
target = { compose = "compose.yaml", services = ["primary"], port = 6379, protocol = "redis" }
load = [{ name = "write", rate = "200/s", request = "SET key {{ n }}; WAIT 1 200" }]
expect = [{ that = "accepted > 0" }]
""" + "".join(
    f'[[fault]]\nname = "{kind}"\nkind = "{kind}"\nprogram = "replica"\nat = "{3 + 2 * index}s"\nfor = "1s"\n'
    for index, kind in enumerate(KINDS)
)


def compose_alone():
    program = ["docker-compose"] if shutil.which("docker-compose") else ["docker", "compose"]
    compose = [*program, "-p", f"onset-{os.getpid()}"]
    begun = time.monotonic()
    try:
        subprocess.run([*compose, "up", "--detach"], check=True, capture_output=True)
        return {"`docker compose up --detach`": (time.monotonic() - begun) * 1e3}
    finally:
        subprocess.run([*compose, "down", "--timeout", "0"], check=True, capture_output=True)


def with_tally(tally):
    begun = time.monotonic()
    command = [tally, "run", "onset.toml", "--progress", "plain"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as run:
        (ready,) = (time.monotonic() for line in run.stdout if "the service is ready" in line)
    times = {"`tally run`, until the service and the agent are ready": (ready - begun) * 1e3}
    trial = Path("runs/onset/latest/trials/0001")
    history = map(json.loads, subprocess.check_output(["zstdcat", trial / "history.jsonl.zst"]).splitlines())
    failed = [op["intended"] for line in history if (op := line.get("asked")) and op["fate"] != "ok"]
    for fault in map(json.loads, (trial / "faults.jsonl").read_text().splitlines()):
        first = min(at for at in failed if at >= fault["planned"])
        times[f"`{fault['name']}`, from its time to its effect"] = (first - fault["planned"]) / 1e6
    return times


def main():
    tally = Path(sys.argv[1]).resolve()
    with tempfile.TemporaryDirectory() as work:
        os.chdir(work)
        os.environ["TALLY_RUNS_DIR"] = f"{work}/runs"
        Path("compose.yaml").write_text(COMPOSE)
        Path("onset.toml").write_text(EXPERIMENT)
        # The first run builds the image of the agent.
        runs = [compose_alone() | with_tally(tally) for _ in range(RUNS + 1)][1:]
    head(f"of {RUNS} runs", "time, ms")
    for name in runs[0]:
        row(name, median_and_range(run[name] for run in runs))


if __name__ == "__main__":
    main()
