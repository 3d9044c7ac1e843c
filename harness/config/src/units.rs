//! Reads and writes quantities: `250ms`, `400/s`, `64KiB`, `-999..999`. All exact, without floats in between.

use std::time::Duration;

use tally_workloads::{Rate, ValueRange};

/// A non-negative decimal number: a whole number and the power of ten that divides it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Decimal {
    mantissa: u128,
    scale: u128,
}

impl Decimal {
    /// Splits off the leading number: `250ms` is 250 and `ms`. At most 18 digits are used, so that no later computation
    /// overflows: further decimals are below a nanosecond, and larger numbers are above every bound.
    pub(crate) fn split(text: &str) -> Option<(Self, &str)> {
        let end = text
            .find(|c: char| !c.is_ascii_digit() && c != '.')
            .unwrap_or(text.len());
        let (number, rest) = text.split_at(end);
        let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
        let dangling = number.ends_with('.') || fraction.contains('.');
        if whole.is_empty() || dangling {
            return None;
        }
        let Some(room) = 18_usize.checked_sub(whole.len()) else {
            let (mantissa, scale) = (10_u128.pow(18), 1);
            return Some((Self { mantissa, scale }, rest));
        };
        let fraction = &fraction[..fraction.len().min(room)];
        let mantissa = format!("{whole}{fraction}").parse().ok()?;
        let scale = 10_u128.pow(fraction.len() as u32);
        Some((Self { mantissa, scale }, rest))
    }

    /// `self * factor / divisor`, rounded down; saturates at `u64::MAX`.
    fn times(self, factor: u128, divisor: u128) -> u64 {
        u64::try_from(self.mantissa * factor / (self.scale * divisor)).unwrap_or(u64::MAX)
    }

    /// The nearest float to `self * factor / divisor`: rounded once, so that `99.9%` is the float 0.999.
    pub(crate) fn scaled(self, factor: u128, divisor: u128) -> f64 {
        (self.mantissa * factor) as f64 / (self.scale * divisor) as f64
    }
}

/// Units of time in nanoseconds.
const TIME: [(&str, u128); 6] = [
    ("ns", 1),
    ("us", 1_000),
    ("ms", 1_000_000),
    ("s", 1_000_000_000),
    ("m", 60_000_000_000),
    ("h", 3_600_000_000_000),
];

/// Units of size in bytes.
const SIZE: [(&str, u128); 7] = [
    ("B", 1),
    ("kB", 1_000),
    ("MB", 1_000_000),
    ("GB", 1_000_000_000),
    ("KiB", 1 << 10),
    ("MiB", 1 << 20),
    ("GiB", 1 << 30),
];

fn unit(table: &[(&str, u128)], name: &str) -> Option<u128> {
    table
        .iter()
        .find(|(unit, _)| *unit == name)
        .map(|(_, factor)| *factor)
}

/// `250ms`, `1.5s`, `2m`.
pub fn duration(text: &str) -> Option<Duration> {
    let (number, rest) = Decimal::split(text)?;
    Some(Duration::from_nanos(number.times(unit(&TIME, rest)?, 1)))
}

/// `400/s`, `30/m`, `0.5/s`.
pub(crate) fn rate(text: &str) -> Option<Rate> {
    let (number, rest) = Decimal::split(text)?;
    let period = match rest.strip_prefix('/')? {
        "s" => 1,
        "m" => 60,
        "h" => 3_600,
        _ => return None,
    };
    Some(Rate::from_micro(number.times(1_000_000, period)))
}

/// `64KiB`, `1MiB`, `512B`.
pub(crate) fn size(text: &str) -> Option<u64> {
    let (number, rest) = Decimal::split(text)?;
    Some(number.times(unit(&SIZE, rest)?, 1))
}

/// A duration in seconds or a size in bytes, for constants of expectations.
pub(crate) fn quantity(number: Decimal, name: &str) -> Option<(f64, bool)> {
    if let Some(factor) = unit(&TIME, name) {
        return Some((number.scaled(factor, 1_000_000_000), true));
    }
    unit(&SIZE, name).map(|factor| (number.scaled(factor, 1), false))
}

/// `-999..999`, both ends included.
pub(crate) fn range(text: &str) -> Option<ValueRange> {
    let (min, max) = text.split_once("..")?;
    let (min, max) = (min.trim().parse().ok()?, max.trim().parse().ok()?);
    let within = -ValueRange::MAX..=ValueRange::MAX;
    (min <= max && within.contains(&min) && within.contains(&max)).then_some(ValueRange { min, max })
}

