#!/usr/bin/env python3
"""Handlers in JavaScript and Python on a local platform with PBFT:  tests/functions/handlers.py TALLY [ARGUMENT OF unittest]...

Needs the interpreters, pip and npm. It installs the peers with which it compares, functions-framework and workerd.
"""

import base64
import contextlib
import hashlib
import hmac
import http.client
import json
import os
import re
import socket
import subprocess
import sys
import tempfile
import time
import unittest
import uuid
from pathlib import Path
from urllib.parse import urlsplit

ROOT = Path(__file__).resolve().parents[2]
TALLY = Path(sys.argv.pop(1)).resolve()
OWN_HOST = {"Host": "f.fn.localhost"}
gateway = ""


def run(*command, succeeds=True):
    """Its output and its errors."""
    done = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
    assert (done.returncode == 0) == succeeds, f"{command} ended with {done.returncode}:\n{done.stdout}"
    return done.stdout.strip()


def write(path, content):
    Path(path).parent.mkdir(parents=True, exist_ok=True)
    Path(path).write_bytes(content if isinstance(content, bytes) else content.encode())


def deploy(path, source, *flags, succeeds=True):
    """Deploys `f`: the file, or its directory if the path has one."""
    write(path, source)
    return run(TALLY, "deploy", "f", Path(path).parts[0], *flags, succeeds=succeeds)


def calc(*arguments, succeeds=True):
    return run(TALLY, "calc", f"f({', '.join(map(json.dumps, arguments))})", "--wait", "120", succeeds=succeeds)


def request(method, path, body=None, headers=None, server=None):
    with contextlib.closing(http.client.HTTPConnection(server or gateway, timeout=120)) as connection:
        connection.request(method, path, body, headers or {})
        response = connection.getresponse()
        response.body = response.read()
    return response


def setUpModule():
    global gateway
    work = unittest.enterModuleContext(tempfile.TemporaryDirectory())
    os.chdir(work)
    os.environ["PATH"] = f"{work}:{os.environ['PATH']}"
    Path("tally").symlink_to(TALLY)
    os.environ["TALLY_STATE_DIR"] = f"{work}/state"
    unittest.addModuleCleanup(run, TALLY, "-q", "down")
    gateway = urlsplit(run(TALLY, "-q", "up", "--protocol", "pbft")).netloc


class InNewDirectory(unittest.TestCase):
    def setUp(self):
        os.chdir(tempfile.mkdtemp(dir=Path(os.environ["TALLY_STATE_DIR"]).parent))


class Guide(InNewDirectory):
    def test_its_commands_work_as_printed(self):
        page = (ROOT / "docs/platform/functions.md").read_text()
        section = page.split("\n## JavaScript and Python\n")[1].split("\n## ")[0]
        blocks = re.findall(r"^```(\w+)\n(.*?)^```", section, re.DOTALL | re.MULTILINE)
        for language, text in blocks:
            if language != "sh":
                write(text.split()[1], text)
        write("commands", "".join(text for language, text in blocks if language == "sh"))

        # The guide starts a platform of its own.
        state = f"TALLY_STATE_DIR={Path.cwd()}/state"
        self.addCleanup(run, "env", state, TALLY, "-q", "down")
        output = run("env", state, "bash", "-euo", "pipefail", "commands")
        for expected in ('{"greeting":"Hello, Ann!"}', '{"total":7}', "\n12\n", "<h1>Title</h1>", "\n1.10.0\n", 'File "total.py", line 5'):
            self.assertIn(expected, output)


