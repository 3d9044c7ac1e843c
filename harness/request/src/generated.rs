//! Generated values: `{{ uuid }}`, `{{ random(1, 6) }}`, `{{ choice('s', 'm') }}`, `{{ text(12) }}` and `{{ now + 5m }}`.

use std::fmt::Write as _;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use jiff::{SignedDuration, Span, SpanRelativeTo, Timestamp};

/// The most characters of `text(...)`.
const MAX_TEXT_LENGTH: i64 = 16 << 20;
/// The fewest random bits of a `text(...)` that is taken to be unique.
const MIN_MARK_BITS: f64 = 56.0;
/// The fewest lower-case letters that hold them.
pub(crate) const MIN_MARK_LENGTH: usize = 12;
/// How far a time may be from now: a hundred years.
const MAX_TIME_OFFSET: SignedDuration = SignedDuration::from_hours(100 * 366 * 24);

/// SplitMix64 (Steele, Lea, Flood, OOPSLA 2014). Its state is one word, so every request and every user can have a stream.
#[derive(Clone, Debug)]
pub struct Random(u64);

impl Random {
    /// Stream number `index` of `seed`.
    pub const fn new(seed: u64, index: u64) -> Self {
        Self(seed ^ Self(index).next_u64())
    }

    /// Uniform over all of `u64`.
    pub const fn next_u64(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let z = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        z ^ (z >> 31)
    }

    /// Uniform over `0..=highest`.
    pub const fn up_to(&mut self, highest: u64) -> u64 {
        // Scales 64 random bits to the range by multiplying, which avoids a division.
        ((self.next_u64() as u128 * (highest as u128 + 1)) >> 64) as u64
    }

    /// One of `items`, if there are any.
    pub(crate) fn pick<T>(&mut self, mut items: Vec<T>) -> Option<T> {
        let last = items.len().checked_sub(1)?;
        Some(items.swap_remove(self.up_to(last as u64) as usize))
    }

    const fn between(&mut self, lowest: i64, highest: i64) -> i64 {
        lowest.wrapping_add_unsigned(self.up_to(highest.abs_diff(lowest)))
    }
}

/// Gives each generated placeholder of a load its own seed, in the order in which they are bound. Clones share the sequence.
#[derive(Clone, Debug, Default)]
pub struct Draws {
    seed: u64,
    /// Mixed into the seeds of [marks](Generator::is_mark).
    salt: u64,
    /// How many seeds have been handed out.
    seeds_used: Arc<AtomicU64>,
}

impl Draws {
    /// The sequence of `seed`.
    pub fn new(seed: u64) -> Self {
        Self {
            seed,
            salt: 0,
            seeds_used: Arc::default(),
        }
    }

    /// The same sequence, but its [marks](Generator::is_mark) differ from those with any other `salt`.
    pub fn with_salt(self, salt: u64) -> Self {
        Self { salt, ..self }
    }

    /// A copy that yields the same seeds without using them up.
    pub fn fork(&self) -> Self {
        Self {
            seed: self.seed,
            salt: self.salt,
            seeds_used: Arc::new(self.seeds_used.load(Ordering::Relaxed).into()),
        }
    }

    /// The next seed of the sequence.
    pub fn next_seed(&self) -> u64 {
        Random::new(self.seed, self.seeds_used.fetch_add(1, Ordering::Relaxed)).next_u64()
    }

    /// The next seed, for a placeholder with this `generator`.
    pub(crate) fn seed_of(&self, generator: &Generator) -> u64 {
        self.next_seed() ^ if generator.is_mark() { self.salt } else { 0 }
    }
}

/// A kind of generated value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Generator {
    /// A version 4 UUID.
    Uuid,
    /// An integer in this inclusive range.
    Integer(i64, i64),
    /// One of these texts.
    Choice(Vec<String>),
    /// Lower-case letters, with a length in this inclusive range.
    Text(i64, i64),
    /// This many characters of an alphabet.
    Characters(i64, Vec<char>),
    /// A decimal number: the lowest value, the highest value and the number of decimals. `random(0.5, 9.99)` is
    /// `Decimal(50, 999, 2)`.
    Decimal(i64, i64, usize),
    /// The present time plus this offset.
    Time(TimeFormat, SignedDuration),
}

