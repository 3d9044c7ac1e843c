//! The in-memory file system: inodes, directory entries, and the record of what is not yet durable.
//!
//! It imitates ext4, where every metadata change joins the running transaction, and a sync that needs one of those
//! changes commits them all. The field `journal` is not ext4's journal, but the list of unsynced changes to file
//! contents.
//!
//! The kernel checks permissions, file types and loops before it calls (`fs/namei.c`), so those checks are not
//! repeated.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::fs::File;
use std::io;
use std::path::{Component, Path, PathBuf};
use std::sync::Arc;
use std::time::SystemTime;

use fuser::{FileAttr, FileType, INodeNo, Owner};
use rustix::io::Errno;

use crate::content::Content;
use crate::interference::Interference;
use crate::journal::{Change, Journal};
use crate::names::{Entry, Names, Operation};
use crate::scope::{Announced, Scope};
use crate::sites::Sites;
use crate::sync_errors::SyncErrors;
use crate::trace::{Fate, Trace};
use crate::xattr::Xattrs;

/// The most names in a path that is shown or matched. It also ends the walk up from an unlinked inode, whose parents may be stale.
const MAX_DEPTH: usize = 256;

/// The kind of a change to an inode's metadata, which determines the syncs that commit it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MetadataChange {
    /// A change of times, mode or owner, which `fdatasync` ignores.
    AttributesOnly,
    /// A change of name, size or blocks, which both `fsync` and `fdatasync` commit.
    AffectsData,
}

/// What happened to a file since its last sync. Each event is dated by the sequence number of the latest directory
/// operation at that time.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Unsynced {
    /// The first change of its size.
    pub(crate) resized_at: Option<u64>,
    /// The first truncation, preallocation or hole, and the journal's transaction that it joined.
    pub(crate) reshaped_at: Option<(u64, u64)>,
    /// A rename over another file while it had dirty pages.
    pub(crate) replaced_other_at: Option<u64>,
    /// Whether the kernel has written back pages of a mapping.
    pub(crate) has_mapped_writes: bool,
    /// Whether it was written by a call.
    pub(crate) has_plain_writes: bool,
}

#[derive(Debug)]
pub(crate) struct Inode {
    pub(crate) attributes: FileAttr,
    /// The content, if this is a regular file.
    pub(crate) content: Content,
    /// The entries, if this is a directory.
    pub(crate) entries: BTreeMap<OsString, INodeNo>,
    /// The target, if this is a symbolic link.
    pub(crate) target: PathBuf,
    /// The directory in which it was named last.
    pub(crate) parent: INodeNo,
    /// Its name there.
    name: OsString,
    pub(crate) xattrs: Xattrs,
    /// The journal's transaction that `fsync` commits: the last that changed any of its metadata, times included.
    sync_transaction: Option<u64>,
    /// The one that `fdatasync` commits: the last that changed its name, size or blocks (fs/ext4/fsync.c).
    datasync_transaction: Option<u64>,
    /// The byte ranges to which its next syncs are limited.
    pub(crate) announced_syncs: Announced,
    pub(crate) unsynced: Unsynced,
    /// How many pending directory operations refer to it. Undoing one may give it a name again.
    pending_operations: u64,
    /// The kernel's reference count. An unlinked file lives until it drops to zero.
    lookups: u64,
}

impl Inode {
    pub(crate) fn stat(&self) -> FileAttr {
        // At most one of the two is not empty: a file has content, and a symbolic link has a target.
        let size = self.content.length() + self.target.as_os_str().len() as u64;
        FileAttr {
            size,
            blocks: self.content.blocks(),
            ..self.attributes
        }
    }

    pub(crate) fn touch(&mut self) {
        let now = SystemTime::now();
        (self.attributes.mtime, self.attributes.ctime) = (now, now);
    }
}

