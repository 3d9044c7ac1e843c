//! Reads the fields of a row and collects everything that is wrong with them.
//!
//! A getter that fails reports to the [`Sink`] and returns a harmless value, so that reading goes on to the next problem.
//! If there is any problem, nothing is evaluated.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::time::Duration;

use serde_json::{Map, Value};

use super::CaseError;

/// All problems so far, and the unknown fields of the current row.
#[derive(Debug, Default)]
pub(super) struct Sink {
    problems: RefCell<Vec<CaseError>>,
    ignored: RefCell<Vec<String>>,
}

impl Sink {
    pub(super) fn into_problems(self) -> Vec<CaseError> {
        self.problems.into_inner()
    }

    /// Takes the unknown fields that [`Fields::record_unread`] has found since the last call.
    pub(super) fn take_ignored(&self) -> Vec<String> {
        self.ignored.take()
    }

    fn report(&self, row: &str, field: String, message: String) {
        self.problems.borrow_mut().push(CaseError {
            row: row.to_owned(),
            field,
            message,
        });
    }
}

/// The fields of one object of a row.
#[derive(Debug)]
pub(super) struct Fields<'a> {
    /// The row's name in messages.
    pub(super) row: String,
    /// Where the object is in its row: empty, or `pods[2].`.
    path: String,
    map: &'a Map<String, Value>,
    read_names: RefCell<BTreeSet<&'static str>>,
    sink: &'a Sink,
}

/// Descriptive fields, which are not evaluated.
const DESCRIPTIVE_FIELDS: [&str; 3] = ["id", "src", "note"];

/// Longest time that a field may give, in seconds: some thirty years.
const MAX_SECONDS: f64 = 1e9;

impl<'a> Fields<'a> {
    /// The fields of the row at `index`, counted from 0.
    pub(super) fn of_row(index: usize, value: &'a Value, sink: &'a Sink) -> Option<Self> {
        let name = ["id", "src"]
            .iter()
            .find_map(|name| value.get(name).and_then(Value::as_str));
        let row = name.map_or_else(|| format!("row {}", index + 1), str::to_owned);
        let Value::Object(map) = value else {
            sink.report(
                &row,
                String::new(),
                format!("{} is not a row: a row is an object", describe_value(value)),
            );
            return None;
        };
        Some(Self {
            row,
            path: String::new(),
            map,
            read_names: RefCell::default(),
            sink,
        })
    }

    pub(super) fn report_problem(&self, name: &str, message: impl Into<String>) {
        self.sink
            .report(&self.row, format!("{}{name}", self.path), message.into());
    }

    /// Called when the object has been read: records the fields that were never read.
    pub(super) fn record_unread(&self) {
        let read_names = self.read_names.borrow();
        let unused = |name: &&String| {
            !read_names.contains(name.as_str()) && !DESCRIPTIVE_FIELDS.contains(&name.as_str())
        };
        let unused = self.map.keys().filter(unused);
        let mut ignored = self.sink.ignored.borrow_mut();
        ignored.extend(unused.map(|name| format!("{}{name}", self.path)));
    }

