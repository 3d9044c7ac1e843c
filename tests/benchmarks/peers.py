#!/usr/bin/env python3
"""Compares Tally with the specialised tool of each protocol, in requests per CPU-second of the whole client process.

Tally checks and records every response. With a second binary, that runs in the same rounds. Needs an idle machine, nginx,
Node, Redis, PostgreSQL, openssl, wrk and h2load. Exits with 1 if a ratio misses its aim.
"""

import argparse
import json
import os
import re
import resource
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path
from statistics import median
from typing import Any

from features import free_port, orders, serving, write
from figures import (
    ROUNDS,
    head,
    median_and_range,
    ratio_and_range,
    row,
    unreliable_runs,
)

CONNECTIONS = 16
# PostgreSQL refuses to run as root.
AS_NOBODY = ["setpriv", "--reuid=65534", "--regid=65534", "--clear-groups"] * (os.getuid() == 0)
NGINX = """
daemon off; master_process off; pid nginx.pid;
events {}
http {
  access_log off; keepalive_requests 1000000000; open_file_cache max=9; root .; default_type application/json;
  client_body_temp_path .; proxy_temp_path .; fastcgi_temp_path .; uwsgi_temp_path .; scgi_temp_path .;
  ssl_certificate cert.pem; ssl_certificate_key key.pem; ssl_protocols TLSv1.3;
  server {
    listen 127.0.0.1:PLAIN; listen 127.0.0.1:SECURE ssl; listen 127.0.0.1:SECOND http2;
    location = / { return 200; }
    location = /hello { return 200 hello; }
    # A file is served only to a GET, which `error_page` makes of the call.
    location = /bench.Echo/Call { error_page 405 =200 /message; return 405; }
    location = /message { default_type application/grpc; add_trailer grpc-status 0; }
  }
}
"""
NODE = """
const body = require("fs").readFileSync("small.json");
const respond = (request, response) => response.writeHead(200, {"content-type": "application/json", etag: '"1"'}).end(body);
require("http").createServer(respond).listen(process.argv[2], "127.0.0.1");
require("http2").createServer(respond).listen(process.argv[3], "127.0.0.1");
"""
# Responds after 10 ms, and says at /mean how many nanoseconds it has really taken since the last such request.
DELAYING = """
let [total, count] = [0n, 0n];
require("http2").createServer().on("stream", (stream, headers) => {
  const began = process.hrtime.bigint();
  if (headers[":path"] == "/mean") return stream.end(String(total / count)), ([total, count] = [0n, 0n]);
  setTimeout(() => {
    stream.respond({":status": 204}, {endStream: true});
    total += process.hrtime.bigint() - began, count++;
  }, 10);
}).listen(process.argv[2], "127.0.0.1");
"""


@dataclass
class Case:
    """The same requests for both tools. `count` finds their number in the peer's output, unless one failed."""

    name: str
    target: str
    load: str
    peer: str
    count: str
    aim: float = 0
    users: int = CONNECTIONS


def http(name: str, url: str, check: str, aim: float = 0, streams: int = 0) -> Case:
    """A GET beside wrk, or over HTTP/2 with `streams` on each connection beside h2load."""
    origin, _, path = url.rpartition("/")
    target = f'url = "{origin}"\nhttp = "{2 if streams else 1.1}"' + "\ninsecure = true" * url.startswith("https")
    load = f'request = "GET /{path}"\ncheck = "{check}"'
    if streams:
        peer = f"h2load -c{CONNECTIONS} -m{streams} -D{{seconds}} {url}"
        return Case(name, target, load, peer, r"(\d+) succeeded, 0 failed", aim, CONNECTIONS * streams)
    return Case(name, target, load, f"wrk -t1 -c{CONNECTIONS} -d{{seconds}}s {url}", r"(\d+) requests in .*\nRequests/sec", aim)


def start_nginx(stack: ExitStack) -> list[int]:
    """Its ports for HTTP/1.1, TLS and HTTP/2."""
    ports = {name: free_port() for name in ("PLAIN", "SECURE", "SECOND")}
    certificate = "openssl req -x509 -newkey rsa:2048 -nodes -keyout key.pem -out cert.pem -subj /CN=localhost"
    subprocess.run(certificate.split(), capture_output=True, check=True)
    write("nginx.conf", re.sub("|".join(ports), lambda found: str(ports[found[0]]), NGINX))
    stack.enter_context(serving(ports["SECOND"], "nginx", "-e", "stderr", "-p", ".", "-c", "nginx.conf"))
    return list(ports.values())


