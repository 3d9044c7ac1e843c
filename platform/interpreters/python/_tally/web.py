"""Serves one HTTP request, with a handler or a WSGI application (PEP 3333). The names of `Request` are those of Flask."""

import io
import json
import os
import sys
from collections.abc import Callable, Iterable, Iterator, Mapping
from functools import cached_property
from typing import Any
from urllib.parse import parse_qsl

import _tally_host as host

from . import coroutines

# The function's own variables are no headers, even if one is called HTTP_TIMEOUT.
VARIABLES = frozenset(os.environ)

HeaderList = list[tuple[str, str]]


class Headers(Mapping[str, str]):
    """The case of a name does not matter."""

    def __init__(self, environ: dict[str, str]) -> None:
        self._values = {name[5:].replace("_", "-").lower(): value for name, value in environ.items() if name.startswith("HTTP_")}

    def __getitem__(self, name: str) -> str:
        return self._values[name.lower()]

    def __iter__(self) -> Iterator[str]:
        return (name.title() for name in self._values)

    def __len__(self) -> int:
        return len(self._values)

    def __repr__(self) -> str:
        return repr(dict(self))


class Fields(dict[str, str]):
    """The first value of each field of a query or form."""

    def __init__(self, encoded: str) -> None:
        self._pairs = parse_qsl(encoded, keep_blank_values=True)
        for name, value in self._pairs:
            self.setdefault(name, value)

    def getlist(self, name: str) -> list[str]:
        return [value for field, value in self._pairs if field == name]


class BadRequest(ValueError):
    """The client gets status 400, unless the handler catches it."""


class Request:
    def __init__(self, environ: dict[str, str], data: bytes) -> None:
        self.environ = environ
        self.data = data
        self.method = environ["REQUEST_METHOD"]
        self.path = environ["PATH_INFO"] or "/"
        self.url = f"http://{environ.get('HTTP_HOST', 'localhost')}{environ['REQUEST_URI']}"
        self.remote_addr = environ["REMOTE_ADDR"]

    @cached_property
    def headers(self) -> Headers:
        return Headers(self.environ)

    @cached_property
    def args(self) -> Fields:
        return Fields(self.environ["QUERY_STRING"])

    @cached_property
    def form(self) -> Fields:
        content_type = self.environ.get("CONTENT_TYPE", "").lower()
        if content_type.startswith("multipart/"):
            raise BadRequest("multipart forms are not supported")
        return Fields(self.data.decode(errors="replace") if content_type.startswith("application/x-www-form-urlencoded") else "")

    @cached_property
    def json(self) -> Any:
        return self.get_json()

    def get_data(self, as_text: bool = False) -> bytes | str:
        return self.data.decode(errors="replace") if as_text else self.data

    def get_json(self, force: bool = True, silent: bool = False) -> Any:
        """Unlike Flask, it never looks at `Content-Type`, so `force` changes nothing."""
        try:
            return json.loads(self.data)
        except ValueError as error:
            if silent:
                return None
            raise BadRequest(f"the body is not JSON: {error}") from None


def read_environ() -> dict[str, str]:
    entries = (entry.partition("=") for entry in host.environment())
    return {name: value for name, _, value in entries if name not in VARIABLES or not name.startswith("HTTP_")}


def respond(status: object, headers: HeaderList, body: bytes) -> None:
    lines = [f"Status: {status}", *(f"{name}: {value}" for name, value in headers if name.lower() != "status")]
    if any("\r" in line or "\n" in line for line in lines):
        raise ValueError("a header cannot contain a line break")
    host.output("\r\n".join([*lines, "", ""]).encode())
    host.output(body)


def encode_body(body: object) -> tuple[bytes, str]:
    """With its content type."""
    if isinstance(body, str):
        return body.encode(), "text/plain; charset=utf-8"
    if isinstance(body, bytes | bytearray):
        return bytes(body), "application/octet-stream"
    if body is None:
        raise TypeError("the handler returned no body; return text, bytes, a dict, or (body, status, headers)")
    return json.dumps(body, separators=(",", ":")).encode(), "application/json"


def serve_handler(handler: Callable[[Request], object]) -> None:
    try:
        result = coroutines.complete(handler(Request(read_environ(), host.input())))
    except BadRequest as error:
        result = f"{error}\n", 400

    match result:
        case tuple((body, int(status))):
            given: Any = ()
        case tuple((body, int(status), dict() | list() as given)):
            pass
        case tuple((body, dict() | list() as given)):
            status = 200
        case tuple():
            raise TypeError("the handler returned a tuple that is not (body, status), (body, headers) or (body, status, headers)")
        case body:
            status, given = 200, ()

    headers = list(given.items() if isinstance(given, dict) else given)
    content, content_type = encode_body(body)
    if not any(name.lower() == "content-type" for name, _ in headers):
        headers.append(("Content-Type", content_type))
    respond(int(status), headers, content)


def from_wsgi(text: str) -> str:
    """WSGI passes bytes as Latin-1, and Tally wants UTF-8."""
    try:
        return text.encode("latin-1").decode()
    except UnicodeError:
        return text


def serve_wsgi(application: Callable[..., Iterable[bytes]]) -> None:
    environ: dict[str, object] = {name: value.encode().decode("latin-1") for name, value in read_environ().items()}
    for name in ("HTTP_CONTENT_LENGTH", "HTTP_CONTENT_TYPE"):
        environ.pop(name, None)
    environ |= {"wsgi.version": (1, 0), "wsgi.url_scheme": "http", "wsgi.input": io.BytesIO(host.input()), "wsgi.errors": sys.stderr}
    environ |= {"wsgi.multithread": False, "wsgi.multiprocess": True, "wsgi.run_once": True}
    body = io.BytesIO()
    heads: list[tuple[str, HeaderList]] = []

    # Nothing is sent before the end, so an error handler can always start over.
    def start_response(status: str, headers: HeaderList, exc_info: object = None) -> Callable[[bytes], int]:
        heads.append((status, headers))
        body.seek(0)
        body.truncate()
        return body.write

    chunks = application(environ, start_response)
    try:
        for chunk in chunks:
            body.write(chunk)
    finally:
        if hasattr(chunks, "close"):
            chunks.close()
    if not heads:
        raise RuntimeError("the application did not call start_response")
    status, headers = heads[-1]
    respond(status, [(name, from_wsgi(value)) for name, value in headers], body.getvalue())
