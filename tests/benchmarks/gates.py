#!/usr/bin/env python3
"""Runs real comparisons of a server with an equal and a slower twin under a gate, on a quiet and on a busy machine.

Exits with 1 if a gate gives a wrong answer. One that stays undecided is counted, and is not wrong.
"""

import argparse
import json
import subprocess
import sys
import tempfile
from contextlib import ExitStack
from pathlib import Path

from figures import head, row

# Computes for as many rounds as its last argument says.
SERVER = """
import http.server, sys
class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version, disable_nagle_algorithm = "HTTP/1.1", True
    def log_message(self, *_): pass
    def do_GET(self):
        sum(range(int(sys.argv[2])))
        self.send_response(204)
        self.end_headers()
http.server.ThreadingHTTPServer(("127.0.0.1", int(sys.argv[1])), Handler).serve_forever()
"""
EXPERIMENT = """
version = 1
name = "gate"
phases = { warmup = "200ms", measure = "1s" }
target.command = ["python3", "server.py", "{{ port }}", "200000"]
load = [{ name = "get", rate = "50/s", request = "GET /" }]
[compare]
fail_if = ["p50 > +10%"]
max_trials = 20
arms.old = {}
arms.new = { "target.command" = ["python3", "server.py", "{{ port }}", "ROUNDS"] }
"""
# The twin's work as a multiple of the baseline's.
FACTORS = (1.0, 1.0, 0.7, 1.35, 3.0)
WORDS = {0: "passed", 1: "failed", 3: "undecided"}


def compare(tally: str, factor: float, machine: str) -> bool:
    """Prints the row of one comparison, and returns whether its answer is not wrong."""
    with tempfile.TemporaryDirectory() as folder:
        Path(folder, "server.py").write_text(SERVER)
        Path(folder, "gate.toml").write_text(EXPERIMENT.replace("ROUNDS", str(int(200_000 * factor))))
        done = subprocess.run([tally, "run", "gate.toml", "--json", "--quiet"], cwd=folder, stdout=subprocess.PIPE, check=False)
        trials = len(list(Path(folder).glob("runs/**/history.jsonl.zst")))
    if done.returncode not in WORDS:
        sys.exit(f"error: {json.loads(done.stdout).get('errors')}")
    row(machine, f"{factor:.2f}", WORDS[done.returncode], trials)
    return done.returncode != (0 if factor > 1.1 else 1)


def main() -> int:
    """Runs each twin on the chosen machines."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("tally", type=lambda path: str(Path(path).resolve()))
    parser.add_argument("--machine", choices=["quiet", "busy", "as-is"], action="append", help="default: quiet, then beside two busy loops")
    options = parser.parse_args()
    head("machine", "the twin's work", "gate `p50 > +10%`", "trials of both arms")
    results: list[bool] = []
    for machine in options.machine or ["quiet", "busy"]:
        with ExitStack() as stack:
            for _ in range(2 * (machine == "busy")):
                loop = stack.enter_context(subprocess.Popen([sys.executable, "-c", "while True: pass"]))
                stack.callback(loop.kill)
            results += [compare(options.tally, factor, machine) for factor in FACTORS]
    return 0 if all(results) else 1


if __name__ == "__main__":
    sys.exit(main())
