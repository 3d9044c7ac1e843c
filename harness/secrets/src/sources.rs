//! Follows the placeholders within credentials back to the variables and columns that fill them, whatever those are called.
//!
//! For example, with the header `Authorization: Basic {{ basic | base64 }}` and the variable `basic = "ann:{{ word
//! }}"`, both `basic` and `word` are sources, and the literal value of `word` is a secret.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::names::is_credential_field;
use crate::scan::scan;
use crate::shape::looks_generated;

/// The names whose values end up in a credential, and the text that the experiment gives them.
#[derive(Debug, Default)]
pub(crate) struct Sources<'a> {
    /// The names as they are written in placeholders: `basic`, `account.pw`, `row.pw`.
    pub(crate) names: BTreeSet<&'a str>,
    /// Pairs of the name of a variable or header, and its literal value.
    pub(crate) literals: Vec<(&'a str, &'a str)>,
}

impl<'a> Sources<'a> {
    /// `texts` are all strings of `experiment`, and `named` the values that have the name of a credential.
    pub(crate) fn of(experiment: &'a Value, texts: &[&'a str], named: &[(&'a str, &'a str)]) -> Self {
        let mut found = Self::default();
        // Pairs of name and text that are part of a credential, and whose placeholders have not been followed yet.
        let mut pending = named.to_vec();
        let mut assignments = Vec::new();
        collect_assignments(experiment, false, &mut assignments);
        for text in texts.iter().filter(|text| text.contains("{{")) {
            // `scan` skips placeholders, so it reads a copy without them, in which all offsets are the same.
            let filled = with_placeholders_filled(text);
            let credentials = scan(&filled, is_credential_field).into_iter();
            let values = credentials
                .map(|(_, range)| &text[range])
                .filter(|value| value.contains("{{"));
            pending.extend(values.map(|value| ("password", value)));

            for name in signing_keys(text) {
                let is_new = found.names.insert(name);
                if is_new {
                    pending.extend(values_of(name, &assignments));
                }
            }
        }
        let named: BTreeSet<_> = named.iter().copied().collect();
        while let Some((owner, text)) = pending.pop() {
            for part in secret_parts(text) {
                if part.contains("{{") {
                    found
                        .literals
                        .extend(generated_text(part).map(|text| (owner, text)));
                } else if !named.contains(&(owner, part)) {
                    found.literals.push((owner, part));
                }
                for name in placeholders(part) {
                    found.literals.extend(unquoted(name).map(|text| (owner, text)));
                    let is_new = found.names.insert(name);
                    if is_new {
                        pending.extend(values_of(name, &assignments));
                    }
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
        filled.extend([before, &"x".repeat(inside.len() + "{{}}".len())]);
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

/// The text of an operand that is written out, as in `{{ 'ann:hunter2' | base64 }}`.
fn unquoted(operand: &str) -> Option<&str> {
    let quote = operand
        .chars()
        .next()
        .filter(|first| matches!(first, '\'' | '"'))?;
    operand[1..].strip_suffix(quote)
}

/// What looks like a password between the placeholders of `template`, as in `{{ user }}-Xk29qLm`.
fn generated_text(template: &str) -> impl Iterator<Item = &str> {
    let mut parts = template.split("{{");
    let first = parts.next();
    let after_placeholders = parts.filter_map(|part| Some(part.split_once("}}")?.1));
    // A space follows a scheme, such as `AWS4-HMAC-SHA256`. The other separators are those of a list of fields.
    let is_one_token = |text: &str| !text.contains([' ', '=', ',', '/', '"', '\\']);
    let texts = first.into_iter().chain(after_placeholders);
    texts.filter(move |text| is_one_token(text) && looks_generated(text))
}

/// The arguments of filters such as `hmac_sha256(key)`.
fn signing_keys(text: &str) -> impl Iterator<Item = &str> {
    text.split('|').skip(1).filter_map(|filter| {
        let (_, arguments) = filter.trim_start().strip_prefix("hmac_")?.split_once('(')?;
        Some(arguments.split_once(')')?.0.trim())
    })
}

/// The secret parts of a credential. A literal is secret as a whole. In a template, they are the password of
/// `USER:PASSWORD`, or the value of each cookie.
fn secret_parts(text: &str) -> Vec<&str> {
    if !text.contains("{{") {
        return vec![text];
    }
    // Separators are searched in a copy of the same length without placeholders, because those may contain `=`, `:` or `;`.
    let mut parts = Vec::new();
    let mut item_start = 0;
    for item in with_placeholders_filled(text).split(';') {
        // A trailing `=` or `:`, such as the padding of base64, separates nothing.
        let separator = item.trim_end_matches(['=', ':']).find(['=', ':']);
        let value_start = item_start + separator.map_or(0, |at| at + 1);
        let item_end = item_start + item.len();
        parts.push(text[value_start..item_end].trim());
        item_start = item_end + 1;
    }
    parts
}

/// Collects the pairs of variable and value under `set` and `each`.
fn collect_assignments<'a>(value: &'a Value, is_in_assignments: bool, all: &mut Vec<(&'a str, &'a Value)>) {
    match value {
        Value::Array(items) => match &items[..] {
            [Value::String(name), value] if is_in_assignments => all.push((name, value)),
            _ => items
                .iter()
                .for_each(|item| collect_assignments(item, is_in_assignments, all)),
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
fn values_of<'a>(name: &'a str, assignments: &[(&str, &'a Value)]) -> Vec<(&'a str, &'a str)> {
    // These values come from outside the experiment.
    if ["env.", "row.", "cookie."]
        .iter()
        .any(|start| name.starts_with(start))
    {
        return Vec::new();
    }

    // The last segment that is not an index: `pw` in `account.pw.0`.
    let key = name
        .rsplit('.')
        .find(|key| key.parse::<usize>().is_err())
        .unwrap_or(name);
    let mut values = Vec::new();
    for (variable, value) in assignments {
        if *variable == name
            && let Some(text) = value.as_str()
        {
            values.push((key, text));
        }

        // A structured value is stored as JSON text. Search it for the strings under `key`.
        let Some(json) = value["json"].as_str() else {
            continue;
        };
        let mut pending = vec![(
            *variable == key,
            serde_json::from_str(json).unwrap_or(Value::Null),
        )];
        while let Some((is_under_key, value)) = pending.pop() {
            match value {
                Value::Array(items) => pending.extend(items.into_iter().map(|item| (is_under_key, item))),
                Value::Object(fields) => {
                    pending.extend(
                        fields
                            .into_iter()
                            .map(|(field_name, field)| (field_name == key, field)),
                    );
                }
                Value::String(text) if is_under_key => {
                    // The result must borrow from the experiment, so find the string again in the JSON text.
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
