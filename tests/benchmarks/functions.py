#!/usr/bin/env python3
"""Measures users' functions beside their peers:  tests/benchmarks/functions.py TALLY MODULES

MODULES is the folder of tests/functions/build. Needs wasmtime and functions-framework from PyPI, and workerd from npm
on the PATH. Every response is checked.
"""

import contextlib
import http.client
import importlib
import os
import socket
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

CLIENTS = 32
CALLS = 150
REPEATS = 7
LOAD_ROUNDS = 3
IDLE_SECONDS = 10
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


def send(port: int, method: str, name: str, body: bytes, expected: bytes | None = None, times: int = 1) -> None:
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=60)) as connection:
        for _ in range(times):
            connection.request(method, name if name.startswith("/") else f"/v1/functions/{name}", body)
            response = connection.getresponse()
            result = response.read()
            if response.status != 200 or expected not in (None, result):
                sys.exit(f"{method} {name}: {response.status} {result!r}")


def score(port: int, times: int = 1) -> None:
    send(port, "POST", "score", b"quiz", b"22", times)


def version(module: bytes, number: int) -> bytes:
    """A custom section makes it another module."""
    return module + bytes([0, 3, 0]) + number.to_bytes(2)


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
                yield (process / "cmdline").read_bytes(), (process / "stat").read_text().rsplit(")", 1)[1].split()


def cpu_seconds(folder: str) -> float:
    """Including that of children that have ended."""
    return sum(sum(map(int, stat[11:15])) for _, stat in processes(folder)) / os.sysconf("SC_CLK_TCK")


def warm(port: int, folder: str) -> str:
    latency = median_millis(partial(score, port))

    before = cpu_seconds(folder)
    with ThreadPoolExecutor(CLIENTS) as pool:
        list(pool.map(score, [port] * CLIENTS, [CALLS] * CLIENTS))
    return f"{latency:.1f} | {CLIENTS * CALLS / (cpu_seconds(folder) - before):.0f}"


@contextlib.contextmanager
def platform(tally: Path, protocol: str, may_scale: bool = False) -> Iterator[tuple[int, str]]:
    """One set for each layer, as each peer has one process; or the shared pool of a plain `tally up`."""
    with tempfile.TemporaryDirectory() as folder:
        run = partial(subprocess.check_output, cwd=folder, env={**os.environ, "TALLY_STATE_DIR": folder})
        url = run([tally, "-q", "up", *([] if may_scale else ["steady"]), "--protocol", protocol])
        try:
            yield int(os.fsdecode(url).split(":")[-1]), folder
        finally:
            run([tally, "-q", "down"])


def measure_platform(tally: Path, protocol: str, module: bytes, primes: bytes) -> str:
    with platform(tally, protocol) as (port, folder):
        send(port, "PUT", "score", module)
        from_zero = millis(partial(score, port))

        uncached = []
        for number in range(REPEATS):
            send(port, "PUT", "score", version(module, number))
            uncached.append(millis(partial(score, port)))

        send(port, "PUT", "primes", primes)
        sieve = median_millis(partial(send, port, "POST", "primes", LIMIT.encode(), PRIMES))
        return f"{from_zero:.0f} | {statistics.median(uncached):.1f} | {warm(port, folder)} | {sieve:.0f}"


def first_response(server: subprocess.Popen[bytes], port: int) -> None:
    while server.poll() is None:
        with contextlib.suppress(ConnectionError):
            return score(port)
        time.sleep(0.002)
    sys.exit(f"{server.args!r} ended")


@contextlib.contextmanager
def peer(command: str) -> Iterator[tuple[subprocess.Popen[bytes], int, str]]:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        port = listener.getsockname()[1]

    with tempfile.TemporaryDirectory() as folder:
        for name, text in PEER_FILES.items():
            Path(folder, name).write_text(text)
        with subprocess.Popen(command.format(port).split(), cwd=folder) as server:
            try:
                yield server, port, folder
            finally:
                server.terminate()


