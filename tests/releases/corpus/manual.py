"""The examples and the manual of each release.

They name programs, hosts and clusters that are not ours, so they are only dry-run. Their loads of HTTP and Redis are also
sent to the recording server, without their target, programs and faults.
"""

import hashlib
import json
import os
import re
import shlex
import tomllib
from collections.abc import Iterator
from functools import partial
from itertools import takewhile
from pathlib import Path
from typing import Any

from recording import FOLDER
from sandbox import BAD_INPUT, INCONCLUSIVE, Case, Sandbox, experiment, objects, to_toml
from server import Request, Response

from corpus.platform import module

# The texts of all releases, each once, after a line `==> PATH RELEASE...`.
TEXTS = FOLDER / "texts.txt"
COMMANDS = "commands"
FILE_KEYS = ("data", "proto", "compose", "manifest", "body_file", "scaler")

# What the manual leaves to its reader.
READERS_FILES: dict[str, str | bytes] = {
    "users.csv": "name,password\n" + "".join(f"user{number},made-up-{number}\n" for number in range(200)),
    "compose.yaml": "services:\n  etcd-0:\n  etcd-1:\n",
    "mine.py": "#!/bin/sh\n",
    "score.wasm": module(),
    "orders.proto": """syntax = "proto3"; package shop; message Order { string key = 1; int32 amount = 2; }
        service Orders { rpc Create(Order) returns (Order); rpc Get(Order) returns (Order); }""",
}
# The rest of an experiment of which a page shows a part.
HEAD = {"version": 1, "name": "whole", "trials": 6, "phases": {"measure": "2m"}}
LOAD = {"name": "background", "rate": "1/s", "request": "GET /"}
SURROUNDINGS: list[dict[str, Any]] = [
    {"load": [LOAD], "target": {"command": ["./server", "{{ port }}", "{{ folder }}"]}},
    {"load": [LOAD], "target": {"workload": "shop/deployment/checkout"}, "safety": {"contexts": ["kind-shop"]}},
    {"load": [{**LOAD, "request": None, "expr": ["1+2"]}]},
]


def read_texts() -> dict[tuple[str, str], set[str]]:
    """The releases that have each path and text."""
    parts = re.split(r"^==> (\S+) (.*)\n", TEXTS.read_text(), flags=re.MULTILINE)
    return {(path, text): set(releases.split()) for path, releases, text in zip(parts[1::3], parts[2::3], parts[3::3], strict=True)}


def named_files(path: str, text: str) -> list[str]:
    names = (table.get(key) for _, table in objects(tomllib.loads(text)) for key in FILE_KEYS)
    return [os.path.normpath(Path(path).parent / name) for name in names if isinstance(name, str)]


def texts_of(sources: Path) -> Iterator[tuple[str, str]]:
    for file in sources.glob("examples/**/*.toml"):
        path = str(file.relative_to(sources))
        for name in (path, *named_files(path, file.read_text())):
            if (sources / name).is_file():
                yield name, (sources / name).read_text()
    commands = set()
    for page in [sources / "README.md", *sources.glob("docs/**/*.md")]:
        for language, block in re.findall(r"^```(\w+)\n(.*?)^```", page.read_text(), re.MULTILINE | re.DOTALL):
            if language == "toml":
                yield str(page.relative_to(sources)), block
            elif language == "sh":
                commands.update(re.findall(r"^tally (.*)", block.replace("\\\n", ""), re.MULTILINE))
    yield COMMANDS, "".join(f"{command}\n" for command in sorted(commands))


def collect(release: str, sources: Path) -> None:
    """Copies a release's texts, because a shallow clone does not have them."""
    texts = {key: releases - {release} for key, releases in read_texts().items()}
    for key in texts_of(sources):
        texts.setdefault(key, set()).add(release)
    TEXTS.write_text("".join(f"==> {path} {' '.join(sorted(found))}\n{text}" for (path, text), found in sorted(texts.items()) if found))


def parse_commands(text: str, sandbox: Sandbox) -> None:
    """With `--help` as its last flag, a command is parsed but not run. Parsing would resolve the name of a host."""
    for line in text.replace("HOST:", "127.0.0.1:").splitlines():
        command = shlex.join(takewhile(lambda word: word not in ("--", ">", "|", "&&"), shlex.split(line, comments=True)))
        sandbox.note_exit(command, sandbox.tally(f"{command} --help"))


