//! Chooses the unsynced changes of a file that survive a power loss, and applies them again to its synced content.
//!
//! With [`DataState::Torn`], a file keeps its changes up to some point, which may lie inside a write. With
//! [`DataState::Reordered`], any block may miss a write although other blocks have later ones.
//!
//! A sector is written whole or not at all, and never holds a later write without the earlier ones to that sector, because the
//! kernel writes it from one cached page. Nothing else is promised before a sync (Pillai et al., OSDI 2014).

use std::collections::BTreeSet;
use std::io;

use tally_core::{DataState, DiskCall};

use crate::content::Content;
use crate::dice::Dice;
use crate::journal::{Change, Kept};
use crate::ranges::{PAGE, pages_touched};
use crate::reorder::Reordering;

const SECTOR: u64 = 512;
/// If a write leaves a gap after the end of a file, only this many of the gap's last pages are candidates for the
/// length after a crash. A gap can be terabytes long.
const MAX_GAP_PAGES: u64 = 64;

/// In how many places [`redo_with_tear`] can tear a change.
pub(crate) fn tear_count(change: &Change) -> usize {
    match change {
        Change::Write { offset, bytes } => cut_points(*offset, bytes.len(), PAGE).len(),
        Change::Punch { .. } | Change::Resize(_) | Change::Allocate(_) => 0,
    }
}

/// Redoes a part of `changes` on the synced `content`. `struck` is the call on this file at which the power failed.
pub(crate) fn redo(
    changes: &[Change],
    content: &mut Content,
    state: DataState,
    struck: Option<DiskCall>,
    dice: &mut dyn Dice,
) -> io::Result<Kept> {
    if changes.is_empty() || state == DataState::Synced {
        return Ok(Kept::default());
    }
    if state == DataState::Kept {
        return Ok(Kept {
            has_all_changes: true,
            ..keep_whole(changes, content)?
        });
    }

    // The size of the blocks that reach the disk whole or not at all.
    let unit = if dice.chance(0.5) { SECTOR } else { PAGE };
    if state == DataState::Reordered && dice.chance(0.25) {
        return reorder_with_earlier_length(changes, content, unit, dice);
    }

    // The newest change is the likeliest to be under way.
    let started_changes = if struck.is_some() || dice.chance(0.5) {
        changes.len()
    } else {
        1 + dice.below(changes.len())
    };
    let mut kept = match state {
        DataState::Reordered => {
            // Try both heavy and sparse damage.
            let loss_probability = if dice.chance(0.5) { 0.5 } else { 0.125 };
            reorder(&changes[..started_changes], content, unit, |_| {
                dice.chance(loss_probability)
            })?
        }
        // Sometimes stop between two changes, unless the power failed at a write, which is then meant to be torn.
        _ if changes.len() > 1 && struck != Some(DiskCall::Write) && dice.chance(1.0 / 3.0) => {
            keep_whole(&changes[..=dice.below(changes.len() - 1)], content)?
        }
        _ => tear_last_change(&changes[..started_changes], content, unit, dice)?,
    };
    kept.has_all_changes &= started_changes == changes.len();
    Ok(kept)
}

/// Like [`redo`], but `number` selects the damage instead of a random draw: which written page is lost if `state` is
/// reordered, and otherwise at which boundary the last write is cut. It counts from 1 and wraps around.
pub(crate) fn redo_with_tear(
    changes: &[Change],
    content: &mut Content,
    state: DataState,
    number: u32,
) -> io::Result<Kept> {
    let index = number.saturating_sub(1) as usize;

    if state == DataState::Reordered {
        let mut pages = BTreeSet::new();
        for change in changes {
            if let Change::Write { offset, bytes } = change {
                pages.extend(pages_touched(&(*offset..offset + bytes.len() as u64)));
            }
        }
        let lost = pages.iter().nth(index % pages.len().max(1));
        return reorder(changes, content, PAGE, |page| lost == Some(&page));
    }

    let Some((last, earlier)) = changes.split_last() else {
        return Ok(Kept::default());
    };
    let mut kept = keep_whole(earlier, content)?;
    if let Change::Write { offset, bytes } = last {
        let cuts = cut_points(*offset, bytes.len(), PAGE);
        if !cuts.is_empty() {
            keep_write_prefix(*offset, bytes, cuts[index % cuts.len()], content, &mut kept)?;
        }
    }
    Ok(kept)
}

/// Where a write can end: at the multiples of `unit`, or between sectors if it spans none.
fn cut_points(offset: u64, length: usize, unit: u64) -> Vec<usize> {
    let spans_unit = inner_boundaries(offset, length, unit).next().is_some();
    inner_boundaries(offset, length, if spans_unit { unit } else { SECTOR }).collect()
}

/// Keeps the first `cut` bytes of a write.
fn keep_write_prefix(
    offset: u64,
    bytes: &[u8],
    cut: usize,
    content: &mut Content,
    kept: &mut Kept,
) -> io::Result<()> {
    let end = offset + cut as u64;
    kept.has_split_page = !end.is_multiple_of(PAGE);
    kept.bytes += cut as u64;
    kept.detail = Some(format!(
        "the write at offset {offset} was torn after {cut} of {} bytes",
        bytes.len()
    ));
    content.write(offset, &bytes[..cut])
}

