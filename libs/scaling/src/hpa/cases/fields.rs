//! Deserializes the objects of a row, keeping the path of an invalid field and the names of unknown ones.
//!
//! The fields of an object depend on its `kind`. Serde's `tag` and `flatten` buffer their input, which loses the path, so an
//! object is read as several structs instead.

use std::fmt;

use serde::de::{self, DeserializeOwned, DeserializeSeed, Error as _, IntoDeserializer, Visitor};
use serde_json::{Map, Value};

/// Descriptive fields, which are not evaluated.
const DESCRIPTIVE_FIELDS: [&str; 3] = ["id", "src", "note"];

/// What is wrong with a field.
#[derive(Debug)]
pub(super) struct FieldError {
    /// A path such as `pods[2].v`; empty for the row itself.
    pub(super) field: String,
    pub(super) message: String,
}

impl fmt::Display for FieldError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl std::error::Error for FieldError {}

impl de::Error for FieldError {
    fn custom<T: fmt::Display>(message: T) -> Self {
        Self {
            field: String::new(),
            message: message.to_string(),
        }
    }
}

/// The fields of a row, or of an object in it.
pub(super) struct Fields<'a> {
    map: &'a Map<String, Value>,
    /// Where the object is in its row: empty, or `pods[2].`.
    prefix: String,
    known: Vec<&'static str>,
    /// The paths of the row's unknown fields.
    ignored: &'a mut Vec<String>,
}

impl<'a> Fields<'a> {
    pub(super) fn new(map: &'a Map<String, Value>, prefix: String, ignored: &'a mut Vec<String>) -> Self {
        Self {
            map,
            prefix,
            known: DESCRIPTIVE_FIELDS.to_vec(),
            ignored,
        }
    }

    /// The fields of `map`, which is the value of the field `name`.
    pub(super) fn nested<'b>(&'b mut self, name: &str, map: &'b Map<String, Value>) -> Fields<'b> {
        Fields::new(map, format!("{}{name}.", self.prefix), self.ignored)
    }

    /// Reads the fields that the struct `T` declares. A missing field is read as null.
    pub(super) fn read<T: DeserializeOwned>(&mut self) -> Result<T, FieldError> {
        T::deserialize(self)
    }

    /// True if the field is present, even if it is null.
    pub(super) fn has(&self, name: &str) -> bool {
        self.map.contains_key(name)
    }

    pub(super) fn error(&self, name: &str, message: impl Into<String>) -> FieldError {
        FieldError {
            field: format!("{}{name}", self.prefix),
            message: message.into(),
        }
    }

    /// Records the fields that no struct has declared.
    pub(super) fn record_ignored(self) {
        for name in self.map.keys() {
            if !self.known.contains(&name.as_str()) {
                self.ignored.push(format!("{}{name}", self.prefix));
            }
        }
    }
}

impl<'de> de::Deserializer<'de> for &mut Fields<'_> {
    type Error = FieldError;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, FieldError> {
        self.map
            .clone()
            .deserialize_any(visitor)
            .map_err(FieldError::custom)
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        names: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, FieldError> {
        self.known.extend(names);
        // A derived struct accepts its fields as a sequence, in the order of declaration.
        let values = names
            .iter()
            .map(|&name| (format!("{}{name}", self.prefix), self.map.get(name)));
        visitor.visit_seq(Children {
            values,
            ignored: self.ignored,
        })
    }

    serde::forward_to_deserialize_any! {
        bool i8 i16 i32 i64 u8 u16 u32 u64 f32 f64 char str string bytes byte_buf unit unit_struct
        newtype_struct tuple_struct map identifier ignored_any option seq tuple enum
    }
}

/// The fields of a struct or the elements of an array, each with its path.
struct Children<'a, I> {
    values: I,
    ignored: &'a mut Vec<String>,
}

impl<'de, 'v, I: Iterator<Item = (String, Option<&'v Value>)>> de::SeqAccess<'de> for Children<'_, I> {
    type Error = FieldError;

    fn next_element_seed<T: DeserializeSeed<'de>>(
        &mut self,
        seed: T,
    ) -> Result<Option<T::Value>, FieldError> {
        let Some((path, value)) = self.values.next() else {
            return Ok(None);
        };
        let child = Child {
            value: value.unwrap_or(&Value::Null),
            path: &path,
            ignored: self.ignored,
        };
        seed.deserialize(child).map(Some).map_err(|mut error| {
            if value.is_none() {
                error.message = "is missing".to_owned();
            }
            // An error from further inside already has a longer path.
            if error.field.is_empty() {
                error.field = path;
            }
            error
        })
    }
}

/// The value of one field or element.
struct Child<'a> {
    value: &'a Value,
    path: &'a str,
    ignored: &'a mut Vec<String>,
}

impl<'de> de::Deserializer<'de> for Child<'_> {
    type Error = FieldError;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, FieldError> {
        let Value::Array(elements) = self.value else {
            return self
                .value
                .clone()
                .deserialize_any(visitor)
                .map_err(FieldError::custom);
        };
        let values = elements
            .iter()
            .enumerate()
            .map(|(index, value)| (format!("{}[{index}]", self.path), Some(value)));
        visitor.visit_seq(Children {
            values,
            ignored: self.ignored,
        })
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, FieldError> {
        if self.value.is_null() {
            visitor.visit_none()
        } else {
            visitor.visit_some(self)
        }
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, FieldError> {
        // `serde_json::Map` would read null as an empty object.
        if !self.value.is_object() {
            return Err(wrong_value(self.value, "an object"));
        }
        self.deserialize_any(visitor)
    }

    fn deserialize_tuple<V: Visitor<'de>>(self, len: usize, visitor: V) -> Result<V::Value, FieldError> {
        if self.value.as_array().map(Vec::len) != Some(len) {
            return Err(wrong_value(self.value, &format!("an array of {len} elements")));
        }
        self.deserialize_any(visitor)
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _: &'static str,
        variants: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, FieldError> {
        match self.value.as_str() {
            Some(text) if variants.contains(&text) => visitor.visit_enum(text.into_deserializer()),
            _ => Err(wrong_value(
                self.value,
                &format!("one of {}", variants.join(", ")),
            )),
        }
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        name: &'static str,
        names: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, FieldError> {
        let Value::Object(map) = self.value else {
            return Err(wrong_value(self.value, "an object"));
        };
        let mut fields = Fields::new(map, format!("{}.", self.path), self.ignored);
        let value = fields.deserialize_struct(name, names, visitor)?;
        fields.record_ignored();
        Ok(value)
    }

    serde::forward_to_deserialize_any! {
        bool i8 i16 i32 i64 u8 u16 u32 u64 f32 f64 char str string bytes byte_buf unit unit_struct
        newtype_struct tuple_struct identifier ignored_any seq
    }
}

/// Says what a value is and what it should be. A long value is described by its type only.
pub(super) fn wrong_value(value: &Value, expected: &str) -> FieldError {
    let found = match value {
        Value::Array(_) => "an array".to_owned(),
        Value::Object(_) => "an object".to_owned(),
        Value::String(text) if text.len() > 40 => "a long text".to_owned(),
        other => other.to_string(),
    };
    FieldError::custom(format!("is {found}: give {expected}"))
}
