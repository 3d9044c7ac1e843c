//! Parses numbers with units, such as `250ms` and `64KiB`, exactly: without floats in between.

use std::time::Duration;

/// A non-negative decimal number: a whole number and the power of ten that divides it. `1.25` is 125 and 100.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Decimal {
    mantissa: u128,
    scale: u128,
}

impl Decimal {
    /// Splits off the leading number: `250ms` is 250 and `ms`. At most 18 digits are used, so that no later computation
    /// overflows: further decimals are below a nanosecond, and larger numbers are above every bound.
    pub fn split(text: &str) -> Option<(Self, &str)> {
        let end = text
            .find(|c: char| !c.is_ascii_digit() && c != '.')
            .unwrap_or(text.len());
        let (number, rest) = text.split_at(end);
        let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
        let has_stray_dot = number.ends_with('.') || fraction.contains('.');
        if whole.is_empty() || has_stray_dot {
            return None;
        }
        let Some(max_decimals) = 18_usize.checked_sub(whole.len()) else {
            let saturated = Self {
                mantissa: 10_u128.pow(18),
                scale: 1,
            };
            return Some((saturated, rest));
        };
        let fraction = &fraction[..fraction.len().min(max_decimals)];
        let mantissa = format!("{whole}{fraction}").parse().ok()?;
        let scale = 10_u128.pow(fraction.len() as u32);
        Some((Self { mantissa, scale }, rest))
    }

    /// `self * factor / divisor`, rounded down; saturates at `u64::MAX`.
    pub fn times(self, factor: u128, divisor: u128) -> u64 {
        u64::try_from(self.mantissa * factor / (self.scale * divisor)).unwrap_or(u64::MAX)
    }

    /// The nearest float to `self * factor / divisor`: rounded once, so that `99.9%` is the float 0.999.
    fn times_as_float(self, factor: u128, divisor: u128) -> f64 {
        (self.mantissa * factor) as f64 / (self.scale * divisor) as f64
    }
}

/// Units of time in nanoseconds.
const TIME_UNITS: [(&str, u128); 6] = [
    ("ns", 1),
    ("us", 1_000),
    ("ms", 1_000_000),
    ("s", 1_000_000_000),
    ("m", 60_000_000_000),
    ("h", 3_600_000_000_000),
];

/// Units of size in bytes.
const SIZE_UNITS: [(&str, u128); 7] = [
    ("B", 1),
    ("kB", 1_000),
    ("MB", 1_000_000),
    ("GB", 1_000_000_000),
    ("KiB", 1 << 10),
    ("MiB", 1 << 20),
    ("GiB", 1 << 30),
];

fn unit_factor(table: &[(&str, u128)], name: &str) -> Option<u128> {
    table
        .iter()
        .find(|(unit, _)| *unit == name)
        .map(|(_, factor)| *factor)
}

/// `250ms`, `1.5s`, `2m`, or several units from the largest down: `1m30s`.
pub fn duration(mut text: &str) -> Option<Duration> {
    let mut nanos = 0_u64;
    let mut previous_unit_nanos = u128::MAX;
    loop {
        let (number, rest) = Decimal::split(text)?;
        let unit_end = rest.find(|c: char| c.is_ascii_digit()).unwrap_or(rest.len());
        let (unit, rest) = rest.split_at(unit_end);
        let unit_nanos = unit_factor(&TIME_UNITS, unit)?;
        if unit_nanos >= previous_unit_nanos {
            return None;
        }
        nanos = nanos.saturating_add(number.times(unit_nanos, 1));
        previous_unit_nanos = unit_nanos;
        text = rest;
        if text.is_empty() {
            return Some(Duration::from_nanos(nanos));
        }
    }
}

/// `64KiB`, `1MiB`, `512B`.
pub fn size(text: &str) -> Option<u64> {
    let (number, rest) = Decimal::split(text)?;
    Some(number.times(unit_factor(&SIZE_UNITS, rest)?, 1))
}

/// A constant of a condition, in its base unit.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Quantity {
    /// Without a unit.
    Number(f64),
    /// A percentage, from 0 to 1.
    Share(f64),
    /// Seconds.
    Time(f64),
    Bytes(f64),
}

impl Quantity {
    /// The help for a number that [`Quantity::parse`] refuses.
    pub const UNITS: &str = "units are ns, us, ms, s, m, h, B, KiB, MiB, GiB and %";

    /// Parses `3`, `99.9%`, `800ms` or `64MiB`.
    pub fn parse(text: &str) -> Option<Self> {
        let (number, unit) = Decimal::split(text)?;
        Some(match (unit, unit_factor(&TIME_UNITS, unit)) {
            ("", _) => Self::Number(number.times_as_float(1, 1)),
            ("%", _) => Self::Share(number.times_as_float(1, 100)),
            (_, Some(nanos)) => Self::Time(number.times_as_float(nanos, 1_000_000_000)),
            // Several units, as in `1m30s`.
            (_, None) if let Some(time) = duration(text) => Self::Time(time.as_secs_f64()),
            (_, None) => Self::Bytes(number.times_as_float(unit_factor(&SIZE_UNITS, unit)?, 1)),
        })
    }
}
