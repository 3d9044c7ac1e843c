#!/usr/bin/env python3
"""Times each feature through the command line, on a small and a large input, beside its baseline.

With a second binary, the two run in turn, and the script names what lost more than 5 % and then exits with 1.
Needs nginx, redis-server, curl, zstd, and what disk and network faults need. A new feature is a line in `features`.

A feature that seems to have lost first gets six further rounds, and all its rounds count. With --quick the loads are
shorter, so the start of the process is a larger part of each figure. `--dry-run` grows with the plan because it hashes
the time of every request, and each scenario has its own threads and histograms. The fault disk must see every write, so each
system call costs at least one round trip through FUSE.
"""

import argparse
import gzip
import json
import os
import random
import re
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path
from statistics import median

from figures import head, ratio_and_range, row

TOLERANCE = 1.05
# A feature that seems to have lost runs this many rounds more. All its rounds count.
FURTHER_ROUNDS = 6
# With --quick, no further round begins after this time.
QUICK_SECONDS = 160
TALLY = "tally"
OPERATIONS = Path(__file__).resolve().with_name("operations.py")
OPERATION_SECONDS = "seconds.txt"
NGINX = """
daemon off; master_process off; pid nginx-PORT.pid;
events {}
http {
  access_log off; keepalive_requests 100000000; root www;
  types { application/json json; text/event-stream events; }
  client_body_temp_path .; proxy_temp_path .; fastcgi_temp_path .; uwsgi_temp_path .; scgi_temp_path .;
  client_max_body_size 2m; client_body_buffer_size 2m;
  upstream self { server 127.0.0.1:PORT; keepalive 32; }
  server {
    listen 127.0.0.1:PORT PROTOCOL;
    location /gzip/ { alias www/; gzip_static always; }
    location = / { return 200; }
    location /empty { return 200; }
    location /cookies { add_header Set-Cookie a=$request_id; add_header Set-Cookie b=$request_id; return 200; }
    location /token { return 200 '{"token": "$request_id"}'; }
    # `return` alone would respond before it has read the body.
    location /upload {
      proxy_pass http://self/empty; proxy_http_version 1.1; proxy_pass_request_body off;
      proxy_set_header Content-Length ""; proxy_set_header Connection "";
    }
  }
}
"""


@dataclass(frozen=True)
class Command:
    """What is timed: the CPU time of a whole process, divided by `requests` if there are any."""

    arguments: tuple[str, ...]
    requests: int = 0
    is_elapsed: bool = False
    # It runs `operations.py`, whose time counts instead.
    is_operation: bool = False
    # Runs once before, untimed.
    setup: "Command | None" = None

    def shown(self, seconds: float) -> str:
        if self.is_operation:
            return f"{seconds * 1e6:,.1f} us elapsed"
        if self.requests:
            return f"{seconds / self.requests * 1e6:,.1f} us"
        return f"{seconds * 1e3:,.0f} ms" + " elapsed" * self.is_elapsed


@dataclass
class Feature:
    name: str
    command: Command
    baseline_name: str
    baseline: Command


@dataclass
class Ports:
    http1: int
    http2: int
    redis: int


def write(name: str, content: str | bytes) -> str:
    Path(name).write_bytes(content.encode() if isinstance(content, str) else content)
    return name


def experiment(target: str, load: str, rest: str = "", measure: str = "2m") -> str:
    """Writes an experiment with one load, and returns its file. Equal experiments share a file, so they are timed once."""
    text = f'version = 1\nname = "e"\nphases.measure = "{measure}"\nsafety.max_rate = "1000000/s"\n{target}\n'
    text += f'[[load]]\nname = "a"\n{load}\n{rest}\n'
    return write(f"e{abs(hash(text)):x}.toml", text)


def url(port: int, more: str = "") -> str:
    return f'[target]\nurl = "http://127.0.0.1:{port}"\n{more}'


def closed_loop(target: str, requests: int, load: str, rest: str = "") -> Command:
    return Command((TALLY, "run", experiment(target, f"users = 16\niterations = {requests}\n{load}", rest)), requests)