/// The multiples of `unit` strictly inside a write, counted from its start.
/// For 1000 bytes at offset 500 and a unit of 512, they are 12 and 524.
fn inner_boundaries(offset: u64, length: usize, unit: u64) -> impl Iterator<Item = usize> {
    ((unit - offset % unit) as usize..length).step_by(unit as usize)
}

/// Keeps `changes` whole.
fn keep_whole(changes: &[Change], content: &mut Content) -> io::Result<Kept> {
    let mut kept = Kept::default();
    for change in changes {
        change.apply(content)?;
        kept.bytes += change.written_bytes() as u64;
    }
    Ok(kept)
}

/// Keeps all but the last change, and the first sectors of that one.
fn tear_last_change(
    changes: &[Change],
    content: &mut Content,
    unit: u64,
    dice: &mut dyn Dice,
) -> io::Result<Kept> {
    let Some((last, earlier)) = changes.split_last() else {
        return Ok(Kept::default());
    };
    let mut kept = keep_whole(earlier, content)?;
    if let Change::Write { offset, bytes } = last {
        // File systems grow a file page by page.
        let unit = if offset + bytes.len() as u64 > content.length() {
            PAGE
        } else {
            unit
        };
        let cuts = cut_points(*offset, bytes.len(), unit);
        if !cuts.is_empty() {
            let cut = cuts[dice.below(cuts.len())];
            keep_write_prefix(*offset, bytes, cut, content, &mut kept)?;
            return Ok(kept);
        }
    }
    // The last change cannot be torn, so it is kept whole or lost.
    if dice.chance(0.5) {
        last.apply(content)?;
        kept.bytes += last.written_bytes() as u64;
        kept.has_all_changes = true;
    }
    Ok(kept)
}

/// Keeps the length, and stops updating each block of `unit` bytes at the first write for which it `is_lost`.
fn reorder(
    changes: &[Change],
    content: &mut Content,
    unit: u64,
    mut is_lost: impl FnMut(u64) -> bool,
) -> io::Result<Kept> {
    let mut file = Reordering::new(content, unit);
    for change in changes {
        file.redo(change, &mut is_lost)?;
    }
    Ok(file.finish())
}

/// Like [`reorder`], but the file keeps an earlier length, while blocks within that length may hold later writes.
fn reorder_with_earlier_length(
    changes: &[Change],
    content: &mut Content,
    unit: u64,
    dice: &mut dyn Dice,
) -> io::Result<Kept> {
    let (earlier, later) = changes.split_at(dice.below(changes.len()));
    let mut file = Reordering::new(content, unit);
    for change in earlier {
        file.redo(change, &mut |_| dice.chance(0.5))?;
    }

    let lengths = intermediate_lengths(file.length(), later);
    file.grow(lengths[dice.below(lengths.len())])?;

    for change in later {
        file.redo_in_place(change, &mut |_| dice.chance(0.5))?;
    }
    Ok(file.finish())
}

/// The lengths from `start` on that a file can have on the disk before the first of `changes` has extended it fully.
fn intermediate_lengths(start: u64, changes: &[Change]) -> Vec<u64> {
    let mut lengths = vec![start];
    // Write-back extends a file page by page.
    if let Some(Change::Write { offset, bytes }) = changes.first() {
        let next_page = start / PAGE + 1;
        let earliest_gap_page = (offset / PAGE).saturating_sub(MAX_GAP_PAGES);
        let first = next_page.max(earliest_gap_page);
        let pages = first..(offset + bytes.len() as u64).div_ceil(PAGE);
        lengths.extend(pages.map(|page| page * PAGE));
    }

    // ext4 extends it to the end of a preallocation or a hole within the unsynced part.
    let mut written_to = start;
    for change in changes {
        let end = match change {
            Change::Write { offset, bytes } => {
                written_to = written_to.max(offset + bytes.len() as u64);
                continue;
            }
            Change::Allocate(end) => *end,
            Change::Punch { offset, length } => offset.saturating_add(*length).min(written_to),
            Change::Resize(_) => continue,
        };
        if end > start {
            lengths.push(end);
        }
    }
    lengths
}

#[cfg(test)]
mod tests {
    use std::fs::File;
    use std::sync::Arc;

    use rand::{RngExt as _, SeedableRng as _};
    use rand_chacha::ChaCha8Rng;

    use super::*;

    fn write(offset: u64, length: usize, byte: u8) -> Change {
        Change::Write {
            offset,
            bytes: vec![byte; length],
        }
    }

    /// The versions of a file with a synced start, after each of `changes`; and what a power loss leaves.
    fn crash(changes: &[Change], state: DataState, seed: u64) -> (Vec<Vec<u8>>, Vec<u8>) {
        crash_at(None, changes, state, seed)
    }

