# shellcheck shell=bash
# The environment and the functions of a stage. A stage starts in the root of the clone.
set -euo pipefail
exec </dev/null

root="$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)"
cd "$root"
cache="${CI_CACHE:-$HOME/.cache/tally-ci}"
export CI=true RUST_BACKTRACE=1 CARGO_INCREMENTAL=0 CARGO_NET_RETRY=5
export CARGO_TERM_PROGRESS_WHEN=never CARGO_TERM_COLOR="${CARGO_TERM_COLOR:-never}"
export CARGO_TARGET_DIR="${TALLY_CI_TARGET:-$cache/target}"
export PATH="$cache/node/bin:$PATH:${CARGO_HOME:-$HOME/.cargo}/bin:$cache/tools/bin"
# The tests start Python very often, and pyenv's shim takes several times as long to start as the interpreter behind it.
if [[ $(command -v python3) == */shims/* ]]; then PATH="$(dirname "$(python3 -c 'import sys; print(sys.executable)')"):$PATH"; fi
export TALLY_KIND_CACHE="$cache/kind-node" TALLY_APPS="${CI_CACHE:-$HOME/.cache}/tally-apps" TALLY_ZOO="${CI_CACHE:-$HOME/.cache}/tally-zoo"
export TALLY_INTERPRETERS="$cache/interpreters" TALLY_INTERPRETERS_CACHE="$cache/interpreters-build"
# Experiments run as a user's would: in an empty directory outside the clone.
export TALLY_CI_WORK="${TALLY_CI_WORK:-$(mktemp -d "${TMPDIR:-/tmp}/tally-ci.XXXXXX")}"
work="$TALLY_CI_WORK"
tally="$CARGO_TARGET_DIR/release/tally"
this_stage="$(basename "$0")"
# Tests append what they did not check (tests/support/skip.rs), and .ci/run collects it.
export TALLY_TEST_SKIPS="$work/$this_stage.skips"

# The skips that blame the machine, as an extended regular expression.
disturbances='generator was late|late generator|machine (was|is too) busy|busy machine|machine was disturbed'

# skip REASON: records something that was not checked. It fails the run unless it is in .ci/allowed-skips.
skip() {
  echo "$this_stage: $1" | tee -a "$work/skipped" | sed 's/^/skipped: /'
}

# attempt COMMAND...: runs one check of a stage. If it fails, the stage continues and fails at its end.
# The exit code 75 says that Tally itself found a run and its repetition disturbed; that is a skip, never a pass.
attempt() {
  local code=0
  echo "-- $*"
  "$@" || code=$?
  case "$code" in
    0) ;;
    75) skip "$*: inconclusive, because of a late generator or a busy machine" ;;
    *)
      echo "FAILED with exit code $code: $*"
      trap 'exit 1' EXIT
      ;;
  esac
}

# reporting_skips COMMAND...: runs a script that prints a line `skipped: REASON` for what it leaves out.
reporting_skips() {
  local code=0 line
  "$@" | tee "$work/$this_stage.out" || code=$?
  while read -r line; do skip "$line" >/dev/null; done < <(sed -n 's/^skipped: //p' "$work/$this_stage.out")
  return "$code"
}

# measured COMMAND...: a run under load, which is repeated once if the machine disturbed it. Returns 75 if the repetition is
# inconclusive too, and Tally itself blames only a late generator or a busy machine. Its output stays in $work/STAGE.out.
measured() {
  local code=0 log="$work/$this_stage.out"
  (cd "$work" && "$root/tests/support/repeat-if-disturbed" "$log" "$@") || code=$?
  cat "$log"
  if [ "$code" = 3 ] && tests/support/disturbed "$log"; then return 75; fi
  return "$code"
}

# experiment NAME|FILE FLAG...: runs an experiment of the catalog, or a file, with all of its expectations.
experiment() {
  local experiment="$1"
  [[ $experiment != *.toml ]] || experiment="$root/$experiment"
  attempt measured "$tally" run -v --progress plain "$experiment" "${@:2}"
}

# run_tests COMMAND...: runs Rust tests.
run_tests() {
  # The conformance tests also run against moto, MiniStack and the AWS command line.
  export TALLY_EMULATORS="${CI_CACHE:-$HOME/.cache}/tally-emulators"
  attempt tests/emulators

  # The limit of a login shell, which is lower than that of most CI machines.
  ulimit -Sn 1024
  attempt "$@"

  # Tests that a busy machine left unjudged run once more, with less beside them. Only what they skip again counts.
  touch "$TALLY_TEST_SKIPS"
  local unjudged of_a_test="^(harness|platform)::([a-z0-9_:]+): .*($disturbances).*"
  mapfile -t unjudged < <(sed -nE "s/$of_a_test/\2/p" "$TALLY_TEST_SKIPS" | sort -u)
  if [ "${#unjudged[@]}" != 0 ]; then
    sed -i -E "/$of_a_test/d" "$TALLY_TEST_SKIPS"
    attempt cargo test --workspace --locked --test harness --test platform -- --include-ignored --test-threads 2 --exact "${unjudged[@]}"
  fi
}

# is_full: whether this is `.ci/run --full`.
is_full() {
  [ -n "${TALLY_CI_FULL:-}" ]
}

# readme NAME: the command between `<!-- NAME -->` and `<!-- /NAME -->` in README.md, so that what it says is what runs.
readme() {
  sed -n "/^<!-- $1 -->\$/,/^<!-- \/$1 -->\$/p" README.md | grep -v '^<!--\|^```\|^[[:space:]]*$' ||
    echo "echo 'README.md has no <!-- $1 --> block'; false"
}

# needs_docker: skips the stage unless this is root on a machine that runs Docker. The cluster is that of the stage kind-up.
needs_docker() {
  if [ "$(id -u)" != 0 ] || ! docker info >/dev/null 2>&1; then
    skip "needs root and Docker"
    exit 77
  fi
  export TALLY_KIND_CLUSTER=tally-ci TALLY_DEPLOY_DIR="$root/deploy"
}

# with_servers: installs the servers of examples/known-bugs, and puts them on the PATH. Two stages may do so at once.
with_servers() {
  if command -v micromamba >/dev/null; then
    attempt flock "$cache/known-bugs.lock" examples/known-bugs/install
  else
    skip "the servers of the known bugs need micromamba"
  fi
  if [ "$(id -u)" = 0 ]; then PATH="/opt/tally-known-bugs/bin:$PATH"; else PATH="$HOME/.cache/tally-known-bugs/bin:$PATH"; fi
}

lowest_priority() {
  renice -n 19 -p $$ >/dev/null
}
