//! Exact rationals: two machine words while they fit, [`BigRational`] when they do not.
//!
//! Almost every number of a workload fits, and allocating memory for each would double the time for a million answers. The
//! results do not depend on the storage, which the tests check.

use num_bigint::BigInt;
use num_rational::BigRational;
use num_traits::Zero as _;
use tally_model::{Failure, Operation};

/// The maximum size of a numerator or denominator, in bits.
const BIT_LIMIT: u64 = 4_096;

/// A rational in lowest terms with a positive denominator.
#[derive(Clone, Debug)]
pub(super) enum Number {
    /// Numerator and denominator.
    Small(i64, i64),
    /// A number that did not fit into machine words when it was created.
    Big(BigRational),
}

/// A value, or the failure that took its place.
pub(super) type Value = Result<Number, Failure>;

impl Number {
    /// `numerator / denominator`, if it fits into machine words; the denominator is not 0.
    fn small(numerator: i128, denominator: i128) -> Option<Self> {
        if denominator == 1 {
            return i64::try_from(numerator).ok().map(|whole| Self::Small(whole, 1));
        }
        let (numer, denom) = (numerator.unsigned_abs(), denominator.unsigned_abs());
        let common_divisor = gcd(u64::try_from(numer).ok()?, u64::try_from(denom).ok()?);
        // Multiplying both parts by this makes the denominator positive.
        let sign = denominator.signum();
        let numer = i64::try_from(sign * numerator / i128::from(common_divisor)).ok()?;
        let denom = i64::try_from(sign * denominator / i128::from(common_divisor)).ok()?;
        Some(Self::Small(numer, denom))
    }

    /// A big number, or an overflow if it exceeds `BIT_LIMIT`.
    pub(super) fn checked_big(number: BigRational) -> Value {
        if number.numer().bits() > BIT_LIMIT || number.denom().bits() > BIT_LIMIT {
            Err(Failure::Overflow)
        } else {
            Ok(Self::Big(number))
        }
    }

    /// The decimal number `whole.fraction`, if it has at most 18 digits and so fits into machine words.
    pub(super) fn from_short_decimal(whole: &str, fraction: &str) -> Option<Self> {
        if whole.len() + fraction.len() > 18 {
            return None;
        }
        let append_digit = |sum: i128, byte: u8| sum * 10 + i128::from(byte - b'0');
        let digits = whole.bytes().chain(fraction.bytes()).fold(0, append_digit);
        Self::small(digits, 10_i128.pow(fraction.len() as u32))
    }

    fn to_big(&self) -> BigRational {
        match self {
            Self::Small(numer, denom) => BigRational::new_raw(BigInt::from(*numer), BigInt::from(*denom)),
            Self::Big(number) => number.clone(),
        }
    }

    fn is_zero(&self) -> bool {
        match self {
            Self::Small(numer, _) => *numer == 0,
            Self::Big(number) => number.is_zero(),
        }
    }

    pub(super) fn negated(&self) -> Self {
        match self {
            // The negation of `i64::MIN` does not fit into a machine word.
            Self::Small(numer, denom) if *numer != i64::MIN => Self::Small(-numer, *denom),
            other => Self::Big(-other.to_big()),
        }
    }

    /// `left operation right`.
    pub(super) fn compute(operation: Operation, left: &Self, right: &Self) -> Value {
        if operation == Operation::Div && right.is_zero() {
            return Err(Failure::DivByZero);
        }
        if let (Self::Small(a, b), Self::Small(c, d)) = (left, right)
            && let Some(number) = compute_small(operation, [*a, *b, *c, *d].map(i128::from))
        {
            return Ok(number);
        }
        let (left, right) = (left.to_big(), right.to_big());
        Self::checked_big(match operation {
            Operation::Add => left + right,
            Operation::Sub => left - right,
            Operation::Mul => left * right,
            Operation::Div => left / right,
            Operation::Call => unreachable!("the reference parses no calls"),
        })
    }
}

/// `a/b operation c/d`: no product of two words and no sum of two such products overflows 128 bits.
fn compute_small(operation: Operation, [a, b, c, d]: [i128; 4]) -> Option<Number> {
    match operation {
        Operation::Add => Number::small(a * d + c * b, b * d),
        Operation::Sub => Number::small(a * d - c * b, b * d),
        Operation::Mul => Number::small(a * c, b * d),
        Operation::Div => Number::small(a * d, b * c),
        Operation::Call => None,
    }
}

/// The greatest common divisor (Euclid); `b` is not 0.
const fn gcd(mut a: u64, mut b: u64) -> u64 {
    while b != 0 {
        (a, b) = (b, a % b);
    }
    a
}

impl std::fmt::Display for Number {
    /// The canonical form: `BigRational` keeps lowest terms and a positive denominator too, and prints no `/1` either.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Small(numer, 1) => numer.fmt(f),
            Self::Small(numer, denom) => write!(f, "{numer}/{denom}"),
            Self::Big(number) => number.fmt(f),
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn word() -> impl Strategy<Value = i64> {
        prop_oneof![-20_i64..20, any::<i64>(), Just(i64::MIN), Just(i64::MAX)]
    }

    fn number() -> impl Strategy<Value = Number> {
        (word(), word().prop_filter("a denominator", |d| *d != 0)).prop_map(|(numer, denom)| {
            Number::small(i128::from(numer), i128::from(denom))
                .unwrap_or_else(|| Number::Big(BigRational::new(numer.into(), denom.into())))
        })
    }

    proptest! {
        /// Whether a number is held in words or not, every operation prints the same.
        #[test]
        fn small_and_big_representations_agree(a in number(), b in number()) {
            let (big_a, big_b) = (Number::Big(a.to_big()), Number::Big(b.to_big()));
            prop_assert_eq!(a.negated().to_string(), big_a.negated().to_string());
            for operation in Operation::ALL {
                let (small, big) = (Number::compute(operation, &a, &b), Number::compute(operation, &big_a, &big_b));
                prop_assert_eq!(small.map(|n| n.to_string()), big.map(|n| n.to_string()));
            }
        }

        /// Short decimals are what their digits say.
        #[test]
        fn short_decimals_are_exact(whole in "[0-9]{1,9}", fraction in "[0-9]{0,9}") {
            let ten = BigInt::from(10).pow(fraction.len() as u32);
            let digits: BigInt = format!("{whole}{fraction}").parse().unwrap();
            let expected = BigRational::new(digits, ten).to_string();
            prop_assert_eq!(Number::from_short_decimal(&whole, &fraction).unwrap().to_string(), expected);
        }
    }
}
