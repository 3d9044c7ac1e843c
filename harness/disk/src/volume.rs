//! What the threads of a disk share: its files, its health, and the directories that are being listed.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use fuser::{FileAttr, FileHandle, FileType, INodeNo};
use tally_core::DiskCall;

use crate::fault::{Health, Power, Refusal};
use crate::journal::Change;
use crate::trace::Fate;
use crate::tree::{Inode, Tree};
use crate::trigger::Armed;

type Listing = Arc<Vec<(OsString, INodeNo, FileType)>>;

/// The progress of a power loss that waits for a call.
#[derive(Debug, Default)]
pub(crate) struct Strike {
    pub(crate) armed: Option<Armed>,
    /// The call at which the power failed, with its inode and path. The disk accepts no further change.
    pub(crate) struck: Option<(DiskCall, INodeNo, String)>,
    /// Whether only the process dies, so that the pages which the kernel still writes back are kept.
    pub(crate) keeps_cache: bool,
}

#[derive(Debug)]
pub(crate) struct Volume {
    pub(crate) health: Health,
    tree: Mutex<Tree>,
    /// Locked after `tree`.
    strike: Mutex<Strike>,
    /// Directory snapshots by handle, each taken when its listing began: removing names meanwhile must not hide others.
    listings: Mutex<BTreeMap<u64, Listing>>,
}

impl Volume {
    pub(crate) fn new(tree: Tree) -> Self {
        Self {
            health: Health::default(),
            tree: Mutex::new(tree),
            listings: Mutex::default(),
            strike: Mutex::default(),
        }
    }

    pub(crate) fn tree(&self) -> MutexGuard<'_, Tree> {
        self.tree.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn strike(&self) -> MutexGuard<'_, Strike> {
        self.strike.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records a call, and cuts the power if the trigger waits for it.
    fn count(&self, tree: &mut Tree, call: DiskCall, number: INodeNo, path: &str, fate: Fate, tears: usize) {
        let mut strike = self.strike();
        if strike.struck.is_some() {
            return;
        }

        let armed = strike
            .armed
            .take_if(|armed| armed.count(call, path, tree.sites.moment));
        let pending_names = tree.names.latest - tree.names.committed;
        tree.sites
            .count(call, path, pending_names, tears, armed.is_some());
        tree.trace.record(call, path, fate);

        if let Some(armed) = armed {
            strike.struck = Some((call, number, path.to_owned()));
            self.health.set_power(Power::Failing);
            (armed.on_strike)();
        }
    }

    /// How a call fails, if an error is aimed at it.
    fn refusal(&self, call: DiskCall, path: &str) -> Option<Refusal> {
        let mut tree = self.tree();
        let refusal = self.health.refusal(call, path, tree.sites.moment)?;
        tree.sites.count(call, path, 0, 0, true);
        tree.sites.has_failed = true;
        Some(refusal)
    }

    /// Records that a call fails.
    fn fail(&self, call: DiskCall, path: &str, error: io::Error) -> io::Error {
        let mut tree = self.tree();
        tree.sites.has_failed = true;
        tree.trace.record(call, path, Fate::Failed);
        error
    }

    /// Fails if an error is aimed at this call.
    fn admit(&self, call: DiskCall, path: &str) -> io::Result<()> {
        match self.refusal(call, path) {
            Some(refusal) => Err(self.fail(call, path, refusal.error.into())),
            None => Ok(()),
        }
    }

    fn path(&self, number: INodeNo) -> String {
        self.tree().path(number).display().to_string()
    }

    /// After a trigger has struck, blocks until the program is killed, and fails.
    fn require_unstruck(&self) -> io::Result<()> {
        let is_struck = self.strike().struck.is_some();
        if is_struck {
            self.health.require_power()
        } else {
            Ok(())
        }
    }

    /// The tree, for a change that is not to a file's content.
    pub(crate) fn writable(&self) -> io::Result<MutexGuard<'_, Tree>> {
        self.require_unstruck().map(|()| self.tree())
    }

    fn listings(&self) -> MutexGuard<'_, BTreeMap<u64, Listing>> {
        self.listings.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Gives a name to the inode that `inode` makes or finds.
    pub(crate) fn add(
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
        self.admit(call, &path)?;

        let mut tree = self.writable()?;
        let result = operation(&mut tree)?;
        let fate = Fate::Named(tree.names.latest);
        self.count(&mut tree, call, parent, &path, fate, 0);
        drop(tree);

        // It has happened, and the kernel's cache of names must agree.
        let _killed = self.require_unstruck();
        Ok(result)
    }

    /// Changes a file's content. `call` is what triggers know it as, with the path.
    pub(crate) fn change(
        &self,
        number: INodeNo,
        change: Change,
        call: Option<(DiskCall, &str)>,
    ) -> io::Result<()> {
        let mut tree = self.tree();
        let strike = self.strike();
        let has_power = strike.struck.is_none() || strike.keeps_cache;
        drop(strike);

        let tears = change.tears();
        tree.change(number, change, has_power)?;
        if let Some((call, path)) = call {
            self.count(&mut tree, call, number, path, Fate::Unsynced(number.0), tears);
        }
        drop(tree);

        // The kernel would remember a failed write-back, and report it to the restarted program.
        let _killed = self.require_unstruck();
        Ok(())
    }

    pub(crate) fn truncate(&self, number: INodeNo, length: u64) -> io::Result<()> {
        let path = self.path(number);
        self.admit(DiskCall::Truncate, &path)?;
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
        let length = length.map_err(|error| self.fail(DiskCall::Write, &path, error))?;

        let bytes = bytes[..length].to_vec();
        self.change(
            number,
            Change::Write { offset, bytes },
            Some((DiskCall::Write, &path)),
        )?;
        Ok(length)
    }

    /// Extends a file to at least `least` bytes. The kernel holds the inode's lock meanwhile.
    pub(crate) fn allocate(&self, number: INodeNo, least: u64) -> io::Result<()> {
        self.health.before_write()?;
        let length = self.tree().inode(number)?.content.length();
        if least > length {
            self.change(number, Change::Resize(least), None)
        } else {
            Ok(())
        }
    }

    /// Syncs a file or a directory. Changed data is synced on the real disk too, so that it takes the program a realistic time.
    pub(crate) fn sync(&self, number: INodeNo) -> io::Result<()> {
        let path = self.path(number);
        let allowed = self
            .health
            .before_sync()
            .map_err(|error| self.fail(DiskCall::Sync, &path, error));
        if let Err(error) = allowed.and_then(|()| self.admit(DiskCall::Sync, &path)) {
            let mut tree = self.tree();
            tree.inode(number)?.content.fail_sync();
            tree.trace.settle(number.0, Fate::Dropped);
            return Err(error);
        }

        let pages = self.tree().inode(number)?.content.dirty_pages();
        self.count(
            &mut self.tree(),
            DiskCall::Sync,
            number,
            &path,
            Fate::Unsynced(number.0),
            pages,
        );
        self.health.require_power()?;
        let changed = self.tree().sync(number)?;
        changed.map_or(Ok(()), |real| real.sync_data())
    }

    pub(crate) fn open_listing(&self) -> FileHandle {
        let mut listings = self.listings();
        let handle = listings.last_key_value().map_or(0, |(last, _)| last + 1);
        listings.insert(handle, Listing::default());
        FileHandle(handle)
    }

    /// The names in a directory; `anew` rereads them, for when a listing begins or is rewound.
    pub(crate) fn listing(&self, directory: INodeNo, handle: FileHandle, anew: bool) -> io::Result<Listing> {
        if anew {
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
