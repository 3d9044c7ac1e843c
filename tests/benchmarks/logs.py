#!/usr/bin/env python3
"""Measures what 100 MB of log cost a service and its report: logs.py TALLY...

A service logs them while it answers 1,000 requests, and exits near the end. It names the cause early, in the part of the log
that rotation drops. Each binary runs it quiet and loud, in turn; the figures are medians.
"""

import json
import os
import resource
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path

ROUNDS = int(os.environ.get("ROUNDS", "5"))
CAUSE = "ERROR the index is damaged"
SERVICE = f"""
import os, sys
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
line = "2026-01-01T10:00:00Z INFO handled request id=%08d path=/orders status=200 agent=benchmark ok=yes\\n"
flood = "".join(line % n for n in range(int(sys.argv[2]))).encode()
class Handler(BaseHTTPRequestHandler):
    protocol_version, disable_nagle_algorithm = "HTTP/1.1", True
    def log_message(self, *_): pass
    def do_GET(self):
        if self.path == "/200": os.write(1, b"\\n{CAUSE}\\n")
        if self.path == "/1000": os._exit(3)
        os.write(1, flood)
        failing = self.path[1:].isdigit() and int(self.path[1:]) >= 200 and self.path.endswith("0")
        self.send_response(500 if failing else 200); self.send_header("Content-Length", "0"); self.end_headers()
ThreadingHTTPServer(("127.0.0.1", int(sys.argv[1])), Handler).serve_forever()
"""
EXPERIMENT = """
version = 1
name = "logs"
phases = { warmup = "0s", measure = "10200ms" }
program = [{ name = "app", command = ["python3", "app.py", "{{ port }}", "LINES"] }]
load = [{ name = "get", pattern = "constant", rate = "100/s", request = "GET /{{ n }}" }]
"""


def cpu_seconds() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def measure(tally: Path, lines: int) -> dict[str, float]:
    with tempfile.TemporaryDirectory() as folder:
        Path(folder, "app.py").write_text(SERVICE)
        Path(folder, "logs.toml").write_text(EXPERIMENT.replace("LINES", str(lines)))
        command = [str(tally), "run", "logs.toml", "--json", "--runs-dir", "runs"]
        began, cpu = time.monotonic(), cpu_seconds()
        done = subprocess.run(command, cwd=folder, capture_output=True, text=True, check=False)
        if done.returncode != 1:
            sys.exit(done.stdout + done.stderr)
        figures = {"run, s": time.monotonic() - began, "CPU, s": cpu_seconds() - cpu}
        results = json.loads(Path(folder, "runs/latest/results.json").read_text())
        latency = results["trials"][0]["summary"]["windows"][0]["latency"]
        page = Path(folder, "runs/latest/report.html").read_text()
        return figures | {
            "p50, ms": latency["p50"] / 1e6,
            "p99, ms": latency["p99"] / 1e6,
            "page, KiB": len(page) / 1024,
            "shows the cause": float(CAUSE in page),
        }


def main() -> None:
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    arms = [(Path(tally).resolve(), lines) for tally in sys.argv[1:] for lines in (0, 1000)]
    rounds = [[measure(*arm) for arm in arms] for _ in range(ROUNDS)]
    names = list(rounds[0][0])
    print("| binary | log |", " | ".join(names), "|")
    print("|---|--:|" + "--:|" * len(names))
    for (tally, lines), runs in zip(arms, zip(*rounds, strict=True), strict=True):
        medians = (f"{statistics.median(run[name] for run in runs):.2f}" for name in names)
        print(f"| {tally.name} | {lines // 10} MB |", " | ".join(medians), "|")


if __name__ == "__main__":
    main()
