//! Statistics of values that are known only within bounds.

use serde::{Deserialize, Serialize};

use crate::metric::Function;

/// The lowest and the highest that a value can be. Either may be infinite.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct Bounds {
    /// The lowest.
    pub low: f64,
    /// The highest.
    pub high: f64,
}

impl Bounds {
    pub(crate) const UNKNOWN: Self = Self {
        low: f64::NEG_INFINITY,
        high: f64::INFINITY,
    };

    pub(crate) const fn exactly(value: f64) -> Self {
        Self {
            low: value,
            high: value,
        }
    }

    /// The bounds of `function` of `values`, each of which counts as often as its weight says. No statistic falls when a
    /// value rises, so these are the statistics of the lows and of the highs. None without values.
    pub(crate) fn of(function: Function, values: &[(Self, u64)]) -> Option<Self> {
        let of_side = |side: fn(&Self) -> f64| {
            let side = values.iter().map(|(bounds, weight)| (side(bounds), *weight));
            weighted(function, side.collect())
        };
        Some(Self {
            low: of_side(|bounds| bounds.low)?,
            high: of_side(|bounds| bounds.high)?,
        })
    }
}

/// Of `count` random values in ascending order: the highest rank, from 1, whose value lies above the true percentile at `share`
/// with a probability of at most `risk`. Zero if even the smallest may. This holds for every distribution.
pub fn rank_below_percentile(count: usize, share: f64, risk: f64) -> usize {
    if share >= 1.0 {
        return count;
    }
    // The number of values below the percentile is binomial. This sums its lower tail, in logarithms against underflow.
    let mut log_probability = count as f64 * (1.0 - share).ln();
    let mut cumulative = 0.0;
    let is_unlikely = |below: &usize| {
        cumulative += log_probability.exp();
        log_probability += ((count - below) as f64 / (below + 1) as f64 * share / (1.0 - share)).ln();
        cumulative <= risk
    };
    (0..count).take_while(is_unlikely).count()
}

fn total_weight(values: &[(f64, u64)]) -> f64 {
    values.iter().map(|(_, weight)| *weight as f64).sum()
}

fn weighted(function: Function, values: Vec<(f64, u64)>) -> Option<f64> {
    let (plain, total) = (values.iter().map(|(value, _)| *value), total_weight(&values));
    match function {
        Function::Min => plain.reduce(f64::min),
        Function::Max => plain.reduce(f64::max),
        Function::Avg => (values.iter())
            .map(|(value, weight)| value * (*weight as f64 / total))
            .reduce(|sum, part| sum + part),
        _ => percentile(function.share()?, values),
    }
}

/// By nearest rank, with each value counted as often as its weight says.
pub(crate) fn percentile(share: f64, mut values: Vec<(f64, u64)>) -> Option<f64> {
    values.sort_by(|one, other| one.0.total_cmp(&other.0));
    let mut below_rank = (share * total_weight(&values)).ceil();
    let at_rank = values.iter().find(|(_, weight)| {
        below_rank -= *weight as f64;
        below_rank <= 0.0
    });
    Some(at_rank?.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranks_are_those_of_the_binomial_tables() {
        let ranks = [
            (5, 0.5),
            (6, 0.5),
            (20, 0.5),
            (100, 0.5),
            (10_000, 0.5),
            (9, 0.0),
            (9, 1.0),
        ];
        assert_eq!(
            ranks.map(|(count, share)| rank_below_percentile(count, share, 0.025)),
            [0, 1, 6, 40, 4_902, 0, 9]
        );
    }

    #[test]
    fn the_statistic_of_the_true_values_lies_within_the_bounds() {
        for seed in 1..200_u64 {
            let draw = |n: u64, limit: u64| (seed * 7_919 + n * n * 104_729) % limit;
            let truths: Vec<(u64, u64)> = (0..=seed % 17)
                .map(|n| (100 + draw(n, 900), 1 + draw(n, 5)))
                .collect();
            let blur = |(truth, weight): &(u64, u64)| {
                let (low, high) = ((truth - truth % 100) as f64, (truth + truth % 37) as f64);
                (
                    if truth % 11 == 0 {
                        Bounds::UNKNOWN
                    } else {
                        Bounds { low, high }
                    },
                    *weight,
                )
            };
            let blurred: Vec<_> = truths.iter().map(blur).collect();
            let exact: Vec<_> = truths
                .iter()
                .map(|(truth, weight)| (Bounds::exactly(*truth as f64), *weight))
                .collect();
            let repeated = truths
                .iter()
                .flat_map(|(truth, weight)| vec![*truth; *weight as usize]);
            for function in [
                Function::Min,
                Function::Median,
                Function::P95,
                Function::Max,
                Function::Avg,
            ] {
                let truth = function.of_values(repeated.clone().collect()).unwrap();
                assert!((Bounds::of(function, &exact).unwrap().low - truth).abs() < 1e-6);
                let Bounds { low, high } = Bounds::of(function, &blurred).unwrap();
                assert!(low - 1e-6 <= truth && truth <= high + 1e-6, "{seed}: {function}");
            }
        }
    }
}