def own_nginx() -> str:
    """The key with which Tally starts nginx."""
    write("own.conf", NGINX.replace("PROTOCOL", ""))
    start = "sed s/PORT/$0/g own.conf >own-$0.conf && exec nginx -e stderr -p . -c own-$0.conf"
    return f'command = ["sh", "-c", "{start}", "{{{{ port }}}}", "{{{{ folder }}}}"]\n'


def operations(count: int, arguments: list[str], more: str) -> Command:
    """Runs `operations.py` as the setup of an nginx. `more` continues the table of that program."""
    setup = json.dumps([[sys.executable, str(OPERATIONS), OPERATION_SECONDS, str(count), *arguments]])
    program = f'[[program]]\nname = "web"\n{own_nginx()}setup = {setup}\n{more}'
    return Command((TALLY, "run", experiment(program, 'rate = "100/s"\nrequest = "GET /"', measure="100ms")), is_operation=True)


def python(program: str, file: str) -> Command:
    return Command((sys.executable, "-c", program, file))


def orders(count: int) -> str:
    draw = random.Random(count)
    items = [
        {"id": n, "sku": f"{draw.getrandbits(64):016x}", "price": draw.randrange(10_000) / 100, "paid": n % 2 == 0, "tags": ["new", "eu"]}
        for n in range(count)
    ]
    return json.dumps({"status": "ok", "items": items, "total": count})


def bodies(ports: Ports, size: str, items: int, requests: int) -> Iterator[Feature]:
    file = f"{items}.json"
    write(f"www/{file}.gz", gzip.compress(Path(write(f"www/{file}", orders(items))).read_bytes()))
    get, target = f'request = "GET /{file}"', url(ports.http1)
    plain = closed_loop(target, requests, get)
    path = "json('$.items[5].id') == 5"
    for name, load in {
        "`contains`": f"{get}\ncheck = \"body contains 'total'\"",
        "one JSONPath": f'{get}\ncheck = "{path}"',
        "three JSONPaths": f"{get}\ncheck = \"{path} && json('$.status') == 'ok' && count('$.items') == {items}\"",
        "a JSONPath filter": f"{get}\ncheck = \"json('$.items[?@.id == 5].paid') == false\"",
        "a JSONPath wildcard": f"{get}\ncheck = \"json('$.items[*].id') contains {items - 1}\"",
        "a check and a capture": f"steps = [{{ {get}, check = \"{path}\", capture.total = \"json('$.total')\" }}]",
        "gzip, status only": f'request = "GET /gzip/{file}"',
    }.items():
        yield Feature(f"{name}, {size}", closed_loop(target, requests, load), "status only", plain)
    yield Feature(f"HTTP/2, {size}", closed_loop(url(ports.http2, 'http = "2"'), requests, get), "HTTP/1.1", plain)


def streams(ports: Ports, events: int, requests: int) -> Iterator[Feature]:
    text = "".join(f'data: {{"n": {n}, "text": "word {n}"}}\n\n' for n in range(events))
    write(f"www/{events}.events", text)
    get = f'request = "GET /{events}.events"'
    counted = closed_loop(url(ports.http1), requests, get)
    searched = closed_loop(url(ports.http1), requests, f"{get}\ncheck = \"count('$[?@.data.n == 5]') == 1\"")
    write(f"www/{events}.txt", text)
    download = closed_loop(url(ports.http1), requests, f'request = "GET /{events}.txt"')
    yield Feature(f"counting {events:,} events", counted, "a download", download)
    yield Feature(f"a JSONPath filter, {events:,} events", searched, "counting them", counted)


