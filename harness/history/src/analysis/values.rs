//! A distribution of any numbers, negative and fractional ones too, in bounded memory.

use std::collections::BTreeMap;

use crate::metric::Function;

/// A bucket ignores these low bits of a float. The ten that remain of its mantissa are three decimal digits.
const IGNORED_BITS: u32 = 42;

/// Values that are equal to about three digits.
#[derive(Clone, Copy, Debug)]
struct Bucket {
    count: u64,
    max: f64,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Values {
    /// In ascending order of their values.
    buckets: BTreeMap<i64, Bucket>,
    pub(super) count: u64,
    nonzero_count: u64,
    sum: f64,
    min: Option<f64>,
}

impl Values {
    pub(super) fn add(&mut self, value: f64) {
        // The bits of non-negative floats sort in the same order as their values.
        let magnitude = (value.abs().to_bits() >> IGNORED_BITS).cast_signed();
        let bucket = self
            .buckets
            .entry(if value < 0.0 { -magnitude } else { magnitude })
            .or_insert(Bucket { count: 0, max: value });
        bucket.count += 1;
        bucket.max = bucket.max.max(value);
        self.count += 1;
        self.nonzero_count += u64::from(value != 0.0);
        // Clamping keeps the sum finite.
        self.sum = (self.sum + value).clamp(f64::MIN, f64::MAX);
        self.min = Some(self.min.map_or(value, |min| min.min(value)));
    }

    /// Without values, only `count` has a result.
    pub(super) fn get(&self, function: Function) -> Option<f64> {
        let count = self.count as f64;
        Some(match function {
            Function::Count => count,
            _ if self.count == 0 => return None,
            Function::Sum => self.sum,
            Function::Avg => self.sum / count,
            Function::Rate => self.nonzero_count as f64 / count,
            Function::Min => self.min?,
            Function::Max => self.buckets.values().next_back()?.max,
            // A percentile is the largest value of the bucket that contains its rank.
            _ => {
                let rank = (function.share()? * count).ceil() as u64;
                let mut cumulative_count = 0;
                let found = self.buckets.values().find(|bucket| {
                    cumulative_count += bucket.count;
                    cumulative_count >= rank
                });
                found?.max
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn negative_and_fractional_values_keep_their_order() {
        let mut values = Values::default();
        assert_eq!(values.get(Function::Sum), None);
        for value in [3.0, -0.25, 0.0, -700.0, -2.0] {
            values.add(value);
        }
        let functions = [
            Function::Min,
            Function::Median,
            Function::P95,
            Function::Sum,
            Function::Rate,
        ];
        assert_eq!(
            functions.map(|function| values.get(function)),
            [-700.0, -0.25, 3.0, -699.25, 0.8].map(Some)
        );
    }
}
