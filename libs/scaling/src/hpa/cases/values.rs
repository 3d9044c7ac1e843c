//! The types of a row's values, with their ranges.

use std::time::Duration;

use serde::Deserialize;
use serde_json::Value;

use super::fields::{FieldError, wrong_value};

/// A whole number from `MIN` to `MAX`.
#[derive(Clone, Copy, Deserialize)]
#[serde(try_from = "Value")]
pub(super) struct Integer<const MIN: i64, const MAX: i64>(pub(super) i64);

pub(super) type Int32<const MIN: i64 = { i32::MIN as i64 }> = Integer<MIN, { i32::MAX as i64 }>;
pub(super) type Int64<const MIN: i64 = { i64::MIN }> = Integer<MIN, { i64::MAX }>;
pub(super) type Replicas = Int32<0>;

impl<const MIN: i64> Int32<MIN> {
    pub(super) fn get(self) -> i32 {
        self.0 as i32
    }
}

impl<const MIN: i64, const MAX: i64> TryFrom<Value> for Integer<MIN, MAX> {
    type Error = FieldError;

    fn try_from(value: Value) -> Result<Self, FieldError> {
        let number = match (value.as_i64(), value.as_f64()) {
            (Some(number), _) => number,
            // `1e3` and `1000.0` are whole numbers too, in the range where a float is exact.
            (None, Some(number)) if number.fract() == 0.0 && number.abs() < 9e15 => number as i64,
            _ => return Err(wrong_value(&value, "a whole number")),
        };
        if !(MIN..=MAX).contains(&number) {
            return Err(wrong_value(&value, &format!("a number from {MIN} to {MAX}")));
        }
        Ok(Self(number))
    }
}

/// Seconds from 0 to `MAX`, by default some thirty years.
#[derive(Clone, Copy, Deserialize)]
#[serde(try_from = "Value")]
pub(super) struct Seconds<const MAX: u64 = 1_000_000_000>(pub(super) Duration);

impl<const MAX: u64> TryFrom<Value> for Seconds<MAX> {
    type Error = FieldError;

    fn try_from(value: Value) -> Result<Self, FieldError> {
        match value.as_f64() {
            Some(seconds) if (0.0..=MAX as f64).contains(&seconds) => {
                Ok(Self(Duration::from_secs_f64(seconds)))
            }
            _ => Err(wrong_value(&value, &format!("seconds from 0 to {MAX}"))),
        }
    }
}

/// A fraction of at least 0.
#[derive(Clone, Copy, Deserialize)]
#[serde(try_from = "Value")]
pub(super) struct Fraction(pub(super) f64);

impl TryFrom<Value> for Fraction {
    type Error = FieldError;

    fn try_from(value: Value) -> Result<Self, FieldError> {
        match value.as_f64() {
            Some(fraction) if fraction >= 0.0 => Ok(Self(fraction)),
            _ => Err(wrong_value(&value, "a fraction of at least 0")),
        }
    }
}