/// Formats a duration to three digits: `212 ms`, `1.5 s`, `2 min`.
pub(crate) fn say_seconds(seconds: f64) -> String {
    let size = seconds.abs();
    let (value, unit) = match size {
        _ if size == 0.0 => (0.0, "s"),
        _ if size < 1e-6 => (seconds * 1e9, "ns"),
        _ if size < 1e-3 => (seconds * 1e6, "us"),
        _ if size < 1.0 => (seconds * 1e3, "ms"),
        _ if size < 120.0 => (seconds, "s"),
        _ => (seconds / 60.0, "min"),
    };
    format!("{} {unit}", say_number(value))
}

/// See [`say_seconds`].
pub(crate) fn say_duration(duration: Duration) -> String {
    say_seconds(duration.as_secs_f64())
}

/// Formats a percentage with two decimals, or more if it would otherwise round to 0 or 100 %.
pub(crate) fn say_percent(value: f64) -> String {
    let say = |digits: usize| {
        let text = format!("{value:.digits$}");
        text.trim_end_matches('0').trim_end_matches('.').to_owned()
    };
    let is_plain = |text: &String| (text == "100") == (value >= 100.0) && (text == "0") == (value <= 0.0);
    (2..=5).map(say).find(is_plain).unwrap_or_else(|| say(6))
}

/// Formats integers exactly, and other numbers to about three significant digits.
pub(crate) fn say_number(value: f64) -> String {
    let size = value.abs();
    let digits = match size {
        _ if value.fract() == 0.0 => 0,
        _ if size >= 100.0 => 0,
        _ if size >= 10.0 => 1,
        _ if size >= 1.0 => 2,
        _ => 4,
    };
    let text = format!("{value:.digits$}");
    if text.contains('.') {
        text.trim_end_matches('0').trim_end_matches('.').to_owned()
    } else {
        text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A share just below 100 % is not shown as 100 %.
    #[test]
    fn shares_are_percent() {
        for (value, text) in [
            (100.0, "100"),
            (0.0, "0"),
            (98.333_333, "98.33"),
            (99.999_2, "99.999"),
            (0.001, "0.001"),
            (99.9, "99.9"),
        ] {
            assert_eq!(say_percent(value), text);
        }
    }

    /// Every unit means what it says, exactly.
    #[test]
    fn quantities_with_units_are_exact() {
        let durations = [
            ("250ms", 250_000_000),
            ("1.5s", 1_500_000_000),
            ("2m", 120_000_000_000),
            ("3us", 3_000),
            ("0s", 0),
        ];
        for (text, nanos) in durations {
            assert_eq!(duration(text), Some(Duration::from_nanos(nanos)), "{text}");
        }
        assert_eq!(rate("400/s"), Some(Rate::per_second(400)));
        assert_eq!(rate("30/m"), Some(Rate::from_micro(500_000)));
        assert_eq!(size("64KiB"), Some(65_536));
        assert_eq!(size("1.5kB"), Some(1_500));
        assert_eq!(range("-9..9"), Some(ValueRange { min: -9, max: 9 }));
    }

    /// A number too large for its type is still read, so that the error can name the bounds.
    #[test]
    fn quantities_beyond_every_bound_are_quantities() {
        let most = Some(Duration::from_nanos(u64::MAX));
        for text in [
            "9999999999999999999s",
            "99999999999999999999999999999999ms",
            "999999999999h",
        ] {
            assert_eq!(duration(text), most, "{text}");
        }
        assert_eq!(rate("99999999999999999999/s"), Some(Rate::from_micro(u64::MAX)));
        assert_eq!(size("99999999999999999999GiB"), Some(u64::MAX));
        assert_eq!(
            duration("0.3333333333333333333s"),
            Some(Duration::from_nanos(333_333_333))
        );
    }

    /// Malformed quantities are refused: no unit, no number, a wrong unit, a sign, a space.
    #[test]
    fn near_misses_are_refused() {
        for text in [
            "",
            "5",
            "s",
            "5 s",
            "-5s",
            "5sec",
            "5.s",
            ".5s",
            "1.2.3s",
            "1e3s",
            "\u{ff15}s",
        ] {
            assert_eq!(duration(text), None, "{text}");
        }
        for text in ["400", "400/", "400/d", "400s", "/s"] {
            assert_eq!(rate(text), None, "{text}");
        }
        for text in [
            "",
            "..",
            "1",
            "9..1",
            "1..2..3",
            "1..9999999999",
            "-9223372036854775808..0",
        ] {
            assert_eq!(range(text), None, "{text}");
        }
        assert_eq!(size("64"), None);
    }

    /// Numbers are formatted without insignificant digits.
    #[test]
    fn numbers_are_said_shortly() {
        assert_eq!(say_seconds(0.2124), "212 ms");
        assert_eq!(say_seconds(1.5), "1.5 s");
        assert_eq!(say_number(0.9991), "0.9991");
        assert_eq!(say_number(3.0), "3");
    }
}
