//! Loading a handler, with an interpreter of a few lines in place of a real one. `tests/functions/handlers` runs the real ones.

use std::path::Path;
use std::time::Duration;

use tally_model::function::Variables;
use tempfile::TempDir;

use super::call_with;
use crate::binary::{CUSTOM_SECTION, push_section};
use crate::limits::{MAX_BUNDLE_BYTES, MAX_BUNDLE_ENTRIES};
use crate::source::read_with_interpreters;
use crate::{BadModule, BundleError, Deployment, ECHO_MODULE, Program, ReadError};

/// Loading reads `/app/handler.py` into a new page, and fails with its text and the environment if it starts with `!`. A call prints
/// that text and `/lib/library`, and then overwrites the text.
const INTERPRETER: &str = r#"(module
    (import "wasi_snapshot_preview1" "path_open" (func $open (param i32 i32 i32 i32 i32 i64 i64 i32 i32) (result i32)))
    (import "wasi_snapshot_preview1" "fd_read" (func $read (param i32 i32 i32 i32) (result i32)))
    (import "wasi_snapshot_preview1" "fd_write" (func $write (param i32 i32 i32 i32) (result i32)))
    (import "wasi_snapshot_preview1" "environ_get" (func $environ (param i32 i32) (result i32)))
    (import "wasi_snapshot_preview1" "proc_exit" (func $exit (param i32)))
    (memory (export "memory") 1)
    (data (i32.const 0) "\00\00\01\00\ff\00\00\00\00\01\01\00\ff\00\00\00")
    (data (i32.const 32) "app/handler.py  lib/library")
    (func $read_file (param $path i32) (param $length i32) (param $iovec i32)
        (drop (call $open (i32.const 3) (i32.const 0) (local.get $path) (local.get $length) (i32.const 0)
            (i64.const 2) (i64.const 0) (i32.const 0) (i32.const 16)))
        (drop (call $read (i32.load (i32.const 16)) (local.get $iovec) (i32.const 1) (i32.add (local.get $iovec) (i32.const 4)))))
    (func (export "_initialize") (drop (memory.grow (i32.const 1))))
    (func (export "tally_load")
        (call $read_file (i32.const 32) (i32.const 14) (i32.const 0))
        (if (i32.eq (i32.load8_u (i32.const 65536)) (i32.const 33)) (then
            (drop (call $environ (i32.const 64) (i32.const 65792)))
            (i32.store (i32.const 12) (i32.const 11))
            (drop (call $write (i32.const 2) (i32.const 0) (i32.const 2) (i32.const 16)))
            (call $exit (i32.const 1)))))
    (func (export "_start")
        (call $read_file (i32.const 48) (i32.const 11) (i32.const 8))
        (drop (call $write (i32.const 1) (i32.const 0) (i32.const 2) (i32.const 16)))
        (i32.store8 (i32.const 65536) (i32.const 63))))"#;

struct Machine(TempDir);

impl Machine {
    fn with_python() -> Self {
        let machine = Self(tempfile::tempdir().unwrap());
        machine.write("python/interpreter.wasm", wat::parse_str(INTERPRETER).unwrap());
        machine.write("python/lib/library", " and its library");
        machine
    }

    fn write(&self, path: &str, content: impl AsRef<[u8]>) {
        let path = self.0.path().join(path);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, content).unwrap();
    }

    fn read(&self, path: impl AsRef<Path>) -> Result<Vec<u8>, ReadError> {
        let mut variables = Variables::default();
        variables.set("KEY", "hunter2").unwrap();
        let deployment = Deployment {
            name: "f",
            is_http: false,
            variables: &variables,
        };
        read_with_interpreters(
            &self.0.path().join(path),
            &deployment,
            &[self.0.path().to_owned()],
        )
    }
}

#[test]
fn every_call_starts_from_the_loaded_handler_and_can_read_its_files() {
    let machine = Machine::with_python();
    machine.write("mine/handler.py", "a handler");
    let module = machine.read("mine").unwrap();
    let program = Program::compile(&module).unwrap();
    assert!(program.resident_bytes() > 65_536);
    for _ in 0..2 {
        let completion = program.call(&call_with(&[]), Duration::MAX).unwrap();
        assert_eq!(completion.outcome.text(), "text:a handler and its library");
    }
}

#[test]
fn a_version_depends_on_the_bundled_files_and_on_no_others() {
    let machine = Machine::with_python();
    machine.write("mine/handler.py", "a handler");
    let alone = machine.read("mine").unwrap();

    machine.write("mine/.env", "a secret");
    machine.write("mine/__pycache__/handler.pyc", "a cache");
    assert_eq!(machine.read("mine").unwrap(), alone);

    machine.write("mine/data/words.txt", "words");
    assert_ne!(machine.read("mine").unwrap(), alone);
    assert_eq!(machine.read("mine/handler.py").unwrap(), alone);
}

