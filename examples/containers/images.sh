#!/usr/bin/env bash
# Builds the images of these examples from Debian's packages:  examples/containers/images.sh etcd|redis|shell|nginx|patroni...
#
# Each is called example-NAME:1. It needs no registry, but the server must be installed here: etcd-server, redis-server, nginx, or
# postgresql and python3. The images of etcd and Redis have no shell; `shell` is Redis with one.
set -euo pipefail
umask 022

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
# apt downloads as an unprivileged user.
chmod 1777 "$work"

for name in "$@"; do
  image=$work/$name
  install -d -m 1777 "$image/data" "$image/tmp"
  case $name in
    etcd) files=(/usr/bin/etcd) ;;
    redis) files=(/usr/bin/redis-{server,cli} /usr/bin/cp) ;;
    shell) files=(/bin/sh /usr/bin/{cat,env,sleep,redis-server,redis-cli}) ;;
    nginx) files=(/usr/sbin/nginx /bin/sh) ;;
    patroni)
      files=(/bin/sh /usr/bin/{locale,python3} /usr/lib/python3.* /usr/share/postgresql /usr/share/zoneinfo/UTC
        /usr/lib/postgresql/*/{bin,lib/{plpgsql,dict_snowball,libpqwalreceiver}.so})
      (cd "$work" && apt-get -q download patroni python3-{dateutil,psutil,psycopg2,six,urllib3,yaml} >/dev/null)
      for package in "$work"/*.deb; do dpkg-deb -x "$package" "$image"; done
      echo 'postgres:x:999:999::/tmp:/bin/sh' >"$image/etc/passwd"
      ln -s "$(dirname /usr/lib/postgresql/*/bin/initdb | tail -n1)" "$image/postgresql"
      ;;
    *) echo "error: there is no image \`$name\`" >&2; exit 2 ;;
  esac
  cp -rL --parents "${files[@]}" "$image"
  { find "$image" -type f \( -perm -u+x -o -name '*.so' \) -exec ldd {} + 2>/dev/null || true; } |
    grep -oP '/\S+(?= \(0x)' | sort -u | xargs cp -L --parents -t "$image"
  tar -C "$image" -c . | docker import --change 'ENV PATH=/usr/bin:/bin:/postgresql' - "example-$name:1" >/dev/null
  echo "example-$name:1"
done
