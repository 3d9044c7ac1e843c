//! A view of a JSON schema without its references and combinations.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use crate::document::{Document, elements, entries};
use crate::error::Reason;

/// The most schemas that one is combined of.
const MAX_PARTS: usize = 128;

/// The longest name of a property that is read, in bytes.
pub(crate) const MAX_NAME: usize = 200;

/// The type of a value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Object,
    List,
    Text,
    Number,
    Boolean,
    /// The schema does not say.
    Any,
}

/// The schemas that a value must satisfy together. Of `oneOf` and `anyOf` it has the first that is not just `null`.
#[derive(Clone)]
pub(crate) struct Schema<'d> {
    pub(crate) document: &'d Document,
    parts: Vec<&'d Value>,
}

impl<'d> Schema<'d> {
    pub(crate) fn of(document: &'d Document, nodes: &[&'d Value]) -> Result<Self, Reason> {
        let mut parts = nodes.to_vec();
        let mut next = 0;
        while let Some(&part) = parts.get(next) {
            next += 1;
            let all = elements(&part["allOf"]);
            if parts.len() + all.len() > MAX_PARTS {
                return Err(Reason::TooLarge);
            }
            document.spend(1 + all.len())?;
            // Since OpenAPI 3.1, the keywords beside a reference count too. `resolve` reports one that leads to itself.
            document.resolve(part)?;
            let target = part["$ref"].as_str().map(|target| document.follow(target));
            let first_choice = |key| {
                elements(&part[key])
                    .iter()
                    .take(2)
                    .find(|choice| choice["type"] != "null")
            };
            let choices = ["oneOf", "anyOf"].into_iter().filter_map(first_choice);
            for further in target.transpose()?.into_iter().chain(all).chain(choices) {
                // A subtype includes its base, which may list it as a choice.
                if !parts.iter().any(|known| std::ptr::eq(*known, further)) {
                    parts.push(further);
                }
            }
        }
        Ok(Self { document, parts })
    }

    /// The value of a keyword, or `null`.
    pub(crate) fn get(&self, keyword: &str) -> &'d Value {
        let mut values = self.parts.iter().map(|part| &part[keyword]);
        values.find(|value| !value.is_null()).unwrap_or(&Value::Null)
    }

    /// Whether a keyword such as `readOnly` is true.
    pub(crate) fn is(&self, keyword: &str) -> bool {
        self.get(keyword) == true
    }

    /// The value of a keyword such as `maxLength`.
    pub(crate) fn count(&self, keyword: &str) -> Option<usize> {
        self.get(keyword).as_f64().map(|count| count as usize)
    }

    pub(crate) fn format(&self) -> &'d str {
        self.get("format").as_str().unwrap_or_default()
    }

    /// The name of its type. OpenAPI 3.1 writes a nullable one as a list.
    pub(crate) fn type_name(&self) -> Option<&'d str> {
        let stated = self.get("type");
        let mut listed = elements(stated).iter().take(2).filter_map(Value::as_str);
        stated.as_str().or_else(|| listed.find(|name| *name != "null"))
    }

    pub(crate) fn kind(&self) -> Kind {
        match self.type_name() {
            Some("object") => Kind::Object,
            Some("array") => Kind::List,
            Some("string") => Kind::Text,
            Some("integer" | "number") => Kind::Number,
            Some("boolean") => Kind::Boolean,
            _ if self.get("properties").is_object() => Kind::Object,
            _ if self.get("items").is_object() => Kind::List,
            _ => Kind::Any,
        }
    }

    /// Its properties, each with what all parts say about it.
    pub(crate) fn properties(&self) -> Result<BTreeMap<&'d str, Vec<&'d Value>>, Reason> {
        let mut properties = BTreeMap::<_, Vec<_>>::new();
        for (name, node) in self.parts.iter().flat_map(|part| entries(&part["properties"])) {
            self.document.spend(1)?;
            if name.len() <= MAX_NAME {
                properties.entry(name).or_default().push(node);
            }
        }
        Ok(properties)
    }

    pub(crate) fn required(&self) -> Result<BTreeSet<&'d str>, Reason> {
        let names = self.parts.iter().flat_map(|part| elements(&part["required"]));
        self.document.spend(names.clone().count())?;
        let check = |name: &'d str| (name.len() <= MAX_NAME).then_some(name).ok_or(Reason::TooLarge);
        names.filter_map(Value::as_str).map(check).collect()
    }

    /// The schema of a list's elements.
    pub(crate) fn items(&self) -> Result<Self, Reason> {
        Self::of(self.document, &[self.get("items")])
    }

    /// Whether it is an object that is meant to hold any text under any name. JSON Schema allows that by default, but
    /// most services drop what their schema does not name.
    pub(crate) fn is_open(&self) -> bool {
        self.kind() == Kind::Object
            && match self.get("additionalProperties") {
                Value::Null => entries(self.get("properties")).next().is_none(),
                Value::Object(schema) => {
                    schema.is_empty() || schema.get("type").is_some_and(|name| name == "string")
                }
                allowed => allowed == true,
            }
    }

    /// The values that it suggests, the best first. They may be invalid.
    pub(crate) fn examples(&self) -> [&'d Value; 6] {
        [
            self.get("const"),
            self.get("example"),
            &self.get("examples")[0],
            self.get("x-example"),
            self.get("default"),
            &self.get("enum")[0],
        ]
    }

    /// Whether it allows only certain values.
    pub(crate) fn is_fixed(&self) -> bool {
        !self.get("const").is_null() || self.get("enum").is_array()
    }
}
