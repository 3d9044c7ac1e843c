//! Detects a jump of the arrival rate between two reports, with a cumulative sum (Page, Biometrika 41, 1954).
//!
//! The rate filter learns only from reports. Arrivals are counted more often, so this test notices a surge sooner.

use std::time::Duration;

use tally_base::Instant;

use crate::filter::LoadFilter;

/// Sums the log-likelihood ratio of two Poisson processes: one at the expected rate, and one [`Self::JUMP_FACTOR`] times as fast.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Surge {
    last_observed: Option<Instant>,
    /// Since when the sum has been above zero, which is the best guess for the time of the jump.
    jump_at: Option<Instant>,
    log_likelihood: f64,
    arrivals_since_jump: f64,
}

impl Surge {
    /// The size of the jump that is detected soonest.
    const JUMP_FACTOR: f64 = 2.5;
    /// The sum above which a jump is reported. Chance reaches it less than once in e^8 = 3,000 arrivals.
    const THRESHOLD: f64 = 8.0;

    /// Takes the arrivals since the last call, and returns the rate of the surge if there is one. After two intervals the filter
    /// has seen a whole report of it, and the sum starts again. `start_delay` is how long a new set takes.
    pub(crate) fn observe(
        &mut self,
        now: Instant,
        arrivals: u64,
        load: &LoadFilter,
        interval: Duration,
        start_delay: Duration,
    ) -> Option<f64> {
        let last = self.last_observed.replace(now)?;
        // The floor of one task per second keeps rare arrivals at an idle layer from adding up to a surge.
        let expected = load.rate(0, 0.0).max(1.0) * now.since(last).as_secs_f64();
        self.log_likelihood +=
            arrivals as f64 * Self::JUMP_FACTOR.ln() - (Self::JUMP_FACTOR - 1.0) * expected;

        let is_old = |since: Instant| now.since(since) > interval.saturating_mul(2);
        if self.log_likelihood <= 0.0 || self.jump_at.is_some_and(is_old) {
            *self = Self {
                last_observed: Some(now),
                ..Self::default()
            };
            return None;
        }

        self.arrivals_since_jump += arrivals as f64;
        // A few tasks at once would otherwise be an enormous rate. Slow starts cause such clumps, by stalling the scheduler,
        // and the sets for one would come long after it.
        let min_elapsed = (start_delay / 4).clamp(interval / 4, interval);
        let jump_at = *self.jump_at.get_or_insert(last);
        let elapsed = now.since(jump_at).max(min_elapsed);
        // A count that crosses a threshold is biased upwards, so half a standard deviation is taken off.
        let rate = (self.arrivals_since_jump - self.arrivals_since_jump.sqrt() / 2.0) / elapsed.as_secs_f64();
        // Arrivals that are burstier than a Poisson process need more evidence.
        (self.log_likelihood > Self::THRESHOLD * load.dispersion().max(1.0)).then_some(rate)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The tenth of a second in which a jump from 30 to `rate` tasks a second is detected, and the rate that is reported then.
    fn detected(rate: u64) -> Option<(u64, f64)> {
        let (mut load, mut surge) = (LoadFilter::new(), Surge::default());
        load.observe(30, 1.0);
        (0..100).find_map(|tick| {
            let now = Instant::ZERO + Duration::from_millis(100 * tick);
            let arrivals = if tick > 57 { rate / 10 } else { 3 };
            let seen = surge.observe(now, arrivals, &load, Duration::from_secs(1), Duration::ZERO)?;
            Some((tick - 57, seen))
        })
    }

    #[test]
    fn a_jump_is_detected_within_a_fraction_of_an_interval() {
        let (after, rate) = detected(90).unwrap();
        assert!(after <= 3 && (75.0..=90.0).contains(&rate), "{after} {rate}");
        assert_eq!(detected(40), None);
    }

    /// 25 tasks arrive at once, where 30 a second are usual.
    #[test]
    fn a_clump_is_a_higher_rate_only_if_sets_start_quickly() {
        let rate = |start_delay| {
            let (mut load, mut surge) = (LoadFilter::new(), Surge::default());
            load.observe(30, 1.0);
            let interval = Duration::from_secs(1);
            surge.observe(Instant::ZERO, 3, &load, interval, start_delay);
            surge.observe(Instant::ZERO + interval / 10, 25, &load, interval, start_delay)
        };
        assert!(rate(Duration::from_millis(60)) > Some(80.0));
        assert!(rate(Duration::from_secs(5)) < Some(30.0));
    }
}
