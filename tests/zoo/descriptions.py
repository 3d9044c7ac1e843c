#!/usr/bin/env python3
"""From the descriptions of real servers to verdicts: `descriptions.py TALLY [ARCHIVE] [--server NAME]`. Needs `tests/zoo/install`.

Each server's own description is imported, and the result runs unedited: under its kill the correct server must pass, the lossy
twin must be caught, and older items must stay as they were. A server that is not installed is printed as `skipped: NAME why`.
Each description in ARCHIVE, a `.tar.zst`, must import, and the result must validate.
"""

import argparse
import json
import os
import re
import socket
import subprocess
import tempfile
import time
from base64 import b64encode
from contextlib import contextmanager, nullcontext
from dataclasses import dataclass
from pathlib import Path
from urllib.request import ProxyHandler, Request, build_opener

ZOO = Path(os.environ.get("TALLY_ZOO", Path.home() / ".cache/tally-zoo")).resolve()
SERVE = Path(__file__).resolve().parent / "apps/serve"
POSTGRESQL = max(Path("/usr/lib/postgresql").glob("*/bin"), default=Path("/usr/lib/postgresql/VERSION/bin"))
VENV = ZOO / "described/described.txt"
PASS, INCONCLUSIVE, UNSAFE = 0, 3, 4

TOKEN = "a-token-for-the-zoo"
LOGIN = f"zoo:{TOKEN}"
BASIC = f"Basic {b64encode(LOGIN.encode()).decode()}"
# The servers read ZOO_TOKEN. The other names are those that the import chooses.
os.environ.update(TALLY_ZOO=str(ZOO), ZOO_TOKEN=TOKEN, API_TOKEN=TOKEN, API_AUTHORIZATION=f"Token {TOKEN}", API_LOGIN=LOGIN)
# For descriptions that lack their security scheme.
LOG_IN = ["-H", "Authorization: Basic {{ env.API_LOGIN | base64 }}"]


@dataclass
class Run:
    twin: str  # as `apps/serve` names it
    code: int
    flags: list | tuple = ()
    says: tuple = ()


@dataclass
class Server:
    needs: list
    description: str | Path  # a path on the server, or an installed file
    older: list  # for each older item: the method, path and body that provide it, and the path that reads it, filled from the response
    runs: list
    authorization: str = ""
    database: bool = False


NO_NAMED_SERVERS = ["--skip", "PUT /users/{name}/servers/{server_name}"]
VARIABLES = [*LOG_IN, "--only", "/variables", "--rate", "10/s"]
# Kinto responds with 403 for a missing item, which does not show that it was deleted.
NO_DELETE = [*LOG_IN, "--skip", "DELETE"]
SILENCE = {
    "matchers": [{"name": "job", "value": "db", "isRegex": False}],
    "startsAt": "2020-01-01T00:00:00Z",
    "endsAt": "2200-01-01T00:00:00Z",
    "createdBy": "zoo",
    "comment": "was here",
}

SERVERS = {
    "fastapi": Server(
        needs=[ZOO / "python/requirements.txt"],
        description="/openapi.json",
        older=[
            ("GET", "/shelves/1", None, "/shelves/1"),
            # Each start would put a deleted book back, but not with this title.
            ("PUT", "/shelves/1/books/1", {"title": "was changed", "pages": 7}, "/shelves/1/books/1"),
        ],
        runs=[Run("correct", PASS), Run("lossy", UNSAFE)],
    ),
    "django": Server(
        needs=[VENV],
        description="/schema/",
        authorization=f"Token {TOKEN}",
        older=[
            ("POST", "/authors/", {"name": "was here", "email": "user@example.com"}, "/authors/{id}/"),
            ("POST", "/books/", {"author": 1, "title": "was here", "price": "7.00", "published": "2020-01-01"}, "/books/{id}/"),
        ],
        runs=[Run("correct", PASS), Run("lossy", UNSAFE)],
    ),
    # It saves its silences every 15 minutes and when it stops, so it has no correct twin.
    "alertmanager": Server(
        needs=[ZOO / "debian/alertmanager.json"],
        description=ZOO / "debian/alertmanager.json",
        older=[("POST", "/api/v2/silences", SILENCE, "/api/v2/silence/{silenceID}")],
        runs=[Run("stock", UNSAFE)],
    ),
    "jupyterhub": Server(
        needs=[VENV, ZOO / "described/jupyterhub.yml"],
        description=ZOO / "described/jupyterhub.yml",
        authorization=f"Bearer {TOKEN}",
        older=[
            ("POST", "/hub/api/users/was-here", {}, "/hub/api/users/{name}"),
            ("POST", "/hub/api/groups/was-here", {"users": ["was-here"]}, "/hub/api/groups/{name}"),
        ],
        runs=[
            Run("correct", INCONCLUSIVE, says=("server.create-server", "Named servers are not enabled")),
            Run("correct", PASS, NO_NAMED_SERVERS),
            Run("lossy", UNSAFE, NO_NAMED_SERVERS),
        ],
    ),
    "prefect": Server(
        needs=[VENV],
        description="/api/openapi.json",
        authorization=BASIC,
        older=[("POST", "/api/variables/", {"name": "older", "value": "was here"}, "/api/variables/{id}")],
        runs=[Run("correct", PASS, VARIABLES), Run("lossy", UNSAFE, VARIABLES)],
    ),
    "kinto": Server(
        needs=[VENV, POSTGRESQL],
        description="/v1/__api__",
        authorization=BASIC,
        database=True,
        older=[
            ("PUT", "/v1/buckets/older", {}, "/v1/buckets/older"),
            ("PUT", "/v1/buckets/older/collections/older", {"data": {"title": "was here"}}, "/v1/buckets/older/collections/older"),
        ],
        runs=[Run("correct", PASS, NO_DELETE), Run("lossy", UNSAFE, NO_DELETE)],
    ),
}


