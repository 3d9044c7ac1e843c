//! What an attribute of the type `Number` may hold (developer guide, "Message attribute data types").

/// The limit on significant digits.
const MAX_DIGITS: usize = 38;
/// Powers of ten that a number may lie between.
const EXPONENT_RANGE: std::ops::RangeInclusive<i64> = -128..=126;

/// A decimal number, with an exponent or without, of at most 38 digits from 10^-128 to 10^126; or zero.
pub(crate) fn is_number(text: &str) -> bool {
    let unsigned = text.strip_prefix(['+', '-']).unwrap_or(text);
    let (mantissa, exponent) = match unsigned.split_once(['e', 'E']) {
        None => (unsigned, 0),
        Some((mantissa, exponent)) => match exponent.parse::<i32>() {
            Ok(exponent) => (mantissa, i64::from(exponent)),
            Err(_) => return false,
        },
    };
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let digits = format!("{whole}{fraction}");
    if digits.is_empty() || !digits.bytes().all(|byte| byte.is_ascii_digit()) {
        return false;
    }
    let significant = digits.trim_start_matches('0');
    if significant.is_empty() {
        return true;
    }
    let leading_zeros = digits.len() - significant.len();
    // The power of ten of the first significant digit.
    let magnitude = whole.len() as i64 - 1 - leading_zeros as i64 + exponent;
    significant.trim_end_matches('0').len() <= MAX_DIGITS && EXPONENT_RANGE.contains(&magnitude)
}

#[cfg(test)]
mod tests {
    use super::is_number;

    /// Numbers are those that SQS takes, by form, digits and size.
    #[test]
    fn numbers_are_distinguished_from_texts() {
        let nines = "9".repeat(38);
        for (text, good) in [
            ("0", true),
            ("-1.50", true),
            ("+12e3", true),
            (".5", true),
            ("1E-128", true),
            ("0.1e-128", false),
            ("1e126", true),
            ("1e127", false),
            ("0.00001e131", true),
            (nines.as_str(), true),
            (&format!("{nines}9"), false),
            (&format!("{nines}000"), true),
            ("abc", false),
            ("1,5", false),
            ("1.2.3", false),
            ("1e", false),
            ("e5", false),
            (".", false),
            ("-", false),
            ("0x10", false),
            ("NaN", false),
            ("\u{663}", false),
            ("", false),
        ] {
            assert_eq!(is_number(text), good, "{text}");
        }
    }
}
