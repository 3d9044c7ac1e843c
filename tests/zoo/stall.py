#!/usr/bin/env python3
"""What load generators report for an nginx that stalls for one second in ten:  tests/zoo/stall.py TALLY

A tenth of the requests is due during the stall, and waits between 0 and 1 s, so the true p99 is 900 ms. A generator that
waits for responses before it sends more misses that (coordinated omission).

nginx's listen backlog holds only 511 of those connections; the others wait for TCP's retry after 1 s. So this exits with 1
unless Tally's median p99 is between 900 ms and 1 s, give or take 5 %.
"""

import os
import shutil
import signal
import sys
import tempfile
import threading
import time
from pathlib import Path
from statistics import median

from bench import h2load, serving, tally
from figures import ROUNDS, head, median_and_range, ratio_and_range, row

RATE = 1_000
SECONDS = 10
TRUE_P99 = 900
SYN_RETRY = 1_000


def stall(worker: int) -> None:
    os.kill(worker, signal.SIGSTOP)
    time.sleep(1)
    os.kill(worker, signal.SIGCONT)


def worker_of(folder: Path) -> int:
    master = (folder / "nginx.pid").read_text().strip()
    return int(Path(f"/proc/{master}/task/{master}/children").read_text())


def main() -> None:
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    with tempfile.TemporaryDirectory() as folder, serving("nginx", work := Path(folder)) as target:
        shutil.copy(sys.argv[1], work / "tally")
        tools = {
            "Tally": lambda: tally(work, target, RATE, SECONDS),
            "h2load": lambda: h2load(work, target[0], RATE, SECONDS),
        }
        p99: dict[str, list[float]] = {name: [] for name in tools}
        for _ in range(ROUNDS):
            for name, run in tools.items():
                timer = threading.Timer(SECONDS / 2, stall, [worker_of(work / "nginx")])
                timer.start()
                p99[name].append(run().p99)
                timer.join()
    head("tool", "ratio to the true p99", "reported p99, ms")
    for name, reported in p99.items():
        row(name, ratio_and_range(reported, [TRUE_P99] * ROUNDS, 3), median_and_range(reported, 1))
    sys.exit(not 0.95 * TRUE_P99 <= median(p99["Tally"]) <= 1.05 * SYN_RETRY)


if __name__ == "__main__":
    main()
