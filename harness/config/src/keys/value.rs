//! Implements [`FromValue`] for strings, numbers, durations, lists and tables. Each value is checked against the type
//! and bounds that its key declares; an invalid one is reported and yields `None`.

use std::path::PathBuf;
use std::time::Duration;

use tally_workloads::Rate;

use super::reader::{Field, FromValue, Reader, Table};
use super::{Kind, MAX_COUNT, RESERVED_NAMES};
use crate::diagnose::{Diagnostics, one_of, quoted};
use crate::document::{Node, Value};
use crate::units;

impl<'a> Field<'a> {
    /// The value as a string.
    pub fn text(&self, diagnostics: &mut Diagnostics) -> Option<&'a str> {
        let help = || format!("`{}` is a string, such as {}", self.name, self.kind.example());
        self.node
            .text()
            .or_else(|| self.node.wrong_type(help(), diagnostics))
    }

    /// The name of a value of [`Kind::Choice`].
    pub fn choice(&self, diagnostics: &mut Diagnostics) -> Option<&'static str> {
        let node = self.node.coerced_to_text();
        let text = self.element(&node).text(diagnostics)?;
        let key = self.name;
        let Kind::Choice { of, instead } = self.kind else {
            return None;
        };
        let names = of.iter().map(|(name, _)| *name);
        if let Some(name) = names.clone().find(|name| *name == text) {
            return Some(name);
        }
        let (code, label, help) = match instead.iter().find(|(name, _)| *name == text) {
            Some((_, hint)) => (
                "F0207",
                "not available",
                format!("{hint}; `{key}` can be {}", quoted(names, ", ")),
            ),
            None => ("F0206", "unknown", one_of(text, names)),
        };
        let message = format!("`{key}` cannot be `{}`", text.escape_debug());
        diagnostics
            .at(&self.node.place, code, message)
            .label(label)
            .help(help);
        None
    }

    /// Parses a string with `parse`. If that fails, reports that the string is not `what`.
    pub fn quantity<T>(
        &self,
        parse: fn(&str) -> Option<T>,
        what: &str,
        help: &str,
        diagnostics: &mut Diagnostics,
    ) -> Option<T> {
        let text = self.text(diagnostics)?;
        parse(text).or_else(|| {
            let message = format!("`{}` is not {what}", text.escape_debug());
            diagnostics
                .at(&self.node.place, "F0204", message)
                .label(format!("`{}` is {what}", self.name))
                .help(help);
            None
        })
    }

    /// Reports that the value is outside `bounds`, and returns `None`.
    pub fn out_of_bounds<T>(&self, bounds: &str, diagnostics: &mut Diagnostics) -> Option<T> {
        let value = match &self.node.value {
            Value::Integer(number) => number.to_string(),
            Value::Float(number) => number.to_string(),
            Value::HugeInteger(text) | Value::Text { text, .. } => text.clone(),
            other => other.describe().to_owned(),
        };
        let message = format!("`{}` cannot be {value}", self.name);
        diagnostics
            .at(&self.node.place, "F0205", message)
            .label("out of bounds")
            .help(format!("write {bounds}"));
        None
    }

    /// A field with the same key and declaration, but with `node` as its value, such as one element of a list.
    pub const fn element(&self, node: &'a Node) -> Self {
        Self { node, ..*self }
    }

    fn integer(&self, diagnostics: &mut Diagnostics) -> Option<i64> {
        if let Kind::Size { min, max } = self.kind {
            let size = self.quantity(
                units::size,
                "a size",
                "units are B, kB, MB, KiB and MiB: `64KiB`",
                diagnostics,
            )?;
            if (min..=max).contains(&size)
                && let Ok(size) = i64::try_from(size)
            {
                return Some(size);
            }
            return self.out_of_bounds(&format!("a size from {min}B to {max}B"), diagnostics);
        }
        let number = match &self.node.value {
            Value::Integer(number) => Some(*number),
            // It does not fit an `i64`, so it fails the bounds below.
            Value::HugeInteger(_) => None,
            _ => {
                return self
                    .node
                    .wrong_type(format!("`{}` is an integer", self.name), diagnostics);
            }
        };
        match self.kind {
            Kind::Integer { min, max } if !number.is_some_and(|number| (min..=max).contains(&number)) => {
                self.out_of_bounds(&format!("from {min} to {max}"), diagnostics)
            }
            Kind::OneOf(numbers) if !number.is_some_and(|number| numbers.contains(&number)) => {
                let numbers: Vec<String> = numbers.iter().map(i64::to_string).collect();
                self.out_of_bounds(&numbers.join(" or "), diagnostics)
            }
            _ => number,
        }
    }

    /// Reads each string of a table, as a field with the name of its key. A repeated header is a list of strings.
    fn pairs<T: FromValue>(&self, diagnostics: &mut Diagnostics) -> Option<Vec<T>> {
        let Value::Table(entries) = &self.node.value else {
            let help = format!("`{}` is a table of strings: `{{ name = \"...\" }}`", self.name);
            return self.node.wrong_type(help, diagnostics);
        };
        let mut pairs = Vec::new();
        for entry in entries {
            let nodes = match (&entry.node.value, self.kind) {
                (Value::Array(items), Kind::Headers) if !items.is_empty() => items,
                _ => std::slice::from_ref(&entry.node),
            };
            pairs.extend(nodes.iter().map(Node::coerced_to_text).filter_map(|node| {
                if node.text().is_none() && !matches!(self.kind, Kind::Values) {
                    return node
                        .wrong_type(format!("the values of `{}` are strings", self.name), diagnostics);
                }
                T::from_value(
                    &Field {
                        name: &entry.key,
                        node: &node,
                        ..*self
                    },
                    diagnostics,
                )
            }));
        }
        Some(pairs)
    }

    /// Reports the first element that is not a count.
    fn check_counts(&self, items: &[Node], diagnostics: &mut Diagnostics) -> Option<()> {
        let is_count = |item: &&Node| matches!(item.value, Value::Integer(count) if (0..=MAX_COUNT.into()).contains(&count));
        let Some(item) = items.iter().find(|item| !is_count(item)) else {
            return Some(());
        };
        diagnostics
            .at(
                &item.place,
                "F0205",
                format!("`{}` has an invalid element", self.name),
            )
            .label("not a count")
            .help(format!("every element is an integer from 0 to {MAX_COUNT}"));
        None
    }
}

