//! What counts as healthy in a lane, which is a load, one of its steps, or its requests to one node.
//!
//! Only the experiment file and the *baseline*, the requests before the first fault, decide that. The baseline
//! never excuses more errors in a load than the file allows. It keeps a loose limit, such as one that includes the
//! faults, from blunting `time_to_recover`, and says how the allowed errors are spread over steps and nodes.
//!
//! A *slot* counts the requests of a lane that were sent at about the same time.

use std::time::Duration;

use super::MAX_NOISE_DURATION;
use super::timeline::Slot;
use crate::promises::{DEFAULT_ERROR_BUDGET, LoadPromises};
use crate::window::Window;

/// A response is slow if it takes this many times the baseline's p90 latency.
const SLOW_FACTOR: u32 = 4;
/// The share of responses that may be slow. It also sets the percentile for [`SLOW_FACTOR`].
const SLOW_SHARE: f64 = 0.1;

/// The share of requests that may be bad. A measured share has a sampling error, so it is an interval.
#[derive(Clone, Copy, Debug)]
pub(super) struct Budget {
    /// A lane within this is healthy.
    pub(super) strict: f64,
    /// Only a share beyond this proves an outage.
    pub(super) lenient: f64,
}

impl Budget {
    /// The budget of a lane in which `failed` of `all` requests failed. `strict` is two standard errors above that
    /// share. `lenient` is the upper end of Wilson's score interval for z = 3, so 9, 4.5 and 2.25 are z^2, z^2 / 2 and
    /// z^2 / 4.
    fn measured(failed: f64, all: f64) -> Self {
        let variance = failed * (1.0 - failed / all.max(1.0));
        let strict = (failed + 2.0 * variance.sqrt()) / all.max(1.0);
        let lenient = (failed + 4.5 + 3.0 * (variance + 2.25).sqrt()) / (all.max(9.0) + 9.0);
        Self {
            strict,
            lenient: lenient.max(strict),
        }
        .map(|share| share.max(DEFAULT_ERROR_BUDGET))
    }

    /// Applies `change` to both shares. They are capped at 90 %, so that a lane that serves nothing is always over
    /// budget.
    /// They also stay above zero, because the test for an outage divides by them.
    pub(super) fn map(self, change: impl Fn(f64) -> f64) -> Self {
        let [strict, lenient] = [self.strict, self.lenient].map(|share| change(share).clamp(1e-6, 0.9));
        Self { strict, lenient }
    }

    /// The budget for failed and slow requests together.
    pub(super) fn with_slow(self) -> Self {
        self.map(|share| share + SLOW_SHARE)
    }
}

/// The thresholds by which one lane is judged.
#[derive(Clone, Copy, Debug)]
pub(super) struct Standard {
    pub(super) budget: Budget,
    /// The share that failed before the first fault.
    pub(super) baseline_error_share: f64,
    /// The longest run of failures before the first fault.
    pub(super) longest_baseline_burst: Duration,
    /// The budget that the file states; 0 without one.
    pub(super) stated_budget: f64,
    /// The longest wait for a response that still counts as ordinary.
    pub(super) max_ordinary_wait: Duration,
    /// A success that takes longer is slow.
    pub(super) slow_threshold: Duration,
    /// For a closed load: the longest time in which its users usually send nothing.
    pub(super) max_send_gap: Option<Duration>,
}

impl Standard {
    /// The share of requests that may fail without keeping the trial from passing.
    pub(super) const fn error_budget(&self) -> f64 {
        self.budget.strict.max(self.stated_budget)
    }

    pub(super) fn from_baseline(slots: &[Slot], before_faults: Window, promises: LoadPromises) -> Self {
        // The baseline begins with the first success: until then, the service may still have been starting.
        let baseline_slots: Vec<&Slot> = baseline(slots, before_faults)
            .skip_while(|slot| slot.served == 0)
            .collect();
        let failed: f64 = baseline_slots.iter().map(|slot| f64::from(slot.failed)).sum();
        let served: f64 = baseline_slots.iter().map(|slot| f64::from(slot.served)).sum();

        // A cold start may last into the first half, so latencies come from the second.
        let successes = baseline_slots[baseline_slots.len() / 2..]
            .iter()
            .filter(|slot| slot.served > 0);
        let mut latencies: Vec<Duration> = successes.map(|slot| slot.shortest_latency).collect();
        latencies.sort_unstable();
        let p90_latency = latencies.get((latencies.len() as f64 * (1.0 - SLOW_SHARE)) as usize);
        let max_ordinary_wait =
            p90_latency.map(|latency| latency.saturating_mul(SLOW_FACTOR).max(MAX_NOISE_DURATION));

        // A burst is a series of slots in which most requests failed.
        let bursts = baseline_slots.split(|slot| slot.failed <= slot.served);
        let bursts =
            bursts.filter_map(|burst| Some(burst.last()?.last_failed.since(burst.first()?.first_sent)));
        let send_gaps = baseline_slots
            .windows(2)
            .map(|pair| pair[1].first_sent.since(pair[0].first_sent));
        Self {
            budget: Budget::measured(failed, failed + served),
            baseline_error_share: failed / (failed + served).max(1.0),
            longest_baseline_burst: bursts.max().unwrap_or_default(),
            stated_budget: promises.error_budget.unwrap_or(0.0),
            max_ordinary_wait: max_ordinary_wait.unwrap_or(MAX_NOISE_DURATION),
            slow_threshold: max_ordinary_wait
                .unwrap_or(Duration::MAX)
                .max(Duration::from_nanos(promises.latency.unwrap_or(0))),
            max_send_gap: promises
                .is_closed
                .then(|| send_gaps.fold(MAX_NOISE_DURATION, Duration::max)),
        }
    }
}

/// The slots that were over before the first fault. The warm-up counts only if the measure phase has none.
pub(super) fn baseline(slots: &[Slot], before_faults: Window) -> impl Iterator<Item = &Slot> + Clone {
    let earlier = slots
        .iter()
        .take_while(move |slot| slot.first_sent.0 < before_faults.to);
    let completed = earlier.filter(move |slot| slot.end.0 < before_faults.to);
    let has_measure_phase_slots = completed
        .clone()
        .any(|slot| slot.first_sent.0 >= before_faults.from);
    completed.filter(move |slot| slot.first_sent.0 >= before_faults.from || !has_measure_phase_slots)
}
