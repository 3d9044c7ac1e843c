//! Turns what the user names into a module: a module as it is, or a handler in JavaScript or Python.
//!
//! A handler is loaded once, here, by its interpreter in the sandbox. Its module is that interpreter with an [image](crate::image)
//! of the result. So a handler that cannot load is never deployed, no call pays for loading, and members need no interpreter.

use std::io::{self, Read as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use tally_expression::Call;
use tally_model::function::{MAX_MODULE_BYTES, Variables, Version};

use crate::binary::MODULE_HEADER;
use crate::bundle::{Bundle, BundleError, read_at_most};
use crate::compiled::{BadModule, Compiled};
use crate::files::Files;
use crate::image::with_image;
use crate::interpreter::{self, Language, MODULE_FILE, MissingInterpreter};
use crate::program::{LoadFailure, Program};
use crate::{code_cache, load_seed};

/// The names that the handler in a directory can have.
const HANDLER_FILES: [&str; 3] = ["handler.js", "handler.mjs", "handler.py"];

/// What a handler can see while it loads.
#[derive(Debug)]
pub struct Deployment<'a> {
    /// The function's name.
    pub name: &'a str,
    /// Whether it serves HTTP.
    pub is_http: bool,
    /// Its environment.
    pub variables: &'a Variables,
}

/// Why a path gives no module.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    /// The path cannot be read.
    #[error(transparent)]
    Io(#[from] io::Error),
    /// The file is too large for a module.
    #[error("a module has at most {} MiB", MAX_MODULE_BYTES >> 20)]
    ModuleTooLarge,
    /// The file is in a dialect of JavaScript that QuickJS does not read.
    #[error(
        "a handler is an ES module; make one with `npx esbuild FILE --bundle --format=esm --outfile=bundle.js`"
    )]
    NeedsBundling,
    /// The directory has no handler, or several.
    #[error("a directory needs exactly one of handler.js, handler.mjs and handler.py, or else a main.py")]
    NoHandler,
    /// The handler's files cannot be collected.
    #[error(transparent)]
    Bundle(#[from] BundleError),
    /// The interpreter is not installed.
    #[error(transparent)]
    MissingInterpreter(#[from] MissingInterpreter),
    /// The installed interpreter is damaged, or is some other module.
    #[error("{} is no interpreter for Tally: {problem}", path.display())]
    BadInterpreter {
        /// Its module.
        path: PathBuf,
        /// What is wrong with it.
        problem: BadModule,
    },
    /// The handler has a syntax error, or its top level failed.
    #[error(transparent)]
    Load(#[from] LoadFailure),
    /// The handler's module, of so many bytes, could not be deployed.
    #[error(
        "with its interpreter, its files and what it has loaded, the handler takes {:.1} MiB when compressed, and a module has at \
         most {} MiB",
        *.0 as f64 / f64::from(1 << 20),
        MAX_MODULE_BYTES >> 20
    )]
    HandlerTooLarge(usize),
}

/// Whether a path is that of a handler's source, as far as its name tells.
pub fn names_handler(path: &Path) -> bool {
    path.is_dir() || Language::of(path).is_some()
}

/// The module for a path: that of a module, of a `.js`, `.mjs` or `.py` file, or of a directory with a handler. Loading a handler
/// can take seconds. The same files, interpreter and `deployment` give the same module for one user of one machine.
///
/// # Errors
/// If it cannot be read, is too large, or is a handler that does not load.
pub fn read_function(path: &Path, deployment: &Deployment<'_>) -> Result<Vec<u8>, ReadError> {
    read_with_interpreters(path, deployment, &interpreter::search_path())
}

