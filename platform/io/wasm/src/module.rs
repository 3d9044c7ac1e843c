//! Modules as bytes: their versions, and the one that is built in.

use tally_model::function::Version;

/// A command that copies standard input to standard output, for benchmarks that must work without a compiler. The test below
/// has its source.
pub const ECHO_MODULE: &[u8] = b"\0asm\x01\0\0\0\
    \x01\x0c\x02\x60\x04\x7f\x7f\x7f\x7f\x01\x7f\x60\0\0\
    \x02\x44\x02\x16wasi_snapshot_preview1\x07fd_read\0\0\x16wasi_snapshot_preview1\x08fd_write\0\0\
    \x03\x02\x01\x01\
    \x05\x03\x01\0\x01\
    \x07\x13\x02\x06memory\x02\0\x06_start\0\x02\
    \x0a\x1a\x01\x18\0\x41\0\x41\0\x41\x01\x41\x04\x10\0\x1a\x41\x01\x41\0\x41\x01\x41\x08\x10\x01\x1a\x0b\
    \x0b\x0c\x01\0\x41\0\x0b\x06\x10\0\0\0\0\x40";

/// The version that a module is deployed as.
pub fn version_of(module: &[u8]) -> Version {
    Version(blake3::hash(module).into())
}

#[cfg(test)]
mod tests {
    /// The read stores its count as the length of the only buffer, which the write then uses.
    #[test]
    fn the_built_in_module_is_this_source() {
        let source = r#"(module
            (import "wasi_snapshot_preview1" "fd_read" (func (param i32 i32 i32 i32) (result i32)))
            (import "wasi_snapshot_preview1" "fd_write" (func (param i32 i32 i32 i32) (result i32)))
            (memory (export "memory") 1)
            (data (i32.const 0) "\10\00\00\00\00\40")
            (func (export "_start")
                (drop (call 0 (i32.const 0) (i32.const 0) (i32.const 1) (i32.const 4)))
                (drop (call 1 (i32.const 1) (i32.const 0) (i32.const 1) (i32.const 8)))))"#;
        assert_eq!(wat::parse_str(source).unwrap(), super::ECHO_MODULE);
    }
}
