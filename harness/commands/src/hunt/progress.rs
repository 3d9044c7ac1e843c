//! How far the sweep has come at one site, and how soon that site is due again.

use tally_core::{DiskCall, Moment};
use tally_disk::{Site, SiteStats};

use super::allowed::Allowed;
use super::case::Occurrence;
use super::strikes;

#[derive(Default)]
pub(super) struct Progress {
    pub(super) stats: SiteStats,
    pub(super) strikes: usize,
    /// The attempts since the last one that hit.
    pub(super) misses: usize,
    /// Whether the second way to the site is tried, if it has one. Each miss changes the way.
    pub(super) takes_detour: bool,
    /// Whether a run with nothing but restarts has reached it. Other sites may need damage that does not recur.
    pub(super) is_routine: bool,
}

/// The site with the lowest rank is struck next. Fields are compared in the order of their declaration.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Rank {
    pub(super) turn: usize,
    is_off_load: bool,
    /// The order of magnitude of its calls.
    magnitude: u32,
    /// Among equally rare calls, those that destroy data come first.
    harmlessness: u8,
}

impl Progress {
    pub(super) const fn note(&mut self, has_hit: bool) {
        if has_hit {
            self.strikes += 1;
            self.misses = 0;
        } else {
            self.misses += 1;
            self.takes_detour = !self.takes_detour;
        }
    }

    /// Whether both ways have missed it, so that it needs a fresh start.
    pub(super) const fn is_elusive(&self) -> bool {
        self.misses >= 2
    }

    /// The longest wait for it under load, in milliseconds; none if it was not seen to recur.
    pub(super) fn period(&self) -> Option<u64> {
        let times = &self.stats.times;
        let longest = times.windows(2).map(|pair| pair[1] - pair[0]).max()?;
        Some(longest.max(times[0]))
    }

    /// The fault whose turn it is, and how often all have been tried. None if the file allows none.
    pub(super) fn next_fault(&self, site: &Site, allowed: &Allowed) -> Option<(Occurrence, usize)> {
        let mut faults = strikes::at(site, &self.stats, allowed);
        let round = self.strikes.checked_div(faults.len())?;
        let mut fault = faults.swap_remove(self.strikes % faults.len());

        // Later rounds go deeper into a series of equal calls, and fail only one of them.
        if round > 0 {
            let series = self.stats.calls.div_ceil(self.stats.times.len().max(1) as u64);
            let nth = 1 + round as u64 % series.max(1);
            fault.keys.insert("nth".into(), (nth as i64).into());
        }
        Some((fault, round))
    }

    /// Sites under load get twice the turns, and one that is hard to reach ever fewer.
    pub(super) fn rank(&self, site: &Site, allowed: &Allowed) -> Option<Rank> {
        let (fault, _) = self.next_fault(site, allowed)?;
        let delay = self.misses.pow(2) + if self.is_routine { 0 } else { 2 };

        // The first start has no data to destroy. Its danger is a file that is half made.
        if site.during == Moment::Startup {
            return Some(Rank {
                turn: 2 * self.strikes + 1 + delay,
                is_off_load: true,
                magnitude: 0,
                harmlessness: match site.on {
                    DiskCall::Write if self.stats.tears > 0 => 0,
                    DiskCall::Create => 1,
                    _ => 4,
                },
            });
        }

        let is_off_load = site.during != Moment::Load || self.stats.times.is_empty();
        let is_data = site.on == DiskCall::Write || self.stats.tears > 0;

        // A crash does most harm at a change of metadata, and an error where data is lost if the program ignores it.
        let is_promising = if fault.is_disk_error() {
            is_data
        } else {
            !matches!(site.on, DiskCall::Write | DiskCall::Sync)
        };
        let harmlessness = match site.on {
            DiskCall::Truncate => 0,
            DiskCall::Remove => 1,
            DiskCall::Rename => 2,
            DiskCall::Create => 3,
            DiskCall::Sync | DiskCall::Write => 4,
        };
        let turn = if is_off_load {
            2 * self.strikes + usize::from(!is_promising)
        } else {
            self.strikes + usize::from(fault.is_disk_error() && !is_promising)
        };

        Some(Rank {
            turn: turn + delay,
            harmlessness,
            magnitude: self.stats.calls.max(1).ilog10(),
            is_off_load,
        })
    }
}
