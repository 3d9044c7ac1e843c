//! Reads and writes quantities: `250ms`, `400/s`, `64KiB`. All exact, without floats in between.

use std::time::Duration;

use tally_condition::Decimal;
pub use tally_condition::duration;
pub(crate) use tally_condition::size;
use tally_workloads::Rate;

/// `400/s`, `30/m`, `0.5/s`.
pub fn rate(text: &str) -> Option<Rate> {
    let (number, rest) = Decimal::split(text)?;
    let period_seconds = match rest.strip_prefix('/')? {
        "s" => 1,
        "m" => 60,
        "h" => 3_600,
        _ => return None,
    };
    // A rate is kept in millionths per second: number * 1,000,000 / period.
    Some(Rate::from_micro(number.times(1_000_000, period_seconds)))
}

/// Formats a duration to three digits: `212 ms`, `1.5 s`, `2 min`.
pub(crate) fn format_seconds(seconds: f64) -> String {
    let magnitude = seconds.abs();
    let (value, unit) = match magnitude {
        _ if magnitude == 0.0 => (0.0, "s"),
        _ if magnitude < 1e-6 => (seconds * 1e9, "ns"),
        _ if magnitude < 1e-3 => (seconds * 1e6, "us"),
        _ if magnitude < 1.0 => (seconds * 1e3, "ms"),
        _ if magnitude < 120.0 => (seconds, "s"),
        _ => (seconds / 60.0, "min"),
    };
    format!("{} {unit}", format_number(value))
}

/// Formats a duration to three digits: `212 ms`, `1.5 s`, `2 min`.
pub fn format_duration(duration: Duration) -> String {
    format_seconds(duration.as_secs_f64())
}

/// The number of seconds without rounding, for a remedy whose value the user will copy: `200`, `0.25`.
pub(crate) fn exact_seconds(duration: Duration) -> String {
    let text = format!("{}.{:09}", duration.as_secs(), duration.subsec_nanos());
    text.trim_end_matches('0').trim_end_matches('.').to_owned()
}

/// Formats a percentage with two decimals, or more if it would otherwise round to 0 or 100 %.
pub(crate) fn format_percent(value: f64) -> String {
    let with_digits = |digits: usize| {
        let text = format!("{value:.digits$}");
        text.trim_end_matches('0').trim_end_matches('.').to_owned()
    };
    let rounds_faithfully =
        |text: &String| (text == "100") == (value >= 100.0) && (text == "0") == (value <= 0.0);
    (2..=5)
        .map(with_digits)
        .find(rounds_faithfully)
        .unwrap_or_else(|| with_digits(6))
}

/// Formats integers exactly, and other numbers to about three significant digits.
pub(crate) fn format_number(value: f64) -> String {
    let magnitude = value.abs();
    let digits = match magnitude {
        _ if value.fract() == 0.0 => 0,
        _ if magnitude >= 100.0 => 0,
        _ if magnitude >= 10.0 => 1,
        _ if magnitude >= 1.0 => 2,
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
            assert_eq!(format_percent(value), text);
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
        assert_eq!(size("64"), None);
    }

    /// Numbers are formatted without insignificant digits.
    #[test]
    fn numbers_are_said_shortly() {
        assert_eq!(format_seconds(0.2124), "212 ms");
        assert_eq!(format_seconds(1.5), "1.5 s");
        assert_eq!(format_number(0.9991), "0.9991");
        assert_eq!(format_number(3.0), "3");
    }
}
