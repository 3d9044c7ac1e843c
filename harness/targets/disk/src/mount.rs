//! Mounts a disk, injects faults into it, and unmounts it.

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;

use fuser::{BackgroundSession, Config, MountOption, Owner, SessionACL};
use rustix::io::Errno;
use rustix::mount::{UnmountFlags, unmount};
use rustix::process::{getegid, geteuid};

use crate::calls::Calls;
use crate::export::export;
use crate::fault::{DiskFault, Power};
use crate::tree::{Loss, Tree};
use crate::volume::Volume;

/// What to do where no disk can be mounted.
pub const NEEDS: &str = "install the package fuse3 and let this user open /dev/fuse; a container needs `--device /dev/fuse --cap-add SYS_ADMIN`";
/// How many calls are served concurrently. Each slow sync occupies one thread.
const THREADS: usize = 16;

/// A disk that is mounted until this is dropped. Everything on it is gone then, unless it ends with [`Disk::unmount`].
#[derive(Debug)]
pub struct Disk {
    volume: Arc<Volume>,
    directory: PathBuf,
    session: BackgroundSession,
}

impl Disk {
    /// Mounts an empty disk over an empty directory.
    ///
    /// # Errors
    /// If this host has no FUSE, or this user may not use it.
    pub fn mount(directory: &Path) -> io::Result<Self> {
        let owner = Owner {
            uid: geteuid().as_raw(),
            gid: getegid().as_raw(),
        };
        let volume = Arc::new(Volume::new(Tree::new(File::open(directory)?, owner)));
        let mut config = Config::default();
        config.mount_options = vec![
            MountOption::FSName("tally".to_owned()),
            MountOption::DefaultPermissions,
        ];
        config.n_threads = Some(THREADS);
        // Servers started by root often switch to another user. File permissions still apply.
        if geteuid().is_root() {
            config.acl = SessionACL::All;
        }
        Ok(Self {
            directory: directory.to_owned(),
            session: fuser::spawn_mount(Calls(Arc::clone(&volume)), directory, &config)?,
            volume,
        })
    }

    /// Unmounts the disk and leaves its files in the directory, as ordinary files.
    ///
    /// # Errors
    /// If an operation on the real disk fails. Files that were saved by then are in `FOLDER.kept`.
    pub fn unmount(self) -> io::Result<()> {
        let mut staging = self.directory.clone().into_os_string();
        staging.push(".kept");
        export(&mut self.volume.tree(), Path::new(&staging))?;
        drop(self.session);
        self.volume.tree().clear();
        std::fs::rename(staging, self.directory)
    }

    /// Makes the disk fail until it is healed.
    pub fn inject(&self, fault: DiskFault) {
        self.volume.health.set(Some(fault));
    }

    /// Makes the disk work again. Returns how many calls were refused or delayed.
    pub fn heal(&self) -> u64 {
        self.volume.health.set(None)
    }

    /// Takes a step of a power loss, which ends with [`Disk::lose_power`].
    pub fn set_power(&self, power: Power) {
        self.volume.health.set_power(power);
    }

    /// Discards the unsynced data of every file, and switches the power on again. No process may have a file open, or it would keep reading the kernel's cache.
    ///
    /// # Errors
    /// If an operation on the real disk fails.
    pub fn lose_power(&self) -> io::Result<Loss> {
        let loss = self.volume.tree().roll_back();
        self.set_power(Power::On);
        loss
    }
}

/// Checks whether a disk can be mounted here.
///
/// # Errors
/// Why a disk cannot be mounted.
pub fn probe() -> io::Result<()> {
    let directory = tempfile::tempdir()?;
    Disk::mount(directory.path()).map(drop)
}

/// Unmounts the disk of a process that was killed. If that fails, so will the removal of the directory, which is reported.
pub fn detach(directory: &Path) {
    if unmount(directory, UnmountFlags::DETACH) == Err(Errno::PERM) {
        let by = |helper| {
            Command::new(helper)
                .args(["-u", "-z", "--"])
                .arg(directory)
                .output()
        };
        let _reported_later = by("fusermount3").or_else(|_| by("fusermount"));
    }
}
