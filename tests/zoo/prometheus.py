#!/usr/bin/env python3
"""A real Prometheus scrapes a running test: `prometheus.py TALLY`. Needs `tests/zoo/install`."""

import json
import os
import socket
import subprocess
import sys
import tempfile
import time
from contextlib import contextmanager
from pathlib import Path
from urllib.parse import quote
from urllib.request import ProxyHandler, build_opener

ZOO = Path(os.environ.get("TALLY_ZOO", Path.home() / ".cache/tally-zoo"))
EXPERIMENT = """version = 1
name = "live"
phases.measure = "3m"
target.command = ["python3", "-m", "http.server", "--bind", "127.0.0.1", "{{ port }}"]
load = [
  { name = "steady", rate = "5/s", request = "/" },
  { name = "shop", iterations = 7, steps = [{ name = "home", request = "/" }, { name = "gone", request = "/gone" }] },
]"""
# Each is 7 once the scenario is done.
QUERIES = [
    'tally_live_latency_seconds_bucket{experiment="live",load="shop",step="home",le="+Inf"}',
    'tally_live_failures_total{step="gone",cause="status"}',
    "tally_live_errors_total",
]


@contextmanager
def running(command, folder, stderr):
    with subprocess.Popen(command, cwd=folder, stdout=subprocess.DEVNULL, stderr=stderr, text=True) as process:
        try:
            yield process
        finally:
            process.terminate()
            process.communicate()


def values(address, query):
    try:
        with build_opener(ProxyHandler({})).open(f"http://{address}/api/v1/query?query={quote(query)}") as reply:
            return [one["value"][1] for one in json.load(reply)["data"]["result"]]
    except OSError as error:
        return error


def main(folder):
    Path(folder, "live.toml").write_text(EXPERIMENT)
    command = [Path(sys.argv[1]).resolve(), "run", "live.toml", "--metrics", "0", "--progress", "none"]
    with running(command, folder, subprocess.PIPE) as tally:
        target = next(line for line in tally.stderr if "metrics:" in line).split("/")[2]
        assert target.startswith("127.0.0.1:"), target
        job = {"job_name": "tally", "scrape_interval": "1s", "static_configs": [{"targets": [target]}]}
        Path(folder, "p.yml").write_text(json.dumps({"scrape_configs": [job]}))

        with socket.create_server(("127.0.0.1", 0)) as spare:
            address = f"127.0.0.1:{spare.getsockname()[1]}"
        flags = ["--config.file=p.yml", "--storage.tsdb.path=data", f"--web.listen-address={address}"]
        with running([ZOO / "debian/usr/bin/prometheus", *flags], folder, subprocess.DEVNULL):
            for query in QUERIES:
                while (found := values(address, query)) != ["7"]:
                    assert tally.poll() is None, (query, found)
                    time.sleep(0.2)
                print("ok:", query)


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as work:
        main(work)
