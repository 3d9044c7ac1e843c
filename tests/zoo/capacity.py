#!/usr/bin/env python3
"""Runs `tally load --find-rate` against servers whose capacity is known by construction, and prints a Markdown table.

Exits with 1 if a result is off by more than 10 %. Needs a quiet machine: a server that stalls has less than its capacity.
"""

import argparse
import asyncio
import contextlib
import json
import os
import sys
import tempfile
import time
from dataclasses import dataclass

TOLERANCE = 0.1


@dataclass
class Server:
    """Serves one request after another, each for exactly 1/capacity seconds. It waits instead of computing."""

    name: str
    capacity: int
    expect: str
    longest_wait: float = float("inf")
    free_at: float = 0
    longest_stall: float = 0

    async def serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        """Responds to the requests of one connection."""
        try:
            while await reader.readuntil(b"\r\n\r\n"):
                now, status = time.monotonic(), b"503 Busy"
                if self.free_at - now <= self.longest_wait:
                    self.free_at, status = max(now, self.free_at) + 1 / self.capacity, b"200 OK"
                    done = self.free_at
                    await asyncio.sleep(done - now)
                    self.longest_stall = max(self.longest_stall, time.monotonic() - done)
                writer.write(b"HTTP/1.1 " + status + b"\r\nContent-Length: 0\r\n\r\n")
        except (asyncio.IncompleteReadError, ConnectionError):
            writer.close()


async def search(tally: str, server: Server, duration: str) -> bool:
    """Prints the row of one server, and returns whether the result is close enough."""
    listener = await asyncio.start_server(server.serve, "127.0.0.1", 0, backlog=2048)
    url = f"http://127.0.0.1:{listener.sockets[0].getsockname()[1]}/"
    with tempfile.TemporaryDirectory() as runs:
        flags = ["--find-rate", "--expect", server.expect, "--for", duration, "--json", "--quiet", "--runs-dir", runs]
        process = await asyncio.create_subprocess_exec(tally, "load", url, *flags, stdout=asyncio.subprocess.PIPE)
        found = json.loads((await process.communicate())[0])["capacity"]
    listener.close()
    error: float = (found["holds_at"] or 0) / server.capacity - 1
    result = f"{found['holds_at']} to {found['fails_at']}/s" if found["exit_code"] == 0 else found["sentence"]
    print(
        f"| {server.name} | `{server.expect}` | {server.capacity}/s | {result} | {error:+.1%} | {len(found['runs'])} |"
        f" {server.longest_stall * 1000:.0f} ms |"
    )
    for run in found["runs"]:
        if run["held"] is not True and run["rate"] < server.capacity:
            print(f"{run['rate']}/s of {server.capacity}/s: {run['reason']}", file=sys.stderr)
    return process.returncode == 0 and abs(error) <= TOLERANCE


async def main() -> int:
    """Searches all servers at once."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("tally", help="the binary")
    parser.add_argument("--for", dest="duration", default="3s", help="the duration of each run")
    arguments = parser.parse_args()
    # Keeps other programs from stalling the servers, where that is permitted.
    with contextlib.suppress(PermissionError):
        os.sched_setscheduler(0, os.SCHED_FIFO | os.SCHED_RESET_ON_FORK, os.sched_param(1))
    servers = [
        Server("queues", 330, "p99(latency) < 200ms"),
        Server("queues", 130, "success_rate >= 99%"),
        Server("rejects after 100 ms of backlog", 230, "success_rate >= 99%", longest_wait=0.1),
    ]
    print(
        "| server | expectation | capacity | found | error | runs | longest server stall |\n|---|---|---|---|---|---|---|"
    )
    results = await asyncio.gather(*(search(arguments.tally, server, arguments.duration) for server in servers))
    return 0 if all(results) else 1


if __name__ == "__main__":
    sys.exit(asyncio.run(main()))
