//! Reads a `.proto` file and its imports for the compiler, within limits that hold for all of them together.

use std::cell::{Cell, RefCell};
use std::fmt;
use std::path::{Path, PathBuf};

use protox::Error;
use protox::file::{File, FileResolver, GoogleFileResolver};
use protox::prost_reflect::DescriptorPool;
use protox::prost_reflect::prost::Message as _;
use protox::prost_reflect::prost_types::FileDescriptorProto;
use tally_request::SchemaSize;

/// Compiling takes about a hundred times the size of a source without comments.
const MAX_SOURCE_BYTES: u64 = 16 << 20;

/// Whether the compiler gets the position of each definition. Its errors need them, but they take most of its memory.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Positions {
    Kept,
    Dropped,
}

/// Finds files in the first of some folders that has them, and else among the well-known ones.
pub(super) struct Sources {
    folders: Vec<PathBuf>,
    positions: Positions,
    bytes_read: Cell<u64>,
    size: RefCell<SchemaSize>,
}

impl Sources {
    pub(super) fn new(folders: Vec<PathBuf>, positions: Positions) -> Self {
        Self {
            folders,
            positions,
            bytes_read: Cell::default(),
            size: RefCell::default(),
        }
    }

    /// `error` with its line, if it is about a definition. `imports` has the files that were compiled before it.
    ///
    /// The compiler searches all positions for each error, which takes square time. So it gets only the position of the first.
    pub(super) fn locate(&self, error: &Error, mut imports: DescriptorPool) -> Option<Error> {
        let mut descriptor = FileDescriptorProto::from(self.open_file(error.file()?).ok()?);
        let mut positions = descriptor.source_code_info.take()?;
        let first = imports.add_file_descriptor_proto(descriptor.clone()).err()?;
        if first.to_string() != error.to_string() {
            return None;
        }
        positions
            .location
            .retain(|location| first.path() == Some(&location.path));
        descriptor.source_code_info = Some(positions);
        Some(imports.add_file_descriptor_proto(descriptor).err()?.into())
    }

    fn read(&self, name: &str, path: &Path) -> Result<String, Error> {
        self.bytes_read
            .set(self.bytes_read.get() + path.metadata()?.len());
        if self.bytes_read.get() > MAX_SOURCE_BYTES {
            return Err(refusal(&format!(
                "with {name}, the sources are larger than {} MiB; a set of descriptors may be larger",
                MAX_SOURCE_BYTES >> 20
            )));
        }
        tally_tables::read_text(path, MAX_SOURCE_BYTES).map_err(|problem| refusal(&problem))
    }
}

impl FileResolver for Sources {
    fn resolve_path(&self, path: &Path) -> Option<String> {
        Some(path.file_name()?.to_str()?.to_owned())
    }

    fn open_file(&self, name: &str) -> Result<File, Error> {
        let mut paths = self.folders.iter().map(|folder| folder.join(name));
        let Some(path) = paths.find(|path| path.is_file()) else {
            return GoogleFileResolver::new().open_file(name);
        };
        let mut file = File::from_source(name, &self.read(name, &path)?)?;
        if self.positions == Positions::Dropped {
            let mut descriptor = FileDescriptorProto::from(file);
            descriptor.source_code_info = None;
            file = descriptor.into();
        }
        let encoded = file.file_descriptor_proto().encode_to_vec();
        self.size
            .borrow_mut()
            .add_file(&encoded)
            .map_err(|limit| refusal(&limit))?;
        Ok(file)
    }
}

/// Why a source is not compiled. The compiler's errors are shown in their `Debug` form, so that is plain text too.
struct Refusal(String);

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl fmt::Debug for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl std::error::Error for Refusal {}

fn refusal(why: &impl ToString) -> Error {
    Error::new(Refusal(why.to_string()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_of_many_errors_gets_its_line() {
        let folder = tempfile::tempdir().unwrap();
        let messages = (0..50).map(|n| format!("message M{n} {{ Money price = 1; }}\n"));
        let text = "syntax = \"proto3\";\n".to_owned() + &messages.collect::<String>();
        std::fs::write(folder.path().join("s.proto"), text).unwrap();
        let sources = |positions| Sources::new(vec![folder.path().to_owned()], positions);

        let mut compiler = protox::Compiler::with_file_resolver(sources(Positions::Dropped));
        let error = compiler.open_file("s.proto").map(drop).unwrap_err();
        let located = sources(Positions::Kept).locate(&error, compiler.descriptor_pool());
        assert_eq!(
            format!("{:?}", located.unwrap()),
            "s.proto:2:14: name 'Money' is not defined"
        );
    }

    #[test]
    fn the_limit_covers_all_sources_together() {
        let folder = tempfile::tempdir().unwrap();
        std::fs::write(folder.path().join("small"), "message A {}").unwrap();
        let large = std::fs::File::create(folder.path().join("large")).unwrap();
        large.set_len(MAX_SOURCE_BYTES).unwrap();

        let sources = Sources::new(vec![folder.path().to_owned()], Positions::Dropped);
        sources.open_file("small").unwrap();
        let error = format!("{:?}", sources.open_file("large").unwrap_err());
        assert!(
            error.starts_with("with large, the sources are larger than 16 MiB"),
            "{error}"
        );
    }
}
