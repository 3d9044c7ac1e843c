#!/usr/bin/env python3
"""Counts the bugs that `tally hunt` finds from files that name no call, path, order or moment.

Prints a Markdown table with a column for each binary. The faults of each subject are replaced by one schedule, whose
order the seed draws. Real systems need `examples/known-bugs/install`, with and without --findings.
A finding without the symptom of the subject's known bug is counted apart.
A hunt that has its result in --out already, for the same binary, file, seed and budget, is not repeated.
"""

import argparse
import hashlib
import json
import os
import re
import runpy
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import asdict, dataclass
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
CACHE = Path("/opt") if os.getuid() == 0 else Path.home() / ".cache"
SERVERS = Path(os.environ.get("TALLY_KNOWN_BUGS", CACHE / "tally-known-bugs"))
STORE = "tests/hunt/store.toml"
STORAGE = ("power-loss", "kill", "stop", "disk-full", "disk-fail")
LOST = r"\Alost"
INTERRUPTED = threading.Event()


@dataclass
class Subject:
    name: str
    file: str
    edit: tuple[str, str] = ("", "")
    kinds: tuple[str, ...] = STORAGE  # those that it promises to survive
    keys: str = ""
    stop_signal: str = ""
    symptom: str = ""  # a pattern for the kind of its finding, the sentence and the fault log
    pause: int = 3  # seconds from one fault to the next
    budget: int = 600  # seconds

    def text(self):
        text = (ROOT / self.file).read_text().replace(*self.edit).split("[[fault]]")[0]
        measure = (max(len(self.kinds), 3) + 1) * self.pause
        text = re.sub(r'measure = "\w+"', f'measure = "{measure}s"', text)
        schedule = 'schedule = "any"\n' if len(self.kinds) > 1 else ""
        for kind in self.kinds:
            text += f'\n[[fault]]\nname = "{kind}"\nkind = "{kind}"\n{schedule}{self.keys}\n'
            text += f'at = "{self.pause}s"\nevery = "{self.pause}s"\nfor = "200ms"\n'
            if kind == "stop" and self.stop_signal:
                text += f'signal = "{self.stop_signal}"\n'
        return text


@dataclass
class Result:
    text: str
    found_after: float | None  # seconds
    is_other_bug: bool
    cpu: float  # seconds, with those of the subject
    is_inconclusive: bool = False


def subjects():
    for bug in runpy.run_path(str(ROOT / "tests/hunt/store.py"))["BUGS"]:
        yield Subject(f"planted/{bug}", STORE, ('"none"', f'"{bug}"'), pause=1, budget=100)

    snapshots = '[[load]]\nname = "checkpoint"\nrate = "2/s"\nrequest = "box.snapshot"\n\n[[check]]'
    findings = {
        "beanstalkd/write-error": {"kinds": ("kill", "stop", "disk-full")},
        "duckdb/corrupt-row": {"kinds": ("power-loss", "kill"), "symptom": "intact"},
        "mosquitto/failed-save": {"kinds": ("stop", "disk-full")},
        "pysyncobj/compaction": {"kinds": ("kill",), "keys": 'pick = "all"'},
        "tarantool/clean-restart": {},
        # Without `stop`, which would show the other bug first.
        "tarantool/failed-snapshot": {
            "edit": ("[[check]]", snapshots),
            "kinds": ("power-loss", "kill", "disk-fail"),
            "symptom": "can't initialize storage",
        },
        "zodb/pack": {},
        "zodb/blob": {"symptom": r"(?s)\Awrong.*\.blob"},  # they come back empty
    }
    for name, options in findings.items():
        yield Subject(f"real/{name}", f"examples/findings/{name}.toml", **{"symptom": LOST} | options)
    for name in ["01-etcd-power-loss", "02-redis-acl", "03-nats-jetstream", "04-sqlite-wal", "11-etcd-torn-db"]:
        symptom = "mvcc/backend" if name == "11-etcd-torn-db" else LOST
        yield Subject(f"real/{name}", f"examples/known-bugs/{name}.toml", kinds=STORAGE[:3], symptom=symptom)

    # These do not survive a crash during their first start either, which ends a hunt early. So this group names a moment.
    for name in ["duckdb/corrupt-row", "tarantool/failed-snapshot"]:
        yield Subject(f"under-load/{name}", f"examples/findings/{name}.toml", keys='during = "load"', **findings[name])

    for name in ["lmdb", "leveldb", "unqlite", "tinydb"]:
        driver = ('"-S", "store.py", "{{ folder }}", "none"', '"libraries.py", "{{ folder }}", ' + f'"{name}"')
        yield Subject(f"library/{name}", STORE, driver, pause=1)

    yield Subject("correct/store", STORE, pause=1)
    yield Subject("correct/sqlite", "examples/known-bugs/04-sqlite-wal.toml", ('"NORMAL"', '"EXTRA", "DELETE"'))
    # After SIGTERM, it would wait for its clients to leave. It truly refuses an empty lock file, which counts apart.
    alarm = r"(?s)\A(?!.*postmaster\.pid\S* is empty)"
    yield Subject("correct/postgres", "examples/postgres/torn.toml", stop_signal="SIGINT", symptom=alarm, pause=5)


