"""A server on loopback that records every request. It speaks HTTP/1.1, and RESP to a client that begins with an array."""

import contextlib
import json
import socketserver
import threading
from collections.abc import Callable
from dataclasses import dataclass, field


@dataclass
class Request:
    """A command of RESP has its name as `method`, its key as `target`, and its other arguments as `body`."""

    method: str
    target: str
    headers: list[tuple[str, str]]
    body: str

    @property
    def path(self) -> str:
        return self.target.partition("?")[0]

    def header(self, name: str) -> str:
        return dict(self.headers).get(name, "")


@dataclass
class Response:
    """A `body` that is not bytes is sent as JSON."""

    status: int = 200
    body: object = None
    headers: dict[str, str] = field(default_factory=dict)


Service = Callable[[Request], Response]


def decode(data: bytes) -> str:
    return data.decode(errors="backslashreplace")


class Server(socketserver.ThreadingTCPServer):
    daemon_threads = True
    request_queue_size = 128

    def __init__(self, service: Service) -> None:
        super().__init__(("127.0.0.1", 0), Connection)
        self.address = f"127.0.0.1:{self.server_address[1]}"
        self.service = service
        self.requests: list[Request] = []
        self.lock = threading.Lock()
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()

    def respond(self, request: Request) -> Response:
        # The number of readiness probes depends on timing.
        if (request.method.upper(), request.target) in (("GET", "/"), ("PING", "")):
            return Response(body="PONG")
        with self.lock:
            self.requests.append(request)
            return self.service(request)


class Connection(socketserver.StreamRequestHandler):
    disable_nagle_algorithm = True
    server: Server

    def handle(self) -> None:
        with contextlib.suppress(ConnectionError):
            while line := self.read_line():
                self.wfile.write(self.serve_command(int(line[1:])) if line.startswith("*") else self.serve_http(line))

    def read_line(self) -> str:
        return decode(self.rfile.readline()).removesuffix("\r\n")

    def serve_command(self, length: int) -> bytes:
        words = [decode(self.rfile.read(int(self.read_line()[1:]) + 2)[:-2]) for _ in range(length)]
        value = self.server.respond(Request(words[0], "".join(words[1:2]), [], "\t".join(words[2:]))).body
        text = str(value).encode()
        return b"$-1\r\n" if value is None else b"$%d\r\n%s\r\n" % (len(text), text)

    def serve_http(self, request_line: str) -> bytes:
        method, _, target = request_line.removesuffix(" HTTP/1.1").partition(" ")
        fields = (line.partition(":") for line in iter(self.read_line, ""))
        headers = [(name.lower(), value.strip()) for name, _, value in fields]
        content = self.rfile.read(int(dict(headers).get("content-length", 0)))
        response = self.server.respond(Request(method, target, headers, decode(content)))

        body = response.body if isinstance(response.body, bytes) else json.dumps(response.body).encode()
        sent = {"content-type": "application/json", "content-length": len(body), **response.headers}
        head = "".join(f"{name}: {value}\r\n" for name, value in sent.items())
        return f"HTTP/1.1 {response.status} Status\r\n{head}\r\n".encode() + (b"" if method == "HEAD" else body)
