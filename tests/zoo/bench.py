#!/usr/bin/env python3
"""Compares Tally's latencies with those of other load generators, and prints a Markdown table.

Needs `tests/zoo/install --tools`, an optimised build of Tally, and a quiet machine.
Exits with 1 if a figure misses its aim.
"""

import argparse
import json
import os
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from statistics import median

from figures import ROUNDS, head, median_and_range, ratio_and_range, row, unreliable_runs

HERE = Path(__file__).resolve().parent
WARMUP = 1
NOBODY = 65534
# k6 speaks HTTP/2 only over TLS.
NOT_FOR_K6 = ("node-http2", "node-http2-small", "nginx-http2")


@dataclass
class Run:
    """What one run of a tool measured; times are in milliseconds."""

    p50: float
    p99: float
    requests: int
    failures: int
    counts: bool = True
    lag: float = 0
    lag_p99: float = 0
    service_p99: float = 0
    cores: float = 0


def in_zoo(script: str, *arguments: str) -> list[str]:
    """The command that runs a shell script with the functions and the PATH of the zoo."""
    return ["bash", "-c", f'. "$0"; {script}', str(HERE / "servers.sh"), *arguments]


@contextmanager
def serving(name: str, work: Path) -> Iterator[list[str]]:
    """Starts a server; yields its URL and flags for `tally load`."""
    script = 'trap stop EXIT; start "$1" "$2" || exit; printf "%s\\t" "$url" "${flags[@]}"; echo; read -r'
    command = in_zoo(script, name, str(work / name))
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as shell:
        assert shell.stdout
        target = shell.stdout.readline().split("\t")[:-1]
        if not target:
            sys.exit(f"error: {name} did not start; run tests/zoo/install")
        yield target


def cpu_seconds(pid: int) -> float:
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def tally(work: Path, target: list[str], rate: int, seconds: int, user: int | None = None) -> Run:
    with tempfile.TemporaryDirectory(dir=work) as folder:
        if user is not None:
            os.chown(folder, user, user)
        load = ["--rate", f"{rate}/s", "--warmup", f"{WARMUP}s", "--for", f"{seconds}s"]
        process = subprocess.Popen(
            [str(work / "tally"), "--json", "--progress", "none", "load", *target, *load],
            cwd=folder,
            env={"HOME": folder, "TALLY_STATE_DIR": f"{folder}/state"},
            user=user,
            group=user,
            stdout=subprocess.PIPE,
        )
        # The CPU time of all threads, over a span that lies within the load.
        time.sleep(WARMUP)
        began, before = time.monotonic(), cpu_seconds(process.pid)
        time.sleep(seconds)
        cores = (cpu_seconds(process.pid) - before) / (time.monotonic() - began)
        output = process.communicate()[0]
    try:
        (trial,) = json.loads(output)["experiments"][0]["report"]["trials"]
    except (ValueError, LookupError, TypeError):
        sys.exit(f"error: Tally ran no trial: {output.decode()}")
    window = next(one for one in trial["summary"]["windows"] if one["name"] == "always")
    latency, counts, generator = window["latency"], window["counts"], trial["generator"]
    return Run(
        p50=latency["p50"] / 1e6,
        p99=latency["p99"] / 1e6,
        requests=counts["offered"],
        failures=counts["offered"] - counts["answered"],
        counts=generator["valid"],
        lag=generator["lag_p999"] / 1e6,
        lag_p99=generator["lag_p99"] / 1e6,
        service_p99=window["service"]["p99"] / 1e6,
        cores=cores,
    )


def k6(work: Path, url: str, rate: int, seconds: int) -> Run:
    summary = work / "k6.json"
    values = {"URL": url, "RATE": rate, "SECONDS": seconds, "WARMUP": WARMUP, "SUMMARY": summary}
    flags = ["--quiet", "--no-usage-report", "--address=127.0.0.1:0"]
    flags += [f"--env={name}={value}" for name, value in values.items()]
    subprocess.run(in_zoo('exec k6 run "$@"', *flags, str(HERE / "k6.js")), check=True, stdout=sys.stderr)
    found = json.loads(summary.read_text())
    return Run(found["p(50)"], found["p(99)"], found["count"], found["failures"])


