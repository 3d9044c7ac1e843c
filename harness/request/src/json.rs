//! Reads JSON in place. A tree of `serde_json::Value` would round numbers to floats and limit the nesting depth.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt;

use serde::de::{Deserialize, Deserializer, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde_json::Value;
use serde_json::value::RawValue;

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
    let (mut out, mut rest, mut is_changed) = (String::new(), text, false);
    while let Some(start) = rest.find('"') {
        let mut is_escaped = false;
        let length = rest[start + 1..].bytes().position(|byte| {
            let is_end = byte == b'"' && !is_escaped;
            is_escaped = byte == b'\\' && !is_escaped;
            is_end
        })?;
        let (literal, after) = rest[start..].split_at(length + 2);
        out.push_str(&rest[..start]);
        match Json(literal).kind() {
            Kind::String(inner)
                if !after.trim_start().starts_with(':')
                    && inner.trim_start().starts_with(['{', '['])
                    && Json::parse(&inner).is_some() =>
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

impl<'a> Json<'a> {
    /// Validates `text`.
    pub(crate) fn parse(text: &'a str) -> Option<Self> {
        serde_json::from_str(text).ok().map(Self::of)
    }

    /// Wraps a text that [`Self::parse`] has accepted.
    pub(crate) fn validated(text: &'a str) -> Self {
        Self(text.trim())
    }

    fn of(raw: &'a RawValue) -> Self {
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
            Some(b'"') => Kind::String(serde_json::from_str(self.0).map_or("".into(), |Text(text)| text)),
            Some(b'n') | None => Kind::Null,
            // Only an exponent beyond 64 bits is not parsed.
            Some(_) => Number::parse(self.0).map_or(Kind::String(self.0.into()), Kind::Number),
        }
    }

    /// The member of an object. Of several with one name the last counts, as in JavaScript.
    pub(crate) fn member(self, name: &str) -> Option<Self> {
        let mut reader = serde_json::Deserializer::from_str(self.0);
        reader.deserialize_map(Member(name)).ok()?.map(Self::of)
    }

    /// The value at a path of keys and indices: `lines.0.sku`.
    pub(crate) fn field(self, path: &str) -> Option<Self> {
        path.split('.').try_fold(self, |at, key| {
            at.member(key).or_else(|| at.element(key.parse().ok()?))
        })
    }

    /// The element of an array.
    pub(crate) fn element(self, index: usize) -> Option<Self> {
        let mut reader = serde_json::Deserializer::from_str(self.0);
        reader.deserialize_seq(Element(index)).ok()?.map(Self::of)
    }

    /// The elements of an array; empty for any other value.
    pub(crate) fn elements(self) -> Vec<Self> {
        let all: Vec<&RawValue> = serde_json::from_str(self.0).unwrap_or_default();
        all.into_iter().map(Self::of).collect()
    }

    /// The members of an object; empty for any other value.
    pub(crate) fn members(self) -> BTreeMap<Cow<'a, str>, Self> {
        let all: BTreeMap<Text<'a>, &RawValue> = serde_json::from_str(self.0).unwrap_or_default();
        all.into_iter()
            .map(|(Text(name), value)| (name, Self::of(value)))
            .collect()
    }

    /// Whether two values are equal, ignoring the order of members and the spelling of numbers; none beyond [`MAX_DEPTH`].
    pub(crate) fn equals(self, other: Self) -> Option<bool> {
        self.equals_within(other, MAX_DEPTH)
    }

    fn equals_within(self, other: Self, depth: usize) -> Option<bool> {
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
            if !a.equals_within(b, depth.checked_sub(1)?)? {
                return Some(false);
            }
        }
        Some(true)
    }

    /// The text without white space between tokens.
    pub(crate) fn compact(self) -> String {
        let (mut quoted, mut escaped) = (false, false);
        let keep = |c: &char| {
            match c {
                _ if escaped => escaped = false,
                '\\' => escaped = true,
                '"' => quoted = !quoted,
                _ => {}
            }
            quoted || !c.is_ascii_whitespace()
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
    let mut runs = text.split(|c: char| !c.is_ascii_digit() && !matches!(c, '.' | 'e' | 'E' | '+' | '-'));
    let is_long = |run: &str| run.len() > 15 || run.contains(['e', 'E']);
    runs.any(|run| is_long(run) && is_number(run))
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
struct Text<'a>(Cow<'a, str>);

impl<'de> Deserialize<'de> for Text<'de> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Lossy;
        impl<'de> Visitor<'de> for Lossy {
            type Value = Text<'de>;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a string")
            }

            fn visit_borrowed_bytes<E>(self, bytes: &'de [u8]) -> Result<Text<'de>, E> {
                Ok(Text(crate::decode::lossy(bytes)))
            }

            fn visit_bytes<E>(self, bytes: &[u8]) -> Result<Text<'de>, E> {
                Ok(Text(String::from_utf8_lossy(bytes).into_owned().into()))
            }
        }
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
        while let Some(Text(name)) = map.next_key()? {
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
        while let Some(element) = seq.next_element()? {
            if index == self.0 {
                found = Some(element);
            }
            index += 1;
        }
        Ok(found)
    }
}
