//! `kalman`: estimates rate, trend and service time of a layer, and wants the fewest sets whose slots can do that
//! work by the time sets started now are ready.
//!
//! Designed for Tally after the idea of DC2 (Gandhi et al., ICAC 2014). `filter.rs` estimates the rate and its trend,
//! `service.rs` the service time, and `surge.rs` notices jumps between two reports. The policy looks ahead by a set's
//! start-up time plus two intervals. It extrapolates only the part of the trend beyond one standard deviation, and caps
//! the rate at four times the last minute's peak. `demand.rs` then sizes the layer by the queueing model of
//! `station.rs`.

use std::time::Duration;

use tally_base::Instant;

use crate::demand::Demand;
use crate::observed::Estimator;
use crate::peak::SlidingMax;
use crate::reserve::Reserve;
use crate::saturation::Saturation;
use crate::scale_down::LastSet;
use crate::surge::Surge;
use crate::{Decision, Interval, Policy, Rules, Signal};

/// The `kalman` policy.
#[derive(Clone, Debug)]
pub struct Kalman {
    rules: Rules,
    estimator: Estimator,
    surge: Surge,
    reserve: Reserve,
    /// The most sets that the expected rate needed within `scale_down_after`.
    steady_peak: SlidingMax<u32>,
    last_set: LastSet,
    /// The recent peak of needed sets, including those for a backlog.
    recent_peak: SlidingMax<u32>,
    saturation: Saturation,
    /// When a surge or a starting set was last seen.
    last_scale_up: Option<Instant>,
    wanted: u32,
}

/// The inputs of a decision, in seconds and tasks.
#[derive(Clone, Copy, Debug)]
struct Prediction {
    /// The lead time: until a set requested now is ready and the next decision is made.
    lead: Duration,
    /// The arrival rate after the lead time, with a safety margin.
    rate: f64,
    /// The rate of a surge that the filter does not know yet; otherwise 0.
    surge: f64,
    /// The backlog after the lead time.
    backlog: f64,
    /// The time allowed for draining it.
    drain: Duration,
    /// Sets are idle although tasks are waiting, so they are not the bottleneck.
    has_other_bottleneck: bool,
}

impl Kalman {
    /// Standard deviations added to the forecast of the rate, and to the estimate of the service time. More of either misses the
    /// objective less often, and costs more sets.
    const RATE_MARGIN: f64 = 0.45;
    const SERVICE_MARGIN: f64 = 0.6;
    /// How many times `scale_down_after` a surge is remembered.
    const RESERVE_WINDOW_FACTOR: u32 = 8;
    /// A backlog may take this many start-up times to drain. Sets that would drain it sooner would arrive when most of it is
    /// gone, and their starts take CPU time from those that work.
    const DRAIN_STARTS: u32 = 6;
    /// The same limit in intervals, for sets that start at once.
    const DRAIN_INTERVALS: u32 = 3;
    /// A starting set slows down tasks, and reports include those for this many more intervals.
    const SETTLE_INTERVALS: u32 = 3;

    /// Starts at the minimum.
    pub fn new(rules: Rules) -> Self {
        Self {
            estimator: Estimator::new(&rules),
            surge: Surge::default(),
            reserve: Reserve::default(),
            steady_peak: SlidingMax::default(),
            last_set: LastSet::default(),
            recent_peak: SlidingMax::default(),
            saturation: Saturation::default(),
            last_scale_up: None,
            wanted: rules.min(),
            rules,
        }
    }

    /// The estimated service time, without a safety margin.
    fn mean_service_seconds(&self) -> f64 {
        self.estimator.service.service(0.0)
    }

    const fn slots_of(&self, sets: u32) -> u32 {
        sets.saturating_mul(self.rules.slots)
    }

    /// Whether slowly starting sets may be taking CPU time from the running ones. Service times then rise although the
    /// work is the same, and adding sets in response would raise them further. A surge counts as a start, because it
    /// often hits other layers too, which may start their sets first.
    fn is_slowed_by_starts(&self, signal: &Signal) -> bool {
        let interval = self.rules.interval;
        let are_starts_slow = signal.start_delay.is_some_and(|delay| delay > interval);
        let settle_time = interval.saturating_mul(Self::SETTLE_INTERVALS);
        let is_settling = self
            .last_scale_up
            .is_some_and(|last| signal.now.since(last) < settle_time);
        are_starts_slow && (signal.starting > 0 || is_settling)
    }

