//! One operation on two operands in canonical text form: what workers and replicas compute.

use num_bigint::BigInt;
use num_rational::BigRational;
use num_traits::Zero;
use tally_model::{Failure, Job, Operation, Outcome};

use crate::call::{Call, outcome_of_result};
use crate::parser::parse;
use crate::rational::{Rational, combine_small, format_wide};

/// Longest text that [`canonical`] looks at: the largest numerator and denominator, with room for
/// leading zeros and common factors.
const MAX_RATIONAL_TEXT: usize = 8_192;

/// `left operation right`, both in canonical form (see [`Outcome::Value`]).
///
/// Pure: equal arguments give equal bytes everywhere. An operand that is not canonical gives `syntax`, one beyond
/// [`crate::MAX_BITS`] gives `overflow`, and the left operand's failure wins. Otherwise the result, `div_by_zero` or
/// `overflow`. Operands of one machine word never touch a big integer.
///
/// ```
/// use tally_expression::apply;
/// use tally_model::Operation;
/// assert_eq!(apply(Operation::Div, "1", "-3").to_string(), "-1/3");
/// assert_eq!(apply(Operation::Div, "1", "0").to_string(), "error:div_by_zero");
/// assert_eq!(apply(Operation::Add, "2/4", "1").to_string(), "error:syntax");
/// ```
pub fn apply(operation: Operation, left: &str, right: &str) -> Outcome {
    match try_apply(operation, left, right) {
        Ok(text) => Outcome::Value(text),
        Err(failure) => Outcome::Error(failure),
    }
}

/// The outcome of a job: its operation on its operands, or its whole expression if it has one ([`tally_model::Dispatch::Whole`]).
/// A text that does not parse gives its parse failure. A synthetic function returns its input.
pub fn compute(job: &Job) -> Outcome {
    if let Some(text) = &job.expression {
        return match parse(text) {
            Ok(expression) => expression.evaluate(),
            Err(error) => Outcome::Error(error.failure),
        };
    }

    let calls_synthetic_function = job.operation == Operation::Call && !job.runs_module();
    if calls_synthetic_function {
        return match Call::of(job) {
            Some(call) => outcome_of_result(&call.arguments.join("\n")),
            None => Outcome::Error(Failure::Internal),
        };
    }
    apply(job.operation, &job.left, &job.right)
}

fn try_apply(operation: Operation, left: &str, right: &str) -> Result<String, Failure> {
    let left = Rational::parse_canonical(left)?;
    let right = Rational::parse_canonical(right)?;
    match combine_small(operation, &left, &right) {
        Some(result) => result.map(format_wide),
        None => left.combine(operation, &right).map(|value| value.to_string()),
    }
}

/// The canonical form of a rational text: `[-]digits[/digits]`, in any terms and with any leading zeros.
///
/// A text is canonical exactly when `canonical(text).as_deref() == Some(text)`. `None` when the text is not a rational,
/// its denominator is 0, a reduced term has more than [`crate::MAX_BITS`] bits, or it is longer than 8,192 bytes.
///
/// ```
/// use tally_expression::canonical;
/// assert_eq!(canonical("-4/6").as_deref(), Some("-2/3"));
/// assert_eq!(canonical("007").as_deref(), Some("7"));
/// assert_eq!(canonical("1.5"), None);
/// ```
pub fn canonical(text: &str) -> Option<String> {
    if text.len() > MAX_RATIONAL_TEXT {
        return None;
    }
    let is_already_canonical = Rational::parse_canonical(text).is_ok();
    if is_already_canonical {
        return Some(text.to_owned());
    }

    let (numerator, denominator) = text.split_once('/').unwrap_or((text, "1"));
    let (negative, magnitude) = match numerator.strip_prefix('-') {
        Some(magnitude) => (true, magnitude),
        None => (false, numerator),
    };
    let numerator = parse_natural(magnitude)?;
    let denominator = parse_natural(denominator)?;
    if denominator.is_zero() {
        return None;
    }

    let value = BigRational::new(if negative { -numerator } else { numerator }, denominator);
    Rational::from_big(value).ok().map(|value| value.to_string())
}

fn parse_natural(digits: &str) -> Option<BigInt> {
    if digits.is_empty() || !digits.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    digits.parse().ok()
}
