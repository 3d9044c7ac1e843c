//! A request rate.

use std::time::Duration;

use serde::{Deserialize, Serialize};

/// A request rate, exact to a millionth of a request per second.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Rate {
    micro_per_second: u64,
}

impl Rate {
    /// The fastest rate a plan accepts, 1,000,000/s.
    pub const MAX: Self = Self::per_second(1_000_000);

    /// `n` requests per second.
    pub const fn per_second(n: u64) -> Self {
        Self {
            micro_per_second: n.saturating_mul(1_000_000),
        }
    }

    /// From millionths of a request per second.
    pub const fn from_micro(micro_per_second: u64) -> Self {
        Self { micro_per_second }
    }

    /// In millionths of a request per second.
    pub const fn micro(self) -> u64 {
        self.micro_per_second
    }

    /// Requests in `length`, rounded up.
    pub fn requests_in(self, length: Duration) -> u64 {
        let scaled_requests = u128::from(self.micro_per_second) * length.as_nanos();
        // The divisor is 10^6 for the millionths times 10^9 for the nanoseconds.
        u64::try_from(scaled_requests.div_ceil(1_000_000_000_000_000)).unwrap_or(u64::MAX)
    }
}

impl std::fmt::Display for Rate {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let whole = self.micro_per_second / 1_000_000;
        let millionths = self.micro_per_second % 1_000_000;
        if millionths == 0 {
            return write!(f, "{whole}/s");
        }
        let digits = format!("{millionths:06}");
        write!(f, "{whole}.{}/s", digits.trim_end_matches('0'))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A rate prints as it would be written, without trailing zeros.
    #[test]
    fn rates_print_in_the_form_of_the_file() {
        assert_eq!(Rate::per_second(400).to_string(), "400/s");
        assert_eq!(Rate::from_micro(500_000).to_string(), "0.5/s");
        assert_eq!(Rate::from_micro(16_666).to_string(), "0.016666/s");
    }
}
