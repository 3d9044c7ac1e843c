"""Makes a Flask application of an HTTP handler, as functions-framework does. Only such a handler pays for importing Flask."""

import io
from collections.abc import Callable, Iterator
from typing import Any

import flask
from werkzeug.urls import uri_to_iri
from werkzeug.utils import cached_property

from . import coroutines, wsgi

# CPython specialises an instruction once it has run a few times.
REHEARSALS = 20
REHEARSED_REQUEST = ["HTTP_HOST=localhost", "REQUEST_URI=/?a=b", "QUERY_STRING=a=b", "CONTENT_LENGTH=2", "CONTENT_TYPE=application/json"]


class Request(flask.Request):
    def keep_body(self) -> None:
        """Otherwise a form would leave nothing for `data`, and `curl -d` labels everything as a form."""
        self.stream = io.BytesIO(self.get_data())

    @cached_property
    def url(self) -> str:
        """Werkzeug would add a slash to `/fn/NAME`, and a signature of the URL would no longer match."""
        return uri_to_iri(f"{self.scheme}://{self.host}{self.environ['REQUEST_URI']}")


class Application(flask.Flask):
    """It has no routes: the handler gets every request."""

    request_class = Request

    def __init__(self, handler: Callable[[Request], object]) -> None:
        super().__init__("handler", root_path="/app", static_folder=None)
        # Tally logs an exception, and counts it as a failure.
        self.config["PROPAGATE_EXCEPTIONS"] = True
        self.handler = handler

    def create_url_adapter(self, request: object) -> None:
        return None

    def dispatch_request(self) -> Any:
        request = flask.request._get_current_object()  # type: ignore[attr-defined]
        request.keep_body()
        result = coroutines.complete(self.handler(request))
        body, *rest = result if isinstance(result, tuple) and result else (result,)
        if body is None:
            raise TypeError("the handler returned no body; return text, bytes, a dict, a Response, or (body, status, headers)")
        if isinstance(body, str | bytes | bytearray | Iterator) or callable(body):
            return result
        # Flask itself takes only a dict or a list for JSON.
        response = self.json.response(body)
        return (response, *rest) if isinstance(result, tuple) else response


def rehearse(request: Request) -> object:
    """Uses what most handlers use."""
    seen = [request.url, request.path, request.args.get("a"), request.headers.get("Host"), request.json, request.form, request.cookies]
    return seen if request.method == "POST" else (str(seen), 200, {"A": "b"})


def application_of(handler: Callable[[Request], object]) -> Application:
    """Every call is a first one, so it would repeat all that Flask imports, compiles and caches on first use."""
    application = Application(rehearse)
    for method in ("POST", "PUT") * (REHEARSALS // 2):
        wsgi.respond(application, wsgi.make_environ([*REHEARSED_REQUEST, f"REQUEST_METHOD={method}"], b"{}"))
    application.handler = handler
    return application
