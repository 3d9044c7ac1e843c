#!/usr/bin/env python3
"""Whether a network fault that is in the file, but not active, changes failover times:  tests/benchmarks/failover.py TALLY

Needs etcd and Debian's libzookeeper-java. Runs with and without the fault take turns. Prints a Markdown table.
"""

import json
import subprocess
import sys
import tempfile
from pathlib import Path
from statistics import median

PAIRS = 3
HEAD = """
version = 1
name = "failover"
phases = { warmup = "0s", measure = "19s", drain = "1s" }
expect = [{ that = "accepted > 0" }]
[[fault]]
name = "crash"
kind = "kill"
role = "leader"
at = "2s"
for = "3s"
every = "6500ms"
"""
# It is over before the first kill.
INACTIVE = """
[[fault]]
name = "lag"
kind = "slow"
delay = "1ms"
at = "0s"
for = "1s"
"""
ETCD = """
[target]
timeout = "1s"
[[load]]
name = "read"
rate = "10/s"
request = "GET /version"
[[program]]
name = "etcd"
count = 3
ports = ["client", "peer"]
vars.client = "http://127.0.0.1:{{ port }}"
vars.peer = "http://127.0.0.1:{{ port.peer }}"
vars.peers = { each = "{{ node }}=http://127.0.0.1:{{ port.peer }}" }
command = [
  "etcd", "--name={{ node }}", "--data-dir={{ folder }}", "--initial-cluster={{ peers }}", "--pre-vote",
  "--listen-client-urls={{ client }}", "--advertise-client-urls={{ client }}",
  "--listen-peer-urls={{ peer }}", "--initial-advertise-peer-urls={{ peer }}",
]
roles.leader = { request = "GET /metrics", that = "body contains 'etcd_server_is_leader 1'" }
"""
ZOOKEEPER = """
[target]
driver = ["python3", "status.py"]
timeout = "1s"
[[load]]
name = "read"
rate = "10/s"
request = "srvr"
[[program]]
name = "zk"
count = 3
ports = ["client", "peer", "vote"]
vars.servers = { each = "server.{{ index }}=127.0.0.1:{{ port.peer }}:{{ port.vote }}", join = "\\n" }
files.myid = "{{ index }}"
files."zoo.cfg" = '''
tickTime=2000
initLimit=10
syncLimit=5
dataDir={{ folder }}
clientPortAddress=127.0.0.1
clientPort={{ port }}
admin.enableServer=false
{{ servers }}
'''
command = [
  "java", "-Xmx128m", "-XX:TieredStopAtLevel=1", "-cp", "/usr/share/java/zookeeper.jar",
  "org.apache.zookeeper.server.quorum.QuorumPeerMain", "{{ folder }}/zoo.cfg",
]
roles.leader = { request = "srvr", that = "body contains 'Mode: leader'" }
"""
STATUS = """
import json, socket, sys
for line in sys.stdin:
    operation = json.loads(line)
    try:
        with socket.create_connection(operation["address"].rsplit(":", 1), 0.2) as node:
            node.sendall(b"srvr")
            reply = {"outcome": "ok", "value": node.makefile().read()}
    except OSError as error:
        reply = {"outcome": "fail", "error": str(error)}
    print(json.dumps({"id": operation["id"], **reply}), flush=True)
"""


def failovers(experiment):
    """The seconds until a new leader, for each kill of one run; none if no other node took over."""
    with tempfile.TemporaryDirectory() as folder:
        Path(folder, "failover.toml").write_text(experiment)
        Path(folder, "status.py").write_text(STATUS)
        command = [Path(sys.argv[1]).resolve(), "run", "--json", "failover.toml"]
        done = subprocess.run(command, cwd=folder, capture_output=True, text=True, check=False)
    if done.returncode not in (0, 3):
        sys.exit(done.stdout + done.stderr)
    (trial,) = json.loads(done.stdout)["experiments"][0]["report"]["trials"]
    kills = [one for one in trial["summary"]["cluster"]["failovers"] if one["fault"].startswith("crash")]
    return [one["time_to_new_leader"] and one["time_to_new_leader"] / 1e9 for one in kills]


def main():
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    print("| from a kill to a new leader | failovers | median | range | medians of the runs |\n|---|--:|--:|--:|--:|")
    for system, experiment in [("etcd", ETCD), ("ZooKeeper", ZOOKEEPER)]:
        runs = {"": [], INACTIVE: []}
        for pair in range(PAIRS):
            print(f"{system}: pair {pair + 1} of {PAIRS}", file=sys.stderr)
            for fault in sorted(runs, reverse=pair % 2 == 1):
                runs[fault].append(failovers(HEAD + fault + experiment))
        for fault, own in runs.items():
            times = [time for run in own for time in run if time]
            cells = [
                f"{system}, {'with an inactive network fault' if fault else 'without'}",
                f"{len(times)} of {sum(map(len, own))}",
                f"{median(times):.2f} s",
                f"{min(times):.2f} to {max(times):.2f} s",
                ", ".join(f"{median(filter(None, run)):.2f}" for run in own),
            ]
            print(f"| {' | '.join(cells)} |", flush=True)


if __name__ == "__main__":
    main()