impl FromValue for String {
    fn from_value(field: &Field<'_>, diagnostics: &mut Diagnostics) -> Option<Self> {
        let node = field.node.coerced_to_text();
        let text = match field.kind {
            Kind::Choice { .. } => field.choice(diagnostics)?,
            // Free text may be written as a number or a boolean; a name may not.
            Kind::Text => field.element(&node).text(diagnostics)?,
            _ => field.text(diagnostics)?,
        };

        if matches!(field.kind, Kind::Label)
            && (text.trim().is_empty() || text.chars().count() > 100 || text.contains(char::is_control))
        {
            diagnostics
                .at(&node.place, "F0301", "this is not a name")
                .label("here")
                .help("a name has 1 to 100 characters on one line");
            return None;
        }

        let is_name = matches!(field.kind, Kind::Name | Kind::Names | Kind::Folder);
        let is_name_byte = |b: u8| b.is_ascii_alphanumeric() || b == b'-';
        if is_name && !((1..=40).contains(&text.len()) && text.bytes().all(is_name_byte)) {
            diagnostics
                .at(
                    &field.node.place,
                    "F0301",
                    format!("`{}` is not a name", text.escape_debug()),
                )
                .label("names become paths")
                .help("a name has 1 to 40 of the characters A-Z, a-z, 0-9 and -");
            return None;
        }
        if matches!(field.kind, Kind::Folder) && (text.starts_with('-') || RESERVED_NAMES.contains(&text)) {
            diagnostics
                .at(
                    &field.node.place,
                    "F0301",
                    format!("`{text}` cannot name a directory of runs"),
                )
                .label("reserved on the command line")
                .help(format!(
                    "it must start with a letter or digit, and cannot be {}",
                    RESERVED_NAMES.join(" or ")
                ));
            return None;
        }
        Some(text.to_owned())
    }
}

