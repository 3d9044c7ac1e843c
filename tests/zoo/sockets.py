#!/usr/bin/env python3
"""Checks delivery over the WebSockets of `ws`, `websockets` and Socket.IO: `sockets.py TALLY [NAME]`. Needs `tests/zoo/install`."""

import json
import os
import subprocess
import sys
import tempfile
from pathlib import Path

HERE = Path(__file__).resolve().parent
ZOO = Path(os.environ.get("TALLY_ZOO", Path.home() / ".cache/tally-zoo"))
os.environ["PATH"] = f"{ZOO}/nodejs/bin:{os.environ['PATH']}"
NODE = ["node", str(HERE / "apps/chat.js"), "{{ port }}"]
PYTHON = [f"{ZOO}/python/bin/python", "-B", str(HERE / "apps/chat.py"), "{{ port }}"]
CHAT = """version = 1
name = "chat"
phases.measure = "10s"
[target]
TARGET
[[program]]
name = "chat"
command = COMMAND
environment = { DEFECT = "none", MARKER = "{{ folder }}/started" }
[[load]]
name = "senders"
rate = "50/s"
login.request = "WS /chat"
steps = [{ send = { id = "{{ id }}" } }]
[[load]]
name = "listeners"
users = 10
think = "250ms"
login.request = "WS /chat"
steps = [{ ping = true }]
listen = { to = "senders", delivery = "exactly-once", fifo = true }
[[fault]]
name = "f"
at = "2s"
for = "1s"
FAULT
"""
# The exit code, and what is found.
VERDICTS = {"none": (0, {}), "drop": (4, {"lost"}), "reorder": (1, {"reordered"})}


def chat(command, fault="kind = 'kill'", target=""):
    return CHAT.replace("COMMAND", json.dumps(command)).replace("FAULT", fault).replace("TARGET", target)


def experiment(path):
    return HERE.parent.parent / path


def check(name, source, defect="none", flags=()):
    if sys.argv[2:] and sys.argv[2] not in name:
        return None
    with tempfile.TemporaryDirectory() as folder:
        if isinstance(source, str):
            Path(folder, "chat.toml").write_text(source)
        file = source if isinstance(source, Path) else "chat.toml"
        command = [Path(sys.argv[1]).resolve(), "run", file, "--json", "--progress=none", *flags]
        command.append(f"--set=program.chat.environment.DEFECT={defect}")
        environment = os.environ | {"NODE_PATH": f"{ZOO}/node/node_modules"}
        done = subprocess.run(command, cwd=folder, env=environment, stdout=subprocess.PIPE, check=False)

    report = json.loads(done.stdout)["experiments"][0]["report"]
    (trial,) = report["trials"]
    (delivery,) = (result for result in trial["correctness"]["checkers"] if result["checker"] == "delivery")
    code, found = VERDICTS[defect]
    assert (done.returncode, set(delivery.get("anomalies", ()))) == (code, set(found)), (name, defect, report["sentence"], delivery)
    print(f"ok: {name}, {defect}: {delivery['examined']} deliveries", flush=True)
    return trial


def over_tls():
    with tempfile.TemporaryDirectory() as folder:
        files = [f"{folder}/cert.pem", f"{folder}/key.pem"]
        request = ["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=localhost"]
        subprocess.run([*request, "-out", files[0], "-keyout", files[1]], check=True, capture_output=True)
        port = "28443"
        check("wss", chat([*NODE[:-1], port, *files], target=f"url = 'wss://127.0.0.1:{port}'\ninsecure = true"))


if __name__ == "__main__":
    socket_io = experiment("examples/websocket/socket-io.toml")
    for server, text in {"ws": chat(NODE), "websockets": chat(PYTHON), "Socket.IO": socket_io}.items():
        for twin in VERDICTS:
            killed = check(server, text, twin)
            # The time without connections is an outage.
            assert not killed or killed["summary"]["faults"][0]["time_to_recover"] >= 1e9, killed["summary"]["faults"]
    for kind in ("pause", "stop", "reset", "blackhole"):
        check(kind, chat(NODE, f"kind = '{kind}'", "timeout = '2s'"))
    # A pause adds users to the senders, which must not spread their messages over so many connections that none overtakes another.
    pause = "kind = 'kill'\n[[fault]]\nname = 'p'\nkind = 'pause'\nat = '500ms'\nfor = '700ms'"
    check("a pause and a kill", chat(NODE, pause), "reorder")
    check("slow", chat(NODE, "kind = 'slow'\ndelay = '200ms'"))
    for twin in ("none", "drop"):
        check("agents", chat(NODE), twin, ["--agents=2"])
    over_tls()
