//! What counts as healthy in a group of requests.
//!
//! Only the experiment file says how many requests may fail. The baseline shows what is slow,
//! and whether the allowed errors come in bursts.

use std::time::Duration;

use super::MAX_NOISE_DURATION;
use super::timeline::{RequestGroup, Slot};
use crate::promises::{DEFAULT_ERROR_BUDGET, LoadPromises, exceeds_default_budget};
use crate::window::Window;

/// A response is slow if it takes this many times the baseline's p90 latency.
const SLOW_FACTOR: u32 = 4;
/// The share of responses that may be slow. It also sets the percentile for [`SLOW_FACTOR`].
const SLOW_SHARE: f64 = 0.1;
/// Fewer successes in a row do not show that the errors which a load is allowed lie outside one of its steps or nodes.
const MIN_CLEAN_BASELINE: u64 = 25;

/// The share of requests that may be bad. It is an interval where the file leaves open what a limit is meant for.
#[derive(Clone, Copy, Debug)]
pub(super) struct Budget {
    /// A group within this is healthy.
    pub(super) strict: f64,
    /// Only a share beyond this proves an outage.
    pub(super) lenient: f64,
}

impl Budget {
    /// Applies `change` to both shares. They are capped at 90 %, so that a group that serves nothing is always over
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

/// The thresholds by which one group is judged.
#[derive(Clone, Copy, Debug)]
pub(super) struct Standard {
    pub(super) budget: Budget,
    /// The share of requests that may fail without keeping the trial from passing.
    pub(super) error_budget: f64,
    /// Whether any request failed before the first fault.
    pub(super) has_routine_errors: bool,
    /// The longest run of failures before the first fault.
    pub(super) longest_baseline_burst: Duration,
    /// The budget that the file states; 0 without one.
    pub(super) stated_budget: f64,
    /// The longest time between two successes before the first fault; none with fewer than two.
    pub(super) longest_baseline_silence: Option<Duration>,
    /// The longest wait for a response that the baseline's latency explains.
    pub(super) max_usual_wait: Duration,
    /// The same, but at least what a busy machine explains.
    pub(super) max_ordinary_wait: Duration,
    /// A success that takes longer is slow.
    pub(super) slow_threshold: Duration,
    /// For a closed load: the longest time in which its users usually send nothing.
    pub(super) max_send_gap: Option<Duration>,
}

impl Standard {
    /// For a `group` that has the `share` of its load's requests.
    pub(super) fn new(
        (group, share): (RequestGroup, f64),
        slots: &[Slot],
        before_faults: Window,
        promises: &LoadPromises,
    ) -> Self {
        // The baseline begins with the first success: until then, the service may still have been starting.
        let baseline_slots: Vec<&Slot> = baseline(slots, before_faults)
            .skip_while(|slot| slot.served == 0)
            .collect();
        let has_routine_errors = baseline_slots.iter().any(|slot| slot.failed > 0);
        let served: u64 = baseline_slots.iter().map(|slot| u64::from(slot.served)).sum();

        let stated_budget = promises.error_budget.unwrap_or(0.0);
        let of_load = (promises.error_budget.or(promises.max_routine_errors)).unwrap_or(DEFAULT_ERROR_BUDGET);
        let (allowed, lenient) = match group {
            RequestGroup::Whole => (of_load, of_load),
            RequestGroup::Step(step) if let Some(own) = promises.max_step_errors.get(usize::from(step)) => {
                (own.max(stated_budget), own.max(stated_budget))
            }
            _ if !exceeds_default_budget(of_load) => (DEFAULT_ERROR_BUDGET, DEFAULT_ERROR_BUDGET),
            // All the errors that the load is allowed may be those of this step or node.
            _ if has_routine_errors || served < MIN_CLEAN_BASELINE => (of_load, of_load / share),
            _ => (of_load, of_load),
        };
        let strict = allowed.min(promises.max_steady_errors.unwrap_or(1.0));

        // A cold start may last into the first half, so latencies come from the second.
        let successes = baseline_slots[baseline_slots.len() / 2..]
            .iter()
            .filter(|slot| slot.served > 0);
        let mut latencies: Vec<Duration> = successes.map(|slot| slot.shortest_latency).collect();
        latencies.sort_unstable();
        let p90_latency = latencies.get((latencies.len() as f64 * (1.0 - SLOW_SHARE)) as usize);
        let max_usual_wait = p90_latency.map(|latency| latency.saturating_mul(SLOW_FACTOR));
        let max_ordinary_wait = max_usual_wait.map(|wait| wait.max(MAX_NOISE_DURATION));
        let with_success = baseline_slots.iter().filter(|slot| slot.served > 0);
        let silences = (with_success.clone().zip(with_success.skip(1)))
            .map(|(earlier, later)| later.first_arrival.since(earlier.first_arrival));

        // A burst is a series of slots in which most requests failed.
        let bursts = baseline_slots.split(|slot| slot.failed <= slot.served);
        let bursts =
            bursts.filter_map(|burst| Some(burst.last()?.last_failed.since(burst.first()?.first_sent)));
        let send_gaps = baseline_slots
            .windows(2)
            .map(|pair| pair[1].first_sent.since(pair[0].first_sent));
        Self {
            budget: Budget { strict, lenient }.map(|share| share),
            error_budget: allowed,
            has_routine_errors,
            longest_baseline_burst: bursts.max().unwrap_or_default(),
            stated_budget,
            longest_baseline_silence: silences.max(),
            max_usual_wait: max_usual_wait.unwrap_or(MAX_NOISE_DURATION),
            max_ordinary_wait: max_ordinary_wait.unwrap_or(MAX_NOISE_DURATION),
            slow_threshold: max_ordinary_wait
                .unwrap_or(Duration::MAX)
                .max(promises.latency.unwrap_or_default()),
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
        .take_while(move |slot| slot.first_sent < before_faults.to);
    let completed = earlier.filter(move |slot| slot.end < before_faults.to);
    let has_measure_phase_slots = completed
        .clone()
        .any(|slot| slot.first_sent >= before_faults.from);
    completed.filter(move |slot| slot.first_sent >= before_faults.from || !has_measure_phase_slots)
}
