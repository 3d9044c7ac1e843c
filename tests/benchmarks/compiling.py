#!/usr/bin/env python3
"""Measures how long calls wait for a large module's compilation:  tests/benchmarks/compiling.py MODULES TALLY...

MODULES is the folder of tests/functions/build. The members are local processes with PBFT that can keep no code, as pods cannot.
"""

import os
import subprocess
import sys
import tempfile
import time
from functools import partial
from pathlib import Path

from figures import ROUNDS, median_and_range, row
from functions import TOKEN, absolute, millis, send, version

CALL_INTERVAL_SECONDS = 0.05


def measure(tally: Path, module: bytes) -> list[float]:
    """The milliseconds of the deployment, the first call, and the slowest call around a new version."""
    with tempfile.TemporaryDirectory() as folder:
        environment = {**os.environ, "XDG_CACHE_HOME": "/dev/null/cache", "TALLY_STATE_DIR": folder, "TALLY_DEPLOY_TOKEN": TOKEN}
        run = partial(subprocess.check_output, cwd=folder, env=environment)
        port = int(os.fsdecode(run([tally, "-q", "up", "steady", "--protocol", "pbft"])).split(":")[-1])
        try:
            call = partial(send, port, "POST", "words", b"to be or not to be")
            for number in (0, 1):
                Path(folder, f"{number}.wasm").write_bytes(version(module, number))
            deployment = millis(partial(run, [tally, "-q", "deploy", "words", "0.wasm"]))
            first = millis(call)

            calls = []
            with subprocess.Popen([tally, "-q", "deploy", "words", "1.wasm"], cwd=folder, env=environment, stdout=subprocess.DEVNULL) as second:
                while second.poll() is None:
                    calls.append(millis(call))
                    time.sleep(CALL_INTERVAL_SECONDS)
            if second.returncode != 0:
                sys.exit("the second version was not deployed")
            return [deployment, first, max([*calls, millis(call)])]
        finally:
            run([tally, "-q", "down"])


def main() -> None:
    if len(sys.argv) < 3:
        sys.exit(__doc__)
    module = Path(sys.argv[1], "words.wasm").read_bytes()
    binaries = [absolute(argument) for argument in sys.argv[2:]]
    rounds = []
    for number in range(ROUNDS):
        print(f"round {number + 1} of {ROUNDS}", file=sys.stderr)
        rounds.append([measure(tally, module) for tally in binaries])

    print(f"| {len(module) / 1e6:.1f} MB of Go | deploy, ms | first call, ms | slowest call around a new version, ms |")
    print("|---" + "|--:" * 3 + "|")
    for tally, results in zip(binaries, zip(*rounds, strict=True), strict=True):
        row(tally.name, *(median_and_range(values) for values in zip(*results, strict=True)))


if __name__ == "__main__":
    main()
