//! The reference evaluator: a second, simple one, written from the description of the language and without code of the
//! platform.
//!
//! Two stacks (Dijkstra's shunting yard), evaluated while reading. Only the storage of small numbers is optimised.
//! Language, limits and the order of errors are those on `tally-expression`'s page: the first error in the text counts;
//! then failures of operands are passed on, the left one first.

mod number;

use num_bigint::BigInt;
use num_rational::BigRational;
use num_traits::{One as _, Zero as _};
use serde::{Deserialize, Serialize};
use tally_model::{Failure, Operation, Outcome};

use number::{Number, Value};

const TEXT_LIMIT: usize = 65_536;
const DEPTH_LIMIT: usize = 256;
const NODE_LIMIT: usize = 8_192;
const BIT_LIMIT: u64 = 4_096;
/// Initial stack capacity for operands and operators; enough for most expressions.
const STACK_CAPACITY: usize = 16;

/// One operation of an expression, as it must have been computed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReferenceTask {
    pub operation: Operation,
    /// Left operand; a failed one means that the task is never run.
    pub left: Outcome,
    /// Right operand; likewise.
    pub right: Outcome,
    /// The expected result.
    pub outcome: Outcome,
}

/// The correct outcome of an expression, with all steps.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reference {
    /// The correct answer, in canonical form.
    pub outcome: Outcome,
    /// Its operations in the order in which they can be reduced; none if the text is no expression.
    pub tasks: Vec<ReferenceTask>,
}

/// The correct answer to `text`, whatever `text` is.
pub fn evaluate(text: &str) -> Outcome {
    match Reader::new(text, None).read() {
        Ok(value) => outcome(&value),
        Err(failure) => Outcome::Error(failure),
    }
}

/// The correct answer to `text`, and every operation on the way.
pub fn trace(text: &str) -> Reference {
    let mut tasks = Vec::new();
    match Reader::new(text, Some(&mut tasks)).read() {
        Ok(value) => Reference {
            outcome: outcome(&value),
            tasks,
        },
        Err(failure) => Reference {
            outcome: Outcome::Error(failure),
            tasks: Vec::new(),
        },
    }
}

fn outcome(value: &Value) -> Outcome {
    match value {
        Ok(number) => Outcome::Value(number.to_string()),
        Err(failure) => Outcome::Error(*failure),
    }
}

/// An entry of the operator stack.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Operator {
    OpenParenthesis,
    UnaryMinus,
    Binary(Operation),
}

/// What may come next in the text.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Expect {
    /// A number, a minus sign or an opening parenthesis.
    Operand,
    /// A binary operator, a closing parenthesis or the end.
    Operator,
}

struct Reader<'t> {
    text: &'t [u8],
    position: usize,
    values: Vec<Value>,
    operators: Vec<Operator>,
    /// The number of open parentheses and minus signs on the operator stack.
    nesting: usize,
    /// The number of literals, negations and operations so far.
    nodes: usize,
    tasks: Option<&'t mut Vec<ReferenceTask>>,
}

impl<'t> Reader<'t> {
    fn new(text: &'t str, tasks: Option<&'t mut Vec<ReferenceTask>>) -> Self {
        let text = text.as_bytes();
        Self {
            text,
            position: 0,
            values: Vec::with_capacity(STACK_CAPACITY),
            operators: Vec::with_capacity(STACK_CAPACITY),
            nesting: 0,
            nodes: 0,
            tasks,
        }
    }

