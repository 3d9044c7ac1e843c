//! Inodes and their names. A name is durable as soon as it is created: a power loss discards only file contents.
//!
//! The kernel checks permissions, file types and loops before it calls (`fs/namei.c`), so only what it cannot know is checked
//! here.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::fs::File;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::SystemTime;

use fuser::{FileAttr, FileType, INodeNo, Owner};
use rustix::io::Errno;
use serde::{Deserialize, Serialize};

use crate::content::Content;

/// The data that a power loss discarded.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Loss {
    /// Bytes that were ever written to the disk.
    pub written: u64,
    /// Bytes that were not synced, and are lost.
    pub bytes: u64,
    /// The number of files that lost bytes.
    pub files: u64,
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
    /// The kernel's reference count. An unlinked file lives until it drops to zero.
    lookups: u64,
}

impl Inode {
    pub(crate) fn stat(&self) -> FileAttr {
        let size = self.content.length() + self.target.as_os_str().len() as u64;
        FileAttr {
            size,
            blocks: size.div_ceil(512),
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
    newest: u64,
    written: u64,
}

impl Tree {
    /// An empty tree, whose root only `owner` may enter.
    pub(crate) fn new(directory: File, owner: Owner) -> Self {
        let mut tree = Self {
            directory: Arc::new(directory),
            inodes: BTreeMap::new(),
            newest: 0,
            written: 0,
        };
        tree.make(FileType::Directory, 0o700, owner).attributes.nlink = 1;
        tree
    }

    pub(crate) fn inode(&mut self, number: INodeNo) -> io::Result<&mut Inode> {
        Ok(self.inodes.get_mut(&number.0).ok_or(Errno::NOENT)?)
    }

    /// A new inode, without a name yet.
    pub(crate) fn make(&mut self, kind: FileType, mode: u32, owner: Owner) -> &mut Inode {
        self.newest += 1;
        let (number, now) = (self.newest, SystemTime::now());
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

    /// The kernel gives up references.
    pub(crate) fn forget(&mut self, number: INodeNo, lookups: u64) {
        let Ok(inode) = self.inode(number) else { return };
        inode.lookups = inode.lookups.saturating_sub(lookups);
        if inode.lookups == 0 && inode.attributes.nlink == 0 {
            self.inodes.remove(&number.0);
        }
    }

    pub(crate) fn link(&mut self, number: INodeNo, parent: INodeNo, name: &OsStr) -> io::Result<()> {
        let inode = self.inode(number)?;
        inode.attributes.nlink += 1;
        inode.parent = parent;
        let directory = self.inode(parent)?;
        directory.entries.insert(name.to_owned(), number);
        directory.touch();
        Ok(())
    }

    /// Removes the name of a file or of an empty directory.
    pub(crate) fn remove(&mut self, parent: INodeNo, name: &OsStr) -> io::Result<()> {
        let number = self.find(parent, name)?;
        if !self.inode(number)?.entries.is_empty() {
            return Err(Errno::NOTEMPTY.into());
        }
        self.unlink(number, parent, name)
    }

    fn unlink(&mut self, number: INodeNo, parent: INodeNo, name: &OsStr) -> io::Result<()> {
        let directory = self.inode(parent)?;
        directory.entries.remove(name);
        directory.touch();
        self.inode(number)?.attributes.nlink -= 1;
        self.forget(number, 0);
        Ok(())
    }

    pub(crate) fn rename(&mut self, from: (INodeNo, &OsStr), to: (INodeNo, &OsStr)) -> io::Result<()> {
        let number = self.find(from.0, from.1)?;
        if self.find(to.0, to.1).is_ok() {
            self.remove(to.0, to.1)?;
        }
        self.link(number, to.0, to.1)?;
        self.unlink(number, from.0, from.1)
    }

    pub(crate) fn write(&mut self, number: INodeNo, offset: u64, bytes: &[u8]) -> io::Result<()> {
        let inode = self.inode(number)?;
        inode.content.write(offset, bytes)?;
        inode.touch();
        self.written += bytes.len() as u64;
        Ok(())
    }

    /// Removes every inode, and with them the backing files.
    pub(crate) fn clear(&mut self) {
        self.inodes.clear();
    }

    /// Restores every file to its last sync.
    pub(crate) fn roll_back(&mut self) -> io::Result<Loss> {
        let mut loss = Loss {
            written: self.written,
            ..Loss::default()
        };
        for inode in self
            .inodes
            .values_mut()
            .filter(|inode| inode.attributes.nlink > 0)
        {
            let bytes = inode.content.roll_back()?;
            loss.bytes += bytes;
            loss.files += u64::from(bytes > 0);
        }
        Ok(loss)
    }
}
