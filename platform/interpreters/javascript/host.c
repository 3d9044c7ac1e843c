// The native functions of runtime.js. Bytes come as a Uint8Array, and go back as an ArrayBuffer.

#define _GNU_SOURCE
#include "host.h"

#include <bearssl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "guest.h"

#define NATIVE(name) static JSValue name(JSContext *ctx, JSValueConst this, int argc, JSValueConst *argv)
#define COUNT(array) (sizeof(array) / sizeof *(array))

char *read_file(const char *path, size_t *length) {
    struct stat status;
    FILE *file = stat(path, &status) == 0 && S_ISREG(status.st_mode) ? fopen(path, "rb") : NULL;
    if (!file) return NULL;
    char *bytes = malloc(status.st_size + 1);
    if (bytes) {
        *length = fread(bytes, 1, status.st_size, file);
        bytes[*length] = 0;
    }
    fclose(file);
    return bytes;
}

// The bytes of a Uint8Array, or NULL with an exception.
static uint8_t *bytes_of(JSContext *ctx, JSValueConst array, size_t *length) {
    size_t offset, capacity;
    JSValue buffer = JS_GetTypedArrayBuffer(ctx, array, &offset, length, NULL);
    if (JS_IsException(buffer)) return NULL;
    uint8_t *bytes = JS_GetArrayBuffer(ctx, &capacity, buffer);
    JS_FreeValue(ctx, buffer);
    return bytes ? bytes + offset : NULL;
}

static JSValue into_buffer(JSContext *ctx, char *bytes, size_t length) {
    JSValue buffer = JS_NewArrayBufferCopy(ctx, (uint8_t *)bytes, length);
    free(bytes);
    return buffer;
}

static JSValue array_of(JSContext *ctx, char **strings) {
    JSValue array = JS_NewArray(ctx);
    for (uint32_t index = 0; strings[index]; index++) JS_SetPropertyUint32(ctx, array, index, JS_NewString(ctx, strings[index]));
    return array;
}

NATIVE(host_arguments) { return array_of(ctx, guest_arguments()); }

NATIVE(host_environment) { return array_of(ctx, guest_environment()); }

NATIVE(host_input) {
    size_t length;
    char *bytes = guest_input(&length);
    return into_buffer(ctx, bytes, length);
}

NATIVE(host_output) {
    size_t length;
    uint8_t *bytes = bytes_of(ctx, argv[0], &length);
    if (!bytes) return JS_EXCEPTION;
    guest_output((char *)bytes, length);
    return JS_UNDEFINED;
}

NATIVE(host_log) {
    size_t length;
    const char *text = JS_ToCStringLen(ctx, &length, argv[0]);
    if (!text) return JS_EXCEPTION;
    guest_log(text, length);
    JS_FreeCString(ctx, text);
    return JS_UNDEFINED;
}

NATIVE(host_fail) {
    const char *summary = JS_ToCString(ctx, argv[0]), *report = JS_ToCString(ctx, argv[1]);
    if (!summary || !report) return JS_EXCEPTION;
    guest_fail(summary, report);
}

NATIVE(host_read_file) {
    size_t length;
    const char *path = JS_ToCString(ctx, argv[0]);
    if (!path) return JS_EXCEPTION;
    char *bytes = read_file(path, &length);
    JS_FreeCString(ctx, path);
    return bytes ? into_buffer(ctx, bytes, length) : JS_NULL;
}

NATIVE(host_import) {
    const char *specifier = JS_ToCString(ctx, argv[0]);
    if (!specifier) return JS_EXCEPTION;
    JSValue promise = JS_LoadModule(ctx, "", specifier, JS_UNDEFINED);
    JS_FreeCString(ctx, specifier);
    return promise;
}

NATIVE(host_parse_json) {
    size_t length;
    const char *text = JS_ToCStringLen(ctx, &length, argv[0]), *file = JS_ToCString(ctx, argv[1]);
    JSValue value = text && file ? JS_ParseJSON(ctx, text, length, file) : JS_EXCEPTION;
    JS_FreeCString(ctx, text);
    JS_FreeCString(ctx, file);
    return value;
}

NATIVE(host_sleep) {
    int64_t milliseconds;
    if (JS_ToInt64(ctx, &milliseconds, argv[0])) return JS_EXCEPTION;
    nanosleep(&(struct timespec){milliseconds / 1000, milliseconds % 1000 * 1000000}, NULL);
    return JS_UNDEFINED;
}

// Milliseconds since 1970, with their fraction.
NATIVE(host_now) {
    struct timespec now;
    clock_gettime(CLOCK_REALTIME, &now);
    return JS_NewFloat64(ctx, now.tv_sec * 1e3 + now.tv_nsec / 1e6);
}

// Math.random. It has no state, which the snapshot would give to every call alike.
NATIVE(host_random) {
    uint64_t bits;
    if (getentropy(&bits, sizeof bits)) abort();
    return JS_NewFloat64(ctx, (bits >> 11) * 0x1p-53);
}

NATIVE(host_fill_randomly) {
    // The most that getentropy gives at once.
    const size_t step = 256;
    size_t length;
    uint8_t *bytes = bytes_of(ctx, argv[0], &length);
    if (!bytes) return JS_EXCEPTION;
    for (size_t done = 0; done < length; done += step) {
        if (getentropy(bytes + done, length - done < step ? length - done : step)) abort();
    }
    return JS_UNDEFINED;
}

