# shellcheck shell=bash
# The steps that build CPython. They follow Tools/wasm/README.md of its source.

zlib() {
  unpack pool/main/z/zlib/zlib_1.3.dfsg+really1.3.1.orig.tar.gz 60dd315c07f616887caa029408308a018ace66e3d142726a97db164b3b8f69fb
  "${WASI_CC[@]}" -O2 -c adler32.c compress.c crc32.c deflate.c inffast.c inflate.c inftrees.c trees.c uncompr.c zutil.c
  llvm-ar rcD libz.a ./*.o
}

cpython() {
  unpack pool/main/p/python3.11/python3.11_3.11.2.orig.tar.gz 2411c74bda5bbcfcddaf4531f66d1adc73f247f529aee981b029513aefdbf849
  # The tables of the East Asian codecs would be a megabyte of every call's memory.
  printf '%s\n' '*disabled*' _codecs_{cn,hk,iso2022,jp,kr,tw} _multibytecodec _lsprof _crypt audioop xxsubtype >Modules/Setup.local
  # WebAssembly has no computed goto. The date is fixed for a reproducible build.
  CONFIG_SITE=Tools/wasm/config.site-wasm32-wasi ./configure --host=wasm32-unknown-wasi --build="$(./config.guess)" --prefix=/ \
    --with-build-python=python3.11 --with-pymalloc --without-computed-gotos --without-doc-strings --without-pkg-config \
    --disable-test-modules CC="${WASI_CC[*]}" AR=llvm-ar ZLIB_CFLAGS=-I../zlib ZLIB_LIBS=../zlib/libz.a
  PYTHONHASHSEED=0 make -j"$(nproc)" OPT='-DNDEBUG -O2 -fwrapv' CPPFLAGS="-DDATE='\"Feb  7 2023\"' -DTIME='\"00:00:00\"'" \
    libpython3.11.a Modules/_decimal/libmpdec/libmpdec.a Modules/expat/libexpat.a pybuilddir.txt
}

# Only bytecode is shipped, because compiling takes long in an interpreted interpreter.
python_library() {
  cp -R ../cpython/Lib python3.11
  cp "../cpython/$(cat ../cpython/pybuilddir.txt)"/_sysconfigdata_*.py python3.11
  cd python3.11 || return
  # The file records where it was built.
  sed -i "s|$CACHE|/build|g" _sysconfigdata_*.py
  # Tests and tools, then what needs a terminal, a network or a missing C module.
  rm -r test unittest/test __phello__ distutils ensurepip idlelib lib2to3 pydoc_data site-packages turtledemo venv
  rm __hello__.py _pydecimal.py _pyio.py antigravity.py cProfile.py profile.py pstats.py turtle.py
  rm -r ctypes curses dbm msilib sqlite3 tkinter
  rm aifc.py asynchat.py asyncore.py crypt.py ftplib.py imaplib.py mailbox.py nntplib.py poplib.py pty.py smtpd.py sunau.py telnetlib.py tty.py
  grep -rlZ _multibytecodec encodings --include='*.py' | xargs -0 rm
  compile_python .
}

# compile_python DIRECTORY: replaces the sources in a part of the library by bytecode, and deletes all else.
compile_python() {
  find "$1" -type f ! -name '*.py' -delete
  # Docstrings and columns would only enlarge every function's module.
  PYTHONHASHSEED=0 python3.11 -OO -X no_debug_ranges -m compileall -q -b --invalidation-mode unchecked-hash -d "/lib/python3.11${1#.}" "$1"
  find "$1" -name '*.py' -delete
  find "$1" -type d -empty -delete
}

python() {
  link_reactor $((768 << 10)) -O2 -Wall -Werror -I"$HERE" -isystem ../cpython -isystem ../cpython/Include "$HERE"/{guest.c,python/main.c} \
    ../cpython/{libpython3.11.a,Modules/_decimal/libmpdec/libmpdec.a,Modules/expat/libexpat.a} ../zlib/libz.a \
    -lwasi-emulated-{signal,getpid,process-clocks}
  mkdir lib
  cp -R ../python_library/python3.11 lib
  cp -R "$HERE/python/_tally" lib/python3.11
  (cd lib/python3.11 && compile_python ./_tally)
  licenses CPython ../cpython/Doc/license.rst zlib ../zlib/LICENSE
}