def environment(subject):
    """Puts the installed servers on the PATH. The findings have their own, and their own Python."""
    folders = [SERVERS / "findings/bin"] if subject.file.startswith("examples/findings") else []
    return os.environ | {"PATH": os.pathsep.join(map(str, [*folders, SERVERS / "bin", *os.get_exec_path()]))}


def hunt(tally, subject, seed, folder, shrink):
    """Runs one hunt in a new folder. Its result is stored unless it was cut short."""
    for part in {Path(subject.file).parent, Path("examples/drivers")}:
        shutil.copytree(ROOT / part, folder / part)
    file = folder / subject.file
    file.write_text(subject.text())
    shrunk = file.with_stem(f"{file.stem}-shrunk")

    # A hunt uses consecutive seeds, so those of two hunts must be far apart.
    command = [tally, "hunt", file, "--json", "--seed", str(seed * 1000), "--for", f"{subject.budget}s"]
    with open(folder / "hunt.json", "w") as out, open(folder / "hunt.log", "w") as log:
        process = subprocess.Popen(
            command, cwd=folder, env=environment(subject), stdout=out, stderr=log, start_new_session=True
        )
    seconds, cpu = supervise(process, shrunk, shrink)

    document = json.loads((folder / "hunt.json").read_text() or "{}")
    programs = document.get("coverage", {}).get("sites", [])
    struck = sum(len(program["struck"]) for program in programs)
    sites = struck + sum(len(program["not_struck"]) for program in programs)

    is_other_bug = False
    if found := document.get("found"):
        faults = (folder / found["first_run"] / "trials/0001/faults.jsonl").read_text()
        is_other_bug = not re.search(subject.symptom, f"{found['kind']} {found['sentence']} {faults}")
        repeats = f" ({found['reproduced']} of {found['runs']})" if shrink else ""
        text = f"{found['kind']} in {seconds:.0f} s{repeats}" + (", another symptom" if is_other_bug else "")
    else:
        text = {0: "nothing", 3: "cannot tell"}.get(process.returncode, f"exit code {process.returncode}")
        text += f" ({struck} of {sites} sites)" if sites else ""

    result = Result(text, seconds if found else None, is_other_bug, cpu, not found and process.returncode != 0)
    if (found or process.returncode in (0, 3)) and not INTERRUPTED.is_set():
        (folder / "result.new").write_text(json.dumps(asdict(result)))
        (folder / "result.new").rename(folder / "result.json")
    return result


def supervise(process, shrunk, shrink):
    """Waits for a hunt. Returns how long it searched, and its CPU time."""
    started = time.monotonic()
    seconds = 0.0
    has_found = is_stopping = False

    while True:
        time.sleep(0.2)
        if not has_found:
            seconds = time.monotonic() - started
            has_found = shrunk.exists()

        ended, status, usage = os.wait4(process.pid, os.WNOHANG)
        if ended:
            process.returncode = os.waitstatus_to_exitcode(status)
            return seconds, usage.ru_utime + usage.ru_stime
        if not is_stopping and (INTERRUPTED.is_set() or (has_found and not shrink)):
            os.kill(process.pid, signal.SIGINT)
            is_stopping = True


def resume(tally, digest, subject, seed, args):
    """The stored result of a hunt, or else a new one."""
    key = hashlib.sha256(repr((subject.text(), subject.budget, args.shrink)).encode()).hexdigest()[:6]
    folder = args.out.resolve() / subject.name / f"{digest}-{key}-{seed}"
    if (folder / "result.json").exists():
        return Result(**json.loads((folder / "result.json").read_text()))
    if INTERRUPTED.is_set():
        return None

    if folder.exists():
        shutil.rmtree(folder)
    result = hunt(tally.resolve(), subject, seed, folder, args.shrink)
    return None if INTERRUPTED.is_set() else result


