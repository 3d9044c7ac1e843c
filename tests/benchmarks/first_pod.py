#!/usr/bin/env python3
"""first_pod.py TALLY [TARGET]: whether a first new pod serves sooner when fewer start at once. TARGET is sim (the default) or kind.

The load is the one that tunes `surge`, on four warm pods. `kalman` may add eight pods, or only two. In virtual time a custom
autoscaler also adds all eight, but a few at a time, which shows what that costs; a cluster cannot run one.

Starting pods share the CPUs, so on a small machine the first is ready hardly sooner than the last. The kubelet also
looks for started containers only every second. The platform's limit of six lets a PBFT group of five start at once.
"""

import json
import subprocess
import sys
import tempfile
from pathlib import Path

from figures import ROUNDS, head, median_and_range, row
from tune import HEAD, SEEDS, SURGE

WARM_PODS = 4
# The rise of the load, in nanoseconds since the start of the measure phase.
RISE = 5e9
# The settings that model a cluster, and would slow down a real one.
MODEL = ("cpus", "start_delay")


def autoscale(at_once: int) -> None:
    """Orders a pod for each task, with at most `at_once` starting, and releases none."""
    for line in sys.stdin:
        layer = json.loads(line)
        print(max(layer["wanted"], min(layer["waiting"] + layer["working"], layer["ready"] + at_once)), flush=True)


def measure(tally: str, target: str, settings: list[str], seed: int) -> tuple[float, float]:
    """The time from the rise of the load until a new pod's first answer, and the p99 latency, in seconds."""
    lines = (HEAD.format(warmup=1, measure=35, slots=1) + SURGE).splitlines()
    changes = ["pools=shared", f"min={WARM_PODS}", *settings]
    with tempfile.TemporaryDirectory() as runs:
        file = Path(runs, "tuning.toml")
        file.write_text("\n".join(line for line in lines if target == "sim" or not line.startswith(MODEL)))
        command = [tally, "run", str(file), "--target", target, "--seed", str(seed), "--json", "--runs-dir", runs, "--progress", "none"]
        command += [word for change in changes for word in ("--set", f"platform.{change}")]
        done = subprocess.run(command, stdout=subprocess.PIPE, check=False)
        if done.returncode != 0:
            print(f"error: `tally run` exited with {done.returncode}: {done.stdout[:2000].decode(errors='replace')}", file=sys.stderr)
            sys.exit(2)
        events = [json.loads(line) for line in Path(runs, "tuning/latest/trials/0001/events.jsonl").read_text().splitlines()]

    trial = json.loads(done.stdout)["experiments"][0]["report"]["trials"][0]
    window = next(window for window in trial["summary"]["windows"] if window["name"] == "always")
    rise = window["spans"][0]["from"] + RISE
    created = {event["set"] for event in events if event["step"] == "call_accepted" and event["at"] >= rise}
    answered = min(event["at"] for event in events if event["step"] == "first_answer" and event["set"] in created)
    return (answered - rise) / 1e9, window["latency"]["p99"] / 1e9


def main(tally: str, target: str = "sim") -> None:
    arms = {f"`kalman`, up to {added} more pods": ["scaler=kalman", "scale_down_after=1s", f"max={WARM_PODS + added}"] for added in (8, 2)}
    if target == "sim":
        program = Path(__file__).resolve()
        arms |= {f"8 more pods, {count} at a time": [f"scaler={program} --at-once {count}", f"max={WARM_PODS + 8}"] for count in (6, 3, 2)}
    head("autoscaler", "until a new pod serves, s", "p99 latency, s")
    for name, settings in arms.items():
        trials = [measure(tally, target, settings, SEEDS[0] + trial) for trial in range(ROUNDS)]
        row(name, *(median_and_range(values, 2) for values in zip(*trials, strict=True)))


if __name__ == "__main__":
    match sys.argv[1:]:
        case ["--at-once", count]:
            autoscale(int(count))
        case [_] | [_, "sim" | "kind"]:
            main(*sys.argv[1:])
        case _:
            print(__doc__, file=sys.stderr)
            sys.exit(2)
