"""Runs a binary in a directory and an environment of its own, and collects facts about what it does."""

import json
import re
import shlex
import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from recording import REFUSED, Facts
from server import Request, Server, Service

BAD_INPUT, INCONCLUSIVE = 2, 3
# The reasons of claims that blame the machine.
DISTURBANCES = {"generator-late", "packets-dropped", "crowded", "busy-machine"}
# Keys of `--json` whose presence or contents depend on timing or on the machine.
VOLATILE_KEYS = {"warnings", "host", "memory"}
# Only a command that hangs takes this many seconds.
TIMEOUT = 300
STAND_INS = Path(__file__).resolve().with_name("stand-ins")


class Disturbed(Exception):
    """The machine was too busy for a verdict, so the case shows nothing."""


@dataclass
class Result:
    code: int
    stdout: str

    @property
    def document(self) -> Any:
        """The output of `--json`; empty if there is none."""
        try:
            return json.loads(self.stdout)
        except json.JSONDecodeError:
            return {}


def objects(value: Any, path: str = "$") -> Iterator[tuple[str, dict[str, Any]]]:
    """Every object in a JSON document, with its path. The elements of an array share one path."""
    if isinstance(value, list):
        for element in value:
            yield from objects(element, f"{path}[]")
    elif isinstance(value, dict):
        yield path, value
        for key in sorted(value.keys() - VOLATILE_KEYS):
            yield from objects(value[key], f"{path}.{key}")


class Sandbox(ExitStack):
    def __init__(self, binary: Path, folder: Path) -> None:
        super().__init__()
        self.binary, self.folder = binary, folder
        self.facts: Facts = {}
        self.transcript = ""
        self.server: Server | None = None
        (folder / ".bin").mkdir()
        (folder / ".bin/python3").symlink_to(sys.executable)
        # Neither the user's Docker nor a cluster can be reached from here.
        self.environment = {
            "PATH": f"{folder}/.bin:{STAND_INS}:/usr/bin:/bin",
            "HOME": str(folder),
            "TALLY_STATE_DIR": str(folder / ".state"),
            "KUBECONFIG": str(self.write(".kubeconfig", "")),
            "DOCKER_HOST": f"unix://{folder}/.no-docker",
        }

    def write(self, name: str, content: str | bytes) -> Path:
        """Writes a file. In text, `SERVER` stands for the address of the recording server."""
        path = self.folder / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(content if isinstance(content, bytes) else self.with_address(content).encode())
        return path

    def write_first_valid(self, with_key: str, without_key: str) -> None:
        """Writes `case.toml` with a key that restores earlier behaviour, unless the binary does not know that key."""
        self.write("case.toml", with_key)
        if self.tally("run case.toml --dry-run").code == BAD_INPUT:
            self.write("case.toml", without_key)

    def with_address(self, text: str) -> str:
        return re.sub(r"\bSERVER\b", self.server.address, text) if self.server else text

    def serve(self, service: Service) -> list[Request]:
        """Starts the recording server, and returns the list to which it appends."""
        self.server = self.enter_context(Server(service))
        self.callback(self.server.shutdown)
        return self.server.requests

    def tally(self, arguments: str) -> Result:
        command = [str(self.binary), "--progress", "none", *shlex.split(self.with_address(arguments))]
        done = subprocess.run(
            command, cwd=self.folder, env=self.environment, input="", capture_output=True, text=True, timeout=TIMEOUT, check=False
        )
        self.transcript += f"$ tally {arguments}\n{done.stderr}{done.stdout}exit code {done.returncode}\n"
        result = Result(done.returncode, done.stdout)
        if result.code == INCONCLUSIVE and any(claim.get("reason") in DISTURBANCES for _, claim in objects(result.document)):
            raise Disturbed
        return result

    def note_exit(self, name: str, result: Result) -> bool:
        """Notes the exit code, and returns whether the input was accepted."""
        self.facts[name] = REFUSED if result.code == BAD_INPUT else result.code
        return result.code != BAD_INPUT

    def note_keys(self, name: str, document: Any) -> None:
        for path, found in objects(document):
            if keys := found.keys() - VOLATILE_KEYS:
                self.facts[f"{name} {path}"] = sorted(keys.union(self.facts.get(f"{name} {path}", [])))

    def note_command(self, name: str, arguments: str, *, keys: bool = True) -> Any:
        """Runs a command with `--json`, notes its exit code, the files it wrote and its keys, and returns its document."""
        before = self.files()
        result = self.tally(f"--json {arguments}")
        if self.note_exit(f"{name} exit", result):
            if written := self.files() - before:
                self.facts[f"{name} files"] = sorted({re.sub(r"\d{8}T\d{6}Z-\w+", "RUN", path) for path in written})
            if keys:
                self.note_keys(name, result.document)
        return result.document

    def files(self) -> set[str]:
        paths = (str(path.relative_to(self.folder)) for path in self.folder.rglob("*") if path.is_symlink() or path.is_file())
        return {path for path in paths if not path.startswith(".")}

    def note_requests(self, requests: list[Request], *, ordered: bool = True) -> None:
        lines = [self.describe(request) for request in requests]
        self.facts["requests"] = len(lines)
        for number, line in enumerate(lines if ordered else sorted(lines), 1):
            self.facts[f"request {number}"] = line

    def describe(self, request: Request) -> str:
        """A request in one line, without what differs from run to run. Default headers are shown only by their absence."""
        assert self.server
        defaults = {"host": re.escape(self.server.address), "accept": r"\*/\*", "user-agent": r"tally\b.*", "content-length": r"\d+"}
        headers = sorted(request.headers, key=lambda header: header[0])
        shown = [f"{name}: {value}" for name, value in headers if not (name in defaults and re.fullmatch(defaults[name], value))]
        absent = [f"no {name}" for name in ("host", "accept", "user-agent") if headers and name not in dict(headers)]
        line = " | ".join(filter(None, [f"{request.method} {request.target}", *shown, *absent, request.body]))
        if boundary := request.header("content-type").partition("boundary=")[2]:
            line = line.replace(boundary, "BOUNDARY")
        return line.replace(self.server.address, "SERVER")


Case = Callable[[Sandbox], None]


def to_toml(experiment: dict[str, Any]) -> str:
    """Within a table, a key whose value is `None` is left out."""

    def entry(key: str, value: Any) -> str:
        return f"{json.dumps(key)} = {inline(value)}"

    def inline(value: Any) -> str:
        if isinstance(value, dict):
            return "{ " + ", ".join(entry(*item) for item in value.items() if item[1] is not None) + " }"
        if isinstance(value, list):
            return "[\n" + ",\n".join(map(inline, value)) + "]"
        return json.dumps(value, ensure_ascii=False)

    return "".join(f"{entry(*item)}\n" for item in experiment.items())


def experiment(load: dict[str, Any], target: dict[str, Any] | None = None, **tables: Any) -> str:
    """An experiment on the recording server. Unless the load has a rate, it ends after its `iterations`, however slow the machine."""
    return to_toml(
        {
            "version": 1,
            "name": "case",
            "phases": {"warmup": "0s", "measure": "2m", "drain": "30s"},
            "target": {"url": "http://SERVER", "timeout": "1m", **(target or {})},
            "load": [{"name": "load", **load}],
            **tables,
        }
    )
