//! Tracks the faults that `tally hunt` has tried at one site, and decides which fault and which site come next.
//!
//! Each site has a list of faults to try. Every hit advances to the next fault, and after the last to the first again.

use tally_core::{DiskCall, Moment};
use tally_disk::{Site, SiteStats};

use super::allowed::Allowed;
use super::case::Occurrence;
use super::strikes;

/// By how many turns a site is postponed if it may be reachable only after damage to the disk.
const DAMAGE_ONLY_DELAY: usize = 2;

/// What was observed at a site, and how the attempts to strike it went.
#[derive(Default)]
pub(super) struct SiteProgress {
    pub(super) stats: SiteStats,
    /// How many attempts have hit the site.
    pub(super) hits: usize,
    /// The attempts since the last one that hit.
    pub(super) consecutive_misses: usize,
    /// Whether the next attempt leads the program to the site in another way, such as by a restart after a clean shutdown
    /// instead of after a crash. Every miss toggles this.
    pub(super) uses_alternative_route: bool,
    /// Whether a run whose only faults were restarts has reached the site. If not, the program may make this call only
    /// after some damage that is hard to reproduce.
    pub(super) is_reached_without_damage: bool,
}

/// The site with the lowest rank is struck next. Fields are compared in the order of their declaration.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Rank {
    /// The position in a weighted round robin over all sites. It grows with the hits and misses at this site.
    pub(super) turn: usize,
    /// Whether the call was seen only at a start, at a shutdown or after a restart.
    is_outside_load: bool,
    /// The decimal logarithm of the number of calls. Rare calls come first, because random faults seldom hit them.
    call_count_magnitude: u32,
    /// Orders equally rare calls: the more damage a kind of call can do, the lower its number.
    call_priority: u8,
}

impl SiteProgress {
    pub(super) const fn record_attempt(&mut self, has_hit: bool) {
        if has_hit {
            self.hits += 1;
            self.consecutive_misses = 0;
        } else {
            self.consecutive_misses += 1;
            self.uses_alternative_route = !self.uses_alternative_route;
        }
    }

    /// Whether both the usual and the alternative route have missed. Such a site is struck only as the first of a run.
    pub(super) const fn is_hard_to_hit(&self) -> bool {
        self.consecutive_misses >= 2
    }

    /// The longest observed wait for the call under load, in milliseconds, including the wait for its first occurrence.
    /// Returns none if it occurred less than twice.
    pub(super) fn longest_interval(&self) -> Option<u64> {
        let times = &self.stats.times;
        let longest = times.windows(2).map(|pair| pair[1] - pair[0]).max()?;
        Some(longest.max(times[0]))
    }

    /// The next fault to try, and the number of completed rounds. Returns none if the experiment allows no fault here.
    pub(super) fn next_fault(&self, site: &Site, allowed: &Allowed) -> Option<(Occurrence, usize)> {
        let mut faults = strikes::faults_at(site, &self.stats, allowed);
        let round = self.hits.checked_div(faults.len())?;
        let mut fault = faults.swap_remove(self.hits % faults.len());

        // Calls often come in bursts, such as the writes of one snapshot, and `times` has one entry per burst. Each later
        // round aims at a single call further into the burst.
        if round > 0 {
            let calls_per_burst = self.stats.calls.div_ceil(self.stats.times.len().max(1) as u64);
            let nth = 1 + round as u64 % calls_per_burst.max(1);
            fault.keys.insert("nth".into(), (nth as i64).into());
        }
        Some((fault, round))
    }

    /// The priority of the site; none if the experiment allows no fault here. A hit costs one turn under load and two
    /// elsewhere, so sites under load are struck twice as often. Misses postpone a site quadratically.
    pub(super) fn rank(&self, site: &Site, allowed: &Allowed) -> Option<Rank> {
        let (fault, _) = self.next_fault(site, allowed)?;
        let damage_delay = if self.is_reached_without_damage {
            0
        } else {
            DAMAGE_ONLY_DELAY
        };
        let delay = self.consecutive_misses.pow(2) + damage_delay;

        // At the first start there is no data to destroy. The risk is a half-written file, so writes that can be torn and
        // file creations come first.
        if site.during == Moment::Startup {
            return Some(Rank {
                turn: 2 * self.hits + 1 + delay,
                is_outside_load: true,
                call_count_magnitude: 0,
                call_priority: match site.on {
                    DiskCall::Write if self.stats.tears > 0 => 0,
                    DiskCall::Create => 1,
                    _ => 4,
                },
            });
        }

        let is_outside_load = site.during != Moment::Load || self.stats.times.is_empty();
        let carries_data = site.on == DiskCall::Write || self.stats.tears > 0;

        // A disk error does most harm at a call that carries data, which is lost if the program ignores the error. A crash
        // does most harm at a change of metadata.
        let is_promising = if fault.is_disk_error() {
            carries_data
        } else {
            !matches!(site.on, DiskCall::Write | DiskCall::Sync)
        };
        let call_priority = match site.on {
            DiskCall::Truncate => 0,
            DiskCall::Remove => 1,
            DiskCall::Rename => 2,
            DiskCall::Create => 3,
            DiskCall::Sync | DiskCall::Write => 4,
        };
        // An unpromising fault waits one more turn, except for a crash under load.
        let turn = if is_outside_load {
            2 * self.hits + usize::from(!is_promising)
        } else {
            self.hits + usize::from(fault.is_disk_error() && !is_promising)
        };

        Some(Rank {
            turn: turn + delay,
            call_priority,
            call_count_magnitude: self.stats.calls.max(1).ilog10(),
            is_outside_load,
        })
    }
}