def tally(folder, *arguments, code=0, environment=None):
    command = [options.tally.resolve(), "--progress=none", *arguments]
    done = subprocess.run(command, cwd=folder, env=os.environ | (environment or {}), capture_output=True, text=True, check=False)
    assert done.returncode == code, f"{arguments} exited with {done.returncode}, not {code}:\n{done.stdout}{done.stderr}"
    return done.stdout


def send(server, port, path, method="GET", body=None):
    headers = {"Content-Type": "application/json", "Authorization": server.authorization}
    request = Request(f"http://127.0.0.1:{port}{path}", None if body is None else json.dumps(body).encode(), headers, method=method)
    with build_opener(ProxyHandler({})).open(request, timeout=120) as response:
        return response.read()


@contextmanager
def serving(name, folder):
    """Runs the correct server on a free port, which it yields once the server listens."""
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    log = folder / f"{name}.log"
    with log.open("w") as out, subprocess.Popen([SERVE, name, "correct", str(port)], cwd=folder, stdout=out, stderr=out) as process:
        try:
            for _ in range(3000):
                with socket.socket() as probe:
                    listens = probe.connect_ex(("127.0.0.1", port)) == 0
                if listens or process.poll() is not None:
                    break
                time.sleep(0.1)
            assert listens, f"{name} did not start:\n{log.read_text()}"
            yield port
        finally:
            process.terminate()


@contextmanager
def postgresql(folder):
    folder.chmod(0o755)  # PostgreSQL runs as another user if this is root
    os.environ["PATH"] = f"{POSTGRESQL}:{os.environ['PATH']}"
    with serving("postgresql", folder) as port:
        os.environ["ZOO_DATABASE_PORT"] = str(port)
        yield


def under_a_kill(name, server, folder):
    with serving(name, folder) as port:
        description = server.description
        if isinstance(description, str):
            description = folder / "description"
            description.write_bytes(send(server, port, server.description))
        paths = [read.format_map(json.loads(send(server, port, path, method, body))) for method, path, body, read in server.older]
        before = [json.loads(send(server, port, path)) for path in paths]

    for run in server.runs:
        tally(folder, "import", description, *run.flags, "--for", "12s", "--out", "api.toml", "--", SERVE, name, run.twin, "{{ port }}")
        report = tally(folder, "run", "api.toml", code=run.code)
        words = " ".join(report.split())
        assert all(text in words for text in run.says), report
        assert run.code != UNSAFE or re.search(r"lost = [1-9]", words), report
        with serving(name, folder) as port:
            after = [json.loads(send(server, port, path)) for path in paths]
        assert after == before, (name, before, after)
        print(f"ok: {name}, {run.twin}:", " ".join(report.splitlines()[0].split()), flush=True)


def all_import(folder, archive):
    subprocess.run(["tar", "--zstd", "-xf", archive, "-C", folder], check=True)
    files = sorted(file for file in Path(folder).iterdir() if file.suffix in (".json", ".yaml", ".yml"))
    assert files
    checked = 0
    for file in files:
        text = tally(folder, "import", file, "--url", "http://127.0.0.1:8080")
        Path(folder, "api.toml").write_text(text)
        tally(folder, "validate", "api.toml", environment=dict.fromkeys(re.findall(r"env\.(\w+)", text), "anything"))
        checked += "[[check]]" in text
    print(f"ok: {len(files)} descriptions, {checked} with a read-back")


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("tally", type=Path)
    parser.add_argument("archive", nargs="?")
    parser.add_argument("--server", action="append", choices=SERVERS, help="only this one; may be repeated")
    options = parser.parse_args()
    for name in options.server or SERVERS:
        server = SERVERS[name]
        if missing := [file for file in server.needs if not file.exists()]:
            print(f"skipped: {name} needs {missing[0]}", flush=True)
            continue
        with tempfile.TemporaryDirectory() as work, postgresql(Path(work)) if server.database else nullcontext():
            under_a_kill(name, server, Path(work))
    if options.archive:
        with tempfile.TemporaryDirectory() as work:
            all_import(work, options.archive)
