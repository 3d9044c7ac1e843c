# shellcheck shell=bash
# The steps that build QuickJS-ng, with BearSSL's hash functions and the packages that runtime.js imports.

quickjs() {
  unpack pool/main/q/quickjs-ng/quickjs-ng_0.18.0.orig.tar.gz 6e6f84e3ead8592e1694a67a0993c809204889e67d1ed59a0beda2591f7f6c9b
  # WebAssembly has no computed goto, so the interpreter's loop uses a switch.
  sed -i 's/^#define DIRECT_DISPATCH  1/#define DIRECT_DISPATCH 0/' quickjs.c
  # The parser of dates would skip the sign in `2024-03-08 11:19:10-07:00` as a separator, and refuse a zone right after the minutes.
  sed -i -e "s/^                has_time = true;\$/& if (sp[p] == '-') continue;/" \
    -e "s/^\(                if (\)sp\[p\] != '.0' && sp\[p\] != ' ')\$/\1!strchr(\" Zz+-\", sp[p]))/" quickjs.c
  # RFC 3339 allows `t` and `z` in lower case.
  sed -i -e "s/^    if (sgn != 'Z') {/    if ((sgn | 32) != 'z') {/" \
    -e "/^static bool js_date_parse_isostring/,/^}/s/string_skip_char(sp, &p, 'T')/& || string_skip_char(sp, \&p, 't')/" quickjs.c
  # Node names the zone in `String(date)`, and a function's zone is always UTC.
  sed -i '/^static JSValue get_date_string/,/^}/{s/buf\[64\]/buf[96]/;s/"%02d%02d", tz/"%02d%02d (Coordinated Universal Time)", tz/}' quickjs.c
  # The JSON parser's frames are too small to reach MAX_STACK_BYTES of main.c before Tally traps, which no handler could catch.
  sed -i '/^static JSValue json_parse_value(.*)$/{n;s/$/ volatile char json_padding[32] = {0};/}' quickjs.c
  [ "$(grep -c 'has_time = true; if\|strchr(" Zz+-"\|sgn | 32\|T.) || string_skip_char\|Universal Time)"\|json_padding' quickjs.c)" = 6 ]
  "${WASI_CC[@]}" -O2 -funsigned-char -DNDEBUG -D_GNU_SOURCE -c quickjs.c dtoa.c libregexp.c libunicode.c
}

bearssl() {
  unpack pool/main/b/bearssl/bearssl_0.6+dfsg.1.orig.tar.xz 102a625bd8f6155260867a50c508df8d8c3f796985dd744df1a68e5cd1a79004
  "${WASI_CC[@]}" -O2 -Iinc -Isrc -c src/hash/{md5,sha1,sha2small,sha2big}.c src/mac/hmac.c src/codec/{enc,dec}{32be,32le,64be}.c
}

javascript_packages() {
  mkdir core-js event-target-shim web-streams-polyfill
  # Debian's version decodes some escapes of a query twice.
  (cd core-js && unpack npm/core-js-3.52.0.tgz 89c9671b6e954f3abece10cea601ddb8e27a8e0f5df5dcee7be7436f8341780e)
  (cd event-target-shim && unpack npm/event-target-shim-6.0.2.tgz ce129b4d75a332076f2e35da41be82ae934bb5188aba6bbe322299702fe3aeae)
  (cd web-streams-polyfill && unpack npm/web-streams-polyfill-4.5.1.tgz 5d7862804fd5a3e018a84b78631159368ecdd683c71725a02758cfed3f827a03)
}

javascript() {
  local packages=$CACHE/javascript_packages
  "${WASI_CC[@]}" -O2 -Wall -Werror -I"$HERE" -isystem ../quickjs -isystem ../bearssl/inc -c "$HERE"/{guest.c,javascript/*.c}
  link_reactor $((352 << 10)) ./*.o ../{quickjs,bearssl}/*.o
  NODE_PATH=$packages esbuild "$HERE/javascript/runtime.js" --bundle --minify-whitespace --target=es2022 --outfile=lib/runtime.js
  licenses QuickJS-ng ../quickjs/LICENSE BearSSL ../bearssl/LICENSE.txt core-js "$packages/core-js/LICENSE" \
    event-target-shim "$packages/event-target-shim/LICENSE" web-streams-polyfill "$packages/web-streams-polyfill/LICENSE"
}
