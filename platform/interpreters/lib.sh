# shellcheck shell=bash
# What the builds of both interpreters share: the compiler, pinned sources, and steps that run only when their inputs change.

CACHE=${TALLY_INTERPRETERS_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/tally/interpreters}
mkdir -p "$CACHE/archives"
CACHE=$(realpath "$CACHE")
WASI_CC=(clang-19 --target=wasm32-wasi --sysroot="$CACHE/libc/usr" -mbulk-memory -mnontrapping-fptoint)
export LC_ALL=C

die() {
  echo "error: $*" >&2
  exit 1
}

# require_tools: ends the build with the names of the Debian packages that are missing.
require_tools() {
  local need missing=()
  for need in clang-19:clang-19 wasm-ld-19:lld-19 llvm-ar-19:llvm-19 make:make patch:patch xz:xz-utils esbuild:esbuild npm:npm pip:python3-pip; do
    command -v "${need%:*}" >/dev/null || missing+=("${need#*:}")
  done
  [ -f "$("${WASI_CC[@]}" -print-libgcc-file-name 2>/dev/null)" ] || missing+=(libclang-rt-19-dev-wasm32)
  [ ${#missing[@]} = 0 ] || die "tools are missing. On Debian 12: apt-get install ${missing[*]}"
}

# download PATH FILE: fetches a file of Debian's archive from the mirror that apt uses, with apt's proxy settings.
# The path `npm/NAME-VERSION.tgz` is a package of npm's registry.
download() {
  local mirror package=${1#npm/}
  if [ "$package" != "$1" ]; then
    package=${package%.tgz}
    npm pack --silent --pack-destination "$(dirname "$2")" "${package%-*}@${package##*-}" || die "cannot fetch $package. Download it to $2"
    return
  fi
  # shellcheck disable=SC2016 # apt's own variables
  mirror=$(apt-get indextargets --format '$(ORIGIN) $(COMPONENT) $(LABEL) $(REPO_URI)' 'Created-By: Packages' 2>/dev/null |
    awk '$1 == "Debian" && $2 == "main" && $3 == "Debian" && !found++ { print $4 }') || true
  [ -n "$mirror" ] || die "apt knows no Debian mirror. Run \`apt-get update\`, or download $1 from any mirror to $2"
  /usr/lib/apt/apt-helper -qq -o APT::Sandbox::User="$(id -un)" download-file "${mirror%/}/${1//+/%2b}" "$2.part" ||
    die "cannot fetch $1 from $mirror. Download it from any Debian mirror or snapshot to $2"
  mv "$2.part" "$2"
}

# unpack PATH SHA256: unpacks an archive or a Debian package into the current directory, and downloads it first unless the cache has it.
unpack() {
  local archive=$CACHE/archives/${1##*/}
  [ -f "$archive" ] || download "$1" "$archive"
  echo "$2  $archive" | sha256sum --check --status || die "$archive does not have the SHA-256 $2. Delete it, and try again"
  case $archive in
    *.deb) dpkg-deb --extract "$archive" . ;;
    *) tar --extract --file "$archive" --strip-components=1 --no-same-owner ;;
  esac
}

# Debian 13's C library, because CPython needs a newer one than Debian 12's.
libc() {
  unpack pool/main/w/wasi-libc/wasi-libc_0.0~git20241209.574b88d-2_all.deb b7716260051d289248b7667f81fa2792c125d888ff51da3fa09c6272cc0bd11d
}

# step FUNCTION [INPUT]...: runs a function in the empty directory $CACHE/FUNCTION, unless it has finished there with the same
# text, compiler and input files. A step that uses another names that one's `finished` as an input.
step() {
  local directory=$CACHE/$1 digest
  digest=$({ declare -f "$1" libc && echo "${WASI_CC[*]}" && clang-19 --version && cat /dev/null "${@:2}"; } | sha256sum)
  [ "$(cat "$directory/finished" 2>/dev/null)" != "$digest" ] || return 0

  echo "building ${1//_/ }; its log is $directory.log" >&2
  rm -rf "$directory"
  mkdir "$directory"
  (
    trap '[ $? = 0 ] || tail -n 20 "$directory.log" >&3' EXIT
    cd "$directory" || exit
    "$1"
  ) 3>&2 >"$directory.log" 2>&1
  echo "$digest" >"$directory/finished"
}

# link_reactor STACK_BYTES ARGUMENT...: writes interpreter.wasm. The stack comes first in memory, so that an overflow traps.
# It takes no sources, because with -O clang would also run whichever wasm-opt the machine has.
link_reactor() {
  "${WASI_CC[@]}" -mexec-model=reactor -Wl,--stack-first,-z,stack-size="$1",--strip-all -o interpreter.wasm "${@:2}"
}

# licenses [NAME FILE]...: writes LICENSE, with these and the C library.
licenses() {
  set -- "$@" wasi-libc "$CACHE/libc/usr/share/doc/wasi-libc/copyright"
  while [ $# != 0 ]; do
    printf '==== %s ====\n\n%s\n\n' "$1" "$(cat "$2")"
    shift 2
  done >LICENSE
}
