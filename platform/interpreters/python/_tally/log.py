"""The function's log, and how an exception looks in it."""

import io
import os
import sys
import traceback
from typing import NoReturn

import _tally_host as host

OWN_FILES = ("/lib/python3.13/_tally/", "<frozen importlib")
MAX_FRAMES = 8
MISSING_MODULE = (
    "Only the named file is deployed, unless you deploy a directory with a handler.py. Put a package there with "
    "`pip install --target DIRECTORY PACKAGE`. It must be pure Python.\n"
)
UNINSTALLED_REQUIREMENTS = "Tally installs nothing. Run `pip install --target DIRECTORY -r DIRECTORY/requirements.txt` first.\n"
NO_NETWORK = "A function cannot use the network, because its replicas could get different responses.\n"
MISSING_STANDARD_MODULE = "This part of the standard library is not available in a function.\n"


class Log(io.RawIOBase):
    write = staticmethod(host.log)

    def writable(self) -> bool:
        return True


stream = io.TextIOWrapper(Log(), encoding="utf-8", errors="backslashreplace", line_buffering=True)  # type: ignore[type-var]


def redirect_output() -> None:
    """Standard output is for the result alone."""
    sys.stdout = sys.stderr = stream


def flush() -> None:
    if not stream.closed:
        stream.flush()


def refuse(report: str, summary: str = "") -> NoReturn:
    flush()
    texts = (summary, report.rstrip("\n") + "\n")
    host.fail(*(text.replace('File "/app/', 'File "').replace("\0", "\\0").encode(errors="backslashreplace") for text in texts))
    raise AssertionError("`host.fail` exits")


def hide_own_frames(report: traceback.TracebackException | None) -> None:
    """Of a long traceback, it keeps the last frames, and always the last one in the handler's files."""
    if report is None:
        return
    frames = [frame for frame in report.stack if not frame.filename.startswith(OWN_FILES)]
    of_handler = [frame for frame in frames if frame.filename.startswith("/app/")]
    # Those before the handler's first are Flask's.
    frames = frames[frames.index(of_handler[0]) if of_handler else 0 :][-MAX_FRAMES:]
    report.stack[:] = [frame for frame in of_handler[-1:] if frame not in frames] + frames
    for related in (report.__cause__, report.__context__, *(report.exceptions or ())):
        hide_own_frames(related)


def is_native(module: str) -> bool:
    directory, _, stem = f"/app/{module.replace('.', '/')}".rpartition("/")
    files = os.listdir(directory) if os.path.isdir(directory) else []
    return any(file.startswith(f"{stem}.") and file.endswith((".so", ".pyd")) for file in files)


def advice(error: BaseException) -> str:
    """Why the sandbox has caused an error. Libraries such as NumPy and requests wrap it in one of their own."""
    cause: BaseException | None = error
    while cause:
        if isinstance(cause, ImportError) and cause.name and is_native(cause.name):
            return f"{cause.name} is native code, which a function cannot load. A package must be pure Python.\n"
        if isinstance(cause, AttributeError) and cause.obj is sys.modules.get("_socket", cause):
            return NO_NETWORK
        cause = cause.__context__
    if not isinstance(error, ModuleNotFoundError):
        return ""
    if (error.name or "").partition(".")[0] in sys.stdlib_module_names:
        return MISSING_STANDARD_MODULE
    return UNINSTALLED_REQUIREMENTS if os.path.exists("/app/requirements.txt") else MISSING_MODULE


def fail(error: BaseException, entry: str) -> NoReturn:
    report = traceback.TracebackException.from_exception(error, lookup_lines=False)
    hide_own_frames(report)
    places = [f'File "{frame.filename}", line {frame.lineno}' for frame in report.stack if frame.filename.startswith("/app/")]
    text = "".join(report.format())
    if not places and 'File "/app/' not in text:
        text = f"{entry}: {text}"
    text += advice(error)

    # The summary's message comes last, so that a long one cannot push the place out of the log.
    refuse(text, f"{places[-1] if places else entry}: {''.join(report.format_exception_only())}")
