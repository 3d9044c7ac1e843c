#!/usr/bin/env bash
# Measures the topics of docs/benchmarks and writes their tables into its pages:
#
#   docs/benchmarks.sh            every topic not yet measured at this commit, so it resumes after an interruption
#   docs/benchmarks.sh TOPIC...   these topics, even if already measured
#   docs/benchmarks.sh --list     the topics, roughly how long each takes, and its command
#
# Needs an idle machine, `tests/zoo/install --tools` for the other load generators, `examples/known-bugs/install` with and without
# --findings for the hunts, and Docker for the topics on kind.
# A topic's table is what its command prints as Markdown; it goes between `<!-- TOPIC -->` and `<!-- /TOPIC -->`.
set -euo pipefail
cd "$(dirname "$0")/.."
pages=docs/benchmarks

# Name, minutes without building, command.
topics=(
  'builds 45 tests/builds "$CARGO_TARGET_DIR"'
  'workloads 9 cargo bench workloads'
  'k6 5 tests/zoo/bench.py k6 "$TALLY"'
  'h2load 3 tests/zoo/bench.py h2load "$TALLY"'
  'rates 1 tests/zoo/rates.py cost "$TALLY"'
  'scheduling 1 tests/zoo/rates.py scheduling "$TALLY" --rounds 3 --seconds 3'
  'stall 1 tests/zoo/stall.py "$TALLY"'
  'peers 5 tests/benchmarks/peers.py "$TALLY" --rounds 9'
  'apart 3 tests/benchmarks/peers.py "$TALLY" --place apart'
  'together 1 tests/benchmarks/peers.py "$TALLY" --place together --only "HTTP/1|Post"'
  'other-servers 2 tests/benchmarks/peers.py "$TALLY" --cases other'
  'threads 1 tests/benchmarks/peers.py "$TALLY" --cases threads'
  'gathering 1 tests/benchmarks/peers.py "$TALLY" --cases gathering'
  'driver 1 tests/zoo/protocols.py "$TALLY" --runs 5'
  'features 8 tests/benchmarks/features.py "$TALLY"'
  'scenario-cpu 1 tests/zoo/scenario.py cpu "$TALLY"'
  'scenario-memory 2 tests/zoo/scenario.py memory "$TALLY"'
  'websockets 2 tests/zoo/socket_load.py "$TALLY"'
  'soak 3 tests/zoo/scenario.py flat "$TALLY"'
  'long-runs 28 tests/benchmarks/soak.py "$TALLY"'
  'killed-run 3 tests/benchmarks/killed_soak.py "$TALLY"'
  'capacity 2 tests/zoo/capacity.py "$TALLY"'
  'bottlenecks 7 deploy/kind/cluster.sh up && examples/kubernetes/image.sh checkout:1 && tests/zoo/bottlenecks.py "$TALLY"'
  'gates 2 tests/benchmarks/gates.py "$TALLY" --machine quiet'
  'coordinator 1 tests/benchmarks/coordinator.py "$TALLY"'
  'containers 2 tests/benchmarks/containers.py "$TALLY"'
  'clusters 1 tests/cluster/bench.py "$TALLY"'
  'failover 5 tests/benchmarks/failover.py "$TALLY"'
  'checkers 1 tests/zoo/checkers.py "$TALLY"'
  'disk 1 tests/service/crash-states --cost "$TALLY"'
  'read-back 3 tests/zoo/read_back.py "$TALLY" --writes 30000 300000'
  'hunt 10 tests/benchmarks/hunt.py "$TALLY" --only "^(planted|real|under-load)/" --jobs 5 --totals'
  'false-alarms 12 tests/benchmarks/hunt.py "$TALLY" --only ^correct/ --jobs 9 --totals'
  'rehearsal 1 tests/benchmarks/rehearsal.py "$TALLY" 3'
  'logs 2 tests/benchmarks/logs.py "$TALLY"'
  'functions 4 tests/functions/build target/functions && tests/benchmarks/functions.py "$TALLY" target/functions'
  'http-functions 4 tests/functions/build target/functions && tests/benchmarks/functions.py "$TALLY" target/functions --http'
  'handlers 5 TALLY_INTERPRETERS=$(platform/interpreters/build target/interpreters) tests/benchmarks/handlers.py "$TALLY"'
  'idle 1 tests/benchmarks/idle.py "$TALLY"'
  'reaction 2 cargo bench reaction'
  'policies 2 cargo bench scaling/policies -- --seeds 20'
  'scale-down 1 tests/benchmarks/scale_down.py "$TALLY"'
  'first-pod 1 tests/benchmarks/first_pod.py "$TALLY"'
  'faults 10 cargo bench -- faults/kills faults/restarts'
  'leaders 1 cargo run --release --example leaders -- 100'
  'agreement 2 cargo bench --features peer --bench platform agreement'
  'simulation 3 tests/simulation.py local "$TALLY"'
  'control-plane 4 tests/benchmarks/control_plane.py "$TALLY"'
  'port-forward 4 tests/benchmarks/port_forward.py "$TALLY"'
  'kubernetes 170 "$TALLY" evaluate --target kind --out reports/results'
  'lost-node 22 "$TALLY" evaluate --target kind --only lost-node --out reports/results/lost-node'
  'simulated-kind 2 tests/simulation.py kind "$TALLY"'
)