    fn crash_at(
        call: Option<DiskCall>,
        changes: &[Change],
        state: DataState,
        seed: u64,
    ) -> (Vec<Vec<u8>>, Vec<u8>) {
        let directory = tempfile::tempdir().unwrap();
        let mut content = Content::new(Arc::new(File::open(directory.path()).unwrap()), 2);
        content.write(0, &[255; 700]).unwrap();
        content.sync().unwrap();
        let mut versions = vec![vec![255; 700]];
        for change in changes {
            change.apply(&mut content).unwrap();
            versions.push(content.read(0, u64::MAX).unwrap());
        }
        content.roll_back().unwrap();
        redo(
            changes,
            &mut content,
            state,
            call,
            &mut ChaCha8Rng::seed_from_u64(seed),
        )
        .unwrap();
        (versions, content.read(0, u64::MAX).unwrap())
    }

    #[test]
    fn a_write_far_beyond_the_end_has_few_lengths_on_its_way() {
        let far = Change::Write {
            offset: 1 << 32,
            bytes: vec![1],
        };
        assert_eq!(intermediate_lengths(0, &[far]).len() as u64, MAX_GAP_PAGES + 2);
    }

    #[test]
    fn every_sector_is_left_in_a_version_that_it_had_and_the_seed_decides_which() {
        let sector = |file: &[u8], index| {
            let mut bytes = file.chunks(512).nth(index).unwrap_or_default().to_vec();
            bytes.resize(512, 0);
            bytes
        };
        for seed in 0..200 {
            let mut random = ChaCha8Rng::seed_from_u64(seed);
            let changes = [1, 2, 3, 4, 5]
                .map(|byte| write(random.random_range(0..6_000), random.random_range(1..6_000), byte));
            for state in [DataState::Torn, DataState::Reordered] {
                let (versions, left) = crash(&changes, state, seed);
                assert!(left.len() >= 700 && left == crash(&changes, state, seed).1);
                // The file may end within a sector whose rest was appended later.
                for (index, bytes) in left.chunks(512).enumerate() {
                    assert!(
                        versions
                            .iter()
                            .any(|version| sector(version, index).starts_with(bytes)),
                        "{state:?} {seed}"
                    );
                }
            }
        }
    }

    #[test]
    fn appends_are_cut_short_when_torn_and_get_gaps_when_reordered() {
        let appends = [write(700, 1_000, 1), write(1_700, 100, 2)];
        let all = |state| {
            (0..100)
                .map(|seed| crash(&appends, state, seed).1)
                .collect::<Vec<_>>()
        };
        let torn = all(DataState::Torn);
        assert!(torn.iter().all(|left| !left.contains(&0)));
        assert_eq!(
            torn.iter().map(Vec::len).collect::<BTreeSet<_>>(),
            [1_024, 1_536, 1_700, 1_800].into()
        );
        assert!(
            all(DataState::Reordered)
                .iter()
                .any(|left| left.contains(&0) && left.contains(&2))
        );
    }

    #[test]
    fn a_large_append_is_torn_between_pages() {
        let lengths = (0..30).map(|seed| crash(&[write(0, 16_384, 1)], DataState::Torn, seed).1.len());
        assert_eq!(lengths.collect::<BTreeSet<_>>(), [4_096, 8_192, 12_288].into());
    }

    #[test]
    fn a_file_can_end_between_two_writes_unless_the_power_fails_at_a_write() {
        let pages = [0, 1, 2].map(|page| write(page * PAGE, PAGE as usize, 1));
        let whole_pages = |call| {
            let lengths = (0..60).map(|seed| crash_at(call, &pages, DataState::Torn, seed).1.len());
            lengths
                .filter(|length| length % 4_096 == 0)
                .collect::<BTreeSet<_>>()
        };
        assert_eq!(whole_pages(None), [4_096, 8_192].into());
        assert_eq!(whole_pages(Some(DiskCall::Sync)), [4_096, 8_192].into());
        assert!(whole_pages(Some(DiskCall::Write)).is_empty());
    }

    fn with_tear(changes: &[Change], state: DataState, number: u32) -> Vec<u8> {
        let directory = tempfile::tempdir().unwrap();
        let mut content = Content::new(Arc::new(File::open(directory.path()).unwrap()), 2);
        redo_with_tear(changes, &mut content, state, number).unwrap();
        content.read(0, u64::MAX).unwrap()
    }

    #[test]
    fn numbered_tears_visit_each_boundary_and_each_page_once() {
        for (length, places, expected) in [
            (16_384, 3, [4_096, 8_192, 12_288, 4_096]),
            (1_500, 2, [512, 1_024, 512, 1_024]),
            (100, 0, [0; 4]),
        ] {
            let changes = [write(0, length, 1)];
            assert_eq!(tear_count(&changes[0]), places);
            assert_eq!(
                [1, 2, 3, 4].map(|number| with_tear(&changes, DataState::Torn, number).len()),
                expected
            );
        }

        let changes = [write(0, 5_000, 1), write(5_000, 7_288, 1)];
        for page in 0..3 {
            let mut expected = [[1; 4_096]; 3];
            expected[page].fill(0);
            assert_eq!(
                with_tear(&changes, DataState::Reordered, page as u32 + 1),
                expected.concat()
            );
        }
    }
}
