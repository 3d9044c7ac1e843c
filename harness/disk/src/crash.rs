//! Puts a tree into a state that a power loss could leave, and lists what each file lost.
//!
//! Directory operations are undone first. Then each file is rolled back to its last sync, and a seeded part of its
//! later changes is redone. The result also says whether a real ext4 is known to leave such a state.

use std::io;

use fuser::INodeNo;
use rand::SeedableRng as _;
use rand_chacha::ChaCha8Rng;
use serde::{Deserialize, Serialize};
use tally_core::{CrashState, DataState};

use crate::ext4::OnExt4;
use crate::journal::Kept;
use crate::names::{Entry, Operation};
use crate::redo::{redo, redo_with_tear};
use crate::tree::{Tree, Unsynced};
use crate::trigger::StruckCall;

/// The most entries of [`Loss::damage`]; the totals cover all.
const MAX_DAMAGE_ENTRIES: usize = 1000;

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
    /// Such a link behind which a file may have been written since the disk was mounted.
    pub written_link: Option<String>,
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

/// Applies a power loss to `tree`. `struck` is the call at which the power failed. Returns
/// what was lost, and the directory entries that changed.
pub(crate) fn crash(
    tree: &mut Tree,
    state: CrashState,
    seed: u64,
    struck: Option<&StruckCall>,
) -> io::Result<(Loss, Vec<Entry>)> {
    let mut loss = Loss {
        written: tree.written_bytes,
        struck: struck.map(|struck| struck.path.clone()),
        calls: tree
            .trace
            .take(|number| tree.names.is_durable(number, state.names)),
        ..Loss::default()
    };
    // Only the process died, so the page cache keeps everything.
    if state.data == DataState::Cached {
        return Ok((loss, Vec::new()));
    }

    let mut random = ChaCha8Rng::seed_from_u64(seed);
    loss.doubtful_sync = tree.doubtful_sync.take().map(|path| path.display().to_string());
    let names_before = tree.names.clone();
    let (undone_numbers, undone): (Vec<_>, Vec<_>) = tree.names.crash(state, &mut random).into_iter().unzip();
    loss.names = undone.len() as u64;

    // A journal keeps all operations up to one number, and none after it. The undone ones are listed newest first.
    let last_kept = undone_numbers
        .last()
        .map_or(tree.names.latest_operation, |oldest| oldest - 1);
    let keeps_all_committed = last_kept >= names_before.last_committed;
    let loses_all_later = last_kept + loss.names == tree.names.latest_operation;
    let is_journal_order = keeps_all_committed && loses_all_later;

    let mut name_damage = Vec::new();
    for operation in &undone {
        name_damage.push(damage_from_undoing(tree, operation));
        tree.undo(operation)?;
    }
    tree.collect_garbage()?;
    if !names_before.matches_some_prefix(|entry| tree.has_entry(entry)) {
        loss.on_ext4 = OnExt4::Avoided;
    } else if !is_journal_order {
        loss.on_ext4 = OnExt4::Unknown;
    }

    for number in tree.inode_numbers() {
        let Some(outcome) = crash_file(tree, number, state, struck, &mut random)? else {
            continue;
        };
        // The comparison with ext4 injects no errors, so it says nothing about a file whose sync failed.
        if outcome.has_dropped_pages || !outcome.is_observed_on_ext4(last_kept, names_before.transaction) {
            loss.on_ext4 = loss.on_ext4.max(OnExt4::Unknown);
        }
        if outcome.is_intact() {
            continue;
        }
        loss.bytes += outcome.lost_bytes;
        loss.files += 1;
        loss.damage.push(Damage {
            path: tree.path(number).display().to_string(),
            bytes: outcome.lost_bytes,
            detail: outcome.describe_loss(),
        });
    }

    loss.damage.extend(name_damage.into_iter().rev());
    loss.damage.truncate(MAX_DAMAGE_ENTRIES);
    Ok((
        loss,
        undone.iter().flat_map(Operation::entries).cloned().collect(),
    ))
}

