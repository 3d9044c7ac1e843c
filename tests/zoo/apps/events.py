"""Streams of server-sent events from sse-starlette, and a tool of the MCP SDK."""

import asyncio
import itertools
import json

from mcp.server.mcpserver import MCPServer
from sse_starlette import EventSourceResponse

server = MCPServer("adder")


@server.tool()
def add(a: int, b: int) -> int:
    return a + b


async def tokens(numbers):
    await asyncio.sleep(0.2)
    for number in numbers:
        yield {"data": json.dumps({"token": number})}
        await asyncio.sleep(0.1)
    yield {"data": "[DONE]"}


@server.custom_route("/answer", methods=["GET"])
async def answer(_):
    return EventSourceResponse(tokens(range(10)))


@server.custom_route("/feed", methods=["GET"])
async def feed(_):
    return EventSourceResponse(tokens(itertools.count()))


app = server.streamable_http_app()
