//! Mounts a disk, injects faults into it, and unmounts it.

use std::io;
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::sync::{Arc, OnceLock};
use std::time::{Instant, SystemTime};

use fuser::{BackgroundSession, Config, INodeNo, MountOption, SessionACL};
use rustix::io::Errno;
use rustix::mount::{UnmountFlags, unmount};
use rustix::process::geteuid;
use tally_core::{CrashState, DataState, Moment, NameState, Trigger};

use crate::cache::flush;
use crate::calls::Calls;
use crate::crash::{Loss, crash};
use crate::export::export;
use crate::fault::{DiskFault, Power};
use crate::import::{BACKING, import};
use crate::interference::Interference;
use crate::journal::{self, Journal};
use crate::names;
use crate::outside::may_be_written;
use crate::sites::SiteTable;
use crate::trigger::Armed;
use crate::volume::Volume;
use crate::watch::Watch;

/// What to do where no disk can be mounted.
pub const NEEDS: &str = "install the package fuse3 and let this user open /dev/fuse; a container needs `--device /dev/fuse --cap-add SYS_ADMIN`";
/// What the table of mounts names as the source of a disk.
pub(crate) const SOURCE: &str = "tally";
/// How many calls are served concurrently. Each slow sync occupies one thread.
const THREADS: usize = 16;

/// A disk that is mounted until this is dropped. Everything on it is gone then, unless it ends with [`Disk::unmount`].
#[derive(Debug)]
pub struct Disk {
    pub(crate) volume: Arc<Volume>,
    directory: PathBuf,
    /// `directory` without symbolic links, as the kernel names the open files of a program.
    real_path: PathBuf,
    mounted_at: SystemTime,
    /// The seccomp watch on the programs' syncs, or the reason why this host does not allow one.
    watch: io::Result<Watch>,
    session: BackgroundSession,
}

impl Disk {
    /// Mounts a disk over a directory. The files that are there move to the disk, and count as synced.
    ///
    /// # Errors
    /// If this host has no FUSE, or this user may not use it.
    pub fn mount(directory: &Path) -> io::Result<Self> {
        let real_path = directory.canonicalize()?;
        let volume = Arc::new(Volume::new(import(directory)?));
        let mut config = Config::default();
        config.mount_options = vec![
            MountOption::FSName(SOURCE.to_owned()),
            MountOption::DefaultPermissions,
            MountOption::NoSuid,
        ];
        config.n_threads = Some(THREADS);
        // Servers started by root often switch to another user. File permissions still apply.
        if geteuid().is_root() {
            config.acl = SessionACL::All;
        }

        let notifier = Arc::new(OnceLock::new());
        let session = fuser::spawn_mount(
            Calls {
                volume: Arc::clone(&volume),
                notifier: Arc::clone(&notifier),
            },
            directory,
            &config,
        )?;
        notifier.get_or_init(|| session.notifier());
        let watch = Watch::start(Arc::clone(&volume), session.notifier(), &real_path);
        volume.tree().sees_msync = watch.is_ok();
        Ok(Self {
            directory: directory.to_owned(),
            real_path,
            mounted_at: SystemTime::now(),
            watch,
            session,
            volume,
        })
    }

    /// Starts a program that uses the disk. Of other processes, the disk sees neither `sync` nor `syncfs`, and takes an `msync`
    /// for a sync of the whole file.
    ///
    /// # Errors
    /// As [`Command::spawn`].
    pub fn spawn(&self, mut command: Command) -> io::Result<Child> {
        match &self.watch {
            Ok(watch) => watch.spawn(command),
            Err(_) => command.spawn(),
        }
    }

    /// Makes everything durable, as the kernel's write-back does within a minute. This is no call of a program, so no fault
    /// counts or fails it.
    ///
    /// # Errors
    /// If an operation on the real disk fails.
    pub fn write_back(&self) -> io::Result<()> {
        let _sync_in_progress = self.volume.lock_file_system_sync();
        flush(&self.session.notifier(), &self.volume)?;
        self.volume.tree().sync_all()
    }

    /// How the disk has interfered with its programs since the last call.
    pub fn take_interference(&self) -> Option<Interference> {
        self.volume.tree().interference.take()
    }

    /// Unmounts the disk and leaves its files in the directory, as ordinary files.
    ///
    /// # Errors
    /// If an operation on the real disk fails. Files that were saved by then are in `FOLDER.kept`.
    pub fn unmount(self) -> io::Result<()> {
        let mut staging = self.directory.clone().into_os_string();
        staging.push(".kept");
        export(&mut self.volume.tree(), Path::new(&staging))?;
        // Dropping the session unmounts the disk.
        drop((self.watch, self.session));
        self.volume.tree().clear();
        std::fs::remove_dir(self.directory.join(BACKING))?;
        std::fs::rename(staging, self.directory)
    }

    /// Makes the disk fail until it is healed.
    pub fn inject(&self, fault: DiskFault) {
        self.volume.health.replace_fault(Some(fault));
    }

    /// How many calls the current fault has refused or delayed so far.
    pub fn affected_calls(&self) -> u64 {
        self.volume.health.affected_calls()
    }

