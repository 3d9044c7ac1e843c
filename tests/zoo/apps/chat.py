"""The chat of `chat.js`, on `websockets`: `chat.py PORT`."""

import asyncio
import itertools
import os
import sys
from pathlib import Path

from websockets.asyncio.server import broadcast, serve

MARKER = Path(os.environ["MARKER"])
DEFECT = os.environ["DEFECT"] if MARKER.exists() else ""
MARKER.touch()
COUNT = itertools.count(1)


async def chat(socket):
    async for message in socket:
        others = socket.server.connections - {socket}
        is_fifth = next(COUNT) % 5 == 0
        if is_fifth and DEFECT == "reorder":
            asyncio.get_running_loop().call_later(0.3, broadcast, others, message)
        elif not is_fifth or DEFECT != "drop":
            broadcast(others, message)


async def main():
    # Its pings are frequent, and it closes a connection that does not answer them.
    async with serve(chat, "127.0.0.1", int(sys.argv[1]), ping_interval=1, ping_timeout=2) as server:
        await server.serve_forever()


asyncio.run(main())
