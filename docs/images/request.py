#!/usr/bin/env python3
"""Draws docs/images/request.svg, the way of one request through the platform, from the record of a run:

    tally run smoke && docs/images/request.py runs/smoke/latest

Of the requests for EXPRESSION it takes the one with the median latency. Needs zstdcat.
"""

import json
import pathlib
import subprocess
import sys
from xml.sax.saxutils import escape

EXPRESSION = "((3 + 5) * (4/2))"
SIGNS = {"add": "+", "sub": "-", "mul": "\u00d7", "div": "/"}
LEFT, RIGHT, TOP, ROW = 150, 30, 44, 44  # pixels: names of rows, margin, first row, height of a row
WIDTH = 920
ACCEPT, COMPUTE, ANSWER, INK, FAINT = "#3b6fb6", "#2e8b57", "#8a5aa8", "#1d2330", "#8b93a1"


def lines(path):
    """The objects of a file of JSON lines, which may be compressed."""
    if path.suffix == ".zst":
        text = subprocess.run(["zstdcat", path], check=True, capture_output=True, text=True).stdout
    else:
        text = path.read_text()
    return [json.loads(line) for line in text.splitlines()]


def start(events, answers):
    """When the trial began by the clock of the platform, in ns: both records have the first answer of each set."""
    first = {}
    for answer in answers:
        for task in answer["tasks"]:
            first[task["set"]] = min(task["done"], first.get(task["set"], task["done"]))
    seen = [event for event in events if event["step"] == "first_answer" and event["set"] in first]
    starts = {first[event["set"]] - event["at"] for event in seen}
    if len(starts) != 1:
        sys.exit(f"error: the clocks of this run cannot be matched: {sorted(starts)}")
    return starts.pop()


def steps(trial):
    """Rows of (name, begin, end, colour, text), with times in ms since the request was sent."""
    answers = lines(trial / "certificates.jsonl.zst")
    zero = start(lines(trial / "events.jsonl"), answers)
    requests = [line["op"] for line in lines(trial / "history.jsonl.zst") if "op" in line]
    asked = [op for op in requests if op["expression"] == EXPRESSION and op["fate"] == "ok"]
    if not asked:
        sys.exit(f"error: this run has no answer to {EXPRESSION}; run `tally run smoke`")
    op = sorted(asked, key=lambda op: op["done"] - op["intended"])[len(asked) // 2]
    tasks = next(answer["tasks"] for answer in answers if answer["n"] == op["n"])

    client = lambda at: (at - op["sent"]) / 1e6
    platform = lambda at: client(at - zero)
    accepted, folded, done = client(op["first_byte"]), platform(op["folded"]), client(op["done"])
    rows = [("gateway", 0, accepted, ACCEPT, f"stored, then accepted with 202: {accepted:.1f} ms")]
    split = platform(tasks[0]["ready"])
    rows.append(("scheduler", split, split, COMPUTE, f"split into {len(tasks)} tasks after {split:.1f} ms"))
    for task in tasks:
        job = task["job"]
        name = f"{job['left']} {SIGNS[job['operation']]} {job['right']} = {task['outcome']}"
        ready, sent, end = (platform(task[key]) for key in ("ready", "dispatched", "done"))
        text = f"queued {sent - ready:.1f} ms, computed and voted on {end - sent:.1f} ms"
        rows.append((name, ready, end, COMPUTE, text))
    rows.append(("gateway", folded, done, ANSWER, f"answer stored, then sent to the client: {done - folded:.1f} ms"))
    return rows


def draw(rows):
    """The picture as SVG."""
    end = max(row[2] for row in rows)
    tick = next(step for step in (1, 2, 5, 10, 20, 50, 100, 200, 500, 1000) if end / step <= 10)
    x = lambda ms: LEFT + ms / end * (WIDTH - LEFT - RIGHT)
    height = TOP + ROW * len(rows) + 10
    out = [
        f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {WIDTH} {height}" font-family="sans-serif" font-size="14">',
        f'<rect width="{WIDTH}" height="{height}" fill="#fff"/>',
    ]
    for ms in range(0, int(end) + 1, tick):
        out.append(f'<path d="M{x(ms):.1f} {TOP - 12}V{height - 10}" stroke="#e3e6ea"/>')
        label = f"{ms} ms" if ms else "sent"
        out.append(f'<text x="{x(ms):.1f}" y="{TOP - 20}" fill="{FAINT}" text-anchor="middle">{label}</text>')
    for index, (name, begin, until, colour, text) in enumerate(rows):
        y = TOP + ROW * index
        out.append(f'<text x="{LEFT - 14}" y="{y + 12}" fill="{INK}" text-anchor="end">{escape(name)}</text>')
        width = max(x(until) - x(begin), 2)
        out.append(f'<rect x="{x(begin):.1f}" y="{y}" width="{width:.1f}" height="14" rx="2" fill="{colour}"/>')
        is_late = x(begin) > WIDTH * 0.6
        at, anchor = (x(until), "end") if is_late else (x(begin), "start")
        out.append(f'<text x="{at:.1f}" y="{y + 29}" fill="{INK}" font-size="12" text-anchor="{anchor}">{escape(text)}</text>')
    return "\n".join([*out, "</svg>", ""])


if len(sys.argv) != 2:
    sys.exit(__doc__)
picture = pathlib.Path(__file__).with_name("request.svg")
picture.write_text(draw(steps(pathlib.Path(sys.argv[1]) / "trials" / "0001")))
