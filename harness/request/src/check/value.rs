//! Values and their comparison. Text is compared with a number by its numeric value, so the cell `7` equals the number 7.

use std::borrow::Cow;
use std::cmp::Ordering;

use serde_json::Value as Json;

use crate::status::Code;

#[derive(Clone, Debug)]
pub(super) enum Value<'a> {
    /// The answer has no such thing.
    Missing,
    Null,
    Flag(bool),
    Number(f64),
    /// The status of a gRPC call: a number with a name.
    Code(Code),
    /// Seconds.
    Time(f64),
    Text(Cow<'a, str>),
    /// A list or an object.
    Json(&'a Json),
}

impl<'a> Value<'a> {
    pub(super) fn of(json: &'a Json) -> Self {
        match json {
            Json::Null => Self::Null,
            Json::Bool(flag) => Self::Flag(*flag),
            // Beyond 2^53 a float would make two ids one.
            Json::Number(number) if number.is_f64() || is_small(number) => {
                Self::Number(number.as_f64().unwrap_or(f64::NAN))
            }
            Json::Number(number) => Self::Text(number.to_string().into()),
            Json::String(text) => Self::Text(text.as_str().into()),
            Json::Array(_) | Json::Object(_) => Self::Json(json),
        }
    }

    pub(super) fn is_true(&self) -> bool {
        match self {
            Self::Missing | Self::Null => false,
            Self::Flag(flag) => *flag,
            Self::Number(number) | Self::Time(number) => *number != 0.0,
            Self::Code(code) => *code == Code::OK,
            Self::Text(text) => !text.is_empty(),
            Self::Json(json) => match json {
                Json::Array(items) => !items.is_empty(),
                _ => true,
            },
        }
    }

    pub(super) fn number(&self) -> Option<f64> {
        match self {
            Self::Number(number) | Self::Time(number) => Some(*number),
            Self::Code(code) => Some(f64::from(code.number())),
            Self::Text(text) => text.trim().parse().ok(),
            _ => None,
        }
    }

    pub(super) fn text(&self) -> Cow<'_, str> {
        match self {
            Self::Missing => "".into(),
            Self::Null => "null".into(),
            Self::Flag(flag) => flag.to_string().into(),
            Self::Number(number) => number.to_string().into(),
            Self::Code(code) => code.name().into(),
            Self::Time(seconds) => format!("{:.1}ms", seconds * 1e3).into(),
            Self::Text(text) => Cow::Borrowed(text),
            Self::Json(json) => json.to_string().into(),
        }
    }

    /// None if the two have no order.
    pub(super) fn order(&self, other: &Self) -> Option<Ordering> {
        match (self, other) {
            (Self::Missing, _) | (_, Self::Missing) => None,
            (Self::Null, Self::Null) => Some(Ordering::Equal),
            (Self::Null, _) | (_, Self::Null) => None,
            (Self::Code(code), Self::Text(name)) | (Self::Text(name), Self::Code(code))
                if Code::named(name).is_some() =>
            {
                (Code::named(name) == Some(*code)).then_some(Ordering::Equal)
            }
            // Two texts are compared as text: `007` is not `7`.
            (Self::Text(a), Self::Text(b)) => Some(a.cmp(b)),
            (Self::Json(a), Self::Json(b)) => (a == b).then_some(Ordering::Equal),
            (Self::Flag(a), b) | (b, Self::Flag(a)) => (b.text() == a.to_string()).then_some(Ordering::Equal),
            _ => self.number()?.partial_cmp(&other.number()?),
        }
    }

    pub(super) fn contains(&self, other: &Self) -> bool {
        match self {
            Self::Json(Json::Array(items)) => items
                .iter()
                .any(|item| Value::of(item).order(other) == Some(Ordering::Equal)),
            Self::Json(Json::Object(entries)) => entries.contains_key(other.text().as_ref()),
            Self::Missing | Self::Null => false,
            _ => self.text().contains(other.text().as_ref()),
        }
    }

    /// For people: short, and on one line.
    pub(super) fn shown(&self) -> String {
        const LONGEST: usize = 60;
        let text = self.text();
        let mut short: String = text.chars().take(LONGEST).flat_map(char::escape_debug).collect();
        if text.chars().nth(LONGEST).is_some() {
            short.push_str("...");
        }
        match self {
            Self::Missing => "nothing".into(),
            Self::Text(_) => format!("'{short}'"),
            _ => short,
        }
    }
}

/// Whether a float holds it exactly.
fn is_small(number: &serde_json::Number) -> bool {
    const LARGEST: u64 = 1 << 53;
    number.as_i64().map_or_else(
        || number.as_u64().is_some_and(|number| number <= LARGEST),
        |number| number.unsigned_abs() <= LARGEST,
    )
}
