//! Files that only their owner may read: requests, answers, logs, and the way to stop the platform.

use std::fs::{self, DirBuilder, File, OpenOptions, Permissions};
use std::io::Result;
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt, PermissionsExt};
use std::path::Path;

/// The names of the log files in a platform's folder `logs`.
pub(crate) const SUPERVISOR_LOG: &str = "supervisor.log";
pub(crate) const CONTROL_PLANE_LOG: &str = "control-plane.log";
/// One log for all workers and replicas: there may be thousands of them over time.
pub(crate) const MEMBERS_LOG: &str = "members.log";

/// Permissions for the owner only.
const DIR_MODE: u32 = 0o700;

/// Creates a directory and its missing parents with owner-only permissions. An existing one is left unchanged, because
/// it may be shared on purpose.
///
/// # Errors
/// If a file system call fails.
pub fn create_folder(path: &Path) -> Result<()> {
    DirBuilder::new().recursive(true).mode(DIR_MODE).create(path)
}

/// Like [`create_folder`], for a platform's data directory. Also revokes any access that an earlier version gave to
/// others.
pub(crate) fn create_private_data_dir(path: &Path) -> Result<()> {
    create_folder(path)?;
    if fs::metadata(path)?.permissions().mode() & 0o777 != DIR_MODE {
        fs::set_permissions(path, Permissions::from_mode(DIR_MODE))?;
    }
    Ok(())
}

/// Opens a file to append to, which only its owner may read.
pub(crate) fn open_private_for_append(path: &Path) -> Result<File> {
    OpenOptions::new()
        .create(true)
        .append(true)
        .mode(0o600)
        .open(path)
}

/// Files that this process and its children create from now on are for their owner only.
pub(crate) fn set_private_umask() {
    let _previous_mask = rustix::process::umask(rustix::fs::Mode::RWXG | rustix::fs::Mode::RWXO);
}