/// The name of a value of [`Kind::Choice`].
impl FromValue for &'static str {
    fn from_value(field: &Field<'_>, diagnostics: &mut Diagnostics) -> Option<Self> {
        field.choice(diagnostics)
    }
}

impl FromValue for PathBuf {
    fn from_value(field: &Field<'_>, diagnostics: &mut Diagnostics) -> Option<Self> {
        field.text(diagnostics).map(Self::from)
    }
}

impl FromValue for bool {
    const KIND: Kind = Kind::Flag;

    fn from_value(field: &Field<'_>, diagnostics: &mut Diagnostics) -> Option<Self> {
        match field.node.value {
            Value::Boolean(flag) => Some(flag),
            _ => field.node.wrong_type(
                format!("`{}` is true or false, without quotes", field.name),
                diagnostics,
            ),
        }
    }
}

macro_rules! integers {
    ($($type:ty),+) => {$(
        /// An integer, or the bytes of a [`Kind::Size`].
        impl FromValue for $type {
            fn from_value(field: &Field<'_>, diagnostics: &mut Diagnostics) -> Option<Self> {
                field.integer(diagnostics).map(|number| number as Self)
            }
        }
    )+};
}
integers!(u8, u16, u32, u64, usize, i32);

impl FromValue for f64 {
    fn from_value(field: &Field<'_>, diagnostics: &mut Diagnostics) -> Option<Self> {
        let number = match field.node.value {
            Value::Float(number) => number,
            Value::Integer(number) => number as Self,
            Value::HugeInteger(_) => Self::INFINITY,
            _ => {
                let is_share = matches!(field.kind, Kind::Number { max, .. } if max <= 1.0);
                let example = if is_share {
                    ", not a percentage: write `0.2` for 20%"
                } else {
                    ""
                };
                return field
                    .node
                    .wrong_type(format!("`{}` is a number{example}", field.name), diagnostics);
            }
        };
        match field.kind {
            Kind::Number { min, max } if !(min..=max).contains(&number) => {
                field.out_of_bounds(&format!("a number from {min} to {max}"), diagnostics)
            }
            _ => Some(number),
        }
    }
}

impl FromValue for Duration {
    fn from_value(field: &Field<'_>, diagnostics: &mut Diagnostics) -> Option<Self> {
        let help = "units are ns, us, ms, s, m and h: `250ms`, `1.5s`";
        let duration = field.quantity(units::duration, "a duration", help, diagnostics)?;
        let Kind::Duration { min, max } = field.kind else {
            return Some(duration);
        };
        let [min, max] = [min, max].map(Self::from_millis);
        if (min..=max).contains(&duration) {
            return Some(duration);
        }
        let [min, max] = [min, max].map(units::format_duration);
        field.out_of_bounds(&format!("a duration from {min} to {max}"), diagnostics)
    }
}

impl FromValue for Rate {
    const KIND: Kind = Kind::Rate;

    fn from_value(field: &Field<'_>, diagnostics: &mut Diagnostics) -> Option<Self> {
        let rate = field.quantity(
            units::rate,
            "a rate",
            "units are /s, /m and /h: `400/s`, `30/m`",
            diagnostics,
        )?;
        if rate > Self::MAX {
            return field.out_of_bounds(&format!("at most {}", Self::MAX), diagnostics);
        }
        Some(rate)
    }
}

impl<T: FromValue> FromValue for Option<T> {
    const KIND: Kind = T::KIND;
    const REQUIRED: bool = false;

    fn from_value(field: &Field<'_>, diagnostics: &mut Diagnostics) -> Option<Self> {
        T::from_value(field, diagnostics).map(Some)
    }

    fn absent() -> Option<Self> {
        Some(None)
    }
}

