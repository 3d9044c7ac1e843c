//! The cache of compiled code.

use std::path::{Path, PathBuf};
use std::time::Duration;

use super::call_with;
use super::guest::guest;
use crate::Program;
use crate::engine::Engine;
use crate::files::Files;
use crate::image::with_image;
use crate::limits::PAGE_BYTES;

const SECRET: &[u8] = b"derived from a variable";

/// A handler that prints the `text` in its image.
fn handler(text: &[u8]) -> Vec<u8> {
    let interpreter = guest(
        "",
        &format!("(call $write (i32.const 1) (i32.const {}))", SECRET.len()),
    );
    let mut memory = vec![0; PAGE_BYTES];
    memory[0] = 64;
    memory[64..][..text.len()].copy_from_slice(text);
    with_image(&interpreter, &Files::new(&Default::default()).unwrap(), &memory).unwrap()
}

/// What a new process gets from the handler with this `text`.
fn output(cache: &Path, text: &[u8]) -> String {
    let program = Program::compile_in(&Engine::new(Some(cache)).unwrap(), &handler(text)).unwrap();
    program
        .call(&call_with(&[]), Duration::MAX)
        .unwrap()
        .outcome
        .to_string()
}

/// The only entry.
fn entry(cache: &Path) -> PathBuf {
    let children = |path: PathBuf| {
        std::fs::read_dir(path)
            .unwrap()
            .map(|child| child.unwrap().path())
    };
    let mut entries: Vec<_> = children(cache.join("wasmtime/modules"))
        .flat_map(children)
        .collect();
    entries.retain(|path| path.extension().is_none());
    assert_eq!(entries.len(), 1, "{entries:?}");
    entries.remove(0)
}

fn inode(path: &Path) -> u64 {
    std::os::unix::fs::MetadataExt::ino(&path.metadata().unwrap())
}

#[test]
fn handlers_share_one_entry_which_has_none_of_their_memory() {
    let cache = tempfile::tempdir().unwrap();
    assert_eq!(output(cache.path(), SECRET), "text:derived from a variable");
    let path = entry(cache.path());
    // While it is open, no new file can get its inode.
    let mut first = std::fs::File::open(&path).unwrap();
    let first_inode = inode(&path);

    assert_eq!(
        output(cache.path(), b"another text, same code"),
        "text:another text, same code"
    );
    assert_eq!(inode(&entry(cache.path())), first_inode);
    let content = zstd::decode_all(&mut first).unwrap();
    assert_eq!(memchr::memmem::find(&content, SECRET), None);
}

#[test]
fn a_damaged_entry_is_compiled_again() {
    let cache = tempfile::tempdir().unwrap();
    let expected = output(cache.path(), SECRET);
    let path = entry(cache.path());
    let whole = std::fs::read(&path).unwrap();
    let code = zstd::decode_all(&whole[..]).unwrap();

    let flipped = (0..whole.len()).step_by(whole.len() / 12).map(|index| {
        let mut bytes = whole.clone();
        bytes[index] ^= 0x10;
        bytes
    });
    for damaged in flipped.chain([Vec::new(), whole[..whole.len() / 2].to_vec()]) {
        std::fs::write(&path, damaged).unwrap();
        assert_eq!(output(cache.path(), SECRET), expected);
        assert!(zstd::decode_all(std::fs::File::open(&path).unwrap()).unwrap() == code);
    }
}

#[test]
fn functions_run_where_no_cache_can_be_made() {
    let file = tempfile::NamedTempFile::new().unwrap();
    assert_eq!(
        output(&file.path().join("cache"), SECRET),
        "text:derived from a variable"
    );
}
