//! Calls of functions as jobs, and their results as operands.

use tally_model::function::{MAX_INPUT_BYTES, Version};
use tally_model::http::HttpRequest;
use tally_model::{Failure, Job, Operation, Outcome};

use crate::decimal;
use crate::rational::Rational;

/// What a job of [`Operation::Call`] asks for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Call {
    /// The function's name.
    pub name: String,
    /// Its module.
    pub version: Version,
    /// Numbers are in canonical form.
    pub arguments: Vec<String>,
    /// For a function that is deployed for HTTP, which gets no arguments.
    pub request: Option<HttpRequest>,
}

impl Call {
    /// The call in a job; none if it has no valid one.
    pub fn of(job: &Job) -> Option<Self> {
        // The left operand of a call is `NAME@VERSION`, and the right one is its input as JSON.
        let (name, version) = job.left.split_once('@')?;
        let (arguments, request) = if job.is_http() {
            (Vec::new(), Some(serde_json::from_str(&job.right).ok()?))
        } else {
            (serde_json::from_str(&job.right).ok()?, None)
        };
        let call = Self {
            name: name.to_owned(),
            version: version.parse().ok()?,
            arguments,
            request,
        };
        (job.operation == Operation::Call && fits_input(&call.arguments)).then_some(call)
    }
}

/// The outcome of a call that gave this result.
pub fn outcome_of_result(result: &str) -> Outcome {
    match Rational::parse_canonical(result) {
        Ok(_) => Outcome::Value(result.to_owned()),
        Err(_) => Outcome::Text(result.to_owned()),
    }
}

/// A text as a string literal of an expression.
pub fn quote(text: &str) -> String {
    format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\""))
}

/// Whether the arguments, with a newline between each two, fit the input of a call.
pub(crate) fn fits_input(arguments: &[String]) -> bool {
    // The sum counts a newline after the last argument too, hence the extra byte in the limit.
    arguments.iter().map(|argument| argument.len() + 1).sum::<usize>() <= MAX_INPUT_BYTES + 1
}

/// The canonical form of a result in decimal notation, such as `-0.50`.
pub(crate) fn decimal_to_canonical(text: &str) -> Result<String, Failure> {
    let text = text.trim_ascii();
    let magnitude = text.strip_prefix('-').unwrap_or(text);
    let (whole, fraction) = magnitude.split_once('.').unwrap_or((magnitude, "0"));
    for digits in [whole, fraction] {
        if digits.is_empty() || !digits.bytes().all(|byte| byte.is_ascii_digit()) {
            return Err(Failure::NotANumber);
        }
    }

    let value = decimal::read(whole, fraction)?;
    let signed = if text.starts_with('-') {
        value.negated()
    } else {
        value
    };
    Ok(signed.to_string())
}