    /// If the signal's report shows that the load has fallen, forgets what the higher load needed. The filter would follow
    /// only within several reports, because a small count is a noisy measure of its logarithm.
    fn follow_fall(&mut self, signal: &Signal) {
        let Ok(Some(report)) = signal.usable_interval() else {
            return;
        };
        if !self
            .estimator
            .load
            .is_fall(report.arrivals, report.length.as_secs_f64())
        {
            return;
        }
        self.estimator.load.forget_rate();

        // The sets of the old rate were not needed during this report, so `scale_down_after` counts from its start.
        let length = u64::try_from(report.length.as_nanos()).unwrap_or(u64::MAX);
        self.steady_peak
            .backdate(Instant::from_nanos(signal.now.as_nanos().saturating_sub(length)));
        let backlog = signal.backlog(self.rules.stale_after);
        if backlog.is_ok_and(|backlog| backlog <= u64::from(self.slots_of(signal.ready))) {
            self.recent_peak = SlidingMax::default();
        }
    }

    /// Updates the surge detector and the reserve for past surges. Returns the rate of the current surge, if any.
    fn track_surge(&mut self, signal: &Signal, interval: Option<&Interval>) -> Option<f64> {
        let load = &self.estimator.load;
        let start_delay = signal.start_delay.unwrap_or_default();
        let surge = self.surge.observe(
            signal.now,
            signal.arrivals,
            load,
            self.rules.interval,
            start_delay,
        );
        if surge.is_some() || signal.starting > 0 {
            self.last_scale_up = Some(signal.now);
        }

        let retention = self
            .rules
            .scale_down_after
            .saturating_mul(Self::RESERVE_WINDOW_FACTOR);
        let service = self.mean_service_seconds();
        self.reserve
            .observe(signal.now, surge.is_some(), interval, service, retention);
        surge
    }

    /// Simulates the queue, interval by interval, until a set that is requested now would be ready.
    fn prediction(&self, signal: &Signal, backlog: u64, surge: f64) -> Prediction {
        let interval = self.rules.interval;
        let start_delay = signal.start_delay.unwrap_or(interval);
        let lead = start_delay.saturating_add(interval.saturating_mul(2));
        let steps = lead.as_secs_f64() / interval.as_secs_f64();
        let steps = (steps.ceil() as u32).min(MAX_HORIZON_INTERVALS);

        let service = self.mean_service_seconds();
        // The backlog includes the running tasks, one per slot.
        let mut waiting = backlog as f64 - f64::from(self.slots_of(signal.ready));
        for step in 0..steps {
            let time_ahead = interval.saturating_mul(step);
            let sets = if time_ahead < start_delay {
                signal.ready
            } else {
                signal.ready.saturating_add(signal.starting)
            };
            let rate = self.estimator.rate(step, 0.0).max(surge);
            waiting += (rate - f64::from(self.slots_of(sets)) / service) * interval.as_secs_f64();
            waiting = waiting.max(0.0);
        }

        Prediction {
            lead,
            rate: self.estimator.rate(steps, Self::RATE_MARGIN),
            surge,
            backlog: waiting,
            drain: start_delay
                .saturating_mul(Self::DRAIN_STARTS)
                .max(interval.saturating_mul(Self::DRAIN_INTERVALS))
                .max(self.rules.objective),
            has_other_bottleneck: self.saturation.has_other_bottleneck(service),
        }
    }

    /// The sets that the prediction needs, within the bounds, and whether they are enough.
    fn needed_sets(&self, prediction: &Prediction) -> (u32, bool) {
        let rate = prediction.rate.max(prediction.surge);
        let mut station = self.estimator.station(rate, Self::SERVICE_MARGIN);
        let mut waiting = prediction.backlog;
        if prediction.has_other_bottleneck {
            // No number of sets shortens this wait, so sizing ignores it.
            station.overhead = 0.0;
            waiting = 0.0;
        }

        let demand = Demand {
            station,
            objective: self.rules.objective.as_secs_f64(),
            backlog: waiting,
            drain_time: prediction.drain.as_secs_f64(),
        };

        let min_slots = self.slots_of(self.rules.min());
        match demand.min_slots(min_slots, self.slots_of(self.rules.max())) {
            Some(slots) => (slots.div_ceil(self.rules.slots), true),
            None => (self.rules.max(), false),
        }
    }

