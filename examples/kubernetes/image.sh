#!/usr/bin/env bash
# Builds the image of the example workload:  examples/kubernetes/image.sh [TAG]     (default checkout:1)
#
# It is Debian's nginx, configured by nginx.conf. Needs Debian and Docker, but no registry.
set -euo pipefail

here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
tag=${1:-checkout:1}

command -v apt-get >/dev/null || { echo "error: the image is built from Debian's nginx package: run this on Debian" >&2; exit 5; }
context=$(mktemp -d)
trap 'rm -rf "$context"' EXIT
# apt downloads as an unprivileged user, which needs write access.
chmod 1777 "$context"
(cd "$context" && apt-get -q download nginx >/dev/null 2>&1) ||
  { echo "error: Debian's nginx cannot be fetched: run apt-get update" >&2; exit 5; }
dpkg-deb -x "$context"/nginx_*.deb "$context/package"
image=$context/image
mkdir -p "$image"/{etc,usr/sbin,srv,tmp}
chmod 1777 "$image/tmp"
cp "$context/package/usr/sbin/nginx" "$image/usr/sbin/"
cp "$here/nginx.conf" "$image/etc/"
# Copy the dynamic loader and shared libraries to the same paths.
ldd "$image/usr/sbin/nginx" | grep -o '/[^ ]*' | while read -r library; do
  mkdir -p "$image$(dirname "$library")"
  cp -L "$library" "$image$library"
done
# 128 KiB of text that is slow to compress, the same everywhere.
awk 'BEGIN { srand(42); for (i = 0; i < 16384; i++) printf "%07x\n", rand() * 268435456 }' >"$image/srv/index.html"
docker build --quiet --tag "$tag" --file - "$image" >/dev/null <<'DOCKERFILE'
FROM scratch
COPY . /
USER 65532:65532
ENTRYPOINT ["/usr/sbin/nginx", "-e", "stderr", "-c", "/etc/nginx.conf"]
DOCKERFILE
echo "$tag: $(docker image inspect --format '{{.Size}}' "$tag" | awk '{ printf "%.1f MB", $1 / 1e6 }')"
