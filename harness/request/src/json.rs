//! Reads JSON in place. A tree of `serde_json::Value` would round numbers to floats and limit the nesting depth.

mod document;
mod scan;

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt;

use serde::de::{Deserialize, Deserializer, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde_json::Value;
use serde_json::value::RawValue;

pub(crate) use self::document::{Document, Node};
pub(crate) use self::scan::{ScanError, Validator};
use crate::number::{Number, is_number};

/// The nesting depth up to which two values are compared; also `serde_json`'s limit for a tree.
pub(crate) const MAX_DEPTH: usize = 128;

/// The text of one valid JSON value, without surrounding white space.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Json<'a>(&'a str);

/// The type of a value, with its content if it is a scalar.
#[derive(Debug, PartialEq)]
pub(crate) enum Kind<'a> {
    Null,
    Bool(bool),
    Number(Number),
    String(Cow<'a, str>),
    Array,
    Object,
}

/// Replaces each string value of the valid JSON `text` that holds an object or an array with that document: `["[1]"]`
/// becomes `[[1]]`. Returns none if there is no such string.
pub(crate) fn unquote_documents(text: &str) -> Option<String> {
    let mut out = String::new();
    let mut rest = text;
    let mut is_changed = false;
    while let Some(start) = rest.find('"') {
        let (literal, after) = split_string_literal(&rest[start..])?;
        let is_key = after.trim_start().starts_with(':');
        out.push_str(&rest[..start]);
        match Json(literal).kind() {
            Kind::String(inner)
                if !is_key && inner.trim_start().starts_with(['{', '[']) && Json::parse(&inner).is_some() =>
            {
                out.push_str(&inner);
                is_changed = true;
            }
            _ => out.push_str(literal),
        }
        rest = after;
    }
    is_changed.then(|| out + rest)
}

/// Splits a text that begins with a JSON string into that string, with both its quotes, and the rest.
fn split_string_literal(text: &str) -> Option<(&str, &str)> {
    let mut is_escaped = false;
    let content_length = text[1..].bytes().position(|byte| {
        let is_end = byte == b'"' && !is_escaped;
        is_escaped = byte == b'\\' && !is_escaped;
        is_end
    })?;
    Some(text.split_at(content_length + 2))
}

impl<'a> Json<'a> {
    /// Validates `text`.
    pub(crate) fn parse(text: &'a str) -> Option<Self> {
        serde_json::from_str(text).ok().map(Self::from_raw)
    }

    /// Wraps a text that [`Self::parse`] has accepted.
    pub(crate) fn validated(text: &'a str) -> Self {
        Self(text.trim())
    }

    fn from_raw(raw: &'a RawValue) -> Self {
        Self(raw.get())
    }

    pub(crate) const fn text(self) -> &'a str {
        self.0
    }

    pub(crate) fn kind(self) -> Kind<'a> {
        match self.0.as_bytes().first() {
            Some(b'[') => Kind::Array,
            Some(b'{') => Kind::Object,
            Some(b't') => Kind::Bool(true),
            Some(b'f') => Kind::Bool(false),
            Some(b'"') => {
                Kind::String(serde_json::from_str(self.0).map_or("".into(), |LossyString(text)| text))
            }
            Some(b'n') | None => Kind::Null,
            // A number whose exponent exceeds 64 bits cannot be parsed, and is treated as a string.
            Some(_) => Number::parse(self.0).map_or(Kind::String(self.0.into()), Kind::Number),
        }
    }

    /// The member of an object. Of several with one name the last counts, as in JavaScript.
    pub(crate) fn member(self, name: &str) -> Option<Self> {
        let mut reader = serde_json::Deserializer::from_str(self.0);
        reader.deserialize_map(Member(name)).ok()?.map(Self::from_raw)
    }

    /// The value at a path of keys and indices: `lines.0.sku`.
    pub(crate) fn field(self, path: &str) -> Option<Self> {
        path.split('.').try_fold(self, |parent, key| {
            parent.member(key).or_else(|| parent.element(key.parse().ok()?))
        })
    }

    /// The element of an array.
    pub(crate) fn element(self, index: usize) -> Option<Self> {
        let mut reader = serde_json::Deserializer::from_str(self.0);
        reader.deserialize_seq(Element(index)).ok()?.map(Self::from_raw)
    }

    /// The first element of an array, without reading the others.
    pub(crate) fn first_element(self) -> Option<Self> {
        let mut reader = serde_json::Deserializer::from_str(self.0.strip_prefix('[')?);
        <&RawValue>::deserialize(&mut reader).ok().map(Self::from_raw)
    }

    /// The elements of an array; empty for any other value.
    pub(crate) fn elements(self) -> Vec<Self> {
        let all: Vec<&RawValue> = serde_json::from_str(self.0).unwrap_or_default();
        all.into_iter().map(Self::from_raw).collect()
    }

    /// The members of an object; empty for any other value.
    pub(crate) fn members(self) -> BTreeMap<Cow<'a, str>, Self> {
        let all: BTreeMap<LossyString<'a>, &RawValue> = serde_json::from_str(self.0).unwrap_or_default();
        all.into_iter()
            .map(|(LossyString(name), value)| (name, Self::from_raw(value)))
            .collect()
    }

    /// Whether two values are equal, ignoring the order of members and the spelling of numbers; none beyond [`MAX_DEPTH`].
    pub(crate) fn equals(self, other: Self) -> Option<bool> {
        self.equals_within(other, MAX_DEPTH)
    }

    fn equals_within(self, other: Self, remaining_depth: usize) -> Option<bool> {
        if self.0 == other.0 {
            return Some(true);
        }
        let (a, b) = match (self.kind(), other.kind()) {
            (Kind::Array, Kind::Array) => (self.elements(), other.elements()),
            (Kind::Object, Kind::Object) => {
                let (a, b) = (self.members(), other.members());
                if !a.keys().eq(b.keys()) {
                    return Some(false);
                }
                (a.into_values().collect(), b.into_values().collect())
            }
            (a, b) => return Some(a == b),
        };
        if a.len() != b.len() {
            return Some(false);
        }
        for (a, b) in a.into_iter().zip(b) {
            if !a.equals_within(b, remaining_depth.checked_sub(1)?)? {
                return Some(false);
            }
        }
        Some(true)
    }

    /// The text without white space between tokens.
    pub(crate) fn compact(self) -> String {
        let (mut in_string, mut escaped) = (false, false);
        let keep = |c: &char| {
            match c {
                _ if escaped => escaped = false,
                '\\' => escaped = true,
                '"' => in_string = !in_string,
                _ => {}
            }
            in_string || !c.is_ascii_whitespace()
        };
        self.0.chars().filter(keep).collect()
    }
}

