"""Loads a handler at deployment, and calls it. main.c calls `load` once, and `call` in each copy of the memory that this leaves."""

import codecs
import gc
import io
import json
import os
import sys
from collections.abc import Callable
from functools import partial
from importlib.machinery import ModuleSpec, SourceFileLoader
from types import ModuleType

import _tally_host as host

from . import clock, coroutines, log, wsgi

_, PATH, MODE = host.arguments()
ENTRY = PATH.removeprefix("/app/")
# CPython's usual limit. Its WASI port lowers it for a smaller stack than that of steps.sh.
RECURSION_LIMIT = 1000
STDERR = 2

serve: Callable[[], None]


def import_entry() -> ModuleType:
    """The module is always called `handler`, so that a file such as `random.py` hides nothing of the library."""
    loader = SourceFileLoader("handler", PATH)
    if loader.get_data(PATH).startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)):
        log.refuse(f"{ENTRY} is saved as UTF-16. Save it as UTF-8.")
    module = sys.modules["handler"] = ModuleType("handler")
    module.__file__, module.__loader__, module.__spec__ = PATH, loader, ModuleSpec("handler", loader, origin=PATH)
    loader.exec_module(module)
    return module


def call_in_expression(handler: Callable[..., object]) -> None:
    result = coroutines.complete(handler(*host.arguments()[1:]))
    if isinstance(result, bytes):
        result = result.decode()
    # The modules of Fraction and Decimal are too large to import only to recognise them.
    elif type(result).__module__ == "fractions":
        result = str(result)
    elif type(result).__module__ == "decimal" or (isinstance(result, float) and "e" in repr(result)):
        from decimal import Decimal

        # Tally's arithmetic knows no exponents.
        result = format(Decimal(str(result)), "f")
    elif not isinstance(result, str):
        result = json.dumps(result, ensure_ascii=False, separators=(",", ":"))
    # Tally drops one final newline.
    host.output(f"{result}\n".encode())


def find_decorated(module: ModuleType) -> object:
    """The function with `@functions_framework.http`. That framework is told its name, but Tally has no such option."""
    registry = getattr(sys.modules.get("functions_framework._function_registry"), "REGISTRY_MAP", {})
    kinds = {name: kind for name, kind in registry.items() if hasattr(module, name)}
    names = [name for name, kind in kinds.items() if kind == "http"]
    if kinds and not names:
        log.refuse(f"{ENTRY} has no function with `@functions_framework.http`. Tally delivers no events or typed requests.")
    if len(names) > 1:
        log.refuse(f"{ENTRY} has several HTTP functions: {', '.join(names)}. Choose one with `handler = {names[0]}`.")
    if names and MODE != "http":
        log.refuse(f"{ENTRY} has the function {names[0]}, which serves HTTP. Deploy it with --http.")
    return getattr(module, names[0]) if names else None


def find_handler(module: ModuleType) -> Callable[[], None]:
    application = getattr(module, "app", None) or getattr(module, "application", None)
    # A view of a WSGI application may well be called `handler`.
    if MODE == "http" and callable(application):
        return partial(wsgi.serve, application)
    handler = getattr(module, "handler", None) or find_decorated(module)
    if callable(handler):
        coroutines.prepare(handler)
        if MODE != "http":
            return partial(call_in_expression, handler)
        from . import web

        return partial(wsgi.serve, web.application_of(handler))
    if callable(application):
        log.refuse(f"{ENTRY} has a WSGI application, which serves HTTP. Deploy it with --http.")
    example = "`def handler(request):`, or a WSGI application called `app`" if MODE == "http" else "`def handler(a, b):`"
    log.refuse(f"{ENTRY} has no handler. Write {example}.")


def refuse_open_files() -> None:
    """A snapshot has only memory, so in a call the descriptor would be closed, or that of another file."""
    for value in gc.get_objects():
        if type(value) is io.FileIO and not value.closed and value.fileno() > STDERR:
            log.refuse(f"{ENTRY} leaves {value.name} open. Read it at the top level with `with open(...)`, or open it in the handler.")


def load() -> None:
    global serve
    log.redirect_output()
    clock.install()
    sys.setrecursionlimit(RECURSION_LIMIT)
    sys.argv = [ENTRY]
    sys.meta_path.insert(0, coroutines.AsyncioFinder())
    os.chdir("/app")
    if ENTRY in ("handler.py", "main.py"):
        sys.path.insert(0, "/app")

    try:
        serve = find_handler(import_entry())
    except BaseException as error:  # noqa: BLE001
        log.fail(error, ENTRY)
    log.flush()

    gc.collect()
    refuse_open_files()
    # No call then spends time on collecting what was loaded.
    gc.freeze()


def call() -> None:
    try:
        if "random" in sys.modules and hasattr(sys.modules["random"], "seed"):
            sys.modules["random"].seed(int.from_bytes(os.urandom(32)))
        serve()
    except BaseException as error:  # noqa: BLE001
        log.fail(error, ENTRY)
    log.flush()
