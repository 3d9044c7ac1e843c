"""What reaches the server, for templates, bodies, tables, scenarios, the flags of `tally load` and imports."""

import json
from functools import partial
from typing import Any

from sandbox import Case, Sandbox, experiment
from server import Request, Response

CASES: dict[str, Case] = {}
AWKWARD = 'a b&c=d/e?"f"<\u00e9>+%41'


def respond(request: Request) -> Response:
    if request.path.startswith("/redirect/"):
        return Response(int(request.path[-3:]), headers={"location": "/moved?to=a b", "set-cookie": "hop=1; Path=/"})
    body = {"id": 7, "text": AWKWARD, "items": [{"id": 1, "tags": ["a", "b"]}, {"id": 2}], "next": "/page?after=a%2Fb"}
    return Response(body=body, headers={"set-cookie": "sid=a%20b; Path=/shop"} if request.path == "/session" else {})


def run(files: dict[str, str | bytes], commands: list[str], sandbox: Sandbox, *, ordered: bool = True) -> None:
    requests = sandbox.serve(respond)
    sandbox.environment["VALUE"] = AWKWARD
    for name, content in files.items():
        sandbox.write(name, content)
    if all(sandbox.note_exit(f"{command.split()[0]} exit", sandbox.tally(f"--json {command}")) for command in commands):
        sandbox.note_requests(requests, ordered=ordered)


def add(name: str, files: dict[str, str | bytes] | None = None, target: dict[str, Any] | None = None, **load: Any) -> None:
    text = experiment({"users": 1, "iterations": 1, **load}, target)
    CASES[f"requests/{name}"] = partial(run, {"case.toml": text, **(files or {})}, ["run case.toml"])


def post(body: Any, content_type: str | None = None) -> dict[str, Any]:
    return {"request": "POST /body", "body": body, "headers": {"content-type": content_type}}


def in_every_context(name: str) -> list[dict[str, Any]]:
    value = "{{ " + name + " }}"
    return [
        {"request": f"POST /path/{value}?query={value}", "headers": {"x-value": value}, "form": {"field": value}},
        post(f'{{"quoted": "{value}", "bare": {value}}}'),
        post(f'<a b="{value}"><![CDATA[{value}]]></a>'),
        post(value, "text/plain"),
    ]


add("environment", steps=in_every_context("env.VALUE"))
add("capture", steps=[{"request": "GET /item", "capture": {"value": "json('$.text')"}}, *in_every_context("value")])
add("cell", {"rows.jsonl": json.dumps({"value": AWKWARD})}, data="rows.jsonl", steps=in_every_context("row.value"))
add(
    "generated",
    iterations=3,
    **post("{{ n }} {{ uuid }} {{ random(1, 100) }} {{ random(0.50, 9.99) }} {{ choice('a', 7) }} {{ text(5, 9) }}"),
)
add("counters", iterations=2, request="GET /{{ vu }}/{{ vu_iteration }}/{{ iteration | plus(5) | times(3) | div(2) | mod(5) }}")
FILTERS = ["url", "json", "raw", "base64", "urldecode", "htmldecode", "slice(0, 3)", "slice(-4)", "default('none')", "plus(1)"]
add("filters", set={"value": AWKWARD}, steps=[post("is {{ value | " + name + " }}", "text/plain") for name in FILTERS])
add("bodies", steps=[post({"a": [1, 2.5, True], "b": "{{ n }}"}), post("[1,\n2]"), post("a=1&b=2"), post('{{ "{{" }} x }}')])
for kind, value in {"json": '{"a": 1}', "xml": "<a>1</a>", "x-www-form-urlencoded": "a=1&b=2"}.items():
    add(f"whole-{kind}", {"rows.jsonl": json.dumps({"body": value})}, data="rows.jsonl", **post("{{ row.body }}", f"application/{kind}"))
