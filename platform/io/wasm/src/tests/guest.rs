//! Small WASI commands for tests.

/// Copies standard input to standard output.
pub(crate) const ECHO: &str = "(call $write (i32.const 1) (call $read))";

/// Writes the 13 bytes of the data, such as `Status: 200` and an empty line. Then writes its environment, also to standard
/// error.
pub(crate) const CGI_ENVIRONMENT: &str = "(call $write (i32.const 1) (i32.const 13))
    (drop (call $environ_sizes (i32.const 16) (i32.const 20)))
    (drop (call $environ (i32.const 400000) (i32.const 64)))
    (call $write (i32.const 1) (i32.load (i32.const 20)))
    (call $write (i32.const 2) (i32.load (i32.const 20)))";

/// A command that runs `body`. It has a buffer at address 64 that begins with `data`: `$read` fills it from standard
/// input and returns the length, and `$write` writes so many bytes of it to a descriptor.
pub(crate) fn guest(data: &str, body: &str) -> Vec<u8> {
    guest_with("", data, body)
}

/// The same with further `definitions`, such as functions.
pub(crate) fn guest_with(definitions: &str, data: &str, body: &str) -> Vec<u8> {
    let text = format!(
        r#"(module
            (import "wasi_snapshot_preview1" "fd_read" (func $fd_read (param i32 i32 i32 i32) (result i32)))
            (import "wasi_snapshot_preview1" "fd_write" (func $fd_write (param i32 i32 i32 i32) (result i32)))
            (import "wasi_snapshot_preview1" "fd_prestat_get" (func $prestat (param i32 i32) (result i32)))
            (import "wasi_snapshot_preview1" "random_get" (func $random (param i32 i32) (result i32)))
            (import "wasi_snapshot_preview1" "clock_time_get" (func $time (param i32 i64 i32) (result i32)))
            (import "wasi_snapshot_preview1" "environ_sizes_get" (func $environ_sizes (param i32 i32) (result i32)))
            (import "wasi_snapshot_preview1" "environ_get" (func $environ (param i32 i32) (result i32)))
            (import "wasi_snapshot_preview1" "proc_exit" (func $exit (param i32)))
            (memory (export "memory") 8)
            (data (i32.const 0) "\40")
            (data (i32.const 64) "{data}")
            (func $read (result i32)
                (i32.store (i32.const 4) (i32.const 300000))
                (drop (call $fd_read (i32.const 0) (i32.const 0) (i32.const 1) (i32.const 8)))
                (i32.load (i32.const 8)))
            (func $write (param $fd i32) (param $length i32)
                (i32.store (i32.const 4) (local.get $length))
                (drop (call $fd_write (local.get $fd) (i32.const 0) (i32.const 1) (i32.const 8))))
            {definitions}
            (func $main (export "_start") {body}))"#
    );
    wat::parse_str(text).unwrap()
}

/// An endless loop of instructions that cost fuel but hardly any time.
pub(crate) fn endless_loop() -> String {
    format!("(loop {} (br 0))", "(drop (f32.const 0))".repeat(1_000))
}

/// An endless loop whose fuel lasts for a minute, because each square root waits for the one before.
pub(crate) fn slow_loop() -> String {
    let roots = "f64.sqrt ".repeat(50);
    format!(
        "(loop (i32.const 16) (f64.add (f64.load (i32.const 16)) (f64.const 1e300)) {roots} f64.store (br 0))"
    )
}
