#!/usr/bin/env bash
# The image of every role:  deploy/image.sh [TAG [PROGRAM]]     (default tally:dev)
#
# Puts a `tally` binary, the shared libraries it needs, the CA certificates and the compiled interpreters into an otherwise empty image. Needs Docker.
# Without PROGRAM it takes a release build of the checkout around it, or else the `tally` on PATH. The platform's pods need a
# binary that was built with `--features cluster`; for load agents any will do.
#   TALLY_IMAGE_TARGET   where cargo builds; the default is where it always does
set -euo pipefail
umask 022

here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
tag=${1:-tally:dev} program=${2:-}
[ -z "${TALLY_IMAGE_TARGET:-}" ] || export CARGO_TARGET_DIR=$TALLY_IMAGE_TARGET

docker info >/dev/null 2>&1 || { echo "error: Docker does not answer: start it, or run $here/kind/cluster.sh up" >&2; exit 5; }
certificates=/etc/ssl/certs/ca-certificates.crt
# The second place is Fedora's.
bundle=$certificates
[ -e "$bundle" ] || bundle=/etc/pki/tls/certs/ca-bundle.crt
[ -e "$bundle" ] || { echo "error: $certificates is missing: install ca-certificates" >&2; exit 5; }

if [ -z "$program" ] && [ -e "$here/../harness/cli/Cargo.toml" ]; then
  cd "$here/.."
  cargo build --release --locked --package tally --features cluster
  program=$(cargo metadata --format-version 1 --no-deps --locked | sed 's/.*"target_directory":"\([^"]*\)".*/\1/')/release/tally
fi
[ -n "$program" ] || program=$(command -v tally) || { echo "error: no tally on PATH: write image.sh TAG PROGRAM" >&2; exit 5; }

context=$(mktemp -d)
trap 'rm -rf "$context"' EXIT
mkdir "$context/files"
install -D -m 0644 "$bundle" "$context/files$certificates"
install -m 0755 "$program" "$context/files/tally"
# Each library keeps its path, because the loader in the image searches the same paths as here.
libraries=$(ldd "$program" | grep -o '/[^ ]*' || true)
for library in $libraries; do
  install -D -m 0755 "$(readlink -f "$library")" "$context/files$library"
done
# Pods cannot write a cache, so each would compile a handler's interpreter for seconds. A binary without the platform has none.
if XDG_CACHE_HOME=$context/cache "$program" serve interpreters 2>/dev/null && [ -d "$context/cache" ]; then
  # Only the entries: the cache's statistics would make every image differ from the last.
  find "$context/cache" -type f -name '*.*' -delete
  chmod -R a+rX "$context/cache"
  mv "$context/cache" "$context/files/cache"
fi
cp "$here/Dockerfile" "$context"
# Through a pipe, because Docker from snap has a /tmp of its own.
tar -C "$context" -c Dockerfile files | docker build --quiet --tag "$tag" - >/dev/null
echo "$tag: $(docker image inspect --format '{{.Size}}' "$tag" | awk '{ printf "%.1f MB", $1 / 1e6 }')"
