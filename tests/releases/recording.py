"""Stores what a release did, and finds where another binary departs from it."""

import json
import re
import tomllib
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

FOLDER = Path(__file__).with_name("recordings")
# In place of exit code 2. What a release refused, a later one may accept.
REFUSED = "refused"
MISSING = "missing"

Facts = dict[str, Any]


def save(release: str, cases: dict[str, Facts]) -> None:
    """Writes JSON with one fact on each line."""

    def lines(facts: Facts) -> str:
        return ",\n".join(f" {json.dumps(name)}: {json.dumps(value, separators=(',', ':'))}" for name, value in facts.items())

    text = ",\n".join(f"{json.dumps(name)}: {{\n{lines(cases[name])}}}" for name in sorted(cases))
    (FOLDER / f"{release}.json").write_text(f"{{\n{text}\n}}\n")


def load() -> dict[str, dict[str, Facts]]:
    return {path.stem: json.loads(path.read_text()) for path in sorted(FOLDER.glob("*.json"))}


def differences(place: str, recorded: Any, observed: Any) -> Iterator[str]:
    """An object may gain keys and a list may gain members. Anything else must be equal.

    >>> list(differences("case", {"exit": 0, "files": ["a", "b"], "count": 1}, {"exit": 3, "files": ["b", "c"], "new": 1}))
    ['case: exit: 0 -> 3', 'case: files: a -> missing', 'case: count: 1 -> missing']
    >>> list(differences("case", {"first": REFUSED, "second": 0}, {"first": 0, "second": REFUSED}))
    ['case: second: 0 -> refused']
    """
    if isinstance(recorded, dict) and isinstance(observed, dict):
        for name, value in recorded.items():
            yield from differences(f"{place}: {name}", value, observed.get(name, MISSING))
    elif isinstance(recorded, list) and isinstance(observed, list):
        yield from (f"{place}: {member} -> {MISSING}" for member in recorded if member not in observed)
    elif recorded not in (observed, REFUSED):
        yield f"{place}: {recorded} -> {observed}".replace("\r", "\\r").replace("\n", "\\n")


@dataclass
class Intended:
    """A line of intended.toml: a difference as it is printed, in which `*` matches any text.

    >>> line = Intended("old case/a: request *: 1 -> 3")
    >>> line.case, line.matches("old case/a: request 2: 1 -> 3"), line.matches("old case/a: request 2: 1 -> 30")
    ('case/a', True, False)
    """

    pattern: str

    @property
    def case(self) -> str:
        return self.pattern.partition(" ")[2].partition(": ")[0]

    def matches(self, difference: str) -> bool:
        return re.fullmatch(".*".join(map(re.escape, self.pattern.split("*"))), difference) is not None


def expand(pattern: str) -> list[str]:
    """Spells out alternatives, so that each of them has to occur.

    >>> expand("<a|b> c <d|e>")
    ['a c d', 'a c e', 'b c d', 'b c e']
    """
    choice = re.search(r"<([^<>]*\|[^<>]*)>", pattern)
    if not choice:
        return [pattern]
    return [line for option in choice[1].split("|") for line in expand(pattern.replace(choice[0], option, 1))]


def intended() -> list[Intended]:
    entries = tomllib.loads(Path(__file__).with_name("intended.toml").read_text())["intended"]
    if not all(entry.get("corrects") for entry in entries):
        raise SystemExit("each entry of intended.toml must say which wrong result it `corrects`")
    return [Intended(line) for entry in entries for pattern in entry["differences"] for line in expand(pattern)]
