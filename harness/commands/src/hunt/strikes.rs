//! Lists the crashes and disk errors that `tally hunt` tries at a site.
//!
//! A power loss can damage what was not synced in two ways: by a tear, or by lost names. The possible tears of a call are
//! numbered from 1.

use tally_core::{DiskCall, Moment};
use tally_disk::{Site, SiteStats};
use toml::Value;

use super::allowed::{Allowed, DISK_FAIL, DISK_FULL, KILL, POWER_LOSS, STOP};
use super::case::Occurrence;

/// Power losses undo the last 1, 2 and so on up to this many directory operations. A separate strike undoes them all.
const MAX_PARTIAL_NAME_LOSSES: u64 = 3;
/// The most tears that are tried at a site. If there are more, evenly spaced ones are chosen.
const MAX_TEARS: usize = 8;
/// The value of `lost_names` that undoes every unsynced directory operation.
pub(super) const ALL_NAMES: i64 = 4096;

#[derive(Clone, Copy)]
enum Strike {
    /// A power loss with this `state`.
    Crash(&'static str),
    /// A power loss with this `state` and this number of a tear.
    Tear(&'static str, usize),
    /// A power loss that undoes this many directory operations.
    LoseNames(i64),
    Kill,
    IoError,
    DiskFull,
    ShortWrite,
}

/// The faults that the file allows at a site, the most promising first.
pub(super) fn faults_at(site: &Site, stats: &SiteStats, allowed: &Allowed) -> Vec<Occurrence> {
    use Strike::{Crash, DiskFull, IoError, Kill, LoseNames, ShortWrite, Tear};

    let mut strikes = match site.on {
        DiskCall::Write => vec![Crash("torn"), ShortWrite, DiskFull, Crash("kept"), IoError],
        DiskCall::Sync => vec![Crash("reordered"), IoError, Crash("synced"), Crash("torn")],
        DiskCall::Create | DiskCall::Rename => vec![Crash("synced"), DiskFull, Crash("kept"), IoError],
        DiskCall::Remove => vec![Crash("synced"), IoError, Crash("kept")],
        DiskCall::Truncate => vec![Crash("kept"), IoError, Crash("synced")],
    };
    // If directory operations were unsynced at this call, losing them all is the third thing to try.
    if stats.pending_names > 0 {
        strikes.insert(2, LoseNames(ALL_NAMES));
    }

    // Crashes with a numbered `tear` alternate with the other strikes. The crash without one, whose damage is random, moves
    // behind them.
    if let Crash(state) = strikes[0]
        && stats.tears > 1
    {
        strikes.rotate_left(1);
        for (index, number) in tear_numbers(stats.tears).into_iter().enumerate() {
            strikes.insert((2 * index).min(strikes.len() - 1), Tear(state, number));
        }
    }
    strikes.push(Kill);
    strikes.extend(
        (1..stats.pending_names.min(MAX_PARTIAL_NAME_LOSSES + 1)).map(|count| LoseNames(count as i64)),
    );

    // Keys that the file sets take precedence, so different strikes can result in the same fault.
    let mut faults = Vec::new();
    for fault in strikes
        .into_iter()
        .filter_map(|strike| fault_for(strike, site, allowed))
    {
        if !faults.contains(&fault) {
            faults.push(fault);
        }
    }
    faults
}

/// Chooses which of `count` tears to try, beginning in the middle: 2, 3, 1 for three. A tear near either end differs least
/// from a complete or a missing write. `count` must be at least 2.
fn tear_numbers(count: usize) -> Vec<usize> {
    let tried = count.min(MAX_TEARS);
    let mut numbers: Vec<_> = (0..tried)
        .map(|index| 1 + index * (count - 1) / (tried - 1))
        .collect();
    numbers.rotate_left(tried / 2);
    numbers
}

/// The fault that performs `strike` at `site`; none if the experiment's faults cannot perform it or cannot reach the site.
fn fault_for(strike: Strike, site: &Site, allowed: &Allowed) -> Option<Occurrence> {
    let (kind, mut keys): (_, Vec<(&str, Value)>) = match strike {
        Strike::Crash(state) => (POWER_LOSS, vec![("state", state.into())]),
        Strike::Tear(state, number) => (
            POWER_LOSS,
            vec![("state", state.into()), ("tear", (number as i64).into())],
        ),
        Strike::LoseNames(count) => (
            POWER_LOSS,
            vec![("names", "ordered".into()), ("lost_names", count.into())],
        ),
        Strike::Kill => (KILL, Vec::new()),
        Strike::IoError => (DISK_FAIL, Vec::new()),
        Strike::DiskFull => (DISK_FULL, Vec::new()),
        Strike::ShortWrite => (DISK_FULL, vec![("short", true.into())]),
    };
    keys.extend([
        ("on", site.on.name().into()),
        ("file", site.file.as_str().into()),
        ("during", site.during.name().into()),
    ]);

    let fault = allowed.fault(kind, &keys)?;
    // A crash during recovery brings about its own restart. A disk error needs another fault for that.
    let is_reachable = match site.during {
        Moment::Load => true,
        Moment::Startup => !fault.is_disk_error(),
        Moment::Recovery => !fault.is_disk_error() || cause(site.during, &fault, allowed).is_some(),
        Moment::Shutdown => cause(site.during, &fault, allowed).is_some(),
    };
    is_reachable.then_some(fault)
}

/// The fault that makes the program shut down or recover, so that the `waiting` fault can fire at that `moment`.
pub(super) fn cause(moment: Moment, waiting: &Occurrence, allowed: &Allowed) -> Option<Occurrence> {
    let kinds: &[&str] = match moment {
        Moment::Load | Moment::Startup => &[],
        Moment::Recovery => &[KILL, STOP],
        Moment::Shutdown => &[STOP],
    };
    let mut faults = kinds.iter().filter_map(|kind| allowed.fault(kind, &[]));
    faults.find(|fault| allowed.may_overlap(waiting, fault))
}
