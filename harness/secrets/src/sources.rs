//! Follows the placeholders within credentials back to the variables and columns that fill them, whatever those are called.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::names::is_credential_field;
use crate::scan::scan;

/// The names whose values end up in a credential, and the text that the experiment gives them.
#[derive(Debug, Default)]
pub(crate) struct Sources<'a> {
    /// As placeholders have them: `basic`, `account.pw`, `row.pw`.
    pub(crate) names: BTreeSet<&'a str>,
    /// Each with the name of its variable or header.
    pub(crate) literals: Vec<(&'a str, &'a str)>,
}

impl<'a> Sources<'a> {
    /// `texts` are all strings of `experiment`, and `named` the values that have the name of a credential.
    pub(crate) fn of(experiment: &'a Value, texts: &[&'a str], named: &[(&'a str, &'a str)]) -> Self {
        let (mut found, mut assigned, mut open) = (Self::default(), Vec::new(), named.to_vec());
        collect_assignments(experiment, false, &mut assigned);
        for text in texts.iter().filter(|text| text.contains("{{")) {
            let filled = with_placeholders_filled(text);
            let places = scan(&filled, is_credential_field).into_iter();
            let values = places
                .map(|(_, place)| &text[place])
                .filter(|value| value.contains("{{"));
            open.extend(values.map(|value| ("password", value)));

            for name in signing_keys(text).filter(|name| found.names.insert(*name)) {
                open.extend(values_of(name, &assigned));
            }
        }
        while let Some((owner, text)) = open.pop() {
            for part in secret_parts(text) {
                if !part.contains("{{") && !named.contains(&(owner, part)) {
                    found.literals.push((owner, part));
                }
                for name in placeholders(part).filter(|name| found.names.insert(*name)) {
                    open.extend(values_of(name, &assigned));
                }
            }
        }
        found.literals.sort_unstable();
        found.literals.dedup();
        found
    }
}

/// `text` with a word of the same length for each placeholder.
fn with_placeholders_filled(text: &str) -> String {
    let (mut filled, mut rest) = (String::new(), text);
    while let Some((before, after)) = rest.split_once("{{")
        && let Some((inside, after)) = after.split_once("}}")
    {
        filled.extend([before, &"x".repeat(inside.len() + 4)]);
        rest = after;
    }
    filled + rest
}

/// The names that the placeholders of `text` begin with. The message of an HMAC is left out: only its key is a secret.
fn placeholders(text: &str) -> impl Iterator<Item = &str> {
    let insides = text
        .split("{{")
        .skip(1)
        .filter_map(|rest| rest.split("}}").next());
    insides
        .filter(|inside| signing_keys(inside).next().is_none())
        .filter_map(|inside| Some(inside.split('|').next()?.trim()))
}

/// The arguments of filters such as `hmac_sha256(key)`.
fn signing_keys(text: &str) -> impl Iterator<Item = &str> {
    text.split('|').skip(1).filter_map(|filter| {
        let (_, arguments) = filter.trim_start().strip_prefix("hmac_")?.split_once('(')?;
        Some(arguments.split_once(')')?.0.trim())
    })
}

/// A literal as a whole. Of a template, the password of `USER:PASSWORD`, or the value of each cookie.
fn secret_parts(text: &str) -> Vec<&str> {
    if !text.contains("{{") {
        return vec![text];
    }
    let mut end = 0;
    let part = |part: &str| {
        let start = end
            + part
                .trim_end_matches(['=', ':'])
                .find(['=', ':'])
                .map_or(0, |at| at + 1);
        end += part.len() + 1;
        text[start..end - 1].trim()
    };
    with_placeholders_filled(text).split(';').map(part).collect()
}

/// Collects the pairs of variable and value under `set` and `each`.
fn collect_assignments<'a>(value: &'a Value, assigns: bool, all: &mut Vec<(&'a str, &'a Value)>) {
    match value {
        Value::Array(items) => match &items[..] {
            [Value::String(name), value] if assigns => all.push((name, value)),
            _ => items
                .iter()
                .for_each(|item| collect_assignments(item, assigns, all)),
        },
        Value::Object(fields) => {
            for (key, field) in fields {
                collect_assignments(field, key == "set" || key == "each", all);
            }
        }
        _ => {}
    }
}

/// The templates that `name` may stand for. A field such as `account.pw` may have been picked from any list.
fn values_of<'a>(name: &'a str, assigned: &[(&str, &'a Value)]) -> Vec<(&'a str, &'a str)> {
    if ["env.", "row.", "cookie."]
        .iter()
        .any(|start| name.starts_with(start))
    {
        return Vec::new();
    }

    let key = name
        .rsplit('.')
        .find(|key| key.parse::<usize>().is_err())
        .unwrap_or(name);
    let mut values = Vec::new();
    for (variable, value) in assigned {
        if *variable == name
            && let Some(text) = value.as_str()
        {
            values.push((key, text));
        }

        let Some(json) = value["json"].as_str() else {
            continue;
        };
        let mut open = vec![(
            *variable == key,
            serde_json::from_str(json).unwrap_or(Value::Null),
        )];
        while let Some((is_meant, value)) = open.pop() {
            match value {
                Value::Array(items) => open.extend(items.into_iter().map(|item| (is_meant, item))),
                Value::Object(fields) => {
                    open.extend(fields.into_iter().map(|(own, field)| (own == key, field)));
                }
                Value::String(text) if is_meant => {
                    let escaped = crate::forms::json_escaped(&text);
                    if let Some(written) = json.matches(&escaped).next() {
                        values.push((key, written));
                    }
                }
                _ => {}
            }
        }
    }
    values
}