/// How a time is written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TimeFormat {
    /// The date in UTC.
    Date,
    /// RFC 3339.
    Timestamp,
    /// Unix time, in units of this many milliseconds.
    Unix(i64),
}

impl Generator {
    /// None if `word` names no generator. The error says how to write it.
    pub(crate) fn parse(word: &str) -> Option<Result<Self, &'static str>> {
        let Some((function, rest)) = word.split_once('(') else {
            return if word == "uuid" {
                Some(Ok(Self::Uuid))
            } else {
                parse_time(word)
            };
        };
        let arguments = rest
            .strip_suffix(')')
            .and_then(split_arguments)
            .unwrap_or_default();
        let numbers: Option<Vec<i64>> = arguments.iter().map(|text| text.parse().ok()).collect();
        Some(match (function.trim_end(), numbers.as_deref()) {
            ("random", Some(&[lowest, highest])) if lowest <= highest => Ok(Self::Integer(lowest, highest)),
            ("random", _) => {
                decimal_generator(&arguments).ok_or("give two numbers, the lower one first: `random(1, 100)`")
            }
            ("text", _) if rest.contains(['\'', '"']) => {
                text_generator(&arguments).ok_or("give a length and the characters: `text(6, '0123456789')`")
            }
            ("text", Some(&[length @ 0..=MAX_TEXT_LENGTH])) => Ok(Self::Text(length, length)),
            ("text", Some(&[lowest @ 0..=MAX_TEXT_LENGTH, highest @ 0..=MAX_TEXT_LENGTH]))
                if lowest <= highest =>
            {
                Ok(Self::Text(lowest, highest))
            }
            ("text", _) => Err("give a length of at most 16777216, or a range: `text(12)`, `text(5, 20)`"),
            ("choice", _) if !arguments.is_empty() => Ok(Self::Choice(arguments)),
            ("choice", _) => Err("list numbers or quoted strings, without `|`: `choice('red', 'green')`"),
            ("uuid" | "now", _) => Err("leave out the parentheses"),
            _ => return None,
        })
    }

    /// Whether it reads the clock, so that a request with it cannot be prepared ahead.
    pub const fn is_time(&self) -> bool {
        matches!(self, Self::Time(..))
    }

    /// Whether its values are varied enough to serve as marks.
    pub fn is_mark(&self) -> bool {
        match self {
            Self::Uuid => true,
            Self::Text(shortest, _) => *shortest >= MIN_MARK_LENGTH as i64,
            // Other characters may be escaped in a reply.
            Self::Characters(length, alphabet) if alphabet.iter().all(char::is_ascii_alphanumeric) => {
                // Only the beginning of a mark in lower case is compared.
                let is_lower_case = alphabet.iter().all(char::is_ascii_lowercase);
                let compared = if is_lower_case {
                    (*length).min(MIN_MARK_LENGTH as i64)
                } else {
                    *length
                };
                let occurrences = |one| alphabet.iter().filter(|other| **other == one).count();
                let likeliest = ('0'..='z').map(occurrences).max().unwrap_or(1);
                compared as f64 * (alphabet.len() as f64 / likeliest as f64).log2() >= MIN_MARK_BITS
            }
            _ => false,
        }
    }

    pub(crate) fn write(&self, mut random: Random, out: &mut String) {
        // Writing to a string cannot fail.
        let _ = match self {
            Self::Uuid => {
                // The version and variant bits are those of RFC 9562, section 5.4.
                let high = random.next_u64();
                let low = random.next_u64() >> 2 | 1 << 63;
                let first = high >> 32;
                let second = high >> 16 & 0xffff;
                let after_version = high & 0xfff;
                let with_variant = low >> 48;
                let last = low & 0xffff_ffff_ffff;
                write!(
                    out,
                    "{first:08x}-{second:04x}-4{after_version:03x}-{with_variant:04x}-{last:012x}"
                )
            }
            Self::Integer(lowest, highest) => write!(out, "{}", random.between(*lowest, *highest)),
            Self::Choice(choices) => out.write_str(&choices[random.up_to(choices.len() as u64 - 1) as usize]),
            Self::Text(lowest, highest) => (0..random.between(*lowest, *highest))
                .try_for_each(|_| out.write_char(char::from(b'a' + random.up_to(25) as u8))),
            Self::Characters(length, choices) => (0..*length)
                .try_for_each(|_| out.write_char(choices[random.up_to(choices.len() as u64 - 1) as usize])),
            Self::Decimal(lowest, highest, places) => {
                let number = random.between(*lowest, *highest);
                // Padding leaves a digit before the point: 5 with two places is `005`, and then `0.05`.
                let digits = format!("{:0width$}", number.unsigned_abs(), width = places + 1);
                let (whole, fraction) = digits.split_at(digits.len() - places);
                write!(out, "{}{whole}.{fraction}", if number < 0 { "-" } else { "" })
            }
            Self::Time(format, offset) => {
                let time = Timestamp::now() + *offset;
                match format {
                    TimeFormat::Date => write!(out, "{}", time.strftime("%F")),
                    TimeFormat::Timestamp => write!(out, "{time:.3}"),
                    TimeFormat::Unix(unit) => write!(out, "{}", time.as_millisecond() / unit),
                }
            }
        };
    }
}

