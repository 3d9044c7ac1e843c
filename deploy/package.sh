#!/usr/bin/env bash
# Builds the release archive and its checksum:  deploy/package.sh [--image] [DIRECTORY]     (default target/package; prints the archive's path)
#
# The archive has the binary, completions for bash, zsh and fish, man pages, licences, and the interpreters for functions in JavaScript
# and Python, laid out like /usr/local:
#   sha256sum --check SHA256SUMS
#   tar -xzf tally-VERSION-ARCH-linux.tar.gz --strip-components=1 -C /usr/local
# The binary also runs from anywhere else, but finds the interpreters only in this layout.
# It needs a C library at least as new as the build machine's.
#
# --image adds the image tally:VERSION for agents and the platform, as a file for `docker load`. It needs Docker.
#
# TALLY_BINARY names a binary to pack instead of building one. Needs python3, and the tools of platform/interpreters/build.
set -euo pipefail

with_image=""
if [ "${1:-}" = --image ]; then with_image=yes; shift; fi
root=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
mkdir -p "${1:-$root/target/package}"
out=$(cd "${1:-$root/target/package}" && pwd)
tally=${TALLY_BINARY:+$(realpath "$TALLY_BINARY")}
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

cd "$root"
host=$(rustc -vV | sed -n 's/^host: //p')
cargo metadata --format-version 1 --locked --features tally/cluster --filter-platform "$host" >"$work/metadata.json"
if [ -z "$tally" ]; then
  cargo build --release --locked --package tally --features cluster
  tally=$(python3 -c 'import json, sys; print(json.load(sys.stdin)["target_directory"])' <"$work/metadata.json")/release/tally
fi

# Prints the licence files of every crate in the binary, including those of bundled C code. Identical texts are printed once.
third_party_licenses() {
  # `cargo metadata` resolves features for the whole workspace, so only `cargo tree` knows what this binary links.
  cargo tree --locked --package tally --features cluster --edges normal --prefix none --format '{p}' >"$work/tree.txt"
  python3 - "$work/metadata.json" "$work/tree.txt" <<'PYTHON'
import json
import re
import sys
from pathlib import Path

metadata, tree = (Path(path).read_text() for path in sys.argv[1:])
linked = {tuple(line.split()[:2]) for line in tree.splitlines()}
crates = [p for p in json.loads(metadata)["packages"] if p["source"] and (p["name"], "v" + p["version"]) in linked]
is_license = re.compile(r"((un)?licen[cs]e|copying|copyright|notice)(?!.*\.rs$)", re.IGNORECASE).match
texts: dict[str, list[str]] = {}

print("Tally includes the Rust standard library (MIT OR Apache-2.0) and the following crates.\n")
for crate in sorted(crates, key=lambda crate: (crate["name"], crate["version"])):
    name, directory = f"{crate['name']} {crate['version']}", Path(crate["manifest_path"]).parent
    files = {path for path in directory.rglob("*") if is_license(path.name) and path.is_file()}
    if crate["license_file"]:
        files.add(directory / crate["license_file"])
    if not files and not crate["license"]:
        sys.exit(f"error: {name} declares no licence")
    print(f"{name}: {crate['license'] or 'see its licence file'}  {crate['repository'] or ''}".rstrip())
    if not files:
        authors = ", ".join(crate["authors"]) or "its authors"
        print(f"    Ships no licence file; the standard text applies. Copyright {authors}.")
    for path in sorted(files):
        text = path.read_text(encoding="utf-8", errors="replace").strip()
        texts.setdefault(text, []).append(f"{name}: {path.relative_to(directory)}")
for text, owners in texts.items():
    print("", "=" * 80, *owners, "-" * 80, text, sep="\n")
PYTHON
}

name=tally-$("$tally" --version | cut -d' ' -f2)-$(uname -m)-linux
share=$work/$name/share
install -D -m 0755 "$tally" "$work/$name/bin/tally"
"$tally" manual "$share/man/man1" >/dev/null
install -D -m 0644 LICENSE "$share/doc/tally/LICENSE"
third_party_licenses >"$share/doc/tally/THIRD-PARTY-LICENSES"
platform/interpreters/build "$share/tally/interpreters" >/dev/null
# completions SHELL FILE
completions() {
  mkdir -p "$(dirname "$share/$2")"
  "$tally" completions "$1" >"$share/$2"
}
completions bash bash-completion/completions/tally
completions zsh zsh/site-functions/_tally
completions fish fish/vendor_completions.d/tally.fish
# Fixed order, owners, modes and timestamps make the archive reproducible.
tar --sort=name --owner=0 --group=0 --numeric-owner --mode=u=rwX,go=rX --mtime="@$(git log -1 --format=%ct 2>/dev/null || echo 0)" \
  -C "$work" -cf - "$name" | gzip -n >"$out/$name.tar.gz"
(cd "$out" && sha256sum "$name.tar.gz" >SHA256SUMS)
if [ -n "$with_image" ]; then
  image=tally:$("$tally" --version | cut -d' ' -f2)
  deploy/image.sh "$image" "$tally" >&2
  [ "$(docker run --rm --network none "$image" --version)" = "$("$tally" --version)" ] || { echo "error: $image does not run" >&2; exit 1; }
  docker save "$image" | gzip -n >"$out/$name-image.tar.gz"
  (cd "$out" && sha256sum "$name-image.tar.gz" >>SHA256SUMS)
fi
echo "$out/$name.tar.gz"
