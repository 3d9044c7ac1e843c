//! Finds the methods of a gRPC service in its `.proto` file or in a set of descriptors.

mod reflect;
mod sources;

use std::path::{Path, PathBuf};

use protox::file::{File, FileResolver};
use protox::{Compiler, Error};
use tally_config::{COPIES, Proto, Service};
use tally_request::Schema;

use tally_trial::TrialError;

pub(crate) use reflect::ask;
use sources::{Positions, Sources};

/// A set of descriptors is read into memory as a whole.
const MAX_FILE_BYTES: u64 = 256 << 20;
const HEALTH_FILE: &str = "grpc/health/v1/health.proto";
const REFLECTION_FILE: &str = "grpc/reflection/VERSION/reflection.proto";
const EDITION_HELP: &str =
    "only `proto2` and `proto3` are read as source: make a set of descriptors, `buf build -o orders.binpb`";
const IMPORTS_HELP: &str = "name the folder that it begins in with `import_paths` (--import-path), or make a set of descriptors: \
                       `buf build -o orders.binpb`";

fn is_source(file: &Path) -> bool {
    file.extension()
        .is_some_and(|ending| ending.eq_ignore_ascii_case("proto"))
}

/// Refuses a file that would take too long to read, or never end.
fn check_file(file: &Path) -> std::io::Result<()> {
    match std::fs::metadata(file)? {
        metadata if !metadata.is_file() => Err(std::io::Error::other("it is not a regular file")),
        metadata if metadata.len() > MAX_FILE_BYTES => {
            Err(std::io::Error::other("it is longer than 256 MiB"))
        }
        _ => Ok(()),
    }
}

/// The path of the compiled descriptors, imports included, beside a source file's copy in a stored run.
fn descriptors_path(copy: &Path) -> PathBuf {
    copy.with_added_extension("binpb")
}

/// Writes the compiled descriptors of the service's `.proto` file into `copies`, the folder where a run keeps its input
/// files. The stored run can then be repeated without the files that the source imports.
///
/// # Errors
/// If writing fails. Mistakes in the source are reported later, when the trial is run.
pub fn keep_imports(service: &Service, copies: &Path) -> std::io::Result<()> {
    let Some(proto) = service.proto.as_ref().filter(|proto| is_source(&proto.file)) else {
        return Ok(());
    };
    match (compile_source(service, proto), proto.file.file_name()) {
        (Ok(set), Some(name)) => std::fs::write(descriptors_path(&copies.join(name)), set),
        _ => Ok(()),
    }
}

/// The methods that `proto` describes.
pub(crate) fn read(service: &Service, proto: &Proto) -> Result<Schema, TrialError> {
    let mut file = service.file(&proto.file);
    if is_source(&file) {
        let compiled = descriptors_path(&file);
        let is_in_stored_run = file.parent() == Some(&*service.folder.join(COPIES));
        if !is_in_stored_run || !compiled.exists() {
            return compile(service, proto);
        }
        file = compiled;
    }
    let shown = proto.file.display();
    let read_error = |why: String| {
        TrialError::input(
            format!("{shown} cannot be read: {why}"),
            "name a `.proto` file, or a set of descriptors",
        )
    };
    check_file(&file).map_err(|error| read_error(error.to_string()))?;
    let set = std::fs::read(&file).map_err(|error| read_error(error.to_string()))?;
    Schema::decode(&set).map_err(|why| {
        if let tally_request::SchemaError::TooLarge(limit) = why {
            return TrialError::input(format!("{shown}: {limit}"), "build the set from the files of this service alone");
        }
        let help = if matches!(why, tally_request::SchemaError::MissingImport(_)) {
            "write it with `protoc --include_imports --descriptor_set_out`, or with `buf build -o`"
        } else {
            "name a `.proto` file, or a set that `protoc --include_imports --descriptor_set_out` or `buf build -o` wrote"
        };
        TrialError::input(format!("{shown} is no whole set of descriptors: {why}"), help)
    })
}

/// Compiles a source file.
fn compile(service: &Service, proto: &Proto) -> Result<Schema, TrialError> {
    let shown = proto.file.display();
    if let Err(error) = check_file(&service.file(&proto.file)) {
        let what = format!("{shown} cannot be read: {error}");
        return Err(TrialError::input(what, "name the `.proto` file of the service"));
    }
    let to_schema = |set: Vec<u8>| Schema::decode(&set).map_err(Error::new);
    compile_source(service, proto)
        .and_then(to_schema)
        .map_err(|error| {
            let help = if error.is_file_not_found() {
                IMPORTS_HELP
            } else if error.to_string().contains("found 'edition'") {
                EDITION_HELP
            } else {
                "fix it in that file"
            };
            // Only the `Debug` form of the error has the line number.
            TrialError::input(format!("{shown}: {error:?}"), help)
        })
}

/// The set of descriptors of the source file. Imports are searched in the file's folder, in its parents (for folders named after
/// packages), and in the configured folders.
fn compile_source(service: &Service, proto: &Proto) -> Result<Vec<u8>, Error> {
    let file = std::path::absolute(service.file(&proto.file))?;
    check_file(&file)?;
    let enclosing_folders = file.ancestors().skip(1).map(Path::to_path_buf);
    let folders: Vec<_> = enclosing_folders
        .chain(proto.folders.iter().map(|folder| service.folder.join(folder)))
        .collect();
    let sources = |positions| Sources::new(folders.clone(), positions);
    let mut compiler = Compiler::with_file_resolver(sources(Positions::Dropped));
    descriptors(&mut compiler, &file).or_else(|error| {
        match sources(Positions::Kept).locate(&error, compiler.descriptor_pool()) {
            Some(located) => Err(located),
            // An error in an import statement. This attempt fails too, but says in which line.
            None => descriptors(&mut Compiler::with_file_resolver(sources(Positions::Kept)), &file),
        }
    })
}

fn descriptors(compiler: &mut Compiler, file: &Path) -> Result<Vec<u8>, Error> {
    compiler.open_file(file)?;
    // Not `encode_file_descriptor_set`, which goes through reflection and takes many times the memory.
    Ok(compiler.descriptor_pool().encode_to_vec())
}

/// The schema of the gRPC health service.
pub(crate) fn health() -> Result<Schema, TrialError> {
    embedded_schema(HEALTH_FILE, include_str!("schema/health.proto").to_owned())
}

/// The schema of the gRPC reflection service in a version such as `v1`.
fn reflection(version: &str) -> Result<Schema, TrialError> {
    let text =
        include_str!("schema/reflection.proto").replace("reflection.v1;", &format!("reflection.{version};"));
    embedded_schema(&REFLECTION_FILE.replace("VERSION", version), text)
}

fn embedded_schema(name: &str, text: String) -> Result<Schema, TrialError> {
    let resolver = EmbeddedProto {
        name: name.to_owned(),
        text,
    };
    let set = descriptors(&mut Compiler::with_file_resolver(resolver), Path::new(name))
        .map_err(|error| TrialError::Setup(format!("{error:?}")))?;
    Schema::decode(&set).map_err(|error| TrialError::Setup(error.to_string()))
}

/// A `.proto` file that is embedded in Tally.
#[derive(Debug)]
struct EmbeddedProto {
    name: String,
    text: String,
}

impl FileResolver for EmbeddedProto {
    fn open_file(&self, name: &str) -> Result<File, Error> {
        if name == self.name {
            File::from_source(name, &self.text)
        } else {
            Err(Error::file_not_found(name))
        }
    }
}
