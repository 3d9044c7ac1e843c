//! Finds what the filters of an experiment make of its secret variables, as in `{{ env.KEY | base64decode | hex }}`.

use std::collections::BTreeSet;

use serde_json::Value;
use tally_request::{Name, Scope, Template, Within, pieces};
use tally_secrets::{Secret, is_distinctive, mask};

/// The most results that are masked, because each costs time on every record.
const MAX_DERIVED: usize = 256;

/// The constant results of the placeholders that read a registered secret. If variables were filled into the URLs of
/// `experiment`, `written` has its strings as the user wrote them.
pub(super) fn secrets(
    experiment: &Value,
    written: &[String],
    environment: &dyn Fn(&str) -> Option<String>,
) -> Vec<Secret> {
    let mut texts: Vec<&str> = written.iter().map(String::as_str).collect();
    collect_strings(experiment, &mut texts);
    let placeholders: BTreeSet<&str> = texts
        .iter()
        .flat_map(|text| pieces(text).filter_map(|piece| piece.inside()))
        .filter(|inside| inside.contains("env.") && inside.contains('|'))
        .collect();
    // The stored experiment must keep what it spells out, because no variable holds a result.
    let spelled_out = if written.is_empty() {
        &texts[..]
    } else {
        &texts[..written.len()]
    };
    let results = placeholders
        .into_iter()
        .filter_map(|inside| evaluate(inside, environment));
    results
        .take(MAX_DERIVED)
        .filter(|secret| !spelled_out.iter().any(|text| text.contains(&secret.value)))
        .collect()
}

fn collect_strings<'a>(value: &'a Value, texts: &mut Vec<&'a str>) {
    match value {
        Value::String(text) => texts.push(text),
        Value::Array(items) => items.iter().for_each(|item| collect_strings(item, texts)),
        Value::Object(fields) => fields.values().for_each(|field| collect_strings(field, texts)),
        _ => {}
    }
}

/// The result of the placeholder with `inside` between its braces, if that is a new secret.
fn evaluate(inside: &str, environment: &dyn Fn(&str) -> Option<String>) -> Option<Secret> {
    let template = Template::parse(&["{{", inside, "}}"].concat()).ok()?;
    let mut scope = Scope::default();
    for name in template.names() {
        if let Name::Environment(name) = name {
            scope.environment.insert(name.clone(), environment(name)?);
        }
    }
    let (name, source) = scope
        .environment
        .iter()
        .find(|(_, value)| mask(value) != **value)?;
    let bound = template.bind(&scope, Within::Text).ok()?;
    let value = bound.fixed()?;
    let masked = mask(value);
    let is_known = masked.rfind("{{") == Some(0) && masked.ends_with("}}");
    (value != source && !is_known && is_distinctive(value)).then(|| Secret {
        variable: format!("{name} | derived"),
        value: value.to_owned(),
        typed: false,
    })
}
