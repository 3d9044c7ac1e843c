//! Statistics over trials: medians and differences between two arms, with exact intervals. Signed ranks assume symmetric
//! differences, rank sums a pure shift. No random numbers are used, so the same values always give the same interval.
//!
//! Among many compared numbers, some differ by chance. So the intervals of a family of differences are widened to hold 95 %
//! jointly (Bonferroni), or as far as the number of trials allows.
//!
//! Sources: Hollander, Wolfe and Chicken, "Nonparametric Statistical Methods" (3rd ed.), 3.1 to 3.3 (signed ranks: Hodges and
//! Lehmann's estimate, Tukey's interval), 3.6 (order statistics), 4.1 to 4.3 (rank sums: Moses' interval).

pub(crate) mod sequential;

use serde::{Deserialize, Serialize};

/// The tail probability on each side of a 95 % interval.
const TAIL_PROBABILITY: f64 = 0.025;
/// Above this many trials the normal distribution stands in for the exact one.
const MAX_EXACT_TRIALS: usize = 50;

/// A 95 % interval.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct Interval {
    /// Its lower end.
    pub low: f64,
    /// Its upper end.
    pub high: f64,
}

impl Interval {
    /// Applies `change` to both ends.
    pub(crate) fn map(self, change: impl Fn(f64) -> f64) -> Self {
        Self {
            low: change(self.low),
            high: change(self.high),
        }
    }
}

/// By how much one arm lies above another.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Shift {
    /// Hodges and Lehmann's estimate.
    pub(crate) estimate: f64,
    /// Its interval; none if there are too few trials for 95 %, also for this difference alone.
    pub(crate) interval: Option<Interval>,
}

/// The middle value, or the mean of the two middle ones; none for no values.
pub fn median(values: &[f64]) -> Option<f64> {
    let sorted = sorted(values);
    let last = sorted.len().checked_sub(1)?;
    Some(f64::midpoint(sorted[last / 2], sorted[sorted.len() / 2]))
}

/// The interval of a median by order statistics: at least 95 %, whatever the distribution; none below six values.
pub fn median_interval(values: &[f64]) -> Option<Interval> {
    let sorted = sorted(values);
    let n = sorted.len();
    let rank = tally_history::rank_below_percentile(n, 0.5, TAIL_PROBABILITY);
    // The interval runs from the `rank`th smallest value to the `rank`th largest.
    let low = rank.checked_sub(1)?;
    Some(Interval {
        low: sorted[low],
        high: sorted[n - 1 - low],
    })
}

/// The shift of paired differences by Wilcoxon's signed ranks, one of a family of `family_size`; none without pairs.
pub(crate) fn paired_shift(differences: &[f64], family_size: usize) -> Option<Shift> {
    // The Walsh averages: the mean of every two differences, including each difference with itself.
    let mut averages = Vec::with_capacity(differences.len() * (differences.len() + 1) / 2);
    for (index, one) in differences.iter().enumerate() {
        averages.extend(
            differences[index..]
                .iter()
                .map(|other| f64::midpoint(*one, *other)),
        );
    }
    let outside = signed_ranks_outside(differences.len(), tail_probability(family_size));
    shift(averages, outside)
}

/// The shift from `base` to `other` for unpaired trials, by Mann and Whitney's rank sum, one of a family of
/// `family_size`; none without trials.
pub(crate) fn unpaired_shift(base: &[f64], other: &[f64], family_size: usize) -> Option<Shift> {
    let differences = base
        .iter()
        .flat_map(|base| other.iter().map(move |other| other - base));
    let outside = rank_sums_outside(base.len(), other.len(), tail_probability(family_size));
    shift(differences.collect(), outside)
}

/// The median of `differences`, and the interval that remains when `outside` values are cut off at each end. There
/// is no interval if `outside` is none.
fn shift(differences: Vec<f64>, outside: Option<usize>) -> Option<Shift> {
    let sorted = sorted(&differences);
    let estimate = median(&sorted)?;
    let interval = outside.map(|outside| Interval {
        low: sorted[outside],
        high: sorted[sorted.len() - 1 - outside],
    });
    Some(Shift { estimate, interval })
}

