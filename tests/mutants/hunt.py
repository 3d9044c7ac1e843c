"""Finds the mutants that make a test fail."""

import contextlib
import os
import signal
import subprocess
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

# Seconds. A test that takes longer than the first is timed without mutants, and may then take three times that, and the margin.
FIRST_LIMIT = 60
MARGIN = 5
LIMIT_WITHOUT_MUTANTS = 300
# Bisecting with a slow test takes minutes, so those that fail within so many seconds get the first turn.
QUICK = 1
# A mutant may fill a vector in a loop that never ends.
MEMORY_LIMIT = 6 << 30


def tests_of(executable):
    """Those that the README's command runs, except `tidy`, which would judge the source text of the switches."""

    def listed(*flags):
        text = subprocess.check_output([executable.path, "--list", "--format=terse", *flags], cwd=executable.folder, text=True)
        return {line.removesuffix(": test") for line in text.splitlines() if line.endswith(": test")}

    return [(executable, test) for test in sorted(listed() - listed("--ignored")) if not test.startswith("tidy::")]


class Hunt:
    def __init__(self, switches):
        self.switches = switches
        self.reached = set()
        self.caught = set()
        self.broken = []

    @property
    def alive(self):
        return self.switches.keys() - self.caught.copy()

    def run_all(self, executables):
        """Runs the crates' quick tests, then their slow ones, and last those of the whole program."""

        def try_if_quick(executable, test):
            start = time.monotonic()
            # It is not cut short: a test that serves its own FUSE mount never ends if it is killed.
            if not self.run(executable, test, self.alive, FIRST_LIMIT)[0]:
                if time.monotonic() - start >= QUICK:
                    return False
                self.try_test(executable, test)
            return True

        # The tests of the whole program mostly wait.
        with ThreadPoolExecutor(4) as pool:

            def run_each(attempt, tests, kind):
                results = list(pool.map(lambda test: attempt(*test), tests))
                print(f"{len(self.alive)} bugs are left after {kind}", flush=True)
                return results

            of_crates = [test for one in executables if not one.runs_program for test in tests_of(one)]
            are_quick = run_each(try_if_quick, of_crates, "the crates' quick tests")
            slow = [test for test, is_quick in zip(of_crates, are_quick, strict=True) if not is_quick]
            run_each(self.try_test, slow, f"all {len(of_crates)} tests of the crates")
            of_program = [test for one in executables if one.runs_program for test in tests_of(one)]
            run_each(self.try_test, of_program, f"the {len(of_program)} tests of the whole program")

    def run(self, executable, test, mutants, limit):
        """Whether the test passes with `mutants` on, and those of them that ran."""
        on = {self.switches[mutant]: mutant for mutant in mutants}
        with tempfile.NamedTemporaryFile("r") as log:
            environment = os.environ | {
                "MUTANTS": "".join("01"[index in on] for index in range(max(on, default=0) + 1)),
                "MUTANTS_REACHED": log.name,
                "CARGO_MANIFEST_DIR": str(executable.folder),
                # As in .cargo/config.toml.
                "PROPTEST_RNG_SEED": "1",
                "PROPTEST_DISABLE_FAILURE_PERSISTENCE": "1",
            }
            command = ["prlimit", f"--data={MEMORY_LIMIT}", executable.path, "--exact", test]
            silent = dict.fromkeys(("stdin", "stdout", "stderr"), subprocess.DEVNULL)
            with subprocess.Popen(command, cwd=executable.folder, env=environment, start_new_session=True, **silent) as process:
                try:
                    process.wait(limit)
                except subprocess.TimeoutExpired:
                    with contextlib.suppress(ProcessLookupError):
                        os.killpg(process.pid, signal.SIGKILL)
            reached = {on[int(index)] for index in log.read().split()}
        self.reached.update(reached)
        return process.returncode == 0, reached

    def try_test(self, executable, test):
        passed, suspects = self.run(executable, test, self.alive, FIRST_LIMIT)
        if passed:
            return
        start = time.monotonic()
        if not self.run(executable, test, [], LIMIT_WITHOUT_MUTANTS)[0]:
            self.broken.append(f"{Path(executable.path).name} {test}")
            return
        limit = 3 * (time.monotonic() - start) + MARGIN

        def bisect(group):
            """Tries a group, and then the halves of what a failed run has reached. Returns whether that caught any."""
            group = self.alive.intersection(group)
            if not group:
                return False
            passed, reached = self.run(executable, test, group, limit)
            if passed or not reached:
                return False
            if len(reached) > 1:
                return split(reached)
            # A second failure, so that a busy machine catches nothing.
            if self.run(executable, test, reached, limit)[0]:
                return False
            self.caught.update(reached)
            print(f"caught by {test}: {next(iter(reached)).name}", file=sys.stderr)
            return True

        def split(group):
            ordered = sorted(group, key=self.switches.get)
            return bisect(ordered[::2]) | bisect(ordered[1::2])

        split(suspects)
        # A bug that ended the test early has hidden those behind it.
        while bisect(self.alive):
            pass
