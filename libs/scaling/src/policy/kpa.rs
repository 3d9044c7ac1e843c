//! `kpa`: the autoscaler of Knative, which averages concurrency over a stable window and a short one for panic.

use std::collections::VecDeque;
use std::time::Duration;

use tally_base::Instant;

use crate::{Decision, Policy, Rules, Signal};

/// Knative's pod autoscaler with its defaults, applied to the waiting and running tasks of a layer.
///
/// It decides every 2 s on the average of the last 60 s. It enters panic mode when the average of the last 6 s needs
/// twice the ready sets. The first task of a layer without sets triggers a decision at once (`MultiScaler.Poke`).
///
/// Differences from Knative: the target per set is the threshold that all policies share, not 70 requests; there is no
/// grace period or request buffer, so a layer goes to zero when its stable window is empty; it does not start in panic.
#[derive(Clone, Debug)]
pub struct Kpa {
    rules: Rules,
    wanted: u32,
    /// One bucket per second of the stable window.
    buckets: VecDeque<Bucket>,
    /// The second of the first reading.
    first_second: Option<u64>,
    next_tick: Option<Instant>,
    panic: Option<Panic>,
    /// The explanation of the last decision, repeated until the next one.
    why: String,
}

/// The backlog readings of one second.
#[derive(Clone, Copy, Debug)]
struct Bucket {
    second: u64,
    sum: u128,
    count: u64,
}

/// Panic mode: the number of sets only grows.
#[derive(Clone, Copy, Debug)]
struct Panic {
    last_triggered: Instant,
    /// The most sets asked for since the panic began.
    max_sets: u64,
}

impl Kpa {
    const TICK: Duration = Duration::from_secs(2);
    const STABLE_WINDOW: Duration = Duration::from_mins(1);
    const PANIC_WINDOW: Duration = Duration::from_secs(6);
    /// Panic mode starts at this multiple of the ready sets' target concurrency.
    const PANIC_THRESHOLD: f64 = 2.0;
    /// The largest factors by which one decision may grow and shrink the ready sets.
    const MAX_SCALE_UP_RATE: f64 = 1000.0;
    const MAX_SCALE_DOWN_RATE: f64 = 2.0;

    /// With these bounds.
    pub const fn new(rules: Rules) -> Self {
        Self {
            rules,
            wanted: rules.min(),
            buckets: VecDeque::new(),
            first_second: None,
            next_tick: None,
            panic: None,
            why: String::new(),
        }
    }

    fn record(&mut self, now: Instant, backlog: u64) {
        let second = now.as_nanos() / 1_000_000_000;
        self.first_second.get_or_insert(second);
        match self.buckets.back_mut() {
            Some(bucket) if bucket.second >= second => {
                bucket.sum += u128::from(backlog);
                bucket.count += 1;
            }
            _ => self.buckets.push_back(Bucket {
                second,
                sum: u128::from(backlog),
                count: 1,
            }),
        }
        let oldest = second.saturating_sub(Self::STABLE_WINDOW.as_secs() - 1);
        while self.buckets.front().is_some_and(|bucket| bucket.second < oldest) {
            self.buckets.pop_front();
        }
    }

    /// The average over the window, or since the first reading if that is more recent.
    fn average(&self, now: Instant, window: Duration) -> f64 {
        let second = now.as_nanos() / 1_000_000_000;
        let elapsed = second.saturating_sub(self.first_second.unwrap_or(second)) + 1;
        let length = window.as_secs().min(elapsed);
        let oldest = (second + 1).saturating_sub(length);
        let in_window = self.buckets.iter().filter(|bucket| bucket.second >= oldest);
        let sum: f64 = in_window
            .map(|bucket| bucket.sum as f64 / bucket.count as f64)
            .sum();
        sum / length as f64
    }

    fn tick(&mut self, now: Instant, ready: u32) -> Decision {
        self.next_tick = Some(now + Self::TICK);
        let target = f64::from(self.rules.threshold);
        let ready = f64::from(ready.max(1));
        let stable_average = self.average(now, Self::STABLE_WINDOW);
        let panic_average = self.average(now, Self::PANIC_WINDOW);
        let max_sets = (Self::MAX_SCALE_UP_RATE * ready).ceil();
        let min_sets = (ready / Self::MAX_SCALE_DOWN_RATE).floor();
        let sets_for = |load: f64| (load / target).ceil().min(max_sets).max(min_sets) as u64;

        let over_threshold = (panic_average / target).ceil() / ready >= Self::PANIC_THRESHOLD;
        self.panic = match self.panic {
            Some(panic) if over_threshold => Some(Panic {
                last_triggered: now,
                ..panic
            }),
            None if over_threshold => Some(Panic {
                last_triggered: now,
                max_sets: 0,
            }),
            Some(panic) if panic.last_triggered + Self::STABLE_WINDOW < now => None,
            unchanged => unchanged,
        };

        let mut desired = sets_for(stable_average);
        if let Some(panic) = &mut self.panic {
            panic.max_sets = panic.max_sets.max(desired).max(sets_for(panic_average));
            desired = panic.max_sets;
        }
        self.wanted = self.rules.clamp(desired);

        let mode = if self.panic.is_some() { "panic" } else { "stable" };
        self.why = format!(
            "{stable_average:.1} over 60 s, {panic_average:.1} over 6 s, {mode}: {desired} asked, {} sets",
            self.wanted
        );
        Decision::new(self.wanted, self.why.clone())
    }
}

impl Policy for Kpa {
    fn name(&self) -> String {
        "kpa".to_owned()
    }

    fn start(&mut self, previous: Option<u32>) -> Decision {
        *self = Self::new(self.rules);
        self.wanted = self.rules.clamp(previous.map_or(0, u64::from));
        let decision = Decision::first(self.wanted, previous);
        self.why.clone_from(&decision.why);
        decision
    }

    fn decide(&mut self, signal: &Signal) -> Decision {
        let backlog = match signal.backlog(self.rules.stale_after) {
            Ok(backlog) => backlog,
            Err(reason) => return Decision::hold(self.wanted, reason),
        };
        // Knative also counts a request that came and went between two readings.
        self.record(signal.now, backlog.max(signal.arrivals.min(1)));
        let wakes_from_zero = self.wanted == 0 && backlog > 0;
        if !wakes_from_zero && self.next_tick.is_some_and(|next| signal.now < next) {
            return Decision::new(self.wanted, self.why.clone());
        }
        self.tick(signal.now, signal.ready)
    }
}
