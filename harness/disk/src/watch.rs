//! Intercepts the syncs that FUSE does not pass on: `sync`, `syncfs`, and the range of an `msync`.
//!
//! Programs run under a seccomp [`filter`], so that these calls wait until a listener thread has applied them to the
//! disk. Any other effect of the filter on a program is recorded as an [`Interference`].
//!
//! Without `CAP_SYS_ADMIN` a filter needs `no_new_privs`, and neither can be undone. So a dedicated launcher thread
//! takes on both and starts the programs, while the rest of this process can still run the setuid `fusermount3`.

use std::collections::BTreeMap;
use std::ffi::{CStr, OsStr};
use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::fd::{AsRawFd as _, OwnedFd};
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{SyncSender, sync_channel};

use fuser::{INodeNo, Notifier};
use nix::libc;
use rustix::fs::{AtFlags, CWD, StatxFlags, makedev, statx};
use rustix::process::{getegid, geteuid};
use seccompy::{
    ReceiveNotificationError, SeccompNotif, SeccompNotifResponse, SendResponseError, continue_syscall,
    fail_syscall, receive_notification, send_response,
};

use crate::cache::flush;
use crate::filter::{self, HeldCall};
use crate::interference::Interference;
use crate::ranges::PAGE;
use crate::volume::Volume;

/// A program to start, and the channel on which the launcher thread returns its process.
type Launch = (Command, SyncSender<io::Result<Child>>);

/// Starts programs and watches them, until it is dropped.
#[derive(Debug)]
pub(crate) struct Watch {
    launches: SyncSender<Launch>,
}

impl Watch {
    /// Watches for the disk that is mounted at `directory`. Fails where seccomp is missing, too old, or has a listener already.
    pub(crate) fn start(volume: Arc<Volume>, kernel: Notifier, directory: &Path) -> io::Result<Self> {
        let (launches, requests) = sync_channel::<Launch>(0);
        let (start_sender, start_result) = sync_channel(0);
        let has_ended = Arc::new(AtomicBool::new(false));
        let listener = Listener {
            directory: directory.to_owned(),
            real_device: volume.backing.metadata()?.dev(),
            has_ended: Arc::clone(&has_ended),
            volume,
            kernel,
        };

        // The thread lives as long as the watch, because a program may ask to be killed when the thread that started it ends.
        std::thread::Builder::new()
            .name("launcher".into())
            .spawn(move || {
                let _caller_is_gone = start_sender.send(listener.start());
                for (mut command, reply) in requests {
                    let child = command.spawn();
                    // The command holds the child's ends of its pipes.
                    drop(command);
                    let _caller_is_gone = reply.send(child);
                }
                has_ended.store(true, Ordering::SeqCst);
                let _only_wakes_the_listener = make_held_call();
            })?;
        start_result.recv().map_err(io::Error::other)??;
        Ok(Self { launches })
    }

    pub(crate) fn spawn(&self, command: Command) -> io::Result<Child> {
        let (reply, child) = sync_channel(0);
        // If the launcher is gone, so is `reply`, and the next line fails.
        let _gone = self.launches.send((command, reply)).is_err();
        child.recv().map_err(io::Error::other)?
    }
}

/// Makes a call that passes through the listener, and has no effect.
fn make_held_call() -> io::Result<()> {
    let (pipe, _writer) = io::pipe()?;
    Ok(rustix::io::retry_on_intr(|| rustix::fs::syncfs(&pipe))?)
}

/// Applies each held call to the disk before it lets the call continue.
struct Listener {
    directory: PathBuf,
    /// The file system that would hold the directory without Tally.
    real_device: u64,
    volume: Arc<Volume>,
    /// Used to flush the kernel's page cache to the volume.
    kernel: Notifier,
    has_ended: Arc<AtomicBool>,
}

impl Listener {
    /// Filters this thread, and listens in a new one. That inherits the filter, so it must make no held call itself.
    fn start(self) -> io::Result<()> {
        let notifications = filter::install()?;
        std::thread::Builder::new()
            .name("syncs".into())
            .spawn(move || self.serve(&notifications))?;
        // Tests that this kernel can hold and continue a call.
        make_held_call()
    }

