#!/usr/bin/env python3
"""Compares `port_forward = true` with a NodePort and with `kubectl port-forward`:  tests/benchmarks/port_forward.py TALLY

Tally sends the load on every route, to one pod of nginx on the kind cluster that $TALLY_KIND_CLUSTER names. Needs Debian and Docker,
and leaves the cluster running. Prints a Markdown table. Exits with 1 if requests failed.
"""

import json
import os
import re
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager, nullcontext
from pathlib import Path
from typing import NamedTuple, NoReturn

from figures import ROUNDS, head, median_and_range, row, unreliable_runs

ROOT = Path(__file__).resolve().parents[2]
IMAGE = "checkout:1"
NAMESPACE = f"port-forward-{os.getpid()}"
RATE = 200
USERS = 16
SECONDS = 4
OPEN_LOOP = f'rate = "{RATE}/s"'
CLOSED_LOOP = f'users = {USERS}, think = "0s"'
# Unlike the example's pods, this one has no CPU limit, which would be measured instead of the route.
MANIFEST = f"""
apiVersion: apps/v1
kind: Deployment
metadata: {{name: checkout}}
spec:
  replicas: 1
  selector:
    matchLabels: {{app: checkout}}
  template:
    metadata:
      labels: {{app: checkout}}
    spec:
      containers:
        - name: nginx
          image: {IMAGE}
          imagePullPolicy: Never
          ports: [{{name: http, containerPort: 8080}}]
          readinessProbe:
            httpGet: {{path: /healthz, port: http}}
            periodSeconds: 2
            timeoutSeconds: 2
          resources:
            requests: {{cpu: 50m}}
---
apiVersion: v1
kind: Service
metadata: {{name: checkout}}
spec:
  type: NodePort
  selector: {{app: checkout}}
  ports: [{{name: http, port: 80, targetPort: http}}]
"""
# Opens a route, and yields the key of [target] that selects it.
Route = Callable[[], AbstractContextManager[str]]


class Run(NamedTuple):
    """The measure phase of one run; times are in milliseconds."""

    p50: float
    p99: float
    per_second: float
    is_late: bool
    has_failures: bool


def stop(problem: str | None) -> NoReturn:
    print(problem, file=sys.stderr)
    sys.exit(2)


def start_cluster() -> str:
    """Returns the context of a cluster that has the image."""
    script = ROOT / "deploy/kind/cluster.sh"
    (context,) = re.findall(r"^context=(.+)$", subprocess.check_output([script, "up"], text=True), re.MULTILINE)
    subprocess.run([ROOT / "examples/kubernetes/image.sh", IMAGE], stdout=sys.stderr, check=True)
    subprocess.run([script, "load", IMAGE], check=True)
    return context


def kubectl(context: str, arguments: str) -> list[str]:
    return ["kubectl", "--context", context, "--namespace", NAMESPACE, *arguments.split()]


@contextmanager
def deployed(context: str) -> Iterator[None]:
    def run(arguments: str, manifest: str = "") -> None:
        subprocess.run(kubectl(context, arguments), input=manifest, text=True, stdout=sys.stderr, check=True)

    # Fails if the namespace exists, so that only our own is deleted.
    run(f"create namespace {NAMESPACE}")
    try:
        run("create --filename -", MANIFEST)
        run("rollout status deployment/checkout --timeout=120s")
        yield
    finally:
        run(f"delete namespace {NAMESPACE} --wait=false")


@contextmanager
def through_kubectl(context: str) -> Iterator[str]:
    command = kubectl(context, "port-forward --address 127.0.0.1 deployment/checkout :8080")
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as forwarder:
        try:
            assert forwarder.stdout
            # It goes on to print a line for each connection. Those of one run fit into the pipe.
            address = re.search(r"127\.0\.0\.1:\d+", forwarder.stdout.readline())
            if not address:
                stop("error: `kubectl port-forward` did not start")
            yield f'url = "http://{address[0]}"'
        finally:
            forwarder.terminate()


def experiment(context: str, route_key: str, load: str) -> str:
    """Every route names the workload, so that each pays for watching it. The warm-up opens the connections."""
    return f"""
        version = 1
        name = "port-forward"
        phases = {{ warmup = "1s", measure = "{SECONDS}s", drain = "10s" }}
        safety = {{ contexts = ["{context}"], max_rate = "1000000/s" }}
        target = {{ workload = "{NAMESPACE}/deployment/checkout", {route_key} }}
        load = [{{ name = "health", {load}, request = "GET /healthz" }}]
        check = [{{ name = "well", that = "status == 200 && body contains 'well'" }}]
    """


def measure(tally: Path, context: str, route: Route, load: str) -> Run:
    with tempfile.TemporaryDirectory() as work, route() as route_key:
        Path(work, "load.toml").write_text(experiment(context, route_key, load))
        command = [str(tally), "--json", "--progress=none", "run", "load.toml"]
        environment = os.environ | {"TALLY_STATE_DIR": f"{work}/state", "TALLY_RUNS_DIR": f"{work}/runs"}
        done = subprocess.run(command, cwd=work, env=environment, stdout=subprocess.PIPE, text=True, check=False)
    # A failed or inconclusive run has figures too, and its row says what was wrong with it.
    if done.returncode not in (0, 1, 3):
        stop(f"error: the run with `{route_key}` exited with {done.returncode}: {done.stdout}")

    (trial,) = json.loads(done.stdout)["experiments"][0]["report"]["trials"]
    # In a summary, this window is the measure phase.
    window = next(one for one in trial["summary"]["windows"] if one["name"] == "always")
    counts = window["counts"]
    if not counts["answered"]:
        stop(f"error: no request succeeded with `{route_key}`: {counts}")
    return Run(
        p50=window["latency"]["p50"] / 1e6,
        p99=window["latency"]["p99"] / 1e6,
        per_second=counts["answered"] / SECONDS,
        is_late=not trial["generator"]["valid"],
        has_failures=done.returncode == 1 or counts["answered"] < counts["offered"],
    )


def main(tally: Path) -> int:
    context = start_cluster()
    routes: dict[str, Route] = {
        "NodePort": lambda: nullcontext("port_forward = false"),
        "`port_forward = true`": lambda: nullcontext("port_forward = true"),
        "`kubectl port-forward`": lambda: through_kubectl(context),
    }
    runs: dict[tuple[str, str], list[Run]] = {}
    order = list(routes)
    with deployed(context):
        for _ in range(ROUNDS):
            for name in order:
                for load in (OPEN_LOOP, CLOSED_LOOP):
                    runs.setdefault((name, load), []).append(measure(tally, context, routes[name], load))
            # Each round begins with another route.
            order.append(order.pop(0))

    head("route", f"p50 at {RATE}/s, ms", f"p99 at {RATE}/s, ms", f"requests/s of {USERS} users")
    for name in routes:
        paced, closed = runs[name, OPEN_LOOP], runs[name, CLOSED_LOOP]
        both = paced + closed
        row(
            name + unreliable_runs(sum(run.is_late for run in both), sum(run.has_failures for run in both)),
            median_and_range((run.p50 for run in paced), 2),
            median_and_range((run.p99 for run in paced), 2),
            median_and_range(run.per_second for run in closed),
        )
    return int(any(run.has_failures for rounds in runs.values() for run in rounds))


if __name__ == "__main__":
    if len(sys.argv) != 2:
        stop(__doc__)
    sys.exit(main(Path(sys.argv[1]).resolve()))
