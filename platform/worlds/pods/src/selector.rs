//! Label selectors as Kubernetes writes them into a query: `operation in (add,mul),tier!=test` (documentation, "Labels and Selectors").

use std::collections::BTreeSet;

/// What one label must be.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Requirement {
    key: String,
    /// The values it may have; none for any.
    values: Option<BTreeSet<String>>,
    /// Whether the requirement is negated. A missing label then matches too.
    negated: bool,
}

/// Requirements that must all hold.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Selector(Vec<Requirement>);

impl Selector {
    /// Parses the `labelSelector` query parameter; without one, everything matches.
    ///
    /// # Errors
    /// Names the part that is not understood. Ignoring it would select too much.
    pub(crate) fn from_query(query: &str) -> Result<Self, String> {
        let mut pairs = form_urlencoded::parse(query.as_bytes());
        let text = pairs.find_map(|(name, value)| (name == "labelSelector").then_some(value));
        Self::parse(&text.unwrap_or_default())
    }

    fn parse(text: &str) -> Result<Self, String> {
        if text.trim().is_empty() {
            return Ok(Self::default());
        }

        // Split at commas, except those within the parentheses of a set of values.
        let mut open_parentheses = 0;
        let parts = text.split(|character| {
            match character {
                '(' => open_parentheses += 1,
                ')' => open_parentheses -= 1,
                _ => {}
            }
            character == ',' && open_parentheses == 0
        });
        let parts = parts.map(str::trim);
        parts.map(Requirement::parse).collect::<Result<_, _>>().map(Self)
    }

    /// Whether an object with only this label matches.
    pub(crate) fn matches(&self, key: &str, value: &str) -> bool {
        self.0.iter().all(|wanted| {
            let is_match =
                wanted.key == key && wanted.values.as_ref().is_none_or(|values| values.contains(value));
            is_match != wanted.negated
        })
    }
}

impl Requirement {
    fn parse(text: &str) -> Result<Self, String> {
        // The forms, in order: `!key`, `key!=a`, `key==a` or `key=a`, `key in (a,b)` or `key notin (a,b)`, and `key`.
        let (key, values, negated) = if let Some(key) = text.strip_prefix('!') {
            (key, None, true)
        } else if let Some((key, value)) = text.split_once("!=") {
            (key, Some(value), true)
        } else if let Some((key, value)) = text.split_once("==").or_else(|| text.split_once('=')) {
            (key, Some(value), false)
        } else if let Some((key_and_operator, values)) =
            text.strip_suffix(')').and_then(|text| text.split_once('('))
        {
            match key_and_operator.trim_end().rsplit_once(' ') {
                Some((key, "in")) => (key, Some(values), false),
                Some((key, "notin")) => (key, Some(values), true),
                _ => return Err(unsupported_message(text)),
            }
        } else {
            (text, None, false)
        };
        let is_value_list = text.ends_with(')');
        let values: Option<BTreeSet<String>> = values.map(|values| {
            if is_value_list {
                values.split(',').map(|value| value.trim().to_owned()).collect()
            } else {
                BTreeSet::from([values.trim().to_owned()])
            }
        });
        let is_label_text = |text: &str| {
            text.bytes()
                .all(|byte| byte.is_ascii_alphanumeric() || b"-_./".contains(&byte))
        };
        let key = key.trim();
        if key.is_empty() || !is_label_text(key) || !values.iter().flatten().all(|value| is_label_text(value))
        {
            return Err(unsupported_message(text));
        }
        Ok(Self {
            key: key.to_owned(),
            values,
            negated,
        })
    }
}

fn unsupported_message(text: &str) -> String {
    format!("`{text}` is not a supported selector; use =, ==, !=, in, notin, KEY and !KEY")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Equality and set-based selectors match as in Kubernetes, and no part is ignored.
    #[test]
    fn selectors_match_as_in_kubernetes() {
        for (query, expected) in [
            ("", "add sub mul"),
            ("labelSelector=", "add sub mul"),
            ("timeoutSeconds=3&labelSelector=operation%3Dmul", "mul"),
            ("labelSelector=operation%3D%3Dmul", "mul"),
            ("labelSelector=operation%21%3Dmul", "add sub"),
            ("labelSelector=operation+in+%28add%2Cmul%29", "add mul"),
            (
                "labelSelector=operation%20in%20%28add%2C%20mul%29%2Coperation%21%3Dadd",
                "mul",
            ),
            ("labelSelector=operation+notin+%28add%2Cmul%29", "sub"),
            ("labelSelector=operation", "add sub mul"),
            ("labelSelector=%21operation", ""),
            ("labelSelector=queue%3Dmul", ""),
            ("labelSelector=queue%21%3Dmul%2C%21tier", "add sub mul"),
            ("labelSelector=operation%3Dpow", ""),
        ] {
            let selector = Selector::from_query(query).unwrap();
            let all = ["add", "sub", "mul"].into_iter();
            let found: Vec<&str> = all.filter(|value| selector.matches("operation", value)).collect();
            assert_eq!(found.join(" "), expected, "{query}");
        }
        for unknown in [
            "operation%3E1",
            "operation+near+%28add%29",
            "%3Dadd",
            "a+b",
            "operation+in+add",
            "a%2C%2Cb",
        ] {
            assert!(
                Selector::from_query(&format!("labelSelector={unknown}")).is_err(),
                "{unknown}"
            );
        }
    }
}
