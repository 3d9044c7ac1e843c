"""Judges the output of `tally --json`: verdict.py renewed|kept|lost FILE. Exits with 75 if a late generator left no verdict."""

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

found, counts = trial["correctness"], trial["summary"]["windows"][0]["counts"]
expired = counts.get("session_expired", 0)
claims = {"every request succeeded, or met an expired login": counts["answered"] + expired == counts["sent"] > 0}
if expected == "renewed":
    claims["logins expired"] = expired > 0
if expected == "lost":
    claims["the loss is found"] = report["exit_code"] == 4 and found["lost"] > 0
else:
    claims["both checkers pass"] = [one["validity"] for one in found["checkers"]] == ["valid", "valid"]
    claims["the run passes, unless the generator was late"] = report["exit_code"] in ([0] if trial["generator"]["valid"] else [0, 3])

summary = f"{file}: {expired} logins renewed, {found['reads']} writes read back, {found['lost']} lost"
if false := [claim for claim, holds in claims.items() if not holds]:
    sys.exit(f"WRONG: {summary}; not true: {', '.join(false)}. {report['sentence']} {report['warnings']}")
if report["exit_code"] == 3:
    print(f"busy: {summary}, but the generator was late")
    sys.exit(75)
print(f"ok: {summary}")
