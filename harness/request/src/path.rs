//! A JSONPath (RFC 9535): plain ones, `$.items[0].key`, are walked; the others are left to the library.

use serde_json::Value;
use serde_json_path::JsonPath;

/// A parsed path.
#[derive(Clone, Debug)]
pub struct Path {
    text: String,
    plain: Option<Vec<Step>>,
    full: JsonPath,
}

/// A step of a plain path.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    Key(String),
    Index(usize),
}

impl PartialEq for Path {
    fn eq(&self, other: &Self) -> bool {
        self.text == other.text
    }
}

impl Path {
    /// Reads a path.
    ///
    /// # Errors
    /// What the library says is wrong with it.
    pub fn parse(text: &str) -> Result<Self, String> {
        let full = JsonPath::parse(text).map_err(|error| error.to_string())?;
        Ok(Self {
            text: text.to_owned(),
            plain: plain(text),
            full,
        })
    }

    /// As written.
    pub fn text(&self) -> &str {
        &self.text
    }

    /// Its steps, if it is a plain one.
    pub(crate) fn steps(&self) -> Option<&[Step]> {
        self.plain.as_deref()
    }

    /// The single match: none if there is no match, `Err` with their number if there are several.
    pub(crate) fn find<'v>(&self, value: &'v Value) -> Result<Option<&'v Value>, usize> {
        if let Some(steps) = &self.plain {
            let mut at = value;
            for step in steps {
                let next = match step {
                    Step::Key(key) => at.get(key),
                    Step::Index(index) => at.get(index),
                };
                match next {
                    Some(next) => at = next,
                    None => return Ok(None),
                }
            }
            return Ok(Some(at));
        }
        let found = self.full.query(value);
        match found.len() {
            0 => Ok(None),
            1 => Ok(found.first()),
            more => Err(more),
        }
    }

    /// The number of matches; if the only match is a list, its length.
    pub(crate) fn count(&self, value: &Value) -> usize {
        match self.find(value) {
            Ok(Some(Value::Array(items))) => items.len(),
            Ok(Some(Value::Null) | None) => 0,
            Ok(Some(_)) => 1,
            Err(more) => more,
        }
    }
}

/// The steps of a path that has only keys and indices.
fn plain(text: &str) -> Option<Vec<Step>> {
    let mut rest = text.strip_prefix('$')?;
    let mut steps = Vec::new();
    while !rest.is_empty() {
        if let Some(after) = rest.strip_prefix('.') {
            let end = after.find(['.', '[']).unwrap_or(after.len());
            let (key, left) = after.split_at(end);
            let fits = |c: char| c.is_ascii_alphanumeric() || c == '_';
            if key.is_empty() || !key.chars().all(fits) {
                return None;
            }
            steps.push(Step::Key(key.to_owned()));
            rest = left;
        } else {
            let (index, left) = rest.strip_prefix('[')?.split_once(']')?;
            steps.push(Step::Index(index.parse().ok()?));
            rest = left;
        }
    }
    Some(steps)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Walking a plain path gives the same result as the library.
    #[test]
    fn a_plain_path_is_walked_as_the_library_would() {
        let value: Value = serde_json::from_str(r#"{"a":[{"b":1},{"b":null}],"c":{"d":"x"}}"#).unwrap();
        for text in [
            "$",
            "$.a[0].b",
            "$.a[1].b",
            "$.a[2].b",
            "$.c.d",
            "$.c.d.e",
            "$.nothing",
        ] {
            let path = Path::parse(text).unwrap();
            assert!(path.plain.is_some(), "{text}");
            assert_eq!(
                path.find(&value).unwrap(),
                path.full.query(&value).first(),
                "{text}"
            );
        }
        let all = Path::parse("$.a[*].b").unwrap();
        assert_eq!((all.find(&value), all.count(&value)), (Err(2), 2));
        assert!(Path::parse("$.a[").is_err());
    }
}
