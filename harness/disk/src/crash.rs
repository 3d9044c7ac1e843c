//! Puts a tree into a state that a power loss could leave, and lists what each file lost.

use std::io;

use fuser::INodeNo;
use rand::SeedableRng as _;
use rand_chacha::ChaCha8Rng;
use serde::{Deserialize, Serialize};
use tally_core::{CrashState, DataState, DiskCall};

use crate::ext4::OnExt4;
use crate::journal::Kept;
use crate::names::{Entry, Operation};
use crate::redo::{redo, redo_with_tear};
use crate::tree::{Tree, Unsynced};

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
    /// Whether ext4 can leave this state.
    pub on_ext4: OnExt4,
    /// Whether something was lost on a host where the disk cannot see `sync` and `syncfs`.
    pub may_have_missed_syncs: bool,
    /// A file that may have kept too much, because the disk could not see the range of an `msync`.
    pub doubtful_sync: Option<String>,
    /// A symbolic link to a place outside the disk, where nothing is lost.
    pub outward_link: Option<String>,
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

/// Applies a power loss to `tree`. `struck` is the call at which the power failed, with its inode and path. Returns
/// what was lost, and the directory entries that changed.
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
    loss.doubtful_sync = tree.doubtful_sync.take().map(|path| path.display().to_string());
    let names_before = tree.names.clone();
    let (numbers, undone): (Vec<_>, Vec<_>) = tree.names.crash(state, &mut random).into_iter().unzip();
    loss.names = undone.len() as u64;

    // A journal keeps all operations up to one number, and none after it.
    let last_kept = numbers.last().map_or(tree.names.latest, |oldest| oldest - 1);
    let is_journal_order = last_kept >= names_before.committed && last_kept + loss.names == tree.names.latest;

    let mut name_damage = Vec::new();
    for operation in &undone {
        name_damage.push(damage_from_undoing(tree, operation));
        tree.undo(operation)?;
    }
    tree.collect_garbage()?;
    if !names_before.ever_were(|entry| tree.has_entry(entry)) {
        loss.on_ext4 = OnExt4::Avoided;
    } else if !is_journal_order {
        loss.on_ext4 = OnExt4::Unknown;
    }

    for number in tree.numbers() {
        tree.sync_errors.forget(number);
        let changes = tree.journal.take(number.0);
        let inode = tree.inode(number)?;
        let history = std::mem::take(&mut inode.unsynced);
        inode.announced.cancel_all();
        if inode.attributes.nlink == 0 || inode.content.is_clean() {
            continue;
        }
        let content = &mut inode.content;
        let (before, has_dropped_pages) = (content.length(), content.has_dropped_pages());
        // The journal also has the writes that a truncation has removed since.
        let unsynced = content
            .roll_back()?
            .max(changes.iter().map(|change| change.written() as u64).sum());
        let synced = content.length();
        let call = struck.and_then(|(call, inode, _)| (*inode == number).then_some(*call));
        let kept = match state.tear {
            // A numbered tear applies only to the file whose call triggered the power loss.
            Some(tear) if call.is_some() => redo_with_tear(&changes, content, state.data, tear)?,
            _ => redo(&changes, content, state.data, call, &mut random)?,
        };
        content.sync()?;
        let (bytes, after) = (unsynced - kept.bytes, content.length());

        let outcome = FileOutcome {
            history,
            kept: &kept,
            lost_bytes: bytes,
            synced_length: synced,
            length_before: before,
            length_after: after,
        };
        // The comparison with ext4 injects no errors.
        if has_dropped_pages || !outcome.is_observed_on_ext4(last_kept, names_before.transaction) {
            loss.on_ext4 = loss.on_ext4.max(OnExt4::Unknown);
        }

        if kept.is_all && bytes == 0 && before == after {
            continue;
        }
        let mut details = vec![match bytes {
            0 => "an unsynced change of its size or allocation".to_owned(),
            _ => format!("{bytes} of {unsynced} unsynced bytes"),
        }];
        details.extend(kept.detail);
        if before != after {
            details.push(format!("its size went from {before} to {after}"));
        }
        loss.bytes += bytes;
        loss.files += 1;
        loss.damage.push(Damage {
            path: tree.path(number).display().to_string(),
            bytes,
            detail: details.join("; "),
        });
    }

    loss.damage.extend(name_damage.into_iter().rev());
    loss.damage.truncate(MAX_LISTED);
    Ok((
        loss,
        undone.iter().flat_map(Operation::entries).cloned().collect(),
    ))
}

/// What a power loss made of one file.
struct FileOutcome<'a> {
    history: Unsynced,
    kept: &'a Kept,
    lost_bytes: u64,
    synced_length: u64,
    length_before: u64,
    length_after: u64,
}

impl FileOutcome<'_> {
    /// Whether ext4 has been seen to leave such a file. `last_kept` is the last directory operation that survived, and `running`
    /// the journal transaction that was open.
    fn is_observed_on_ext4(&self, last_kept: u64, running: u64) -> bool {
        let Self { history, kept, .. } = self;
        let has_new_length = self.length_after != self.synced_length;
        let has_overtaken_a_name = has_new_length && history.resized.is_some_and(|at| at > last_kept);

        // A truncation, preallocation or hole is in the journal, in its place among the names.
        let is_reshaped_in_order = history.reshaped.is_none_or(|(at, transaction)| {
            if kept.is_all {
                return at <= last_kept;
            }
            let is_untouched = kept.bytes == 0 && kept.detail.is_none() && !has_new_length;
            is_untouched && at >= last_kept && transaction == running
        });

        // A rename over another file allocates the blocks (`auto_da_alloc`). They can read as zeros, but the length is there.
        let has_replaced = history.replaced.is_some_and(|at| at <= last_kept);
        let is_short_replacement =
            has_replaced && self.lost_bytes > 0 && self.length_after != self.length_before;

        is_reshaped_in_order && !has_overtaken_a_name && !is_short_replacement && !kept.has_split_page
    }
}

fn damage_from_undoing(tree: &Tree, operation: &Operation) -> Damage {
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
