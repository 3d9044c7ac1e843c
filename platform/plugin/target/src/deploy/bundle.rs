//! The copy of deploy/ embedded in the binary, so that it needs no checkout.

use std::fs::{self, Permissions};
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::io;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};

use tally_local::StateFile;

/// What a binary embeds for running the platform on a cluster.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub struct Bundle {
    /// The files of deploy/, by relative path.
    pub files: &'static [(&'static str, &'static [u8])],
    /// Whether the binary can run the platform's roles in pods (the feature `cluster`).
    pub has_roles: bool,
}

impl std::fmt::Debug for Bundle {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Bundle")
            .field("files", &self.files.len())
            .field("has_roles", &self.has_roles)
            .finish()
    }
}

impl Bundle {
    /// Writes the files into `dir`, replacing existing ones. Modes ignore the umask, because some files go into images whose
    /// processes are not root.
    ///
    /// # Errors
    /// If a file cannot be written.
    pub fn write(&self, dir: &Path) -> io::Result<()> {
        for (name, contents) in self.files {
            let path = dir.join(name);
            fs::create_dir_all(path.parent().unwrap_or(dir))?;
            // Only the directories below `dir`: for `kind/etcd/image.sh`, `kind/etcd` and `kind`.
            let depth = name.matches('/').count();
            for parent in path.ancestors().skip(1).take(depth) {
                fs::set_permissions(parent, Permissions::from_mode(0o755))?;
            }
            fs::write(&path, contents)?;
            let is_script = contents.starts_with(b"#!");
            let mode = if is_script { 0o755 } else { 0o644 };
            fs::set_permissions(&path, Permissions::from_mode(mode))?;
        }
        Ok(())
    }

    /// Where the files are unpacked: in the state directory, because kind's nodes mount one of the folders.
    pub(super) fn unpack_directory(&self) -> PathBuf {
        let mut hasher = DefaultHasher::new();
        self.files.hash(&mut hasher);
        let name = format!("deploy-{:016x}", hasher.finish());
        StateFile::locate().path().with_file_name(name)
    }

    /// Writes the files to `dir`, unless an earlier run has. The directory appears atomically.
    pub(super) fn unpack(&self, dir: &Path) -> io::Result<()> {
        if !dir.exists() {
            let parent = dir.parent().unwrap_or(dir);
            fs::create_dir_all(parent)?;
            let staging = tempfile::tempdir_in(parent)?;
            self.write(staging.path())?;
            // Another process may have been faster.
            if let Err(error) = fs::rename(staging.path(), dir)
                && !dir.exists()
            {
                return Err(error);
            }
        }
        // Without a home, the state directory is in /tmp, and these scripts are about to be run.
        if fs::symlink_metadata(dir)?.uid() != rustix::process::geteuid().as_raw() {
            return Err(io::Error::other("it belongs to another user"));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_are_unpacked_once_and_only_scripts_are_executable() {
        let bundle = Bundle {
            files: &[("kind/cluster.sh", b"#!/bin/sh\n"), ("base/a.yaml", b"a: 1\n")],
            has_roles: true,
        };
        let state = tempfile::tempdir().unwrap();
        let dir = state.path().join("new/deploy");
        bundle.unpack(&dir).unwrap();
        let file = |name| fs::metadata(dir.join(name)).unwrap();
        let modes = ["kind/cluster.sh", "base/a.yaml", "base"].map(|name| file(name).mode() & 0o777);
        assert_eq!(modes, [0o755, 0o644, 0o755]);
        let first = file("base/a.yaml").ino();
        bundle.unpack(&dir).unwrap();
        assert_eq!(file("base/a.yaml").ino(), first);
        assert_eq!(fs::read_dir(state.path().join("new")).unwrap().count(), 1);
        assert_ne!(bundle.unpack_directory(), Bundle::default().unpack_directory());
    }
}
