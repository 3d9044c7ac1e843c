#!/usr/bin/env bash
# Draws docs/images/report.png, the beginning of a report, from a run:  tally demo && docs/images/report.sh [RUN]
#
# RUN is the folder of a run; the newest one of the demo unless it is named. Needs chromium.
set -euo pipefail

here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
run=$(cd "${1:-runs/demo/latest}" && pwd -P)
profile=$(mktemp -d)
trap 'rm -rf "$profile"' EXIT

chromium --headless --no-sandbox --disable-gpu --disable-quic --disable-sync --disable-background-networking \
  --disable-component-update --no-first-run --user-data-dir="$profile" --hide-scrollbars --window-size=1140,1220 \
  --screenshot="$here/report.png" "file://$run/report.html"
