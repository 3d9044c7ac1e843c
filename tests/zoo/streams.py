#!/usr/bin/env python3
"""Loads server-sent events from sse-starlette, the MCP SDK and Node: `streams.py TALLY`. Needs `tests/zoo/install`."""

import json
import os
import subprocess
import sys
import tempfile
from pathlib import Path

APPS = Path(__file__).resolve().parent / "apps"
ZOO = Path(os.environ.get("TALLY_ZOO", Path.home() / ".cache/tally-zoo"))
os.environ["PATH"] = f"{ZOO}/nodejs/bin:{os.environ['PATH']}"
UVICORN = [f"{ZOO}/python/bin/python", "-B", "-m", "uvicorn", "--app-dir", str(APPS), "--port", "{{ port }}"]
PYTHON = f"command = {json.dumps([*UVICORN, 'events:app'])}"
NODE = f"command = {json.dumps(['node', str(APPS / 'events.js'), '{{ port }}'])}\nhttp = '2'"

ANSWER = """request = "/answer"
stream.last = "[DONE]"
check = "count('$') == 11 && json('$[-2].data.token') == 9"
"""
MCP = """headers = { accept = "application/json, text/event-stream", mcp-session-id = "{{ session }}" }
request = "POST /mcp"
body = { jsonrpc = "2.0", id = "{{ id }}", method = "tools/call", params = { name = "add", arguments = { a = 2, b = 3 } } }
stream.last = '"result"'
check = "json('$[-1].data.result.content[0].text') == SUM"
[[load.login]]
request = "POST /mcp"
body.jsonrpc = "2.0"
body.id = 0
body.method = "initialize"
body.params = { protocolVersion = "2025-06-18", capabilities = {}, clientInfo = { name = "tally", version = "1" } }
stream.last = '"result"'
capture.session = "header('mcp-session-id')"
[[load.login]]
request = "POST /mcp"
body = { jsonrpc = "2.0", method = "notifications/initialized" }
"""
FEED = "request = '/feed'\n"
TIMED = FEED + "stream.for = '3s'\n"


def fault(kind):
    return f"[[fault]]\nname = 'f'\nkind = '{kind}'\nat = '1s'\nfor = '1s'\n"


def summarize(target, load):
    text = f"version = 1\nname = 's'\nphases.measure = '9s'\n[target]\n{target}\n[[load]]\nname = 'l'\n{load}"
    with tempfile.TemporaryDirectory() as folder:
        Path(folder, "s.toml").write_text(text)
        command = [Path(sys.argv[1]).resolve(), "run", "s.toml", "--json", "--progress", "none"]
        output = subprocess.run(command, cwd=folder, stdout=subprocess.PIPE, check=False).stdout

    return json.loads(output)["experiments"][0]["report"]["trials"][0]["summary"]


def run(target, load):
    """The counts, the causes of errors and the samples of three users with one iteration each."""
    summary = summarize(target, f"users = 3\niterations_per_user = 1\n{load}")
    always = summary["windows"][0]
    found = {"ok": always["counts"]["answered"]} | {one["cause"]: one["count"] for one in always.get("failures", [])}
    return found, {one["name"]: one["values"] for one in summary["breakdown"]["metrics"]}


# The target, the load, the outcomes, and lower bounds in seconds on the first event and on the longest gap.
CASES = {
    "a whole answer": (PYTHON, ANSWER, {"ok": 3}, 0.2, 0),
    "a tool call": (PYTHON, MCP.replace("SUM", "5"), {"ok": 9}, 0, 0),
    "a wrong result of a tool": (PYTHON, MCP.replace("SUM", "6"), {"ok": 6, "check": 3}, 0, 0),
    "a killed server": (PYTHON, TIMED + fault("kill"), {"ok": 0, "reset": 3}, 0, 0),
    "five events over HTTP/2": (NODE, FEED + "stream.events = 5", {"ok": 3}, 0, 0),
    "a paused server": (NODE, TIMED + fault("pause"), {"ok": 3}, 0, 0.5),
    "an orderly early end": (NODE, TIMED + fault("stop"), {"ok": 0, "reset": 3}, 0, 0),
    "the same without a stated end": (NODE, FEED + fault("stop"), {"ok": 0, "undecided": 3}, 0, 0),
}


def check(name):
    target, load, expected, first, gap = CASES[name]
    found, samples = run(target, load)
    assert found == expected, (name, found)
    assert not first or samples["stream.first_event"]["min"] >= first * 1e9, (name, samples)
    assert not gap or samples["stream.event_gap"]["max"] >= gap * 1e9, (name, samples)
    print("ok:", name, flush=True)


def old_streams_belong_to_the_fault_that_cuts_them():
    summary = summarize(NODE, "rate = '4/s'\n" + TIMED + fault("kill").replace("at = '1s'", "at = '4s'"))
    counts = {window["name"]: window["counts"] for window in summary["windows"]}
    assert counts["always"]["offered"] - counts["always"]["answered"] >= 10, counts
    assert counts["before"]["offered"] == counts["before"]["answered"] > 0, counts


if __name__ == "__main__":
    old_streams_belong_to_the_fault_that_cuts_them()
    for case in CASES:
        check(case)
