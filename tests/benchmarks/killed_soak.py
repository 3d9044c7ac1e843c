#!/usr/bin/env python3
"""The cost of checking and reporting an eight-hour run that was killed in its seventh hour. Prints a Markdown table.

A real run at 1,000 requests/s is killed after its first fault. Its requests, samples and fault are then repeated until
that hour, so the record is synthetic. Needs redis-server and zstd.
"""

import json
import os
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from soak import HEAD, LOADS

SECONDS = 23_400
FAULT_PERIOD = 600
FRAME = 5_000  # requests


def killed_trial(tally, folder):
    text = HEAD.format(seconds=28_800, rate=1000, period=FAULT_PERIOD * 1000) + LOADS["writes"]
    (folder / "soak.toml").write_text(text.replace(f'at = "{FAULT_PERIOD}000ms"', 'at = "3s"'))
    trial = folder / "runs/latest/trials/0001"
    faults = trial / "ended-faults.jsonl"

    with subprocess.Popen([tally, "run", "soak.toml", "--quiet", "--runs-dir", "runs"], cwd=folder) as process:
        while process.poll() is None and not (faults.exists() and faults.stat().st_size):
            time.sleep(0.2)
        process.kill()
    return trial


def extend_history(file):
    # The rehearsal's records come before the first request of the load.
    records = map(json.loads, subprocess.check_output(["zstdcat", file]).splitlines())
    first = next(record for record in records if "asked" in record)
    first["asked"] |= dict.fromkeys(["n", "intended", "sent", "first_byte", "done"], "%d")
    line = json.dumps(first, separators=(",", ":")).replace('"%d"', "%d") + "\n"

    def request(n):
        due = n * 10**6
        done = due + 50_000 + n * 7919 % 400_000
        return line % (n, due, due + 200, done, done)

    with file.open("wb") as out:
        for start in range(0, SECONDS * 1000, FRAME):
            text = "".join(map(request, range(start, start + FRAME))).encode()
            subprocess.run(["zstd", "-1", f"--stream-size={len(text)}"], input=text, stdout=out, check=True)


def extend_samples(file):
    sample = json.loads(file.read_text().splitlines()[1])
    with file.open("w") as out:
        for at in range(0, SECONDS * 10**9, 200 * 10**6):
            print(json.dumps(sample | {"at": at}), file=out)


def extend_faults(file):
    fault = json.loads(file.read_text())
    with file.open("w") as out:
        for index in range(SECONDS // FAULT_PERIOD):
            shift = index * FAULT_PERIOD * 10**9
            times = {key: fault[key] + shift for key in ("planned", "requested")}
            effects = {key: fault[key] | {"at": fault[key]["at"] + shift} for key in ("effective", "healed")}
            print(json.dumps(fault | times | effects | {"name": f"freeze#{index + 1}"}), file=out)


def main(tally):
    with tempfile.TemporaryDirectory() as name:
        trial = killed_trial(tally, Path(name))
        extend_history(trial / "history.jsonl.zst")
        extend_samples(trial / "series.jsonl")
        extend_samples(trial / "usage.jsonl")
        extend_faults(trial / "ended-faults.jsonl")

        print(f"| {SECONDS * 1000:,} requests | exit code | CPU time | peak memory |\n|---|--:|--:|--:|")
        for command in ("check", "report"):
            with subprocess.Popen([tally, command, "--runs-dir", "runs"], cwd=name, stdout=sys.stderr) as process:
                _, status, usage = os.wait4(process.pid, 0)
            code = os.waitstatus_to_exitcode(status)
            cpu = usage.ru_utime + usage.ru_stime
            print(f"| `tally {command}` | {code} | {cpu:.0f} s | {usage.ru_maxrss * 1024 / 1e6:.0f} MB |", flush=True)


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit("usage: killed_soak.py TALLY")
    main(Path(sys.argv[1]).resolve())
