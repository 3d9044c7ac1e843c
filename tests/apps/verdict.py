"""Judges the output of `tally --json`: verdict.py kept|lost FILE. Exits with 75 if a late generator left no verdict."""

import json
import sys
from pathlib import Path

expected, file = sys.argv[1:]
text = Path(file).read_text()
try:
    report = json.loads(text)["experiments"][0]["report"]
    (trial,) = report["trials"]
except (ValueError, LookupError, TypeError):
    sys.exit(f"WRONG: {file}: no trial ran: {text}")

found, (fault,) = trial["correctness"], trial["faults"]
steps = {one["name"].partition(".")[2]: one["counts"]["answered"] for one in trial["summary"]["breakdown"]["endpoints"]}
claims = {
    "every step succeeded at times": all(steps[step] for step in ("create", "read", "update", "delete")),
    "the database was killed and came back": bool(fault["effective"] and fault["healed"]),
}
if expected == "lost":
    claims["the loss is found"] = report["exit_code"] == 4 and found["lost"] > 0
else:
    claims["both checkers pass"] = [one["validity"] for one in found["checkers"]] == ["valid", "valid"]
    claims["the run passes, unless the generator was late"] = report["exit_code"] in ([0] if trial["generator"]["valid"] else [0, 3])

summary = f"{file}: {found['reads']} writes read back, {found['lost']} lost"
if false := [claim for claim, holds in claims.items() if not holds]:
    sys.exit(f"WRONG: {summary}; not true: {', '.join(false)}. {report['sentence']} {report['warnings']}")
if report["exit_code"] == 3:
    print(f"busy: {summary}, but the generator was late")
    sys.exit(75)
print(f"ok: {summary}")
