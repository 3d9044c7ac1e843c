#!/usr/bin/env python3
"""Measures how much longer a healthy run on Redis takes with a read-back than without: rehearsal.py TALLY [ROUNDS]

The difference includes the final read-back, so the rehearsal takes less. Exits with 1 if a median is over a second, or if a
run had an overtime.
"""

import shutil
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path

LIMIT_SECONDS = 1
EXPERIMENT = """
version = 1
name = "healthy"
phases = { warmup = "0s", measure = "4s" }
fault = [{ name = "crash", kind = "kill", at = "1s", for = "100ms" }]
[target]
protocol = "redis"
command = ["redis-server", "--bind", "127.0.0.1", "--port", "{{ port }}", "--dir", "{{ folder }}", "--appendonly", "yes"]
[[load]]
name = "write"
rate = "20/s"
"""
LOADS = {
    "one request": 'request = "SET {{ id }} {{ id }}"',
    "three steps": """steps = [
  { name = "save", effect = "write", request = "SET {{ id }} {{ id }}" },
  { name = "look", request = "STRLEN {{ id }}" },
  { name = "delete", chance = 0.3, effect = "delete", request = "DEL {{ id }}" },
]""",
}
READ_BACK = """
[[check]]
name = "kept"
when = "after"
request = "GET {{ id }}"
that = "body == id"
"""


def seconds(tally: Path, experiment: str) -> float:
    with tempfile.TemporaryDirectory() as folder:
        Path(folder, "healthy.toml").write_text(experiment)
        command = [str(tally), "run", "healthy.toml", "--runs-dir", "runs"]
        began = time.monotonic()
        done = subprocess.run(command, cwd=folder, capture_output=True, text=True, check=False)
        took = time.monotonic() - began
        if done.returncode != 0:
            sys.exit(done.stdout + done.stderr)

        history = subprocess.check_output(["zstdcat", "runs/latest/trials/0001/history.jsonl.zst"], cwd=folder)
        if b'"purpose":"recovery"' in history:
            sys.exit("a healthy run had an overtime")
        return took


def main() -> None:
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    tally = Path(shutil.which(sys.argv[1]) or sys.argv[1]).resolve()
    rounds = int(sys.argv[2]) if len(sys.argv) > 2 else 3

    print("| load | longer by |\n|---|--:|")
    medians = []
    for name, load in LOADS.items():
        unchecked = EXPERIMENT + load.replace('effect = "write", ', "").replace('effect = "delete", ', "")
        extra = [seconds(tally, EXPERIMENT + load + READ_BACK) - seconds(tally, unchecked) for _ in range(rounds)]
        medians.append(statistics.median(extra))
        print(f"| {name} | {medians[-1]:.2f} s ({min(extra):.2f} to {max(extra):.2f}) |")
    sys.exit(max(medians) > LIMIT_SECONDS)


if __name__ == "__main__":
    main()
