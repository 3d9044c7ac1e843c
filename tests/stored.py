#!/usr/bin/env python3
"""Opens the runs and platforms that earlier releases stored:  tests/stored.py TALLY ARCHIVE...

Every run must check as it did and render, and every platform must start and return its answers. Needs `faketime`.
"""

import json
import os
import re
import subprocess
import sys
import tempfile
import time
import urllib.request
from fractions import Fraction
from pathlib import Path

UNSAFE = 4
# The runs with a violation, in the archives that have no file `verdicts`.
UNSAFE_RUNS = {"orders", "forget", "08-sentinel-split-brain", "sqlite-wal", "postgres-repeatable-read", "register-etcd", "queue", "lock"}
WITHOUT_PROXY = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def run(command, expected_code=0, env=None):
    done = subprocess.run(command, capture_output=True, text=True, env=env, timeout=180, check=False)
    assert done.returncode == expected_code, f"{command} exited with {done.returncode}:\n{done.stdout}{done.stderr}"
    return done.stdout.strip()


def check_runs(tally, folder):
    listed = folder / "verdicts"
    codes = dict(line.split() for line in listed.read_text().splitlines()) if listed.exists() else {}
    runs = sorted({path.resolve() for path in folder.glob("runs/*/*Z-*")})
    assert runs, "the archive has no runs"
    for path in runs:
        name = path.parent.name
        run([tally, "check", path], int(codes.get(f"runs/{name}", UNSAFE if name in UNSAFE_RUNS else 0)))
        assert run([tally, "report", path]), f"the report of {name} is empty"
    return len(runs)


def id_and_answer(request):
    if isinstance(request, dict):
        return request["id"], Fraction(request["answer"])
    # The oldest archive lists no answers, and all of its expressions have one form.
    identifier, _key, expression = request
    a, b, c, d, e = map(Fraction, re.fullmatch(r"\((.+)\+(.+)\)\*\((.+)/(.+)\)-(.+)", expression).groups())
    return identifier, (a + b) * (c / d) - e


def check_platform(tally, folder):
    (database,) = folder.glob("state/**/tally.redb")
    requests = json.loads((folder / "accepted.json").read_text())
    # Answers are kept for a day at most, so the clock is set back to a minute after the platform's last write.
    last_write = max(path.stat().st_mtime for path in database.parent.iterdir())
    offset = f"{last_write + 60 - time.time():+.0f}"
    # `faketime` itself would wait for the platform, which outlives `tally up`.
    library = run(["faketime", "-m", "-f", offset, "printenv", "LD_PRELOAD"])
    env = {**os.environ, "TALLY_STATE_DIR": str(database.parents[1])}
    past = {"LD_PRELOAD": library, "FAKETIME": offset, "FAKETIME_DONT_FAKE_MONOTONIC": "1"}
    try:
        url = run([tally, "up", "--wait", "100"], env=env | past)
        for identifier, expected in map(id_and_answer, requests):
            with WITHOUT_PROXY.open(f"{url}/v1/expressions/{identifier}?wait=20s", timeout=60) as response:
                answer = json.load(response)
            assert Fraction(answer["value"]) == expected, f"expected {expected}: {answer}"
        assert run([tally, "calc", "6*7", "--wait", "60"], env=env) == "42"
    finally:
        subprocess.run([tally, "-q", "down"], env=env, check=False)
    return len(requests)


def main(tally, archives):
    for archive in archives:
        with tempfile.TemporaryDirectory() as work:
            folder = Path(work)
            run(["tar", "--extract", "--no-same-owner", "--file", archive, "--directory", folder])
            runs = check_runs(tally, folder)
            platform = f"{check_platform(tally, folder)} answers" if (folder / "state").exists() else "no platform"
        print(f"{Path(archive).name}: {runs} runs, {platform}", flush=True)


if __name__ == "__main__":
    if len(sys.argv) < 3:
        print(__doc__, file=sys.stderr)
        sys.exit(2)
    main(os.path.abspath(sys.argv[1]), sys.argv[2:])
