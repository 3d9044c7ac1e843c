//! Names that become paths: the run's name and its stamp.

use std::time::{SystemTime, UNIX_EPOCH};

use crate::error::{HistoryError, Result};

/// The directory of all comparisons below the root of runs; no run may have this name.
pub const COMPARISONS: &str = "comparisons";
/// The file that marks a directory as a comparison.
pub(crate) const COMPARISON_RECORD: &str = "comparison.json";
/// Longest run name, in characters.
const NAME_LIMIT: usize = 40;

/// Fails unless `name` is 1 to 40 of `A-Z`, `a-z`, `0-9` and `-`, begins with a letter or digit and is neither `latest` nor
/// the folder of comparisons.
pub(crate) fn check_name(name: &str) -> Result<()> {
    let is_valid = (1..=NAME_LIMIT).contains(&name.len())
        && name.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'-')
        && !name.starts_with('-')
        && name != "latest"
        && name != COMPARISONS;
    if is_valid {
        Ok(())
    } else {
        Err(HistoryError::Name {
            name: name.to_owned(),
        })
    }
}

/// True if `text` has the form of a stamp, `20260101T101500Z-4f2a`.
pub(crate) fn is_stamp(text: &str) -> bool {
    // `d` stands for a decimal digit, and `x` for a hexadecimal one.
    const PATTERN: [u8; 21] = *b"ddddddddTddddddZ-xxxx";
    let fits = |(byte, pattern): (u8, u8)| match pattern {
        b'd' => byte.is_ascii_digit(),
        b'x' => matches!(byte, b'0'..=b'9' | b'a'..=b'f'),
        literal => byte == literal,
    };
    text.len() == PATTERN.len() && text.bytes().zip(PATTERN).all(fits)
}

/// A new stamp: the UTC second and four hexadecimal digits. If it exists already, `create_dir` fails and another one is
/// made.
pub(crate) fn fresh_stamp(now: SystemTime, attempt: u32) -> String {
    let since_epoch = now.duration_since(UNIX_EPOCH).unwrap_or_default();
    let mut hasher = blake3::Hasher::new();
    hasher.update(&since_epoch.as_nanos().to_le_bytes());
    hasher.update(&std::process::id().to_le_bytes());
    hasher.update(&attempt.to_le_bytes());
    let hex = hasher.finalize().to_hex();
    format!("{}-{}", utc_compact(since_epoch.as_secs()), &hex.as_str()[..4])
}

/// `2026-01-01 10:15:00 UTC` for nanoseconds since the Unix epoch.
pub fn utc_time(nanos: u64) -> String {
    let time = jiff::Timestamp::from_nanosecond(nanos.into()).unwrap_or_default();
    time.strftime("%Y-%m-%d %H:%M:%S UTC").to_string()
}

/// `20260101T101500Z` for seconds since the Unix epoch.
fn utc_compact(seconds: u64) -> String {
    let time = jiff::Timestamp::from_second(seconds as i64).unwrap_or_default();
    time.strftime("%Y%m%dT%H%M%SZ").to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Known times come out as their civil dates, leap days included.
    #[test]
    fn stamps_are_civil_utc() {
        for (seconds, expected) in [
            (0, "19700101T000000Z"),
            (951_782_400, "20000229T000000Z"),
            (1_767_262_500, "20260101T101500Z"),
            (4_107_542_399, "21000228T235959Z"),
            (4_107_542_400, "21000301T000000Z"),
        ] {
            assert_eq!(utc_compact(seconds), expected);
        }
    }

    /// Generated stamps are recognised, and near misses are not.
    #[test]
    fn a_stamp_is_recognised() {
        assert!(is_stamp(&fresh_stamp(SystemTime::now(), 0)));
        for text in [
            "",
            "latest",
            "20260101T101500Z-4F2A",
            "20260101-101500Z-4f2a",
            "../../101T101500Z-4f2a",
        ] {
            assert!(!is_stamp(text), "{text}");
        }
    }

    /// Names that could escape the run root, be hidden, or alias another run are refused.
    #[test]
    fn unsafe_names_are_refused() {
        for name in [
            "",
            "latest",
            "..",
            "a/b",
            "-x",
            "a b",
            "a.b",
            "\u{e4}",
            &"a".repeat(41),
        ] {
            assert!(check_name(name).is_err(), "{name}");
        }
        for name in ["burst", "CheckoutV2", "chaos-worker", "0", &"a".repeat(40)] {
            assert!(check_name(name).is_ok(), "{name}");
        }
    }
}
