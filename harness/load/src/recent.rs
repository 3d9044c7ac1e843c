//! The rate, latency and errors of the last second, for the progress display.

use tally_history::{Function, Outcome, RequestRecord};
use tally_trial::LastSecond;

/// The most latencies that are kept per second; at higher rates, every second or fourth one is, and so on.
const MAX_LATENCIES: usize = 2_048;

/// The requests that completed since the display was last updated.
#[derive(Debug, Default)]
pub(crate) struct Recent {
    window_start_ns: u64,
    succeeded: u64,
    failed: u64,
    /// A sample of the latencies of the successes, in nanoseconds.
    latencies: Vec<u64>,
    /// How often `latencies` has been halved. About one success in `2^halvings` is sampled.
    halvings: u32,
    /// The figures of the previous window, which stay on display until this one ends.
    shown: Option<LastSecond>,
}

impl Recent {
    pub(crate) fn observe(&mut self, RequestRecord { op, done }: &RequestRecord) {
        if done.outcome != Outcome::Ok {
            // A request that was never sent counts neither in the rate nor as an error.
            self.failed += u64::from(done.timing.sent.is_some());
            return;
        }
        // Taking every nth success could always hit the same step of a scenario, so the count is hashed (by Fibonacci
        // hashing). One hash in `2^k` has at least `k` leading zeros.
        let hash = self.succeeded.wrapping_mul(0x9E37_79B9_7F4A_7C15);
        if hash.leading_zeros() >= self.halvings {
            self.latencies
                .extend(done.timing.done.map(|end| end.nanos_since(op.intended)));
        }
        self.succeeded += 1;
        if self.latencies.len() == MAX_LATENCIES {
            // Keeps half of the sample. The parity of the index's bits has no period, so it favours no step of a
            // scenario.
            let mut index = 0_u64;
            self.latencies.retain(|_| {
                index += 1;
                index.count_ones() % 2 == 1
            });
            self.halvings += 1;
        }
    }

    /// The figures of the last complete window; `None` during the first. Starts a new window once a second has passed.
    pub(crate) fn last_second(&mut self, now: u64) -> Option<LastSecond> {
        let seconds = now.saturating_sub(self.window_start_ns) as f64 / 1e9;
        if seconds >= 1.0 {
            let last = std::mem::take(self);
            // The ranks are in hundredths of a percent.
            let [p50, p95, p99] = [5_000, 9_500, 9_900]
                .map(|rank| Some(Function::Percentile(rank).of_values(last.latencies.clone())? / 1e9));
            let [rate, errors] =
                [last.succeeded + last.failed, last.failed].map(|count| count as f64 / seconds);
            self.window_start_ns = now;
            self.shown = Some(LastSecond {
                rate,
                errors,
                p50,
                p95,
                p99,
            });
        }
        self.shown
    }

    /// The figures for the status line, such as `200/s  p95 3.1 ms  errors 0/s  `.
    pub(crate) fn describe(&mut self, now: u64) -> String {
        let Some(LastSecond {
            rate, errors, p95, ..
        }) = self.last_second(now)
        else {
            return String::new();
        };
        let p95 = p95.map_or_else(|| "-".to_owned(), |seconds| format!("{:.1} ms", seconds * 1e3));
        format!("{rate:.0}/s  p95 {p95}  errors {errors:.0}/s  ")
    }
}

#[cfg(test)]
mod tests {
    use tally_history::{Completion, Op, Timing, TrialTime};

    use super::*;

    #[test]
    fn the_display_covers_the_last_second_in_bounded_memory() {
        let mut recent = Recent::default();
        for n in 0..101_000 {
            let timing = Timing {
                sent: Some(TrialTime::START),
                done: Some(TrialTime(if n % 8 == 3 { 9_000_000 } else { 1_000_000 })),
                ..Timing::default()
            };
            let done = Completion::new(
                if n < 100_000 { Outcome::Ok } else { Outcome::Fail },
                Some(200.into()),
                timing,
            );
            recent.observe(&RequestRecord {
                op: Op::new(n, 0, "", TrialTime::START),
                done,
            });
        }
        assert!(recent.latencies.len() < MAX_LATENCIES);
        assert_eq!(
            recent.describe(1_000_000_000),
            "101000/s  p95 9.0 ms  errors 1000/s  "
        );
        assert_eq!(recent.describe(2_000_000_000), "0/s  p95 -  errors 0/s  ");
    }
}
