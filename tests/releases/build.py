"""Gets the sources and the binary of a released commit. Only recording needs git and cargo."""

import json
import shutil
import subprocess
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]


def export(commit: str, folder: Path) -> None:
    """Unpacks the commit with new file times, or cargo would reuse the crates of another export in the same target directory."""
    folder.mkdir(parents=True)
    archive = subprocess.run(["git", "-C", ROOT, "archive", commit], stdout=subprocess.PIPE, check=True).stdout
    subprocess.run(["tar", "--extract", "--touch", "--directory", folder], input=archive, check=True)


def build(sources: Path, binary: Path) -> None:
    """Builds `tally` in the debug profile and copies it to `binary`."""
    command = ["cargo", "build", "--locked", "--package", "tally", "--bin", "tally", "--message-format", "json-render-diagnostics"]
    with subprocess.Popen(command, cwd=sources, stdout=subprocess.PIPE, text=True) as cargo:
        for line in cargo.stdout or ():
            if executable := json.loads(line).get("executable"):
                shutil.copy(executable, binary)
    if cargo.returncode:
        raise SystemExit(f"cargo could not build {sources}")