/// Parses a tree in which every float is the one nearest to its text. `serde_json` alone may miss it by one bit.
pub(crate) fn exact_tree(text: &str) -> serde_json::Result<Value> {
    let mut tree = serde_json::from_str(text)?;
    round_exactly(&mut tree, Json::validated(text));
    Ok(tree)
}

/// Parses each float of `tree` again from `json`, the text that the tree was built from.
fn round_exactly(tree: &mut Value, json: Json<'_>) {
    match tree {
        Value::Number(number) if number.is_f64() => {
            if let Some(exact) = json.0.parse().ok().and_then(serde_json::Number::from_f64) {
                *number = exact;
            }
        }
        Value::Array(elements) => {
            for (element, json) in elements.iter_mut().zip(json.elements()) {
                round_exactly(element, json);
            }
        }
        Value::Object(members) => {
            for (name, json) in json.members() {
                if let Some(member) = members.get_mut(name.as_ref()) {
                    round_exactly(member, json);
                }
            }
        }
        _ => {}
    }
}

/// Whether a text may have a number that needs [`exact_tree`]: one with more than 15 digits, or with an exponent.
pub(crate) fn may_round(text: &str) -> bool {
    let mut words = text.split(|c: char| !c.is_ascii_digit() && !matches!(c, '.' | 'e' | 'E' | '+' | '-'));
    let may_lose_precision = |word: &str| word.len() > 15 || word.contains(['e', 'E']);
    words.any(|word| may_lose_precision(word) && is_number(word))
}

/// Whether a tree may have a 32-bit float that was widened, so that 0.1 reads 0.10000000149011612.
pub(crate) fn has_widened_float(tree: &Value) -> bool {
    match tree {
        Value::Number(number) => {
            number.is_f64()
                && number
                    .as_f64()
                    .is_some_and(|float| f64::from(float as f32) == float && float != 0.0)
        }
        Value::Array(elements) => elements.iter().any(has_widened_float),
        Value::Object(members) => members.values().any(has_widened_float),
        _ => false,
    }
}

/// A string that may hold half a surrogate pair, as JavaScript writes after cutting a text inside an emoji.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct LossyString<'a>(Cow<'a, str>);

impl<'de> Deserialize<'de> for LossyString<'de> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Lossy;
        impl<'de> Visitor<'de> for Lossy {
            type Value = LossyString<'de>;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a string")
            }

            fn visit_borrowed_bytes<E>(self, bytes: &'de [u8]) -> Result<LossyString<'de>, E> {
                Ok(LossyString(crate::decode::lossy(bytes)))
            }

            fn visit_bytes<E>(self, bytes: &[u8]) -> Result<LossyString<'de>, E> {
                Ok(LossyString(String::from_utf8_lossy(bytes).into_owned().into()))
            }
        }
        // `serde_json` accepts half a surrogate pair only when it is asked for bytes.
        deserializer.deserialize_bytes(Lossy)
    }
}

/// A visitor that finds the member of an object with this name.
struct Member<'n>(&'n str);

impl<'de> Visitor<'de> for Member<'_> {
    type Value = Option<&'de RawValue>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Self::Value, A::Error> {
        let mut found = None;
        while let Some(LossyString(name)) = map.next_key()? {
            if name == self.0 {
                found = Some(map.next_value()?);
            } else {
                map.next_value::<IgnoredAny>()?;
            }
        }
        Ok(found)
    }
}

/// A visitor that finds the element of an array at this index.
struct Element(usize);

impl<'de> Visitor<'de> for Element {
    type Value = Option<&'de RawValue>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an array")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut seq: A) -> Result<Self::Value, A::Error> {
        let (mut found, mut index) = (None, 0);
        // Reads on after the match, because `serde_json` rejects an array that is not read to its end.
        while let Some(element) = seq.next_element()? {
            if index == self.0 {
                found = Some(element);
            }
            index += 1;
        }
        Ok(found)
    }
}
