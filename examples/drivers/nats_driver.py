"""A Tally driver for NATS JetStream (pip install nats-py). It runs operations concurrently."""

import asyncio
import json
import sys
from collections import defaultdict
from contextlib import suppress
from typing import Any

from nats import connect
from nats.aio.client import Client
from nats.js.errors import NotFoundError

clients: dict[str, Client] = {}
connecting: dict[str, asyncio.Lock] = defaultdict(asyncio.Lock)


async def run(id: int, op: str, args: list[str], address: str) -> None:
    result: dict[str, Any] = {"id": id, "outcome": "fail"}  # until something is sent
    try:
        async with connecting[address]:  # A client that reconnects by itself sends messages again.
            if address not in clients or not clients[address].is_connected:
                once: dict[str, Any] = {"max_reconnect_attempts": 1, "reconnect_time_wait": 0}
                clients[address] = await connect(address, allow_reconnect=False, **once)
        js, result["outcome"] = clients[address].jetstream(), "unknown"
        match op, *args:
            case ["ping"]:
                await js.account_info()
            case ["create", stream, replicas]:
                await js.add_stream(name=stream, subjects=[f"{stream}.>"], num_replicas=int(replicas))
            case ["publish", stream, key, value]:
                await js.publish(f"{stream}.{key}", value.encode())
            case ["get", stream, key]:
                with suppress(NotFoundError):
                    result["value"] = ((await js.get_last_msg(stream, f"{stream}.{key}")).data or b"").decode()
            case _:
                raise ValueError(f"unknown operation: {op}")
        result["outcome"] = "ok"
    except Exception as error:  # noqa: BLE001 - every operation must complete
        result["error"] = repr(error)
    print(json.dumps(result), flush=True)


async def main() -> None:
    async with asyncio.TaskGroup() as tasks:
        while line := await asyncio.to_thread(sys.stdin.readline):
            tasks.create_task(run(**json.loads(line)))


asyncio.run(main())
