"""Checks the signature of a webhook, and streams a line for each of its events."""

import hashlib
import hmac
import json
import logging
import os

import flask
import functions_framework

logger = logging.getLogger(__name__)


@functions_framework.http
def receive(request: flask.Request) -> flask.typing.ResponseReturnValue:
    expected = hmac.new(os.environ["SECRET"].encode(), request.get_data(), hashlib.sha256).hexdigest()
    if not hmac.compare_digest(expected, request.headers.get("X-Signature", "")):
        logger.warning("bad signature from %s", request.user_agent)
        return flask.Response("bad signature", status=403, mimetype="text/plain")

    def lines():
        for event in request.get_json()["events"]:
            yield json.dumps({"seen": event, "secure": request.is_secure}) + "\n"

    return flask.Response(flask.stream_with_context(lines()), mimetype="application/x-ndjson")
