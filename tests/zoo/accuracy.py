#!/usr/bin/env python3
"""How close Tally's times are to known true ones:  tests/zoo/accuracy.py TALLY

Each case runs once. Needs an optimised build and a quiet machine. Exits with 1 if a time is off by more than 5 %.
"""

import json
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from itertools import pairwise
from pathlib import Path
from typing import Any

from figures import head, row

TOLERANCE = 0.05

# Logs when it responds. The first request for /frozen stops all responses to that path for a second.
SERVER = """
import http.server, sys, time
log, thaw = open(sys.argv[2], "w", buffering=1), []
class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    def do_GET(self):
        if self.path == "/frozen":
            thaw.append(time.monotonic() + 1)
            time.sleep(max(0, thaw[0] - time.monotonic()))
        self.send_response(204)
        self.end_headers()
        log.write(f"{time.monotonic_ns()}\\n")
    def log_message(self, *_):
        pass
http.server.ThreadingHTTPServer.request_queue_size = 1024
http.server.ThreadingHTTPServer(("127.0.0.1", int(sys.argv[1])), Handler).serve_forever()
"""


def summary(tally: str, work: Path, seconds: int, path: str, fault: str = "") -> Any:
    """The summary of a run at 100 requests per second."""
    (work / "server.py").write_text(SERVER)
    command = json.dumps([sys.executable, "server.py", "{{ port }}", str(work / "responses")])
    (work / "case.toml").write_text(
        f"version = 1\nname = 'case'\nphases = {{ warmup = '0s', measure = '{seconds}s', drain = '5s' }}\n"
        f"target = {{ command = {command}, ready = 'GET /', timeout = '30s' }}\n"
        f"load = [{{ name = 'all', rate = '100/s', request = 'GET {path}' }}]\n"
        + (f"fault = [{{ name = 'fault', {fault} }}]\n" if fault else "")
    )
    done = subprocess.run([tally, "run", "--json", "case.toml"], cwd=work, capture_output=True, check=False)
    if done.returncode != 0:
        sys.exit(f"error: Tally exited with {done.returncode}: {done.stderr.decode()}")
    return json.loads(done.stdout)["experiments"][0]["report"]["trials"][0]["summary"]


def latency(found: Any, window: str, which: str) -> float:
    return float(next(one for one in found["windows"] if one["name"] == window)["latency"][which]) / 1e6


def cases(tally: str, work: Path) -> Iterator[tuple[str, float, float]]:
    """What is measured, with the reported and the true milliseconds."""
    found = summary(tally, work, 7, "/", "kind = 'slow', delay = '50ms', at = '2s', for = '4s'")
    yield "p50 added by a delay", latency(found, "during", "p50") - latency(found, "steady", "p50"), 50
    # The request that is due t seconds into the freeze waits 1 - t seconds.
    found = summary(tally, work, 1, "/frozen")
    for which, wait in (("p50", 500), ("p90", 900), ("max", 1_000)):
        yield f"{which} of a frozen second", latency(found, "steady", which), wait
    found = summary(tally, work, 7, "/", "kind = 'pause', at = '1s', for = '5s'")
    times = sorted(map(int, (work / "responses").read_text().split()))
    logged = max(later - earlier for earlier, later in pairwise(times))
    yield "`answer_gap` of a pause, against the server's log", found["faults"][0]["answer_gap"] / 1e6, logged / 1e6


def main() -> None:
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    head("time", "ratio to the true time", "reported", "true")
    is_off = False
    with tempfile.TemporaryDirectory() as folder:
        for name, reported, true in cases(str(Path(sys.argv[1]).resolve()), Path(folder)):
            row(name, f"**{reported / true:.3f}**", f"{reported:.1f} ms", f"{true:.1f} ms")
            is_off |= abs(reported / true - 1) > TOLERANCE
    sys.exit(is_off)


if __name__ == "__main__":
    main()
