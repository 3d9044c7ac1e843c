#!/usr/bin/env python3
"""From FastAPI's description to a verdict: `descriptions.py TALLY [ARCHIVE]`. Needs `tests/zoo/install`.

Each description in ARCHIVE, a `.tar.zst`, must import, and the result must validate.
"""

import os
import re
import sqlite3
import subprocess
import sys
import tempfile
from contextlib import closing
from pathlib import Path

ZOO = Path(os.environ.get("TALLY_ZOO", Path.home() / ".cache/tally-zoo"))
PYTHON = [f"{ZOO}/python/bin/python", "-B"]
APPS = {"PYTHONPATH": str(Path(__file__).resolve().parent / "apps")}


def tally(folder, *arguments, code=0, environment=None):
    command = [Path(sys.argv[1]).resolve(), "--progress=none", *arguments]
    done = subprocess.run(command, cwd=folder, env=os.environ | (environment or {}), capture_output=True, text=True, check=False)
    assert done.returncode == code, (arguments, done.returncode, done.stdout, done.stderr)
    return done.stdout


def under_a_kill(folder, lossy, code):
    describe = [*PYTHON, "-c", "import json, library; json.dump(library.app.openapi(), open('api.json', 'w'))"]
    subprocess.run(describe, cwd=folder, env=os.environ | APPS, check=True)
    server = [*PYTHON, "-m", "uvicorn", "library:app", "--host", "127.0.0.1", "--port", "{{ port }}"]
    tally(folder, "import", "api.json", "--for", "12s", "--out", "api.toml", "--", *server)
    print("ok:", tally(folder, "run", "api.toml", code=code, environment=APPS | {"LOSSY": lossy}).splitlines()[0], flush=True)

    with closing(sqlite3.connect(Path(folder, "library.db"))) as db:
        assert db.execute("SELECT * FROM books WHERE shelf = 1").fetchall() == [(1, 1, "was here", 7)]
        assert db.execute("SELECT * FROM shelves WHERE id = 1").fetchall() == [(1, "was here")]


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
    for twin, verdict in (("", 0), ("yes", 4)):
        with tempfile.TemporaryDirectory() as work:
            under_a_kill(work, twin, verdict)
    if sys.argv[2:]:
        with tempfile.TemporaryDirectory() as work:
            all_import(work, sys.argv[2])
