#!/usr/bin/env python3
"""Compares Tally with redis-benchmark and pgbench in requests per client CPU-second, and measures a driver.

Each figure is the median of alternating runs, and counts the whole client process: for Tally that includes its checks,
its history and its report. Needs an optimised build, Redis and PostgreSQL. Exits with 1 if a figure misses its aim.
"""

import argparse
import json
import os
import resource
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from statistics import median
from typing import Any

from figures import ROUNDS, median_and_range, ratio_and_range, row, unreliable_runs

CLIENTS = 16
AIM = 0.8
DRIVER_RATE = 10_000
# PostgreSQL refuses to run as root.
SERVER_USER = 65534 if os.getuid() == 0 else None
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


@contextmanager
def serving(command: str, probe: str, work: Path) -> Iterator[int]:
    """Starts a server, and yields its port. Both commands end with the flag for the port."""
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    quiet: dict[str, Any] = {"cwd": work, "stdout": subprocess.DEVNULL, "stderr": subprocess.DEVNULL}
    with subprocess.Popen([*command.split(), str(port)], user=SERVER_USER, **quiet) as server:
        try:
            while subprocess.call([*probe.split(), str(port)], **quiet):
                if server.poll() is not None:
                    sys.exit(f"error: `{command}` did not start")
                time.sleep(0.1)
            yield port
        finally:
            server.terminate()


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


def compare(args: argparse.Namespace, work: Path, url: str, request: str, check: str, peer: str) -> bool:
    """Prints a row of the valid trials. The peer sends as many requests as Tally did."""
    ours, theirs = [], []
    for _ in range(args.runs):
        load = f'users = {CLIENTS}, think = "0s", request = "{request}"'
        window, cpu = tally(args, work, f'url = "{url}"', load, check)
        if not window["valid"]:
            continue
        each = window["counts"]["answered"] // CLIENTS
        ours.append(each * CLIENTS / cpu)
        theirs.append(each * CLIENTS / timed(peer.format(each=each, all=each * CLIENTS).split(), work)[1])
    if not ours:
        sys.exit(f"error: no trial of {request} was valid")
    name = f"`{request.split()[0]}` ({len(ours)} of {args.runs} trials valid)"
    row(name, peer.split()[0], ratio_and_range(ours, theirs), median_and_range(ours), median_and_range(theirs))
    return median(ours) / median(theirs) >= AIM


def measure_driver(args: argparse.Namespace, work: Path) -> bool:
    """Prints the table of a driver, and returns whether its closed loop is fast enough."""
    (work / "echo.py").write_text(ECHO)
    target = 'driver = ["python3", "echo.py"]'
    print("\n| load on a driver in Python | operations per second | p50, ms | p99, ms |\n|---|--:|--:|--:|")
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
    os.environ["PATH"] = ":".join([*map(str, Path("/usr/lib/postgresql").glob("*/bin")), os.environ["PATH"]])
    print(f"| requests per CPU-second, {CLIENTS} connections | peer | ratio | Tally | the peer |")
    print("|---|---|--:|--:|--:|")
    with tempfile.TemporaryDirectory() as folder:
        work = Path(folder)
        os.chown(work, SERVER_USER or -1, -1)
        with serving("redis-server --bind 127.0.0.1 --port", "redis-cli --scan -p", work) as port:
            peer = f"redis-benchmark -q -p {port} -c {CLIENTS} -r 1000000 -n {{all}} SET key __rand_int__"
            met = compare(args, work, f"redis://127.0.0.1:{port}", "SET key {{ n }}", "body == 'OK'", peer)
        initdb = ["initdb", "-D", "data", "-U", "postgres", "-A", "trust", "--no-sync"]
        subprocess.run(initdb, cwd=work, user=SERVER_USER, stdout=subprocess.DEVNULL, check=True)
        (work / "select.sql").write_text("\\set n random(1, 1000000)\nSELECT :n::bigint AS n\n")
        with serving(f"postgres -D data -h 127.0.0.1 -k {work} -p", "pg_isready -h 127.0.0.1 -p", work) as port:
            url = f"postgres://127.0.0.1:{port}/postgres"
            peer = f"pgbench -n -U postgres -M prepared -f select.sql -c {CLIENTS} -t {{each}} {url}"
            met &= compare(args, work, url, "SELECT {{ n }}::bigint AS n", "json('$.value') == n", peer)
        met &= measure_driver(args, work)
    return 0 if met else 1


if __name__ == "__main__":
    sys.exit(main())
