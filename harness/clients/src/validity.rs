//! Whether the generator was punctual enough for a measurement to count.

use std::time::Duration;

use hdrhistogram::Histogram;

/// An hour in nanoseconds: more lag than a run can have.
const MAX_LAG_NS: u64 = 3_600_000_000_000;
/// Lag that is always tolerated.
pub const LAG_FLOOR: Duration = Duration::from_millis(5);

/// An empty histogram of nanoseconds, three significant digits.
pub fn nanos_histogram() -> Histogram<u64> {
    match Histogram::new_with_bounds(1, MAX_LAG_NS, 3) {
        Ok(histogram) => histogram,
        Err(error) => unreachable!("constant bounds are valid: {error}"),
    }
}

/// The lag that a send may have in a trial with this latency p99: the larger of 5 ms and a tenth of the latency.
pub fn lag_bound(latency_p99: Duration) -> Duration {
    LAG_FLOOR.max(latency_p99 / 10)
}

/// How many of the sends in `lag`, nanoseconds each, were later than `bound`.
pub fn sent_beyond(lag: &Histogram<u64>, bound: Duration) -> u64 {
    let bound = bound.as_nanos() as u64;
    // The histogram rounds values into buckets. Those in the bucket of `bound` count as within it.
    let next_bucket = lag.next_non_equivalent(bound);
    lag.count_between(next_bucket, u64::MAX)
}

/// Whether the generator kept its schedule well enough for the trial to count. An invalid trial is not a slow service.
///
/// It did if its lag p99.9 is within the [`lag_bound`]. With fewer than a thousand sends that percentile is the maximum, so one
/// send may exceed the bound: a pause of the machine that hit a single request moves no percentile that is shown.
pub fn is_valid(lag: &Histogram<u64>, latency_p99: Duration) -> bool {
    let allowed_late_sends = (lag.len() / 1000).max(1);
    sent_beyond(lag, lag_bound(latency_p99)) <= allowed_late_sends
}

#[cfg(test)]
mod tests {
    use super::*;

    fn valid(lags_us: &[(u64, u64)], latency_ms: u64) -> bool {
        let mut lag = nanos_histogram();
        for (micros, times) in lags_us {
            lag.record_n(micros * 1000, *times).unwrap();
        }
        is_valid(&lag, Duration::from_millis(latency_ms))
    }

    /// The bound is the larger of the two terms.
    #[test]
    fn a_trial_is_invalid_beyond_five_milliseconds_or_a_tenth_of_its_latency() {
        for (lag_us, latency_ms, is_kept) in [
            (0, 0, true),
            (4_990, 1, true),
            (5_010, 1, false),
            (5_010, 50, false),
            (9_980, 100, true),
            (10_020, 100, false),
        ] {
            assert_eq!(
                valid(&[(lag_us, 10)], latency_ms),
                is_kept,
                "{lag_us} us at {latency_ms} ms"
            );
        }
    }

    /// One send in a thousand may be late; with fewer sends, one may be.
    #[test]
    fn one_late_send_in_a_thousand_is_still_valid() {
        for (in_time, late, is_kept) in [
            (631, 1, true),
            (631, 2, false),
            (1_998, 2, true),
            (1_996, 2, false),
            (9_990, 10, true),
            (9_989, 11, false),
        ] {
            assert_eq!(
                valid(&[(10, in_time), (15_800, late)], 124),
                is_kept,
                "{late} of {in_time}"
            );
        }
    }
}
