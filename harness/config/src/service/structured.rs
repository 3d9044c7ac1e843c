//! A template that may be written as a TOML table or list, which is converted to JSON: `{ key = "{{ id }}" }` becomes
//! `{"key":"{{ id }}"}`.

use tally_request::{Template, pieces};

use super::variables::report_parse_error;
use crate::diagnose::Diagnostics;
use crate::document::{Node, Value};
use crate::keys::{CustomKind, Field, FromValue, Kind};

#[derive(Clone)]
pub(crate) struct Structured(pub(super) Template);

impl FromValue for Structured {
    const KIND: Kind = Kind::Custom(&CustomKind {
        example: "\"...\"",
        words: &[],
        tables: &[],
        schema: |_| serde_json::json!({ "type": ["string", "object", "array", "number", "boolean"] }),
    });

    fn from_value(field: &Field<'_>, diagnostics: &mut Diagnostics) -> Option<Self> {
        if !matches!(field.node.value, Value::Table(_) | Value::Array(_)) {
            return Template::from_value(field, diagnostics).map(Self);
        }
        let text = to_json(field, field.node, diagnostics)?;
        report_parse_error(Template::structured(&text), field.node, diagnostics).map(Self)
    }
}

/// Writes `node` as JSON and keeps its placeholders. The recursion is bounded, since the TOML parser allows only 80
/// levels.
fn to_json(field: &Field<'_>, node: &Node, diagnostics: &mut Diagnostics) -> Option<String> {
    Some(match &node.value {
        Value::Array(items) => {
            let items = items.iter().map(|item| to_json(field, item, diagnostics));
            format!("[{}]", items.collect::<Option<Vec<_>>>()?.join(","))
        }
        Value::Table(entries) => {
            let members = entries.iter().map(|entry| {
                Some(format!(
                    "{}:{}",
                    json_string(&entry.key),
                    to_json(field, &entry.node, diagnostics)?
                ))
            });
            format!("{{{}}}", members.collect::<Option<Vec<_>>>()?.join(","))
        }
        Value::Text { .. } => json_string(Template::from_value(&field.element(node), diagnostics)?.text()),
        // Other values, such as numbers and booleans, are written without quotes.
        _ => field
            .element(&node.coerced_to_text())
            .text(diagnostics)?
            .to_owned(),
    })
}

/// Quotes and escapes text as a JSON string, but leaves its `{{ ... }}` placeholders unchanged.
fn json_string(text: &str) -> String {
    let mut out = String::from('"');
    for piece in pieces(text) {
        if piece.is_text() {
            let quoted = serde_json::Value::from(piece.written).to_string();
            out.push_str(&quoted[1..quoted.len() - 1]);
        } else {
            out.push_str(piece.written);
        }
    }
    out + "\""
}
