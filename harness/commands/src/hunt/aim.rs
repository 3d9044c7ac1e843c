//! Builds a run from faults and their follow-ups. Times are in milliseconds.
//!
//! The follow-up is the restart after a fault, which shows what the fault left on the disk.

use tally_core::Moment;
use tally_disk::Site;

use super::allowed::{Allowed, KILL, POWER_LOSS, STOP};
use super::case::{Case, Occurrence, duration_text, last_end};
use super::progress::SiteProgress;
use super::strikes;

/// The load before the first fault, so that there is something to lose.
const LOAD_BEFORE_FAULT: u64 = 400;
/// How long a lone victim stays down; its disk does not change meanwhile.
pub(super) const BRIEF_DOWNTIME: u64 = 20;
/// The time between the starts of two overlapping faults, so that the first is armed when the second begins.
const HEAD_START: u64 = 50;
/// How long a repeated run waits between a disk error and the restart. Some stores, such as Redis, retry only once a second.
const RETRY_WAIT: u64 = 2000;

/// How much time a run leaves the service.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum TimeAllowance {
    /// About as much time as the service was seen to need.
    #[default]
    Brief,
    /// Several times the brief allowance, and the whole load of the experiment file.
    Ample,
    /// Like `Ample`, and the load also outlasts the deadline for recovery.
    PastDeadline,
}

/// Faults that are scheduled together: the tested fault, any fault that leads the program to its site, and the follow-up.
#[derive(Clone)]
pub(super) struct Block {
    pub(super) faults: Vec<Occurrence>,
    /// When the program should have recovered from the last of the faults.
    pub(super) recovered_at: u64,
}

/// How the next attempt reaches a site.
struct Route {
    /// The fault that waits for the disk call.
    fault: Occurrence,
    /// How often all faults of the site have been tried.
    round: usize,
    /// A second fault that makes the program reach the site, such as a `stop` for a call during shutdown.
    cause: Option<Occurrence>,
}

/// The settings and observed timings from which the faults on one program are scheduled.
pub(super) struct Aim<'a> {
    pub(super) original: &'a Case,
    pub(super) allowed: &'a Allowed,
    pub(super) seed: u64,
    /// How long the program was seen to need for a restart.
    pub(super) restart_time: u64,
    /// Time for a few more writes. Much more would let a compaction repair the damage.
    pub(super) time_for_writes: u64,
    /// How long errors are excused after a fault.
    pub(super) recovery_deadline: u64,
    /// How long the program may take to become ready. Waiting for a disk call during its first start uses up this time.
    pub(super) ready_timeout: u64,
    pub(super) allowance: TimeAllowance,
}

