//! The JSON Schema of the experiment file, generated from the declarations of its keys.

use serde_json::{Map, Value, json};

use crate::Format;
use crate::keys::{Key, Kind, MAX_COUNT, RESERVED_NAMES, Section, Word};
use crate::read::FileKeys;

/// The JSON Schema (draft 2020-12), for editors.
pub fn schema(format: &Format) -> Value {
    let mut schema = schema_of_table(FileKeys::SECTION, format);
    schema["$schema"] = json!("https://json-schema.org/draft/2020-12/schema");
    schema["title"] = json!("Tally experiment");
    schema
}

fn schema_of_table(section: &Section, format: &Format) -> Value {
    let mut properties = Map::new();
    let mut required = Vec::new();
    for key in section.all_keys(&format.additions) {
        let mut property = schema_of_kind(&key.kind, format);
        if key.required {
            required.push(key.name);
        }
        property["description"] = json!(description(&key, format));
        if let Some(default) = key
            .default
            .and_then(|default| default.parse::<toml::Value>().ok())
        {
            property["default"] = json!(default);
        }
        properties.insert(key.name.to_owned(), property);
    }
    json!({ "type": "object", "additionalProperties": false, "properties": properties, "required": required })
}

/// The text that editors show: the help of the key and of each of its values.
fn description(key: &Key, format: &Format) -> String {
    let metrics = format
        .metrics()
        .into_iter()
        .map(|metric| (metric.name(), metric.help()));
    let words: Vec<Word> = match key.kind {
        Kind::Condition => metrics.collect(),
        _ => key.kind.words().to_vec(),
    };
    let words = words.iter().map(|(name, help)| format!("\n- `{name}`: {help}"));
    std::iter::once(key.help.to_owned()).chain(words).collect()
}

fn schema_of_kind(kind: &Kind, format: &Format) -> Value {
    let string_matching = |pattern: &str| json!({ "type": "string", "pattern": pattern });
    let nested = |kind| schema_of_kind(&kind, format);
    let scalar = json!({ "type": ["string", "number", "boolean"] });

    match kind {
        Kind::Text | Kind::Condition => json!({ "type": "string" }),
        Kind::Name => string_matching("^[A-Za-z0-9-]{1,40}$"),
        Kind::Label => json!({ "type": "string", "minLength": 1, "maxLength": 100 }),
        Kind::Values => json!({ "type": "object", "additionalProperties": {} }),
        Kind::Folder => {
            json!({ "type": "string", "pattern": "^[A-Za-z0-9][A-Za-z0-9-]{0,39}$", "not": { "enum": RESERVED_NAMES } })
        }
        Kind::Integer { min, max } => json!({ "type": "integer", "minimum": min, "maximum": max }),
        Kind::Number { min, max } => json!({ "type": "number", "minimum": min, "maximum": max }),
        Kind::Flag => json!({ "type": "boolean" }),
        Kind::Duration { .. } => string_matching("^([0-9]+(\\.[0-9]+)?(ns|us|ms|s|m|h))+$"),
        Kind::Rate => string_matching("^[0-9]+(\\.[0-9]+)?/(s|m|h)$"),
        Kind::Size { .. } => string_matching("^[0-9]+(\\.[0-9]+)?(B|kB|MB|GB|KiB|MiB|GiB)$"),
        Kind::Choice { of, .. } => {
            json!({ "enum": of.iter().map(|(name, _)| name).collect::<Vec<_>>() })
        }
        Kind::OneOf(numbers) => json!({ "enum": numbers }),
        Kind::Counts => {
            json!({ "type": "array", "minItems": 1, "items": nested(Kind::integer(0, MAX_COUNT.into())) })
        }
        Kind::Names => {
            json!({ "oneOf": [nested(Kind::Name), { "type": "array", "minItems": 1, "items": nested(Kind::Name) }] })
        }
        Kind::Texts => json!({ "type": "array", "items": scalar }),
        Kind::Pairs => json!({ "type": "object", "additionalProperties": scalar }),
        Kind::Headers => {
            json!({ "type": "object", "additionalProperties": { "oneOf": [scalar, nested(Kind::Texts)] } })
        }
        Kind::Changes => {
            let keys = FileKeys::SECTION
                .all_keys(&format.additions)
                .iter()
                .map(|key| key.name)
                .collect::<Vec<_>>();
            json!({ "type": "object", "propertyNames": { "enum": keys }, "additionalProperties": {} })
        }
        Kind::Arms => json!({ "oneOf": [
            nested(Kind::Texts),
            { "type": "object", "propertyNames": string_matching("^[A-Za-z0-9_-]{1,40}$"), "additionalProperties": nested(Kind::Changes) },
        ] }),
        Kind::Table(section) | Kind::Flat(section) => schema_of_table(section, format),
        Kind::Tables(section) => json!({ "type": "array", "items": schema_of_table(section, format) }),
        Kind::Custom(custom) => {
            let table_schemas: Vec<_> = custom
                .tables
                .iter()
                .map(|section| schema_of_table(section, format))
                .collect();
            (custom.schema)(&table_schemas)
        }
    }
}
