//! The file, beside a program's log, that lists the sites of its disk.

use std::io;
use std::path::Path;

use tally_disk::SiteTable;
use tally_secrets::gate::{self, Content};

const EXTENSION: &str = "sites.json";

pub(crate) fn write(log: &Path, table: &SiteTable) -> io::Result<()> {
    gate::write_file(
        &log.with_extension(EXTENSION),
        Content::Json,
        serde_json::to_vec(table)?,
    )
}

/// The sites that `node` reached in the trial with these `logs`; none if it ran on the real disk.
pub fn read_sites(logs: &Path, node: &str) -> Option<SiteTable> {
    let bytes = std::fs::read(logs.join(format!("{node}.{EXTENSION}"))).ok()?;
    serde_json::from_slice(&bytes).ok()
}