class BothLanguages:
    """A subclass has the file's extension and the handlers."""

    def deploy(self, source, *flags, succeeds=True):
        return deploy(f"main.{self.extension}", source, *flags, succeeds=succeeds)

    def test_json_regular_expressions_and_hashes(self):
        self.deploy(self.library, "--env", "KEY=sesame")
        digests = [hashlib.sha256("é1 b22".encode()).hexdigest(), hmac.digest(b"sesame", "é1 b22".encode(), "sha512").hex()]
        self.assertEqual(json.loads(calc('{"text": "\\u00e91 b22"}')), [["1", "22"], *digests])

    def test_failures_reach_the_author(self):
        self.deploy(self.failing)
        for argument in ("plain", "after much logging", "deep", "long message"):
            with self.subTest(argument):
                output = calc(argument, succeeds=False)
                self.assertIn("no luck", output)
                self.assertRegex(output, rf'(?<!/)main\.{self.extension}(:|", line )2\b')
                self.assertNotRegex(output, "_tally|<tally>")
        for argument in ("recursion", "nested JSON"):
            self.assertRegex(calc(argument, succeeds=False), "RecursionError|Maximum call stack")
        self.assertRegex(calc("memory", succeeds=False), "MemoryError|out of memory")
        self.assertIn("fuel", calc("endless", succeeds=False))
        self.assertEqual(calc("other"), "fine")

    def test_a_handler_that_cannot_load_is_refused_and_the_old_one_serves(self):
        self.deploy(self.counter)
        for source, *expected in self.unloadable:
            with self.subTest(source):
                output = self.deploy(source, succeeds=False)
                for text in expected:
                    self.assertIn(text, output)
        write(f"large/handler.{self.extension}", self.counter)
        with open("large/data", "wb") as data:
            data.truncate(1 << 30)
        self.assertIn("MiB", run(TALLY, "deploy", "f", "large", succeeds=False))
        self.assertEqual(calc("a"), "1")

    def test_no_call_sees_the_state_of_another(self):
        self.deploy(self.counter)
        self.assertEqual([calc(str(number)) for number in range(3)], ["1"] * 3)

    def test_files_may_have_crlf_and_a_byte_order_mark(self):
        self.deploy("\ufeff" + self.failing.replace("\n", "\r\n"))
        self.assertEqual(calc("other"), "fine")
        self.assertRegex(calc("plain", succeeds=False), rf'main\.{self.extension}(:|", line )2\b')
        self.assertRegex(self.deploy(self.counter.encode("utf-16"), succeeds=False), rf"main\.{self.extension} .*UTF-8")

    def test_small_and_large_numbers_work_in_arithmetic(self):
        self.deploy(self.number)
        for text, factor, product in (("-1.5e-7", "100000000", "-15"), ("1.25e21", "1", "1250000000000000000000"), ("0.25", "4", "1")):
            self.assertEqual(run(TALLY, "calc", f'f("{text}") * {factor}', "--wait", "120"), product)

    def test_a_log_shows_no_variable_however_the_language_quotes_it(self):
        values = ("--env", 'A={"key": "hunter-one"}', "--env", "B=BEGIN\nhunter-two\nEND", "--env", "C=hun'te\"r\\3")
        self.deploy(self.leaking, *values)
        output = calc("a", succeeds=False)
        self.assertIn("***", output)
        self.assertNotIn("hun", output)

    def test_time_randomness_and_hash_order_are_certified(self):
        self.deploy(self.varying, "--http")
        answers = []
        for _ in range(2):
            response = request("GET", "/fn/f")
            self.assertEqual(response.status, 200, response.body)
            write("answer.json", request("GET", response.headers["Tally-Certificate"]).body)
            run(TALLY, "verify", "answer.json")
            answers.append(json.loads(response.body))

        first, second = answers
        self.assertAlmostEqual(first["time"], time.time(), delta=600)
        self.assertEqual(uuid.UUID(first["uuid"]).version, 4)
        self.assertEqual(first["order"], second["order"])
        for key in ("time", "random", "uuid"):
            self.assertNotEqual(first[key], second[key])

    def test_requests_and_responses_pass_whole(self):
        self.deploy(self.mirror, "--http", "--env", "HTTP_X_NAME=not a header")
        body = bytes(range(256)) * 1024
        response = request("PUT", "/fn/f/a?q=%C3%BC+x", body, {"X-Tag": "one"})
        self.assertEqual((response.status, response.body), (201, body))
        self.assertEqual(response.headers["X-Seen"].encode("latin-1").decode(), "PUT ü x one False")
        self.assertEqual(response.headers.get_all("Set-Cookie"), ["a=1", "b=2"])

    def test_a_directory_has_modules_and_data(self):
        write("app/data.json", '{"factor": 7}')
        write(f"app/parts/scale.{self.extension}", self.imported)
        deploy(f"app/handler.{self.extension}", self.importing)
        self.assertEqual(calc("6"), "42")


