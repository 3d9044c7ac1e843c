#!/usr/bin/env python3
"""Measures `tally check --model` as a whole process, parsing included, and prints a Markdown table.

usage: checkers.py TALLY [--histories DIR] [--scale FACTOR]

DIR has Porcupine's test data in porcupine/; without it only generated histories are measured.
"""

import argparse
import json
import os
import random
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterator
from pathlib import Path

from figures import ROUNDS, median_and_range, row

CLIENTS = 10
# The function, the value of the invocation, and what applies the operation and returns the type and value of its completion.
Operation = tuple[str, str, Callable[[], tuple[str, str]]]


def write_history(path: Path, operations: Iterator[Operation]) -> Path:
    """Interleaves clients at random. Each invokes an operation, applies it atomically, and completes it."""
    rng = random.Random(1)

    def client(process: int) -> Iterator[str]:
        for function, value, apply in operations:
            yield f"{{:type :invoke, :process {process}, :f :{function}, :value {value}}}\n"
            kind, result = apply()
            yield ""
            yield f"{{:type :{kind}, :process {process}, :f :{function}, :value {result}}}\n"

    clients = [client(process) for process in range(CLIENTS)]
    with path.open("w") as file:
        while clients:
            chosen = rng.choice(clients)
            if (line := next(chosen, None)) is None:
                clients.remove(chosen)
            else:
                file.write(line)
    return path


def registers(keys: int) -> Iterator[Operation]:
    """200 reads, writes and compare-and-sets of five values for each key."""
    rng = random.Random(2)
    state: dict[int, int] = {}

    def operation(key: int, function: str, old: int, new: int) -> Operation:
        value = {"read": f"[{key} nil]", "write": f"[{key} {new}]", "cas": f"[{key} [{old} {new}]]"}[function]

        def apply() -> tuple[str, str]:
            if function == "read":
                return "ok", f"[{key} {state.get(key, 'nil')}]"
            if function == "cas" and state.get(key) != old:
                return "fail", value
            state[key] = new
            return "ok", value

        return function, value, apply

    for n in range(200 * keys):
        yield operation(n // 200, rng.choice(["read", "write", "cas"]), rng.randrange(5), rng.randrange(5))


def transactions(count: int) -> Iterator[Operation]:
    """One to four steps on ten keys at a time, each of which gets about 30 elements."""
    rng = random.Random(3)
    lists: dict[int, str] = {}

    def operation(steps: list[tuple[int, int]]) -> Operation:
        def apply() -> tuple[str, str]:
            done = ""
            for key, element in steps:
                if element:
                    lists[key] = f"{lists.get(key, '')} {element}"
                done += f"[:append {key} {element}]" if element else f"[:r {key} [{lists.get(key, '')}]]"
            return "ok", f"[{done}]"

        invoked = "".join(f"[:append {key} {element}]" if element else f"[:r {key} nil]" for key, element in steps)
        return "txn", f"[{invoked}]", apply

    for n in range(count):
        elements = [(4 * n + step) % 2000 + 1 if rng.random() < 0.5 else 0 for step in range(1 + n % 4)]
        yield operation([(n // 24 + int(10 * rng.random()), element) for element in elements])


def measure(tally: str, name: str, flags: str, files: list[Path], valid: int, runs: int) -> None:
    """Prints the CPU time and the peak memory, after verifying the verdicts."""
    seconds, peaks = [], []
    for _ in range(runs):
        with tempfile.TemporaryFile() as output:
            process = subprocess.Popen([tally, "check", "--json", "--model", *flags.split(), *files], stdout=output)
            _, process.returncode, usage = os.wait4(process.pid, 0)
            output.seek(0)
            verdicts = sorted(history["validity"] for history in json.load(output)["histories"])
        if verdicts != ["valid"] * valid + ["violated"] * (len(files) - valid):
            sys.exit(f"{name}: unexpected verdicts: {verdicts}")
        seconds.append(usage.ru_utime + usage.ru_stime)
        peaks.append(usage.ru_maxrss / 1024)
    row(name, median_and_range(seconds, 3), median_and_range(peaks), runs)


def main() -> None:
    parser = argparse.ArgumentParser(description="Measures the checkers of models.")
    parser.add_argument("tally")
    parser.add_argument("--histories", type=Path, default=Path(__file__).resolve().parents[3] / "shared/histories")
    parser.add_argument("--scale", type=float, default=1, help="multiplies the size of generated histories")
    args = parser.parse_args()
    register, public = "register --failed-cas-is-mismatch", args.histories / "porcupine"
    print("| history | CPU time, s | peak memory, MiB | runs |\n|---|--:|--:|--:|")
    if public.exists():
        etcd = [file for file in sorted(public.glob("jepsen/*.log")) if file.stat().st_size]
        measure(args.tally, f"{len(etcd)} etcd histories, violations shrunk", register, etcd, 23, 5)
        measure(args.tally, "`c50-ok`", register, [public / "kv/c50-ok.txt"], 1, 5)
    else:
        print(f"skipped: {public} is not there", file=sys.stderr)
    with tempfile.TemporaryDirectory() as directory:
        path = Path(directory) / "history.edn"
        for keys in (max(1, round(size * args.scale)) for size in (100, 1_000)):
            measure(args.tally, f"{keys:,} registers", register, [write_history(path, registers(keys))], 1, ROUNDS)
        for size in (100_000, 1_000_000):
            count, flags = round(size * args.scale), "append --isolation strict-serializable"
            measure(args.tally, f"{count:,} transactions", flags, [write_history(path, transactions(count))], 1, ROUNDS)


if __name__ == "__main__":
    main()