#[test]
fn a_handler_that_does_not_load_is_refused_with_its_message_and_without_its_secrets() {
    let machine = Machine::with_python();
    machine.write("handler.py", "! in line 1: ");
    assert_eq!(
        machine.read("handler.py").unwrap_err().to_string(),
        "the handler did not load: it exited with status 1\n! in line 1: KEY=***"
    );
}

#[test]
fn what_cannot_be_a_handler_is_refused_by_its_cause() {
    let machine = Machine::with_python();
    for path in ["none/app.py", "both/handler.py", "both/handler.js", "typed.ts"] {
        machine.write(path, "");
    }
    assert!(matches!(machine.read("none"), Err(ReadError::NoHandler)));
    assert!(matches!(machine.read("both"), Err(ReadError::NoHandler)));
    assert!(matches!(machine.read("typed.ts"), Err(ReadError::NeedsBundling)));
    assert!(matches!(machine.read("absent.py"), Err(ReadError::Io(_))));
    assert!(matches!(
        machine.read("both/handler.js"),
        Err(ReadError::MissingInterpreter(_))
    ));

    machine.write("javascript/interpreter.wasm", ECHO_MODULE);
    assert!(matches!(
        machine.read("both/handler.js"),
        Err(ReadError::BadInterpreter { .. })
    ));
}

#[test]
fn main_py_is_the_handler_of_a_directory_without_another() {
    let machine = Machine::with_python();
    machine.write("theirs/main.py", "");
    machine.write("both/main.py", "");
    machine.write("both/handler.js", "");
    assert!(machine.read("theirs").is_ok());
    assert!(matches!(
        machine.read("both"),
        Err(ReadError::MissingInterpreter(_))
    ));
}

#[test]
fn a_module_stays_a_module_whatever_its_name() {
    let machine = Machine::with_python();
    machine.write("module.py", ECHO_MODULE);
    assert_eq!(machine.read("module.py").unwrap(), ECHO_MODULE);
}

#[test]
fn a_directory_past_a_limit_is_refused() {
    let machine = Machine::with_python();
    let is_too_large = |path| {
        matches!(
            machine.read(path),
            Err(ReadError::Bundle(BundleError::TooLarge(_)))
        )
    };

    machine.write("large/handler.py", "x");
    machine.write("large/zeros", vec![0; MAX_BUNDLE_BYTES - 1]);
    assert!(!is_too_large("large"));
    machine.write("large/one-more", "x");
    assert!(is_too_large("large"));

    machine.write("many/handler.py", "x");
    for number in 0..MAX_BUNDLE_ENTRIES {
        machine.write(&format!("many/{number}"), "");
    }
    assert!(is_too_large("many"));

    machine.write("cycle/handler.py", "x");
    std::os::unix::fs::symlink(".", machine.0.path().join("cycle/again")).unwrap();
    assert!(matches!(machine.read("cycle"), Err(ReadError::Bundle(_))));

    let mut noise = vec![0; 17 << 20];
    blake3::Hasher::new().finalize_xof().fill(&mut noise);
    machine.write("noise/handler.py", "x");
    machine.write("noise/noise", noise);
    assert!(matches!(
        machine.read("noise"),
        Err(ReadError::HandlerTooLarge(_))
    ));
}

#[test]
fn a_module_with_a_damaged_image_is_refused() {
    let image_of = |unpacked: &[u8], stated_size: &[u8]| {
        let frame = zstd::bulk::compress(unpacked, 1).unwrap();
        let mut module = ECHO_MODULE.to_vec();
        let section = [b"\x0btally.image", stated_size, &frame].concat();
        push_section(&mut module, CUSTOM_SECTION, &section);
        Program::compile(&module)
    };
    assert!(image_of(b"\x03\x01a\0", &[4]).is_ok());

    let beyond_the_memory = [vec![0; 65_537], vec![1]].concat();
    for (unpacked, stated_size) in [
        (&b"\x03\x01a\0"[..], &[3][..]),
        (b"\x03\x01a\0", &[0x80, 0x80, 0x80, 0x7f]),
        (b"\x06\x01b\0\x01a\0", &[7]),
        (&beyond_the_memory, &[0x80, 0x80, 0x08]),
    ] {
        assert!(matches!(image_of(unpacked, stated_size), Err(BadModule::Image)));
    }
}
