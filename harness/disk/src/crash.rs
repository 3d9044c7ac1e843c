//! Puts a tree into a state that a power loss could leave, and lists what each file lost.

use std::collections::BTreeSet;
use std::io;

use fuser::INodeNo;
use rand::SeedableRng as _;
use rand_chacha::ChaCha8Rng;
use serde::{Deserialize, Serialize};
use tally_core::{CrashState, DataState, DiskCall};

use crate::ext4::BeyondExt4;
use crate::journal::{redo, redo_with_tear};
use crate::names::{Entry, Operation};
use crate::tree::Tree;

/// The most entries of [`Loss::damage`]; the totals cover all.
const MAX_LISTED: usize = 1000;

/// What a power loss discarded.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Loss {
    /// Bytes that were ever written to the disk.
    pub written: u64,
    /// Bytes that were not synced, and are lost.
    pub bytes: u64,
    /// The number of files whose content was affected.
    pub files: u64,
    /// The number of directory operations that were undone.
    pub names: u64,
    /// The path of the call that triggered it.
    pub struck: Option<String>,
    /// What happened to each file.
    pub damage: Vec<Damage>,
    /// The last calls, oldest first, each with whether it was durable.
    pub calls: Vec<(String, String)>,
    /// What ext4 would not have done.
    pub beyond_ext4: BTreeSet<BeyondExt4>,
}

/// What a power loss did to one file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Damage {
    /// The path from the root of the disk.
    pub path: String,
    /// Written bytes that are lost.
    pub bytes: u64,
    /// What is lost, in words.
    pub detail: String,
}

/// `struck` is the call at which the power failed, with its inode and path. Also returns the directory entries that changed.
pub(crate) fn crash(
    tree: &mut Tree,
    state: CrashState,
    seed: u64,
    struck: Option<&(DiskCall, INodeNo, String)>,
) -> io::Result<(Loss, Vec<Entry>)> {
    let mut loss = Loss {
        written: tree.written,
        struck: struck.map(|(.., path)| path.clone()),
        calls: tree
            .trace
            .take(|number| tree.names.is_durable(number, state.names)),
        ..Loss::default()
    };
    if state.data == DataState::Cached {
        return Ok((loss, Vec::new()));
    }

    let mut random = ChaCha8Rng::seed_from_u64(seed);
    let committed = tree.names.committed;
    let (numbers, undone): (Vec<_>, Vec<_>) = tree.names.crash(state, &mut random).into_iter().unzip();
    loss.names = undone.len() as u64;

    // A journal keeps all operations up to one number, and none after it.
    let last_kept = numbers.last().map_or(tree.names.latest, |oldest| oldest - 1);
    let mut is_reordered = last_kept < committed || last_kept + loss.names < tree.names.latest;

    let mut names = Vec::new();
    for operation in &undone {
        names.push(describe(tree, operation));
        tree.undo(operation)?;
    }
    tree.collect_garbage()?;

    for number in tree.numbers() {
        let changes = tree.journal.take(number.0);
        let inode = tree.inode(number)?;
        let metadata = std::mem::take(&mut inode.unsynced);
        if inode.attributes.nlink == 0 || inode.content.is_clean() {
            continue;
        }
        let content = &mut inode.content;
        let before = content.length();
        // The journal also has the writes that a truncation has removed since.
        let unsynced = content
            .roll_back()?
            .max(changes.iter().map(|change| change.written() as u64).sum());
        let synced = content.length();
        let call = struck.and_then(|(call, inode, _)| (*inode == number).then_some(*call));
        let kept = match state.tear.filter(|_| call.is_some()) {
            Some(tear) => redo_with_tear(&changes, content, state.data, tear)?,
            None => redo(&changes, content, state.data, call, &mut random)?,
        };
        content.sync()?;
        let (bytes, after) = (unsynced - kept.bytes, content.length());

        is_reordered |= after != synced && metadata.resized.is_some_and(|at| at > last_kept);
        is_reordered |=
            after == synced && !kept.is_all && metadata.truncated.is_some_and(|at| at < last_kept);
        if kept.has_partial_append {
            loss.beyond_ext4.insert(BeyondExt4::PartialAppend);
        }
        if bytes > 0 && metadata.replaced.is_some_and(|at| at <= last_kept) {
            loss.beyond_ext4.insert(BeyondExt4::UnflushedReplacement);
        }

        if kept.is_all && bytes == 0 && before == after {
            continue;
        }
        let mut details = vec![match bytes {
            0 => "an unsynced change of its size or allocation".to_owned(),
            _ => format!("{bytes} of {unsynced} unsynced bytes"),
        }];
        details.extend(kept.detail);
        details.extend((before != after).then(|| format!("its size went from {before} to {after}")));
        loss.bytes += bytes;
        loss.files += 1;
        loss.damage.push(Damage {
            path: tree.path(number).display().to_string(),
            bytes,
            detail: details.join("; "),
        });
    }

    if is_reordered {
        loss.beyond_ext4.insert(BeyondExt4::MetadataOrder);
    }
    loss.damage.extend(names.into_iter().rev());
    loss.damage.truncate(MAX_LISTED);
    Ok((
        loss,
        undone.iter().flat_map(Operation::entries).cloned().collect(),
    ))
}

fn describe(tree: &Tree, operation: &Operation) -> Damage {
    let path = |(parent, name): &Entry| tree.path(INodeNo(*parent)).join(name).display().to_string();
    let (path, detail) = match (operation.from.as_ref().map(path), operation.to.as_ref().map(path)) {
        (Some(from), Some(to)) => (to, format!("its rename from {from}")),
        (Some(from), None) => (from, "its removal".to_owned()),
        (None, to) => (to.unwrap_or_default(), "its creation".to_owned()),
    };
    Damage {
        path,
        bytes: 0,
        detail: detail + ": the directory was not synced",
    }
}
