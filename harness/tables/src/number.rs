//! Numbers as spreadsheets write them: `363.0`, `3.63E+02`, `1 234`, `1,234.5` and `1.234,5`.
//!
//! Locales disagree on `.` and `,`, so `1.234` may be 1234, or a little more than 1. The other numbers of the table
//! decide: if it also has `1,5`, the comma is decimal and `1.234` is 1234.

/// What a number can mean.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Reading {
    /// The only possible value.
    Unambiguous(f64),
    /// `1.234` or `1,234`: the value is `decimal` if the mark is a decimal separator, and `thousands` otherwise.
    Ambiguous { decimal: f64, thousands: f64 },
}

/// The decimal separator of a table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Decimals {
    Point,
    Comma,
    /// No number shows it, and fields are separated by semicolons. A comma is then decimal, since that is why semicolons are
    /// used; a point may separate thousands or come from a program with an English locale.
    Semicolons,
    /// Nothing in the table indicates it.
    Unknown,
}

impl Decimals {
    /// Infers the decimal separator from the unambiguous numbers of a table, or else from the field `separator`.
    pub(crate) fn of<'c>(cells: impl Iterator<Item = &'c str>, separator: u8) -> Self {
        let mut has_decimal_point = false;
        let mut has_decimal_comma = false;
        for cell in cells.filter(|cell| matches!(reading(cell), Some(Reading::Unambiguous(_)))) {
            match implied_decimal_separator(cell) {
                Some('.') => has_decimal_point = true,
                Some(_) => has_decimal_comma = true,
                None => {}
            }
        }
        match (has_decimal_point, has_decimal_comma) {
            (true, false) => Self::Point,
            (false, true) => Self::Comma,
            (false, false) if separator == b',' => Self::Point,
            (false, false) if separator == b';' => Self::Semicolons,
            _ => Self::Unknown,
        }
    }

    /// The value of a number in such a table, if it is certain.
    pub(crate) fn value(self, text: &str, reading: Reading) -> Option<f64> {
        match reading {
            Reading::Unambiguous(value) => Some(value),
            Reading::Ambiguous { decimal, thousands } => {
                let has_comma = text.contains(',');
                let is_decimal_mark = match self {
                    Self::Point => !has_comma,
                    Self::Comma => has_comma,
                    Self::Semicolons if has_comma => true,
                    Self::Semicolons | Self::Unknown => return None,
                };
                Some(if is_decimal_mark { decimal } else { thousands })
            }
        }
    }
}

/// The decimal separator that an unambiguous `number` implies; none if it has neither a point nor a comma.
fn implied_decimal_separator(number: &str) -> Option<char> {
    let last = number.chars().rfind(|c| matches!(c, '.' | ','))?;
    let other = if last == '.' { ',' } else { '.' };
    // In `1.234.567` the point separates thousands, so the comma is decimal.
    let separates_thousands = number.matches(last).count() > 1 && !number.contains(other);
    Some(if separates_thousands { other } else { last })
}

/// What `text` means as a number, if it is one.
pub(crate) fn reading(text: &str) -> Option<Reading> {
    let text = text.trim();
    match (parse(text, '.'), parse(text, ',')) {
        (Some(point), Some(comma)) if point != comma => {
            let (decimal, thousands) = if text.contains('.') {
                (point, comma)
            } else {
                (comma, point)
            };
            Some(Reading::Ambiguous { decimal, thousands })
        }
        (Some(value), _) | (None, Some(value)) => Some(Reading::Unambiguous(value)),
        (None, None) => None,
    }
}