#[derive(Debug)]
pub(crate) struct Tree {
    /// The directory under the mount, which stores the contents.
    pub(crate) directory: Arc<File>,
    inodes: BTreeMap<u64, Inode>,
    last_inode_number: u64,
    /// Bytes that were ever written.
    pub(crate) written_bytes: u64,
    pub(crate) journal: Journal,
    /// The directory operations that are not yet durable.
    pub(crate) names: Names,
    /// Counts of the program's calls, by call type, file pattern and phase.
    pub(crate) sites: Sites,
    pub(crate) trace: Trace,
    pub(crate) sync_errors: SyncErrors,
    /// Whether the range of every `msync` is announced.
    pub(crate) sees_msync: bool,
    /// A file that was made durable as a whole since the last power loss, although the sync may have been an `msync` of
    /// a part.
    pub(crate) doubtful_sync: Option<PathBuf>,
    pub(crate) interference: Option<Interference>,
}

impl Tree {
    /// An empty tree, whose root has this mode and owner.
    pub(crate) fn new(directory: File, mode: u32, owner: Owner) -> Self {
        let mut tree = Self {
            directory: Arc::new(directory),
            inodes: BTreeMap::new(),
            last_inode_number: 0,
            written_bytes: 0,
            journal: Journal::default(),
            names: Names::default(),
            sites: Sites::default(),
            trace: Trace::default(),
            sync_errors: SyncErrors::default(),
            sees_msync: false,
            doubtful_sync: None,
            interference: None,
        };
        tree.new_inode(FileType::Directory, mode, owner).attributes.nlink = 1;
        tree
    }

    /// Records the first interference. A later one replaces only `InterruptedCall`, which is weak evidence because a
    /// kill interrupts calls too.
    pub(crate) fn note_interference(&mut self, interference: Interference) {
        if matches!(self.interference, None | Some(Interference::InterruptedCall)) {
            self.interference = Some(interference);
        }
    }

    pub(crate) fn inode(&mut self, number: INodeNo) -> io::Result<&mut Inode> {
        Ok(self.inodes.get_mut(&number.0).ok_or(Errno::NOENT)?)
    }

    /// A new inode, without a name yet.
    pub(crate) fn new_inode(&mut self, kind: FileType, mode: u32, owner: Owner) -> &mut Inode {
        self.last_inode_number += 1;
        let (number, now) = (self.last_inode_number, SystemTime::now());
        let attributes = FileAttr {
            ino: INodeNo(number),
            size: 0,
            blocks: 0,
            atime: now,
            mtime: now,
            ctime: now,
            crtime: now,
            kind,
            perm: (mode & 0o7777) as u16,
            nlink: 0,
            uid: owner.uid,
            gid: owner.gid,
            rdev: 0,
            blksize: 4096,
            flags: 0,
        };
        self.inodes.entry(number).or_insert(Inode {
            attributes,
            content: Content::new(Arc::clone(&self.directory), number),
            entries: BTreeMap::new(),
            target: PathBuf::new(),
            parent: INodeNo::ROOT,
            lookups: 0,
            name: OsString::new(),
            xattrs: Xattrs::default(),
            sync_transaction: None,
            datasync_transaction: None,
            announced_syncs: Announced::default(),
            unsynced: Unsynced::default(),
            pending_operations: 0,
        })
    }

    fn find(&mut self, parent: INodeNo, name: &OsStr) -> io::Result<INodeNo> {
        Ok(*self.inode(parent)?.entries.get(name).ok_or(Errno::NOENT)?)
    }

    /// Looks up a name for the kernel, and increments the inode's reference count.
    pub(crate) fn look_up(&mut self, parent: INodeNo, name: &OsStr) -> io::Result<FileAttr> {
        let number = self.find(parent, name)?;
        let inode = self.inode(number)?;
        inode.lookups += 1;
        Ok(inode.stat())
    }

