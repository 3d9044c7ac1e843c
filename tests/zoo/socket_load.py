#!/usr/bin/env python3
"""Measures echoed WebSocket messages beside k6, and prints Markdown tables: `socket_load.py TALLY`. Figures are of the whole process.

Needs `tests/zoo/install --tools` and an optimised build of Tally. Exits with 1 if a figure misses its aim.
"""

import json
import resource
import socket
import subprocess
import sys
import tempfile
import time
from functools import partial
from pathlib import Path

from bench import HERE, efficiency_row, in_zoo
from figures import ROUNDS, head
from scenario import Usage, measure, memory_table

USERS = 16
CROWD = 10_000
# Seconds between two messages of a user in the crowd.
THINK = 3
EXPERIMENT = """version = 1
name = "echo"
phases.measure = "{seconds}s"
safety.max_rate = "1000000/s"
target = {{ url = "{url}", connections = {users} }}
[[load]]
name = "echo"
users = {users}
think = "{think}s"
login.request = "WS /echo"
steps = [{{ send = {{ id = "{{{{ id }}}}" }}, wait = "json('$.id') == id" }}]
"""


def tally(url: str, users: int, think: int, seconds: int) -> Usage:
    with tempfile.NamedTemporaryFile("w", suffix=".toml") as file:
        print(EXPERIMENT.format(url=url, users=users, think=think, seconds=seconds), file=file, flush=True)
        output, cpu, peak = measure([str(Path(sys.argv[1]).resolve()), "--json", "--progress=none", "run", file.name])
    (trial,) = json.loads(output)["experiments"][0]["report"]["trials"]
    counts = next(one for one in trial["summary"]["windows"] if one["name"] == "always")["counts"]
    if counts["answered"] != counts["offered"]:
        sys.exit(f"error: requests of Tally failed: {counts}")
    # Each user's handshake is a request too.
    return Usage(counts["answered"] - users, cpu, peak)


def k6(url: str, users: int, think: int, seconds: int, per_vu: int) -> Usage:
    values = {"URL": url, "USERS": users, "THINK": think, "SECONDS": seconds, "PER_VU": per_vu}
    flags = ["--quiet", "--no-usage-report", "--address=127.0.0.1:0", *(f"--env={name}={value}" for name, value in values.items())]
    output, cpu, peak = measure(in_zoo('exec k6 run "$@"', *flags, str(HERE / "sockets.js")))
    counts = json.loads(output)
    if counts["wrong"]:
        sys.exit(f"error: messages of k6 failed: {counts}")
    return Usage(counts["echoes"], cpu, peak)


def compare(url: str) -> bool:
    head("messages per CPU-second", "ratio", "Tally", "k6")
    cpu = efficiency_row(
        f"an echo with a check, {USERS} connections",
        lambda: tally(url, USERS, 0, 5).efficiency(),
        lambda: k6(url, USERS, 0, 5, per_vu=USERS).efficiency(),
        rounds=ROUNDS,
    )
    print()
    subjects = {"k6": partial(k6, url, CROWD, THINK, 9, per_vu=1_000), "Tally": partial(tally, url, CROWD, THINK, 9)}
    memory = memory_table(subjects, f"{CROWD:,} connections, each with a message every {THINK} s")
    return cpu >= 3 and memory <= 0.5


def main() -> None:
    most = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
    with socket.create_server(("127.0.0.1", 0)) as listener:
        port = listener.getsockname()[1]
    command = in_zoo('NODE_PATH="$zoo/node/node_modules" exec node "$@"', str(HERE / "apps/chat.js"), str(port))
    with subprocess.Popen(command) as server:
        try:
            while server.poll() is None:
                with socket.socket() as probe:
                    if probe.connect_ex(("127.0.0.1", port)) == 0:
                        break
                time.sleep(0.01)
            met = compare(f"ws://127.0.0.1:{port}")
        finally:
            server.terminate()
    sys.exit(0 if met else 1)


if __name__ == "__main__":
    main()
