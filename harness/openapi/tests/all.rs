//! The tests of this crate, in one executable, and the descriptions that they share.

#![allow(clippy::unwrap_used, reason = "in a test, a panic is the report")]

mod flaws;
mod harm;
mod requests;
mod resources;

use std::time::Duration;

use serde_json::{Value, json};
use tally_openapi::{Error, Imported, Reason, Settings, Unreadable};

fn settings() -> Settings {
    Settings {
        name: "api".to_owned(),
        length: Duration::from_secs(30),
        ..Settings::default()
    }
}

fn only(selectors: &[&str]) -> Settings {
    Settings {
        only: strings(selectors),
        ..settings()
    }
}

fn strings(texts: &[&str]) -> Vec<String> {
    texts.iter().map(|text| (*text).to_owned()).collect()
}

/// An import whose experiment is valid.
struct Valid {
    imported: Imported,
    file: toml::Table,
}

fn try_import(text: &str, settings: &Settings) -> Result<Valid, Error> {
    tally_openapi::import(text, &|_| Err(Unreadable::NoFolder), settings).map(Valid::of)
}

fn import_with(description: &Value, settings: &Settings) -> Valid {
    try_import(&description.to_string(), settings).unwrap()
}

fn import(description: &Value) -> Valid {
    import_with(description, &settings())
}

impl Valid {
    fn of(imported: Imported) -> Self {
        let format = tally_config::Format::default().with_faults(tally_faults::KINDS);
        if let Err(problems) = tally_config::parse(&imported.text, &format) {
            panic!("{problems:?}\n{}", imported.text);
        }
        Self {
            file: imported.text.parse().unwrap(),
            imported,
        }
    }

    fn steps(&self, load: &str) -> &[toml::Value] {
        let mut loads = self.file["load"].as_array().unwrap().iter();
        let found = loads.find(|found| found["name"].as_str() == Some(load));
        found.unwrap_or_else(|| panic!("no `{load}`:\n{}", self.imported.text))["steps"]
            .as_array()
            .unwrap()
    }

    fn requests(&self, load: &str) -> Vec<&str> {
        self.steps(load)
            .iter()
            .map(|step| step["request"].as_str().unwrap())
            .collect()
    }

    /// The text under a dotted `key` of a step.
    fn get(&self, load: &str, step: usize, key: &str) -> &str {
        let found = key
            .split('.')
            .try_fold(&self.steps(load)[step], |table, key| table.get(key));
        found
            .unwrap_or_else(|| panic!("no `{key}`:\n{}", self.imported.text))
            .as_str()
            .unwrap()
    }

    fn reason(&self, operation: &str) -> &Reason {
        let found = self
            .imported
            .left_out
            .iter()
            .find(|left| left.operation == operation);
        &found
            .unwrap_or_else(|| panic!("{operation} is sent:\n{}", self.imported.text))
            .reason
    }
}

/// A description with the paths of all `parts`.
fn api(parts: &[Value]) -> Value {
    let paths = parts.iter().flat_map(|part| part.as_object().unwrap().clone());
    json!({ "openapi": "3.1.0", "paths": Value::Object(paths.collect()) })
}

fn content(schema: &Value) -> Value {
    json!({ "content": { "application/json": { "schema": schema } } })
}

/// An object with an `id` that the service assigns, a `name`, and these required properties.
fn item(further: Value) -> Value {
    let mut properties = further.as_object().unwrap().clone();
    properties.insert("name".to_owned(), json!({ "type": "string" }));
    properties.insert("id".to_owned(), json!({ "type": "integer", "readOnly": true }));
    json!({ "type": "object", "required": properties.keys().collect::<Vec<_>>(), "properties": properties })
}

/// The four usual operations on the items of `collection`.
fn crud(collection: &str, schema: &Value) -> Value {
    let read = json!({ "responses": { "200": content(schema) } });
    let write = json!({ "requestBody": content(schema), "responses": { "200": content(schema) } });
    json!({
        collection: { "post": write },
        format!("{collection}/{{id}}"): { "get": read, "put": write, "delete": {} },
    })
}

fn notes() -> Value {
    crud("/notes", &item(json!({})))
}
