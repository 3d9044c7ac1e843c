//! A value from a data table.

use std::borrow::Cow;

use serde::{Deserialize, Serialize};

use crate::json::{Json, Kind};

/// One cell of a row: its text, and its type if the table's format has types.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cell(
    Box<str>,
    CellType,
    /// See [`Cell::missing`].
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    bool,
);

/// Decides how a cell is written into JSON, outside a string.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum CellType {
    /// From CSV: a string, unless it reads as a number, `true`, `false` or `null`.
    Untyped,
    /// A string, even if it looks like a number.
    String,
    /// JSON text: a number, boolean, array or object.
    Json,
    /// `null` in JSON, and empty everywhere else.
    Null,
    /// A variable that has no value, because its step was skipped or failed.
    Unset,
    /// A digest, or decoded bytes that are not UTF-8. Its text is hexadecimal, and filters take the bytes.
    Bytes,
}

impl Cell {
    /// Creates a cell.
    pub fn new(text: String, kind: CellType) -> Self {
        Self(text.into_boxed_str(), kind, false)
    }

    /// An empty cell of this type.
    pub fn empty(kind: CellType) -> Self {
        Self(Box::default(), kind, false)
    }

    /// The cell of a key that its row lacks. It reads as null, but is no member of `{{ row }}`.
    pub fn missing() -> Self {
        Self(Box::default(), CellType::Null, true)
    }

    pub(crate) const fn is_missing(&self) -> bool {
        self.2
    }

    /// A JSON value; null if there is none.
    pub(crate) fn of_json(json: Option<Json<'_>>) -> Self {
        let Some(json) = json else {
            return Self::empty(CellType::Null);
        };
        match json.kind() {
            Kind::Null => Self::empty(CellType::Null),
            Kind::String(text) => Self(text.into(), CellType::String, false),
            _ => Self(json.text().into(), CellType::Json, false),
        }
    }

    /// A cell of the type [`CellType::Bytes`].
    pub(crate) fn of_bytes(bytes: &[u8]) -> Self {
        Self::new(hex::encode(bytes), CellType::Bytes)
    }

    /// The bytes that it stands for; those of its text, unless it has the type [`CellType::Bytes`].
    pub(crate) fn bytes(&self) -> Cow<'_, [u8]> {
        match self.kind() {
            CellType::Bytes => hex::decode(self.text()).unwrap_or_default().into(),
            _ => self.text().as_bytes().into(),
        }
    }

    pub(crate) fn to_json(&self) -> String {
        let is_json_literal =
            |text| matches!(text, "true" | "false" | "null") || crate::number::is_number(text);
        match self.kind() {
            CellType::Null | CellType::Unset => "null".to_owned(),
            CellType::Json => self.text().to_owned(),
            CellType::Untyped if is_json_literal(self.text()) => self.text().to_owned(),
            CellType::Untyped | CellType::String | CellType::Bytes => {
                serde_json::Value::from(self.text()).to_string()
            }
        }
    }

    /// Its elements, if it is a JSON array. An empty cell is an empty list.
    pub fn elements(&self) -> Option<Vec<Self>> {
        if self.text().is_empty() {
            return Some(Vec::new());
        }
        let list = Json::parse(self.text()).filter(|json| json.kind() == Kind::Array)?;
        Some(list.elements().into_iter().map(Some).map(Self::of_json).collect())
    }

    /// The integers that it names, if it is a range such as `1..10`.
    pub fn range(&self) -> Option<std::ops::RangeInclusive<i64>> {
        let (first, last) = self.text().split_once("..")?;
        Some(first.trim().parse().ok()?..=last.trim().parse().ok()?)
    }

    /// Its text; a string is without quotes.
    pub fn text(&self) -> &str {
        &self.0
    }

    /// Its type.
    pub const fn kind(&self) -> CellType {
        self.1
    }
}

impl From<&str> for Cell {
    fn from(text: &str) -> Self {
        Self(text.into(), CellType::Untyped, false)
    }
}