class JavaScript(BothLanguages, InNewDirectory):
    extension = "js"
    library = """
const hex = (buffer) => Array.from(new Uint8Array(buffer), (byte) => byte.toString(16).padStart(2, "0")).join("");
const encode = (text) => new TextEncoder().encode(text);
const key = await crypto.subtle.importKey("raw", encode(process.env.KEY), { name: "HMAC", hash: "SHA-512" }, false, ["sign"]);
export default async (argument) => {
  const { text } = JSON.parse(argument);
  return [text.match(/\\d+/g), hex(await crypto.subtle.digest("SHA-256", encode(text))), hex(await crypto.subtle.sign("HMAC", key, encode(text)))];
};
"""
    failing = """function fail(depth, more = "") {
  if (depth === 0) throw new Error("no luck" + more);
  fail(depth - 1);
}
export default (how) => {
  if (how === "after much logging") for (let line = 0; line < 500; line++) console.log("line", line);
  if (how === "plain" || how === "after much logging") fail(0);
  if (how === "deep") fail(300);
  if (how === "long message") fail(0, "!".repeat(5000));
  if (how === "recursion") fail(-1);
  if (how === "nested JSON") JSON.parse("[".repeat(100000));
  if (how === "memory") for (const kept = []; ; ) kept.push(new ArrayBuffer(8 << 20));
  while (how === "endless");
  console.log("only in the log");
  return "fine";
};
"""
    number = "export default Number;"
    leaking = 'export default () => { console.log(process.env); throw new Error(JSON.stringify(process.env)); };'
    counter = "let calls = 0;\nexport default () => ++calls;\n"
    unloadable = (
        ("export default () => 1;\nlet x = ;", "SyntaxError", "main.js:2"),
        ("\n\nnull.x;", "TypeError", "main.js:3"),
        ('\nimport pad from "left-pad";', "main.js:2", "esbuild"),
        ('import "./other.js";', "main.js:1", "directory"),
        ("module.exports = () => 1;", "export default"),
        ("export const x = 1;", "no handler"),
        ("export default { fetch() {} };", "--http"),
        ('addEventListener("fetch", () => {});', "main.js:1", "export default"),
        ('import { Buffer } from "node:buffer";', "main.js:1", "fromBase64"),
        ('import { DurableObject } from "cloudflare:workers";', "Cloudflare's modules are not available"),
        ("new HTMLRewriter();", "Tally does not have it"),
        ("await crypto.subtle.generateKey();", "only digests and HMAC"),
    )
    varying = """export default async () => {
  await new Promise((resolve) => setTimeout(resolve, 10));
  return { time: Date.now() / 1000, random: Math.random(), uuid: crypto.randomUUID(), order: [...new Set("the quick brown fox")] };
};"""
    mirror = """export default { async fetch(request) {
  const seen = [request.method, new URL(request.url).searchParams.get("q"), request.headers.get("x-tag"), request.headers.has("x-name") || "False"];
  const headers = [["X-Seen", seen.join(" ")], ["Set-Cookie", "a=1"], ["Set-Cookie", "b=2"]];
  return new Response(await request.arrayBuffer(), { status: 201, headers });
} };"""
    imported = 'import data from "../data.json";\nexport const scale = (number) => number * data.factor;'
    importing = 'export default async (number) => (await import("./parts/scale.js")).scale(number);'

    def test_a_locale_is_refused_rather_than_ignored(self):
        self.deploy("export default (locale) => (1.5).toLocaleString(locale || undefined);")
        self.assertEqual(calc(""), "1.5")
        self.assertIn("no Intl", calc("de", succeeds=False))

    def test_web_apis_agree_with_node(self):
        source = (ROOT / "tests/functions/handlers-web.mjs").read_text()
        deploy("web.mjs", source)
        expected = run("node", "--input-type=module", "-e", 'import f from "./web.mjs"; console.log(JSON.stringify(await f()))')
        self.assertEqual(json.loads(calc("a")), json.loads(expected))

    def test_generated_inputs_agree_with_node(self):
        deploy("generated.mjs", (ROOT / "tests/functions/handlers-generated.mjs").read_text(), "--http")
        for topic in ("bigint", "dates", "calendar", "numbers", "urls", "json", "patterns"):
            with self.subTest(topic):
                script = f'import f from "./generated.mjs"; console.log(JSON.stringify(f({{ url: "/{topic}" }})))'
                expected = run("env", "TZ=UTC", "node", "--input-type=module", "-e", script)
                pairs = zip(json.loads(request("GET", f"/fn/f/{topic}").body), json.loads(expected), strict=True)
                self.assertEqual([pair for pair in pairs if pair[0] != pair[1]], [])

    def test_routers_serve_unchanged_on_the_functions_own_host(self):
        run("npm", "install", "--silent", "--no-audit", "--prefix", ".", "hono@5.0.9", "itty-router@5.0.24")
        hono = 'import { Hono } from "hono"; export default new Hono().get("/users/:name", (c) => c.text(c.req.param("name")));'
        itty = 'import { AutoRouter, text } from "itty-router"; export default AutoRouter().get("/users/:name", ({ name }) => text(name));'
        for source in (hono, itty):
            with self.subTest(source):
                write("router.js", source)
                advice = deploy("bundle.js", run("esbuild", "router.js", "--bundle", "--format=esm"), "--http")
                self.assertIn("http://f.fn.localhost:", advice)
                self.assertEqual(request("GET", "/users/ann", headers=OWN_HOST).body, b"ann")
                self.assertEqual(request("GET", "/other", headers=OWN_HOST).status, 404)

    def test_the_url_of_a_request_has_no_dot_segments(self):
        self.deploy("export default ({ url }) => url;", "--http")
        for path, seen in (("/x/../a/./b", "/a/b"), ("/x/%2E%2e/a?q=/../", "/a?q=/../"), ("/.well-known/a", "/.well-known/a")):
            self.assertEqual(request("GET", path, headers=OWN_HOST).body.decode(), f"http://f.fn.localhost{seen}")

    def test_the_headers_of_a_response_describe_its_bytes(self):
        source = """export default ({ url, headers }) => Response.json("hello", {
  headers: { "content-length": "99", "content-encoding": "gzip", "x-url": url }, encodeBody: headers.get("x-encode"),
});"""
        self.deploy(source, "--http")
        for mode, encoding in (("automatic", None), ("manual", "gzip")):
            response = request("GET", "/fn/f", headers={"X-Encode": mode, "X-Forwarded-Proto": "https"})
            self.assertEqual((response.status, response.body, response.headers["Content-Encoding"]), (200, b'"hello"', encoding))
            self.assertEqual(response.headers["X-Url"], f"https://{gateway}/fn/f")


