#!/usr/bin/env python3
"""Measures users' functions beside their peers:  tests/benchmarks/functions.py TALLY MODULES [--http] [--older TALLY]

MODULES is the folder of tests/functions/build. Needs wasmtime and functions-framework from PyPI, and workerd from npm
on the PATH. Every response is checked.
"""

import argparse
import contextlib
import http.client
import importlib
import os
import re
import selectors
import socket
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path
from typing import NamedTuple

from figures import ROUNDS, median_and_range, row

CLIENTS = 32
EXPORT_SECTION = 7
REPEATS = 7
LOAD_ROUNDS = 15
LOAD_SECONDS = 1
PLAIN_PATH = "/v1/functions/score"
TOKEN = os.urandom(16).hex()
IDLE_SECONDS = 10
FUNCTION_COUNTS = (1, 500, 1000)
LIMIT = "5000000"
PRIMES = b"348513"
POINTS = "[1, 3, 3, 2, 1, 4, 2, 4, 1, 8, 5, 1, 3, 1, 1, 3, 10, 1, 1, 1, 1, 4, 4, 8, 4, 10]"
PEER_FILES = {
    "main.py": f"""
POINTS = {POINTS}
def score(request):
    return str(sum(POINTS[letter - 97] for letter in request.get_data().strip().lower()))
""",
    "score.js": f"const POINTS = {POINTS};"
    """
export default { async fetch(request) {
  const letters = [...(await request.text()).trim().toLowerCase()];
  return new Response(letters.reduce((sum, letter) => sum + POINTS[letter.charCodeAt(0) - 97], 0));
} };
""",
    "score.capnp": """
using Workerd = import "/workerd/workerd.capnp";
const config :Workerd.Config = (
  services = [(name = "score", worker = (
    modules = [(name = "score", esModule = embed "score.js")], compatibilityDate = "2025-01-01"))],
  sockets = [(name = "http", http = (), service = "score")]);
""",
}
PEERS = {
    "functions-framework": "functions-framework --target=score --host=127.0.0.1 --port={}",
    "workerd": "workerd serve score.capnp --socket-addr=http=127.0.0.1:{}",
}


class Load(NamedTuple):
    """Calls per second and per CPU-second of the server, and its processes afterwards."""

    per_second: float
    per_cpu_second: float
    processes: int


class Costs(NamedTuple):
    """What one start of a server measured, as far as it applies; times are in milliseconds."""

    deploy: float | None = None
    from_zero: float | None = None
    new_module: float | None = None
    warm: float | None = None
    per_cpu_second: float | None = None
    sieve: float | None = None


def send(port: int, method: str, name: str, body: bytes, expected: bytes | None = None) -> None:
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=60)) as connection:
        connection.request(method, f"/v1/functions/{name}", body, {"Authorization": f"Bearer {TOKEN}"} if method == "PUT" else {})
        response = connection.getresponse()
        result = response.read()
        if response.status != 200 or expected not in (None, result):
            sys.exit(f"{method} {name}: {response.status} {result!r}")


def score(port: int) -> None:
    send(port, "POST", "score", b"quiz", b"22")


def version(module: bytes, number: int) -> bytes:
    """Another name for a further export of its memory makes it another module, which shares no compiled code with the others."""
    start = len(b"\0asm\1\0\0\0")
    while True:
        size, content = split_number(module[start + 1 :])
        if module[start] == EXPORT_SECTION:
            break
        start = len(module) - len(content) + size
    count, exports = split_number(content[:size])
    exports = padded_number(count + 1) + exports + b"\x04%04x\x02\0" % number
    return module[: start + 1] + padded_number(len(exports)) + exports + content[size:]


def split_number(data: bytes) -> tuple[int, bytes]:
    """The number in LEB128 with which `data` begins, and the rest."""
    length = next(index for index, byte in enumerate(data) if byte < 0x80) + 1
    return sum((byte & 0x7F) << 7 * index for index, byte in enumerate(data[:length])), data[length:]


