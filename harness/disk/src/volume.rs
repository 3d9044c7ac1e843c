//! The state that the FUSE threads of a disk share, and the file operations with the faults applied to them.
//!
//! An operation first checks whether an injected fault makes it fail. Otherwise it is applied to the [`Tree`] and
//! counted towards the trigger. Once that has struck, changes and syncs hang until the program is killed.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::fs::File;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use fuser::{FileAttr, FileHandle, FileType, INodeNo};
use rustix::io::Errno;
use tally_core::DiskCall;

use crate::fault::{Health, Power, Refusal};
use crate::interference::Interference;
use crate::journal::Change;
use crate::redo::tear_count;
use crate::scope::Scope;
use crate::trace::Fate;
use crate::tree::{Inode, MetadataChange, Tree};
use crate::trigger::{Armed, StruckCall};

type Listing = Arc<Vec<(OsString, INodeNo, FileType)>>;

/// The progress of a power loss that waits for a call.
#[derive(Debug, Default)]
pub(crate) struct Strike {
    pub(crate) armed: Option<Armed>,
    /// The call at which the power failed. The disk accepts no further change.
    pub(crate) struck: Option<StruckCall>,
    /// Whether only the process dies, so that the pages which the kernel still writes back are kept.
    pub(crate) keeps_cache: bool,
}

#[derive(Debug)]
pub(crate) struct Volume {
    pub(crate) health: Health,
    /// The directory on the real disk. Other runs probe the disk with `statfs`, and must not wait for a long call that locks the tree.
    pub(crate) backing: Arc<File>,
    tree: Mutex<Tree>,
    /// Locked after `tree`.
    strike: Mutex<Strike>,
    /// Directory snapshots by handle, each taken when its listing began: removing names meanwhile must not hide others.
    listings: Mutex<BTreeMap<u64, Listing>>,
    whole_sync: Mutex<()>,
}

impl Volume {
    pub(crate) fn new(tree: Tree) -> Self {
        Self {
            health: Health::default(),
            backing: Arc::clone(&tree.directory),
            tree: Mutex::new(tree),
            listings: Mutex::default(),
            strike: Mutex::default(),
            whole_sync: Mutex::default(),
        }
    }

    pub(crate) fn tree(&self) -> MutexGuard<'_, Tree> {
        self.tree.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn strike_state(&self) -> MutexGuard<'_, Strike> {
        self.strike.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Held during a `sync` or `syncfs`. Unlike a call through FUSE, these do not keep a killed program from exiting, so a power
    /// loss must wait for them itself.
    pub(crate) fn lock_file_system_sync(&self) -> MutexGuard<'_, ()> {
        self.whole_sync.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records a call, and cuts the power if the trigger waits for it. `tears` is the number of ways in which a power
    /// loss can leave the call partly done.
    fn record_call(
        &self,
        tree: &mut Tree,
        call: DiskCall,
        number: INodeNo,
        path: &str,
        fate: Fate,
        tears: usize,
    ) {
        let mut strike = self.strike_state();
        if strike.struck.is_some() {
            return;
        }

        let fired = strike
            .armed
            .take_if(|armed| armed.count(call, path, tree.sites.moment));
        let pending_names = tree.names.latest_operation - tree.names.last_committed;
        tree.sites
            .count_call(call, path, pending_names, tears, fired.is_some());
        tree.trace.record(call, path, fate);

        if let Some(armed) = fired {
            strike.struck = Some(StruckCall {
                call,
                inode: number,
                path: path.to_owned(),
            });
            self.health.set_power(Power::Failing);
            (armed.on_strike)();
        }
    }

    /// How a call fails, if an error is aimed at it.
    fn refusal(&self, call: DiskCall, path: &str) -> Option<Refusal> {
        let mut tree = self.tree();
        let refusal = self.health.count_and_refuse(call, path, tree.sites.moment)?;
        let (pending_names, tears, is_struck) = (0, 0, true);
        tree.sites.count_call(call, path, pending_names, tears, is_struck);
        tree.sites.has_failed = true;
        Some(refusal)
    }

    fn record_failure(&self, call: DiskCall, path: &str, error: io::Error) -> io::Error {
        let mut tree = self.tree();
        tree.sites.has_failed = true;
        tree.trace.record(call, path, Fate::Failed);
        error
    }

    /// Fails if an error is aimed at this call.
    fn check_injected_error(&self, call: DiskCall, path: &str) -> io::Result<()> {
        match self.refusal(call, path) {
            Some(refusal) => Err(self.record_failure(call, path, refusal.error.into())),
            None => Ok(()),
        }
    }

    fn path(&self, number: INodeNo) -> String {
        self.tree().path(number).display().to_string()
    }

