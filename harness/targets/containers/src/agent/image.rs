//! Builds the agent's image from this executable, so that no registry is needed.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::io;
use std::path::Path;
use std::process::Command;

use crate::command::{docker, output, output_with_input};
use crate::error::EngineError;

/// Returns the name of the image. Docker keeps it for the next run of the same executable.
///
/// # Errors
/// If the image cannot be packed, or Docker cannot import it.
pub fn build_image() -> Result<String, EngineError> {
    build().map_err(EngineError::Image)
}

fn build() -> io::Result<String> {
    let run = |command: &mut Command| output(command).map_err(io::Error::other);
    let program = std::env::current_exe()?;
    // The tag is a hash of the executable's size and modification time, so a new build gets a new image.
    let metadata = program.metadata()?;
    let mut hasher = DefaultHasher::new();
    (metadata.len(), metadata.modified()?).hash(&mut hasher);
    let name = format!("tally-node-agent:{:016x}", hasher.finish());
    if run(&mut docker(&["image", "inspect", &name])).is_ok() {
        return Ok(name);
    }
    // The image also needs the shared libraries. `ldd` may fail for a static executable, which has none.
    let ldd_output = run(Command::new("ldd").arg(&program)).unwrap_or_default();
    let libraries = ldd_output
        .split_whitespace()
        .filter_map(|word| word.strip_prefix('/'));
    let scratch = tempfile::tempdir()?;
    std::os::unix::fs::symlink(program, scratch.path().join("tally"))?;
    let archive = scratch.path().join("image.tar");
    // `-h` follows symbolic links, so the archive holds the executable as `tally`, and each library at its own path.
    let mut tar = Command::new("tar");
    tar.args(["--mode=755", "-chf"])
        .args([archive.as_path(), Path::new("-C"), scratch.path()])
        .arg("tally");
    run(tar.args(libraries.flat_map(|library| ["-C", "/", library])))?;
    let mut import = docker(&["import", "--change", r#"ENTRYPOINT ["/tally"]"#, "-", &name]);
    output_with_input(&mut import, std::fs::read(archive)?).map_err(io::Error::other)?;
    Ok(name)
}