NATIVE(host_encode) {
    size_t length;
    const char *text = JS_ToCStringLen(ctx, &length, argv[0]);
    if (!text) return JS_EXCEPTION;
    JSValue buffer = JS_NewArrayBufferCopy(ctx, (const uint8_t *)text, length);
    JS_FreeCString(ctx, text);
    return buffer;
}

// The length of the UTF-8 sequence that starts here, negated if it is malformed (Unicode 15, table 3-7).
static int sequence_length(const uint8_t *bytes, size_t available) {
    uint8_t first = bytes[0];
    if (first < 0x80) return 1;
    if (first < 0xc2 || first > 0xf4) return -1;
    int length = first < 0xe0 ? 2 : first < 0xf0 ? 3 : 4;
    uint8_t low = first == 0xe0 ? 0xa0 : first == 0xf0 ? 0x90 : 0x80;
    uint8_t high = first == 0xed ? 0x9f : first == 0xf4 ? 0x8f : 0xbf;
    for (int index = 1; index < length; index++, low = 0x80, high = 0xbf) {
        if (index == available || bytes[index] < low || bytes[index] > high) return -index;
    }
    return length;
}

// decode(bytes, isFatal): malformed UTF-8 gives null, or else U+FFFD. QuickJS alone would also drop the character after it.
NATIVE(host_decode) {
    size_t length, used = 0;
    uint8_t *bytes = bytes_of(ctx, argv[0], &length);
    char *repaired = bytes ? js_malloc(ctx, 3 * length + 1) : NULL;
    if (!repaired) return JS_EXCEPTION;
    bool is_malformed = false;
    for (size_t position = 0; position < length;) {
        int count = sequence_length(bytes + position, length - position);
        if (count > 0) {
            while (count--) repaired[used++] = bytes[position++];
        } else {
            is_malformed = true;
            memcpy(repaired + used, "\xef\xbf\xbd", 3);
            used += 3;
            position -= count;
        }
    }
    JSValue text = is_malformed && JS_ToBool(ctx, argv[1]) ? JS_NULL : JS_NewStringLen(ctx, repaired, used);
    js_free(ctx, repaired);
    return text;
}

// find(bytes, part, start): where the part next occurs, or -1.
NATIVE(host_find) {
    uint32_t start;
    size_t length, part_length;
    if (JS_ToUint32(ctx, &start, argv[2])) return JS_EXCEPTION;
    uint8_t *bytes = bytes_of(ctx, argv[0], &length);
    uint8_t *part = bytes ? bytes_of(ctx, argv[1], &part_length) : NULL;
    if (!part) return JS_EXCEPTION;
    uint8_t *found = start <= length ? memmem(bytes + start, length - start, part, part_length) : NULL;
    return JS_NewInt32(ctx, found ? found - bytes : -1);
}

// hash(index, data, key): a digest, or with a key an HMAC. The index is that of HASHES in crypto.js.
NATIVE(host_hash) {
    static const br_hash_class *const hashes[] = {&br_md5_vtable, &br_sha1_vtable, &br_sha256_vtable, &br_sha384_vtable, &br_sha512_vtable};
    uint32_t index;
    size_t length, key_length;
    uint8_t digest[br_sha512_SIZE];
    if (JS_ToUint32(ctx, &index, argv[0])) return JS_EXCEPTION;
    if (index >= COUNT(hashes)) return JS_ThrowRangeError(ctx, "no such hash function");
    const br_hash_class *hash = hashes[index];
    uint8_t *data = bytes_of(ctx, argv[1], &length);
    if (!data) return JS_EXCEPTION;

    if (JS_IsUndefined(argv[2])) {
        br_hash_compat_context state;
        hash->init(&state.vtable);
        hash->update(&state.vtable, data, length);
        hash->out(&state.vtable, digest);
    } else {
        uint8_t *key = bytes_of(ctx, argv[2], &key_length);
        if (!key) return JS_EXCEPTION;
        br_hmac_key_context prepared_key;
        br_hmac_context state;
        br_hmac_key_init(&prepared_key, hash, key, key_length);
        br_hmac_init(&state, &prepared_key, 0);
        br_hmac_update(&state, data, length);
        br_hmac_out(&state, digest);
    }
    return JS_NewArrayBufferCopy(ctx, digest, hash->desc >> BR_HASHDESC_OUT_OFF & BR_HASHDESC_OUT_MASK);
}

static const JSCFunctionListEntry functions[] = {
    JS_CFUNC_DEF("arguments", 0, host_arguments),
    JS_CFUNC_DEF("environment", 0, host_environment),
    JS_CFUNC_DEF("input", 0, host_input),
    JS_CFUNC_DEF("output", 1, host_output),
    JS_CFUNC_DEF("log", 1, host_log),
    JS_CFUNC_DEF("fail", 2, host_fail),
    JS_CFUNC_DEF("readFile", 1, host_read_file),
    JS_CFUNC_DEF("import", 1, host_import),
    JS_CFUNC_DEF("parseJson", 2, host_parse_json),
    JS_CFUNC_DEF("sleep", 1, host_sleep),
    JS_CFUNC_DEF("now", 0, host_now),
    JS_CFUNC_DEF("random", 0, host_random),
    JS_CFUNC_DEF("fillRandomly", 1, host_fill_randomly),
    JS_CFUNC_DEF("encode", 1, host_encode),
    JS_CFUNC_DEF("decode", 2, host_decode),
    JS_CFUNC_DEF("find", 3, host_find),
    JS_CFUNC_DEF("hash", 3, host_hash),
};

JSValue new_host(JSContext *ctx) {
    JSValue host = JS_NewObject(ctx);
    JS_SetPropertyFunctionList(ctx, host, functions, COUNT(functions));
    return host;
}
