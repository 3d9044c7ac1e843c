//! What the threads of a disk share: its files, its health, and the directories that are being listed.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use fuser::{FileAttr, FileHandle, FileType, INodeNo};

use crate::fault::Health;
use crate::tree::{Inode, Tree};

type Listing = Arc<Vec<(OsString, INodeNo, FileType)>>;

#[derive(Debug)]
pub(crate) struct Volume {
    pub(crate) health: Health,
    tree: Mutex<Tree>,
    /// Directory snapshots by handle, each taken when its listing began: removing names meanwhile must not hide others.
    listings: Mutex<BTreeMap<u64, Listing>>,
}

impl Volume {
    pub(crate) fn new(tree: Tree) -> Self {
        Self {
            health: Health::default(),
            tree: Mutex::new(tree),
            listings: Mutex::default(),
        }
    }

    pub(crate) fn tree(&self) -> MutexGuard<'_, Tree> {
        self.tree.lock().unwrap_or_else(PoisonError::into_inner)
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
        self.health.before_write()?;
        let mut tree = self.tree();
        let number = inode(&mut tree)?.attributes.ino;
        tree.link(number, parent, name)?;
        tree.look_up(parent, name)
    }

    pub(crate) fn write(&self, number: INodeNo, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.health.before_write()?;
        self.tree().write(number, offset, bytes)
    }

    /// Extends a file to at least `least` bytes.
    pub(crate) fn allocate(&self, number: INodeNo, least: u64) -> io::Result<()> {
        self.health.before_write()?;
        let mut tree = self.tree();
        let content = &mut tree.inode(number)?.content;
        content.resize(content.length().max(least))
    }

    /// Syncs the real disk too, so that a sync takes the program a realistic time.
    pub(crate) fn sync(&self, number: INodeNo) -> io::Result<()> {
        if let Err(error) = self.health.before_sync() {
            self.tree().inode(number)?.content.fail_sync();
            return Err(error);
        }
        self.health.require_power()?;
        let real = self.tree().inode(number)?.content.sync()?;
        real.sync_data()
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
