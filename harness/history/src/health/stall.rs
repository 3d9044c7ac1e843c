//! Finds the stalls of a group, which count towards the time to recover whether or not they are an outage.
//!
//! The first success after the start of a fault need not be a recovery: it may have come before the fault took hold, or
//! from a group that the fault spares. A limit on latency excuses slow responses, but not a time without any.

use std::time::Duration;

use super::{JudgedGroup, Period, SETTLING_TIME};
use crate::time::TrialTime;

/// Fewer requests that wait together may each be one of the slow responses that a service has anyway.
const MIN_WAITING: u32 = 3;

/// The time between two successes of a group, in which a request waited for longer than usual.
#[derive(Clone, Copy, Debug)]
pub(super) struct Stall {
    previous_success: TrialTime,
    waiting_since: TrialTime,
    next_success: TrialTime,
    /// Whether at least [`MIN_WAITING`] requests waited in it.
    is_shared: bool,
}

/// For how long a group was stalled. The history shows that only as an interval.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct StallLength {
    pub(super) proven: Duration,
    pub(super) possible: Duration,
}

impl StallLength {
    pub(super) fn max(self, other: Self) -> Self {
        Self {
            proven: self.proven.max(other.proven),
            possible: self.possible.max(other.possible),
        }
    }
}

impl JudgedGroup<'_> {
    /// Its stalls, in the order of time. Requests that failed are left to the rule for outages.
    pub(super) fn stalls(&self) -> Vec<Stall> {
        let served = self.slots.iter().filter(|slot| slot.served > 0);
        let arrivals = served
            .clone()
            .flat_map(|slot| [slot.first_arrival, slot.last_arrival]);
        let mut arrivals: Vec<TrialTime> = arrivals.collect();
        arrivals.sort_unstable();

        let mut unanswered = served.peekable();
        let stalls = arrivals
            .array_windows()
            .filter_map(|&[previous_success, next_success]| {
                while unanswered
                    .next_if(|slot| slot.last_arrival < next_success)
                    .is_some()
                {}
                let waiting_since = unanswered.peek()?.last_served.max(previous_success);
                (next_success.since(waiting_since) > self.standard.max_usual_wait).then(|| {
                    let earlier = unanswered
                        .clone()
                        .take_while(|slot| slot.first_sent < next_success);
                    let mut waiting = earlier.filter(|slot| slot.last_arrival >= next_success);
                    let mut count = 0;
                    Stall {
                        previous_success,
                        waiting_since,
                        next_success,
                        is_shared: waiting.any(|slot| {
                            count += slot.delayed;
                            count >= MIN_WAITING
                        }),
                    }
                })
            });
        stalls.collect()
    }

    /// The longest of its `stalls` in `period`, up to the time that the suspects need to settle.
    pub(super) fn longest_stall(&self, stalls: &[Stall], period: Period) -> StallLength {
        let standard = self.standard;
        // A request that the next fault catches in flight belongs to that fault.
        let latest_start = (period.until - standard.max_ordinary_wait).min(period.faults_end + SETTLING_TIME);
        let later = &stalls[stalls.partition_point(|stall| stall.next_success <= period.begin)..];
        let within = later
            .iter()
            .take_while(|stall| stall.waiting_since < latest_start);

        let lengths = within.map(|stall| {
            let since = |from: TrialTime| stall.next_success.since(from.max(period.begin));
            let (wait, silence) = (since(stall.waiting_since), since(stall.previous_success));
            if wait <= standard.max_ordinary_wait {
                // Any busy machine has such waits, so they prove nothing, nor put the time before them in doubt.
                return StallLength {
                    proven: Duration::ZERO,
                    possible: wait,
                };
            }
            let is_unusual = standard
                .longest_baseline_silence
                .is_some_and(|routine| silence > 2 * routine);
            StallLength {
                proven: if is_unusual && stall.is_shared {
                    wait
                } else {
                    Duration::ZERO
                },
                possible: silence,
            }
        });
        lengths.fold(StallLength::default(), StallLength::max)
    }
}