def h2load(work: Path, url: str, rate: int, seconds: int) -> Run:
    # Its timer fires at most every 10 ms, so a client keeps an even pace only up to 100 requests a second.
    log = work / "h2load.tsv"
    log.unlink(missing_ok=True)
    clients = max(1, rate // 100)
    flags = ["--h1", f"--clients={clients}", f"--rps={rate / clients}", f"--log-file={log}"]
    flags += [f"--warm-up-time={WARMUP}", f"--duration={seconds}"]
    subprocess.run(in_zoo('exec h2load "$@"', *flags, url), check=True, stdout=subprocess.DEVNULL)
    rows = [line.split("\t") for line in log.read_text().splitlines()]
    times = sorted(int(row[2]) / 1e3 for row in rows)
    failures = sum(row[1] != "200" for row in rows)
    return Run(times[len(times) // 2], times[len(times) * 99 // 100], len(times), failures)


def values(runs: list[Run], figure: str) -> list[float]:
    return [getattr(run, figure) for run in runs]


def spread(runs: list[Run], figure: str, digits: int = 2) -> str:
    return median_and_range(values(runs, figure), digits)


def ratios(ours: list[Run], theirs: list[Run]) -> list[str]:
    """Tally's p50 and p99 as multiples of the peer's."""
    return [ratio_and_range(values(ours, figure), values(theirs, figure)) for figure in ("p50", "p99")]


def caveats(ours: list[Run], theirs: list[Run]) -> str:
    """What makes a row unreliable, as a suffix for its name."""
    failed = sum(bool(run.failures or not run.requests) for run in ours + theirs)
    return unreliable_runs(sum(not run.counts for run in ours), failed)


def report_missed(name: str, missed: list[str]) -> bool:
    if missed:
        print(f"{name}: missed: {', '.join(missed)}", file=sys.stderr)
    return not missed


def beside_k6(work: Path, options: argparse.Namespace) -> bool:
    """Two figures agree if their medians differ by no more than the runs of one tool do."""
    listed = subprocess.check_output(in_zoo('echo "${servers[@]}"'), text=True).split()
    print(f"Milliseconds at {options.rate}/s: median and range of {options.rounds} runs of {options.seconds} s.\n")
    head("server", "p50 ratio", "p99 ratio", "Tally p50", "k6 p50", "Tally p99", "k6 p99")
    met = True
    for name in options.servers or [name for name in listed if name not in NOT_FOR_K6]:
        ours: list[Run] = []
        theirs: list[Run] = []
        with serving(name, work) as target:
            # k6 cannot decode a reply with a detail.
            target = [word.replace('"detailed": true', '"detailed": false') for word in target]
            for _ in range(options.rounds):
                ours.append(tally(work, target, options.rate, options.seconds))
                theirs.append(k6(work, target[0], options.rate, options.seconds))
        missed = []
        for figure in ("p50", "p99"):
            both = values(ours, figure), values(theirs, figure)
            difference = median(both[0]) - median(both[1])
            if abs(difference) > max(max(one) - min(one) for one in both):
                missed.append(f"{figure} differs by {difference:+.2f} ms")
        cells = [spread(runs, figure) for figure in ("p50", "p99") for runs in (ours, theirs)]
        caveat = caveats(ours, theirs)
        row(name + caveat, *ratios(ours, theirs), *cells)
        met &= report_missed(name, missed) and not caveat
    return met


def missed_aims(rate: int, ours: list[Run], theirs: list[Run]) -> list[str]:
    aims = {
        "every trial counts": all(run.counts and not run.failures for run in ours),
        "h2load keeps the rate": median(values(theirs, "requests")) > 0.9 * ours[0].requests,
        "CPU under half a core": rate != 10_000 or median(values(ours, "cores")) < 0.5,
        "lag under 1 ms": rate != 1_000 or median(values(ours, "lag")) < 1,
    }
    for figure in ("p50", "p99"):
        aims[f"{figure} within twice"] = median(values(ours, figure)) <= 2 * median(values(theirs, figure))
    return [aim for aim, met in aims.items() if not met]


def beside_h2load(work: Path, options: argparse.Namespace) -> bool:
    """Whether Tally disturbs nginx on the same machine, with and without real-time priority."""
    users = {"root": None, "ordinary": NOBODY} if os.getuid() == 0 else {"ordinary": None}
    print(f"nginx, milliseconds: median and range of {options.rounds} runs of {options.seconds} s.\n")
    head("rate, user", "p50 ratio", "p99 ratio", "Tally p99", "h2load p99", "send lag p99.9", "Tally's cores")
    met = True
    with serving("nginx", work) as target:
        for rate in options.rates:
            ours: dict[str, list[Run]] = {name: [] for name in users}
            theirs = []
            for _ in range(options.rounds):
                theirs.append(h2load(work, target[0], rate, options.seconds))
                for name, user in users.items():
                    ours[name].append(tally(work, target, rate, options.seconds, user))
            for name, runs in ours.items():
                missed = missed_aims(rate, runs, theirs)
                cells = [spread(runs, "p99"), spread(theirs, "p99"), spread(runs, "lag"), spread(runs, "cores")]
                label = f"{rate:,}/s, {name}"
                row(label + caveats(runs, theirs), *ratios(runs, theirs), *cells)
                met &= report_missed(label, missed)
    return met


def efficiency_row(name: str, ours: Callable[[], float], theirs: Callable[[], float], rounds: int) -> float:
    """Runs two tools in turn, and prints and returns the ratio of their medians. Only valid trials count."""
    pairs = [(theirs(), ours()) for _ in range(rounds)]
    valid = [(other, mine) for other, mine in pairs if mine]
    name += f" ({len(valid)} of {rounds} trials valid)"
    if not valid:
        row(name, "", "", median_and_range(other for other, _ in pairs))
        return 0
    peer, own = zip(*valid, strict=True)
    row(name, ratio_and_range(own, peer), median_and_range(own), median_and_range(peer))
    return median(own) / median(peer)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    tools = parser.add_subparsers(required=True)
    first = tools.add_parser("k6", help="every server of the zoo, beside k6")
    first.set_defaults(compare=beside_k6, seconds=3)
    first.add_argument("--servers", nargs="+", metavar="NAME")
    first.add_argument("--rate", type=int, default=300)
    second = tools.add_parser("h2load", help="nginx at high rates, beside h2load")
    second.set_defaults(compare=beside_h2load, seconds=5)
    second.add_argument("--rates", nargs="+", type=int, default=[1_000, 10_000, 20_000])
    for tool in (first, second):
        tool.add_argument("tally", type=Path, help="the program")
        tool.add_argument("--rounds", type=int, default=ROUNDS)
        tool.add_argument("--seconds", type=int, default=tool.get_default("seconds"))
    options = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="tally-zoo.") as folder:
        # Where an ordinary user can reach it.
        os.chmod(folder, 0o755)
        os.chmod(shutil.copy(options.tally, f"{folder}/tally"), 0o755)
        sys.exit(0 if options.compare(Path(folder), options) else 1)


if __name__ == "__main__":
    main()
