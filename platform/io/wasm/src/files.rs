//! The read-only files of a function.
//!
//! They are one string of bytes, which has the path and the content of each file after their lengths, in the order of the paths. A
//! path has no leading `/`. A directory exists if a file is below it.

use std::collections::BTreeMap;
use std::ops::Range;

use crate::binary::{push_sized, split_sized};
use crate::limits::{MAX_FILES, MAX_PATH_BYTES};

/// What a path names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Node<'a> {
    File(&'a [u8]),
    Directory,
}

/// Where a file's path and content are in [`Files::packed`].
struct Entry {
    path: Range<usize>,
    content: Range<usize>,
}

pub(crate) struct Files {
    packed: Vec<u8>,
    entries: Vec<Entry>,
}

impl Files {
    /// None if there are too many, or a path is too long.
    pub(crate) fn new(contents_by_path: &BTreeMap<String, Vec<u8>>) -> Option<Self> {
        let mut packed = Vec::new();
        for (path, content) in contents_by_path {
            push_sized(&mut packed, path.as_bytes());
            push_sized(&mut packed, content);
        }
        Self::unpack(packed)
    }

    /// None unless these are the bytes of [`Self::packed`].
    pub(crate) fn unpack(packed: Vec<u8>) -> Option<Self> {
        let mut entries = Vec::new();
        let (mut rest, mut previous_path) = (&packed[..], &[][..]);
        let range_before = |part: &[u8], after: &[u8]| {
            let end = packed.len() - after.len();
            end - part.len()..end
        };
        while !rest.is_empty() {
            let (path, after_path) = split_sized(rest)?;
            let (content, after_content) = split_sized(after_path)?;
            if path <= previous_path || path.len() > MAX_PATH_BYTES || entries.len() == MAX_FILES {
                return None;
            }
            entries.push(Entry {
                path: range_before(path, after_path),
                content: range_before(content, after_content),
            });
            (rest, previous_path) = (after_content, path);
        }
        Some(Self { packed, entries })
    }

    pub(crate) fn packed(&self) -> &[u8] {
        &self.packed
    }

    fn path_of(&self, entry: &Entry) -> &[u8] {
        &self.packed[entry.path.clone()]
    }

    /// The index of the first file whose path does not sort before `path`.
    fn position(&self, path: &[u8]) -> usize {
        self.entries.partition_point(|entry| self.path_of(entry) < path)
    }

    /// What has this path. That of the root is empty.
    pub(crate) fn find(&self, path: &[u8]) -> Option<Node<'_>> {
        match self.entries.get(self.position(path)) {
            Some(entry) if self.path_of(entry) == path => {
                Some(Node::File(&self.packed[entry.content.clone()]))
            }
            _ => (path.is_empty() || self.next_child(path, 0).is_some()).then_some(Node::Directory),
        }
    }

    /// The path of the next file or directory in `directory`, and the cursor for the one after it. The first has the cursor 0.
    pub(crate) fn next_child(&self, directory: &[u8], cursor: usize) -> Option<(&[u8], usize)> {
        let prefix = if directory.is_empty() {
            Vec::new()
        } else {
            [directory, b"/"].concat()
        };
        let index = cursor.max(self.position(&prefix));
        let path = self.path_of(self.entries.get(index)?);
        let below = path.strip_prefix(&prefix[..])?;

        Some(match below.iter().position(|byte| *byte == b'/') {
            None => (path, index + 1),
            Some(name_length) => {
                let child = &path[..prefix.len() + name_length];
                // `0` is the byte after `/`, so this skips all that is below the child.
                (child, self.position(&[child, b"0"].concat()))
            }
        })
    }
}