/// The valid elements of a list.
impl<T: FromValue> FromValue for Vec<T> {
    const KIND: Kind = match T::KIND {
        Kind::Table(section) => Kind::Tables(section),
        _ => Kind::Texts,
    };
    const REQUIRED: bool = false;

    fn from_value(field: &Field<'_>, diagnostics: &mut Diagnostics) -> Option<Self> {
        let name = field.name;
        let node = field.node;
        let items = match (&node.value, field.kind) {
            (_, Kind::Pairs | Kind::Headers | Kind::Values) => return field.pairs(diagnostics),
            (Value::Array(items), Kind::Counts) => {
                field.check_counts(items, diagnostics)?;
                items
            }
            (Value::Array(items), _) => items,
            // A single name stands for a list of one.
            (_, Kind::Names) => return T::from_value(field, diagnostics).map(|one| vec![one]),
            (_, Kind::Tables(_)) => {
                return node.wrong_type(format!("write `[[{name}]]` with two brackets"), diagnostics);
            }
            (_, Kind::Counts) => {
                return node.wrong_type(format!("`{name}` is a list of integers"), diagnostics);
            }
            _ => return node.wrong_type(format!("`{name}` is a list, in square brackets"), diagnostics),
        };
        let expects_strings = !matches!(field.kind, Kind::Tables(_) | Kind::Counts);
        let read = |item: &Node| {
            if !expects_strings || item.text().is_some() {
                T::from_value(&field.element(item), diagnostics)
            } else if matches!(field.kind, Kind::Texts) && item.coerced_to_text().text().is_some() {
                // Numbers and booleans are accepted as text: `["sleep", 5]`.
                T::from_value(&field.element(&item.coerced_to_text()), diagnostics)
            } else {
                item.wrong_type(format!("`{name}` is a list of strings"), diagnostics)
            }
        };
        Some(items.iter().filter_map(read).collect())
    }

    fn absent() -> Option<Self> {
        Some(Self::new())
    }
}

/// A value and where it is.
impl<T: FromValue> FromValue for (T, Node) {
    const KIND: Kind = T::KIND;

    fn from_value(field: &Field<'_>, diagnostics: &mut Diagnostics) -> Option<Self> {
        Some((T::from_value(field, diagnostics)?, field.node.clone()))
    }
}

/// The unparsed value, for a key that is read by hand.
impl FromValue for Node {
    fn from_value(field: &Field<'_>, _: &mut Diagnostics) -> Option<Self> {
        Some(field.node.clone())
    }
}

/// A table whose keys are read later, because their meaning depends on other tables.
impl FromValue for Reader {
    fn from_value(field: &Field<'_>, diagnostics: &mut Diagnostics) -> Option<Self> {
        field.table(field.kind.tables().first()?, diagnostics)
    }
}

impl<T: FromValue> FromValue for Table<T> {
    const KIND: Kind = T::KIND;

    fn from_value(field: &Field<'_>, diagnostics: &mut Diagnostics) -> Option<Self> {
        let reader = field.table(T::KIND.tables().first()?, diagnostics)?;
        // Reading `T` as a flattened struct reuses `reader`. Opening the table again would repeat its diagnostics.
        let flat = Field {
            parent: &reader,
            kind: Flat::<T>::KIND,
            ..*field
        };
        Some(Self {
            keys: T::from_value(&flat, diagnostics)?,
            reader,
        })
    }
}

/// As the type of a field in [`keys!`](crate::keys!), makes the keys of `T` keys of the same table.
#[derive(Clone, Debug)]
pub struct Flat<T>(pub T);

impl<T: FromValue> FromValue for Flat<T> {
    const KIND: Kind = match T::KIND {
        Kind::Table(section) => Kind::Flat(section),
        _ => panic!("only a table can be flattened"),
    };

    fn from_value(field: &Field<'_>, diagnostics: &mut Diagnostics) -> Option<Self> {
        T::from_value(field, diagnostics).map(Self)
    }
}
