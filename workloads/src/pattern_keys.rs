//! How a pattern reads its keys from an experiment file.

use std::time::Duration;

use crate::Rate;

/// The values of a pattern's keys in a file; zero or empty for a missing key.
pub trait Keys {
    /// Requests per time.
    fn rate(&self, key: &str) -> Rate;
    /// A length of time.
    fn time(&self, key: &str) -> Duration;
    /// A whole number.
    fn number(&self, key: &str) -> u32;
    /// A list of whole numbers.
    fn counts(&self, key: &str) -> Vec<u32>;
}

/// The type of a pattern key's value.
#[derive(Clone, Copy, Debug)]
pub enum ValueType {
    /// Requests per time.
    Rate,
    /// A duration of at least this many milliseconds.
    Time(u64),
    /// A whole number between these bounds.
    Number(u32, u32),
    /// A list of whole numbers.
    Counts,
}
