//! Aggregate functions, which reduce many values to one.

use hdrhistogram::Histogram;
use serde::{Deserialize, Serialize};

use crate::summary::Quantiles;

/// The aggregate function.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Function {
    /// The value itself, for a single-valued metric such as a counter or a share.
    Value,
    /// In hundredths of a percent: p99 is 9,900, p99.99 is 9,999.
    Percentile(u16),
    /// Arithmetic mean.
    Avg,
    /// Smallest.
    Min,
    /// Largest.
    Max,
    /// p50.
    Median,
    /// A counter divided by `offered`, 0 to 1.
    Rate,
    /// The number of values.
    Count,
    /// The sum of the values.
    Sum,
}

impl Function {
    /// The 95th percentile.
    pub const P95: Self = Self::Percentile(9_500);
    /// The 99th percentile.
    pub const P99: Self = Self::Percentile(9_900);

    /// The share of values at or below a percentile: 0.995 for p99.5, 0.5 for the median. None if it is no percentile.
    pub fn share(self) -> Option<f64> {
        match self {
            Self::Median => Some(0.5),
            Self::Percentile(hundredths) if hundredths <= 10_000 => Some(f64::from(hundredths) / 10_000.0),
            _ => None,
        }
    }
}

/// `p99.9`, `median`; empty for `Value`.
impl std::fmt::Display for Function {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::Value => "",
            Self::Percentile(hundredths) if hundredths % 100 == 0 => {
                return write!(f, "p{}", hundredths / 100);
            }
            Self::Percentile(hundredths) => {
                let digits = format!("{:02}", hundredths % 100);
                return write!(f, "p{}.{}", hundredths / 100, digits.trim_end_matches('0'));
            }
            Self::Avg => "avg",
            Self::Min => "min",
            Self::Max => "max",
            Self::Median => "median",
            Self::Rate => "rate",
            Self::Count => "count",
            Self::Sum => "sum",
        })
    }
}

impl Function {
    /// This function of the values in a histogram. For an empty one only `count` has a value.
    pub(crate) fn of_histogram(self, values: &Histogram<u64>) -> Option<f64> {
        if self == Self::Count {
            return Some(values.len() as f64);
        }
        if values.is_empty() {
            return None;
        }
        Some(match self {
            Self::Avg => values.mean(),
            Self::Min => values.min() as f64,
            Self::Max => values.max() as f64,
            _ => values.value_at_quantile(self.share()?) as f64,
        })
    }

    /// This function of values that are few enough to be sorted: exact, with percentiles by nearest rank.
    pub fn of_values(self, mut values: Vec<u64>) -> Option<f64> {
        values.sort_unstable();
        let count = values.len();
        if self == Self::Count {
            return Some(count as f64);
        }
        let smallest = *values.first()?;
        let largest = *values.last()?;
        Some(match self {
            Self::Avg => values.iter().map(|value| *value as f64).sum::<f64>() / count as f64,
            Self::Min => smallest as f64,
            Self::Max => largest as f64,
            _ => {
                let rank = (self.share()? * count as f64).ceil() as usize;
                *values.get(rank.saturating_sub(1))? as f64
            }
        })
    }

    /// This function of stored percentiles; none for a percentile that is not stored.
    pub(crate) fn of_quantiles(self, quantiles: &Quantiles) -> Option<f64> {
        if self == Self::Count {
            return Some(quantiles.count as f64);
        }
        if quantiles.count == 0 {
            return None;
        }
        Some(match self {
            Self::Avg => quantiles.mean,
            Self::Min => quantiles.min as f64,
            Self::Max => quantiles.max as f64,
            Self::Median | Self::Percentile(5_000) => quantiles.p50 as f64,
            Self::Percentile(7_500) => quantiles.p75 as f64,
            Self::Percentile(9_000) => quantiles.p90 as f64,
            Self::Percentile(9_500) => quantiles.p95 as f64,
            Self::Percentile(9_900) => quantiles.p99 as f64,
            Self::Percentile(9_990) => quantiles.p999 as f64,
            Self::Percentile(9_999) => quantiles.p9999 as f64,
            _ => return None,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Expectations can name any percentile, also those between the seven stored ones.
    #[test]
    fn every_percentile_can_be_asked_for() {
        let mut histogram = crate::summary::histogram();
        for value in 1..=1000 {
            histogram.saturating_record(value);
        }
        let values: Vec<u64> = (1..=1000).rev().collect();
        for (function, name, expected) in [
            (Function::Percentile(5_000), "p50", 500.0),
            (Function::Median, "median", 500.0),
            (Function::Percentile(8_000), "p80", 800.0),
            (Function::Percentile(9_950), "p99.5", 995.0),
            (Function::Percentile(9_990), "p99.9", 999.0),
            (Function::Percentile(9_999), "p99.99", 1000.0),
            (Function::Min, "min", 1.0),
            (Function::Max, "max", 1000.0),
            (Function::Avg, "avg", 500.5),
            (Function::Count, "count", 1000.0),
        ] {
            assert_eq!(function.to_string(), name);
            assert_eq!(function.of_histogram(&histogram), Some(expected), "{function}");
            assert_eq!(function.of_values(values.clone()), Some(expected), "{function}");
        }
        for wrong in [Function::Value, Function::Rate, Function::Percentile(10_001)] {
            assert_eq!(wrong.of_histogram(&histogram), None, "{wrong:?}");
            assert_eq!(wrong.of_values(values.clone()), None, "{wrong:?}");
        }
    }

    /// Without values, `count` is 0 and every other function has no result.
    #[test]
    fn nothing_measured_is_no_number() {
        let empty = crate::summary::histogram();
        for function in [
            Function::P99,
            Function::Median,
            Function::Avg,
            Function::Min,
            Function::Max,
        ] {
            assert_eq!(function.of_histogram(&empty), None, "{function}");
            assert_eq!(function.of_values(Vec::new()), None, "{function}");
            assert_eq!(function.of_quantiles(&Quantiles::default()), None, "{function}");
        }
        assert_eq!(Function::Count.of_values(Vec::new()), Some(0.0));
    }
}
