//! Finds values that PostgreSQL would compare as text, in which `10 < 9`.
//!
//! A parameter gets its type from what it meets: a column, a function or a cast. If it meets only other parameters, it is text
//! ("Type Conversion" in PostgreSQL's manual). Declaring a type instead would break `text_column = {{ n }}`.

use std::ops::Range;
use std::sync::LazyLock;

use regex::Regex;

use crate::generated::Generator;

/// In an outline, these stand for a placeholder that is always a number, any other placeholder outside quotes, and a string.
const NUMBER: char = '\u{1}';
const VALUE: char = '\u{2}';
const STRING: char = '\u{3}';

/// The constructs that order operands without a type. `@` is such an operand, `START` and `END` delimit an expression.
static ORDERING: LazyLock<Option<Regex>> = LazyLock::new(|| {
    let pattern = r"(?ix)
        START @ \s* [<>]=? \s* @ END
        | START @ \s+ (?: not \s+ )? between \s+ (?: symmetric \s+ )? @ \s+ and \s+ @ END
        | \b (?: greatest | least | min | max ) \s* \( \s* @ (?: \s* , \s* @ )* \s* \)";
    let pattern = pattern
        .replace("START", r"[(,\w] \s*")
        .replace("END", r"\s* (?: [),\w] | $ )")
        .replace('@', r"[\x01-\x03]");
    Regex::new(&pattern).ok()
});

/// A number that is a whole column of a subquery or of its `VALUES`. The outer query gets it as text.
static SUBQUERY_COLUMN: LazyLock<Option<Regex>> = LazyLock::new(|| {
    let pattern = r"(?ix) \b (?: as | materialized | from | join | lateral ) \s*
        \( \s* (?: select | values \s* \( ) (?: [^()]*? , )? \s* \x01 \s* (?: [),] | (?: as | from | union ) \b )";
    Regex::new(pattern).ok()
});

/// A statement with one character in place of each string and parameter.
#[derive(Default)]
pub(super) struct Outline {
    text: String,
    /// For each placeholder outside quotes: its offset in `text`, and its place in the request.
    placeholders: Vec<(usize, Range<usize>)>,
}

impl Outline {
    /// Appends the `token` at offset `at` of the request.
    pub(super) fn push(&mut self, token: &str, at: usize, has_parameter: bool) {
        if token.starts_with("{{") && has_parameter {
            let name = token["{{".len()..token.len() - "}}".len()].trim();
            let is_number = name == "n"
                || matches!(
                    Generator::parse(name),
                    Some(Ok(Generator::Integer(..) | Generator::Decimal(..)))
                );
            self.placeholders.push((self.text.len(), at..at + token.len()));
            self.text.push(if is_number { NUMBER } else { VALUE });
        } else if token.starts_with('\'') {
            self.text.push(STRING);
        } else if token.chars().nth(1).is_some() {
            // A quoted name, a raw placeholder or a function's body.
            self.text.push('_');
        } else {
            self.text.push_str(token);
        }
    }

    /// The place of a placeholder that needs a cast.
    pub(super) fn untyped(&self) -> Option<Range<usize>> {
        self.placeholders.first()?;
        // Beside a string, a value that need not be a number is meant as text.
        let orderings = ORDERING.as_ref()?.find_iter(&self.text);
        let mut orderings =
            orderings.filter(|found| found.as_str().contains(NUMBER) || !found.as_str().contains(STRING));
        let offset = match orderings.next() {
            Some(found) => found.start() + found.as_str().find([NUMBER, VALUE])?,
            None => {
                let found = SUBQUERY_COLUMN.as_ref()?.find(&self.text)?;
                found.start() + found.as_str().rfind(NUMBER)?
            }
        };
        let (_, place) = self.placeholders.iter().find(|(at, _)| *at == offset)?;
        Some(place.clone())
    }
}
