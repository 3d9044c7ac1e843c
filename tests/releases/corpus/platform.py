"""The platform: its commands and HTTP routes on local processes, the limits of functions, and the simulation."""

import contextlib
import json
import os
import re
import time
import urllib.error
import urllib.request
from pathlib import Path
from typing import Any

from sandbox import TIMEOUT, Case, Disturbed, Sandbox, objects, to_toml

WITHOUT_PROXY = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def write_experiment(sandbox: Sandbox, platform: dict[str, Any], measure: str = "2s", **tables: Any) -> None:
    phases = {"warmup": "0s", "measure": measure, "drain": "30m"}
    load = [{"name": "sums", "rate": "2/s", "expr": ["1+2"]}]
    sandbox.write("case.toml", to_toml({"version": 1, "name": "case", "phases": phases, "platform": platform, "load": load, **tables}))


def up(sandbox: Sandbox, arguments: str = "") -> str:
    sandbox.callback(sandbox.tally, "down")
    result = sandbox.tally(f"up {arguments} --wait 200")
    sandbox.note_exit("up exit", result)
    return result.stdout.strip()


def fetch(url: str, body: str | None = None) -> tuple[int, str]:
    request = urllib.request.Request(url, body.encode() if body else None, {"content-type": "text/plain"})
    try:
        with WITHOUT_PROXY.open(request, timeout=TIMEOUT) as response:
            return response.status, response.read().decode()
    except urllib.error.HTTPError as error:
        return error.code, error.read().decode()


def leb128(number: int) -> bytes:
    """Signed LEB128 of a positive number, which is also a valid unsigned one."""
    return bytes([number]) if number < 64 else bytes([number & 127 | 128]) + leb128(number >> 7)


def sized(content: bytes) -> bytes:
    return leb128(len(content)) + content


def module(main: bytes = b"", start: bytes = b"") -> bytes:
    """A WebAssembly module with this code in `_start` and in its `start` section. Each has one local i32. Type 1 takes 1,000 i64."""
    sections = {
        1: b"\x02\x60\0\0\x60" + sized(b"\x7e" * 1000) + b"\0",
        3: b"\x02\0\0",
        5: b"\x01\0\x01",
        7: b"\x02" + sized(b"_start") + b"\0\0" + sized(b"memory") + b"\x02\0",
        8: b"\x01",
        10: b"\x02" + b"".join(sized(b"\x01\x01\x7f" + code + b"\x0b") for code in (main, start)),
    }
    return b"\0asm\x01\0\0\0" + b"".join(bytes([number]) + sized(content) for number, content in sections.items())


# (i64.const 0)... (loop (type 1) (i64.const 0) (br 0)): each branch moves 1,000 values for one unit, so the fuel lasts for minutes.
SLOW_LOOP = b"\x42\0" * 1000 + b"\x03\x01\x42\0\x0c\0\x0b"
# (loop (br_if 0 (i32.ne (local.tee 0 (i32.add (local.get 0) (i32.const 1))) (i32.const 5000000))))
COUNT_TO_FIVE_MILLION = b"\x03\x40\x20\0\x41\x01\x6a\x22\0\x41" + leb128(5_000_000) + b"\x47\x0d\0\x0b"


def layer_names(status: Any) -> list[str]:
    return sorted({layer["operation"] for path, layer in objects(status) if path.endswith(".layers[]")})


def plain_up(sandbox: Sandbox) -> None:
    url = up(sandbox)
    answer = sandbox.note_command("calc", "calc (3+5)*(4/3)-1 --wait 200")
    sandbox.facts["value"] = answer["value"]
    sandbox.write("answer.json", json.dumps(answer))
    sandbox.note_command("verify", "verify answer.json")
    sandbox.facts["layers of status"] = layer_names(sandbox.note_command("status", "status"))
    sandbox.facts["layers of /v1/status"] = layer_names(json.loads(fetch(f"{url}/v1/status")[1]))
    metrics = fetch(f"{url}/metrics")[1]
    sandbox.facts["metrics"] = sorted(re.findall(r"# TYPE (.*)", metrics))
    for name, label, layer in sorted(set(re.findall(r'^(\w+)\{.*\b(layer|operation)="(\w+)"', metrics, re.MULTILINE))):
        sandbox.facts.setdefault(f"{label} of {name}", []).append(layer)

    routes = json.loads(fetch(f"{url}/openapi.json")[1])["paths"]
    sandbox.facts["routes"] = sorted(f"{method} {path}" for path, methods in routes.items() for method in methods)
    for path, body in [("/v1/keys", None), ("/v1/parse", "1+2"), ("/v1/expressions", "1+"), ("/v1/functions/none", None)]:
        sandbox.facts[f"{path} status"], text = fetch(url + path, body)
        sandbox.note_keys(path, json.loads(text))
    sandbox.write("empty.wasm", module())
    sandbox.note_command("deploy", "deploy empty empty.wasm")
    sandbox.note_command("functions", "functions")
    sandbox.note_command("remove", "functions --remove empty")


