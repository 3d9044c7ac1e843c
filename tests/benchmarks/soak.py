#!/usr/bin/env python3
"""Peak memory and disk space of long runs against Redis, beside the disk space that `--dry-run` estimates. Prints a Markdown table.

A high rate stands in for a long time. Each write sets one bit, so that Redis itself stays small.
"""

import argparse
import json
import re
import subprocess
import tempfile
import time
from contextlib import suppress
from pathlib import Path

HEAD = """version = 1
name = "soak"
phases.measure = "{seconds}s"
safety.max_rate = "1000000/s"
fault = [{{ name = "freeze", kind = "pause", at = "{period}ms", every = "{period}ms", for = "100ms" }}]
[target]
protocol = "redis"
connections = 64
timeout = "1m"
command = ["redis-server", "--bind", "127.0.0.1", "--port", "{{{{ port }}}}", "--save", ""]
[[load]]
name = "l"
rate = "{rate}/s"
"""
READ_BACK = "\n[[check]]\nname = 'kept'\nwhen = 'after'\nrequest = 'GETBIT bits {{ n }}'\nthat = 'body == 1'"
LOADS = {
    "writes": "request = 'SETBIT bits {{ n }} 1'" + READ_BACK,
    "scenario": "steps = [{ request = 'SETBIT bits {{ n }} 1', effect = 'write' }]" + READ_BACK,
    "register": "model = 'register'\nkeys = 64\nread = 'GET {{ key }}'\nwrite = 'SET {{ key }} {{ value }}'",
    "append": "model = 'append'\nbegin = 'MULTI'\ncommit = 'EXEC'\n"
    "read = 'LRANGE {{ key }} 0 -1'\nappend = 'RPUSH {{ key }} {{ value }}'",
}
# Redis refuses every write once it has restarted on its files, so the seconds of this case are overtime.
OVERTIME = """version = 1
name = "soak"
phases = {{ warmup = "0s", measure = "3s" }}
fault = [{{ name = "crash", kind = "kill", at = "2s", for = "100ms" }}]
expect = [{{ that = "time_to_recover < {seconds}s" }}]
[target]
protocol = "redis"
command = [
  "sh", "-c",
  "exec redis-server --bind 127.0.0.1 --port $0 --dir $1 --appendonly yes --min-replicas-to-write $(ls $1 | wc -l)",
  "{{{{ port }}}}", "{{{{ folder }}}}",
]
[[load]]
name = "l"
rate = "{rate}/s"
"""


def unnamed_bytes(pid):
    """The size of a process's temporary files."""
    total = 0
    with suppress(OSError):
        for file in Path(f"/proc/{pid}/fd").iterdir():
            status = file.stat()
            total += status.st_size if status.st_nlink == 0 else 0
    return total


def peak_bytes(pid: int) -> int:
    """The peak memory of one process. That of `wait4` would be Redis's, if it is larger."""
    peak = re.search(r"VmHWM:\s*(\d+) kB", Path(f"/proc/{pid}/status").read_text())
    return int(peak[1]) * 1024 if peak else 0


def measure(tally, folder):
    """The verdict, and megabytes of memory, of the record and of temporary files."""
    command = [tally, "run", "soak.toml", "--quiet", "--runs-dir", "runs"]
    memory = scratch = 0
    with subprocess.Popen(command, cwd=folder, stdout=subprocess.DEVNULL) as process:
        while process.poll() is None:
            memory = max(memory, peak_bytes(process.pid))
            scratch = max(scratch, unnamed_bytes(process.pid))
            time.sleep(0.2)

    run = (folder / "runs/latest").resolve()
    record = sum(file.stat().st_size for file in run.rglob("*"))
    verdict = json.loads((run / "results.json").read_text())["verdict"]
    return verdict, [size / 1e6 for size in (memory, record, scratch)]


def main():
    cases = ["writes:50000:60", "writes:50000:600", "scenario:20000:25", "register:20000:25", "append:10000:25"]
    cases += ["overtime:1000:20", "overtime:1000:200"]
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("tally", type=lambda path: Path(path).resolve())
    parser.add_argument("cases", nargs="*", default=cases, help="LOAD:RATE:SECONDS, such as writes:1000:28800")
    parser.add_argument("--out", type=Path, help="a folder in which the runs stay")
    args = parser.parse_args()

    print("| load | requests | verdict | memory, MB | record (estimate) | temporary files |\n|---|--:|---|--:|--:|--:|")
    for case in args.cases:
        load, rate, seconds = case.split(":")
        with tempfile.TemporaryDirectory() as name:
            folder = args.out or Path(name)
            if load == "overtime":
                text = OVERTIME.format(seconds=seconds, rate=rate) + LOADS["writes"]
            else:
                text = HEAD.format(seconds=seconds, rate=rate, period=int(seconds) * 210) + LOADS[load]
            (folder / "soak.toml").write_text(text)
            planned = subprocess.check_output([args.tally, "run", "soak.toml", "--dry-run"], cwd=folder, text=True)
            verdict, (memory, *sizes) = measure(args.tally, folder)

        estimates = map(int, re.findall(r"(\d+) MB", planned))
        cells = [f"{size:,.0f} ({estimate:,})" for size, estimate in zip(sizes, estimates, strict=True)]
        print(f"| {load} | {int(rate) * int(seconds):,} | {verdict} | {memory:,.0f} |", " | ".join(cells), "|", flush=True)


if __name__ == "__main__":
    main()
