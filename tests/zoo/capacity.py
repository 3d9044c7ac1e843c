#!/usr/bin/env python3
"""Runs `tally load --find-rate` against servers whose capacity is known by construction, and prints a Markdown table.

Exits with 1 if a result is off by more than 10 %.
"""

import argparse
import asyncio
import json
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

    async def serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        """Responds to the requests of one connection."""
        try:
            while await reader.readuntil(b"\r\n\r\n"):
                now, status = time.monotonic(), b"503 Busy"
                if self.free_at - now <= self.longest_wait:
                    self.free_at, status = max(now, self.free_at) + 1 / self.capacity, b"200 OK"
                    await asyncio.sleep(self.free_at - now)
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
    )
    return process.returncode == 0 and abs(error) <= TOLERANCE


async def main() -> int:
    """Searches all servers at once."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("tally", help="the binary")
    parser.add_argument("--for", dest="duration", default="3s", help="the duration of each run")
    arguments = parser.parse_args()
    servers = [
        Server("queues", 330, "p99(latency) < 200ms"),
        Server("queues", 130, "success_rate >= 99%"),
        Server("rejects after 100 ms of backlog", 230, "success_rate >= 99%", longest_wait=0.1),
    ]
    print("| server | expectation | capacity | found | error | runs |\n|---|---|---|---|---|---|")
    results = await asyncio.gather(*(search(arguments.tally, server, arguments.duration) for server in servers))
    return 0 if all(results) else 1


if __name__ == "__main__":
    sys.exit(asyncio.run(main()))