impl Aim<'_> {
    /// The file's whole load undisturbed, and then one restart.
    pub(super) fn observation(&self) -> Option<Block> {
        let mut restart = scheduled_at(self.allowed.restart_fault()?, self.original.measure);
        // Disk calls are recorded on Tally's FUSE disk, and the victim of a kill runs on it only if the kill has a trigger.
        if restart.kind() == KILL {
            restart.keys.insert("on".into(), "write".into());
            restart
                .keys
                .insert("within".into(), duration_text(LOAD_BEFORE_FAULT).into());
        }

        Some(Block {
            recovered_at: restart.end() + self.recovery_time(),
            faults: vec![restart],
        })
    }

    /// One fault of each of the `kinds`, overlapping, and then a restart. `after` is when the previous block of the run ends,
    /// or none for the first block. Returns none if the file does not allow these faults together.
    pub(super) fn chain(&self, kinds: &[&str], after: Option<u64>) -> Option<Block> {
        let mut faults = Vec::new();
        for kind in kinds {
            let at = after.unwrap_or(self.load_before_first_fault()) + faults.len() as u64 * HEAD_START;
            let fault = self.allowed.fault(kind, &[])?;
            if !faults.iter().all(|outer| self.allowed.may_overlap(outer, &fault)) {
                return None;
            }
            faults.push(scheduled_at(fault, at));
        }

        let at = last_end(&faults) + self.pause_after(&faults);
        Some(self.with_follow_up(faults, at))
    }

    /// The next fault for a site, and then a restart. `after` is when the previous block of the run ends. Returns none if there
    /// is such a block and the site needs a freshly started program.
    pub(super) fn strike(&self, site: &Site, progress: &SiteProgress, after: Option<u64>) -> Option<Block> {
        let Route { fault, round, cause } = self.route(site, progress)?;
        let needs_fresh_start = progress.is_hard_to_hit() || site.during == Moment::Startup;
        if needs_fresh_start && after.is_some() {
            return None;
        }

        let (at, wait) = match site.during {
            Moment::Startup => (0, (2 * self.recovery_time()).min(self.ready_timeout / 2)),
            Moment::Load if fault.is_restricted_to(Moment::Load) => {
                self.window_under_load(&fault, progress, round, after)?
            }
            Moment::Load | Moment::Recovery | Moment::Shutdown => {
                // Repetitions cycle through the start, middle and end of the load, so that the amount of stored data
                // varies.
                let repetition = if progress.is_hard_to_hit() {
                    progress.consecutive_misses
                } else {
                    round
                };
                let half_measures = repetition % 3;
                let default_start = self
                    .load_before_first_fault()
                    .max(self.original.measure * half_measures as u64 / 2);
                (after.unwrap_or(default_start), HEAD_START + self.recovery_time())
            }
        };

        let mut fault = scheduled_at(fault, at);
        // A disk error stays active for the whole wait. A crash fires once, and `within` limits its wait for the call.
        let mut latest_end = at + wait;
        if fault.is_disk_error() {
            fault.length = wait;
        } else {
            fault.keys.insert("within".into(), duration_text(wait).into());
            // A crash at startup fires before the load, whose start is time 0.
            let latest_crash = if fault.is_at_startup() { 0 } else { at + wait };
            latest_end = latest_crash + 2 * fault.length;
        }
        if fault.is_restricted_to(Moment::Load) {
            fault.keys.remove("during");
        }

        let mut faults = vec![fault];
        faults.extend(cause.map(|cause| scheduled_at(cause, at + HEAD_START)));
        // Odd rounds always leave the full recovery time before the follow-up.
        let pause = if round.is_multiple_of(2) {
            self.pause_after(&faults)
        } else {
            self.recovery_time()
        };
        let recovered = latest_end.max(last_end(&faults)) + pause;
        Some(self.with_follow_up(faults, recovered))
    }

    /// Chooses the next fault for a site, and the way to reach it. Returns none if the file allows no fault there.
    fn route(&self, site: &Site, progress: &SiteProgress) -> Option<Route> {
        let route_during = |during| {
            let (fault, round) = progress.next_fault(
                &Site {
                    during,
                    ..site.clone()
                },
                self.allowed,
            )?;
            let needs_cause = fault.is_disk_error() || during == Moment::Shutdown;
            let cause = if needs_cause {
                strikes::cause(during, &fault, self.allowed)
            } else {
                None
            };
            Some(Route { fault, round, cause })
        };

        let alternative = match site.during {
            // Reach the recovery by a clean shutdown: a trigger that is set under load stays armed through the restart.
            Moment::Recovery if progress.uses_alternative_route => route_during(Moment::Load)
                .zip(self.allowed.fault(STOP, &[]))
                .filter(|(route, stop)| self.allowed.may_overlap(&route.fault, stop))
                .map(|(route, stop)| Route {
                    cause: Some(stop),
                    ..route
                }),
            // The site was only seen after a restart, so it may belong to recovery work that goes on once the program is
            // ready.
            Moment::Load if progress.stats.times.is_empty() && !progress.uses_alternative_route => {
                route_during(Moment::Recovery)
            }
            _ => None,
        };
        alternative.or_else(|| route_during(site.during))
    }

    /// When to begin waiting for a site under load, and for how long.
    fn window_under_load(
        &self,
        fault: &Occurrence,
        progress: &SiteProgress,
        round: usize,
        after: Option<u64>,
    ) -> Option<(u64, u64)> {
        let period = progress.longest_interval();
        // A frequent call comes soon enough whenever the wait begins.
        if let Some(period) =
            period.filter(|period| *period <= 2 * self.time_for_writes && !progress.is_hard_to_hit())
        {
            return Some((
                after.unwrap_or(self.load_before_first_fault()),
                period + self.time_for_writes,
            ));
        }

        let (at, wait) = self.window(&progress.stats.times, round);
        match after {
            None => Some((at, wait)),
            // After a restart, the time of the disk call is unknown. The follow-up of a disk error could then come too late,
            // once the damage is repaired.
            Some(_) if fault.is_disk_error() || progress.consecutive_misses > 0 => None,
            Some(after) => Some((after.max(at), period? + self.time_for_writes)),
        }
    }

    /// When to begin waiting for a site that was seen at `times`, and for how long.
    fn window(&self, times: &[u64], round: usize) -> (u64, u64) {
        let measure = self.original.measure;
        let times = times.iter().filter_map(|at| at.checked_sub(self.original.warmup));
        let times: Vec<u64> = times.collect();
        if times.is_empty() {
            return (LOAD_BEFORE_FAULT, measure);
        }

        // The second occurrence comes first, because the first compaction has no old files to lose.
        let too_early_count = times
            .partition_point(|at| *at < LOAD_BEFORE_FAULT)
            .min(times.len() - 1);
        // `round ^ 1` visits the occurrences in the order 1, 0, 3, 2, and so on.
        let index = too_early_count + (round ^ 1) % (times.len() - too_early_count);
        let previous = index.checked_sub(1).map_or(0, |index| times[index]);
        // Timings vary between runs, so the wait begins halfway between two calls, and a brief wait gets a margin of 5 %.
        let at = previous.midpoint(times[index]);

        match self.allowance {
            TimeAllowance::Brief => (at, times[index] - at + self.time_for_writes + times[index] / 20),
            TimeAllowance::Ample | TimeAllowance::PastDeadline => (at, measure),
        }
    }

    /// The time between `faults` and their follow-up. It is short after disk errors alone: a program that ignores an error
    /// does not restart, and must not get time to repair the damage.
    fn pause_after(&self, faults: &[Occurrence]) -> u64 {
        let is_hurried =
            self.allowance == TimeAllowance::Brief && faults.iter().all(Occurrence::is_disk_error);
        if is_hurried {
            self.time_for_writes
        } else {
            self.recovery_time()
        }
    }

    fn load_before_first_fault(&self) -> u64 {
        match self.allowance {
            TimeAllowance::Brief => LOAD_BEFORE_FAULT.max(2 * self.time_for_writes),
            TimeAllowance::Ample | TimeAllowance::PastDeadline => self.original.measure,
        }
    }

    /// Time to restart and to acknowledge a few writes.
    const fn recovery_time(&self) -> u64 {
        match self.allowance {
            TimeAllowance::Brief => self.restart_time + self.time_for_writes,
            TimeAllowance::Ample | TimeAllowance::PastDeadline => {
                3 * (self.restart_time + self.time_for_writes)
            }
        }
    }

    /// Once the program has `recovered` from `faults`, adds the restart that shows what they have left on the disk.
    fn with_follow_up(&self, mut faults: Vec<Occurrence>, mut recovered: u64) -> Block {
        if self.allowance != TimeAllowance::Brief && faults.iter().any(Occurrence::is_disk_error) {
            recovered = recovered.max(last_end(&faults) + RETRY_WAIT);
        }

        let lose_unsynced_names = [
            ("names", "ordered".into()),
            ("lost_names", strikes::ALL_NAMES.into()),
        ];
        if let Some(restart) = self
            .allowed
            .fault(POWER_LOSS, &lose_unsynced_names)
            .or_else(|| self.allowed.restart_fault())
        {
            faults.push(scheduled_at(restart, recovered));
            recovered = last_end(&faults) + self.recovery_time();
        }
        Block {
            faults,
            recovered_at: recovered,
        }
    }

    /// The original case with the faults of `blocks`, and a load that lasts long enough for them.
    pub(super) fn case(&self, blocks: &[Block]) -> Case {
        let recovered = blocks.last().map_or(0, |block| block.recovered_at);
        let mut faults: Vec<_> = blocks.iter().flat_map(|block| block.faults.clone()).collect();

        let mut case = self.original.clone();
        case.seed = self.seed;
        case.is_aimed = true;
        case.measure = match self.allowance {
            // A slow restart at the end would have the whole run repeated.
            TimeAllowance::Brief if !case.has_shaped_load() => recovered + self.recovery_time(),
            TimeAllowance::Brief | TimeAllowance::Ample => case.measure.max(recovered + self.recovery_time()),
            TimeAllowance::PastDeadline => case.measure.max(recovered + self.recovery_deadline * 3 / 2),
        };

        // An operator's steps, such as a checkpoint, may be what reaches a site.
        case.faults
            .retain(|fault| fault.kind() == "step" && fault.at < last_end(&faults));
        case.measure = case.measure.max(last_end(&case.faults));
        case.faults.append(&mut faults);
        case.faults.sort_by_key(|fault| fault.at);

        for fault in &mut case.faults {
            self.allowed.pin_victim(fault, self.seed);
        }
        case
    }
}

/// Schedules `fault` for the time `at`. Unless it is a disk error or has `pick` or `role`, it is shortened to [`BRIEF_DOWNTIME`].
fn scheduled_at(mut fault: Occurrence, at: u64) -> Occurrence {
    fault.at = at;
    if !fault.is_disk_error() && fault.text_of("pick").is_none() && fault.text_of("role").is_none() {
        fault.length = fault.length.min(BRIEF_DOWNTIME);
    }
    fault
}