    /// The outer error means that the text is invalid. The inner error is a failure of the arithmetic, such as division
    /// by zero.
    fn read(mut self) -> Result<Value, Failure> {
        if self.text.len() > TEXT_LIMIT {
            return Err(Failure::TooLarge);
        }
        let mut expected = Expect::Operand;
        loop {
            while self.peek().is_some_and(|b| b.is_ascii_whitespace()) {
                self.position += 1;
            }
            let Some(byte) = self.peek() else { break };
            expected = match byte {
                b'0'..=b'9' | b'.' => self.read_number(expected)?,
                b'+' | b'-' | b'*' | b'/' | b'(' | b')' => {
                    self.position += 1;
                    if expected == Expect::Operand {
                        self.before_operand(byte)?
                    } else {
                        self.after_operand(byte)?
                    }
                }
                _ => return Err(self.error_for_word()),
            };
        }
        if expected == Expect::Operand {
            return Err(Failure::Syntax);
        }
        while let Some(operator) = self.operators.pop() {
            match operator {
                Operator::Binary(operation) => self.reduce(operation)?,
                Operator::OpenParenthesis | Operator::UnaryMinus => return Err(Failure::Syntax),
            }
        }
        self.values.pop().ok_or(Failure::Internal)
    }

    fn peek(&self) -> Option<u8> {
        self.text.get(self.position).copied()
    }

    /// A sign or parenthesis where a number may begin.
    fn before_operand(&mut self, byte: u8) -> Result<Expect, Failure> {
        let operator = match byte {
            b'(' => Operator::OpenParenthesis,
            b'-' => Operator::UnaryMinus,
            _ => return Err(Failure::Syntax),
        };
        if self.nesting == DEPTH_LIMIT {
            return Err(Failure::TooDeep);
        }
        self.nesting += 1;
        self.operators.push(operator);
        Ok(Expect::Operand)
    }

    /// Handles an operator or parenthesis after an operand.
    fn after_operand(&mut self, byte: u8) -> Result<Expect, Failure> {
        let operation = match byte {
            b'+' => Operation::Add,
            b'-' => Operation::Sub,
            b'*' => Operation::Mul,
            b'/' => Operation::Div,
            b')' => {
                // Addition binds least, so this reduces everything back to the opening parenthesis.
                self.reduce_down_to(precedence(Operation::Add))?;
                if self.operators.pop() != Some(Operator::OpenParenthesis) {
                    return Err(Failure::Syntax);
                }
                self.nesting -= 1;
                return self.finish_operand();
            }
            _ => return Err(Failure::Syntax),
        };
        self.reduce_down_to(precedence(operation))?;
        self.operators.push(Operator::Binary(operation));
        Ok(Expect::Operand)
    }

    /// Reduces the operators whose precedence is at least `min_precedence`.
    fn reduce_down_to(&mut self, min_precedence: u8) -> Result<(), Failure> {
        while let Some(Operator::Binary(operation)) = self.operators.last().copied() {
            if precedence(operation) < min_precedence {
                break;
            }
            self.operators.pop();
            self.reduce(operation)?;
        }
        Ok(())
    }

    fn count_node(&mut self) -> Result<(), Failure> {
        self.nodes += 1;
        if self.nodes > NODE_LIMIT {
            Err(Failure::TooLarge)
        } else {
            Ok(())
        }
    }

    /// Applies the minus signs that precede the operand just read.
    fn finish_operand(&mut self) -> Result<Expect, Failure> {
        while self.operators.last() == Some(&Operator::UnaryMinus) {
            self.operators.pop();
            self.nesting -= 1;
            self.count_node()?;
            if let Some(Ok(number)) = self.values.last_mut() {
                *number = number.negated();
            }
        }
        Ok(Expect::Operator)
    }

    /// Replaces the top two values with the result of `operation`.
    fn reduce(&mut self, operation: Operation) -> Result<(), Failure> {
        self.count_node()?;
        let (Some(right), Some(left)) = (self.values.pop(), self.values.pop()) else {
            return Err(Failure::Internal);
        };
        let result = compute(operation, &left, &right);
        if let Some(tasks) = &mut self.tasks {
            tasks.push(ReferenceTask {
                operation,
                left: outcome(&left),
                right: outcome(&right),
                outcome: outcome(&result),
            });
        }
        self.values.push(result);
        Ok(())
    }

