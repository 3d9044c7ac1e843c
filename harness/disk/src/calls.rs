//! Handles the FUSE requests of the kernel by passing them to the [`Volume`].
//!
//! File locks are not implemented here, so the kernel manages them itself.

use std::ffi::OsStr;
use std::io;
use std::os::unix::ffi::OsStrExt as _;
use std::path::Path;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, SystemTime};

use fuser::{
    Errno, FallocateFlags, FileAttr, FileHandle, FileType, Filesystem, FopenFlags, Generation, INodeNo,
    InitFlags, KernelConfig, LockOwner, Mode, Notifier, OpenFlags, Owner, RenameFlags, ReplyAttr,
    ReplyCreate, ReplyData, ReplyDirectory, ReplyEmpty, ReplyEntry, ReplyOpen, ReplyStatfs, ReplyWrite,
    ReplyXattr, Request, SecurityContext, SetAttr, TimeOrNow, WriteFlags, XattrFlags,
};
use tally_core::DiskCall;

use crate::cache::evict;
use crate::journal::Change;
use crate::tree::MetadataChange;
use crate::volume::Volume;

/// How long the kernel may cache a reply. It sees every change except those of a power loss, which invalidates its caches.
const REPLY_TTL: Duration = Duration::from_hours(1);

/// The FUSE handler.
pub(crate) struct Calls {
    pub(crate) volume: Arc<Volume>,
    /// Invalidates the kernel's caches. It is set once the volume is mounted.
    pub(crate) notifier: Arc<OnceLock<Notifier>>,
}

fn reply_with_entry(reply: ReplyEntry, found: io::Result<FileAttr>) {
    match found {
        Ok(attributes) => reply.entry(&REPLY_TTL, &attributes, Generation(0)),
        Err(error) => reply.error(error.into()),
    }
}

fn reply_with_attributes(reply: ReplyAttr, found: io::Result<FileAttr>) {
    match found {
        Ok(attributes) => reply.attr(&REPLY_TTL, &attributes),
        Err(error) => reply.error(error.into()),
    }
}

fn reply_with_status(reply: ReplyEmpty, done: io::Result<()>) {
    match done {
        Ok(()) => reply.ok(),
        Err(error) => reply.error(error.into()),
    }
}

/// Replies with the length if `size` is 0, as getxattr(2) and listxattr(2) do.
fn reply_with_xattr(reply: ReplyXattr, size: u32, found: io::Result<Vec<u8>>) {
    match found {
        Ok(bytes) if size == 0 => reply.size(bytes.len() as u32),
        Ok(bytes) if bytes.len() <= size as usize => reply.data(&bytes),
        Ok(_) => reply.error(Errno::ERANGE),
        Err(error) => reply.error(error.into()),
    }
}

fn system_time(requested_time: TimeOrNow) -> SystemTime {
    match requested_time {
        TimeOrNow::SpecificTime(time) => time,
        TimeOrNow::Now => SystemTime::now(),
    }
}

impl Filesystem for Calls {
    fn init(&mut self, _: &Request, config: &mut KernelConfig) -> io::Result<()> {
        // Otherwise the kernel asks for `security.capability` before every write. The mount is `nosuid`, so no file has privileges.
        let _before_linux_5_11 = config.add_capabilities(InitFlags::FUSE_HANDLE_KILLPRIV_V2);
        // With asynchronous direct I/O, the kernel turns a short write into `EIO`.
        config.remove_capabilities(InitFlags::FUSE_ASYNC_DIO);
        Ok(())
    }

    fn lookup(&self, _: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEntry) {
        reply_with_entry(reply, self.volume.tree().look_up(parent, name));
    }

    fn forget(&self, _: &Request, number: INodeNo, lookups: u64) {
        self.volume.tree().forget(number, lookups);
    }

    fn getattr(&self, _: &Request, number: INodeNo, _: Option<FileHandle>, reply: ReplyAttr) {
        let attributes = self.volume.tree().inode(number).map(|inode| inode.stat());
        reply_with_attributes(reply, attributes);
    }