class Python(BothLanguages, InNewDirectory):
    extension = "py"
    number = "handler = float"
    leaking = "import os\ndef handler(a):\n    print(os.environ)\n    raise KeyError(os.environ['B'])"
    library = """
import hashlib, hmac, json, os, re
def handler(argument):
    text = json.loads(argument)["text"]
    return [re.findall(r"\\d+", text), hashlib.sha256(text.encode()).hexdigest(), hmac.digest(os.environb[b"KEY"], text.encode(), "sha512").hex()]
"""
    failing = """def fail(depth, more=""):
    if depth == 0: raise ValueError("no luck" + more)
    list(map(fail, [depth - 1]))
def handler(how):
    if how == "after much logging":
        for line in range(500): print("line", line)
    if how in ("plain", "after much logging"): fail(0)
    if how == "deep": fail(300)
    if how == "long message": fail(0, "!" * 5000)
    if how == "recursion": fail(-1)
    if how == "nested JSON": __import__("json").loads("[" * 100000)
    if how == "memory": return [bytearray(8 << 20) for _ in range(99)]
    while how == "endless": pass
    print("only in the log")
    return "fine"
"""
    counter = "calls = []\ndef handler(_):\n    calls.append(1)\n    return len(calls)\n"
    unloadable = (
        ("x = 1\ndef handler(:", "SyntaxError", '"main.py", line 2'),
        ("\n\n1 / 0", "ZeroDivisionError", '"main.py", line 3'),
        ("\nimport requests", '"main.py", line 2', "pip install --target"),
        ("import sqlite3", "not available"),
        ("file = open(__file__)\nhandler = print", "leaves", "main.py open"),
        ("x = 1", "no handler"),
        ("def app(environ, start_response): pass", "--http"),
        ("import functions_framework as f\n@f.cloud_event\ndef a(event): pass", "no events"),
        ("import functions_framework as f\n@f.http\ndef a(request): pass\n@f.http\ndef b(request): pass", "a, b", "handler = a"),
    )
    varying = """
import asyncio, random, time, uuid
async def handler(request):
    await asyncio.gather(asyncio.sleep(0.01), asyncio.sleep(0.02))
    return {"time": time.time(), "random": random.random(), "uuid": str(uuid.uuid4()), "order": list(set("the quick brown fox"))}
"""
    mirror = """def handler(request):
    seen = f"{request.method} {request.args['q']} {request.headers['x-tag']} {'X-Name' in request.headers}"
    return request.data, 201, [("X-Seen", seen), ("Set-Cookie", "a=1"), ("Set-Cookie", "b=2")]
"""
    imported = 'import json\ndef scale(number):\n    return int(number) * json.load(open("data.json"))["factor"]'
    importing = "def handler(number):\n    from parts.scale import scale\n    return scale(number)"

    def test_the_standard_library_agrees_with_this_python(self):
        source = """
import base64, csv, datetime, decimal, io, pydoc, struct, unicodedata, zlib, xml.etree.ElementTree as xml
def handler(_):
    return [str(decimal.Decimal(1) / 7), datetime.datetime.strptime("29 Feb 2024", "%d %b %Y").strftime("%A %j"),
        datetime.datetime(2024, 3, 7, 5, 4).strftime("%l:%M %P|%k|%-l|%^b|%#p|%_d|%-d|%e|%4d|%10A|%F %T|%c|%%|%Q|100% %Y|é|%"),
        base64.b64encode(struct.pack(">qd", -2, 0.1)).decode(), unicodedata.normalize("NFD", "é"), zlib.crc32(b"a"),
        zlib.decompress(zlib.compress(b"ab" * 9)).decode(), list(csv.reader(io.StringIO('a,"b,c"'))), xml.fromstring("<a>b</a>").text]
"""
        self.deploy(source)
        native = {}
        exec(source, native)  # noqa: S102
        self.assertEqual(json.loads(calc("a")), native["handler"]("a"))

    def test_main_py_imports_from_its_directory(self):
        write("site/util.py", "ANSWER = 7")
        deploy("site/main.py", "import util\ndef handler(_):\n    return util.ANSWER")
        self.assertEqual(calc(""), "7")

    def test_a_changed_file_is_not_taken_for_the_old_one(self):
        validators = {}
        for content in ("old", "new"):
            write("site/static/a.txt", content)
            deploy("site/handler.py", "import flask\napp = flask.Flask(__name__)", "--http")
            response = request("GET", "/fn/f/static/a.txt", headers=validators)
            self.assertEqual((response.status, response.body), (200, content.encode()))
            validators = {"If-None-Match": response.headers["ETag"]}

    def test_the_source_does_not_tell_what_the_top_level_draws(self):
        write("key.py", "import os\nKEY = os.urandom(16).hex()\ndef handler(_):\n    return 'k' + KEY")
        keys = []
        # The interpreter's code is shared, and only the seed beside it is another.
        theirs = Path(os.environ.get("XDG_CACHE_HOME", Path.home() / ".cache"), "tally/code/wasmtime")
        for user in ("ann", "ann", "bob"):
            cache = Path(user, "tally/code/wasmtime").absolute()
            if not cache.exists():
                cache.parent.mkdir(parents=True)
                cache.symlink_to(theirs)
            run("env", f"XDG_CACHE_HOME={Path(user).absolute()}", TALLY, "deploy", "f", "key.py")
            keys.append(calc(""))
        self.assertEqual([key == keys[0] for key in keys], [True, True, False])

    def test_native_code_is_refused_with_the_reason(self):
        write("app/native.abi3.so", b"\x7fELF")
        self.assertIn("native is native code", deploy("app/handler.py", "import native", succeeds=False))
        write("app/arrays/_core.cpython-313-x86_64-linux-gnu.so", b"\x7fELF")
        write("app/arrays/__init__.py", "try: from ._core import *\nexcept ImportError as error: raise ImportError('install again') from error")
        self.assertIn("arrays._core is native code", deploy("app/handler.py", "import arrays", succeeds=False))

    def test_real_packages_that_cannot_work_say_why(self):
        write("app/requirements.txt", "pydantic\nrequests\n")
        self.assertIn("-r DIRECTORY/requirements.txt", deploy("app/main.py", "import pydantic", succeeds=False))
        run("pip", "install", "--quiet", "--no-compile", "--target", "app", "-r", "app/requirements.txt")
        self.assertIn("_pydantic_core is native code", deploy("app/main.py", "from pydantic import BaseModel", succeeds=False))
        self.assertIn("cannot use the network", deploy("app/main.py", "import requests\nrequests.get('http://localhost:1')", succeeds=False))

    def test_a_handler_may_do_what_flask_would_refuse(self):
        source = """def handler(request):
    if request.path == "/nothing":
        return None
    if request.path == "/number":
        return 1.5, 201
    return [request.url, request.stream.read().decode(), request.form.to_dict(), request.get_json(force=True), request.data.decode()]
"""
        self.deploy(source, "--http")
        response = request("POST", "/fn/f?a=b", "[1]", {"Content-Type": "application/x-www-form-urlencoded"})
        self.assertEqual(json.loads(response.body), [f"http://{gateway}/fn/f?a=b", "[1]", {"[1]": ""}, [1], "[1]"])
        self.assertEqual(request("POST", "/fn/f", "[").status, 400)
        response = request("GET", "/fn/f/number")
        self.assertEqual((response.status, json.loads(response.body)), (201, 1.5))
        self.assertEqual(request("GET", "/fn/f/nothing").status, 502)
        self.assertIn("returned no body", run(TALLY, "functions", "--log", "f"))

    def test_a_flask_application_serves_with_the_version_that_it_brings(self):
        run("pip", "install", "--quiet", "--target", "site", "flask==3.1.0")
        source = """
import flask
assert flask.__file__.startswith("/app/")
from flask import Flask, request, url_for
app = Flask(__name__)
@app.post("/users/<name>")
def user(name):
    return {"name": name, "age": request.json["age"], "url": url_for("user", name=name)}, 201
"""
        deploy("site/handler.py", source, "--http")
        response = request("POST", "/fn/f/users/Zo%C3%AB", '{"age": 3}', {"Content-Type": "application/json"})
        self.assertEqual((response.status, json.loads(response.body)), (201, {"name": "Zoë", "age": 3, "url": "/fn/f/users/Zo%C3%AB"}))
        self.assertEqual(request("GET", "/fn/f/other").status, 404)
        response = request("POST", "/users/ann", '{"age": 3}', {"Content-Type": "application/json", **OWN_HOST})
        self.assertEqual(json.loads(response.body)["url"], "/users/ann")