    /// Answers held calls until the watch ends. It blocks in `receive_notification`, because `poll` would not show
    /// the calls that a signal has withdrawn.
    fn serve(&self, notifications: &OwnedFd) {
        let descriptor = notifications.as_raw_fd();
        while !self.has_ended.load(Ordering::SeqCst) {
            let call = match receive_notification(descriptor) {
                Ok(call) => call,
                // A signal interrupted the program's call. `EINTR`, below, interrupts only this thread.
                Err(ReceiveNotificationError::Interrupted) => {
                    self.note_interference(Interference::InterruptedCall);
                    continue;
                }
                Err(ReceiveNotificationError::Unknown(libc::EINTR)) => continue,
                Err(ReceiveNotificationError::Unknown(_)) => return,
            };
            let response = self.respond(call);
            let mut sent = send_response(descriptor, response);
            while matches!(sent, Err(SendResponseError::Unknown(libc::EINTR))) {
                sent = send_response(descriptor, response);
            }
            match sent {
                Ok(()) => {}
                Err(SendResponseError::Interrupted) => {
                    self.note_interference(Interference::InterruptedCall);
                }
                // Before Linux 5.5 a call cannot be continued. Without a listener it fails, and so does `start`.
                Err(SendResponseError::Unknown(_)) => return,
            }
        }
    }

    fn note_interference(&self, interference: Interference) {
        self.volume.tree().note_interference(interference);
    }

    fn respond(&self, call: SeccompNotif) -> SeccompNotifResponse {
        let arguments = call.data.args;
        match HeldCall::from_notification(&call) {
            Some(HeldCall::Msync) => {
                let [address, length, flags, ..] = arguments;
                // `msync` syncs nothing without `MS_SYNC` and an aligned address.
                let is_synchronous = (flags as i32 & !libc::MS_INVALIDATE) == libc::MS_SYNC;
                if is_synchronous && address.is_multiple_of(PAGE) {
                    self.announce_msync(call.pid, &(address..address.saturating_add(length)));
                }
            }
            Some(HeldCall::Syncfs) => {
                let [descriptor, ..] = arguments;
                if self.syncfs_covers_disk(call.pid, descriptor as i32)
                    && let Err(error) = self.sync_all()
                {
                    return fail_syscall(call, error.raw_os_error().unwrap_or(libc::EIO) as u16);
                }
            }
            Some(HeldCall::Sync) => {
                let _sync_reports_no_errors = self.sync_all();
            }
            Some(HeldCall::Execve) => {
                let [path_address, ..] = arguments;
                // The disk is mounted `nosuid`, and this process must not wait for its own file system.
                if let Some(path) = path_argument(call.pid, path_address)
                    && !path.starts_with(&self.directory)
                    && grants_privileges(&path)
                {
                    self.note_interference(Interference::DeniedPrivileges(path));
                }
            }
            Some(HeldCall::NewListener) => {
                let [_operation, _flags, filter_address, ..] = arguments;
                // Without a filter, the program only asks whether the kernel knows the flag.
                if filter_address != 0 {
                    self.note_interference(Interference::DeniedListener);
                }
            }
            None => {}
        }
        continue_syscall(call)
    }

    fn sync_all(&self) -> io::Result<()> {
        let _sync_in_progress = self.volume.lock_file_system_sync();
        flush(&self.kernel, &self.volume)?;
        self.volume.sync_all()
    }

    /// Whether a `syncfs` of this descriptor of `thread` covers the disk, or would without Tally's mount.
    fn syncfs_covers_disk(&self, thread: u32, descriptor: i32) -> bool {
        if is_only_a_path(thread, descriptor) {
            return false;
        }
        let link = format!("/proc/{thread}/fd/{descriptor}");
        match std::fs::read_link(&link) {
            Ok(path) if path.starts_with(&self.directory) => true,
            Ok(_) => statx(CWD, &link, AtFlags::STATX_DONT_SYNC, StatxFlags::empty())
                .is_ok_and(|file| makedev(file.stx_dev_major, file.stx_dev_minor) == self.real_device),
            // Root in a container may not look into other users' processes. Assume that the disk is covered,
            // because the opposite guess could lose data that the program has synced.
            Err(error) => error.kind() == io::ErrorKind::PermissionDenied,
        }
    }

    /// Tells each file that is mapped at `addresses` which of its bytes the coming sync of `thread` covers.
    fn announce_msync(&self, thread: u32, addresses: &Range<u64>) {
        let maps = std::fs::read(format!("/proc/{thread}/maps"));
        let mut tree = self.volume.tree();
        let Ok(maps) = maps else {
            tree.sees_msync = false;
            return;
        };
        for (inode_number, ranges) in
            mapped_ranges(&String::from_utf8_lossy(&maps), &self.directory, addresses)
        {
            if let Ok(inode) = tree.inode(INodeNo(inode_number)) {
                inode.announced_syncs.note_msync(thread, ranges);
            }
        }
    }
}