def sessions(ports: Ports, requests: int) -> Iterator[Feature]:
    def run(first: str, second: str) -> Command:
        command = closed_loop(url(ports.http1), requests // 2, f"steps = [{{ {first} }}, {{ {second} }}]")
        return Command(command.arguments, requests)

    empty, cookies = 'request = "GET /empty"', 'request = "GET /cookies"'
    yield Feature("two new cookies in each response", run(cookies, cookies), "none", run(empty, empty))
    login = "request = 'GET /token', capture.token = \"json('$.token')\""
    tokens = run(login, empty + ', headers.authorization = "Bearer {{ token }}"')
    yield Feature("a new token in each iteration", tokens, "none", run(empty, empty))


def transfers(ports: Ports, size: str, length: int, requests: int) -> Iterator[Feature]:
    file = write(f"www/{length}.bin", random.Random(length).randbytes(length))
    get, target = f'request = "GET /{length}.bin"', url(ports.http1)
    upload = closed_loop(target, requests, f'request = "POST /upload"\nbody_file = "{file}"')
    yield Feature(f"an upload, {size}", upload, "a download", closed_loop(target, requests, get))

    # Both include the CPU time of the server, which Tally starts.
    program = f"[target]\n{own_nginx()}"
    # Only a fault puts the relay in the path.
    fault = '[[fault]]\nname = "f"\nkind = "slow"\ndelay = "1ms"\nat = "0s"\nfor = "10ms"'
    relayed = closed_loop(program + 'links = "proxy"', requests, get, fault)
    yield Feature(f"the relay, {size}", relayed, "direct", closed_loop(program, requests, get))


def disks() -> Iterator[Feature]:
    # Only a fault puts the data on Tally's file system.
    fault = '[[fault]]\nname = "f"\nkind = "disk-slow"\ndelay = "1ms"\nat = "0s"\nfor = "10ms"'
    for name, operation, size, count in [
        ("appending 200 B", "append", 200, 5_000),
        ("appending 1 MB", "append", 1_000_000, 50),
        ("syncing 200 B", "sync", 200, 300),
        ("creating and deleting", "create", 200, 1_000),
    ]:
        ours, host = (operations(count, [operation, "{{ folder }}", str(size)], more) for more in (fault, ""))
        yield Feature(f"the fault disk, {name}", ours, "the host's", host)


def switch(size: str, length: int, count: int) -> Iterator[Feature]:
    """The setup runs in the namespace of the first node. It downloads what `transfers` has written."""
    nodes = 'count = 2\n[target]\nlinks = "namespaces"'
    direct, switched = (operations(count, ["get", f"{{{{ port.web-{node} }}}}", str(length)], nodes) for node in (0, 1))
    yield Feature(f"the switch, {size}", switched, "direct", direct)


def plans(ports: Ports, measure: str) -> Iterator[Feature]:
    file = experiment(url(ports.http1), 'rate = "10000/s"\nrequest = "GET /empty"', measure=measure)
    for name, arguments in {"`validate`": ("validate", file), "`--dry-run`": ("run", file, "--dry-run")}.items():
        yield Feature(f"{name}, {measure} at 10,000/s", Command((TALLY, *arguments)), "`--version`", Command((TALLY, "--version")))


def steps(ports: Ports, count: int) -> Iterator[Feature]:
    listed = ",\n".join(f'{{ request = "GET /empty/{n}" }}' for n in range(count))
    file = experiment(url(ports.http1), f"users = 1\nsteps = [{listed}]")
    parser = python("import sys, tomllib; tomllib.load(open(sys.argv[1], 'rb'))", file)
    yield Feature(f"`validate`, {count:,} steps", Command((TALLY, "validate", file)), "Python's `tomllib`", parser)
    requests = Command(("curl", "-sf", f"http://127.0.0.1:{ports.http1}/empty/[1-{count}]"))
    yield Feature(f"`--once`, {count:,} steps", Command((TALLY, "run", file, "--once")), "curl", requests)


def scenarios(ports: Ports, count: int) -> Iterator[Feature]:
    def run(loads: int) -> Command:
        load = f'rate = "{200 / loads}/s"\nsteps = [{{ request = "GET /empty/a" }}, {{ request = "GET /empty/b" }}]'
        others = "".join(f'[[load]]\nname = "a{n}"\n{load}\n' for n in range(1, loads))
        return Command((TALLY, "run", experiment(url(ports.http1), load, others, "4s")))

    yield Feature(f"1,600 requests in {count} scenarios", run(count), f"in {count // 10}", run(count // 10))


def files(ports: Ports, count: int) -> Iterator[Feature]:
    def load(name: str, header: str) -> Command:
        draw = random.Random(count)
        targets = write(f"{name}-{count}.txt", "".join(f"GET /empty/{n}\n{header}{draw.getrandbits(80):x}\n\n" for n in range(count)))
        return Command((TALLY, "load", f"http://127.0.0.1:{ports.http1}", "--targets", targets, "--for", "100ms"))

    yield Feature(f"{count:,} targets with tokens", load("tokens", "Authorization: Bearer Qx"), "without", load("plain", "Accept: a/"))

    table = write(f"{count}.csv", "user,city\n" + "".join(f"u{n},c{n}\n" for n in range(10 * count)))
    file = experiment(url(ports.http1), f'rate = "1000/s"\ndata = "{table}"\nrequest = "GET /empty/{{{{ row.user }}}}"')
    reader = python("import csv, sys; list(csv.reader(open(sys.argv[1])))", table)
    yield Feature(f"a table of {10 * count:,} rows", Command((TALLY, "validate", file)), "Python's `csv`", reader)


def descriptions(ports: Ports, resources: int) -> Iterator[Feature]:
    fields = {f"field{n}": {"type": "string", "description": "What the field means. " * 8} for n in range(40)}
    schemas, paths = {}, {}
    for n in range(resources):
        schemas[f"Kind{n}"] = {"type": "object", "required": ["name"], "properties": {"id": {"type": "integer"}, "name": {"type": "string"}, **fields}}
        body = {"description": "it", "content": {"application/json": {"schema": {"$ref": f"#/components/schemas/Kind{n}"}}}}
        key = {"name": "id", "in": "path", "required": True, "schema": {"type": "integer"}}
        paths[f"/kinds{n}"] = {"post": {"requestBody": body, "responses": {"201": body}}}
        paths[f"/kinds{n}/{{id}}"] = {"get": {"parameters": [key], "responses": {"200": body}}}
    servers = [{"url": f"http://127.0.0.1:{ports.http1}"}]
    text = json.dumps({"openapi": "3.0.3", "info": {"title": "kinds", "version": "1"}, "servers": servers, "paths": paths, "components": {"schemas": schemas}})
    file = write(f"openapi-{resources}.json", text)
    reader = python("import json, sys; json.load(open(sys.argv[1]))", file)
    yield Feature(f"`import` of a description of {len(text) / 1e6:.1f} MB", Command((TALLY, "import", file)), "Python's `json`", reader)


def recordings(ports: Ports, count: int) -> Iterator[Feature]:
    def entry(n: int) -> dict[str, object]:
        headers = [{"name": "accept", "value": "application/json"}]
        request = {"method": "GET", "url": f"http://127.0.0.1:{ports.http1}/empty/{n}", "headers": headers}
        response = {"status": 200, "headers": [], "content": {"mimeType": "application/json", "text": orders(80)}}
        return {"startedDateTime": "2026-01-01T00:00:00Z", "time": 1, "request": request, "response": response}

    text = json.dumps({"log": {"version": "1.2", "entries": [entry(n) for n in range(count)]}})
    file = write(f"{count}.har", text)
    reader = python("import json, sys; json.load(open(sys.argv[1]))", file)
    yield Feature(f"`import` of a HAR of {len(text) / 1e6:.1f} MB", Command((TALLY, "import", file)), "Python's `json`", reader)


def stored_runs(ports: Ports, milliseconds: int) -> Iterator[Feature]:
    name = f"stored-{milliseconds}"
    address = f"http://127.0.0.1:{ports.http1}/empty"
    run = Command((TALLY, "load", address, "--rate", "10000/s", "--for", f"{milliseconds}ms", "--name", name))
    check, report = (Command((TALLY, verb, name), setup=run) for verb in ("check", "report"))
    yield Feature(f"`check`, {10 * milliseconds:,} requests", check, "`report`", report)


def verdicts(ports: Ports, requests: int) -> Iterator[Feature]:
    """`check` does what a run does between its load and its verdict."""
    run = closed_loop(url(ports.http1), requests, 'request = "GET /empty"')
    name = f"judged-{requests}"
    run = Command((*run.arguments, "--set", f"name={name}"), requests)
    unpack = Command(("zstd", "-tq", f"runs-0/{name}/latest/trials/0001/history.jsonl.zst"), setup=run)
    yield Feature(f"a verdict on {requests:,} requests", Command((TALLY, "check", name), setup=run), "`zstd -t`", unpack)


def read_backs(ports: Ports, writes: int) -> Iterator[Feature]:
    def run(rest: str) -> Command:
        load = f'users = 4\niterations = {writes}\nrequest = "SET {{{{ id }}}} {{{{ id }}}}"'
        return Command((TALLY, "run", experiment(f'[target]\nurl = "redis://127.0.0.1:{ports.redis}"', load, rest)), is_elapsed=True)

    check = '[[check]]\nname = "kept"\nwhen = "after"\nrequest = "GET {{ id }}"\nthat = "body == id"'
    yield Feature(f"a read-back, {writes:,} writes", run(check), "without", run(""))


def features(ports: Ports, is_quick: bool) -> Iterator[Feature]:
    scale = 1 if is_quick else 10
    yield from bodies(ports, "1 KB", 11, 8_000 * scale)
    yield from bodies(ports, "108 KB", 1_170, 600 * scale)
    yield from streams(ports, 20, 3_000 * scale)
    yield from streams(ports, 2_000, 200 * scale)
    yield from sessions(ports, 6_000 * scale)
    yield from transfers(ports, "1 KB", 1_000, 4_000 * scale)
    yield from transfers(ports, "1 MB", 1_000_000, 300 * scale)
    yield from disks()
    yield from switch("1 KB", 1_000, 2_000)
    yield from switch("1 MB", 1_000_000, 200)
    for measure in ("10s", "10m" if is_quick else "1h"):
        yield from plans(ports, measure)
    for count in (10, 1_000):
        yield from steps(ports, count)
    for count in (40,) if is_quick else (40, 400):
        yield from scenarios(ports, count)
    for count in (100, 10_000):
        yield from files(ports, count)
    for resources in (10, 1_100):
        yield from descriptions(ports, resources)
    for count in (10, 1_000):
        yield from recordings(ports, count)
    for milliseconds in (100, 3_000):
        yield from stored_runs(ports, milliseconds)
    yield from verdicts(ports, 100_000 * scale)
    for writes in (100, 2_000 * scale):
        yield from read_backs(ports, writes)


def measure(command: Command, tally: Path, runs: str) -> float:
    """Seconds. A command whose requests did not all succeed ends the benchmark."""
    arguments = list(command.arguments)
    if arguments[0] == TALLY:
        arguments[:1] = [str(tally), "--json", "--progress", "none", "--runs-dir", runs]
    with tempfile.TemporaryFile() as output, tempfile.TemporaryFile() as errors:
        began = time.monotonic()
        process = subprocess.Popen(arguments, stdout=output, stderr=errors)
        _, status, usage = os.wait4(process.pid, 0)
        elapsed = time.monotonic() - began
        process.returncode = os.waitstatus_to_exitcode(status)
        output.seek(0)
        errors.seek(0)
        # With 3, the generator was late, or a short fault proved nothing.
        is_done = process.returncode in (0, 3)
        if is_done and command.requests:
            (trial,) = json.load(output)["experiments"][0]["report"]["trials"]
            counts = next(window["counts"] for window in trial["summary"]["windows"] if window["name"] == "always")
            is_done = counts["answered"] == command.requests
        if not is_done:
            print(f"error: {' '.join(arguments)} failed: {errors.read().decode()}{output.read(2_000).decode()}", file=sys.stderr)
            sys.exit(2)
    if command.is_operation:
        result = Path(OPERATION_SECONDS)
        seconds = float(result.read_text())
        result.unlink()
        return seconds
    return elapsed if command.is_elapsed else usage.ru_utime + usage.ru_stime


class Timings:
    """The seconds of each command, by binary and round."""

    def __init__(self, binaries: list[Path]) -> None:
        self.binaries = binaries
        self.seconds: dict[Command, list[list[float]]] = {}
        self.prepared: set[Command] = set()

    def add_round(self, command: Command) -> None:
        arms = list(enumerate(self.binaries if command.arguments[0] == TALLY else self.binaries[:1]))
        if command.setup and command.setup not in self.prepared:
            self.prepared.add(command.setup)
            for index, tally in enumerate(self.binaries):
                measure(command.setup, tally, f"runs-{index}")
        seconds = self.seconds.setdefault(command, [[] for _ in arms])
        # They take turns to go first.
        for index, tally in arms[:: -1 if len(seconds[0]) % 2 else 1]:
            seconds[index].append(measure(command, tally, f"runs-{index}"))

    def median(self, command: Command, binary: int = 0) -> float:
        return median(self.seconds[command][binary])

    def has_lost(self, command: Command) -> bool:
        return len(self.seconds[command]) == 2 and self.median(command) > TOLERANCE * self.median(command, 1)


def free_port() -> int:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return int(listener.getsockname()[1])


@contextmanager
def serving(port: int, *command: str) -> Iterator[None]:
    with subprocess.Popen(command, stdout=subprocess.DEVNULL) as server:
        try:
            while server.poll() is None:
                with socket.socket() as probe:
                    if probe.connect_ex(("127.0.0.1", port)) == 0:
                        break
                time.sleep(0.01)
            yield
        finally:
            server.terminate()


def start_servers(stack: ExitStack) -> Ports:
    ports = Ports(free_port(), free_port(), free_port())
    Path("www").mkdir()
    for port, protocol in ((ports.http1, ""), (ports.http2, "http2")):
        file = write(f"{port}.conf", NGINX.replace("PORT", str(port)).replace("PROTOCOL", protocol))
        stack.enter_context(serving(port, "nginx", "-e", "stderr", "-p", ".", "-c", file))
    stack.enter_context(serving(ports.redis, "redis-server", "--bind", "127.0.0.1", "--port", str(ports.redis), "--save", ""))
    return ports


def print_table(chosen: list[Feature], timings: Timings) -> None:
    is_comparison = len(timings.binaries) == 2
    head("feature", "Tally", "baseline", "times the baseline", *(["old", "times the old"] if is_comparison else []))
    for feature in chosen:
        ours, baseline = timings.median(feature.command), timings.median(feature.baseline)
        cells = [feature.command.shown(ours), f"{feature.baseline_name}: {feature.baseline.shown(baseline)}", f"{ours / baseline:.1f}"]
        if is_comparison:
            cells += [feature.command.shown(timings.median(feature.command, 1)), ratio_and_range(*timings.seconds[feature.command])]
        row(feature.name, *cells)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("tally", type=Path)
    parser.add_argument("old", type=Path, nargs="?", help="an earlier binary")
    parser.add_argument("--quick", action="store_true", help="shorter loads and two rounds: at most three minutes")
    parser.add_argument("--only", default="", metavar="REGEX", help="the features whose names match")
    parser.add_argument("--one-core", action="store_true", help="Tally and the servers share a core")
    options = parser.parse_args()
    timings = Timings([binary.resolve() for binary in (options.tally, options.old) if binary])
    deadline = time.monotonic() + (QUICK_SECONDS if options.quick else float("inf"))
    if options.one_core:
        os.sched_setaffinity(0, [min(os.sched_getaffinity(0))])

    with ExitStack() as stack:
        folder = stack.enter_context(tempfile.TemporaryDirectory())
        os.chdir(folder)
        os.environ["TALLY_STATE_DIR"] = f"{folder}/state"
        chosen = [feature for feature in features(start_servers(stack), options.quick) if re.search(options.only, feature.name)]
        if not chosen:
            parser.error("no feature matches --only")
        # A baseline that Tally runs can lose too.
        names = {feature.baseline: f"the baseline of {feature.name}" for feature in reversed(chosen)}
        names |= {feature.command: feature.name for feature in chosen}

        for round_number in range(2 if options.quick else 5):
            for command in names:
                if round_number == 0 or time.monotonic() < deadline:
                    timings.add_round(command)
        suspects = list(filter(timings.has_lost, names))
        for command in suspects * FURTHER_ROUNDS:
            if time.monotonic() < deadline:
                timings.add_round(command)

    print_table(chosen, timings)
    losers = list(filter(timings.has_lost, suspects))
    for command in losers:
        new, old = timings.seconds[command]
        print(f"lost more than 5 %: {names[command]}: {ratio_and_range(new, old)} in {len(new)} rounds")
    sys.exit(1 if losers else 0)


if __name__ == "__main__":
    main()