    /// Subtracts `lookups` from the kernel's reference count, and frees the inode if nothing refers to it any more.
    pub(crate) fn forget(&mut self, number: INodeNo, lookups: u64) {
        let Ok(inode) = self.inode(number) else { return };
        inode.lookups = inode.lookups.saturating_sub(lookups);
        if inode.lookups == 0 && inode.attributes.nlink == 0 && inode.pending_operations == 0 {
            self.inodes.remove(&number.0);
            self.sync_errors.forget(number);
            self.journal.take(number.0);
        }
    }

    fn free_if_unused(&mut self, number: INodeNo) {
        let released_lookups = 0;
        self.forget(number, released_lookups);
    }

    pub(crate) fn inode_numbers(&self) -> Vec<INodeNo> {
        self.inodes.keys().copied().map(INodeNo).collect()
    }

    /// Whether a directory has an entry; none if the directory cannot be reached itself.
    pub(crate) fn has_entry(&self, (parent, name): &Entry) -> Option<bool> {
        let directory = self.inodes.get(parent)?;
        if directory.attributes.nlink == 0 {
            return None;
        }
        Some(directory.entries.contains_key(name))
    }

    /// The path from the root under which an inode was named last.
    pub(crate) fn path(&self, number: INodeNo) -> PathBuf {
        let chain = std::iter::successors(self.inodes.get(&number.0), |inode| {
            self.inodes.get(&inode.parent.0)
        });
        let chain: Vec<_> = chain
            .take_while(|inode| inode.attributes.ino != INodeNo::ROOT)
            .take(MAX_DEPTH)
            .collect();
        chain.iter().rev().map(|inode| &inode.name).collect()
    }

    /// The path and the target of each symbolic link that leads out of the tree, which is mounted at `directory`.
    /// `real_path` is that directory without symbolic links.
    pub(crate) fn outward_links(&self, directory: &Path, real_path: &Path) -> Vec<(PathBuf, PathBuf)> {
        let resolve = |link: &Inode, root: &Path| {
            let mut resolved = root.join(self.path(link.parent));
            for component in link.target.components() {
                if component == Component::ParentDir {
                    resolved.pop();
                } else {
                    resolved.push(component);
                }
            }
            resolved
        };
        let links = self.inodes.values().filter(|inode| {
            let is_link = inode.attributes.kind == FileType::Symlink && inode.attributes.nlink > 0;
            is_link
                && [directory, real_path]
                    .into_iter()
                    .all(|root| !resolve(inode, root).starts_with(root))
        });
        links
            .map(|link| (self.path(link.attributes.ino), resolve(link, real_path)))
            .collect()
    }

    pub(crate) fn link(&mut self, number: INodeNo, parent: INodeNo, name: &OsStr) -> io::Result<()> {
        self.perform(Operation {
            inode: number.0,
            to: Some((parent.0, name.to_owned())),
            ..Operation::default()
        })
    }

    /// Removes the name of a file or of an empty directory.
    pub(crate) fn remove(&mut self, parent: INodeNo, name: &OsStr) -> io::Result<()> {
        let number = self.find(parent, name)?;
        let is_barrier = self.require_removable(number)? == FileType::Directory;
        self.perform(Operation {
            inode: number.0,
            from: Some((parent.0, name.to_owned())),
            is_barrier,
            ..Operation::default()
        })
    }

    /// The type of an inode, unless it is a directory with entries.
    fn require_removable(&mut self, number: INodeNo) -> io::Result<FileType> {
        let inode = self.inode(number)?;
        if !inode.entries.is_empty() {
            return Err(Errno::NOTEMPTY.into());
        }
        Ok(inode.attributes.kind)
    }

    /// Renames an entry. `from` and `to` are each a directory and a name in it.
    pub(crate) fn rename(&mut self, from: (INodeNo, &OsStr), to: (INodeNo, &OsStr)) -> io::Result<()> {
        let (old_parent, old_name) = from;
        let (new_parent, new_name) = to;
        let number = self.find(old_parent, old_name)?;
        let replaced = self.find(new_parent, new_name).ok();
        let replaces_directory = match replaced {
            Some(replaced) => self.require_removable(replaced)? == FileType::Directory,
            None => false,
        };
        let entry = |(parent, name): (INodeNo, &OsStr)| Some((parent.0, name.to_owned()));
        self.perform(Operation {
            inode: number.0,
            from: entry(from),
            to: entry(to),
            replaced: replaced.map(|replaced| replaced.0),
            is_barrier: old_parent != new_parent || replaces_directory,
        })
    }

