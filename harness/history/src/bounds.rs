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

/// Percentiles are by nearest rank.
fn weighted(function: Function, mut values: Vec<(f64, u64)>) -> Option<f64> {
    values.sort_by(|one, other| one.0.total_cmp(&other.0));
    let (smallest, largest) = (values.first()?.0, values.last()?.0);
    let total: f64 = values.iter().map(|(_, weight)| *weight as f64).sum();
    Some(match function {
        Function::Min => smallest,
        Function::Max => largest,
        Function::Avg => (values
            .iter()
            .map(|(value, weight)| value * (*weight as f64 / total)))
        .sum(),
        _ => {
            let mut below_rank = (function.share()? * total).ceil();
            let at_rank = values.iter().find(|(_, weight)| {
                below_rank -= *weight as f64;
                below_rank <= 0.0
            });
            at_rank?.0
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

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