    /// The value, unless the field is missing or null.
    pub(super) fn value(&self, name: &'static str) -> Option<&'a Value> {
        self.read_names.borrow_mut().insert(name);
        self.map.get(name).filter(|value| !value.is_null())
    }

    /// True if the field is present, even if it is null.
    pub(super) fn has(&self, name: &'static str) -> bool {
        self.read_names.borrow_mut().insert(name);
        self.map.contains_key(name)
    }

    /// A whole number within `low..=high`; a problem if it is missing.
    pub(super) fn required_int(&self, name: &'static str, low: i64, high: i64) -> i64 {
        self.optional_int(name, low, high).unwrap_or_else(|| {
            // A value that is present but invalid has been reported already.
            if self.value(name).is_none() {
                let what = if self.has(name) { "null" } else { "missing" };
                self.report_problem(name, format!("is {what}: give a whole number"));
            }
            low
        })
    }

    /// A whole number within `low..=high`, if the field is there.
    pub(super) fn optional_int(&self, name: &'static str, low: i64, high: i64) -> Option<i64> {
        self.parse_int(name, self.value(name)?, low, high)
    }

    /// `value` as a whole number; otherwise reports a problem with field `name`.
    pub(super) fn parse_int(&self, name: &str, value: &Value, low: i64, high: i64) -> Option<i64> {
        // `1e3` and `1000.0` are whole numbers too. Beyond about 9e15 (2^53), a float is no longer exact.
        let is_whole = |number: f64| number.fract() == 0.0 && number.abs() < 9e15;
        let number = value.as_i64().or_else(|| {
            value
                .as_f64()
                .filter(|&number| is_whole(number))
                .map(|n| n as i64)
        });
        match number {
            None => {
                self.report_problem(name, format!("is {}: give a whole number", describe_value(value)));
                None
            }
            Some(number) if number < low || number > high => {
                self.report_problem(name, format!("is {number}: give a number from {low} to {high}"));
                None
            }
            Some(number) => Some(number),
        }
    }

    /// A number of replicas; a problem if it is missing.
    pub(super) fn replicas(&self, name: &'static str) -> i32 {
        self.required_int(name, 0, i64::from(i32::MAX)) as i32
    }

    /// A number of replicas, if the field is there.
    pub(super) fn optional_replicas(&self, name: &'static str) -> Option<i32> {
        self.optional_int(name, 0, i64::from(i32::MAX))
            .map(|number| number as i32)
    }

    /// The target value of a metric, above 0; a problem if it is missing.
    pub(super) fn target(&self) -> i64 {
        self.required_int("target", 1, i64::MAX)
    }

    /// Seconds from 0 to `max`, if the field is there.
    pub(super) fn optional_seconds(&self, name: &'static str, max: Duration) -> Option<Duration> {
        self.seconds_of(name, self.value(name)?, max)
    }

    /// Seconds; a problem if the field is missing.
    pub(super) fn age(&self, name: &'static str) -> Duration {
        match self.value(name) {
            Some(value) => self.seconds_of(name, value, Duration::from_secs_f64(MAX_SECONDS)),
            None => {
                self.report_problem(name, "is missing: give seconds");
                None
            }
        }
        .unwrap_or_default()
    }

    fn seconds_of(&self, name: &str, value: &Value, max: Duration) -> Option<Duration> {
        let seconds = value
            .as_f64()
            .filter(|&seconds| seconds >= 0.0 && seconds <= max.as_secs_f64());
        if seconds.is_none() {
            let max = max.as_secs();
            self.report_problem(
                name,
                format!("is {}: give seconds from 0 to {max}", describe_value(value)),
            );
        }
        seconds.map(Duration::from_secs_f64)
    }

    /// A fraction of at least 0; otherwise reports a problem with field `name`.
    pub(super) fn fraction(&self, name: &str, value: &Value) -> Option<f64> {
        let number = value
            .as_f64()
            .filter(|number| number.is_finite() && *number >= 0.0);
        if number.is_none() {
            self.report_problem(
                name,
                format!("is {}: give a fraction of at least 0", describe_value(value)),
            );
        }
        number
    }

    /// True or false, if the field is there.
    pub(super) fn optional_bool(&self, name: &'static str) -> Option<bool> {
        let value = self.value(name)?;
        if value.as_bool().is_none() {
            self.report_problem(name, format!("is {}: give true or false", describe_value(value)));
        }
        value.as_bool()
    }

    pub(super) fn optional_text(&self, name: &'static str) -> Option<&'a str> {
        let value = self.value(name)?;
        if value.as_str().is_none() {
            self.report_problem(name, format!("is {}: give text", describe_value(value)));
        }
        value.as_str()
    }

    /// One of the values that `choices` names; a problem if it is another or missing.
    pub(super) fn choice<T: Copy>(&self, name: &'static str, choices: &[(&str, T)]) -> Option<T> {
        let known = || {
            let names: Vec<&str> = choices.iter().map(|(name, _)| *name).collect();
            names.join(", ")
        };
        if self.value(name).is_none() {
            self.report_problem(name, format!("is missing: give one of {}", known()));
            return None;
        }
        let text = self.optional_text(name)?;
        let found = choices.iter().find(|(name, _)| *name == text);
        if found.is_none() {
            self.report_problem(name, format!("is {text:?}: give one of {}", known()));
        }
        found.map(|(_, value)| *value)
    }

    /// The elements of an array, if the field is there.
    pub(super) fn optional_array(&self, name: &'static str) -> Option<&'a [Value]> {
        let value = self.value(name)?;
        if !value.is_array() {
            self.report_problem(name, format!("is {}: give an array", describe_value(value)));
        }
        value.as_array().map(Vec::as_slice)
    }

    /// The objects of an array, if the field is there; elements that are no objects are problems.
    pub(super) fn optional_objects(&self, name: &'static str) -> Option<Vec<Fields<'a>>> {
        let array = self.optional_array(name)?;
        let objects = array
            .iter()
            .enumerate()
            .filter_map(|(index, value)| self.nested_object(format!("{name}[{index}]"), value));
        Some(objects.collect())
    }

    /// The object of a field, if the field is there.
    pub(super) fn optional_object(&self, name: &'static str) -> Option<Fields<'a>> {
        self.nested_object(name.to_owned(), self.value(name)?)
    }

    fn nested_object(&self, name: String, value: &'a Value) -> Option<Fields<'a>> {
        let Value::Object(map) = value else {
            self.report_problem(&name, format!("is {}: give an object", describe_value(value)));
            return None;
        };
        Some(Fields {
            row: self.row.clone(),
            path: format!("{}{name}.", self.path),
            map,
            read_names: RefCell::default(),
            sink: self.sink,
        })
    }
}

/// Describes a value for a message; long values by their type only.
pub(super) fn describe_value(value: &Value) -> String {
    match value {
        Value::Array(_) => "an array".to_owned(),
        Value::Object(_) => "an object".to_owned(),
        Value::String(text) if text.len() > 40 => "a long text".to_owned(),
        other => other.to_string(),
    }
}
