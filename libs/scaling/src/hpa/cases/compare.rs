//! Compares the expectations of a row with the model's result.
//!
//! A row may expect `exp` (replicas), `util` (utilization in percent), `usage` (milli-units), `error` (part of a
//! message), `cond` (status conditions) and `log_len` (the number of remembered recommendations).

use super::Difference;
use super::fields::Fields;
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

#[derive(Debug)]
struct ExpectedCondition {
    /// None if only a reason is given.
    condition: Option<ConditionType>,
    /// As written in the row: `ScalingLimited=True/ScaleUpLimit`, or only `ScaleUpLimit`.
    text: String,
}

#[derive(Debug, Default)]
pub(super) struct ModelResult {
    pub(super) replicas: Option<i32>,
    pub(super) utilization: Option<i32>,
    pub(super) usage: Option<i64>,
    pub(super) error: Option<String>,
    pub(super) conditions: Conditions,
    /// Compared with an expected reason that names no condition.
    pub(super) reason: Option<Reason>,
    pub(super) recommendation_count: Option<usize>,
}

/// Runs the model on a row. Called only if the whole file could be read, because a row with a problem holds placeholders.
pub(super) type Evaluation = Box<dyn FnOnce() -> ModelResult>;

impl Expected {
    /// Reads the fields `exp` or `error`, `util`, `usage`.
    pub(super) fn of_metric(fields: &Fields<'_>) -> Self {
        let error = fields.optional_text("error").map(str::to_owned);
        let replicas = match &error {
            None => Some(fields.replicas("exp")),
            Some(_) => {
                if fields.value("exp").is_some() {
                    fields.report_problem("exp", "an error gives no replicas: leave out exp or error");
                }
                None
            }
        };
        Self {
            replicas,
            utilization: fields
                .optional_int("util", i64::from(i32::MIN), i64::from(i32::MAX))
                .map(|percent| percent as i32),
            usage: fields.optional_int("usage", i64::MIN, i64::MAX),
            error,
            fails_on_unexpected_error: true,
            ..Self::default()
        }
    }

    /// Reads the fields `exp`, `cond`, `error`.
    pub(super) fn of_reconcile(fields: &Fields<'_>) -> Self {
        Self {
            replicas: Some(fields.replicas("exp")),
            error: fields.optional_text("error").map(str::to_owned),
            conditions: parse_conditions(fields),
            ..Self::default()
        }
    }

    /// Reads the fields `exp`, `cond`.
    pub(super) fn of_rate(fields: &Fields<'_>) -> Self {
        Self {
            replicas: Some(fields.replicas("exp")),
            conditions: parse_conditions(fields),
            ..Self::default()
        }
    }

    /// Reads the fields `exp`, `cond`, `log_len`.
    pub(super) fn of_stabilize(fields: &Fields<'_>) -> Self {
        Self {
            replicas: Some(fields.replicas("exp")),
            conditions: parse_conditions(fields),
            log_len: fields
                .optional_int("log_len", 0, i64::from(u32::MAX))
                .map(|len| len as usize),
            ..Self::default()
        }
    }

    /// Every field in which the two disagree.
    pub(super) fn differences(&self, got: &ModelResult) -> Vec<Difference> {
        let mut found = Vec::new();
        let mut add_difference = |field, expected: String, got: String| {
            found.push(Difference { field, expected, got });
        };
        match (&self.error, &got.error) {
            (Some(expected), None) => add_difference("error", expected.clone(), "no error".to_owned()),
            (Some(expected), Some(got)) if !got.contains(expected.as_str()) => {
                add_difference("error", expected.clone(), got.clone());
            }
            (None, Some(got)) if self.fails_on_unexpected_error => {
                add_difference("error", "no error".to_owned(), got.clone());
            }
            _ => {}
        }
        compare("exp", self.replicas, got.replicas, &mut add_difference);
        compare("util", self.utilization, got.utilization, &mut add_difference);
        compare("usage", self.usage, got.usage, &mut add_difference);
        compare(
            "log_len",
            self.log_len,
            got.recommendation_count,
            &mut add_difference,
        );
        for wanted in &self.conditions {
            let got = wanted.actual(got);
            if got != wanted.text {
                add_difference("cond", wanted.text.clone(), got);
            }
        }
        found
    }
}

fn compare<T: PartialEq + ToString>(
    field: &'static str,
    expected: Option<T>,
    got: Option<T>,
    add_difference: &mut impl FnMut(&'static str, String, String),
) {
    if let Some(expected) = expected
        && got.as_ref() != Some(&expected)
    {
        let got = got.map_or_else(|| "nothing".to_owned(), |got| got.to_string());
        add_difference(field, expected.to_string(), got);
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

/// `cond`: one text or an array of texts, each `Type=Status/Reason` or a reason.
fn parse_conditions(fields: &Fields<'_>) -> Vec<ExpectedCondition> {
    let texts: Vec<&str> = match fields.value("cond") {
        None => Vec::new(),
        Some(value) if value.is_array() => {
            // An element that is not a string becomes "", and is reported below.
            let texts = fields.optional_array("cond").unwrap_or_default().iter();
            let texts: Vec<&str> = texts.map(|text| text.as_str().unwrap_or_default()).collect();
            if texts.contains(&"") {
                fields.report_problem("cond", "every element must be text");
            }
            texts
        }
        Some(_) => fields.optional_text("cond").into_iter().collect(),
    };
    texts
        .iter()
        .filter_map(|text| parse_condition(fields, text))
        .collect()
}

fn parse_condition(fields: &Fields<'_>, text: &str) -> Option<ExpectedCondition> {
    let condition = match text.split_once('=') {
        None => None,
        Some((name, rest)) => {
            let found = ConditionType::ALL
                .into_iter()
                .find(|known| known.to_string() == name);
            let has_status = rest.starts_with("True/") || rest.starts_with("False/");
            if found.is_none() || !has_status {
                let known = ConditionType::ALL.map(|known| known.to_string()).join(", ");
                fields.report_problem(
                    "cond",
                    format!("is {text:?}: write Type=True/Reason or Type=False/Reason; types are {known}"),
                );
                return None;
            }
            found
        }
    };
    Some(ExpectedCondition {
        condition,
        text: text.to_owned(),
    })
}
