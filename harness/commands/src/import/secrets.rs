//! Writes the secrets of an imported file as shell variables, readable only by their owner.

use std::fs::OpenOptions;
use std::io::Write as _;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;

use tally_request::import::Secret;
use tally_tables::TableError;

/// Writes `export NAME='value'` for each of them into a new file.
pub(super) fn write(file: &Path, secrets: &[Secret]) -> Result<(), TableError> {
    let line = |secret: &Secret| {
        let value = secret.value.replace('\'', "'\\''");
        format!("export {}='{value}'\n", secret.variable)
    };
    let lines: String = secrets.iter().map(line).collect();
    let opened = OpenOptions::new()
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(file);
    let written = opened.and_then(|mut file| file.write_all(lines.as_bytes()));
    written.map_err(|error| {
        let name = file.display().to_string();
        TableError::new(
            format!("cannot be written: {error}"),
            "name a file that is not there",
        )
        .in_file(Some(&name))
    })
}