    fn explain(&self, prediction: &Prediction, backlog: u64, needed: u32, is_enough: bool) -> String {
        let note = match (prediction.has_other_bottleneck, is_enough) {
            (true, _) => ", more would be idle",
            (false, false) => ", and they are not enough",
            (false, true) => "",
        };
        format!(
            "{:.1}/s in {:.1} s, service {:.1} ms, depth {backlog}: {needed} needed{note}, {} sets",
            prediction.rate.max(prediction.surge),
            prediction.lead.as_secs_f64(),
            self.mean_service_seconds() * 1000.0,
            self.wanted
        )
    }

    /// Delays scaling down to `needed`. Sets for the expected rate are removed after `scale_down_after`, and those
    /// for a backlog after one lead time or with a fall of the load. Those that recurring surges kept busy, and the last one, stay longer.
    fn stabilize(&mut self, signal: &Signal, prediction: &Prediction, needed: u32, backlog: u64) -> u32 {
        let now = signal.now;
        let busy = backlog > 0 || signal.arrivals > 0;
        let steady_state = Prediction {
            surge: 0.0,
            backlog: 0.0,
            ..*prediction
        };
        let (steady_need, _) = self.needed_sets(&steady_state);
        let steady_need = steady_need.min(needed);
        let window = self.rules.scale_down_after;
        if self.steady_peak.largest().is_none() {
            // The sets of an earlier process count as needed until now.
            self.steady_peak.add(now, self.wanted, window);
        }
        let steady_sets = self.steady_peak.add(now, steady_need, window);

        let recent_peak = self.recent_peak.add(now, needed, prediction.lead);
        let reserve = (self.reserve.busy_slots() / f64::from(self.rules.slots)).ceil() as u32;
        // The ready sets stay while more tasks are waiting than running; `backlog` counts both.
        let sets_with_backlog = if backlog > 2 * u64::from(self.slots_of(signal.ready)) {
            signal.ready
        } else {
            0
        };

        // These only keep existing sets, and never add one.
        let last_set = self.last_set.min_sets(now, busy);
        let retained = reserve.max(sets_with_backlog).max(last_set).min(self.wanted);
        self.rules
            .clamp(u64::from(steady_sets.max(recent_peak).max(retained)))
    }
}

const MAX_HORIZON_INTERVALS: u32 = 256;

impl Policy for Kalman {
    fn name(&self) -> String {
        "kalman".to_owned()
    }

    fn start(&mut self, previous: Option<u32>) -> Decision {
        *self = Self::new(self.rules);
        self.wanted = self.rules.clamp(previous.map_or(0, u64::from));
        Decision::first(self.wanted, previous)
    }

    fn decide(&mut self, signal: &Signal) -> Decision {
        self.follow_fall(signal);
        let service_before = self.estimator.service.clone();
        let learned = self.estimator.learn(signal);
        if service_before.outweighs_prior() && self.is_slowed_by_starts(signal) {
            // Discards the service times just learned, which starting sets have inflated.
            self.estimator.service = service_before;
        }

        let interval = match learned {
            Ok(interval) => interval,
            Err(reason) => return Decision::hold(self.wanted, reason),
        };
        let backlog = match signal.backlog(self.rules.stale_after) {
            Ok(backlog) => backlog,
            Err(reason) => return Decision::hold(self.wanted, reason),
        };

        let slots = self.slots_of(signal.ready);
        self.saturation.observe(backlog, slots, interval.as_ref());
        let surge = self.track_surge(signal, interval.as_ref());

        let prediction = self.prediction(signal, backlog, surge.unwrap_or(0.0));
        let (mut needed, is_enough) = self.needed_sets(&prediction);
        if !self.estimator.service.has_samples() {
            // Until a task has ended, the service time is unknown. One set is enough to measure it.
            needed = needed.min(self.wanted.max(1));
        }

        self.wanted = self.stabilize(signal, &prediction, needed, backlog);
        Decision::new(self.wanted, self.explain(&prediction, backlog, needed, is_enough))
    }
}
