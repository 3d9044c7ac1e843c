#!/usr/bin/env python3
"""Checks delivery over WebSockets on Compose and on kind: `contained_sockets.py TALLY CONTEXT`. Needs `tests/zoo/install`.

The image has this machine's Node.js. The namespace `chat` is created in the kind CONTEXT, and deleted at the end.
"""

import json
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from sockets import CHAT, HERE, VERDICTS, ZOO

IMAGE = "tally-zoo-chat:1"
DOCKERFILE = 'FROM scratch\nCOPY . /\nENV HOST=0.0.0.0 MARKER=/data/started\nENTRYPOINT ["/node", "/chat.js", "8080"]'
COMPOSE = "services: {chat: {image: IMAGE, pull_policy: never, environment: {DEFECT: TWIN}}}"
# A killed container is replaced, so only a volume remembers the first start.
WORKLOAD = """
apiVersion: apps/v1
kind: Deployment
metadata: {name: chat}
spec:
  selector: {matchLabels: {app: chat}}
  template:
    metadata: {labels: {app: chat}}
    spec:
      terminationGracePeriodSeconds: 1
      volumes: [{name: data, emptyDir: {}}]
      containers:
        - name: chat
          image: IMAGE
          env: [{name: DEFECT, value: TWIN}]
          volumeMounts: [{name: data, mountPath: /data}]
          readinessProbe: {httpGet: {port: 8080}, periodSeconds: 1}
---
apiVersion: v1
kind: Service
metadata: {name: chat}
spec: {type: NodePort, selector: {app: chat}, ports: [{port: 80, targetPort: 8080}]}
"""


def call(*command, text=None):
    return subprocess.run(command, input=text, stdout=subprocess.PIPE, text=True, check=True).stdout


def build_image(folder):
    node = call("node", "-p", "process.execPath").strip()
    for library in re.findall(r"/\S+", call("ldd", node)):
        Path(folder + library).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(library, folder + library)
    shutil.copy(node, f"{folder}/node")
    shutil.copy(HERE / "apps/chat.js", folder)
    shutil.copytree(ZOO / "node/node_modules/ws", f"{folder}/node_modules/ws")
    Path(folder, "data").mkdir()
    call("docker", "build", "--quiet", "--tag", IMAGE, "--file", "-", folder, text=DOCKERFILE)


def check(folder, name, twin, target, safety=""):
    loads = CHAT[CHAT.index("[[load]]") :].replace("FAULT", "kind = 'kill'")
    Path(folder, "chat.toml").write_text(f"version = 1\nname = 'chat'\nphases.measure = '20s'\n{safety}\n[target]\n{target}\n{loads}")
    command = [Path(sys.argv[1]).resolve(), "run", "chat.toml", "--json", "--progress=none"]
    done = subprocess.run(command, cwd=folder, stdout=subprocess.PIPE, text=True, check=False)
    assert done.returncode == VERDICTS[twin][0], (name, twin, done.returncode, done.stdout[:2000])
    (trial,) = json.loads(done.stdout)["experiments"][0]["report"]["trials"]
    (delivery,) = (result for result in trial["correctness"]["checkers"] if result["checker"] == "delivery")
    assert set(delivery.get("anomalies", ())) == set(VERDICTS[twin][1]), (name, twin, delivery)
    print(f"ok: {name}, {twin}: {delivery['examined']} deliveries", flush=True)


def on_compose(folder, twin):
    Path(folder, "compose.yaml").write_text(COMPOSE.replace("IMAGE", f"'{IMAGE}'").replace("TWIN", twin))
    check(folder, "Compose", twin, "compose = 'compose.yaml'\nservices = ['chat']\nports.client = 8080\nready = 'GET /'")


def on_kind(folder, twin, context):
    kubectl = ["kubectl", "--context", context, "--namespace", "chat"]
    call(*kubectl, "create", "namespace", "chat")
    try:
        call(*kubectl, "apply", "--filename", "-", text=WORKLOAD.replace("IMAGE", IMAGE).replace("TWIN", twin))
        call(*kubectl, "rollout", "status", "deployment/chat", "--timeout=120s")
        check(folder, "kind", twin, "workload = 'chat/deployment/chat'", f"safety = {{ contexts = ['{context}'], min_ready = 0 }}")
    finally:
        call(*kubectl, "delete", "namespace", "chat")


if __name__ == "__main__":
    assert sys.argv[2].startswith("kind-"), "the context must be one of kind"
    with tempfile.TemporaryDirectory() as files:
        build_image(files)
    call("kind", "load", "docker-image", "--name", sys.argv[2].removeprefix("kind-"), IMAGE)
    with tempfile.TemporaryDirectory() as work:
        for defect in ("none", "drop"):
            on_compose(work, defect)
            on_kind(work, defect, sys.argv[2])