/// `now.s` or `now.s + 5m`; none if `word` is no time.
fn parse_time(word: &str) -> Option<Result<Generator, &'static str>> {
    let (name, offset) = word.split_at(word.find(['+', '-']).unwrap_or(word.len()));
    let format = match name.trim_end() {
        "now" => TimeFormat::Timestamp,
        "now.date" => TimeFormat::Date,
        "now.s" => TimeFormat::Unix(1_000),
        "now.ms" => TimeFormat::Unix(1),
        other if other.starts_with("now.") => {
            return Some(Err("write `now`, `now.date`, `now.s` or `now.ms`"));
        }
        _ => return None,
    };
    if offset.is_empty() {
        return Some(Ok(Generator::Time(format, SignedDuration::ZERO)));
    }

    let span = offset.replace(' ', "").parse::<Span>();
    Some(
        match span.and_then(|span| span.to_duration(SpanRelativeTo::days_are_24_hours())) {
            Ok(offset) if offset.abs() <= MAX_TIME_OFFSET => Ok(Generator::Time(format, offset)),
            _ => Err(
                "add or subtract a duration in ms, s, m, h or d, of at most 100 years: `now + 5m`, `now.date - 7d`",
            ),
        },
    )
}

/// `random(0.5, 9.99)`, with as many decimals as the more precise end.
fn decimal_generator(arguments: &[String]) -> Option<Generator> {
    let [lowest, highest] = arguments else { return None };
    let ends = [lowest, highest].map(|end| end.split_once('.').unwrap_or((end, "")));
    let [(_, lowest_fraction), (_, highest_fraction)] = ends;
    let places = lowest_fraction.len().max(highest_fraction.len());
    // Both ends are scaled to integers, and an `i64` holds any number of 18 digits.
    if !(1..=18).contains(&places) {
        return None;
    }
    let [lowest, highest] = ends.map(|(whole, fraction)| format!("{whole}{fraction:0<places$}").parse().ok());
    let (lowest, highest): (i64, i64) = (lowest?, highest?);
    (lowest <= highest).then_some(Generator::Decimal(lowest, highest, places))
}

/// `text(6, '0123456789')`.
fn text_generator(arguments: &[String]) -> Option<Generator> {
    let [length, alphabet] = arguments else {
        return None;
    };
    let length = length
        .parse()
        .ok()
        .filter(|length| (0..=MAX_TEXT_LENGTH).contains(length))?;
    (!alphabet.is_empty()).then(|| Generator::Characters(length, alphabet.chars().collect()))
}

