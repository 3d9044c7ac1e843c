#!/usr/bin/env python3
"""Runs commands of WebAssembly/wasi-testsuite as functions:  tests/functions/wasi.py TALLY ARCHIVE

NAME.json gives a test's arguments, output and exit code. Without it, the test must exit with 0.
"""

import json
import os
import subprocess
import sys
import tempfile
from pathlib import Path


def tally(*arguments, check=True):
    return subprocess.run([sys.argv[1], "-q", *arguments], check=check, stdout=subprocess.PIPE).stdout


def passes(module):
    description = module.with_suffix(".json")
    expected = json.loads(description.read_text()) if description.exists() else {}
    arguments = ", ".join(map(json.dumps, expected.get("args", [])))

    tally("deploy", "test", module)
    answer = json.loads(tally("calc", f"test({arguments})", "--json", check=False))

    if code := expected.get("exit_code"):
        return answer["tasks"][0]["outcome"] == f"error:exit:`test` exited with status {code}"
    if "stdout" in expected:
        return answer.get("value") == expected["stdout"].removesuffix("\n")
    return answer.get("value") is not None


with tempfile.TemporaryDirectory() as folder:
    subprocess.run(["tar", "--zstd", "-xf", sys.argv[2], "-C", folder], check=True)
    modules = sorted(Path(folder).rglob("*.wasm"))

    os.environ["TALLY_STATE_DIR"] = f"{folder}/state"
    tally("up", "--protocol", "direct")
    try:
        failed = [module.name for module in modules if not passes(module)]
    finally:
        tally("down")

print(f"{len(modules) - len(failed)} of {len(modules)} WASI tests passed", *failed, sep="\n")
sys.exit(bool(failed) or not modules)
