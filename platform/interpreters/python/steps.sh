# shellcheck shell=bash
# The steps that build CPython. They follow Tools/wasm/README.md of its source.

zlib() {
  unpack pool/main/z/zlib/zlib_1.3.dfsg+really1.3.1.orig.tar.gz 60dd315c07f616887caa029408308a018ace66e3d142726a97db164b3b8f69fb
  "${WASI_CC[@]}" -O2 -c adler32.c compress.c crc32.c deflate.c inffast.c inflate.c inftrees.c trees.c uncompr.c zutil.c
  llvm-ar-19 rcD libz.a ./*.o
}

# Debian 13's CPython, with the fixes that Debian has taken from later releases.
cpython_source() {
  local fix
  unpack pool/main/p/python3.13/python3.13_3.13.5.orig.tar.xz 93e583f243454e6e9e4588ca2c2662206ad961659863277afcdb96801647d640
  unpack pool/main/p/python3.13/python3.13_3.13.5-2+deb13u5.debian.tar.xz a51f456e654ce2c9b40cc1db8005e5041cdb0b2c3aa96ab0871c49fe95280366
  # The patches before this one adapt CPython to Debian.
  grep -qx revert-logger-disable.diff patches/series
  sed -n '/^revert-logger-disable.diff$/,$p' patches/series | while read -r fix; do patch --strip=1 --batch --input="patches/$fix"; done
  # Recursion in C must raise an exception before it overflows the stack, or Tally traps at 10,000 frames.
  sed -i 's/^\(#  define Py_C_RECURSION_LIMIT\) 5000$/\1 2100/' Include/cpython/pystate.h
  grep -q 'Py_C_RECURSION_LIMIT 2100' Include/cpython/pystate.h
}

# The build needs a Python of the same version, which also compiles the library. Optimising it would take longer than it runs.
native_python() {
  mkdir Modules
  printf '%s\n' '*static*' '_opcode _opcode.c' '_struct _struct.c' 'math mathmodule.c' 'unicodedata unicodedata.c' >Modules/Setup.local
  ../cpython_source/configure --without-mimalloc --without-pkg-config --disable-test-modules CC=clang-19 AR=llvm-ar-19 OPT='-DNDEBUG -O0'
  make -j"$(nproc)" pybuilddir.txt
}

cpython() {
  mkdir Modules
  # The tables of the East Asian codecs would be a megabyte of every call's memory.
  printf '%s\n' '*disabled*' _codecs_{cn,hk,iso2022,jp,kr,tw} _multibytecodec _lsprof xxsubtype >Modules/Setup.local
  # WebAssembly has no computed goto. The C library's `dlopen` always fails, and without it native code is a missing module.
  CONFIG_SITE=../cpython_source/Tools/wasm/config.site-wasm32-wasi ../cpython_source/configure --host=wasm32-unknown-wasi \
    --build="$(../cpython_source/config.guess)" --prefix=/ --with-build-python="$CACHE/native_python/python" --with-pymalloc \
    --without-mimalloc --without-computed-gotos --without-doc-strings --without-pkg-config --without-system-libmpdec \
    --disable-test-modules ac_cv_func_dlopen=no CC="${WASI_CC[*]}" AR=llvm-ar-19 ZLIB_CFLAGS=-I../zlib ZLIB_LIBS=../zlib/libz.a
  # The date is fixed for a reproducible build.
  PYTHONHASHSEED=0 make -j"$(nproc)" OPT='-DNDEBUG -O2 -fwrapv' CPPFLAGS="-DDATE='\"Aug 10 2026\"' -DTIME='\"00:00:00\"'" \
    libpython3.13.a Modules/{_decimal/libmpdec/libmpdec,expat/libexpat,_hacl/libHacl_Hash_SHA2}.a pybuilddir.txt
}

python_packages() {
  local wheels=(--requirement "$HERE/python/requirements.txt" --require-hashes --no-deps --only-binary :all:)
  wheels+=(--python-version 3.13 --platform manylinux2014_x86_64)
  local install=(pip install "${wheels[@]}" --no-index --find-links "$CACHE/archives" --no-compile --target .)
  "${install[@]}" || { pip download "${wheels[@]}" --dest "$CACHE/archives" && "${install[@]}"; }
}

# Only bytecode is shipped, because every deployment would otherwise compile what it imports.
python_library() {
  cp -R ../cpython_source/Lib python3.13
  cp "../cpython/$(cat ../cpython/pybuilddir.txt)"/_sysconfigdata_*.py python3.13
  cd python3.13 || return
  # The file records where it was built.
  sed -i "s|$CACHE|/build|g" _sysconfigdata_*.py
  # Tests and tools, then what needs a terminal, a network or a missing C module.
  rm -r test __phello__ ensurepip idlelib pydoc_data site-packages turtledemo venv
  rm __hello__.py _pydatetime.py _pydecimal.py _pyio.py antigravity.py cProfile.py profile.py pstats.py turtle.py
  rm -r ctypes curses dbm sqlite3 tkinter
  rm ftplib.py imaplib.py mailbox.py poplib.py pty.py tty.py
  grep -rlZ _multibytecodec encodings --include='*.py' | xargs -0 rm
  cp -R ../../python_packages/* .
  # Of these two, pydoc and functions-framework import one module each.
  find _pyrepl packaging -type f ! -path _pyrepl/pager.py ! -path packaging/version.py -delete
  compile_python .
}

# compile_python DIRECTORY: replaces the sources in a part of the library by bytecode, and deletes all else.
compile_python() {
  find "$1" -type f ! -name '*.py' -delete
  # Docstrings and columns would only enlarge every function's module.
  PYTHONHASHSEED=0 "$CACHE/native_python/python" -P -OO -X no_debug_ranges -m compileall -q -b --invalidation-mode unchecked-hash \
    -d "/lib/python3.13${1#.}" "$1"
  find "$1" -name '*.py' -delete
  find "$1" -type d -empty -delete
}

python() {
  local file notices=()
  "${WASI_CC[@]}" -O2 -Wall -Werror -I"$HERE" -isystem ../cpython -isystem ../cpython_source/Include -c "$HERE"/{guest.c,python/main.c}
  link_reactor $((768 << 10)) ./*.o ../cpython/libpython3.13.a ../zlib/libz.a \
    ../cpython/Modules/{_decimal/libmpdec/libmpdec,expat/libexpat,_hacl/libHacl_Hash_SHA2}.a -lwasi-emulated-{signal,getpid,process-clocks}
  mkdir lib
  cp -R ../python_library/python3.13 lib
  cp -R "$HERE/python/_tally" lib/python3.13
  (cd lib/python3.13 && compile_python ./_tally)
  while read -r file; do
    notices+=("$(basename "${file%%.dist-info/*}")" "$file")
  done < <(find ../python_packages/*.dist-info -type f -name 'LICENSE*' | sort)
  licenses CPython ../cpython_source/Doc/license.rst zlib ../zlib/LICENSE "${notices[@]}"
}