def dry_run(file: str, text: str, sandbox: Sandbox) -> None:
    part = tomllib.loads(text)
    for whole in [text] if "version" in part else [to_toml(HEAD | rest | part) for rest in SURROUNDINGS]:
        sandbox.write(file, whole)
        result = sandbox.tally(f"run {file} --dry-run")
        if result.code != BAD_INPUT:
            break
    if sandbox.note_exit("dry run exit", result):
        sandbox.facts["fingerprint"] = " ".join(re.findall(r"\b([0-9a-f]{8})[0-9a-f]{24}\b", result.stdout))


def respond(posted: dict[str, Any], request: Request) -> Response:
    """Has what the scenarios of the manual capture, and the fields that they have posted."""
    if not request.headers:
        return Response(body="OK")
    if '"stream":true' in request.body:
        events = b'data: {"choices": [{"finish_reason": "stop"}]}\n\ndata: [DONE]\n\n'
        return Response(200, events, {"content-type": "text/event-stream"})
    if request.body.startswith("{"):
        posted |= json.loads(request.body)
    lists = {"items": [{"id": 3, "stock": 1}], "files": [{"name": "a b"}], "results": [1, 2, 3]}
    return Response(body={"id": 7, "state": "done", "code": "made-up-code", "access_token": "made-up-token", **lists, **posted})


def send_loads(file: str, text: str, sandbox: Sandbox) -> None:
    # An id and the time are new in every run, whereas random numbers follow from the seed.
    tables = tomllib.loads(re.sub(r"\{\{ (id\b|now\b[^|}]*)", "{{ random(1000, 9999) ", text))
    target = tables.get("target", {})
    protocol = target.get("protocol") or ("postgres" if "postgres:" in str(target.get("url")) else "http")
    if protocol not in ("http", "redis") or target.keys() & {"driver", "proto"}:
        return
    # A whole URL would lead away from the recording server.
    loads = [load for load in tables.get("load", []) if load.keys() & {"request", "steps"} and "://" not in str(load)]
    if not loads:
        return
    for _, step in objects(loads):
        step.pop("effect", None)
        if "think" in step:
            step["think"] = "1ms"
    requests = sandbox.serve(partial(respond, {}))
    whole = tomllib.loads(experiment({}, {"url": f"{protocol}://SERVER", "headers": target.get("headers")}))
    sandbox.write(file, to_toml(whole | {"load": loads, "phases": {"measure": "10m"}}))
    # With some seeds, a scenario takes no step.
    for seed in range(1, 10):
        result = sandbox.tally(f"run {file} --once --seed {seed} --json")
        if result.code != INCONCLUSIVE:
            break
    if sandbox.note_exit("once exit", result):
        sandbox.note_requests(requests, ordered=False)


def try_experiment(path: str, text: str, files: dict[str, str], sandbox: Sandbox) -> None:
    is_example = path.endswith(".toml")
    for name, content in (files if is_example else READERS_FILES).items():
        sandbox.write(name, content).chmod(0o755)
    sandbox.environment |= dict.fromkeys(re.findall(r"\benv\.([A-Z_]+)\b(?! \| default)", text), "made-up-value")
    file = path if is_example else "case.toml"
    dry_run(file, text, sandbox)
    send_loads(file, text, sandbox)


def digest(value: Any) -> str:
    return hashlib.sha256(json.dumps(value, sort_keys=True).encode()).hexdigest()[:6]


def cases(release: str) -> dict[str, Case]:
    """A name ends with a digest of the inputs, so that a case that several releases share is run once."""
    texts = [key for key, releases in read_texts().items() if release in releases]
    found: dict[str, Case] = {}
    for path, text in texts:
        if path == COMMANDS:
            found[f"manual/{path}#{digest(text)}"] = partial(parse_commands, text)
        elif path.endswith((".toml", ".md")):
            names = named_files(path, text)
            files = {name: content for name, content in texts if name in names}
            found[f"manual/{path}#{digest([text, files])}"] = partial(try_experiment, path, text, files)
    return found