def usual_cases(stack: ExitStack) -> Iterator[Case]:
    """Each protocol with its smallest reply."""
    plain, secure, second = start_nginx(stack)
    hello = "status == 200 && body contains 'hello'"
    yield http("HTTP/1.1", f"http://127.0.0.1:{plain}/hello", hello, 1.1)
    yield http("TLS", f"https://127.0.0.1:{secure}/hello", hello, 1.1)
    yield http("HTTP/2, 16 in flight", f"http://127.0.0.1:{second}/hello", hello, 1.0, streams=1)
    yield http("HTTP/2, 160 in flight", f"http://127.0.0.1:{second}/hello", hello, 1.6, streams=10)

    write("echo.proto", 'syntax = "proto3"; package bench; message Text { string text = 1; } service Echo { rpc Call(Text) returns (Text); }')
    write("message", b"\0\0\0\0\x07\x0a\x05hello")
    headers = "-H content-type:application/grpc -H te:trailers"
    yield Case(
        "gRPC",
        f'url = "http://127.0.0.1:{second}"\nproto = "echo.proto"\nready = "bench.Echo/Call"',
        """request = "bench.Echo/Call"\nbody = { text = "hello" }\ncheck = "json('$.text') == 'hello'\"""",
        f"h2load -c{CONNECTIONS} -D{{seconds}} -d message {headers} http://127.0.0.1:{second}/bench.Echo/Call",
        r"(\d+) succeeded, 0 failed",
    )

    port = free_port()
    stack.enter_context(serving(port, "redis-server", "--bind", "127.0.0.1", "--port", str(port), "--save", ""))
    peer = f"redis-benchmark -p {port} -c {CONNECTIONS} -r 1000000 -n {{seconds}}00000 SET key __rand_int__"
    load = 'request = "SET key {{ n }}"\ncheck = "body == \'OK\'"'
    yield Case("Redis", f'url = "redis://127.0.0.1:{port}"', load, peer, r"(\d+) requests completed", 1.5)

    port = free_port()
    Path("data").mkdir(0o700)
    os.chown("data", 65534 if AS_NOBODY else -1, -1)
    subprocess.run([*AS_NOBODY, "initdb", "-Ddata", "-Upostgres", "-Atrust", "--no-sync"], capture_output=True, check=True)
    settings = ["-c", "unix_socket_directories=", "-c", "log_min_messages=panic"]
    stack.enter_context(serving(port, *AS_NOBODY, "postgres", "-D", "data", "-h", "127.0.0.1", "-p", str(port), *settings))
    write("select.sql", "\\set n random(1, 1000000)\nSELECT :n::bigint AS n\n")
    url = f"postgres://127.0.0.1:{port}/postgres"
    peer = f"pgbench -n -U postgres -M prepared -f select.sql -c {CONNECTIONS} -T {{seconds}} {url}"
    load = 'request = "SELECT {{ n }}::bigint AS n"\ncheck = "json(\'$.value\') == n"'
    yield Case("PostgreSQL", f'url = "{url}"', load, peer, r"actually processed: (\d+)", 1.1)


def other_cases(stack: ExitStack) -> Iterator[Case]:
    """Another server, and larger replies."""
    write("small.json", orders(30))
    write("large.json", orders(550))
    plain, secure, _ = start_nginx(stack)
    first, second = free_port(), free_port()
    stack.enter_context(serving(second, "node", write("server.js", NODE), str(first), str(second)))
    check = "body contains 'total'"
    yield http("Node, 3 KB, HTTP/1.1", f"http://127.0.0.1:{first}/", check)
    yield http("Node, 3 KB, HTTP/2, 160 in flight", f"http://127.0.0.1:{second}/", check, streams=10)
    yield http("nginx, 50 KB, HTTP/1.1", f"http://127.0.0.1:{plain}/large.json", check)
    yield http("nginx, 50 KB, TLS", f"https://127.0.0.1:{secure}/large.json", check)


def timed(command: list[str]) -> tuple[str, float]:
    """The output of a command, and its CPU-seconds."""
    before = sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2])
    output = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True, check=False).stdout
    return output, sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2]) - before


def run_peer(case: Case, seconds: int) -> float:
    """Requests per CPU-second."""
    output, cpu = timed(case.peer.format(seconds=seconds).split())
    found = re.search(case.count, output)
    if not found:
        sys.exit(f"error: not every request of `{case.peer}` succeeded: {output}")
    return int(found[1]) / cpu


def run_tally(tally: Path, case: Case, seconds: int) -> tuple[int, float, Any]:
    """The requests, the CPU-seconds, and the trial's report."""
    text = f'version = 1\nname = "e"\nphases = {{ warmup = "0s", measure = "{seconds}s" }}\nsafety.max_rate = "1000000/s"\n'
    text += f'[target]\nconnections = {CONNECTIONS}\n{case.target}\n[[load]]\nname = "a"\nusers = {case.users}\n{case.load}\n'
    with tempfile.TemporaryDirectory(dir=".") as runs:
        output, cpu = timed([str(tally), "--json", "--progress=none", "--runs-dir", runs, "run", write("e.toml", text)])
    try:
        (trial,) = json.loads(output)["experiments"][0]["report"]["trials"]
    except (ValueError, LookupError, TypeError):
        sys.exit(f"error: {case.name} has no trial: {output}")
    counts = trial["summary"]["windows"][0]["counts"]
    if counts["answered"] < counts["sent"]:
        sys.exit(f"error: requests of {case.name} failed: {counts}")
    return counts["answered"], cpu, trial