    /// Applies a directory operation, and records it so that a power loss can undo it.
    fn perform(&mut self, operation: Operation) -> io::Result<()> {
        self.set_entry(operation.to.as_ref(), Some(operation.inode))?;
        self.set_entry(operation.from.as_ref(), None)?;
        for number in operation.inodes().map(INodeNo) {
            self.inode(number)?.pending_operations += 1;
            self.join_transaction(number, MetadataChange::AffectsData)?;
        }
        if let Some((parent, name)) = &operation.from {
            let path = self.path(INodeNo(*parent)).join(name);
            self.sites.note_name_removed(&path.display().to_string());
        }
        let sequence = self.names.latest_operation + 1;
        let inode = self.inode(INodeNo(operation.inode))?;
        if operation.replaced.is_some() && inode.content.has_dirty_pages() {
            inode.unsynced.replaced_other_at = Some(sequence);
        }

        let durable = self.names.record(operation);
        self.release(durable.as_slice())
    }

    pub(crate) fn undo(&mut self, operation: &Operation) -> io::Result<()> {
        self.set_entry(operation.from.as_ref(), Some(operation.inode))?;
        self.set_entry(operation.to.as_ref(), operation.replaced)
    }

    /// Points an entry at an inode, or removes it.
    fn set_entry(&mut self, entry: Option<&Entry>, number: Option<u64>) -> io::Result<()> {
        let Some((parent, name)) = entry else {
            return Ok(());
        };
        let directory = self.inode(INodeNo(*parent))?;
        directory.touch();
        let old = match number {
            Some(number) => directory.entries.insert(name.clone(), INodeNo(number)),
            None => directory.entries.remove(name),
        };
        if let Some(number) = number {
            let inode = self.inode(INodeNo(number))?;
            inode.attributes.nlink += 1;
            (inode.parent, inode.name) = (INodeNo(*parent), name.clone());
        }
        if let Some(old) = old {
            self.inode(old)?.attributes.nlink -= 1;
        }
        Ok(())
    }

    /// Frees the inodes that were kept only to undo operations that are now durable.
    fn release(&mut self, durable: &[Operation]) -> io::Result<()> {
        for number in durable.iter().flat_map(Operation::inodes).map(INodeNo) {
            self.inode(number)?.pending_operations -= 1;
            self.free_if_unused(number);
        }
        Ok(())
    }

    /// Frees everything that cannot be reached from the root. No operation may be pending.
    pub(crate) fn collect_garbage(&mut self) -> io::Result<()> {
        // Count the links afresh from the root, which leaves the unreachable inodes with none.
        for inode in self.inodes.values_mut() {
            (inode.attributes.nlink, inode.pending_operations) = (0, 0);
        }
        let mut unvisited = vec![(INodeNo::ROOT, OsString::new(), INodeNo::ROOT)];
        while let Some((parent, name, number)) = unvisited.pop() {
            let inode = self.inode(number)?;
            inode.attributes.nlink += 1;
            (inode.parent, inode.name) = (parent, name);
            unvisited.extend(
                inode
                    .entries
                    .iter()
                    .map(|(name, child)| (number, name.clone(), *child)),
            );
        }
        for number in self.inode_numbers() {
            self.free_if_unused(number);
        }
        Ok(())
    }

    /// Notes a change of an inode's metadata, which joins the journal's running transaction.
    pub(crate) fn join_transaction(&mut self, number: INodeNo, change: MetadataChange) -> io::Result<()> {
        let running = Some(self.names.transaction);
        let inode = self.inode(number)?;
        inode.sync_transaction = running;
        if change == MetadataChange::AffectsData {
            inode.datasync_transaction = running;
        }
        Ok(())
    }

