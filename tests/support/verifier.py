"""A server that verifies signed requests with libraries that others wrote. It prints its port, then one line per verified request."""

import json
import os
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qs, urlsplit

import jwt
import stripe
from botocore.auth import SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials
from oauthlib.oauth2.rfc6749.grant_types.authorization_code import (
    code_challenge_method_s256,
)

KEY = os.environ["KEY"]


def is_aws_signature(headers, body):
    signed = {name: headers[name] for name in ("host", "x-amz-date")}
    request = AWSRequest("POST", "http://orders.example/orders", signed, body.encode())
    request.context["timestamp"] = headers["x-amz-date"]
    signer = SigV4Auth(Credentials("id", KEY), "execute-api", "us-east-1")
    text = signer.string_to_sign(request, signer.canonical_request(request))
    return headers["authorization"].endswith("Signature=" + signer.signature(text, request))


def is_valid(path, headers, body):
    if path == "/webhook":
        return stripe.Webhook.construct_event(body, headers["stripe-signature"], KEY).type == "invoice.paid"
    if path == "/me":
        token = headers["authorization"].removeprefix("Bearer ")
        return bool(jwt.decode(token, KEY, algorithms=["HS256"], options={"require": ["exp"]}))
    if path == "/token":
        form = parse_qs(body)
        return code_challenge_method_s256(form["code_verifier"][0], form["code"][0])
    return path == "/orders" and is_aws_signature(headers, body)


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def log_message(self, *_):
        pass

    def reply(self, status, value):
        body = json.dumps(value).encode()
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def do_GET(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0))).decode()
        url = urlsplit(self.path)
        if url.path == "/authorize":
            return self.reply(200, {"code": parse_qs(url.query)["code_challenge"][0]})
        try:
            if is_valid(url.path, self.headers, body):
                os.write(1, f"{url.path}\n".encode())
                return self.reply(200, {})
        except (jwt.InvalidTokenError, stripe.error.SignatureVerificationError):
            pass
        return self.reply(400, {"headers": str(self.headers), "body": body})

    do_POST = do_GET


server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
print(server.server_port, flush=True)
server.serve_forever()
