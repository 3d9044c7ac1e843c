"""Serves one HTTP request with a WSGI application (PEP 3333)."""

import io
import os
import sys
from collections.abc import Callable, Iterable

import _tally_host as host

# The function's own variables are no headers, even if one is called HTTP_TIMEOUT. WSGI has the other two without the prefix.
HIDDEN = frozenset(name for name in os.environ if name.startswith("HTTP_")) | {"HTTP_CONTENT_LENGTH", "HTTP_CONTENT_TYPE"}

Application = Callable[..., Iterable[bytes]]
HeaderList = list[tuple[str, str]]


def to_wsgi(text: str) -> str:
    """WSGI passes bytes as Latin-1, and Tally as UTF-8."""
    return text if text.isascii() else text.encode().decode("latin-1")


def from_wsgi(text: str) -> str:
    try:
        return text.encode("latin-1").decode()
    except UnicodeError:
        return text


def make_environ(entries: list[str], body: bytes) -> dict[str, object]:
    pairs = (to_wsgi(entry).partition("=") for entry in entries)
    variables = {name: value for name, _, value in pairs if name not in HIDDEN}
    # The gateway has no TLS, so only a proxy before it knows.
    is_secure = variables.get("HTTP_X_FORWARDED_PROTO", "").partition(",")[0].strip().lower() == "https"
    return {
        **variables,
        "wsgi.version": (1, 0),
        "wsgi.url_scheme": "https" if is_secure else "http",
        "wsgi.input": io.BytesIO(body),
        "wsgi.errors": sys.stderr,
        "wsgi.multithread": False,
        "wsgi.multiprocess": True,
        "wsgi.run_once": True,
    }


def respond(application: Application, environ: dict[str, object]) -> bytes:
    """The application's response, as CGI's output."""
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
    lines = [f"Status: {status}", *(f"{name}: {from_wsgi(value)}" for name, value in headers if name.lower() != "status")]
    if any("\r" in line or "\n" in line for line in lines):
        raise ValueError("a header cannot contain a line break")
    return "\r\n".join([*lines, "", ""]).encode() + body.getvalue()


def serve(application: Application) -> None:
    host.output(respond(application, make_environ(host.environment(), host.input())))
