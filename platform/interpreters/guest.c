#include "guest.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <wasi/api.h>

// MAX_STDERR_BYTES of platform/io/wasm/src/limits.rs.
#define KEPT_LOG_BYTES 2048

// Text is written or held back whole, never cut here: Tally could not mask a part of a variable's value.
static size_t written_bytes, held_bytes;
static char *held;

static void *resize(void *block, size_t size) {
    block = realloc(block, size);
    if (!block) guest_fail("", "out of memory\n");
    return block;
}

static char **read_strings(__wasi_errno_t get_sizes(size_t *, size_t *), __wasi_errno_t get(uint8_t **, uint8_t *)) {
    size_t count, bytes;
    if (get_sizes(&count, &bytes)) abort();
    uint8_t **strings = resize(NULL, (count + 1) * sizeof *strings + bytes);
    if (get(strings, (uint8_t *)(strings + count + 1))) abort();
    strings[count] = NULL;
    return (char **)strings;
}

char **guest_arguments(void) { return read_strings(__wasi_args_sizes_get, __wasi_args_get); }

char **guest_environment(void) { return read_strings(__wasi_environ_sizes_get, __wasi_environ_get); }

char *guest_input(size_t *length) {
    char *bytes = NULL;
    *length = 0;
    for (;;) {
        size_t room = *length + 1024;
        bytes = resize(bytes, *length + room);
        ssize_t count = read(STDIN_FILENO, bytes + *length, room);
        if (count <= 0) return bytes;
        *length += count;
    }
}

static void write_all(int descriptor, const char *bytes, size_t length) {
    while (length > 0) {
        ssize_t count = write(descriptor, bytes, length);
        if (count <= 0) return;
        bytes += count;
        length -= count;
    }
}

void guest_output(const char *bytes, size_t length) { write_all(STDOUT_FILENO, bytes, length); }

void guest_log(const char *text, size_t length) {
    if (!held && written_bytes + length <= KEPT_LOG_BYTES / 2) {
        write_all(STDERR_FILENO, text, length);
        written_bytes += length;
    } else if (held_bytes < KEPT_LOG_BYTES) {
        held = resize(held, held_bytes + length + 1);
        memcpy(held + held_bytes, text, length);
        held_bytes += length;
    }
}

void guest_flush_log(void) {
    write_all(STDERR_FILENO, held, held_bytes);
    free(held);
    held = NULL;
    written_bytes = held_bytes = 0;
}

_Noreturn void guest_fail(const char *summary, const char *report) {
    size_t needed = written_bytes + strlen(report);
    if (needed + held_bytes <= KEPT_LOG_BYTES) guest_flush_log();
    if (needed > KEPT_LOG_BYTES) write_all(STDERR_FILENO, summary, strlen(summary));
    write_all(STDERR_FILENO, report, strlen(report));
    guest_flush_log();
    _Exit(1);
}