/// Reads digits, perhaps in groups of three, `decimal` and more digits, and an exponent.
fn parse(text: &str, decimal: char) -> Option<f64> {
    let (mantissa, exponent) = match text.split_once(['e', 'E']) {
        Some((mantissa, exponent)) => (mantissa, Some(exponent)),
        None => (text, None),
    };
    // U+2212 is the typographic minus sign.
    let (sign, digits) = match mantissa.strip_prefix(['-', '\u{2212}']) {
        Some(rest) => ("-", rest),
        None => ("", mantissa.strip_prefix('+').unwrap_or(mantissa)),
    };
    let (whole, fraction) = digits.split_once(decimal).unwrap_or((digits, ""));
    // A number with an exponent has no thousands separators: `1.234E+03` is 1234 in every locale.
    let whole = match exponent {
        Some(_) => whole.to_owned(),
        None => without_thousands_separators(whole, decimal)?,
    };
    let are_digits = |text: &str| text.bytes().all(|byte| byte.is_ascii_digit());
    if !are_digits(&whole) || !are_digits(fraction) || (whole.is_empty() && fraction.is_empty()) {
        return None;
    }
    let exponent = match exponent {
        Some(power) if are_digits(power.strip_prefix(['-', '+']).unwrap_or(power)) => format!("e{power}"),
        Some(_) => return None,
        None => String::new(),
    };
    // The added zeros stand in for a missing part, as in `.5` and `5.`.
    let value: f64 = format!("{sign}0{whole}.{fraction}0{exponent}").parse().ok()?;
    value.is_finite().then_some(value)
}

/// Removes thousands separators, which must all be the same character and precede groups of three digits.
fn without_thousands_separators(whole: &str, decimal: char) -> Option<String> {
    let is_separator = |c: char| match c {
        '.' | ',' => c != decimal,
        // Swiss style: `1'234`, also with a typographic apostrophe.
        '\'' | '\u{2019}' => true,
        _ => c.is_whitespace(),
    };
    let Some(separator) = whole.chars().find(|c| !c.is_ascii_digit()) else {
        return Some(whole.to_owned());
    };
    let groups: Vec<&str> = whole.split(separator).collect();
    let is_valid_group = |(index, group): (usize, &&str)| {
        let has_valid_length = if index == 0 {
            (1..=3).contains(&group.len())
        } else {
            group.len() == 3
        };
        has_valid_length && group.bytes().all(|byte| byte.is_ascii_digit())
    };
    // The point in `0.234` cannot be a thousands separator.
    let is_well_formed =
        is_separator(separator) && !whole.starts_with('0') && groups.iter().enumerate().all(is_valid_group);
    is_well_formed.then(|| groups.concat())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_of_spreadsheets_are_read() {
        let cases = [
            ("363", 363.0),
            ("363.0", 363.0),
            ("3.63E+02", 363.0),
            ("3,63E+02", 363.0),
            ("1.234E+03", 1234.0),
            (" 1 234 ", 1234.0),
            ("1\u{a0}234,5", 1234.5),
            ("1\u{202f}234", 1234.0),
            ("1'234'567", 1_234_567.0),
            ("1,234.5", 1234.5),
            ("1.234,5", 1234.5),
            ("1.234.567", 1_234_567.0),
            ("0,077", 0.077),
            ("0.077", 0.077),
            ("-1", -1.0),
            (".5", 0.5),
            ("1234.567", 1234.567),
        ];
        for (text, value) in cases {
            assert_eq!(reading(text), Some(Reading::Unambiguous(value)), "{text}");
        }
        for text in [
            "", "-", "x", "1 23", "12 34", "1e", "nan", "inf", "1.2.3", "1e999", "0x10", "1,2,3", ".",
        ] {
            assert_eq!(reading(text), None, "{text}");
        }
    }

    /// `1.234` is 1234 in some locales and less than 2 in others.
    #[test]
    fn what_can_be_two_numbers_is_decided_by_the_rest_of_the_table() {
        let either = reading("1.234").unwrap();
        assert_eq!(
            either,
            Reading::Ambiguous {
                decimal: 1.234,
                thousands: 1234.0
            }
        );
        let seen = |cells: &[&str], separator| Decimals::of(cells.iter().copied(), separator);
        assert_eq!(seen(&["7", "1,5"], b';').value("1.234", either), Some(1234.0));
        assert_eq!(seen(&["7", "1.5"], b';').value("1.234", either), Some(1.234));
        assert_eq!(seen(&["1.234.567"], b';').value("1.234", either), Some(1234.0));
        assert_eq!(seen(&["7"], b';').value("1.234", either), None);
        assert_eq!(seen(&["7"], b',').value("1.234", either), Some(1.234));
    }
}
