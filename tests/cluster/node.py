"""A node that reports which of its links work: `node.py NAME HTTP_PORT PEER_PORT PEER_PORTS`.

Both ends of every peer connection send heartbeats, and print `beat SENDER SENT RECEIVED` for those that arrive.
HTTP serves the working directory.
"""

import contextlib
import http.server
import os
import socket
import sys
import threading
import time

name, http_port, peer_port, peers = sys.argv[1:]


def send(connection: socket.socket) -> None:
    with contextlib.suppress(OSError):
        while True:
            connection.sendall(f"{name} {time.monotonic()}\n".encode())
            time.sleep(0.05)


def exchange(connection: socket.socket) -> None:
    threading.Thread(target=send, args=[connection]).start()
    with contextlib.suppress(OSError):
        for line in connection.makefile():
            os.write(1, f"beat {line.strip()} {time.monotonic()}\n".encode())


def dial(port: int) -> None:
    while True:
        with contextlib.suppress(OSError):
            exchange(socket.create_connection(("127.0.0.1", port)))
        time.sleep(0.05)


listener = socket.create_server(("127.0.0.1", int(peer_port)))
for peer in peers.split(","):
    threading.Thread(target=dial, args=[int(peer)]).start()
server = http.server.ThreadingHTTPServer(("127.0.0.1", int(http_port)), http.server.SimpleHTTPRequestHandler)
threading.Thread(target=server.serve_forever).start()
while True:
    threading.Thread(target=exchange, args=[listener.accept()[0]]).start()