def multipart(*parts):
    """The body and the headers of a form. A part is the parameters of its disposition, and its content."""
    body = "".join(f"--edge\r\nContent-Disposition: form-data; {part}\r\n\r\n{content}\r\n" for part, content in parts)
    return f"{body}--edge--\r\n".encode(), {"Content-Type": "multipart/form-data; boundary=edge"}


SECRET = "sesame"
JSON = {"Content-Type": "application/json"}
FORM = {"Content-Type": "application/x-www-form-urlencoded"}
PASSWORD = {"Authorization": f"Basic {base64.b64encode(f'ann:{SECRET}'.encode()).decode()}"}
EVENTS = b'{"events": ["push", "tag"]}'
SIGNED = {**JSON, "X-Signature": hmac.new(SECRET.encode(), EVENTS, "sha256").hexdigest()}
UPLOAD = multipart(
    ('name="table"; filename="../d\u00e9j\u00e0 vu.csv"\r\nContent-Type: text/csv', "1,2\r\n3,4"),
    ('name="title"', "\u00c9t\u00e9\r\n--edg"),
    ('name="table"; filename="large.csv"\r\nContent-Type: text/csv', "10,20\n" * 12_000),
)


class Tutorials:
    """Sends requests to a handler of handlers-tutorials, in Tally and in the peer for which it is written. A subclass starts the peer."""

    # They describe the server or the connection.
    OWN_HEADERS = ("connection", "content-length", "date", "server", "tally-", "transfer-encoding", "x-content-type-options")

    def summary(self, response):
        headers = [(name.lower(), value) for name, value in response.getheaders() if not name.lower().startswith(self.OWN_HEADERS)]
        return response.status, sorted(headers), response.body

    def compare(self, file, *exchanges):
        """An exchange is the expected status, then the arguments of `request`."""
        deploy(file, (ROOT / "tests/functions/handlers-tutorials" / file).read_text(), "--http", "--env", f"SECRET={SECRET}")
        with socket.create_server(("127.0.0.1", 0)) as probe:
            port = probe.getsockname()[1]
        with open("peer.log", "w") as log:
            peer = self.enterContext(subprocess.Popen(self.peer(file, port), stdout=log, stderr=log))
        self.addCleanup(peer.terminate)
        deadline = time.monotonic() + 60
        while True:
            with contextlib.suppress(ConnectionError), socket.create_connection(("127.0.0.1", port)):
                break
            self.assertTrue(peer.poll() is None and time.monotonic() < deadline, Path("peer.log").read_text())
            time.sleep(0.05)

        for status, method, path, *rest in exchanges:
            with self.subTest(f"{method} {path} {status}"):
                expected = request(method, self.peer_prefix + path, *rest, server=f"127.0.0.1:{port}")
                self.assertEqual(expected.status, status, expected.body)
                self.assertEqual(self.summary(request(method, f"/fn/f{path}", *rest)), self.summary(expected))


