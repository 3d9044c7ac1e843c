//! A point in the time of a trial. The time between two of them is a [`Duration`].

use std::ops::{Add, Sub};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tally_base::nanos;

const NANOS_PER_SECOND: u64 = 1_000_000_000;

/// An instant, stored as nanoseconds since the start of the trial. Arithmetic saturates.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct TrialTime(pub u64);

impl TrialTime {
    pub const START: Self = Self(0);
    /// The time of something that does not happen, such as the end of a fault that is still in effect.
    pub const NEVER: Self = Self(u64::MAX);

    /// The start of the second with this index.
    pub const fn from_secs(second: u64) -> Self {
        Self(second.saturating_mul(NANOS_PER_SECOND))
    }

    /// The index of the second that it is in, from 0.
    pub const fn second(self) -> u64 {
        self.0 / NANOS_PER_SECOND
    }

    /// The seconds since the start of the trial.
    pub const fn as_secs_f64(self) -> f64 {
        self.0 as f64 / 1e9
    }

    /// The time that has passed since `earlier`; zero if that is later.
    pub const fn since(self, earlier: Self) -> Duration {
        Duration::from_nanos(self.nanos_since(earlier))
    }

    /// [`Self::since`] as a number, for histograms and other statistics.
    pub const fn nanos_since(self, earlier: Self) -> u64 {
        self.0.saturating_sub(earlier.0)
    }

    /// The first instant after this one.
    pub(crate) const fn next(self) -> Self {
        Self(self.0.saturating_add(1))
    }

    /// None for [`Self::NEVER`].
    pub fn finite(self) -> Option<Self> {
        (self != Self::NEVER).then_some(self)
    }
}

impl Add<Duration> for TrialTime {
    type Output = Self;
    #[inline]
    fn add(self, length: Duration) -> Self {
        Self(self.0.saturating_add(nanos(length)))
    }
}

impl Sub<Duration> for TrialTime {
    type Output = Self;
    #[inline]
    fn sub(self, length: Duration) -> Self {
        Self(self.0.saturating_sub(nanos(length)))
    }
}

/// For `#[serde(with)]`: stores a [`Duration`] as an integer of nanoseconds, which saturates.
pub(crate) mod nanoseconds {
    use serde::{Deserializer, Serializer};

    use super::{Deserialize, Duration, Serialize, nanos};

    pub(crate) fn serialize<S: Serializer>(length: &Duration, serializer: S) -> Result<S::Ok, S::Error> {
        nanos(*length).serialize(serializer)
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Duration, D::Error> {
        u64::deserialize(deserializer).map(Duration::from_nanos)
    }

    /// The same for an `Option`. Its field also needs `#[serde(default)]`, or it may not be absent.
    pub(crate) mod option {
        use super::{Deserialize, Deserializer, Duration, Serialize, Serializer, nanos};

        #[expect(clippy::ref_option, reason = "serde passes a reference to the field")]
        pub(crate) fn serialize<S: Serializer>(
            length: &Option<Duration>,
            serializer: S,
        ) -> Result<S::Ok, S::Error> {
            length.map(nanos).serialize(serializer)
        }

        pub(crate) fn deserialize<'de, D: Deserializer<'de>>(
            deserializer: D,
        ) -> Result<Option<Duration>, D::Error> {
            Ok(Option::deserialize(deserializer)?.map(Duration::from_nanos))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Lengths {
        #[serde(with = "nanoseconds")]
        took: Duration,
        #[serde(default, with = "nanoseconds::option")]
        limit: Option<Duration>,
    }

    #[test]
    fn a_length_is_stored_as_whole_nanoseconds_and_saturates() {
        let took = Duration::new(2, 5);
        let stored = |limit| serde_json::to_string(&Lengths { took, limit }).unwrap();
        assert_eq!(stored(None), r#"{"took":2000000005,"limit":null}"#);
        assert_eq!(
            stored(Some(Duration::MAX)),
            r#"{"took":2000000005,"limit":18446744073709551615}"#
        );

        let read = |text| serde_json::from_str::<Lengths>(text).unwrap();
        assert_eq!(read(r#"{"took":2000000005}"#), Lengths { took, limit: None });
        assert_eq!(read(r#"{"took":0,"limit":2000000005}"#).limit, Some(took));
    }
}
