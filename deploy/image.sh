#!/usr/bin/env bash
# The image of every role:  deploy/image.sh [TAG]     (default tally:dev)
#
# Puts the `tally` of an ordinary release build, with the adapters of a cluster, and the shared libraries it names into an image
# that has nothing else. Needs Rust, ca-certificates and Docker.
#   TALLY_IMAGE_TARGET   where cargo builds; the default is where it always does
set -euo pipefail

root=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
tag=${1:-tally:dev}
[ -z "${TALLY_IMAGE_TARGET:-}" ] || export CARGO_TARGET_DIR=$TALLY_IMAGE_TARGET

docker info >/dev/null 2>&1 || { echo "error: Docker does not answer: start it, or run deploy/kind/cluster.sh up" >&2; exit 5; }
certificates=/etc/ssl/certs/ca-certificates.crt
[ -e "$certificates" ] || { echo "error: $certificates is missing: install ca-certificates" >&2; exit 5; }

cd "$root"
cargo build --release --locked --package tally --features cluster
target=$(cargo metadata --format-version 1 --no-deps --locked | sed 's/.*"target_directory":"\([^"]*\)".*/\1/')

context=$(mktemp -d)
trap 'rm -rf "$context"' EXIT
mkdir "$context/files"
install -D -m 0644 "$certificates" "$context/files$certificates"
install -m 0755 "$target/release/tally" "$context/files/tally"
# Each library keeps its path, because the loader in the image searches the same paths as here.
libraries=$(ldd "$target/release/tally" | grep -o '/[^ ]*' || true)
for library in $libraries; do
  install -D -m 0755 "$(readlink -f "$library")" "$context/files$library"
done
docker build --quiet --tag "$tag" --file "$root/deploy/Dockerfile" "$context" >/dev/null
echo "$tag: $(docker image inspect --format '{{.Size}}' "$tag" | awk '{ printf "%.1f MB", $1 / 1e6 }')"
