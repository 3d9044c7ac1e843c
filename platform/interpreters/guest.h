// What both interpreters need from WASI. They are loaded once and then copied for each call, so nothing here is cached.
#pragma once

#include <stddef.h>

// The arguments, and the environment as NAME=VALUE. Each list ends with NULL, and is never freed.
char **guest_arguments(void);
char **guest_environment(void);

// All of standard input, which the caller frees.
char *guest_input(size_t *length);
void guest_output(const char *bytes, size_t length);

// Adds to the function's log. Tally keeps only the start of standard error, so the second half is held back to leave room for an error.
void guest_log(const char *text, size_t length);
// Writes what was held back, and starts a new log.
void guest_flush_log(void);
// Exits with status 1. If the report would be cut off, its summary comes first.
_Noreturn void guest_fail(const char *summary, const char *report);