stop() {
  echo "error: $1" >&2
  exit 2
}

if [ "${1:-}" = --list ]; then
  for topic in "${topics[@]}"; do
    read -r name minutes command <<<"$topic"
    printf '%-16s %4s min  %s\n' "$name" "$minutes" "$command"
  done
  exit
fi
for wanted in "$@"; do
  [[ " ${topics[*]%% *} " == *" $wanted "* ]] || stop "there is no topic \`$wanted\`; there are: ${topics[*]%% *}"
done

# Results do not change what is measured, so committing them is no reason to measure again.
code=(. ":!$pages" ':!README.md' ':!reports/results')
[ -z "$(git status --porcelain -- "${code[@]}")" ] || stop "there are uncommitted changes, so no commit would name what is measured"
commit=$(git log -1 --format=%h --abbrev=7 -- "${code[@]}")

# Binaries and trials are kept per commit, so that those of another commit are never resumed.
target=$(realpath -m "${CARGO_TARGET_DIR:-target}")
kept=$target/benchmarks/$commit
export TALLY=$kept/bin/tally TALLY_KIND_CLUSTER=tally-benchmarks
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
failed=()
for topic in "${topics[@]}"; do
  read -r name minutes command <<<"$topic"
  [ $# = 0 ] || [[ " $* " == *" $name "* ]] || continue
  if ! page=$(grep -lx "<!-- $name -->" $pages/*.md) || ! grep -qx "<!-- /$name -->" "$page"; then stop "$pages has no place for \`$name\`"; fi
  if [ $# = 0 ] && sed -n "/^<!-- $name -->\$/,/^<!-- \/$name -->\$/p" "$page" | grep "at $commit," >/dev/null; then
    echo "== $name: already measured at $commit"
    continue
  fi
  echo "== $name, about $minutes min: $command"
  if [[ $command == *TALLY* ]] && [ ! -x "$TALLY" ]; then
    # Cargo assumes that its git checkouts never change, and would reuse crates built from another commit.
    cargo clean --release --workspace --target-dir "$target"
    cargo install --locked --features cluster --git "file://$PWD" --rev "$(git rev-parse "$commit")" \
      --target-dir "$target" --root "$kept" tally
  fi
  [ "$name" != builds ] || rm -rf "$target/benchmarks/build"
  status=0
  CARGO_TARGET_DIR=$target/benchmarks/build TALLY_RUNS_DIR=$kept/runs bash -c "$command" | tee "$work/output" || status=$?
  if [[ $command == *'--target kind'* ]] || [ "$name" = control-plane ] || [ "$name" = port-forward ]; then
    # An idle cluster would take CPU time from the topics that follow.
    "$TALLY" down --target kind --delete-cluster || true
  fi
  if [[ $command == *' evaluate '* ]] && grep -q '^report: ' "$work/output"; then
    # The table is the summary of the report. That is complete even if a trial missed an expectation (1) or was inconclusive (3).
    sed '/^## /q' "${command##* --out }/README.md" >"$work/output"
    [[ $status != [13] ]] || status=0
  fi
  # Keeps the tables, with an empty line between two.
  awk '/^\|/ { if (gap && seen) print ""; print; seen = 1; gap = 0; next } { gap = 1 }' "$work/output" >"$work/tables"
  # Exit code 1 is a missed target, which is a result too, unless rows are missing: a script that crashes has that code as well.
  rows=$(sed -n "/^<!-- $name -->\$/,/^<!-- \/$name -->\$/p" "$page" | grep -c '^|' || true)
  if [ "$status" = 1 ] && [ "$(grep -c '^|' "$work/tables")" -lt "$rows" ]; then : >"$work/tables"; fi
  if [ "$status" -gt 1 ] || [ ! -s "$work/tables" ]; then
    [ "$status" != 130 ] && [ "$status" != 143 ] || exit "$status"
    failed+=("$name (exit code $status)")
    continue
  fi
  printf '\nMeasured at %s, on %s cores: `%s`\n' "$commit" "$(nproc)" "$command" >>"$work/tables"
  awk -v name="$name" -v tables="$work/tables" '
    $0 == "<!-- /" name " -->" { inside = 0 }
    !inside { print }
    $0 == "<!-- " name " -->" { inside = 1; while ((getline line <tables) > 0) print line }' "$page" >"$work/page"
  cp "$work/page" "$page"
done

if [ ${#failed[@]} -gt 0 ]; then
  echo "not written: ${failed[*]}" >&2
  exit 1
fi
echo "$pages is written. To check that the README still agrees: cargo test -p tally --test repository figures"