/// The tail probability on each side of one interval in a family.
fn tail_probability(family_size: usize) -> f64 {
    TAIL_PROBABILITY / family_size.max(1) as f64
}

/// The largest c with P(T+ <= c) <= `tail` of `n` signed ranks, see [`critical_value`].
/// T+ is the sum of the positive ranks, and c is the number of values to cut off at each end of the interval.
fn signed_ranks_outside(n: usize, tail: f64) -> Option<usize> {
    let largest = n * (n + 1) / 2;
    if n > MAX_EXACT_TRIALS {
        let variance = largest as f64 * (2 * n + 1) as f64 / 12.0;
        return approximate_critical_value(largest as f64 / 2.0, variance, tail);
    }
    // Each rank is positive or not: sums of subsets of 1..=n.
    let mut ways = vec![0.0; largest + 1];
    ways[0] = 1.0;
    for rank in 1..=n {
        for sum in (rank..=largest).rev() {
            ways[sum] += ways[sum - rank];
        }
    }
    critical_value(&ways, tail)
}

/// The largest c with P(U <= c) <= `tail` of rank sums of `m` and `n` values, see [`critical_value`].
/// U counts the pairs in which the value of the first sample is the larger.
fn rank_sums_outside(m: usize, n: usize, tail: f64) -> Option<usize> {
    if m == 0 || n == 0 {
        return None;
    }
    if m > MAX_EXACT_TRIALS || n > MAX_EXACT_TRIALS {
        let (m, n) = (m as f64, n as f64);
        return approximate_critical_value(m * n / 2.0, m * n * (m + n + 1.0) / 12.0, tail);
    }
    // After round i, `rows[j][u]` counts the orderings of i values of one sample and j of the other that have U = u. The
    // largest value is either of the first sample, which adds j to U, or of the second, which adds nothing.
    let mut rows: Vec<Vec<f64>> = vec![vec![1.0]; n + 1];
    for i in 1..=m {
        let mut next: Vec<Vec<f64>> = vec![vec![1.0]];
        for j in 1..=n {
            let mut ways = vec![0.0; i * j + 1];
            for (sum, count) in rows[j].iter().enumerate() {
                ways[sum + j] += count;
            }
            for (sum, count) in next[j - 1].iter().enumerate() {
                ways[sum] += count;
            }
            next.push(ways);
        }
        rows = next;
    }
    critical_value(&rows[n], tail)
}

/// The largest c with P(sum <= c) <= `tail`, where `ways` counts the ways to get each sum. If `tail` is too small for any c,
/// the result is 0 (the widest interval), provided that this interval covers 95 % on its own; otherwise none.
fn critical_value(ways: &[f64], tail: f64) -> Option<usize> {
    let total_ways: f64 = ways.iter().sum();
    let largest_sum_within = |tail: f64| {
        let mut cumulative = 0.0;
        let sums_in_tail = ways.iter().take_while(|count| {
            cumulative += **count / total_ways;
            cumulative <= tail
        });
        sums_in_tail.count().checked_sub(1)
    };
    largest_sum_within(tail).or_else(|| largest_sum_within(TAIL_PROBABILITY).map(|_| 0))
}

/// The critical value by the normal approximation; 0.5 is the continuity correction.
fn approximate_critical_value(mean: f64, variance: f64, tail: f64) -> Option<usize> {
    Some(
        (mean - normal_quantile(tail) * variance.sqrt() - 0.5)
            .floor()
            .max(0.0) as usize,
    )
}

/// The quantile of the normal distribution that leaves `tail` above, within 0.00045: Abramowitz and Stegun, "Handbook of Mathematical
/// Functions", 26.2.23.
fn normal_quantile(tail: f64) -> f64 {
    let t = (-2.0 * tail.ln()).sqrt();
    let numerator = 2.515_517 + t * (0.802_853 + t * 0.010_328);
    let denominator = 1.0 + t * (1.432_788 + t * (0.189_269 + t * 0.001_308));
    t - numerator / denominator
}

fn sorted(values: &[f64]) -> Vec<f64> {
    let mut sorted = values.to_vec();
    sorted.sort_by(f64::total_cmp);
    sorted
}

#[cfg(test)]
mod tests;