    /// Changes a file. Unless `may_survive`, no power loss keeps the change.
    pub(crate) fn change(&mut self, number: INodeNo, change: Change, may_survive: bool) -> io::Result<()> {
        let (latest_operation, running_transaction) = (self.names.latest_operation, self.names.transaction);
        let inode = self.inode(number)?;
        let old_length = inode.content.length();
        change.apply(&mut inode.content)?;
        inode.touch();

        let is_resized = inode.content.length() != old_length;
        if is_resized {
            inode.unsynced.resized_at.get_or_insert(latest_operation);
        }
        let is_write = matches!(change, Change::Write { .. });
        if !is_write && change != Change::Resize(old_length) {
            inode
                .unsynced
                .reshaped_at
                .get_or_insert((latest_operation, running_transaction));
        }
        let metadata_change = if is_resized || !is_write {
            MetadataChange::AffectsData
        } else {
            MetadataChange::AttributesOnly
        };
        self.join_transaction(number, metadata_change)?;

        self.written_bytes += change.written_bytes() as u64;
        if may_survive {
            self.journal.record(number.0, change);
        }
        Ok(())
    }

    /// The scope of the sync that `thread` makes now.
    pub(crate) fn take_sync_scope(
        &mut self,
        number: INodeNo,
        thread: u32,
        is_data_only: bool,
    ) -> io::Result<Scope> {
        let inode = self.inode(number)?;
        let bytes = inode.announced_syncs.take(thread);
        // An `msync` looks like `fdatasync`. It covers the mapped pages that it wrote back, but perhaps not the other writes.
        let is_mixed = inode.unsynced.has_mapped_writes && inode.unsynced.has_plain_writes;
        if bytes.is_none() && is_data_only && is_mixed && !self.sees_msync {
            self.doubtful_sync = Some(self.path(number));
        }
        Ok(Scope { bytes, is_data_only })
    }

    /// Makes a file's content or a directory's entries durable. Returns the backing file if it has changed.
    pub(crate) fn sync(&mut self, number: INodeNo, scope: &Scope) -> io::Result<Option<File>> {
        let running_transaction = Some(self.names.transaction);
        let inode = self.inode(number)?;
        let is_directory = inode.attributes.kind == FileType::Directory;
        let awaited_transaction = if scope.is_data_only {
            inode.datasync_transaction
        } else {
            inode.sync_transaction
        };
        // ext4 forces a commit for any directory. It allocates blocks only when it writes pages back, which is now.
        let must_commit = is_directory
            || awaited_transaction == running_transaction
            || inode.content.sync_changes_metadata();

        let changed_file = if inode.content.is_clean() {
            None
        } else {
            Some(inode.content.backing_file()?)
        };
        let synced_range = match &scope.bytes {
            Some(bytes) => inode.content.sync_range(bytes)?,
            None => inode.content.sync().map(|()| None)?,
        };
        if let Some(bytes) = synced_range {
            inode.unsynced.reshaped_at = None;
            self.trace.note_range_sync(number.0);
            self.journal.forget_synced(number.0, bytes);
        } else {
            inode.unsynced = Unsynced::default();
            self.trace.note_sync_result(number.0, Fate::Synced);
            self.journal.take(number.0);
        }

        if must_commit {
            self.names.commit();
        }
        if is_directory {
            let durable = self.names.sync(number.0);
            self.release(&durable)?;
        }
        Ok(changed_file)
    }

    /// Makes everything durable.
    pub(crate) fn sync_all(&mut self) -> io::Result<()> {
        let durable = self.names.sync_all();
        self.release(&durable)?;
        for number in self.inode_numbers() {
            self.sync(number, &Scope::ALL)?;
        }
        Ok(())
    }

    /// Removes every inode, and with them the backing files.
    pub(crate) fn clear(&mut self) {
        self.inodes.clear();
    }
}
