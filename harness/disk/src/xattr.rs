//! The extended attributes of an inode. Like its mode and owner, they are durable at once.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;

use fuser::XattrFlags;
use rustix::fs::{lgetxattr, llistxattr, lsetxattr};
use rustix::io::Errno;

/// Linux's limit for one value and for the list of names (xattr(7)).
const MAX_BYTES: usize = 64 << 10;

/// The value of each attribute, by its name.
#[derive(Debug, Default)]
pub(crate) struct Xattrs(BTreeMap<Vec<u8>, Vec<u8>>);

impl Xattrs {
    pub(crate) fn get(&self, name: &[u8]) -> io::Result<Vec<u8>> {
        Ok(self.0.get(name).ok_or(Errno::NODATA)?.clone())
    }

    /// The names, each followed by a zero byte.
    pub(crate) fn list(&self) -> Vec<u8> {
        self.0
            .keys()
            .flat_map(|name| name.iter().copied().chain([0]))
            .collect()
    }

    pub(crate) fn set(&mut self, name: &[u8], value: &[u8], flags: XattrFlags) -> io::Result<()> {
        // Access control lists, which are `system.` attributes, would be stored but not enforced.
        if name.starts_with(b"system.") {
            return Err(Errno::OPNOTSUPP.into());
        }
        let exists = self.0.contains_key(name);
        if exists && flags.contains(XattrFlags::XATTR_CREATE) {
            return Err(Errno::EXIST.into());
        }
        if !exists && flags.contains(XattrFlags::XATTR_REPLACE) {
            return Err(Errno::NODATA.into());
        }
        if !exists && self.list().len() + name.len() >= MAX_BYTES {
            return Err(Errno::NOSPC.into());
        }
        self.0.insert(name.to_vec(), value.to_vec());
        Ok(())
    }

    pub(crate) fn remove(&mut self, name: &[u8]) -> io::Result<()> {
        self.0.remove(name).ok_or(Errno::NODATA)?;
        Ok(())
    }

    /// The user attributes of a file on the real disk, which may not support any.
    pub(crate) fn read(path: &Path) -> Self {
        let mut names = vec![0_u8; MAX_BYTES];
        let length = llistxattr(path, &mut names[..]).unwrap_or(0);
        let names = names[..length]
            .split(|byte| *byte == 0)
            .filter(|name| name.starts_with(b"user."));
        let pairs = names.filter_map(|name| {
            let mut value = vec![0_u8; MAX_BYTES];
            let length = lgetxattr(path, name, &mut value[..]).ok()?;
            Some((name.to_vec(), value[..length].to_vec()))
        });
        Self(pairs.collect())
    }

    /// Copies them to a file on the real disk, as far as that supports them.
    pub(crate) fn write(&self, path: &Path) {
        for (name, value) in &self.0 {
            let _unsupported = lsetxattr(path, &name[..], value, rustix::fs::XattrFlags::empty());
        }
    }
}
