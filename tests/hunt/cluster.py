"""A node of a key-value store whose leader holds a lease: cluster.py PORT FOLDER BUG.

The nodes agree through one file beside their folders, to which all of them append. With the bug `none`, the store is linearizable
whatever the timing. Each of BUGS is one departure from that.
"""

import json
import os
import sys
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

BUGS = {
    "frozen-lease": "counts its lease in ticks, and so serves reads from its cache after a pause",
    "takeover-in-place": "empties the store when it takes over, and writes it anew a little later",
}
TICK = 0.05  # seconds
LEASE = 8  # ticks


class Node:
    def __init__(self, log, bug):
        self.bug = bug
        self.log = os.open(log, os.O_RDWR | os.O_CREAT | os.O_APPEND)
        self.offset = 0
        self.leader = None
        self.items = {}
        self.silence = 0  # ticks since the leader's last entry
        self.lease = 0  # ticks left
        self.cache = {}
        self.rewrite_in = 0  # ticks

    def leads(self):
        """Applies the new entries. Those of a deposed leader have no effect."""
        for line in os.pread(self.log, 1 << 20, self.offset).split(b"\n")[:-1]:
            self.offset += len(line) + 1
            author, kind, value = json.loads(line)
            if kind == "depose" and value == self.leader:
                self.leader = author
            if author == self.leader:
                self.silence = 0
                if kind == "put":
                    self.items = self.items | value
                elif kind == "clear":
                    self.items = {}
        return self.leader == os.getpid()

    def append(self, kind, value=None):
        os.write(self.log, json.dumps([os.getpid(), kind, value]).encode() + b"\n")
        return self.leads()

    def tick(self):
        self.silence += 1
        self.lease -= 1

        if self.leads():
            self.lease = LEASE
            self.append("put", self.cache if self.rewrite_in == 1 else {})
            self.rewrite_in = max(self.rewrite_in - 1, 0)
        elif (not self.leader or self.silence > LEASE) and self.append("depose", self.leader):
            self.cache = self.items
            if self.bug == "takeover-in-place" and self.items:
                self.append("clear")
                self.rewrite_in = LEASE

    def get(self, key):
        if key == "ready":
            return 200, ""
        if not (self.leads() or (self.bug == "frozen-lease" and self.lease > 0)):
            return 503, ""
        return 200, self.cache.get(key, "")

    def put(self, key, value):
        if not self.append("put", {key: value}):
            return 503, ""
        self.cache = self.cache | {key: value}
        return 200, ""


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        self.respond(node.get)

    def do_PUT(self):
        self.respond(node.put)

    def respond(self, operation):
        with lock:
            status, body = operation(*self.path[1:].split("/"))

        self.send_response_only(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body.encode())


class Server(ThreadingHTTPServer):
    request_queue_size = 1024


port, folder, bug = sys.argv[1:]
if bug != "none" and bug not in BUGS:
    sys.exit(f"unknown bug: {bug}")
node = Node(os.path.join(os.path.dirname(folder), "log"), bug)
lock = threading.Lock()
threading.Thread(target=Server(("127.0.0.1", int(port)), Handler).serve_forever, daemon=True).start()

while True:
    with lock:
        node.tick()
    time.sleep(TICK)