def padded_number(number: int) -> bytes:
    return bytes([number & 0x7F | 0x80, number >> 7 & 0x7F | 0x80, number >> 14])


def millis(action: Callable[[], object]) -> float:
    started = time.perf_counter()
    action()
    return (time.perf_counter() - started) * 1000


def median_millis(action: Callable[[], object]) -> float:
    return statistics.median(millis(action) for _ in range(REPEATS))


def processes(folder: str) -> Iterator[tuple[bytes, list[str]]]:
    """The command line of each process that was started in this folder, and its `stat` after the name."""
    for process in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            if os.readlink(process / "cwd") == folder:
                yield ((process / "cmdline").read_bytes(), (process / "stat").read_text().rsplit(")", 1)[1].split())


def cpu_seconds(folder: str) -> float:
    """Including that of children that have ended."""
    return sum(sum(map(int, stat[11:15])) for _, stat in processes(folder)) / os.sysconf("SC_CLK_TCK")


def is_complete_score(received: bytearray) -> bool:
    """Ends the benchmark at any other response."""
    head, separator, body = received.partition(b"\r\n\r\n")
    length = re.search(rb"content-length: (\d+)", head.lower())
    if not separator or (length and len(body) < int(length[1])):
        return False
    if not head.startswith(b"HTTP/1.1 200") or body != b"22":
        sys.exit(f"wrong response: {bytes(received)!r}")
    return True


def count_scores(port: int, path: str) -> int:
    """Uses bare sockets: `http.client` would take so much of the CPUs that all servers seem more alike than they are."""
    request = f"POST {path} HTTP/1.1\r\nHost: 127.0.0.1:{port}\r\nAccept: */*\r\nContent-Length: 4\r\n\r\nquiz".encode()
    calls, end = 0, time.perf_counter() + LOAD_SECONDS
    with selectors.DefaultSelector() as selector:
        for _ in range(CLIENTS):
            connection = socket.create_connection(("127.0.0.1", port))
            selector.register(connection, selectors.EVENT_READ, (connection, bytearray()))
            connection.sendall(request)

        while selector.get_map():
            for key, _ in selector.select(60) or sys.exit(f"{path}: no response"):
                connection, received = key.data
                received += connection.recv(4096) or sys.exit(f"{path}: the connection was closed")
                if not is_complete_score(received):
                    continue

                calls += 1
                received.clear()
                if time.perf_counter() < end:
                    connection.sendall(request)
                else:
                    selector.unregister(connection)
                    connection.close()
    return calls


def under_load(port: int, folder: str, path: str = PLAIN_PATH) -> Load:
    before, started = cpu_seconds(folder), time.perf_counter()
    calls = count_scores(port, path)
    seconds = time.perf_counter() - started
    return Load(calls / seconds, calls / (cpu_seconds(folder) - before), len(list(processes(folder))))


def warm(port: int, folder: str) -> tuple[float, float]:
    """The milliseconds of one call, and the calls per CPU-second under load."""
    return median_millis(partial(score, port)), under_load(port, folder).per_cpu_second


@contextlib.contextmanager
def platform(tally: Path, protocol: str, may_scale: bool = False, keeps_code: bool = False) -> Iterator[tuple[int, str]]:
    """One set for each layer, as each peer has one process; or the shared pool of a plain `tally up`.

    Unless it `keeps_code`, it begins with an empty cache of compiled code.
    """
    with tempfile.TemporaryDirectory() as folder:
        cache = {} if keeps_code else {"XDG_CACHE_HOME": folder}
        environment = {**os.environ, **cache, "TALLY_STATE_DIR": folder, "TALLY_DEPLOY_TOKEN": TOKEN}
        run = partial(subprocess.check_output, cwd=folder, env=environment)
        url = run([tally, "-q", "up", *([] if may_scale else ["steady"]), "--protocol", protocol])
        try:
            yield int(os.fsdecode(url).split(":")[-1]), folder
        finally:
            run([tally, "-q", "down"])