def total(hunts):
    """Sums up pairs of a subject and its result. A hunt finishes its last run, so a finding can come too late."""
    known = [(subject, result) for subject, result in hunts if not result.is_other_bug]
    in_time = [result.found_after <= subject.budget for subject, result in known if result.found_after]
    others = f", {len(hunts) - len(known)} more with another symptom" if known != hunts else ""
    late = f", {in_time.count(False)} more too late" if not all(in_time) else ""
    inconclusive = sum(result.is_inconclusive for _, result in hunts)
    doubts = f", {inconclusive} inconclusive" if inconclusive else ""
    cpu = sum(result.cpu for _, result in hunts) / max(len(hunts), 1)
    return f"findings in {sum(in_time)} of {len(hunts)} hunts{late}{others}{doubts}; {cpu:.0f} s of CPU each"


def print_table(chosen, futures, args):
    headings = map(str, args.tally) if len(args.tally) > 1 else ["result"]
    print("| subject |", " | ".join(headings), "|\n|---|" + "---|" * len(args.tally))
    groups: dict[str, list] = {}

    for subject in chosen:
        columns = groups.setdefault(subject.name.split("/")[0], [[] for _ in args.tally])
        cells = []
        for tally, column in zip(args.tally, columns, strict=True):
            results = [futures[subject.name, tally, seed].result() for seed in args.seeds]
            column.extend((subject, result) for result in results if result)
            cells.append("; ".join(result.text if result else "not run" for result in results))
        print(f"| {subject.name} |", " | ".join(cells), "|", file=sys.stderr if args.totals else None, flush=True)

    for group, columns in groups.items():
        print(f"| **{group}** |", " | ".join(map(total, columns)), "|")


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("tally", nargs="+", type=Path, help="the binaries to compare")
    parser.add_argument("--only", default="", help="a pattern for the subjects, such as planted, real or correct")
    parser.add_argument("--seeds", type=int, nargs="+", default=[1, 2, 3])
    parser.add_argument("--budget", type=int, help="seconds for each hunt, instead of 100 or 600")
    parser.add_argument("--shrink", action="store_true", help="also shrink each finding, and count how often it recurs")
    parser.add_argument("--jobs", type=int, default=1, help="hunts at once; they slow down if the CPUs are busy")
    parser.add_argument("--totals", action="store_true", help="print the rows of single subjects to standard error")
    parser.add_argument("--out", type=Path, help="the folder for the hunts, to resume from; default: a temporary one")
    args = parser.parse_args()

    chosen = [subject for subject in subjects() if re.search(args.only, subject.name)]
    for subject in chosen:
        subject.budget = args.budget or subject.budget
    digests = {tally: hashlib.sha256(tally.read_bytes()).hexdigest()[:8] for tally in args.tally}
    if not chosen:
        parser.error("--only matches no subject")
    needs_servers = any(subject.file != STORE for subject in chosen)
    if needs_servers and not all((SERVERS / folder).is_dir() for folder in ("bin", "findings/bin")):
        parser.error("real systems need `examples/known-bugs/install`, with and without --findings")
    if args.jobs < 1:
        parser.error("--jobs must be at least 1")
    if len(set(digests.values())) < len(args.tally) or len(set(args.seeds)) < len(args.seeds):
        parser.error("a binary or a seed is given twice")

    if not args.out:
        args.out = Path(tempfile.mkdtemp(prefix="tally-hunts-"))
        args.out.chmod(0o755)  # some servers run as other users
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, lambda *_: INTERRUPTED.set())

    # Seed by seed, so that an interrupted benchmark covers all subjects. The short hunts come last, to fill the gaps.
    with ThreadPoolExecutor(args.jobs) as pool:
        futures = {
            (subject.name, tally, seed): pool.submit(resume, tally, digest, subject, seed, args)
            for seed in args.seeds
            for subject in reversed(chosen)
            for tally, digest in digests.items()
        }
        print_table(chosen, futures, args)

    print(f"\nThe hunts are in {args.out}:", ", ".join(f"{digest} is {tally}" for tally, digest in digests.items()))
    raise SystemExit(130 if INTERRUPTED.is_set() else 0)


if __name__ == "__main__":
    main()
