//! Turns the files of a disk into ordinary files, so that they outlive the mount.

use std::fs::Permissions;
use std::io;
use std::os::unix::fs::{PermissionsExt as _, lchown, symlink};
use std::path::Path;

use fuser::{FileType, INodeNo};

use crate::tree::Tree;

/// Recreates the tree at `destination`, which must be on the file system under the mount. Contents are linked, not copied. Sockets and
/// named pipes hold no data and are left out.
pub(crate) fn export(tree: &mut Tree, destination: &Path) -> io::Result<()> {
    let mut unvisited = vec![(INodeNo::ROOT, destination.to_owned())];
    while let Some((number, path)) = unvisited.pop() {
        let inode = tree.inode(number)?;
        let attributes = inode.attributes;
        let mode = u32::from(attributes.perm) & 0o777;
        match attributes.kind {
            FileType::Directory => {
                std::fs::create_dir(&path)?;
                // Writable, because its entries are still to come.
                std::fs::set_permissions(&path, Permissions::from_mode(mode | 0o700))?;
                let entries = inode.entries.iter();
                unvisited.extend(entries.map(|(name, number)| (*number, path.join(name))));
            }
            FileType::RegularFile => {
                inode.content.link(&path)?;
                std::fs::set_permissions(&path, Permissions::from_mode(mode | 0o600))?;
            }
            FileType::Symlink => symlink(&inode.target, &path)?,
            _ => continue,
        }
        inode.xattrs.write(&path);
        // Only root may give files away, and only under root do programs run as other users.
        let _not_root = lchown(&path, Some(attributes.uid), Some(attributes.gid));
    }
    Ok(())
}