/// Whether a descriptor was opened with `O_PATH`, which `syncfs` rejects (proc_pid_fdinfo(5)).
fn is_only_a_path(thread: u32, descriptor: i32) -> bool {
    let info = std::fs::read_to_string(format!("/proc/{thread}/fdinfo/{descriptor}")).unwrap_or_default();
    let flags = info
        .lines()
        .find_map(|line| i32::from_str_radix(line.strip_prefix("flags:")?.trim(), 8).ok());
    flags.is_some_and(|flags| flags & libc::O_PATH != 0)
}

/// The absolute form of the path at `address` in the memory of `thread`; none if that cannot be read.
fn path_argument(thread: u32, address: u64) -> Option<PathBuf> {
    let mut bytes = [0; libc::PATH_MAX as usize];
    let memory = File::open(format!("/proc/{thread}/mem")).ok()?;
    let length = memory.read_at(&mut bytes, address).ok()?;
    let path = CStr::from_bytes_until_nul(&bytes[..length]).ok()?;
    let working_directory = std::fs::read_link(format!("/proc/{thread}/cwd")).ok()?;
    Some(working_directory.join(OsStr::from_bytes(path.to_bytes())))
}

/// Whether running this file changes the user or the group, or adds capabilities (execve(2)).
fn grants_privileges(path: &Path) -> bool {
    let Ok(file) = path.metadata() else { return false };
    let changes_user = file.mode() & libc::S_ISUID != 0 && file.uid() != geteuid().as_raw();
    let changes_group = file.mode() & libc::S_ISGID != 0 && file.gid() != getegid().as_raw();
    let has_capabilities = rustix::fs::getxattr(path, "security.capability", &mut [0_u8; 0]).is_ok();
    file.is_file() && (changes_user || changes_group || has_capabilities)
}

/// The bytes that `addresses` share with each file in `directory`, by its inode number. `maps` is as in proc_pid_maps(5).
fn mapped_ranges(maps: &str, directory: &Path, addresses: &Range<u64>) -> BTreeMap<u64, Vec<Range<u64>>> {
    let hex = |digits: &str| u64::from_str_radix(digits, 16).ok();
    let parse = |line: &str| {
        // The fields are: start-end, permissions, offset, device, inode, path.
        let mut fields = line.splitn(6, ' ');
        let (start, end) = fields.next()?.split_once('-')?;
        let (start, end) = (hex(start)?, hex(end)?);
        let overlap = start.max(addresses.start)..end.min(addresses.end);
        // A file that was opened for reading shows as shared too, but `msync` skips it.
        let is_shared_and_writable = matches!(fields.next()?.as_bytes(), [_, b'w', _, b's']);
        if overlap.is_empty() || !is_shared_and_writable {
            return None;
        }

        let offset = hex(fields.next()?)?;
        let inode_number: u64 = fields.nth(1)?.parse().ok()?;
        if !Path::new(fields.next()?.trim_start()).starts_with(directory) {
            return None;
        }
        // `msync` covers whole pages, and a mapping ends with one.
        let page_end = overlap.end.next_multiple_of(PAGE);
        let file_offset = |address: u64| offset + (address - start);
        Some((inode_number, file_offset(overlap.start)..file_offset(page_end)))
    };

    let mut files = BTreeMap::<_, Vec<_>>::new();
    for (inode_number, bytes) in maps.lines().filter_map(parse) {
        files.entry(inode_number).or_default().push(bytes);
    }
    files
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_msync_covers_the_shared_mappings_of_the_disks_files() {
        let maps = "\
            100000-130000 rw-s 00500000 00:2d 7                          /my data/db\n\
            130000-140000 rw-p 00000000 00:2d 8                          /my data/private\n\
            140000-150000 rw-s 00000000 fe:00 9                          /my data.old/db\n\
            150000-160000 rw-p 00000000 00:00 0 \n\
            160000-190000 rw-s 00000000 00:2d 7                          /my data/db (deleted)\n\
            190000-1a0000 rw-s 00000000 00:2d 6                          /my data/beyond\n";
        let found = mapped_ranges(maps, Path::new("/my data"), &(0x11_0000..0x16_ffff));
        assert_eq!(found, [(7, vec![0x51_0000..0x53_0000, 0..0x1_0000])].into());
    }
}