def measure_platform(tally: Path, protocol: str, module: bytes, primes: bytes) -> Costs:
    with platform(tally, protocol) as (port, folder):
        send(port, "PUT", "score", module)
        from_zero = millis(partial(score, port))

        deployments, uncached = [], []
        for number in range(REPEATS):
            deployments.append(millis(partial(send, port, "PUT", "score", version(module, number))))
            uncached.append(millis(partial(score, port)))

        send(port, "PUT", "primes", primes)
        sieve = median_millis(partial(send, port, "POST", "primes", LIMIT.encode(), PRIMES))
        return Costs(statistics.median(deployments), from_zero, statistics.median(uncached), *warm(port, folder), sieve)


def first_response(server: subprocess.Popen[bytes], port: int) -> None:
    while server.poll() is None:
        with contextlib.suppress(ConnectionError):
            return score(port)
        time.sleep(0.002)
    sys.exit(f"{server.args!r} ended")


@contextlib.contextmanager
def peer(command: str, files: dict[str, str] = PEER_FILES) -> Iterator[tuple[subprocess.Popen[bytes], int, str]]:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        port = listener.getsockname()[1]

    with tempfile.TemporaryDirectory() as folder:
        for name, text in files.items():
            Path(folder, name).write_text(text)
        with subprocess.Popen(command.format(port).split(), cwd=folder) as server:
            try:
                yield server, port, folder
            finally:
                server.terminate()


def measure_peer(command: str) -> Costs:
    with peer(command) as (server, port, folder):
        return Costs(None, millis(partial(first_response, server, port)), None, *warm(port, folder))


def in_turns(servers: dict[str, Callable[[], Load]]) -> dict[str, list[Load]]:
    """Each round begins with another server. The first round lets pools scale, and does not count."""
    loads: dict[str, list[Load]] = {name: [] for name in servers}
    order = list(servers)
    for _ in range(1 + LOAD_ROUNDS):
        for name in order:
            loads[name].append(servers[name]())
        order.append(order.pop(0))
    return {name: rounds[1:] for name, rounds in loads.items()}


def print_loads(name: str, loads: list[Load], ratio: str = "") -> None:
    columns = " | ".join(map(median_and_range, zip(*loads, strict=True)))
    print(f"| {name} | {columns} | {ratio} |", flush=True)


def compare_calls(tally: Path, older: Path | None, modules: Path, protocol: str) -> None:
    """Each kind of call has its own platform, so that none meets the store or the pool that another has left."""
    kinds = [
        ("HTTP", tally, "score?http=true", "score-cgi.wasm", "/fn/score"),
        ("plain", tally, "score", "score.wasm", PLAIN_PATH),
    ]
    if older:
        kinds.append(("plain, older binary", older, "score", "score.wasm", PLAIN_PATH))

    with contextlib.ExitStack() as running:
        servers: dict[str, Callable[[], Load]] = {}
        for kind, binary, deployment, module, path in kinds:
            port, folder = running.enter_context(platform(binary, protocol, may_scale=True))
            send(port, "PUT", deployment, (modules / module).read_bytes())
            servers[kind] = partial(under_load, port, folder, path)
        loads = in_turns(servers)

    for kind, rounds in loads.items():
        ratios = (web.per_second / own.per_second for web, own in zip(loads["HTTP"], rounds, strict=True))
        print_loads(f"`{protocol}`, {kind}", rounds, "" if kind == "HTTP" else median_and_range(ratios, 2))


def measure_http(tally: Path, older: Path | None, modules: Path) -> None:
    print("\n| free to scale | calls/s | calls per CPU-second | processes | HTTP's calls/s over these |")
    print("|---|--:|--:|--:|--:|")
    for protocol in ("none", "direct", "pbft"):
        compare_calls(tally, older, modules, protocol)

    for name, command in PEERS.items():
        with peer(command) as (server, port, folder):
            first_response(server, port)
            print_loads(name, in_turns({name: partial(under_load, port, folder)})[name])


