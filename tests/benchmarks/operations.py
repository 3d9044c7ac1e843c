#!/usr/bin/env python3
"""Repeats one operation of a service, and writes its mean seconds to a file. `features.py` runs it under Tally.

Usage: operations.py RESULT_FILE COUNT OPERATION PLACE SIZE. The place is a folder, or for `get` the port of a web server that has SIZE.bin.
"""

import os
import sys
import time
from http.client import HTTPConnection
from pathlib import Path


def operation(name, place, size):
    """A function that carries it out once."""
    if name == "get":
        server = HTTPConnection("127.0.0.1", int(place))

        def get():
            server.request("GET", f"/{size}.bin")
            assert len(server.getresponse().read()) == size

        return get

    data, other = os.urandom(size), Path(place, "other")
    log = os.open(Path(place, "log"), os.O_WRONLY | os.O_CREAT | os.O_APPEND)
    return {
        "append": lambda: os.write(log, data),
        "sync": lambda: (os.write(log, data), os.fsync(log)),
        "create": lambda: (other.write_bytes(data), other.unlink()),
    }[name]


def main():
    result, count, name, place, size = sys.argv[1:]
    once = operation(name, place, int(size))
    began = time.perf_counter()
    for _ in range(int(count)):
        once()
    Path(result).write_text(str((time.perf_counter() - began) / int(count)))


if __name__ == "__main__":
    main()
