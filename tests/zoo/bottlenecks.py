#!/usr/bin/env python3
"""Runs `tally load --find-rate` against servers with a planted limit, and prints what it names as the bottleneck.

Exits with 1 if it names a resource that was not the limit. Needs a quiet machine with at least two CPUs, Redis, nginx, and
Docker with the image of examples/kubernetes/image.sh.
"""

import argparse
import json
import os
import socket
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from http.server import BaseHTTPRequestHandler, HTTPServer, ThreadingHTTPServer
from pathlib import Path

COST_SECONDS = 0.01
POOL = threading.Semaphore(4)
LOCK = threading.Lock()
LOAD = '[[load]]\nname = "a"\nrate = "{rate}/s"\nrequest = "GET /"\n[[expect]]\nthat = "p95(latency) < 200ms"\n'


def compute() -> None:
    """Uses CPU time."""
    end = time.thread_time() + COST_SECONDS
    while time.thread_time() < end:
        sum(range(1000))


def use_pool() -> None:
    """Waits for one of four connections to a slow dependency."""
    with POOL:
        time.sleep(4 * COST_SECONDS)


def hold_lock() -> None:
    """Sleeps under a lock."""
    with LOCK:
        time.sleep(COST_SECONDS)


def sync() -> None:
    """Makes many small writes durable, one at a time."""
    with LOCK, tempfile.TemporaryFile(dir=".") as file:
        for _ in range(20):
            os.write(file.fileno(), b"entry")
            os.fsync(file.fileno())


def query() -> None:
    """Has Redis, whose port is the last argument, run a long script."""
    with socket.create_connection(("127.0.0.1", int(sys.argv[-1]))) as database:
        database.sendall(b'EVAL "for i = 1, 2500000 do end" 0\r\n')
        database.recv(64)


# By limit: the work of a request, the kind of server, and the resources that it is right to name.
LIMITS: dict[str, tuple[Callable[[], None], type[HTTPServer], set[str]]] = {
    "one thread": (compute, HTTPServer, {"thread"}),
    "all cores": (compute, HTTPServer, {"cpus"}),
    "interpreter lock": (compute, ThreadingHTTPServer, {"one-cpu"}),
    "database": (query, ThreadingHTTPServer, {"thread"}),
    "pool": (use_pool, ThreadingHTTPServer, {"none"}),
    "lock": (hold_lock, ThreadingHTTPServer, {"none"}),
    # On a fast disk nothing may be full by itself, and then the sentence must still point to the disk.
    "fsync": (sync, HTTPServer, {"disk", "none"}),
}


def serve(limit: str, port: int) -> None:
    """Runs the server with this limit."""
    work, kind, _ = LIMITS[limit]

    class Handler(BaseHTTPRequestHandler):
        """Does the work, and responds."""

        def do_GET(self) -> None:
            """Any path."""
            work()
            self.wfile.write(b"HTTP/1.0 200 OK\r\nContent-Length: 0\r\n\r\n")

    kind.request_queue_size = socket.SOMAXCONN
    server = kind(("127.0.0.1", port), Handler)
    for _ in range(len(os.sched_getaffinity(0)) - 1 if limit == "all cores" else 0):
        if os.fork() == 0:
            break
    server.serve_forever()


def free_port() -> int:
    """A port on which nothing listens."""
    with socket.create_server(("127.0.0.1", 0)) as free:
        return int(free.getsockname()[1])


@contextmanager
def python_server(limit: str) -> Iterator[str]:
    """Yields the tables of an experiment on the server with this limit."""
    tables = ""
    if limit == "database":
        tables = '[[program]]\nname = "db"\ncommand = ["redis-server", "--bind", "127.0.0.1", "--port", "{{ port }}", "--save", ""]\n'
    command = [sys.executable, os.path.abspath(__file__), "--serve", limit, "{{ port }}", *["{{ port.db }}"] * bool(tables)]
    yield tables + f'[[program]]\nname = "service"\ncommand = {json.dumps(command)}\n[target]\n' + LOAD.format(rate=40)


@contextmanager
def container(_: str) -> Iterator[str]:
    """nginx, which compresses each reply, with a fifth of a CPU."""
    name, port = f"tally-bottleneck-{os.getpid()}", free_port()
    flags = ["--detach", "--pull=never", "--cpus=0.2", f"--name={name}", f"--publish=127.0.0.1:{port}:8080"]
    subprocess.run(["docker", "run", *flags, "checkout:1"], stdout=subprocess.DEVNULL, check=True)
    try:
        yield f'[target]\ncontainer = "{name}"\nheaders.accept-encoding = "gzip"\n' + LOAD.format(rate=20)
    finally:
        subprocess.run(["docker", "rm", "--force", name], stdout=subprocess.DEVNULL, check=False)


@contextmanager
def fast_server(_: str) -> Iterator[str]:
    """Redis, which answers faster than Tally can ask on time."""
    command = '["redis-server", "--bind", "127.0.0.1", "--port", "{{ port }}", "--save", ""]'
    load = LOAD.format(rate=20_000).replace("GET /", "PING")
    yield f'[safety]\nmax_rate = "1000000/s"\n[target]\nprotocol = "redis"\ncommand = {command}\n{load}'


# By limit: how it is planted, and the resources that it is right to name.
PLANTED: dict[str, tuple[Callable[[str], AbstractContextManager[str]], set[str]]] = {
    **{limit: (python_server, right) for limit, (_, _, right) in LIMITS.items()},
    "container's quota": (container, {"cpu-limit"}),
    "generator": (fast_server, {"generator"}),
}


def search(tally: str, limit: str, runs: str) -> bool:
    """Prints the row of one limit, and returns whether Tally named the right resource."""
    plant, right = PLANTED[limit]
    with plant(limit) as tables:
        Path(runs, "limit.toml").write_text('version = 1\nname = "limit"\nphases = { warmup = "0s", measure = "2s" }\n' + tables)
        command = [tally, "run", "limit.toml", "--find-rate", "--json", "--quiet"]
        output = subprocess.run(command, cwd=runs, stdout=subprocess.PIPE, check=False)
    found = json.loads(output.stdout)["capacity"]
    named = found["bottleneck"] or {"resource": "nothing", "sentence": found["sentence"]}
    print(f"| {limit} | {found['holds_at']}/s | `{named['resource']}` | {named['sentence']} |", flush=True)
    points_right = (named["program"] == "db") == (limit == "database") and ("disk" in named["sentence"]) == (limit == "fsync")
    return named["resource"] in right and points_right


def main() -> int:
    """Searches one server after another."""
    if sys.argv[1:2] == ["--serve"]:
        serve(sys.argv[2], int(sys.argv[3]))
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("tally", help="the binary")
    parser.add_argument("--only", action="append", choices=PLANTED, help="a limit; default: all")
    parser.add_argument("--keep", help="a folder for the runs and their pages")
    arguments = parser.parse_args()
    print("| planted limit | holds at | named | sentence |\n|---|--:|---|---|")
    with tempfile.TemporaryDirectory() as runs:
        tally = os.path.abspath(arguments.tally)
        results = [search(tally, limit, arguments.keep or runs) for limit in arguments.only or PLANTED]
    return 0 if all(results) else 1


if __name__ == "__main__":
    sys.exit(main())