def measure_peer(command: str) -> str:
    with peer(command) as (server, port, folder):
        return f"{millis(partial(first_response, server, port)):.0f} | | {warm(port, folder)} |"


def under_load(port: int, folder: str, path: str) -> tuple[float, float]:
    """Calls per second, and per CPU-second of the server."""
    before, started = cpu_seconds(folder), time.perf_counter()
    with ThreadPoolExecutor(CLIENTS) as pool:
        list(pool.map(lambda _: send(port, "POST", path, b"quiz", b"22", CALLS), range(CLIENTS)))
    return CLIENTS * CALLS / (time.perf_counter() - started), CLIENTS * CALLS / (cpu_seconds(folder) - before)


def median_loads(port: int, folder: str, *paths: str) -> list[list[float]]:
    """The paths take turns, so that all meet the same pool. The first round lets it scale, and does not count."""
    rounds = [[under_load(port, folder, path) for path in paths] for _ in range(1 + LOAD_ROUNDS)][1:]
    return [[statistics.median(rates) for rates in zip(*loads, strict=True)] for loads in zip(*rounds, strict=True)]


def measure_http(tally: Path, plain: bytes, cgi: bytes) -> None:
    print("\n| free to scale | HTTP calls/s | per CPU-second | plain calls/s | per CPU-second | HTTP / plain, calls/s |")
    print("|---|--:|--:|--:|--:|--:|")
    for protocol in ("none", "direct", "pbft"):
        with platform(tally, protocol, may_scale=True) as (port, folder):
            send(port, "PUT", "score", plain)
            send(port, "PUT", "score-cgi?http=true", cgi)
            web, call = median_loads(port, folder, "/fn/score-cgi", "score")
        rates = " | ".join(f"{rate:.0f}" for rate in (*web, *call))
        print(f"| `{protocol}` | {rates} | {web[0] / call[0]:.2f} |", flush=True)

    for name, command in PEERS.items():
        with peer(command) as (server, port, folder):
            first_response(server, port)
            [(per_second, per_cpu_second)] = median_loads(port, folder, "score")
        print(f"| {name} | {per_second:.0f} | {per_cpu_second:.0f} | | | |", flush=True)


def measure_wasmtime(primes: bytes) -> str:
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

    return f"| | | | {median_millis(sieve):.0f}"


def measure_many(tally: Path, module: bytes) -> None:
    print("\n| functions, each called once | idle share of a core | memory of their worker |\n|--:|--:|--:|")
    with platform(tally, "none") as (port, folder):
        for number in range(1, 1001):
            send(port, "PUT", f"f{number}", version(module, number))
            send(port, "POST", f"f{number}", b"quiz", b"22")
            if number not in (1, 500, 1000):
                continue

            time.sleep(IDLE_SECONDS / 2)
            before = cpu_seconds(folder)
            time.sleep(IDLE_SECONDS)
            share = (cpu_seconds(folder) - before) / IDLE_SECONDS
            pages = max(int(stat[21]) for command, stat in processes(folder) if b"\0worker" in command)
            print(f"| {number} | {100 * share:.1f} % | {pages * os.sysconf('SC_PAGE_SIZE') >> 20} MiB |", flush=True)


def main(tally: Path, modules: Path) -> None:
    module, primes = ((modules / f"{name}.wasm").read_bytes() for name in ("score", "primes"))

    print("| | from zero, ms | new module, ms | warm, ms | calls per CPU-second | sieve, ms |")
    print("|---|--:|--:|--:|--:|--:|")
    for protocol in ("none", "direct", "pbft"):
        print(f"| `{protocol}` | {measure_platform(tally, protocol, module, primes)} |", flush=True)
    for name, command in PEERS.items():
        print(f"| {name} | {measure_peer(command)} |", flush=True)
    print(f"| wasmtime, in process | {measure_wasmtime(primes)} |")

    measure_http(tally, module, (modules / "score-cgi.wasm").read_bytes())
    measure_many(tally, module)


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    main(*(Path(argument).resolve() for argument in sys.argv[1:]))
