# shellcheck shell=bash
# The steps that build QuickJS, with BearSSL's hash functions and core-js's URL parser.

quickjs() {
  unpack pool/main/q/quickjs/quickjs_2025.04.26.orig.tar.xz ec81da5b3249ed648dbc7df4a1654988910e66a118d9b71cb63534216efcfbbe
  # WASI has no threads, computed goto or setjmp.h, of which QuickJS uses nothing. Its switch for Emscripten would also turn off
  # the stack check, and the accounting that starts the garbage collector.
  sed -i -e '/^#define CONFIG_ATOMICS/d' -e 's/^#define DIRECT_DISPATCH  1/#define DIRECT_DISPATCH 0/' -e '/<setjmp.h>/d' quickjs.c dtoa.c
  # In `2024-03-08 11:19:10-07:00`, the parser of dates would skip the offset's sign as a separator.
  sed -i "s/^                has_time = TRUE;\$/& if (sp[p] == '-') continue;/" quickjs.c
  grep -q "has_time = TRUE; if" quickjs.c
  "${WASI_CC[@]}" -O2 -fwrapv -DNDEBUG -D_GNU_SOURCE -DCONFIG_VERSION="\"$(cat VERSION)\"" -include malloc.h \
    -c quickjs.c cutils.c dtoa.c libregexp.c libunicode.c
}

bearssl() {
  unpack pool/main/b/bearssl/bearssl_0.6+dfsg.1.orig.tar.xz 102a625bd8f6155260867a50c508df8d8c3f796985dd744df1a68e5cd1a79004
  "${WASI_CC[@]}" -O2 -Iinc -Isrc -c src/hash/{md5,sha1,sha2small,sha2big}.c src/mac/hmac.c src/codec/{enc,dec}{32be,32le,64be}.c
}

core_js() {
  # Debian's version decodes some escapes of a query twice.
  unpack npm/core-js-3.52.0.tgz 89c9671b6e954f3abece10cea601ddb8e27a8e0f5df5dcee7be7436f8341780e
}

javascript() {
  link_reactor $((352 << 10)) -O2 -Wall -Werror -I"$HERE" -isystem ../quickjs -isystem ../bearssl/inc \
    "$HERE"/{guest.c,javascript/*.c} ../{quickjs,bearssl}/*.o
  mkdir packages
  ln -s ../../core_js packages/core-js
  NODE_PATH=$PWD/packages esbuild "$HERE/javascript/runtime.js" --bundle --minify-whitespace --target=es2022 --outfile=lib/runtime.js
  licenses QuickJS ../quickjs/LICENSE BearSSL ../bearssl/LICENSE.txt core-js ../core_js/LICENSE
}
