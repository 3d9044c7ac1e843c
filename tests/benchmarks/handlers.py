#!/usr/bin/env python3
"""Measures handlers in JavaScript and Python beside their peers:  tests/benchmarks/handlers.py TALLY [--rounds N] [--older TALLY INTERPRETERS]

Needs the interpreters, functions-framework from PyPI and workerd from npm. A peer runs the same file as Tally, and every response is
checked. Tally compiles an interpreter once for a machine, which is not counted.
"""

import argparse
import contextlib
import http.client
import os
import statistics
import subprocess
import sys
import time
from functools import partial
from pathlib import Path
from typing import NamedTuple

from figures import ROUNDS, median_and_range, row
from functions import (
    PEER_FILES,
    POINTS,
    TOKEN,
    absolute,
    millis,
    peer,
    platform,
    under_load,
)

PATH = "/fn/score"
WARM_CALLS = 101
SLOW_CALLS = 3
PYTHON = f"""
POINTS = {POINTS}

def count_primes(limit):
    is_composite = bytearray(limit)
    count = 0
    for number in range(2, limit):
        if not is_composite[number]:
            count += 1
            for multiple in range(number * number, limit, number):
                is_composite[multiple] = 1
    return count

def handler(request):
    body = request.get_data()
    if request.method == "PUT":
        return str(count_primes(int(body)))
    return str(sum(POINTS[letter - 97] for letter in body.strip().lower()))
"""
JAVASCRIPT = f"const POINTS = {POINTS};" + """
function countPrimes(limit) {
  const isComposite = new Uint8Array(limit);
  let count = 0;
  for (let number = 2; number < limit; number++) {
    if (isComposite[number]) continue;
    count++;
    for (let multiple = number * number; multiple < limit; multiple += number) isComposite[multiple] = 1;
  }
  return count;
}

export default { async fetch(request) {
  const body = await request.text();
  if (request.method === "PUT") return new Response(countPrimes(Number(body)));
  return new Response([...body.trim().toLowerCase()].reduce((sum, letter) => sum + POINTS[letter.charCodeAt(0) - 97], 0));
} };
"""
FILES = {**PEER_FILES, "main.py": PYTHON, "score.js": JAVASCRIPT}
# The file, the peer and its command.
LANGUAGES = {
    "JavaScript": ("score.js", "workerd", "workerd serve score.capnp --socket-addr=http=127.0.0.1:{}"),
    "Python": ("main.py", "functions-framework", "functions-framework --target=handler --host=127.0.0.1 --port={}"),
}


class Costs(NamedTuple):
    """What one start of a server measured, as far as it applies; times are in milliseconds."""

    deploy: float | None
    from_zero: float
    new_module: float | None
    warm: float
    sieve: float
    per_cpu_second: float
    mebibytes: float


def call(port: int, method: str = "POST", body: bytes = b"quiz", expected: bytes = b"22") -> None:
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=60)) as connection:
        connection.request(method, PATH, body)
        response = connection.getresponse()
        result = response.read()
        if (response.status, result) != (200, expected):
            sys.exit(f"{method} {body!r}: {response.status} {result!r}")


def mebibytes(folder: str) -> float:
    """The proportional set size of the processes that were started in this folder."""
    kibibytes = 0
    for process in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            if os.readlink(process / "cwd") == folder:
                kibibytes += int((process / "smaps_rollup").read_text().split("\nPss:")[1].split()[0])
    return kibibytes / 1024


def warm_costs(port: int, folder: str) -> tuple[float, float, float, float]:
    warm = statistics.median(millis(partial(call, port)) for _ in range(WARM_CALLS))
    sieve = statistics.median(millis(partial(call, port, "PUT", b"100000", b"9592")) for _ in range(SLOW_CALLS))
    return warm, sieve, under_load(port, folder, PATH).per_cpu_second, mebibytes(folder)


def measure_platform(tally: Path, protocol: str, file: str, interpreters: Path | None = None) -> Costs:
    with platform(tally, protocol, keeps_code=True) as (port, folder):
        environment = {**os.environ, "TALLY_STATE_DIR": folder, "TALLY_DEPLOY_TOKEN": TOKEN}
        if interpreters:
            environment["TALLY_INTERPRETERS"] = str(interpreters)

        def deploy(number: int) -> float:
            """Empty lines make it another module."""
            Path(folder, file).write_text(FILES[file] + "\n" * number)
            command = [str(tally), "-q", "deploy", "score", file, "--http"]
            return millis(partial(subprocess.check_output, command, cwd=folder, env=environment))

        deployment = deploy(0)
        from_zero = millis(partial(call, port))
        # The second module comes last, so that the memory is that of one function.
        warm = warm_costs(port, folder)
        deploy(1)
        return Costs(deployment, from_zero, millis(partial(call, port)), *warm)


def first_response(server: subprocess.Popen[bytes], port: int) -> None:
    while server.poll() is None:
        with contextlib.suppress(ConnectionError):
            return call(port)
        time.sleep(0.002)
    sys.exit(f"{server.args!r} ended")


def measure_peer(command: str) -> Costs:
    with peer(command, FILES) as (server, port, folder):
        return Costs(None, millis(partial(first_response, server, port)), None, *warm_costs(port, folder))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("tally", type=absolute)
    parser.add_argument("--rounds", type=int, default=ROUNDS)
    parser.add_argument("--older", type=absolute, nargs=2, metavar=("TALLY", "INTERPRETERS"), help="also measure this release")
    arguments = parser.parse_args()
    # The servers run in other directories.
    if interpreters := os.environ.get("TALLY_INTERPRETERS"):
        os.environ["TALLY_INTERPRETERS"] = str(absolute(interpreters))

    subprocess.check_call([arguments.tally, "serve", "interpreters"])
    servers = {}
    for language, (file, peer_name, command) in LANGUAGES.items():
        for protocol in ("none", "pbft"):
            servers[f"{language}, `{protocol}`"] = partial(measure_platform, arguments.tally, protocol, file)
            if arguments.older:
                older, its_interpreters = arguments.older
                servers[f"{language}, `{protocol}`, older"] = partial(measure_platform, older, protocol, file, its_interpreters)
        servers[f"{language}, {peer_name}"] = partial(measure_peer, command)
    rounds = []
    for number in range(arguments.rounds):
        print(f"round {number + 1} of {arguments.rounds}", file=sys.stderr)
        rounds.append({name: measure() for name, measure in servers.items()})

    print("| | deploy, ms | from zero, ms | new module, ms | warm, ms | sieve, ms | calls per CPU-second | memory, MiB |")
    print("|---" + "|--:" * len(Costs._fields) + "|")
    for name in servers:
        columns = {figure: [getattr(costs[name], figure) for costs in rounds] for figure in Costs._fields}
        row(name, *("" if None in values else median_and_range(values, int(figure in ("warm", "sieve"))) for figure, values in columns.items()))


if __name__ == "__main__":
    main()