add(
    "files",
    {"order.json": '{"n": {{ n }}}\r\n', "photo.png": b"\x89PNG\0{{ n }}"},
    steps=[
        {"request": "PUT /text", "body_file": "order.json"},
        {"request": "PUT /binary", "body_file": "photo.png"},
        {"request": "POST /upload", "multipart": [{"name": "title", "value": AWKWARD}, {"name": "photo", "file": "photo.png"}]},
    ],
)
add(
    "headers",
    target={"headers": {"x-a": "target", "x-b": "target"}},
    request="HEAD /h",
    headers={"X-B": ["1", "2"], "accept": "", "x-n": 5},
)
add("empty-header", target={"headers": {"x-a": "target"}}, request="GET /h", headers={"x-a": "", "x-empty": ""})
add("empty-cell-in-header", {"rows.csv": "a,b\n1,\n"}, data="rows.csv", request="GET /h", headers={"x-empty": "{{ row.b }}"})
add(
    "base-path",
    target={"url": "http://SERVER/v2", "ready": "GET /"},
    steps=[{"request": "GET /items"}, {"request": "GET http://SERVER/whole"}],
)
add("cookies", steps=[{"request": f"GET {path}"} for path in ("/session", "/shop/cart", "/other?{{ cookie.sid | urldecode }}")])
add("redirects", target={"redirects": 2}, steps=[{"request": f"POST /redirect/{status}", "body": "[1]"} for status in (301, 303, 307)])
add("redis", target={"url": "redis://SERVER"}, steps=[{"request": "SET 'a b' {{ env.VALUE }} EX 5"}, {"request": 'SET k "x\\n{{ n }}"'}])
CAPTURES = {
    "array": "json('$.items')",
    "all": "all(json('$.items[*].id'))",
    "single": "json('$.items[?@.id == 1].tags')",
    "picked": "pick(json('$.items[?@.id == 1].tags'))",
    "nested": "all(json('$..tags'))",
    "counted": "count('$..tags')",
    "absent": "optional(json('$.none'))",
    "group": "json('$.next') matches 'after=(.*)'",
}
add(
    "captures",
    steps=[
        {"request": "GET /item", "capture": {f"v_{name}": source for name, source in CAPTURES.items()}},
        *(post(f'{{"{name}": {{{{ v_{name} }}}}}}') for name in CAPTURES),
    ],
)
add(
    "flow",
    iterations=2,
    setup={"request": "POST /setup", "capture": {"shop": "json('$.id')"}},
    login={"request": "POST /session"},
    teardown={"request": "DELETE /setup/{{ shop }}"},
    steps=[
        {"request": "GET /shop/{{ shop }}", "capture": {"items": "json('$.items')", "next": "json('$.next')"}},
        {"each": {"item": "{{ items }}"}, "request": "GET /items/{{ item.id }}"},
        {"if": "status == 200", "request": "GET {{ next }}", "repeat": "1..3"},
        {"optional": True, "one_of": [{"request": "GET /a"}, {"request": "GET /b", "weight": 2}]},
    ],
)

TABLES: dict[str, str | bytes] = {
    "quotes.csv": 'a,b\n" x, y ","say ""hi"""\n007, 1.50\n"two\nlines",\n',
    "spreadsheet.csv": "\ufeffa;b\r\n\u00e9;1,5\r\n\r\ny;2\r\n",
    "utf-16.tsv": "a\tb\r\n\u00e9\t1\r\n".encode("utf-16"),
    "one-column.csv": "a\nx y\n5\ntotal\n",
    "title.csv": "Orders,\na,b\nx,1\ny,2\n",
    "numbered-columns.csv": "a,2024\nx,y\nz,1\n",
    "sum-by-chance.csv": "op,a,b\nmin,1,50\nmax,2,60\nsum,3,7\n",
    "sum-of-decimals.csv": "op,a,b\nmin,0.125,50\nmax,2,60\nsum,900,7\n",
    "totals.csv": "item,count\nx,1\ny,2\nTotal,3\n",
    "units.csv": "weight,length\nkg,cm\n1,2\n3,4\n",
    "types.jsonl": '{"a": 1.50, "b": [1, {"c": null}]}\n{"a": "1", "b": true}\n{"a": 12345678901234567890, "b": null}\n',
    "sparse.jsonl": '{"a": 1}\n{"b": 2}\n',
    "array.json": '["x", "y z"]',
}
for file, rows in TABLES.items():
    add(f"table-{file}", {file: rows}, data=file, iterations=3, **post("{{ row }}", "text/plain"))
add("random-rows", {"rows.csv": "1\n2\n3\n4\n5\n"}, data="rows.csv", columns=["a"], rows="random", iterations=4, request="GET /{{ row.a }}")

FILES: dict[str, str | bytes] = {
    "body.json": '{"a": 1}\n',
    "targets": "GET http://SERVER/a?b=c\nX-A: 1\n\nPOST http://SERVER/b\n@body.json\n",
}
FLAGS = {
    "form": "'http://SERVER/a/{{ n }}' -d 'a=1&b=x y' -H 'X-A: 1' -H 'Accept:'",
    "file": "http://SERVER/a -X PUT -d @body.json",
    "redirect": "http://SERVER/redirect/302 -L",
    "targets": "http://SERVER --targets targets",
}
for source, flags in FLAGS.items():
    CASES[f"requests/load-{source}"] = partial(run, FILES, [f"load {flags} --rate 1/s --for 2s"], ordered=False)


def har_entry(method: str, path: str, **request: Any) -> dict[str, Any]:
    headers = [{"name": "Accept-Language", "value": "de"}, {"name": "Range", "value": "bytes=0-9"}]
    return {"request": {"method": method, "url": f"http://SERVER{path}", "headers": headers, **request}, "response": {"status": 200}}


HAR = [
    har_entry("GET", "/a?q=x%20y+z"),
    har_entry("POST", "/b", postData={"mimeType": "application/x-www-form-urlencoded", "text": "a=x%26y&b=1+2"}),
]
IMPORTS = {
    "requests.har": json.dumps({"log": {"entries": HAR}}),
    "curl.txt": """curl 'http://SERVER/a?q=x%20y' -H 'X-A: {{ 1 }}' -A agent
curl http://SERVER/b --json '{"a": 1.50}'
curl http://SERVER/c --data-urlencode 'a=x&y' -d b=2
curl -G http://SERVER/d -d a=1
curl -X PATCH http://SERVER/e --data-binary a=1
""",
}
for file, recorded in IMPORTS.items():
    CASES[f"requests/import-{file}"] = partial(
        run, {file: recorded}, [f"import {file} --out case.toml", "run case.toml --once"], ordered=False
    )
