//! The WASI calls on a function's read-only files, which are preopened as `/`. All their times are 0, and none is a link.

use std::sync::Arc;

use super::{BADF, FILESTAT_BYTES, INVAL, MAX_ELEMENTS, Parameters, Stop};
use crate::files::{Files, Node};
use crate::limits::{MAX_OPEN_FILES, MAX_PATH_BYTES};
use crate::memory::Memory;

/// The descriptor of `/`, which is the first after the three streams.
pub(super) const ROOT: usize = 3;

const ISDIR: Stop = Stop::Errno(31);
const MFILE: Stop = Stop::Errno(33);
const NAMETOOLONG: Stop = Stop::Errno(37);
const NOENT: Stop = Stop::Errno(44);
const NOTDIR: Stop = Stop::Errno(54);
const ROFS: Stop = Stop::Errno(69);

pub(super) type FileSyscall = fn(&mut FileSystem, &mut Memory<'_>, Parameters) -> Result<(), Stop>;

struct OpenFile {
    path: Vec<u8>,
    position: usize,
}

/// The files, and those of them that a guest has open.
pub(super) struct FileSystem {
    files: Arc<Files>,
    /// By descriptor, from [`ROOT`] on.
    open: Vec<Option<OpenFile>>,
    /// When every file seems to have been written: at the start of the call. With a fixed time, a web framework would tell a
    /// client that a file is unchanged after a deployment has changed it.
    written: u64,
}

impl FileSystem {
    pub(super) fn new(files: Arc<Files>, written: u64) -> Self {
        let root = OpenFile {
            path: Vec::new(),
            position: 0,
        };
        Self {
            files,
            open: vec![Some(root)],
            written,
        }
    }

    /// The implementation of an import, for when its first parameter is the descriptor of a file.
    pub(super) fn find_syscall(name: &str) -> Option<FileSyscall> {
        Some(match name {
            // A `prestat` is the tag 0 of a directory, and the length of its name.
            "fd_prestat_get" => |_, memory, [fd, result_address, ..]| match fd {
                ROOT => Ok(memory.write(result_address, &[0, 0, 0, 0, 1, 0, 0, 0])?),
                _ => Err(BADF),
            },
            "fd_prestat_dir_name" => |_, memory, [fd, address, capacity, ..]| match (fd, capacity) {
                (ROOT, 0) => Err(NAMETOOLONG),
                (ROOT, _) => Ok(memory.write(address, b"/")?),
                _ => Err(BADF),
            },
            "path_open" => Self::path_open,
            "path_filestat_get" => |this, memory, [fd, _, address, length, result_address, ..]| {
                let (path, node) = this.look_up(fd, memory.slice(address, length)?)?;
                write_filestat(memory, result_address, &path, node, this.written)
            },
            "path_readlink" => |this, memory, [fd, address, length, ..]| {
                this.look_up(fd, memory.slice(address, length)?).and(Err(INVAL))
            },
            "fd_filestat_get" => |this, memory, [fd, result_address, ..]| {
                let (file, node) = this.get(fd)?;
                write_filestat(memory, result_address, &file.path, node, this.written)
            },
            "fd_fdstat_get" => |this, memory, [fd, result_address, ..]| {
                // wasi-libc asks only for rights that the directory has. With all of them, its wish to write can be refused.
                const ALL_RIGHTS: u64 = (1 << 30) - 1;
                let fdstat = [file_type(this.get(fd)?.1), ALL_RIGHTS, ALL_RIGHTS];
                Ok(memory.write(result_address, fdstat.map(u64::to_le_bytes).as_flattened())?)
            },
            "fd_fdstat_set_flags" | "fd_advise" => |this, _, [fd, ..]| this.get(fd).map(drop),
            "fd_read" => |this, memory, [fd, iovecs_address, count, result_address, ..]| {
                let start = this.get(fd)?.0.position;
                let end = this.read(memory, fd, iovecs_address, count, start)?;
                this.set_position(fd, end);
                Ok(memory.write_size(result_address, end - start)?)
            },
            "fd_pread" => |this, memory, [fd, iovecs_address, count, start, result_address, ..]| {
                let end = this.read(memory, fd, iovecs_address, count, start)?;
                Ok(memory.write_size(result_address, end - start)?)
            },
            "fd_seek" => Self::fd_seek,
            "fd_tell" => |this, memory, [fd, result_address, ..]| {
                let position = this.get(fd)?.0.position as u64;
                Ok(memory.write(result_address, &position.to_le_bytes())?)
            },
            "fd_readdir" => Self::fd_readdir,
            "fd_close" => |this, _, [fd, ..]| {
                this.get(fd)?;
                this.open[fd - ROOT] = None;
                Ok(())
            },
            _ if name.starts_with("path_") => |this, _, [fd, ..]| this.get(fd).and(Err(ROFS)),
            _ => return None,
        })
    }

    fn get(&self, fd: usize) -> Result<(&OpenFile, Node<'_>), Stop> {
        let file = self.open.get(fd - ROOT).and_then(Option::as_ref).ok_or(BADF)?;
        Ok((file, self.files.find(&file.path).ok_or(BADF)?))
    }

    fn set_position(&mut self, fd: usize, position: usize) {
        if let Some(Some(file)) = self.open.get_mut(fd - ROOT) {
            file.position = position;
        }
    }

    /// The whole path of `relative` in the directory `fd`, and what is there. As in POSIX, the parent of `/` is itself.
    fn look_up(&self, fd: usize, relative: &[u8]) -> Result<(Vec<u8>, Node<'_>), Stop> {
        if relative.len() > MAX_PATH_BYTES {
            return Err(NAMETOOLONG);
        }
        let (directory, mut node) = self.get(fd)?;
        let mut path = directory.path.clone();
        for name in relative.split(|byte| *byte == b'/') {
            if node != Node::Directory {
                return Err(NOTDIR);
            }
            match name {
                b"" | b"." => continue,
                b".." => path.truncate(path.iter().rposition(|byte| *byte == b'/').unwrap_or(0)),
                _ if path.is_empty() => path.extend(name),
                _ => path.extend([b"/", name].concat()),
            }
            node = self.files.find(&path).ok_or(NOENT)?;
        }
        Ok((path, node))
    }

    fn path_open(
        &mut self,
        memory: &mut Memory<'_>,
        [fd, _, address, length, open_flags, rights, _, _, result_address]: Parameters,
    ) -> Result<(), Stop> {
        const CREATE_OR_TRUNCATE: usize = 1 | 8;
        const ONLY_DIRECTORY: usize = 2;
        const RIGHT_TO_WRITE: usize = 1 << 6;
        if open_flags & CREATE_OR_TRUNCATE != 0 || rights & RIGHT_TO_WRITE != 0 {
            return Err(ROFS);
        }
        let (path, node) = self.look_up(fd, memory.slice(address, length)?)?;
        if open_flags & ONLY_DIRECTORY != 0 && node != Node::Directory {
            return Err(NOTDIR);
        }

        let slot = self.open.iter().position(Option::is_none);
        let slot = slot.unwrap_or(self.open.len());
        if slot == MAX_OPEN_FILES {
            return Err(MFILE);
        }
        memory.write_size(result_address, ROOT + slot)?;
        if slot == self.open.len() {
            self.open.push(None);
        }
        self.open[slot] = Some(OpenFile { path, position: 0 });
        Ok(())
    }

    /// Fills buffers from `position` on, and returns the position after what it has read.
    fn read(
        &self,
        memory: &mut Memory<'_>,
        fd: usize,
        iovecs_address: usize,
        count: usize,
        position: usize,
    ) -> Result<usize, Stop> {
        let Node::File(content) = self.get(fd)?.1 else {
            return Err(ISDIR);
        };
        let rest = content.get(position..).unwrap_or_default();
        Ok(position + memory.scatter(iovecs_address, count.min(MAX_ELEMENTS), rest)?)
    }

    fn fd_seek(
        &mut self,
        memory: &mut Memory<'_>,
        [fd, offset, whence, result_address, ..]: Parameters,
    ) -> Result<(), Stop> {
        let origin = match (whence, self.get(fd)?) {
            (_, (_, Node::Directory)) => return Err(BADF),
            (0, _) => 0,
            (1, (file, _)) => file.position,
            (2, (_, Node::File(content))) => content.len(),
            _ => return Err(INVAL),
        };
        let position = (origin as i32).checked_add(offset as i32);
        let position = position.filter(|position| *position >= 0).ok_or(INVAL)?;
        memory.write(result_address, &i64::from(position).to_le_bytes())?;
        self.set_position(fd, position as usize);
        Ok(())
    }

    /// Writes entries until the buffer is full, which tells the guest that there may be more. The last may be cut.
    fn fd_readdir(
        &mut self,
        memory: &mut Memory<'_>,
        [fd, address, capacity, mut cursor, result_address, ..]: Parameters,
    ) -> Result<(), Stop> {
        let (directory, Node::Directory) = self.get(fd)? else {
            return Err(NOTDIR);
        };
        let mut written = 0;
        while written < capacity
            && let Some((path, next_cursor)) = self.files.next_child(&directory.path, cursor)
        {
            let name = path.rsplit(|byte| *byte == b'/').next().unwrap_or(path);
            let kind = self.files.find(path).map_or(0, file_type);
            // A `dirent` is the next cursor, the inode, and one word with the name's length and the file type.
            let dirent = [next_cursor as u64, inode(path), name.len() as u64 | (kind << 32)];
            let entry = [dirent.map(u64::to_le_bytes).as_flattened(), name].concat();
            let kept = entry.len().min(capacity - written);
            memory.write(address + written, &entry[..kept])?;
            written += kept;
            cursor = next_cursor;
        }
        Ok(memory.write_size(result_address, written)?)
    }
}

const fn file_type(node: Node<'_>) -> u64 {
    match node {
        Node::Directory => 3,
        Node::File(_) => 4,
    }
}

/// Programs compare inodes to tell whether two paths name the same file.
fn inode(path: &[u8]) -> u64 {
    let mut bytes = [0; 8];
    bytes.copy_from_slice(&blake3::hash(path).as_bytes()[..8]);
    u64::from_le_bytes(bytes)
}

fn write_filestat(
    memory: &mut Memory<'_>,
    address: usize,
    path: &[u8],
    node: Node<'_>,
    written: u64,
) -> Result<(), Stop> {
    // Python lists a directory again whenever its time changes.
    let (size, time) = match node {
        Node::File(content) => (content.len() as u64, written),
        Node::Directory => (0, 0),
    };
    // The device, the inode, the file type, the number of links, the size and three times.
    let filestat: [u64; FILESTAT_BYTES / 8] = [1, inode(path), file_type(node), 1, size, time, time, time];
    Ok(memory.write(address, filestat.map(u64::to_le_bytes).as_flattened())?)
}

#[cfg(test)]
mod tests;