    /// Reads a run of digits and points as a number.
    fn read_number(&mut self, expected: Expect) -> Result<Expect, Failure> {
        let start = self.position;
        while self.peek().is_some_and(|b| b.is_ascii_digit() || b == b'.') {
            self.position += 1;
        }
        if self.is_unsupported_notation(start) {
            return Err(Failure::UnsupportedNumber);
        }
        let digits = std::str::from_utf8(&self.text[start..self.position]).unwrap_or_default();
        let number = parse_decimal(digits)?;
        if expected != Expect::Operand {
            return Err(Failure::Syntax);
        }
        self.count_node()?;
        self.values.push(Ok(number));
        self.finish_operand()
    }

    /// Detects notations such as `1_000`, `0x1f` and `1e5`, which are refused with a specific error.
    fn is_unsupported_notation(&self, start: usize) -> bool {
        let next = |ahead: usize| self.text.get(self.position + ahead).map(u8::to_ascii_lowercase);
        match next(0) {
            Some(b'_') => true,
            Some(b'x' | b'o' | b'b') => &self.text[start..self.position] == b"0",
            Some(b'e') => match next(1) {
                Some(b'+' | b'-') => next(2).is_some_and(|b| b.is_ascii_digit()),
                other => other.is_some_and(|b| b.is_ascii_digit()),
            },
            _ => false,
        }
    }

    /// The error for a word, which is never a valid token: `unsupported_number` for NaN and infinity, otherwise `syntax`.
    fn error_for_word(&self) -> Failure {
        let rest = &self.text[self.position..];
        let length = rest
            .iter()
            .take_while(|b| b.is_ascii_alphanumeric() || **b == b'_')
            .count();
        let word = rest[..length].to_ascii_lowercase();
        if [&b"nan"[..], b"inf", b"infinity"].contains(&word.as_slice()) {
            Failure::UnsupportedNumber
        } else {
            Failure::Syntax
        }
    }
}

const fn precedence(operation: Operation) -> u8 {
    match operation {
        Operation::Add | Operation::Sub => 1,
        Operation::Mul | Operation::Div => 2,
        Operation::Call => 3,
    }
}

fn compute(operation: Operation, left: &Value, right: &Value) -> Value {
    let (left, right) = (
        left.as_ref().map_err(|failure| *failure)?,
        right.as_ref().map_err(|failure| *failure)?,
    );
    Number::compute(operation, left, right)
}

/// `12`, `12.5`; a digit on both sides of the only point.
fn parse_decimal(text: &str) -> Value {
    let Some((whole, fraction)) = text.split_once('.') else {
        return match Number::from_short_decimal(text, "") {
            Some(number) => Ok(number),
            None => Number::checked_big(BigRational::from_integer(parse_integer(text)?)),
        };
    };
    if whole.is_empty() || fraction.is_empty() || fraction.contains('.') {
        return Err(Failure::Syntax);
    }
    if let Some(number) = Number::from_short_decimal(whole, fraction) {
        return Ok(number);
    }
    // Without trailing zeros, a fraction with more digits than the bit limit cannot fit: each digit leaves a factor of 2 or 5 in
    // the denominator.
    let fraction = fraction.trim_end_matches('0');
    if fraction.len() as u64 > BIT_LIMIT {
        return Err(Failure::Overflow);
    }
    let ten = BigInt::from(10);
    let scale = (0..fraction.len()).fold(BigInt::one(), |scale, _| scale * &ten);
    Number::checked_big(BigRational::new(
        parse_integer(whole)? * &scale + parse_integer(fraction)?,
        scale,
    ))
}

fn parse_integer(digits: &str) -> Result<BigInt, Failure> {
    let digits = digits.trim_start_matches('0');
    // Each digit needs more than one bit, so such a number cannot fit and is not worth parsing.
    if digits.len() as u64 > BIT_LIMIT {
        return Err(Failure::Overflow);
    }
    if digits.is_empty() {
        Ok(BigInt::zero())
    } else {
        digits.parse().map_err(|_| Failure::Internal)
    }
}
