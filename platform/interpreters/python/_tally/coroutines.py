"""Lets asyncio work. Its usual event loop needs a pair of sockets, and it is too large to import for every handler."""

import time
from collections.abc import Sequence
from importlib.machinery import ModuleSpec, PathFinder, SourcelessFileLoader
from types import CoroutineType, ModuleType
from typing import Any

# `inspect.CO_COROUTINE`
COROUTINE_FLAG = 0x80


class Sleeper:
    """Stands in for the selector of an event loop. Nothing can happen but the passing of time."""

    def select(self, timeout: float | None) -> list[object]:
        if timeout is None:
            raise RuntimeError("the handler waits for something that will never happen")
        if timeout > 0:
            time.sleep(timeout)
        return []


class AsyncioLoader(SourcelessFileLoader):
    def exec_module(self, module: ModuleType) -> None:
        super().exec_module(module)
        methods = {"_selector": Sleeper(), "_process_events": lambda self, events: None, "_write_to_self": lambda self: None}
        module.DefaultEventLoopPolicy._loop_factory = type("EventLoop", (module.BaseEventLoop,), methods)


class AsyncioFinder:
    """Replaces the event loop when asyncio is first imported."""

    def find_spec(self, name: str, path: Sequence[str] | None, target: ModuleType | None = None) -> ModuleSpec | None:
        spec = PathFinder.find_spec(name, ["/lib/python3.13"]) if name == "asyncio" else None
        if spec and spec.origin:
            spec.loader = AsyncioLoader(name, spec.origin)
        return spec


def prepare(handler: object) -> None:
    """Imports asyncio at deployment if the handler will need it."""
    handler = getattr(handler, "__wrapped__", handler)
    if getattr(getattr(handler, "__code__", None), "co_flags", 0) & COROUTINE_FLAG:
        __import__("asyncio")


def complete(result: object) -> Any:
    """What a handler returned, or what its coroutine returns."""
    return __import__("asyncio").run(result) if isinstance(result, CoroutineType) else result
