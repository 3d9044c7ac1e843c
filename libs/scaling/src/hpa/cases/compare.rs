//! Compares what a row expects with the result.

use serde::Deserialize;

use super::Difference;
use super::fields::{FieldError, Fields};
use super::values::{Int32, Int64, Integer, Replicas};
use crate::hpa::{ConditionType, Conditions, Reason};

/// What a row expects; what it omits is not compared.
#[derive(Debug, Default)]
pub(super) struct Expected {
    replicas: Option<i32>,
    utilization: Option<i32>,
    usage: Option<i64>,
    /// A part of the message.
    error: Option<String>,
    conditions: Vec<ExpectedCondition>,
    log_len: Option<usize>,
    /// True if an error that the row does not mention is a difference.
    fails_on_unexpected_error: bool,
}

/// A condition that is expected.
#[derive(Debug)]
struct ExpectedCondition {
    /// None if only a reason is given.
    condition: Option<ConditionType>,
    text: String,
}

/// The model's result for a row.
#[derive(Debug, Default)]
pub(super) struct ModelResult {
    pub(super) replicas: Option<i32>,
    pub(super) utilization: Option<i32>,
    pub(super) usage: Option<i64>,
    pub(super) error: Option<String>,
    pub(super) conditions: Conditions,
    /// Compared with an expected reason that names no condition.
    pub(super) reason: Option<Reason>,
    pub(super) log_len: Option<usize>,
}

#[derive(Deserialize)]
struct MetricExpectation {
    exp: Option<Replicas>,
    error: Option<String>,
    util: Option<Int32>,
    usage: Option<Int64>,
}

#[derive(Deserialize)]
struct StepExpectation {
    exp: Replicas,
    cond: Option<ConditionTexts>,
}

#[derive(Deserialize)]
#[serde(untagged, expecting = "give a text or an array of texts")]
enum ConditionTexts {
    One(String),
    Many(Vec<String>),
}

#[derive(Deserialize)]
struct ReconcileExpectation {
    error: Option<String>,
}

#[derive(Deserialize)]
struct StabilizeExpectation {
    log_len: Option<Integer<0, { u32::MAX as i64 }>>,
}

impl Expected {
    /// `exp` or `error`, `util`, `usage`.
    pub(super) fn of_metric(fields: &mut Fields<'_>) -> Result<Self, FieldError> {
        let input: MetricExpectation = fields.read()?;
        if input.exp.is_some() == input.error.is_some() {
            return Err(fields.error("exp", "give exactly one of exp and error"));
        }
        Ok(Self {
            replicas: input.exp.map(Replicas::get),
            utilization: input.util.map(Integer::get),
            usage: input.usage.map(|usage| usage.0),
            error: input.error,
            fails_on_unexpected_error: true,
            ..Self::default()
        })
    }

    /// `exp`, `cond`, `error`.
    pub(super) fn of_reconcile(fields: &mut Fields<'_>) -> Result<Self, FieldError> {
        let ReconcileExpectation { error } = fields.read()?;
        Ok(Self {
            error,
            ..Self::of_rate(fields)?
        })
    }

    /// `exp`, `cond`.
    pub(super) fn of_rate(fields: &mut Fields<'_>) -> Result<Self, FieldError> {
        let StepExpectation { exp, cond } = fields.read()?;
        let texts = match cond {
            None => Vec::new(),
            Some(ConditionTexts::One(text)) => vec![text],
            Some(ConditionTexts::Many(texts)) if texts.iter().any(String::is_empty) => {
                return Err(fields.error("cond", "no element may be empty"));
            }
            Some(ConditionTexts::Many(texts)) => texts,
        };
        let conditions = texts.iter().map(|text| parse_condition(fields, text));
        Ok(Self {
            replicas: Some(exp.get()),
            conditions: conditions.collect::<Result<_, _>>()?,
            ..Self::default()
        })
    }

    /// `exp`, `cond`, `log_len`.
    pub(super) fn of_stabilize(fields: &mut Fields<'_>) -> Result<Self, FieldError> {
        let StabilizeExpectation { log_len } = fields.read()?;
        Ok(Self {
            log_len: log_len.map(|len| len.0 as usize),
            ..Self::of_rate(fields)?
        })
    }

    /// Every field in which the two disagree.
    pub(super) fn differences(&self, got: &ModelResult) -> Vec<Difference> {
        let mut found = Vec::new();
        let mut differs = |field, expected: String, got: String| {
            found.push(Difference { field, expected, got });
        };
        match (&self.error, &got.error) {
            (Some(expected), None) => differs("error", expected.clone(), "no error".to_owned()),
            (Some(expected), Some(got)) if !got.contains(expected.as_str()) => {
                differs("error", expected.clone(), got.clone());
            }
            (None, Some(got)) if self.fails_on_unexpected_error => {
                differs("error", "no error".to_owned(), got.clone());
            }
            _ => {}
        }
        compare("exp", self.replicas, got.replicas, &mut differs);
        compare("util", self.utilization, got.utilization, &mut differs);
        compare("usage", self.usage, got.usage, &mut differs);
        compare("log_len", self.log_len, got.log_len, &mut differs);
        for wanted in &self.conditions {
            let got = wanted.actual(got);
            if got != wanted.text {
                differs("cond", wanted.text.clone(), got);
            }
        }
        found
    }
}

fn compare<T: PartialEq + ToString>(
    field: &'static str,
    expected: Option<T>,
    got: Option<T>,
    differs: &mut impl FnMut(&'static str, String, String),
) {
    if let Some(expected) = expected
        && got.as_ref() != Some(&expected)
    {
        let got = got.map_or_else(|| "nothing".to_owned(), |got| got.to_string());
        differs(field, expected.to_string(), got);
    }
}

impl ExpectedCondition {
    /// The model's result for this condition, in the same form as the expectation.
    fn actual(&self, got: &ModelResult) -> String {
        match self.condition {
            Some(condition) => got.conditions.describe(condition),
            None => got
                .reason
                .map_or_else(|| "nothing".to_owned(), |reason| reason.to_string()),
        }
    }
}

/// Parses `Type=Status/Reason`, or a reason alone.
fn parse_condition(fields: &Fields<'_>, text: &str) -> Result<ExpectedCondition, FieldError> {
    let condition = match text.split_once('=') {
        None => None,
        Some((name, rest)) => {
            let found = ConditionType::ALL
                .into_iter()
                .find(|known| known.to_string() == name);
            let has_status = rest.starts_with("True/") || rest.starts_with("False/");
            if found.is_none() || !has_status {
                let known = ConditionType::ALL.map(|known| known.to_string()).join(", ");
                return Err(fields.error(
                    "cond",
                    format!("is {text:?}: write Type=True/Reason or Type=False/Reason; types are {known}"),
                ));
            }
            found
        }
    };
    Ok(ExpectedCondition {
        condition,
        text: text.to_owned(),
    })
}
