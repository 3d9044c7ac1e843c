#!/usr/bin/env python3
"""Takes functions to their limits, and compares each role's memory with its pod's limit:  tests/functions/memory.py TALLY MODULES

The roles are those of the pods, on SQS and etcd, but run as processes on loopback. MODULES is the folder of
tests/functions/build. Needs etcd, and a TALLY with the feature `cluster`.
"""

import base64
import contextlib
import http.client
import json
import os
import re
import socket
import subprocess
import sys
import tempfile
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

DEPLOY = Path(__file__).resolve().parents[2] / "deploy"
MANIFESTS = {
    "etcd": "base/store/etcd.yaml",
    "queue": "kind/base/queue.yaml",
    "gateway": "base/system/gateway.yaml",
    "scheduler": "base/system/scheduler.yaml",
}
# The fleet raises the limit of the pod template to this for members that run functions.
MEMBER_MIB = 1024
CLUSTER = "1" * 32
BODY_BYTES = 256 << 10
# More than the store keeps of large requests and responses.
REQUESTS = 256
CLIENTS = 64
# Compiling so many takes nearly all the memory that is allowed.
FUNCTIONS_THAT_FIT = 350


def limit_mib(role: str) -> int:
    if role not in MANIFESTS:
        return MEMBER_MIB
    size, unit = re.findall(r"limits:.*memory: (\d+)([MG])i", (DEPLOY / MANIFESTS[role]).read_text())[0]
    return int(size) << (10 if unit == "G" else 0)


def free_address() -> str:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return f"127.0.0.1:{listener.getsockname()[1]}"


def send(address: str, method: str, path: str, body: bytes = b"", key: str = "") -> tuple[int, bytes]:
    """Repeats a request while the server is starting, busy or slow."""
    deadline = time.monotonic() + 300
    while time.monotonic() < deadline:
        connection = http.client.HTTPConnection(address, timeout=300)
        with contextlib.closing(connection), contextlib.suppress(ConnectionError):
            connection.request(method, path, body, {"Idempotency-Key": key} if key else {})
            response = connection.getresponse()
            if response.status not in (429, 503, 504):
                return response.status, response.read()
        time.sleep(0.2)
    sys.exit(f"{method} {path}: no response")


def expect(reply: tuple[int, bytes], status: int, body: bytes | None = None) -> None:
    if reply[0] != status or body not in (None, reply[1]):
        sys.exit(f"expected {status}, got {reply[0]} {reply[1][:300]!r}")


def number(value: int) -> bytes:
    """In LEB128."""
    return bytes([value]) if value < 128 else bytes([value & 127 | 128]) + number(value >> 7)


def section(kind: int, entries: list[bytes]) -> bytes:
    content = number(len(entries)) + b"".join(entries)
    return bytes([kind]) + number(len(content)) + content


def wasteful_module(variant: int, functions: int) -> bytes:
    """Functions of 8 KiB, of instructions that grow most when they are compiled. It fills all of its 64 MiB twenty times."""
    fill = b"\x41\x00\x41" + bytes([variant]) + b"\x41" + number(64 << 20) + b"\xfc\x0b\x00"
    bodies = [b"\0" + fill * 20 + b"\x0b"] + [b"\0" + b"\x10\x00" * (4 << 10) + b"\x0b"] * functions
    return b"".join(
        [
            b"\0asm\1\0\0\0",
            section(1, [b"\x60\0\0"]),
            section(3, [b"\0"] * len(bodies)),
            section(5, [b"\0" + number(1024)]),
            section(7, [b"\6memory\2\0", b"\6_start\0\0"]),
            section(10, [number(len(body)) + body for body in bodies]),
        ]
    )


