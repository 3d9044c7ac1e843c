//! The values of a condition, and how they compare. Text is compared with a number by its numeric value, so the cell `7` equals 7.

use std::borrow::Cow;
use std::cmp::Ordering;

use crate::Code;
use crate::json::{Json, Kind, MAX_DEPTH};
use crate::number::Number;
use crate::response::Unreadable;

#[derive(Clone, Debug)]
pub(super) enum Value<'a> {
    /// The response has no such thing.
    Missing,
    Null,
    Flag(bool),
    Number(Number),
    /// The status of a gRPC call: a number with a name.
    Code(Code),
    /// Seconds.
    Time(f64),
    Text(Cow<'a, str>),
    /// The untyped text of a variable or a data column. A template writes the text `null` into JSON as null, so it equals null.
    Cell(Cow<'a, str>),
    /// An array or an object.
    Json(Json<'a>),
    /// The matches of a path that has more than one.
    Several(Vec<Json<'a>>),
}

impl<'a> Value<'a> {
    pub(super) fn of(json: Json<'a>) -> Self {
        match json.kind() {
            Kind::Null => Self::Null,
            Kind::Bool(flag) => Self::Flag(flag),
            Kind::Number(number) => Self::Number(number),
            Kind::String(text) => Self::Text(text),
            Kind::Array | Kind::Object => Self::Json(json),
        }
    }

    pub(super) const fn integer(integer: usize) -> Self {
        Self::Number(Number::Integer(integer as i64))
    }

    pub(super) const fn is_absent(&self) -> bool {
        matches!(self, Self::Missing | Self::Null)
    }

    /// Whether it holds as a condition on its own. An empty array is false, but every object is true.
    pub(super) fn is_true(&self) -> bool {
        match self {
            Self::Missing | Self::Null => false,
            Self::Flag(flag) => *flag,
            Self::Number(number) => *number != Number::Integer(0),
            Self::Time(seconds) => *seconds != 0.0,
            Self::Code(code) => *code == Code::OK,
            Self::Text(text) | Self::Cell(text) => !text.is_empty(),
            Self::Json(json) => json.kind() == Kind::Object || json.first_element().is_some(),
            Self::Several(all) => all.iter().all(|json| Self::of(*json).is_true()),
        }
    }

    /// The elements of an array that has only `true`, `false` and `null`: a list of conditions rather than of items.
    pub(super) fn flags(&self) -> Option<Vec<Self>> {
        let Self::Json(array) = self else { return None };
        // The first element settles it for most arrays, without splitting them.
        let is_flag = |json: &Json<'_>| matches!(json.kind(), Kind::Bool(_) | Kind::Null);
        if !is_flag(&array.first_element()?) {
            return None;
        }
        let elements = array.elements();
        if !elements.iter().all(is_flag) {
            return None;
        }
        Some(elements.into_iter().map(Self::of).collect())
    }

    pub(super) fn number(&self) -> Option<Number> {
        match self {
            Self::Number(number) => Some(number.clone()),
            Self::Time(seconds) => Number::parse(&seconds.to_string()),
            Self::Code(code) => Some(Number::Integer(code.number().into())),
            Self::Text(text) | Self::Cell(text) => Number::parse(text),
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
            // Exact to the nanosecond, so that a duration never looks equal to a limit that it exceeds.
            Self::Time(seconds) => format!("{}ms", (seconds * 1e9).round() / 1e6).into(),
            Self::Text(text) | Self::Cell(text) => Cow::Borrowed(text),
            Self::Json(json) => json.compact().into(),
            Self::Several(all) => {
                let all: Vec<String> = all.iter().map(|json| json.compact()).collect();
                format!("[{}]", all.join(",")).into()
            }
        }
    }

    fn as_str(&self) -> Option<&str> {
        match self {
            Self::Text(text) | Self::Cell(text) => Some(text),
            _ => None,
        }
    }

    /// Two texts are equal only as text: `007` is not `7`, and version `1.10` is not `1.1`.
    pub(super) fn equals(&self, other: &Self) -> Result<bool, Unreadable> {
        let json_equals = |a: Json<'_>, b: Json<'_>| {
            a.equals(b).ok_or_else(|| {
                Unreadable::Undecided(format!("the JSON is nested more than {MAX_DEPTH} levels deep"))
            })
        };
        if let (Some(a), Some(b)) = (self.as_str(), other.as_str()) {
            return Ok(a == b);
        }
        Ok(match (self, other) {
            (Self::Missing, _) | (_, Self::Missing) => false,
            (Self::Null, Self::Null) => true,
            (Self::Null, Self::Cell(text)) | (Self::Cell(text), Self::Null) => text == "null",
            (Self::Json(a), Self::Json(b)) => json_equals(*a, *b)?,
            (Self::Json(a), text) | (text, Self::Json(a)) => match text.as_str().and_then(Json::parse) {
                Some(b) => json_equals(*a, b)?,
                None => false,
            },
            (Self::Flag(a), b) | (b, Self::Flag(a)) => b.text() == a.to_string(),
            (Self::Code(code), name) | (name, Self::Code(code)) if name.named_grpc_code().is_some() => {
                name.named_grpc_code() == Some(*code)
            }
            _ => self.number().is_some_and(|number| Some(number) == other.number()),
        })
    }

    /// The gRPC status that this text names.
    fn named_grpc_code(&self) -> Option<Code> {
        Code::named(self.as_str()?)
    }

    /// Numbers are ordered as numbers even if both are text, other texts by code point. A number and other text have no order.
    pub(super) fn order(&self, other: &Self) -> Option<Ordering> {
        // A gRPC status name counts as its number only when it is compared with a gRPC status.
        let number = |value: &Self, counterpart: &Self| match (value.named_grpc_code(), counterpart) {
            (Some(code), Self::Code(_)) => Self::Code(code).number(),
            _ => value.number(),
        };
        match (number(self, other), number(other, self)) {
            (Some(a), Some(b)) => Some(a.cmp(&b)),
            (None, None) => Some(self.as_str()?.cmp(other.as_str()?)),
            _ => None,
        }
    }

    /// Whether `other` is an element of this array, a key of this object, or a part of this text.
    pub(super) fn contains(&self, other: &Self) -> Result<bool, Unreadable> {
        match (self, other) {
            (Self::Missing | Self::Null, _) | (_, Self::Missing) => Ok(false),
            (Self::Json(json), _) if json.kind() == Kind::Array => {
                for element in json.elements() {
                    if Self::of(element).equals(other)? {
                        return Ok(true);
                    }
                }
                Ok(false)
            }
            (Self::Json(json), _) => Ok(json.member(&other.text()).is_some()),
            _ => Ok(memchr::memmem::find(self.text().as_bytes(), other.text().as_bytes()).is_some()),
        }
    }

    /// For messages: short, and on one line.
    pub(super) fn shown(&self) -> String {
        const MAX_CHARACTERS: usize = 60;
        let text = self.text();
        let text = tally_secrets::quote(&text, MAX_CHARACTERS);
        let mut short: String = text
            .chars()
            .take(MAX_CHARACTERS)
            .flat_map(char::escape_debug)
            .collect();
        if text.chars().nth(MAX_CHARACTERS).is_some() {
            short.push_str("...");
        }
        match self {
            Self::Missing => "nothing".into(),
            Self::Text(_) | Self::Cell(_) => format!("'{short}'"),
            _ => short,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Value;

    #[test]
    fn a_duration_is_shown_without_rounding() {
        for (seconds, text) in [(1e-6, "0.001ms"), (0.300_04, "300.04ms"), (0.3, "300ms")] {
            assert_eq!(Value::Time(seconds).text(), text);
        }
    }
}
