//! The crashes and errors that are worth trying at a site.

use tally_core::{DiskCall, Moment};
use tally_disk::{Site, SiteStats};
use toml::Value;

use super::allowed::{Allowed, FAIL, FULL, KILL, POWER_LOSS, STOP};
use super::case::Occurrence;

/// Of a longer series of unsynced names, only this many suffixes are undone, and the whole.
const MAX_SUFFIXES: u64 = 3;
/// Of more tears, only this many are tried, evenly spaced.
const MAX_TEARS: usize = 8;
/// The value of `lost_names` that undoes all that can be.
pub(super) const ALL_NAMES: i64 = 4096;

#[derive(Clone, Copy)]
enum Strike {
    /// A power loss with this `state`.
    Crash(&'static str),
    /// The same with this `tear`.
    Tear(&'static str, usize),
    /// A power loss that undoes this many directory operations.
    LoseNames(i64),
    Kill,
    Fail,
    Full,
    ShortWrite,
}

/// The faults that the file allows at a site, the most promising first.
pub(super) fn at(site: &Site, stats: &SiteStats, allowed: &Allowed) -> Vec<Occurrence> {
    use Strike::{Crash, Fail, Full, Kill, LoseNames, ShortWrite, Tear};

    let mut strikes = match site.on {
        DiskCall::Write => vec![Crash("torn"), ShortWrite, Full, Crash("kept"), Fail],
        DiskCall::Sync => vec![Crash("reordered"), Fail, Crash("synced"), Crash("torn")],
        DiskCall::Create | DiskCall::Rename => vec![Crash("synced"), Full, Crash("kept"), Fail],
        DiskCall::Remove => vec![Crash("synced"), Fail, Crash("kept")],
        DiskCall::Truncate => vec![Crash("kept"), Fail, Crash("synced")],
    };
    if stats.pending_names > 0 {
        strikes.insert(2, LoseNames(ALL_NAMES));
    }

    // Crashes with a numbered `tear` alternate with the other strikes. The crash without one, whose damage is random, moves
    // behind them.
    if let Crash(state) = strikes[0]
        && stats.tears > 1
    {
        strikes.rotate_left(1);
        for (index, number) in tears(stats.tears).into_iter().enumerate() {
            strikes.insert((2 * index).min(strikes.len() - 1), Tear(state, number));
        }
    }
    strikes.push(Kill);
    strikes.extend((1..stats.pending_names.min(MAX_SUFFIXES + 1)).map(|count| LoseNames(count as i64)));

    let mut faults = Vec::new();
    for fault in strikes
        .into_iter()
        .filter_map(|strike| fault(strike, site, allowed))
    {
        if !faults.contains(&fault) {
            faults.push(fault);
        }
    }
    faults
}

/// The numbers of `count` tears, from the middle on: a tear near an end is most like a write that is whole or missing.
fn tears(count: usize) -> Vec<usize> {
    let tried = count.min(MAX_TEARS);
    let mut numbers: Vec<_> = (0..tried)
        .map(|index| 1 + index * (count - 1) / (tried - 1))
        .collect();
    numbers.rotate_left(tried / 2);
    numbers
}

fn fault(strike: Strike, site: &Site, allowed: &Allowed) -> Option<Occurrence> {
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
        Strike::Fail => (FAIL, Vec::new()),
        Strike::Full => (FULL, Vec::new()),
        Strike::ShortWrite => (FULL, vec![("short", true.into())]),
    };
    keys.extend([
        ("on", site.on.name().into()),
        ("file", site.file.as_str().into()),
        ("during", site.during.name().into()),
    ]);

    let fault = allowed.fault(kind, &keys)?;
    let is_reachable = match site.during {
        Moment::Load => true,
        Moment::Startup => !fault.is_disk_error(),
        Moment::Recovery => !fault.is_disk_error() || cause(site.during, &fault, allowed).is_some(),
        Moment::Shutdown => cause(site.during, &fault, allowed).is_some(),
    };
    is_reachable.then_some(fault)
}

/// The fault that brings a moment about while another one is `waiting` for it.
pub(super) fn cause(moment: Moment, waiting: &Occurrence, allowed: &Allowed) -> Option<Occurrence> {
    let kinds: &[&str] = match moment {
        Moment::Load | Moment::Startup => &[],
        Moment::Recovery => &[KILL, STOP],
        Moment::Shutdown => &[STOP],
    };
    let mut faults = kinds.iter().filter_map(|kind| allowed.fault(kind, &[]));
    faults.find(|fault| allowed.may_overlap(waiting, fault))
}
