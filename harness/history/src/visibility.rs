//! `visibility.jsonl`: how long after their acknowledgement a sample of the writes could be read.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::bounds::{Bounds, percentile, rank_below_percentile};
use crate::time::TrialTime;

/// The file's name in a trial's folder.
pub const VISIBILITY: &str = "visibility.jsonl";
/// The probability that the percentile of all writes lies beyond one of the bounds from their sample.
const RISK: f64 = 0.05;

/// One sampled write. It became visible between the last read that missed it and the first that found it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SampledWrite {
    /// The index of its load.
    pub load: u16,
    /// When it was acknowledged.
    pub acked: TrialTime,
    /// How many writes of its load it stands for: itself, and those since the previous sample.
    pub stands_for: u64,
    /// The time from its acknowledgement until the last read that missed it was sent; zero if none did.
    #[serde(with = "crate::time::nanoseconds")]
    pub missed_after: Duration,
    /// The same until the response that showed it had arrived; none if no read found it.
    #[serde(default, with = "crate::time::nanoseconds::option")]
    pub found_after: Option<Duration>,
}

/// The bounds of the percentile at `share` of the delays of all writes, from their `sample`. None if that is empty.
pub(crate) fn percentile_bounds(sample: &[&SampledWrite], share: f64) -> Option<Bounds> {
    let weight = |write: &SampledWrite| write.stands_for.max(1);
    let sum = |power| -> f64 {
        sample
            .iter()
            .map(|write| (weight(write) as f64).powi(power))
            .sum()
    };
    // Unequal weights make a sample worth less than its size (Kish, Survey Sampling, 1965).
    let count = (!sample.is_empty()).then(|| (sum(1).powi(2) / sum(2)).round())?;
    // The middle of a rank, as a share of the sample.
    let share_below = |share| match rank_below_percentile(count as usize, share, RISK) {
        0 => None,
        rank => Some((rank as f64 - 0.5) / count),
    };
    let at = |share: Option<f64>, side: fn(&SampledWrite) -> f64| {
        percentile(
            share?,
            sample.iter().map(|write| (side(write), weight(write))).collect(),
        )
    };
    let found = |write: &SampledWrite| {
        write
            .found_after
            .map_or(f64::INFINITY, |after| after.as_nanos() as f64)
    };
    Some(Bounds {
        low: at(share_below(share), |write| write.missed_after.as_nanos() as f64).unwrap_or(0.0),
        high: at(share_below(1.0 - share).map(|above| 1.0 - above), found).unwrap_or(f64::INFINITY),
    })
}

/// How many sampled writes of equal weight it takes to bound the percentile at `share` from above.
pub fn samples_for_upper_bound(share: f64) -> u64 {
    RISK.log(share).ceil() as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each write has a delay of 0 to 999 ns, all equally likely.
    fn bounds(seed: u64, count: u64, share: f64) -> Bounds {
        let mut stream = blake3::Hasher::new().update(&seed.to_le_bytes()).finalize_xof();
        let mut write = |_| {
            let mut bytes = [0; 8];
            stream.fill(&mut bytes);
            let draw = u64::from_le_bytes(bytes);
            SampledWrite {
                stands_for: 8 + draw / 1_000 % 17,
                missed_after: Duration::from_nanos(draw % 1_000),
                found_after: Some(Duration::from_nanos(draw % 1_000 + 1)),
                ..SampledWrite::default()
            }
        };
        let sample: Vec<_> = (0..count).map(&mut write).collect();
        percentile_bounds(&sample.iter().collect::<Vec<_>>(), share).unwrap()
    }

    #[test]
    fn the_percentile_of_all_writes_is_seldom_beyond_a_bound() {
        for (count, share) in [(3, 0.5), (11, 0.5), (11, 0.99), (70, 0.95), (200, 0.95)] {
            let all: Vec<_> = (0..1_000).map(|seed| bounds(seed, count, share)).collect();
            let too_high = all.iter().filter(|bounds| bounds.low > share * 1e3).count();
            let too_low = all.iter().filter(|bounds| bounds.high < share * 1e3).count();
            assert!(
                too_high.max(too_low) <= 60,
                "{count}, {share}: {too_high}, {too_low}"
            );
        }
    }

    #[test]
    fn a_small_sample_bounds_a_high_percentile_only_from_below() {
        assert_eq!([0.5, 0.95, 0.99].map(samples_for_upper_bound), [5, 59, 299]);
        let (small, large) = (bounds(1, 11, 0.95), bounds(1, 200, 0.95));
        assert!(small.low > 300.0 && small.high.is_infinite(), "{small:?}");
        assert!(large.low > 850.0 && large.high <= 1_000.0, "{large:?}");
    }
}