def start_roles(tally: Path, folder: Path, processes: dict[str, subprocess.Popen[bytes]]) -> str:
    """Returns the gateway's address."""
    etcd, peer, queue, gateway, worker = (free_address() for _ in range(5))
    flags = re.findall(r"- (--\S+)", (DEPLOY / MANIFESTS["etcd"]).read_text())
    urls = {"listen-client": etcd, "advertise-client": etcd, "listen-peer": peer, "initial-advertise-peer": peer}
    command = ["etcd", *(flag for flag in flags if "urls=" not in flag and "data-dir=" not in flag)]
    command += [f"--{name}-urls=http://{address}" for name, address in urls.items()]
    command.append(f"--initial-cluster=default=http://{peer}")
    processes["etcd"] = subprocess.Popen(command, cwd=folder, stderr=subprocess.DEVNULL)

    (folder / "platform.json").write_text('{"protocol": "none"}')
    environment = {
        **os.environ,
        "AWS_EC2_METADATA_DISABLED": "true",
        "TALLY_CONFIG": "platform.json",
        "TALLY_CLUSTER": CLUSTER,
        "TALLY_ETCD_URL": f"http://{etcd}",
        "TALLY_QUEUE_URL": f"http://{queue}",
        "TALLY_QUEUE_LISTEN": queue,
        "TALLY_HTTP": gateway,
        "TALLY_FLEET": free_address(),
        "TALLY_NODE": "call-1/worker",
    }
    environment.pop("TALLY_DEPLOY_TOKEN", None)
    for role in ("queue", "gateway", "scheduler", "worker"):
        own = {"TALLY_HEALTH": free_address(), "TALLY_GRPC": worker if role == "worker" else free_address()}
        # As in pods, each compiles for itself.
        own["XDG_CACHE_HOME"] = os.devnull
        processes[role] = subprocess.Popen([tally, "serve", role], cwd=folder, env=environment | own, stdout=subprocess.DEVNULL)
        expect(send(own["TALLY_HEALTH"], "GET", "/readyz"), 200)

    # The fleet needs Kubernetes, so this writes the set's record in its place.
    member = {"node": "call-1/worker", "incarnation": 0, "address": worker, "public_key": ""}
    record = {"id": "call-1", "epoch": 1, "state": "ready", "leader": 0, "worker": member, "replicas": [], "created": 0}
    entry = {"key": f"tally/{CLUSTER}/sets/call-1", "value": json.dumps(record)}
    encoded = {name: base64.b64encode(text.encode()).decode() for name, text in entry.items()}
    expect(send(etcd, "POST", "/v3/kv/put", json.dumps(encoded).encode()), 200)
    return gateway


def reach_limits(gateway: str, mirror: bytes) -> None:
    body = os.urandom(BODY_BYTES)
    expect(send(gateway, "PUT", "/v1/functions/mirror?http=true", mirror), 200)

    def reflect(index: int) -> tuple[int, bytes]:
        return send(gateway, "POST", "/fn/mirror", body, f"mirror-{index}")

    def call(index: int) -> tuple[int, bytes]:
        return send(gateway, "POST", f"/v1/functions/large-{index % 4}", b"", f"large-{index}")

    expect(reflect(0), 200, body)
    with ThreadPoolExecutor(CLIENTS) as pool:
        for reply in pool.map(reflect, range(1, REQUESTS)):
            expect(reply, 200, body)
        expect(reflect(0), 410)
        expect(reflect(REQUESTS - 1), 200, body)

        expect(send(gateway, "PUT", "/v1/functions/too-large", wasteful_module(0, 2_000)), 400)
        for variant in range(4):
            expect(send(gateway, "PUT", f"/v1/functions/large-{variant}", wasteful_module(variant, FUNCTIONS_THAT_FIT)), 200)
        for reply in pool.map(call, range(8)):
            expect(reply, 200, b"")


def record_peaks(processes: dict[str, subprocess.Popen[bytes]], peaks: dict[str, int], is_over: threading.Event) -> None:
    """Only anonymous memory counts: at a pod's limit, the kernel drops the pages of files."""
    while not is_over.wait(0.02):
        for role, process in processes.items():
            with contextlib.suppress(OSError):
                # The gateway's compiler is in its pod.
                children = [child for path in Path(f"/proc/{process.pid}/task").glob("*/children") for child in path.read_text().split()]
                status = "".join(Path(f"/proc/{each}/status").read_text() for each in [str(process.pid), *children])
                peaks[role] = max(peaks.get(role, 0), sum(map(int, re.findall(r"Rss(?:Anon|Shmem):\s*(\d+)", status))) >> 10)


def main(tally: Path, modules: Path) -> bool:
    processes: dict[str, subprocess.Popen[bytes]] = {}
    peaks: dict[str, int] = {}
    is_over = threading.Event()
    with tempfile.TemporaryDirectory() as folder:
        try:
            gateway = start_roles(tally, Path(folder), processes)
            threading.Thread(target=record_peaks, args=(processes, peaks, is_over), daemon=True).start()
            reach_limits(gateway, (modules / "mirror.wasm").read_bytes())
        finally:
            is_over.set()
            for role, peak in peaks.items():
                print(f"{role}: {peak} of {limit_mib(role)} MiB")
            for process in processes.values():
                process.kill()
                process.wait()
    return len(peaks) == len(processes) and all(peak < limit_mib(role) for role, peak in peaks.items())


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    sys.exit(not main(*(Path(argument).resolve() for argument in sys.argv[1:])))
