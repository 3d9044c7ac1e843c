//! Units, so that seconds are not compared with bytes.

use serde::{Deserialize, Serialize};

use crate::units::{format_number, format_percent, format_seconds};

const KIB: f64 = 1_024.0;
const MIB: f64 = KIB * KIB;

/// The dimension of a term.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Unit {
    /// A bare number.
    Number,
    /// A number of things. It can be compared with a bare number.
    Count,
    /// A part of a whole, 0 to 1, written `0.05` or `5%`.
    Share,
    /// Seconds, written `5s`, `20ms`.
    Time,
    /// Bytes, written `64MiB`.
    Bytes,
}

impl Unit {
    /// Describes the unit with an example, for messages.
    pub const fn describe(self) -> &'static str {
        match self {
            Self::Number => "a bare number",
            Self::Count => "a count",
            Self::Share => "a share (such as 5% or 0.05)",
            Self::Time => "a time (such as 800ms)",
            Self::Bytes => "a size (such as 64MiB)",
        }
    }

    /// The common unit of two operands or sides of a comparison, if they fit together.
    pub(crate) const fn common_with(self, other: Self) -> Option<Self> {
        match (self, other) {
            (Self::Number, Self::Number) => Some(Self::Number),
            (Self::Number | Self::Count, Self::Number | Self::Count) => Some(Self::Count),
            (Self::Number | Self::Share, Self::Number | Self::Share) => Some(Self::Share),
            (Self::Time, Self::Time) => Some(Self::Time),
            (Self::Bytes, Self::Bytes) => Some(Self::Bytes),
            _ => None,
        }
    }

    /// The unit of a product, if the product has a meaning.
    pub(crate) const fn times(self, other: Self) -> Option<Self> {
        match (self, other) {
            (Self::Number | Self::Share, unit) | (unit, Self::Number | Self::Share) => Some(unit),
            _ => None,
        }
    }

    /// The unit of a quotient, if the quotient has a meaning.
    pub(crate) fn divided_by(self, other: Self) -> Option<Self> {
        match (self, other) {
            (unit, Self::Number | Self::Share) => Some(unit),
            (unit, divisor) if unit == divisor => Some(Self::Number),
            (unit, Self::Count) => Some(unit),
            _ => None,
        }
    }

    /// Formats a value of this unit for display.
    pub fn format_value(self, value: f64) -> String {
        match self {
            Self::Number | Self::Count => format_number(value),
            Self::Share => format!("{}%", format_percent(value * 100.0)),
            Self::Time => format_seconds(value),
            Self::Bytes if value.abs() >= MIB => {
                format!("{} MiB", format_number(value / MIB))
            }
            Self::Bytes if value.abs() >= KIB => format!("{} KiB", format_number(value / KIB)),
            Self::Bytes => format!("{} B", format_number(value)),
        }
    }
}
