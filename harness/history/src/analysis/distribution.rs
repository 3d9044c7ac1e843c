//! Times of a trial counted in buckets, for systems that add up the buckets of many runs.

use super::Analysis;
use crate::window::Window;

/// Upper bounds of the buckets in nanoseconds, in steps of 1, 2 and 5 from 100 us to 50 s. One more bucket takes all
/// longer times.
const BUCKET_BOUNDS: [u64; 18] = {
    let mut bounds = [0; 18];
    let mut index = 0;
    let mut power_of_ten = 100_000;
    while index < bounds.len() {
        bounds[index] = power_of_ten;
        bounds[index + 1] = 2 * power_of_ten;
        bounds[index + 2] = 5 * power_of_ten;
        index += 3;
        power_of_ten *= 10;
    }
    bounds
};

/// How many times are in each bucket.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Distribution {
    /// The total count.
    pub count: u64,
    /// The sum of all times, in nanoseconds.
    pub sum: u128,
    /// For each bucket, its inclusive upper bound in nanoseconds (`u64::MAX` for the last) and its count, which is not
    /// cumulative.
    pub buckets: Vec<(u64, u64)>,
}

impl Distribution {
    /// A distribution whose buckets all have a count of 0.
    pub fn empty() -> Self {
        let bounds = BUCKET_BOUNDS.into_iter().chain([u64::MAX]);
        Self {
            buckets: bounds.map(|bound| (bound, 0)).collect(),
            ..Self::default()
        }
    }

    /// Counts times, in nanoseconds.
    pub fn extend(&mut self, times: impl IntoIterator<Item = u64>) {
        for time in times {
            self.count += 1;
            self.sum += u128::from(time);
            let index = BUCKET_BOUNDS.partition_point(|bound| *bound < time);
            let (_, bucket_count) = &mut self.buckets[index];
            *bucket_count += 1;
        }
    }
}

impl Analysis {
    /// Latency of the answered and lag of the sent requests that were due in `spans`.
    pub fn distributions(&self, spans: &[Window]) -> [Distribution; 2] {
        let mut latency = Distribution::empty();
        let mut lag = Distribution::empty();
        self.rows.scan(spans, |row| {
            latency.extend(row.latency());
            lag.extend(row.lag());
        });
        [latency, lag]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A time equal to a bound falls in that bound's bucket, no time is left out, and the bounds are the documented ones.
    #[test]
    fn every_time_is_in_one_bucket() {
        let mut found = Distribution::empty();
        found.extend([0, 100_000, 100_001, 5_000_000_000, u64::MAX - 1]);
        let filled: Vec<(u64, u64)> = found
            .buckets
            .iter()
            .copied()
            .filter(|(_, count)| *count > 0)
            .collect();
        assert_eq!(
            filled,
            [(100_000, 2), (200_000, 1), (5_000_000_000, 1), (u64::MAX, 1)]
        );
        assert_eq!((found.count, found.buckets.len()), (5, 19));
        assert_eq!(BUCKET_BOUNDS[17], 50_000_000_000);
    }
}