    fn setattr(
        &self,
        _: &Request,
        number: INodeNo,
        changes: SetAttr,
        _: Option<FileHandle>,
        _: bool,
        reply: ReplyAttr,
    ) {
        let resized = changes
            .size
            .map_or(Ok(()), |size| self.volume.truncate(number, size));
        let changed = resized.and_then(|()| {
            let mut tree = self.volume.tree();
            tree.join_transaction(number, MetadataChange::AttributesOnly)?;
            let inode = tree.inode(number)?;
            let old = inode.attributes;
            inode.attributes = FileAttr {
                perm: changes.mode.map_or(old.perm, |mode| mode.bits()),
                uid: changes.uid.unwrap_or(old.uid),
                gid: changes.gid.unwrap_or(old.gid),
                atime: changes.atime.map_or(old.atime, system_time),
                mtime: changes.mtime.map_or(old.mtime, system_time),
                ..old
            };
            Ok(inode.stat())
        });
        reply_with_attributes(reply, changed);
    }

    fn readlink(&self, _: &Request, number: INodeNo, reply: ReplyData) {
        match self.volume.tree().inode(number) {
            Ok(inode) => reply.data(inode.target.as_os_str().as_bytes()),
            Err(error) => reply.error(error.into()),
        }
    }

    fn mknod(
        &self,
        _: &Request,
        parent: INodeNo,
        name: &OsStr,
        kind: FileType,
        mode: Mode,
        _: Mode,
        _: u32,
        owner: Owner,
        _: &[SecurityContext<'_>],
        reply: ReplyEntry,
    ) {
        if !matches!(
            kind,
            FileType::RegularFile | FileType::NamedPipe | FileType::Socket
        ) {
            return reply.error(Errno::EPERM);
        }
        reply_with_entry(
            reply,
            self.volume.add_entry(parent, name, |tree| {
                Ok(tree.new_inode(kind, mode.bits().into(), owner))
            }),
        );
    }

    fn mkdir(
        &self,
        _: &Request,
        parent: INodeNo,
        name: &OsStr,
        mode: Mode,
        _: Mode,
        owner: Owner,
        _: &[SecurityContext<'_>],
        reply: ReplyEntry,
    ) {
        reply_with_entry(
            reply,
            // Unlike an empty file, a directory needs a block.
            self.volume.health.before_write().and_then(|()| {
                self.volume.add_entry(parent, name, |tree| {
                    Ok(tree.new_inode(FileType::Directory, mode.bits().into(), owner))
                })
            }),
        );
    }

    fn symlink(
        &self,
        _: &Request,
        parent: INodeNo,
        name: &OsStr,
        target: &Path,
        owner: Owner,
        _: &[SecurityContext<'_>],
        reply: ReplyEntry,
    ) {
        let attributes = self.volume.add_entry(parent, name, |tree| {
            let link = tree.new_inode(FileType::Symlink, 0o777, owner);
            link.target = target.to_owned();
            Ok(link)
        });
        reply_with_entry(reply, attributes);
    }

    fn link(&self, _: &Request, number: INodeNo, parent: INodeNo, name: &OsStr, reply: ReplyEntry) {
        reply_with_entry(
            reply,
            self.volume.add_entry(parent, name, |tree| tree.inode(number)),
        );
    }

    fn create(
        &self,
        _: &Request,
        parent: INodeNo,
        name: &OsStr,
        mode: Mode,
        _: Mode,
        _: OpenFlags,
        _: bool,
        owner: Owner,
        _: &[SecurityContext<'_>],
        reply: ReplyCreate,
    ) {
        let kind = FileType::RegularFile;
        match self.volume.add_entry(parent, name, |tree| {
            Ok(tree.new_inode(kind, mode.bits().into(), owner))
        }) {
            Ok(attributes) => {
                // Handles only serve to track sync errors. Without that tracking, any handle will do.
                let handle = self
                    .volume
                    .tree()
                    .sync_errors
                    .new_handle()
                    .unwrap_or(FileHandle(0));
                reply.created(
                    &REPLY_TTL,
                    &attributes,
                    Generation(0),
                    handle,
                    FopenFlags::empty(),
                );
            }
            Err(error) => reply.error(error.into()),
        }
    }

    fn unlink(&self, _: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        reply_with_status(
            reply,
            self.volume
                .change_name(DiskCall::Remove, parent, name, |tree| tree.remove(parent, name)),
        );
    }

    fn rmdir(&self, _: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        reply_with_status(
            reply,
            self.volume
                .change_name(DiskCall::Remove, parent, name, |tree| tree.remove(parent, name)),
        );
    }

    fn rename(
        &self,
        _: &Request,
        parent: INodeNo,
        name: &OsStr,
        new_parent: INodeNo,
        new_name: &OsStr,
        flags: RenameFlags,
        _: Option<Owner>,
        reply: ReplyEmpty,
    ) {
        // `RENAME_NOREPLACE` is the only supported flag, and the kernel enforces it.
        if !RenameFlags::RENAME_NOREPLACE.contains(flags) {
            return reply.error(Errno::EINVAL);
        }
        reply_with_status(
            reply,
            self.volume
                .change_name(DiskCall::Rename, new_parent, new_name, |tree| {
                    tree.rename((parent, name), (new_parent, new_name))
                }),
        );
    }

    /// `ENOSYS` tells the kernel to open and close files without asking, and to keep their cached pages.
    fn open(&self, _: &Request, _: INodeNo, _: OpenFlags, _: bool, reply: ReplyOpen) {
        let handle = self.volume.tree().sync_errors.new_handle();
        match handle {
            Some(handle) => reply.opened(handle, FopenFlags::FOPEN_KEEP_CACHE),
            None => reply.error(Errno::ENOSYS),
        }
    }

    fn read(
        &self,
        _: &Request,
        number: INodeNo,
        _: FileHandle,
        offset: u64,
        size: u32,
        _: OpenFlags,
        _: Option<LockOwner>,
        reply: ReplyData,
    ) {
        let read =
            (self.volume.tree().inode(number)).and_then(|inode| inode.content.read(offset, size.into()));
        match read {
            Ok(bytes) => reply.data(&bytes),
            Err(error) => reply.error(error.into()),
        }
    }

    fn write(
        &self,
        request: &Request,
        number: INodeNo,
        _: FileHandle,
        offset: u64,
        bytes: &[u8],
        flags: WriteFlags,
        open_flags: OpenFlags,
        _: Option<LockOwner>,
        reply: ReplyWrite,
    ) {
        // A write-back comes from the kernel, for pages that the program changed through a memory mapping.
        let is_write_back = flags.contains(WriteFlags::FUSE_WRITE_CACHE);
        let written = self.volume.write(number, offset, bytes, is_write_back);
        let stored_bytes = written.as_ref().map_or(0, |length| *length);
        if let Ok(inode) = self.volume.tree().inode(number) {
            // `O_SYNC` includes this bit, and the kernel sets it for `RWF_DSYNC` and `RWF_SYNC` too.
            let is_synchronous = open_flags.0 & nix::libc::O_DSYNC != 0;
            if is_write_back {
                inode.unsynced.has_mapped_writes = true;
                if written.is_err() {
                    inode.announced_syncs.note_failed_write_back();
                }
            } else if !is_synchronous {
                inode.unsynced.has_plain_writes = true;
            } else if stored_bytes > 0 {
                // The kernel follows this write with a sync, which must cover only these bytes.
                inode
                    .announced_syncs
                    .note_synchronous_write(request.pid(), offset..offset + stored_bytes as u64);
            }
        }
        let send_reply = move || match written {
            Ok(length) => reply.written(length as u32),
            Err(error) => reply.error(error.into()),
        };

        // Bytes that were not stored must not stay readable in the page cache.
        match self.notifier.get() {
            Some(kernel) if stored_bytes < bytes.len() && !is_write_back => {
                let length = self
                    .volume
                    .tree()
                    .inode(number)
                    .map_or(0, |inode| inode.content.length());
                let refused = offset + stored_bytes as u64..offset + bytes.len() as u64;
                evict(kernel, number, refused, length, send_reply);
            }
            _ => send_reply(),
        }
    }

    fn fallocate(
        &self,
        _: &Request,
        number: INodeNo,
        _: FileHandle,
        offset: u64,
        length: u64,
        mode: FallocateFlags,
        reply: ReplyEmpty,
    ) {
        let min_length = if mode.contains(FallocateFlags::FALLOC_FL_KEEP_SIZE) {
            0
        } else {
            offset + length
        };
        let punch = || self.volume.change(number, Change::Punch { offset, length }, None);
        let result = match mode - FallocateFlags::FALLOC_FL_KEEP_SIZE {
            FallocateFlags::FALLOC_FL_PUNCH_HOLE => punch(),
            FallocateFlags::FALLOC_FL_ZERO_RANGE => {
                self.volume.allocate(number, min_length).and_then(|()| punch())
            }
            mode if mode.is_empty() => self.volume.allocate(number, min_length),
            _ => return reply.error(Errno::EOPNOTSUPP),
        };
        reply_with_status(reply, result);
    }

    fn setxattr(
        &self,
        _: &Request,
        number: INodeNo,
        name: &OsStr,
        value: &[u8],
        flags: XattrFlags,
        _: u32,
        _: bool,
        reply: ReplyEmpty,
    ) {
        let tree = self
            .volume
            .health
            .before_write()
            .and_then(|()| self.volume.writable_tree());
        reply_with_status(
            reply,
            tree.and_then(|mut tree| tree.inode(number)?.xattrs.set(name.as_bytes(), value, flags)),
        );
    }

    fn getxattr(&self, _: &Request, number: INodeNo, name: &OsStr, size: u32, reply: ReplyXattr) {
        reply_with_xattr(
            reply,
            size,
            self.volume
                .tree()
                .inode(number)
                .and_then(|inode| inode.xattrs.get(name.as_bytes())),
        );
    }

    fn listxattr(&self, _: &Request, number: INodeNo, size: u32, reply: ReplyXattr) {
        reply_with_xattr(
            reply,
            size,
            self.volume.tree().inode(number).map(|inode| inode.xattrs.list()),
        );
    }

    fn removexattr(&self, _: &Request, number: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        let tree = self.volume.writable_tree();
        reply_with_status(
            reply,
            tree.and_then(|mut tree| tree.inode(number)?.xattrs.remove(name.as_bytes())),
        );
    }

    /// `ENOSYS` tells the kernel not to call again.
    fn flush(&self, _: &Request, _: INodeNo, _: FileHandle, _: LockOwner, reply: ReplyEmpty) {
        reply.error(Errno::ENOSYS);
    }

    /// The kernel also calls it for `msync`, and after each write with `O_SYNC` or `O_DSYNC`.
    fn fsync(
        &self,
        request: &Request,
        number: INodeNo,
        handle: FileHandle,
        is_data_only: bool,
        reply: ReplyEmpty,
    ) {
        reply_with_status(
            reply,
            self.volume.sync_file(number, handle, request.pid(), is_data_only),
        );
    }

    fn fsyncdir(&self, request: &Request, number: INodeNo, _: FileHandle, _: bool, reply: ReplyEmpty) {
        let is_data_only = false;
        reply_with_status(reply, self.volume.sync(number, request.pid(), is_data_only));
    }

    fn opendir(&self, _: &Request, _: INodeNo, _: OpenFlags, reply: ReplyOpen) {
        reply.opened(self.volume.open_listing(), FopenFlags::empty());
    }

    fn readdir(
        &self,
        _: &Request,
        number: INodeNo,
        handle: FileHandle,
        offset: u64,
        mut reply: ReplyDirectory,
    ) {
        let listing = match self.volume.listing(number, handle, offset == 0) {
            Ok(listing) => listing,
            Err(error) => return reply.error(error.into()),
        };
        for (index, (name, number, kind)) in listing.iter().enumerate().skip(offset as usize) {
            let next_offset = index as u64 + 1;
            let is_full = reply.add(*number, next_offset, *kind, name);
            if is_full {
                break;
            }
        }
        reply.ok();
    }

    fn releasedir(&self, _: &Request, _: INodeNo, handle: FileHandle, _: OpenFlags, reply: ReplyEmpty) {
        self.volume.close_listing(handle);
        reply.ok();
    }

    fn statfs(&self, _: &Request, _: INodeNo, reply: ReplyStatfs) {
        let Ok(real) = rustix::fs::fstatvfs(&self.volume.backing) else {
            return reply.error(Errno::EIO);
        };
        let free_blocks = if self.volume.health.report_full() {
            0
        } else {
            real.f_bavail
        };
        let (block_size, longest_name) = (real.f_frsize as u32, real.f_namemax as u32);
        reply.statfs(
            real.f_blocks,
            free_blocks,
            free_blocks,
            real.f_files,
            real.f_ffree,
            block_size,
            longest_name,
            block_size,
        );
    }
}