/// Splits a list of numbers and quoted strings.
fn split_arguments(mut list: &str) -> Option<Vec<String>> {
    let mut arguments = Vec::new();
    loop {
        list = list.trim_start();
        let (argument, rest) = match list.chars().next()? {
            quote @ ('"' | '\'') => list[1..].split_once(quote)?,
            _ => {
                let (number, rest) = list.split_at(list.find([',', ' ']).unwrap_or(list.len()));
                crate::number::is_number(number).then_some((number, rest))?
            }
        };
        arguments.push(argument.to_owned());
        list = match rest.trim_start() {
            "" => return Some(arguments),
            rest => rest.strip_prefix(',')?,
        };
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::{Scope, Template, Values, Within};

    fn drawn(template: &str, seed: u64) -> BTreeSet<String> {
        let scope = Scope {
            draws: Draws::new(seed),
            ..Scope::default()
        };
        let bound = Template::parse(template)
            .unwrap()
            .bind(&scope, Within::Json)
            .unwrap();
        let render = |draw| {
            let mut text = String::new();
            bound.write(&Values { draw, ..Values::NONE }, &mut text);
            text
        };
        (0..300).map(render).collect()
    }

    #[test]
    fn values_cover_their_range_and_nothing_else() {
        for (template, pattern, distinct) in [
            (
                "{{ uuid }}",
                r#"^"[0-9a-f]{8}-[0-9a-f]{4}-4[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}"$"#,
                300,
            ),
            ("{{ random(-1, 1) }}", "^(-1|0|1)$", 3),
            (
                "{{ random(-9223372036854775808, 9223372036854775807) }}",
                r"^-?\d+$",
                300,
            ),
            ("{{ random(1, 2) }}{{ random(1, 2) }}", "^[12][12]$", 4),
            (
                "{{ choice('a, b', \"it's\", 2.5) }}",
                r#"^("a, b"|"it's"|2\.5)$"#,
                3,
            ),
            ("{{ text(8, 9) }}", r#"^"[a-z]{8,9}"$"#, 300),
        ] {
            let (all, pattern) = (drawn(template, 1), regex::Regex::new(pattern).unwrap());
            assert!(all.iter().all(|text| pattern.is_match(text)), "{all:?}");
            assert_eq!(all.len(), distinct, "{template}");
        }
        let time = regex::Regex::new(r#"^"20\d\d-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z" \d{10} \d{13}$"#).unwrap();
        assert!(
            drawn("{{ now }} {{ now.s }} {{ now.ms }}", 1)
                .iter()
                .all(|text| time.is_match(text))
        );
    }

    #[test]
    fn a_time_may_be_relative_to_now() {
        let seconds = |template| -> i64 {
            let text = drawn(template, 1).pop_first().unwrap();
            text.trim_matches('"').parse().unwrap()
        };
        for (template, offset) in [
            ("{{ now.s + 5m }}", 300),
            ("{{ now.ms-1h30m | div(1000) }}", -5_400),
            ("{{ now + 7d | date('%s') }}", 7 * 86_400),
        ] {
            let before = Timestamp::now().as_second();
            let time = seconds(template) - offset;
            assert!(
                (before..=Timestamp::now().as_second()).contains(&time),
                "{template}"
            );
        }
    }

    #[test]
    fn the_seed_decides_the_values() {
        assert_eq!(drawn("{{ uuid }}", 1), drawn("{{ uuid }}", 1));
        assert!(drawn("{{ uuid }}", 1).is_disjoint(&drawn("{{ uuid }}", 2)));
    }

    #[test]
    fn a_salt_changes_the_marks_and_no_other_value() {
        let value = |template: &str, salt| {
            let scope = Scope {
                draws: Draws::new(1).with_salt(salt),
                ..Scope::default()
            };
            let bound = Template::parse(template).unwrap().bind(&scope, Within::Text);
            bound.unwrap().cell(&Values::NONE).text().to_owned()
        };
        for (template, is_mark) in [
            ("{{ uuid }}", true),
            ("{{ text(12) }}", true),
            ("{{ text(11, 40) }}", false),
            ("{{ text(14, '0123456789abcdef') }}", true),
            ("{{ text(13, '0123456789abcdef') }}", false),
            ("{{ text(60, '0001') }}", false),
            ("{{ text(60, 'ab') }}", false),
            ("{{ text(60, '0&<') }}", false),
            ("{{ random(1, 1000000) }}", false),
        ] {
            assert_eq!(value(template, 1) != value(template, 2), is_mark, "{template}");
        }
    }

    #[test]
    fn wrong_arguments_are_refused() {
        for word in [
            "random(2, 1)",
            "random(1)",
            "random(1, 2",
            "text(-1)",
            "text(16777217)",
            "choice()",
            "choice(a)",
            "now.h",
            "now + 5",
            "now - 1mo",
            "now.s + 40000d",
            "uuid()",
        ] {
            assert!(Generator::parse(word).unwrap().is_err(), "{word}");
        }
    }
}