/// Rolls a file back to its last sync, and redoes the changes that survive. Returns `None` if the file is unlinked or has
/// nothing to lose.
fn crash_file(
    tree: &mut Tree,
    number: INodeNo,
    state: CrashState,
    struck: Option<&StruckCall>,
    random: &mut ChaCha8Rng,
) -> io::Result<Option<FileOutcome>> {
    tree.sync_errors.forget(number);
    let changes = tree.journal.take(number.0);
    let inode = tree.inode(number)?;
    let history = std::mem::take(&mut inode.unsynced);
    inode.announced_syncs.cancel_all();
    if inode.attributes.nlink == 0 || inode.content.is_clean() {
        return Ok(None);
    }

    let content = &mut inode.content;
    let length_before = content.length();
    let has_dropped_pages = content.has_dropped_pages();
    // The journal also has the writes that a truncation has removed since.
    let journaled_bytes: u64 = changes.iter().map(|change| change.written_bytes() as u64).sum();
    let unsynced_bytes = content.roll_back()?.max(journaled_bytes);
    let synced_length = content.length();

    let struck_call = struck
        .filter(|struck| struck.inode == number)
        .map(|struck| struck.call);
    let kept = match state.tear {
        // A numbered tear applies only to the file whose call triggered the power loss.
        Some(tear) if struck_call.is_some() => redo_with_tear(&changes, content, state.data, tear)?,
        _ => redo(&changes, content, state.data, struck_call, random)?,
    };
    content.sync()?;

    let lost_bytes = unsynced_bytes - kept.bytes;
    Ok(Some(FileOutcome {
        history,
        kept,
        has_dropped_pages,
        unsynced_bytes,
        lost_bytes,
        synced_length,
        length_before,
        length_after: content.length(),
    }))
}

/// What a power loss made of one file.
struct FileOutcome {
    /// What had happened to the file since its last sync.
    history: Unsynced,
    kept: Kept,
    /// Whether a failed sync had left pages unwritten.
    has_dropped_pages: bool,
    unsynced_bytes: u64,
    lost_bytes: u64,
    synced_length: u64,
    length_before: u64,
    length_after: u64,
}

impl FileOutcome {
    const fn is_intact(&self) -> bool {
        self.kept.has_all_changes && self.lost_bytes == 0 && self.length_before == self.length_after
    }

    fn describe_loss(&self) -> String {
        let mut details = vec![match self.lost_bytes {
            0 => "an unsynced change of its size or allocation".to_owned(),
            bytes => format!("{bytes} of {} unsynced bytes", self.unsynced_bytes),
        }];
        details.extend(self.kept.detail.clone());
        if self.length_before != self.length_after {
            details.push(format!(
                "its size went from {} to {}",
                self.length_before, self.length_after
            ));
        }
        details.join("; ")
    }

    /// Whether ext4 has been seen to leave such a file. `last_kept` is the last directory operation that survived, and
    /// `running_transaction` the journal transaction that was open.
    fn is_observed_on_ext4(&self, last_kept: u64, running_transaction: u64) -> bool {
        let Self { history, kept, .. } = self;
        let has_new_length = self.length_after != self.synced_length;
        // The new length survived although an earlier directory operation was lost.
        let has_overtaken_a_name =
            has_new_length && history.resized_at.is_some_and(|operation| operation > last_kept);

        // ext4 journals a truncation, preallocation or hole in order with the directory operations.
        let is_reshaped_in_order = history.reshaped_at.is_none_or(|(operation, transaction)| {
            if kept.has_all_changes {
                return operation <= last_kept;
            }
            let is_untouched = kept.bytes == 0 && kept.detail.is_none() && !has_new_length;
            is_untouched && operation >= last_kept && transaction == running_transaction
        });

        // A rename over another file allocates the blocks (`auto_da_alloc`). They can read as zeros, but the length is there.
        let has_replaced = history
            .replaced_other_at
            .is_some_and(|operation| operation <= last_kept);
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