class FunctionsFramework(Tutorials, InNewDirectory):
    peer_prefix = ""

    @classmethod
    def setUpClass(cls):
        cls.packages = cls.enterClassContext(tempfile.TemporaryDirectory())
        # The versions that Tally has, since another Werkzeug could word an error differently.
        pins = re.findall(r"^\S+==\S+", (ROOT / "platform/interpreters/python/requirements.txt").read_text(), re.MULTILINE)
        run(sys.executable, "-m", "pip", "install", "--quiet", "--no-compile", "--target", cls.packages, *pins)

    def peer(self, file, port):
        target = re.search(r"\.http\ndef (\w+)", Path(file).read_text())[1]
        options = [f"--source={file}", f"--target={target}", "--host=127.0.0.1", f"--port={port}"]
        return ["env", f"PYTHONPATH={self.packages}", f"SECRET={SECRET}", sys.executable, "-m", "functions_framework", *options]

    def test_greet(self):
        self.compare(
            "greet.py",
            (200, "GET", "/"),
            (200, "GET", "/?name=%3Cb%3EZo%C3%AB"),
            (200, "POST", "/", '{"name": "Ann"}', JSON),
            (200, "POST", "/", "{", JSON),
            (200, "POST", "/", "name=Bob+B", FORM),
            (200, "POST", "/", '{"name": "Ann"}', FORM),
            (200, "POST", "/", "Cy", {"Content-Type": "text/plain"}),
        )

    def test_catalog(self):
        self.compare(
            "catalog.py",
            (200, "GET", "/?page=2&tag=a&tag=b"),
            (200, "GET", "/?page=two"),
            (200, "HEAD", "/"),
            (200, "GET", "/search?title=3"),
            (400, "GET", "/search"),
            (404, "GET", "/attic"),
            (204, "OPTIONS", "/"),
            (201, "POST", "/", '{"title": "\\u00c9"}', JSON),
            (400, "POST", "/", "{", JSON),
            (415, "POST", "/", '{"title": "a"}', FORM),
            (405, "DELETE", "/"),
        )

    def test_upload(self):
        self.compare("upload.py", (200, "POST", "/", *UPLOAD), (400, "POST", "/", "title=a", FORM))

    def test_visits(self):
        self.compare(
            "visits.py",
            (401, "GET", "/"),
            (200, "GET", "/", None, PASSWORD),
            (200, "GET", "/", None, {**PASSWORD, "Cookie": "theme=dark; visits=2", "Accept-Language": "de, fr;q=0.8, en;q=0.5"}),
            (200, "GET", "/reset"),
            (303, "GET", "/leave"),
        )

    def test_webhook(self):
        self.compare(
            "webhook.py",
            (200, "POST", "/", EVENTS, SIGNED),
            (200, "POST", "/", EVENTS, {**SIGNED, "X-Forwarded-Proto": "https"}),
            (403, "POST", "/", b"{}", SIGNED),
        )