    /// How often all faults so far have failed a call, or reported that no space is left. A delay is no error.
    pub fn errors(&self) -> u64 {
        self.volume.health.errors()
    }

    /// Makes the disk work again. Returns how many calls were refused or delayed.
    pub fn heal(&self) -> u64 {
        self.volume.health.replace_fault(None)
    }

    /// Takes a step of a power loss, which ends with [`Disk::lose_power`].
    pub fn set_power(&self, power: Power) {
        self.volume.health.set_power(power);
    }

    /// Starts to record what a power loss needs in order to leave `state`. Call it before the program starts.
    pub fn prepare_for(&self, state: CrashState) {
        let mut tree = self.volume.tree();
        if !matches!(state.data, DataState::Synced | DataState::Cached) {
            tree.journal = Journal::with_capacity(journal::CAPACITY);
        }
        if state.names != NameState::Kept {
            tree.names.capacity = names::CAPACITY;
        }
    }

    /// Starts to tell descriptors apart, so that each learns of a failed sync. Call it before any file is opened.
    pub fn prepare_for_sync_errors(&self) {
        self.volume.tree().sync_errors.is_enabled = true;
    }

    /// When a descriptor last got the error of an earlier sync. That can be long after the fault.
    pub fn last_repeated_error(&self) -> Option<Instant> {
        self.volume.tree().sync_errors.last_repeated_at
    }

    /// Makes the power fail at a call, and then calls `on_strike`, which must not use the disk. That call and all later changes hang
    /// until the power is [`Power::Off`].
    pub fn arm(&self, trigger: Trigger, state: CrashState, on_strike: impl FnOnce() + Send + 'static) {
        let mut strike = self.volume.strike_state();
        strike.keeps_cache = state.data == DataState::Cached;
        strike.armed = Some(Armed {
            trigger,
            matching_calls: 0,
            on_strike: Box::new(on_strike),
        });
    }

    /// Sets the phase of the program's life under which its calls are recorded as sites. `None` stops the recording.
    pub fn enter(&self, moment: Option<Moment>) {
        self.volume.tree().sites.enter(moment);
    }

    /// The calls that the program has made, counted by call type, file pattern and phase.
    pub fn sites(&self) -> SiteTable {
        self.volume.tree().sites.table()
    }

    /// Whether the trigger has struck.
    pub fn is_struck(&self) -> bool {
        self.volume.strike_state().struck.is_some()
    }

    /// Removes the trigger. Returns how many calls it had counted; none if it has struck.
    pub fn disarm(&self) -> Option<u32> {
        self.volume
            .strike_state()
            .armed
            .take()
            .map(|armed| armed.matching_calls)
    }

    /// Leaves the crash state that `seed` draws, and switches the power on again. No process may have a file open.
    ///
    /// # Errors
    /// If an operation on the real disk fails.
    pub fn lose_power(&self, state: CrashState, seed: u64) -> io::Result<Loss> {
        let kernel = self.session.notifier();
        self.set_power(Power::Off);
        // Wait for a `sync` or `syncfs` that is still running.
        drop(self.volume.lock_file_system_sync());
        // Errors are held back until the power is on again.
        let flushed = flush(&kernel, &self.volume);
        let struck = self.volume.strike_state().struck.take();
        let crashed = crash(&mut self.volume.tree(), state, seed, struck.as_ref());
        self.set_power(Power::On);
        let (mut loss, changed_entries) = flushed.and(crashed)?;
        for (parent, name) in changed_entries {
            kernel.inval_entry(INodeNo(parent), &name)?;
        }
        let links = self.volume.tree().outward_links(&self.directory, &self.real_path);
        loss.outward_link = links.first().map(|(path, _)| path.display().to_string());
        loss.written_link = links
            .iter()
            .find(|(_, target)| may_be_written(target, &self.real_path, self.mounted_at))
            .map(|(path, _)| path.display().to_string());
        if let Err(refusal) = &self.watch
            && loss.files + loss.names > 0
        {
            loss.may_have_missed_syncs = true;
            let unseen = Interference::UnseenSyncs(refusal.to_string());
            self.volume.tree().note_interference(unseen);
        }
        // The kernel may still cache content from before the crash.
        flush(&kernel, &self.volume).map(|()| loss)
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

/// Checks whether a disk can see `sync` and `syncfs` here, for which it needs a seccomp filter.
///
/// # Errors
/// Why the filter is refused, or a disk cannot be mounted.
pub fn probe_filter() -> io::Result<()> {
    let directory = tempfile::tempdir()?;
    let disk = Disk::mount(directory.path())?;
    disk.watch.map(drop)
}

/// Unmounts the disk of a process that was killed. If that fails, so will the removal of the directory, which is reported.
pub fn detach(directory: &Path) {
    if unmount(directory, UnmountFlags::DETACH) == Err(Errno::PERM) {
        let unmount_with = |helper| {
            Command::new(helper)
                .args(["-u", "-z", "--"])
                .arg(directory)
                .output()
        };
        let _reported_later = unmount_with("fusermount3").or_else(|_| unmount_with("fusermount"));
    }
}
