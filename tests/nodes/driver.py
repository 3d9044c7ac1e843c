"""A driver whose every operation asks a node of etcd for its version."""

import json
import sys
from http.client import HTTPConnection

for line in sys.stdin:
    operation = json.loads(line)
    try:
        connection = HTTPConnection(operation["address"], timeout=5)
        connection.request("GET", "/version")
        outcome = "ok" if b"etcdserver" in connection.getresponse().read() else "fail"
    except OSError:
        outcome = "unknown"
    print(json.dumps({"id": operation["id"], "outcome": outcome}), flush=True)
