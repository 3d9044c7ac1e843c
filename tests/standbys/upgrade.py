#!/usr/bin/env python3
"""Installs an earlier release on kind, and upgrades it to the highly available overlay:  upgrade.py CLUSTER EARLIER TALLY

Creates the cluster with four workers, or uses one that has as many and no platform, and leaves it running. Both binaries need
the feature `cluster`. Fails unless every answer and the function are kept, and `tally down` then deletes them.
"""

import json
import os
import subprocess
import sys

from load import call, submit, until, value_of
from run import DEPLOY, MODULE, TOKEN


def main(cluster, earlier, tally):
    os.environ |= {"TALLY_KIND_CLUSTER": cluster, "TALLY_DEPLOY_TOKEN": TOKEN}
    os.environ.pop("TALLY_HIGHLY_AVAILABLE", None)
    script = DEPLOY / "kind/cluster.sh"
    subprocess.run([script, "up"], check=True, env=os.environ | {"TALLY_KIND_WORKERS": "4"})
    subprocess.run([earlier, "up", "--target=kind"], check=True, cwd="/")
    gateway = subprocess.check_output([script, "address"], text=True).strip()

    headers = {"Authorization": f"Bearer {TOKEN}", "Content-Type": "application/wasm"}
    deployed = call(gateway, "PUT", "/v1/functions/quiet", MODULE, headers)
    assert deployed[0] in (200, 201), deployed
    requests = [submit(gateway, f"{number}+1") for number in range(50)]
    assert [value_of(gateway, request) for request in requests] == [str(number + 1) for number in range(50)]
    paths = ["/v1/functions", *(f"/v1/expressions/{request}?certificate=true" for request in requests)]
    before = [json.loads(call(gateway, "GET", path)[1]) for path in paths]

    # The steps of docs/platform/high-availability.md.
    for step in (
        [DEPLOY / "image.sh", "tally:dev", tally],
        [script, "load", "tally:dev"],
        [script, "volumes"],
        [DEPLOY / "upgrade.sh", f"kind-{cluster}", DEPLOY / "kind/overlays/highly-available"],
    ):
        subprocess.run(step, check=True)

    until("the function runs", lambda: call(gateway, "POST", "/v1/functions/quiet", "1")[0] == 200)
    for path, stored in zip(paths, before, strict=True):
        now = json.loads(call(gateway, "GET", path)[1])
        assert now == stored, f"{path} was {stored}, and is {now}"
    assert value_of(gateway, submit(gateway, "6*7")) == "42"
    print(f"{len(requests)} answers and the function were kept, and new requests are answered")

    subprocess.run([tally, "down", "--target=kind"], check=True)
    for node in ("worker", "worker2", "worker3"):
        left = subprocess.check_output(["docker", "exec", f"{cluster}-{node}", "ls", "-A", "/var/tally-etcd"])
        assert not left, f"etcd's files stay on {node}"


if __name__ == "__main__":
    if len(sys.argv) != 4:
        sys.exit(__doc__)
    main(sys.argv[1], os.path.abspath(sys.argv[2]), os.path.abspath(sys.argv[3]))