def attach(sandbox: Sandbox) -> None:
    write_experiment(sandbox, {"scaler": "threshold"})
    up(sandbox)
    if sandbox.note_exit("exit", sandbox.tally("run case.toml --attach --json")):
        resolved = json.loads((sandbox.folder / "runs/case/latest/resolved.json").read_text())
        sandbox.facts["scaler"] = next(found["scaler"] for _, found in objects(resolved) if "scaler" in found)


def most_cpu_seconds(sandbox: Sandbox) -> float:
    """The CPU time of the busiest process of the sandbox's platform."""
    processes = {}
    for path in Path("/proc").glob("[0-9]*/stat"):
        with contextlib.suppress(OSError, IndexError):
            fields = path.read_text().rpartition(")")[2].split()
            processes[int(path.parent.name)] = int(fields[1]), int(fields[11]) + int(fields[12])
    family = [json.loads((sandbox.folder / ".state/platform.json").read_text())["process"]]
    ticks = 0
    while family:
        member = family.pop()
        ticks = max(ticks, processes[member][1])
        family += [process for process, (parent, _) in processes.items() if parent == member]
    return ticks / os.sysconf("SC_CLK_TCK")


def long_call(sandbox: Sandbox) -> None:
    """Counts CPU time instead of work, so that neither the build nor the machine matters."""
    write_experiment(sandbox, {"protocol": "none", "task_timeout": "5m"})
    url = up(sandbox, "case.toml")
    sandbox.write("slow.wasm", module(main=SLOW_LOOP))
    sandbox.note_exit("deploy exit", sandbox.tally("deploy slow slow.wasm"))
    request = json.loads(fetch(f"{url}/v1/expressions", "slow()")[1])["id"]
    outcome, deadline = None, time.monotonic() + TIMEOUT - 30
    while not outcome and most_cpu_seconds(sandbox) < 13:
        if time.monotonic() > deadline:
            raise Disturbed
        outcome = json.loads(fetch(f"{url}/v1/expressions/{request}?wait=1s")[1]).get("outcome")
    sandbox.facts["after 13 CPU-seconds"] = outcome or "running"


def outcomes(sandbox: Sandbox) -> None:
    write_experiment(sandbox, {"protocol": "none", "task_timeout": "5m"})
    up(sandbox, "case.toml")
    modules = {
        "count": module(main=COUNT_TO_FIVE_MILLION),
        "count_at_start": module(start=COUNT_TO_FIVE_MILLION),
        "trap": module(main=b"\0"),
    }
    for name, code in modules.items():
        sandbox.write("function.wasm", code)
        sandbox.tally(f"deploy {name} function.wasm")
    for expression in ("1/0", "0.1+2/3", *(f"{name}()" for name in modules)):
        result = sandbox.tally(f"calc {expression} --json --wait 200")
        sandbox.facts[expression] = {"exit": result.code, "outcome": ":".join(result.document.get("outcome", "").split(":")[:2])}


def simulation(sandbox: Sandbox) -> None:
    fault = {"name": "crash", "kind": "kill", "role": "leader", "operation": "add", "at": "3s", "for": "1s"}
    write_experiment(sandbox, {}, "10s", fault=[fault], expect=[{"that": "lost == 0"}])
    sandbox.note_command("run", "run case.toml --target sim")
    sandbox.note_command("replay", "replay latest")
    sandbox.note_command("check", "check")
    write_experiment(sandbox, {"protocol": "none"})
    sandbox.note_exit("against exit", sandbox.tally("run case.toml --target sim --against fixed-1,fixed-2 --trials 6"))
    sandbox.note_command("compare", "compare --out compared")


def imported_trace(sandbox: Sandbox) -> None:
    sandbox.write("calls.csv", "HashOwner,HashApp,HashFunction,Trigger,1,2\no,a,f,http,12,20\no,a,g,http,8,4\n")
    sandbox.write("times.csv", "HashOwner,HashApp,HashFunction,Average,Count,Minimum,Maximum\no,a,f,40,32,10,90\no,a,g,80,12,20,200\n")
    sandbox.note_command("import", "import calls.csv times.csv --minutes 2 --bucket 5 --out trace.toml")
    sandbox.note_command("policies", "sim trace.toml --policies threshold,kalman --seeds 2")


def evaluate(sandbox: Sandbox) -> None:
    for target in ("sim", "local", "kind"):
        plan = sandbox.note_command(target, f"evaluate --target {target} --dry-run")
        sandbox.facts[f"{target} topics"] = [topic["name"] for topic in plan["topics"]]


CASES: dict[str, Case] = {
    "platform/long-call": long_call,
    "platform/up": plain_up,
    "platform/attach": attach,
    "platform/outcomes": outcomes,
    "platform/simulation": simulation,
    "platform/imported-trace": imported_trace,
    "platform/evaluate": evaluate,
}