pub(crate) fn read_with_interpreters(
    path: &Path,
    deployment: &Deployment<'_>,
    search_path: &[PathBuf],
) -> Result<Vec<u8>, ReadError> {
    let entry = if path.is_dir() {
        find_handler(path)?
    } else {
        path.to_owned()
    };
    let language = match Language::of(&entry) {
        Some(language) if !is_module(&entry)? => language,
        None if needs_bundling(&entry) && !is_module(&entry)? => return Err(ReadError::NeedsBundling),
        _ => return read_module(&entry),
    };
    let entry_name = entry.file_name().and_then(|name| name.to_str());
    let guest_entry = format!("app/{}", entry_name.ok_or(BundleError::BadPath(entry.clone()))?);

    let mut bundle = Bundle::default();
    if path.is_dir() {
        bundle.add(path, "app".to_owned())?;
    } else {
        bundle.add(path, guest_entry.clone())?;
    }
    let interpreter = interpreter::find(language, search_path)?;
    // The library does not count against the handler's limits.
    let mut library = Bundle::default();
    if interpreter.join("lib").exists() {
        library.add(&interpreter.join("lib"), "lib".to_owned())?;
    }
    bundle.contents_by_path.append(&mut library.contents_by_path);
    let files = Files::new(&bundle.contents_by_path).ok_or(BundleError::TooLarge(path.to_owned()))?;

    load(&interpreter.join(MODULE_FILE), files, &guest_entry, deployment)
}

/// Compiles each installed interpreter, so that the cache has the code of all its handlers.
///
/// # Errors
/// If one cannot be read or compiled.
pub fn compile_interpreters() -> Result<(), ReadError> {
    let search_path = interpreter::search_path();
    let installed =
        [Language::JavaScript, Language::Python].map(|language| interpreter::find(language, &search_path));
    for directory in installed.into_iter().flatten() {
        let path = directory.join(MODULE_FILE);
        Compiled::of_interpreter(&read_module(&path)?)
            .map_err(|problem| ReadError::BadInterpreter { path, problem })?;
    }
    Ok(())
}

fn find_handler(directory: &Path) -> Result<PathBuf, ReadError> {
    let candidates = HANDLER_FILES.iter().map(|name| directory.join(name));
    let mut handlers = candidates.filter(|path| path.is_file());
    match (handlers.next(), handlers.next()) {
        (Some(handler), None) => Ok(handler),
        // The name that functions-framework looks for.
        (None, _) if directory.join("main.py").is_file() => Ok(directory.join("main.py")),
        _ => Err(ReadError::NoHandler),
    }
}

fn needs_bundling(path: &Path) -> bool {
    let extension = path.extension().unwrap_or_default();
    ["ts", "mts", "cts", "tsx", "jsx", "cjs"]
        .iter()
        .any(|known| extension == *known)
}

/// A module may have any name, also that of a script.
fn is_module(path: &Path) -> io::Result<bool> {
    let mut start = Vec::new();
    std::fs::File::open(path)?
        .take(MODULE_HEADER.len() as u64)
        .read_to_end(&mut start)?;
    Ok(start == MODULE_HEADER)
}

fn read_module(path: &Path) -> Result<Vec<u8>, ReadError> {
    read_at_most(path, MAX_MODULE_BYTES)?.ok_or(ReadError::ModuleTooLarge)
}

fn load(
    interpreter_path: &Path,
    files: Files,
    guest_entry: &str,
    deployment: &Deployment<'_>,
) -> Result<Vec<u8>, ReadError> {
    let interpreter = read_module(interpreter_path)?;
    let files = Arc::new(files);
    let program = Program::compile_interpreter(&interpreter, Arc::clone(&files), deployment.variables)
        .map_err(|problem| ReadError::BadInterpreter {
            path: interpreter_path.to_owned(),
            problem,
        })?;

    let secret = load_seed::secret(code_cache::directory().as_deref());
    let mode = if deployment.is_http { "http" } else { "call" };
    let memory = program.load(&Call {
        name: deployment.name.to_owned(),
        // It seeds the random numbers that the handler draws while it loads.
        version: Version(blake3::keyed_hash(&secret, files.packed()).into()),
        arguments: vec![format!("/{guest_entry}"), mode.to_owned()],
        request: None,
    })?;

    let module = with_image(&interpreter, &files, &memory)?;
    if module.len() > MAX_MODULE_BYTES {
        return Err(ReadError::HandlerTooLarge(module.len()));
    }
    Ok(module)
}
