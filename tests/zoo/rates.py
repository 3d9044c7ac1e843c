#!/usr/bin/env python3
"""Measures what a fixed rate costs, and how much of Tally's own scheduling is in the times that it reports.

The server is nginx. A second binary runs in turn with the first, as a baseline. Needs root, for the priorities,
`tests/zoo/install`, optimised builds and a quiet machine.
"""

import argparse
import os
import shutil
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from statistics import median

from bench import NOBODY, Run, serving, spread, tally, values
from figures import head, row


@contextmanager
def busy_loops() -> Iterator[None]:
    loops = [subprocess.Popen(["sh", "-c", "while :; do :; done"]) for _ in range(2)]
    try:
        yield
    finally:
        for loop in loops:
            loop.kill()
            loop.wait()


def in_turn(
    folders: list[Path], target: list[str], rate: int, options: argparse.Namespace, user: int | None = None
) -> list[list[Run]]:
    """The runs of the binary in each folder."""
    rounds = [[tally(folder, target, rate, options.seconds, user) for folder in folders] for _ in range(options.rounds)]
    return [list(runs) for runs in zip(*rounds, strict=True)]


def print_cost(folders: list[Path], options: argparse.Namespace) -> None:
    head("rate", "valid trials", "cores", "send lag p99, ms", "latency p50, ms")
    with serving("nginx", folders[0]) as target:
        for rate in (1_000, 10_000):
            cores = []
            for folder, runs in zip(folders, in_turn(folders, target, rate, options), strict=True):
                valid = [run for run in runs if run.counts and not run.failures]
                cells = [spread(valid, figure, 3) if valid else "" for figure in ("cores", "lag_p99", "p50")]
                row(f"{rate:,}/s, {folder.name}", f"{len(valid)} of {len(runs)}", *cells)
                cores += [median(values(valid, "cores"))] if valid else []
            if len(cores) == 2:
                row(f"{rate:,}/s, ratio", "", f"**{cores[0] / cores[1]:.2f}**", "", "")


def print_scheduling(folders: list[Path], options: argparse.Namespace) -> None:
    """nginx has real-time priority and Tally has not, so that the busy loops delay only Tally."""
    head("1,000/s", "service time p99, ms", "send lag p99, ms", "latency p99, ms")
    os.sched_setscheduler(0, os.SCHED_FIFO, os.sched_param(1))
    with serving("nginx", folders[0]) as target:
        os.sched_setscheduler(0, os.SCHED_OTHER, os.sched_param(0))
        machines = {"idle": in_turn(folders, target, 1_000, options, NOBODY)}
        with busy_loops():
            machines["two busy loops"] = in_turn(folders, target, 1_000, options, NOBODY)
    for machine, binaries in machines.items():
        for folder, runs in zip(folders, binaries, strict=True):
            row(f"{machine}, {folder.name}", *(spread(runs, figure) for figure in ("service_p99", "lag_p99", "p99")))


def main() -> None:
    tables = {"cost": print_cost, "scheduling": print_scheduling}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("table", choices=tables)
    parser.add_argument("tally", type=Path, help="the program")
    parser.add_argument("baseline", type=Path, nargs="?", help="another build of it")
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--seconds", type=int, default=4)
    options = parser.parse_args()

    with tempfile.TemporaryDirectory(prefix="tally-zoo.") as work:
        folders = []
        for name, binary in {"Tally": options.tally, "baseline": options.baseline}.items():
            if binary:
                folder = Path(work, name)
                folder.mkdir()
                # Where an ordinary user can reach it.
                for path in (work, folder, shutil.copy(binary, folder / "tally")):
                    os.chmod(path, 0o755)
                folders.append(folder)
        tables[options.table](folders, options)


if __name__ == "__main__":
    main()