    /// After a trigger has struck, blocks until the program is killed, and fails.
    fn require_unstruck(&self) -> io::Result<()> {
        let is_struck = self.strike_state().struck.is_some();
        if is_struck {
            self.health.require_power()
        } else {
            Ok(())
        }
    }

    /// The tree, for a change that is not to a file's content.
    pub(crate) fn writable_tree(&self) -> io::Result<MutexGuard<'_, Tree>> {
        self.require_unstruck().map(|()| self.tree())
    }

    fn listings(&self) -> MutexGuard<'_, BTreeMap<u64, Listing>> {
        self.listings.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Gives a name to the inode that `inode` makes or finds.
    pub(crate) fn add_entry(
        &self,
        parent: INodeNo,
        name: &OsStr,
        inode: impl FnOnce(&mut Tree) -> io::Result<&mut Inode>,
    ) -> io::Result<FileAttr> {
        self.change_name(DiskCall::Create, parent, name, |tree| {
            let number = inode(tree)?.attributes.ino;
            tree.link(number, parent, name)?;
            tree.look_up(parent, name)
        })
    }

    /// Performs a directory operation. A trigger strikes just after it.
    pub(crate) fn change_name<T>(
        &self,
        call: DiskCall,
        parent: INodeNo,
        name: &OsStr,
        operation: impl FnOnce(&mut Tree) -> io::Result<T>,
    ) -> io::Result<T> {
        let path = self.tree().path(parent).join(name).display().to_string();
        self.check_injected_error(call, &path)?;

        let mut tree = self.writable_tree()?;
        let result = operation(&mut tree)?;
        let fate = Fate::DirectoryOperation(tree.names.latest_operation);
        // A directory operation is atomic, so it cannot be torn.
        let tears = 0;
        self.record_call(&mut tree, call, parent, &path, fate, tears);
        drop(tree);

        // The operation took effect, so it succeeds even after a strike: the kernel's cache of names must agree with the tree.
        let _killed = self.require_unstruck();
        Ok(result)
    }

    /// Changes a file's content. `call` is the call and path that triggers match; without it, none can strike.
    pub(crate) fn change(
        &self,
        number: INodeNo,
        change: Change,
        call: Option<(DiskCall, &str)>,
    ) -> io::Result<()> {
        let mut tree = self.tree();
        let strike = self.strike_state();
        let may_survive = strike.struck.is_none() || strike.keeps_cache;
        drop(strike);

        let tears = tear_count(&change);
        if let Err(error) = tree.change(number, change, may_survive) {
            if matches!(Errno::from_io_error(&error), Some(Errno::NOSPC | Errno::DQUOT)) {
                tree.note_interference(Interference::RealDiskFull);
            }
            return Err(error);
        }
        if let Some((call, path)) = call {
            self.record_call(&mut tree, call, number, path, Fate::Unsynced(number.0), tears);
        }
        drop(tree);

        // The change succeeds even after a strike. Otherwise the kernel would remember a failed write-back,
        // and report it to the restarted program.
        let _killed = self.require_unstruck();
        Ok(())
    }

    pub(crate) fn truncate(&self, number: INodeNo, length: u64) -> io::Result<()> {
        let path = self.path(number);
        self.check_injected_error(DiskCall::Truncate, &path)?;
        self.change(number, Change::Resize(length), Some((DiskCall::Truncate, &path)))
    }

    /// Returns how many bytes were written. A write-back of mapped pages is never short, because no program would learn of it.
    pub(crate) fn write(
        &self,
        number: INodeNo,
        offset: u64,
        bytes: &[u8],
        is_write_back: bool,
    ) -> io::Result<usize> {
        let path = self.path(number);
        let length = match self.refusal(DiskCall::Write, &path) {
            Some(refusal) if refusal.is_short && !is_write_back && bytes.len() > 1 => Ok(bytes.len() / 2),
            Some(refusal) => Err(refusal.error.into()),
            None => self.health.before_write().map(|()| bytes.len()),
        };
        let length = length.map_err(|error| self.record_failure(DiskCall::Write, &path, error))?;

        let bytes = bytes[..length].to_vec();
        self.change(
            number,
            Change::Write { offset, bytes },
            Some((DiskCall::Write, &path)),
        )?;
        Ok(length)
    }

    /// Extends a file to at least `min_length` bytes. The kernel holds the inode's lock meanwhile.
    pub(crate) fn allocate(&self, number: INodeNo, min_length: u64) -> io::Result<()> {
        self.health.before_write()?;
        let mut tree = self.tree();
        tree.join_transaction(number, MetadataChange::AffectsData)?;
        let content = &tree.inode(number)?.content;
        let change = if min_length > content.length() {
            Change::Resize(min_length)
        } else if min_length > content.intact_length() {
            Change::Allocate(min_length)
        } else {
            return Ok(());
        };
        drop(tree);
        self.change(number, change, None)
    }

    /// Syncs a file or a directory. Changed data is synced on the real disk too, so that it takes the program a realistic time.
    pub(crate) fn sync(&self, number: INodeNo, thread: u32, is_data_only: bool) -> io::Result<()> {
        let scope = self.tree().take_sync_scope(number, thread, is_data_only)?;
        if let Err(error) = self.begin_sync(number, &[number], &scope) {
            self.tree().inode(number)?.announced_syncs.cancel(thread);
            return Err(error);
        }
        let changed = self.tree().sync(number, &scope)?;
        changed.map_or(Ok(()), |backing_file| backing_file.sync_data())
    }

    /// Like [`Self::sync`], but also fails if the descriptor with this `handle` has not yet learned of an earlier failure.
    pub(crate) fn sync_file(
        &self,
        number: INodeNo,
        handle: FileHandle,
        thread: u32,
        is_data_only: bool,
    ) -> io::Result<()> {
        let synced = self.sync(number, thread, is_data_only);
        let mut tree = self.tree();
        // Taken even if this sync failed, so that the descriptor does not get the same failure twice.
        if tree.sync_errors.take_unreported(number, handle) && synced.is_ok() {
            tree.sync_errors.last_repeated_at = Some(Instant::now());
            tree.inode(number)?.announced_syncs.cancel(thread);
            return Err(Errno::IO.into());
        }
        synced
    }

    /// Syncs the file system. Faults know it as a sync of the root.
    pub(crate) fn sync_all(&self) -> io::Result<()> {
        let numbers = self.tree().inode_numbers();
        self.begin_sync(INodeNo::ROOT, &numbers, &Scope::ALL)?;
        self.tree().sync_all()
    }

    /// Lets the faults delay, fail or strike a sync of `number` that writes the pages of `files`.
    fn begin_sync(&self, number: INodeNo, files: &[INodeNo], scope: &Scope) -> io::Result<()> {
        let path = self.path(number);
        let allowed = self
            .health
            .before_sync()
            .map_err(|error| self.record_failure(DiskCall::Sync, &path, error));
        let allowed = allowed.and_then(|()| self.check_injected_error(DiskCall::Sync, &path));

        let mut tree = self.tree();
        if allowed.is_err() {
            drop_dirty_pages(&mut tree, files, scope);
            return allowed;
        }

        let tears = tree.inode(number)?.content.dirty_page_count();
        self.record_call(
            &mut tree,
            DiskCall::Sync,
            number,
            &path,
            Fate::Unsynced(number.0),
            tears,
        );
        drop(tree);
        self.health.require_power()
    }

    pub(crate) fn open_listing(&self) -> FileHandle {
        let mut listings = self.listings();
        let handle = listings.last_key_value().map_or(0, |(last, _)| last + 1);
        listings.insert(handle, Listing::default());
        FileHandle(handle)
    }

    /// The names in a directory; `refreshes` takes a new snapshot, for when a listing begins or is rewound.
    pub(crate) fn listing(
        &self,
        directory: INodeNo,
        handle: FileHandle,
        refreshes: bool,
    ) -> io::Result<Listing> {
        if refreshes {
            let mut tree = self.tree();
            let inode = tree.inode(directory)?;
            let dots = [(".".into(), directory), ("..".into(), inode.parent)];
            let names = dots.into_iter().chain(inode.entries.clone());
            let rows = names.map(|(name, number)| Ok((name, number, tree.inode(number)?.attributes.kind)));
            let rows = rows.collect::<io::Result<_>>()?;
            self.listings().insert(handle.0, Arc::new(rows));
        }
        Ok(self.listings().get(&handle.0).cloned().unwrap_or_default())
    }

    pub(crate) fn close_listing(&self, handle: FileHandle) {
        self.listings().remove(&handle.0);
    }
}

/// Applies a failed sync to `files`: their dirty pages within `scope` are marked clean without being written.
fn drop_dirty_pages(tree: &mut Tree, files: &[INodeNo], scope: &Scope) {
    for &file in files {
        // A removed file may have been freed meanwhile.
        if let Ok(inode) = tree.inode(file) {
            let dirty_pages = inode.content.dirty_page_count();
            inode.content.fail_sync(scope.bytes.as_ref());
            if inode.content.dirty_page_count() < dirty_pages {
                tree.sync_errors.note_failure(file);
            }
            tree.trace.note_sync_result(file.0, Fate::Dropped);
        }
    }
}
