//! Turns the ordinary files of a directory into the synced files of a disk.

use std::collections::BTreeMap;
use std::fs::{self, File, Metadata};
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use fuser::{FileType, INodeNo, Owner};

use crate::tree::Tree;
use crate::xattr::Xattrs;

/// The directory under the mount that holds the contents.
pub(crate) const BACKING: &str = ".tally-disk";

fn owner(metadata: &Metadata) -> Owner {
    Owner {
        uid: metadata.uid(),
        gid: metadata.gid(),
        supplementary_gid: None,
    }
}

/// Moves everything in `directory` into a new tree. Only [`BACKING`] is left there.
pub(crate) fn import(directory: &Path) -> io::Result<Tree> {
    let backing = directory.join(BACKING);
    let root = directory.metadata()?;
    fs::create_dir(&backing)?;
    let mut tree = Tree::new(File::open(&backing)?, root.mode(), owner(&root));
    let mut unvisited = vec![(INodeNo::ROOT, directory.to_owned())];
    let mut emptied = Vec::new();
    // Maps inode numbers of the real disk to those of the tree, so that hard links stay one file.
    let mut imported = BTreeMap::new();
    while let Some((parent, path)) = unvisited.pop() {
        // Listed in full first, because the loop removes entries.
        for entry in fs::read_dir(path)?.collect::<io::Result<Vec<_>>>()? {
            let (path, metadata) = (entry.path(), entry.metadata()?);
            if path == backing {
                continue;
            }
            let number = match imported.get(&metadata.ino()) {
                Some(number) => {
                    fs::remove_file(&path)?;
                    *number
                }
                None => adopt(&mut tree, &path, &metadata)?,
            };
            imported.insert(metadata.ino(), number);
            tree.link(number, parent, &entry.file_name())?;
            if metadata.is_dir() {
                unvisited.push((number, path.clone()));
                emptied.push(path);
            }
        }
    }
    // In reverse, so that children are removed before their parents.
    emptied.iter().rev().try_for_each(fs::remove_dir)?;
    Ok(tree)
}

/// Makes an inode of `path`, which is gone afterwards unless it is a directory.
fn adopt(tree: &mut Tree, path: &Path, metadata: &Metadata) -> io::Result<INodeNo> {
    let kind = FileType::from_std(metadata.file_type()).ok_or(io::ErrorKind::Unsupported)?;
    let inode = tree.new_inode(kind, metadata.mode(), owner(metadata));
    inode.attributes.mtime = metadata.modified()?;
    inode.xattrs = Xattrs::read(path);
    match kind {
        FileType::Directory => {}
        FileType::RegularFile => inode.content.adopt(path, metadata.len())?,
        FileType::Symlink => {
            inode.target = fs::read_link(path)?;
            fs::remove_file(path)?;
        }
        _ => fs::remove_file(path)?,
    }
    Ok(inode.attributes.ino)
}
