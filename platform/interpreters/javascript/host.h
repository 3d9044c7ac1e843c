#pragma once

#include "quickjs.h"

// The native functions of runtime.js.
JSValue new_host(JSContext *ctx);

// A file's bytes and a NUL after them, which the caller frees; or NULL.
char *read_file(const char *path, size_t *length);