def compare(case: Case, options: argparse.Namespace) -> bool:
    """Prints the row of a case, and returns whether it meets its aim. Late runs count too: their CPU time is as real."""
    theirs: list[float] = []
    ours: list[list[float]] = [[] for _ in options.tally]
    late = 0
    for number in range(options.rounds):
        theirs.append(run_peer(case, options.seconds))
        # The binaries take turns to go first.
        for index in range(len(ours))[:: -1 if number % 2 else 1]:
            requests, cpu, trial = run_tally(options.tally[index], case, options.seconds)
            ours[index].append(requests / cpu)
            late += index == 0 and not trial["generator"]["valid"]
    ratios = [ratio_and_range(runs, theirs) for runs in ours]
    row(case.name + unreliable_runs(late), case.peer.split()[0], *ratios, median_and_range(ours[0]), median_and_range(theirs))
    return median(ours[0]) >= case.aim * median(theirs)


def compare_threads(stack: ExitStack, options: argparse.Namespace) -> None:
    """A step whose check costs several times what nginx needs to serve it, so that the sending threads are the limit."""
    write("large.json", orders(1_170))
    port, *_ = start_nginx(stack)
    load = """steps = [{ request = "GET /large.json", check = "json('$.items[5].id') == 5" }]"""
    rates: dict[int, list[float]] = {1: [], 2: []}
    for _ in range(options.rounds):
        for threads, runs in rates.items():
            case = Case("threads", f'url = "http://127.0.0.1:{port}"\nthreads = {threads}', load, "", "")
            runs.append(run_tally(options.tally[0], case, options.seconds)[0] / options.seconds)
    head("sending threads", "times one", "requests/s")
    for threads, runs in rates.items():
        row(threads, ratio_and_range(runs, rates[1]), median_and_range(runs))


def compare_gathering(stack: ExitStack, options: argparse.Namespace) -> None:
    """So many users on shared connections that their responses gather, against a server that times itself. Needs curl."""
    port = free_port()
    stack.enter_context(serving(port, "node", write("server.js", DELAYING), str(port)))
    case = Case("gathering", f'url = "http://127.0.0.1:{port}"\nhttp = "2"', 'request = "GET /"', "", "", users=300)
    excess: list[list[float]] = [[] for _ in options.tally]
    for _ in range(options.rounds):
        for tally, runs in zip(options.tally, excess, strict=True):
            reported = run_tally(tally, case, options.seconds)[2]["summary"]["windows"][0]["service"]["mean"]
            own = timed(["curl", "-s", "--http2-prior-knowledge", f"http://127.0.0.1:{port}/mean"])[0]
            runs.append((reported - int(own)) / 1e6)
    head("300 users, a delay of 10 ms", "mean service time beyond the server's own, ms")
    for index, runs in enumerate(excess):
        row("earlier" if index else "Tally", median_and_range(runs, 2))


def main() -> int:
    """Starts the servers, and runs one case after another."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("tally", nargs="+", type=lambda path: Path(path).resolve(), help="the binary, and earlier ones")
    parser.add_argument("--cases", choices=["usual", "other", "threads", "gathering"], default="usual")
    parser.add_argument("--place", choices=["apart", "together"], help="pins servers and clients to a core each, or to one")
    parser.add_argument("--only", default="", metavar="REGEX", help="the cases whose names match")
    parser.add_argument("--rounds", type=int, default=ROUNDS)
    parser.add_argument("--seconds", type=int, default=2)
    options = parser.parse_args()
    os.environ["PATH"] = ":".join([*map(str, Path("/usr/lib/postgresql").glob("*/bin")), os.environ["PATH"], "/usr/sbin"])
    cores = sorted(os.sched_getaffinity(0))
    with ExitStack() as stack:
        folder = stack.enter_context(tempfile.TemporaryDirectory())
        os.chmod(folder, 0o755)
        os.chdir(folder)
        os.environ["TALLY_STATE_DIR"] = f"{folder}/state"
        if options.cases in ("threads", "gathering"):
            (compare_threads if options.cases == "threads" else compare_gathering)(stack, options)
            return 0
        os.sched_setaffinity(0, cores[-1:] if options.place else cores)
        cases = list({"usual": usual_cases, "other": other_cases}[options.cases](stack))
        if options.place == "apart":
            os.sched_setaffinity(0, cores[:1])
        head("requests per CPU-second", "peer", "ratio", *["earlier ratio"] * (len(options.tally) - 1), "Tally", "the peer")
        met = [compare(case, options) for case in cases if re.search(options.only, case.name)]
    return 0 if all(met) else 1


if __name__ == "__main__":
    sys.exit(main())
