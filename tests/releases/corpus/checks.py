"""Generated checks on generated documents: each form of path, on each kind and number of matches, in each form of condition."""

import json
from collections.abc import Callable, Iterator
from functools import partial
from random import Random
from typing import Any

from sandbox import Case, Sandbox, experiment
from server import Response

# For each form of path: the path, and a document in which it matches the given values.
PATHS: dict[str, tuple[str, Callable[[list[Any]], Any]]] = {
    "name": ("$.a.v", lambda values: {"a": dict(zip("v", values, strict=False))}),
    "index": ("$.a[-1]", lambda values: {"a": values}),
    "wildcard": ("$.a[*]", lambda values: {"a": values}),
    "wildcard-name": ("$.a[*].v", lambda values: {"a": [{"v": value} for value in values]}),
    "slice": ("$.a[1:]", lambda values: {"a": ["first", *values]}),
    "union": ("$.a[0,1]", lambda values: {"a": values}),
    "filter": ("$.a[?@ != -1]", lambda values: {"a": [-1, *values]}),
    "filter-name": ("$.a[?@.id == 7].v", lambda values: {"a": [{"id": 8, "v": "other"}, *({"id": 7, "v": value} for value in values)]}),
    "descent": ("$..v", lambda values: {"a": [{"b": {"v": value}} for value in values]}),
}
OUTCOMES = {True: "holds", False: "fails", None: "undecided"}


def word(random: Random) -> str:
    # Python promises the same numbers in every version only for `random()`.
    return "".join(chr(ord("a") + int(random.random() * 26)) for _ in range(6))


def matches(random: Random) -> Iterator[tuple[str, list[Any], Any, Any]]:
    """A name, the matches, a value that the first equals or has as an element, and a part of that value."""
    first, second, third = word(random), word(random), word(random)
    text, number = f"{first} {second}", 100 + int(random.random() * 900)
    yield "none", [], text, first
    yield "one text", [text], text, first
    yield "one number", [number], number, number // 10
    yield "one numeral", [str(number)], number, number // 10
    yield "one false", [False], False, "als"
    yield "one null", [None], None, "ul"
    yield "one array", [[text, second, third]], text, first
    yield "one empty array", [[]], text, first
    yield "one array of false", [[False, False]], False, "als"
    yield "one object", [{text: number, third: 1}], text, first
    yield "two texts", [text, third], text, first
    yield "two numbers", [number, number + 0.5], number, number // 10
    yield "two arrays", [[text, third], [second]], text, first
    yield "two false", [False, False], False, "als"
    yield "true and false", [True, False], True, "ru"


def conditions(path: str, whole: Any, part: Any) -> dict[str, str]:
    value, count = f"json('{path}')", f"count('{path}')"
    return {
        "alone": value,
        "==": f"{value} == {json.dumps(whole)}",
        "!=": f"{value} != {json.dumps(part)}",
        ">": f"{value} > 99",
        "contains": f"{value} contains {json.dumps(whole)}",
        "part": f"{value} contains {json.dumps(part)}",
        "not part": f"not ({value} contains {json.dumps(part)})",
        "matches": f"{value} matches '{part}'",
        "count>0": f"{count} > 0",
        "count=1": f"{count} == 1",
        "count=3": f"{count} == 3",
        "all": f"all({value})",
    }


def judge(sandbox: Sandbox, checks: list[tuple[str, str, str, Response]]) -> None:
    """Takes a step for each check, which is given as its group, its name, its condition and the response."""
    sandbox.serve(lambda request: checks[int(request.path[1:])][3])
    steps = [{"name": f"s{index}", "request": f"GET /{index}", "check": check[2]} for index, check in enumerate(checks)]
    sandbox.write("case.toml", experiment({"iterations": 1, "on_failure": "continue", "steps": steps}))
    trace = sandbox.tally("run case.toml --once --json").document["trace"]
    outcomes = [OUTCOMES[entry["succeeded"]] for entry in trace if entry["exchanges"]]
    for (group, name, _, _), outcome in zip(checks, outcomes, strict=True):
        sandbox.facts.setdefault(group, {})[name] = outcome


def on_documents(form: str, sandbox: Sandbox) -> None:
    path, document = PATHS[form]
    checks = [
        (group, name, condition, Response(body=document(values)))
        for group, values, whole, part in matches(Random(form))
        if len(values) < 2 or form not in ("name", "index")
        for name, condition in conditions(path, whole, part).items()
    ]
    judge(sandbox, checks)


RESPONSES = {
    "json": Response(201, {"id": 9007199254740993, "code": "007", "price": 9.90, "errors": []}, {"x-count": "0"}),
    "html": Response(200, "<h1>Caf\u00e9 &amp; bar</h1><i>1</i><i>2</i>".encode(), {"content-type": "text/html", "x-count": "12"}),
    "latin-1": Response(200, b"<h1>Caf\xe9</h1>", {"content-type": "text/html; charset=iso-8859-1"}),
    "empty": Response(200, b""),
    "redirect": Response(302, b"", {"location": "/items/a%20b"}),
    "missing": Response(404, {"errors": ["none"]}),
}
CONDITIONS = [
    "status == 404 || status == 302",
    "status < 300 and size > 0",
    "header('X-Count')",
    "header('x-count') > 9",
    "header('x-count') != '0'",
    "urldecode(header('location')) == '/items/a b'",
    "body contains 'Caf\u00e9'",
    "body matches '(?i)^<H1>\\w{4}'",
    "htmldecode(regex('<h1>(.*)</h1>')) contains '& bar'",
    "count(regex('<i>(.)</i>')) == 2",
    "!json('$.errors')",
    "json('$.id') > 9007199254740992",
    "json('$.code') == 7",
    "json('$.code') == '7'",
    "json('$.price') == 9.90",
    "optional(json('$.none')) == null",
]


def on_responses(sandbox: Sandbox) -> None:
    judge(sandbox, [(condition, name, condition, response) for condition in CONDITIONS for name, response in RESPONSES.items()])


CASES: dict[str, Case] = {f"checks/{form}": partial(on_documents, form) for form in PATHS}
CASES["checks/responses"] = on_responses