def measure_wasmtime(primes: bytes) -> Costs:
    wasmtime = importlib.import_module("wasmtime")
    engine = wasmtime.Engine()
    module = wasmtime.Module(engine, primes)
    linker = wasmtime.Linker(engine)
    linker.define_wasi()

    def sieve() -> None:
        with tempfile.NamedTemporaryFile() as output:
            wasi = wasmtime.WasiConfig()
            wasi.argv = ["primes", LIMIT]
            wasi.stdout_file = output.name
            store = wasmtime.Store(engine)
            store.set_wasi(wasi)

            linker.instantiate(store, module).exports(store)["_start"](store)
            if output.read().strip() != PRIMES:
                sys.exit("wasmtime counted other primes")

    return Costs(sieve=median_millis(sieve))


def idle_costs(tally: Path, module: bytes) -> Iterator[tuple[float, float]]:
    """At each of FUNCTION_COUNTS: the platform's percentage of a core, and the MiB of its largest worker."""
    with platform(tally, "none") as (port, folder):
        for number in range(1, max(FUNCTION_COUNTS) + 1):
            send(port, "PUT", f"f{number}", version(module, number))
            send(port, "POST", f"f{number}", b"quiz", b"22")
            if number not in FUNCTION_COUNTS:
                continue

            time.sleep(IDLE_SECONDS / 2)
            before = cpu_seconds(folder)
            time.sleep(IDLE_SECONDS)
            share = (cpu_seconds(folder) - before) / IDLE_SECONDS
            pages = max(int(stat[21]) for command, stat in processes(folder) if b"\0worker" in command)
            yield 100 * share, pages * os.sysconf("SC_PAGE_SIZE") / 2**20


def measure_many(tally: Path, module: bytes) -> None:
    rounds = [list(idle_costs(tally, module)) for _ in range(ROUNDS)]
    print("\n| functions, each called once | idle share of a core, % | memory of their worker, MiB |\n|--:|--:|--:|")
    for count, *costs in zip(FUNCTION_COUNTS, *rounds, strict=True):
        percent, memory = zip(*costs, strict=True)
        row(count, median_and_range(percent, 1), median_and_range(memory))


def measure_plain(tally: Path, older: Path | None, modules: Path) -> None:
    module, primes = ((modules / f"{name}.wasm").read_bytes() for name in ("score", "primes"))
    servers = {f"`{name}`": partial(measure_platform, tally, name, module, primes) for name in ("none", "direct", "pbft")}
    if older:
        servers["`none`, older binary"] = partial(measure_platform, older, "none", module, primes)
    servers |= {name: partial(measure_peer, command) for name, command in PEERS.items()}
    servers["wasmtime, in process"] = partial(measure_wasmtime, primes)
    rounds = [{name: measure() for name, measure in servers.items()} for _ in range(ROUNDS)]

    print("| | deploy, ms | from zero, ms | new module, ms | warm, ms | calls per CPU-second | sieve, ms |")
    print("|---" + "|--:" * len(Costs._fields) + "|")
    for name in servers:
        cells = []
        for figure in Costs._fields:
            values = [getattr(costs[name], figure) for costs in rounds]
            digits = 1 if figure in ("new_module", "warm") else 0
            cells.append("" if None in values else median_and_range(values, digits))
        row(name, *cells)
    measure_many(tally, module)


def absolute(path: str) -> Path:
    return Path(path).resolve()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("tally", type=absolute)
    parser.add_argument("modules", type=absolute)
    parser.add_argument("--http", action="store_true", help="instead compare HTTP functions with plain calls and peers")
    parser.add_argument("--older", type=absolute, help="also measure the plain calls of this binary")
    arguments = parser.parse_args()

    if arguments.http:
        measure_http(arguments.tally, arguments.older, arguments.modules)
    else:
        measure_plain(arguments.tally, arguments.older, arguments.modules)


if __name__ == "__main__":
    main()
