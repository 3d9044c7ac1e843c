//! Checks that the committed generated code matches the schemas, so that no build has to generate it.
//!
//! After a change of a schema: `TALLY_BLESS=1 cargo test -p tally-wire --test schema`.

#![allow(clippy::unwrap_used, reason = "a test that cannot set up its stage must fail")]

use std::fs;
use std::path::Path;

/// A sibling crate, its schemas, and whether it needs server code too.
const SCHEMAS: &[(&str, &[&str], bool)] = &[
    ("wire", &["packet.proto", "services.proto"], true),
    ("etcd", &["etcd.proto"], false),
];

/// Each file under `generated/` is what its schema gives now, and there is no other.
#[test]
fn generated_code_is_what_the_schemas_say() {
    for (name, files, serves) in SCHEMAS {
        let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(name);
        let fresh = tempfile::tempdir().unwrap();
        let descriptors = protox::compile(files.iter(), [folder.join("proto")]).unwrap();
        tonic_prost_build::configure()
            .build_server(*serves)
            .out_dir(fresh.path())
            .compile_fds(descriptors)
            .unwrap();
        let stored = folder.join("generated");
        if std::env::var_os("TALLY_BLESS").is_some() {
            fs::remove_dir_all(&stored).unwrap();
            fs::create_dir(&stored).unwrap();
            for (file, text) in texts(fresh.path()) {
                fs::write(stored.join(file), text).unwrap();
            }
        }
        assert!(
            texts(fresh.path()) == texts(&stored),
            "{name}: generated/ is not what proto/ says; TALLY_BLESS=1 stores it anew"
        );
    }
}

/// Name and text of every file in a folder, in order.
fn texts(folder: &Path) -> Vec<(String, String)> {
    let entries = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap());
    let mut texts: Vec<_> = entries
        .map(|entry| {
            let text = fs::read_to_string(entry.path()).unwrap();
            (entry.file_name().into_string().unwrap(), text)
        })
        .collect();
    texts.sort();
    assert!(!texts.is_empty(), "{}: nothing there", folder.display());
    texts
}