class Workerd(Tutorials, InNewDirectory):
    peer_prefix = "/fn/f"

    @classmethod
    def setUpClass(cls):
        cls.packages = cls.enterClassContext(tempfile.TemporaryDirectory())
        run("npm", "install", "--silent", "--no-audit", "--prefix", cls.packages, "workerd@1.20270101.1")

    def peer(self, file, port):
        configuration = f"""using Workerd = import "/workerd/workerd.capnp";
const config :Workerd.Config = (
  services = [(name = "f", worker = (
    modules = [(name = "f", esModule = embed "{file}")], bindings = [(name = "SECRET", text = "{SECRET}")], compatibilityDate = "2027-01-01"))],
  sockets = [(name = "http", address = "127.0.0.1:{port}", http = (), service = "f")]);
"""
        write("peer.capnp", configuration)
        # The package's own command is a script, which would not pass a signal on.
        (binary,) = Path(self.packages).glob("node_modules/@cloudflare/workerd-*/bin/workerd")
        return [binary, "serve", "peer.capnp"]

    def test_echo(self):
        self.compare(
            "echo.js",
            (200, "GET", "/"),
            (200, "POST", "/", EVENTS, JSON),
            (400, "POST", "/", "{", JSON),
            (200, "POST", "/", "a=1&b=%C3%BC+x&a=2", FORM),
            (200, "POST", "/", *UPLOAD),
            (400, "POST", "/", UPLOAD[0][:100], UPLOAD[1]),
            (200, "POST", "/", "plain text"),
        )

    def test_links(self):
        self.compare(
            "links.js",
            (301, "GET", "/docs"),
            (301, "GET", "/shop", None, {"Origin": "https://example.net"}),
            (404, "GET", "/blog", None, {"Cookie": "seen=1; last=news"}),
            (404, "HEAD", "/blog"),
            (200, "GET", "/?check=http://EXAMPLE.com:80/a"),
            (200, "GET", "/?check=nonsense"),
            (204, "OPTIONS", "/"),
        )

    def test_guard(self):
        self.compare(
            "guard.js",
            (401, "GET", "/"),
            (401, "GET", "/", None, {"Authorization": f"Basic {base64.b64encode(b'ann:sesamo').decode()}"}),
            (200, "GET", "/", None, PASSWORD),
            (200, "POST", "/", EVENTS, SIGNED),
            (403, "POST", "/", b"{}", SIGNED),
        )

    def test_shout(self):
        self.compare("shout.js", (200, "GET", "/"), (200, "POST", "/", "stra\u00dfe \U0001f600 ".encode() * 9000))

    def test_jobs(self):
        self.compare("jobs.js", (200, "GET", "/?step=1&step=2"), (408, "GET", "/?step=1&step=60000"), (408, "GET", "/?" + "step=1&" * 5))


if __name__ == "__main__":
    unittest.main(verbosity=2)
