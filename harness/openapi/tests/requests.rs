//! The values, the credentials and the address of requests.

use serde_json::{Value, json};
use tally_openapi::{Amount, Error, Reason, Settings};

use super::{api, crud, import, import_with, item, notes, settings, strings, try_import};

#[test]
fn values_satisfy_their_schemas_and_prefer_valid_examples() {
    for (schema, expected) in [
        (json!({ "type": "string", "example": "red" }), r#""red""#),
        (
            json!({ "type": "string", "example": 5, "default": "blue" }),
            r#""blue""#,
        ),
        (
            json!({ "type": "string", "example": "c", "enum": ["a", "b"] }),
            r#""a""#,
        ),
        (
            json!({ "type": ["null", "string"], "format": "date" }),
            r#""{{ now.date }}""#,
        ),
        (
            json!({ "type": "string", "format": "email", "example": "ann@shop.test" }),
            r#""{{ text(12) }}@example.com""#,
        ),
        (
            json!({ "type": "string", "minLength": 20 }),
            r#""{{ text(20) }}""#,
        ),
        (
            json!({ "type": "string", "pattern": "^N-\\d{4}$", "example": "x" }),
            r#""N-{{ text(4, '0123456789') }}""#,
        ),
        (
            json!({ "type": "integer", "example": 0, "minimum": 5, "exclusiveMinimum": true }),
            "6",
        ),
        (
            json!({ "type": "integer", "exclusiveMinimum": 10, "multipleOf": 5 }),
            "15",
        ),
        (
            json!({ "type": "number", "exclusiveMinimum": 0, "exclusiveMaximum": 1 }),
            "0.5",
        ),
        (
            json!({ "anyOf": [{ "type": "null" }, { "type": "boolean" }] }),
            "false",
        ),
        (
            json!({ "type": "array", "minItems": 2, "items": { "const": 3 } }),
            "[3, 3]",
        ),
        (
            json!({ "allOf": [{ "required": ["b"] }, { "properties": { "b": { "const": 1 }, "c": {} } }] }),
            r#"{"b": 1}"#,
        ),
    ] {
        let found = import(&api(&[crud("/notes", &item(json!({ "a": schema })))]));
        let expected = format!(r#"{{"a": {expected}, "name": "{{{{ note_mark }}}}"}}"#);
        assert_eq!(found.get("note", 0, "body"), expected, "{schema}");
    }
    let schema = item(json!({ "a": { "type": "string", "pattern": "^(?=.*[A-Z]).+$" } }));
    assert_eq!(
        import(&api(&[crud("/notes", &schema)])).reason("POST /notes"),
        &Reason::NoValue("a".to_owned())
    );
}

fn secured(scheme: Value) -> Value {
    let mut description = api(&[notes()]);
    description["security"] = json!([{ "session": [] }, { "main": [] }]);
    let session = json!({ "type": "apiKey", "in": "cookie", "name": "sid" });
    description["components"]["securitySchemes"] = json!({ "main": scheme, "session": session });
    description
}

#[test]
fn credentials_become_variables() {
    for (scheme, header, value) in [
        (
            json!({ "type": "http", "scheme": "Bearer" }),
            "authorization",
            "Bearer {{ env.API_TOKEN }}",
        ),
        (
            json!({ "type": "oauth2" }),
            "authorization",
            "Bearer {{ env.API_TOKEN }}",
        ),
        (
            json!({ "type": "http", "scheme": "basic" }),
            "authorization",
            "Basic {{ env.API_LOGIN | base64 }}",
        ),
        (
            json!({ "type": "apiKey", "in": "header", "name": "X-API-Key" }),
            "x-api-key",
            "{{ env.API_KEY }}",
        ),
        // A description cannot ask for a variable that the user has for something else.
        (
            json!({ "type": "apiKey", "in": "header", "name": "CI_TOKEN" }),
            "ci_token",
            "{{ env.API_CI_TOKEN }}",
        ),
        (json!({ "type": "mutualTLS" }), "cookie", "sid={{ env.API_SID }}"),
    ] {
        let found = import(&secured(scheme));
        assert_eq!(found.file["target"]["headers"][header].as_str(), Some(value));
        let variables: Vec<_> = found.imported.variables.keys().collect();
        assert!(
            variables.len() == 1 && value.contains(variables[0]),
            "{variables:?}"
        );
    }
    let found = import(&secured(
        json!({ "type": "apiKey", "in": "query", "name": "key" }),
    ));
    assert_eq!(
        found.file["check"][0]["request"].as_str(),
        Some("GET /notes/{{ note_id }}?key={{ env.API_KEY }}")
    );
}

#[test]
fn a_credential_of_the_user_replaces_those_of_the_description() {
    let headers = vec![("Authorization".to_owned(), "Token {{ env.MINE }}".to_owned())];
    let found = import_with(
        &secured(json!({ "type": "mutualTLS" })),
        &Settings {
            headers,
            ..settings()
        },
    );
    assert_eq!(
        found.file["target"]["headers"].to_string(),
        r#"{ authorization = "Token {{ env.MINE }}" }"#
    );
    assert!(found.imported.variables.is_empty());
}

#[test]
fn the_address_comes_from_the_user_the_download_or_the_description() {
    let mut description = api(&[notes()]);
    description["servers"] =
        json!([{ "url": "https://shop.example/{v}", "variables": { "v": { "default": "v1" } } }]);
    let local = || Some("http://127.0.0.1:81".to_owned());
    for (settings, url, request) in [
        (settings(), "https://shop.example", "POST /v1/notes"),
        (
            Settings {
                served_by: local(),
                ..settings()
            },
            "http://127.0.0.1:81",
            "POST /v1/notes",
        ),
        (
            Settings {
                served_by: local(),
                url: Some("http://[::1]:82/v2/".to_owned()),
                ..settings()
            },
            "http://[::1]:82",
            "POST /v2/notes",
        ),
    ] {
        let found = import_with(&description, &settings);
        assert_eq!(
            (
                found.file["target"]["url"].as_str().unwrap(),
                found.requests("note")[0]
            ),
            (url, request)
        );
        assert!(!found.file.contains_key("safety") && !found.file.contains_key("fault"));
    }
    assert!(import(&api(&[notes()])).imported.lacks_url);

    // The load would go to the description's server, and the kill to the command.
    let command = strings(&["./server"]);
    let refused = try_import(
        &description.to_string(),
        &Settings {
            command,
            ..settings()
        },
    );
    assert_eq!(refused.err(), Some(Error::NoPort));
}

#[test]
fn a_command_adds_a_kill_and_a_rate_is_shared_by_the_requests() {
    let settings = Settings {
        command: strings(&["./server", "{{ port }}"]),
        amount: Amount::Rate(26.0),
        ..settings()
    };
    let found = import_with(&api(&[notes(), crud("/tags", &item(json!({})))]), &settings);
    assert!(!found.file.contains_key("target"));
    let fault = &found.file["fault"][0];
    assert_eq!(
        (fault["kind"].as_str(), fault["at"].as_str()),
        (Some("kill"), Some("15s"))
    );
    assert_eq!(
        found.file["expect"][0]["that"].as_str(),
        Some("lost == 0 && wrong == 0")
    );
    // Two loads, each with three requests and a quarter of a deletion.
    assert_eq!(found.file["load"][1]["rate"].as_str(), Some("4/s"));
    assert_eq!(found.file["load"][1]["pattern"].as_str(), Some("poisson"));
}

#[test]
fn a_kill_needs_a_read_back_unless_only_reads_are_wanted() {
    let description = api(&[json!({ "/jobs": { "get": {}, "post": {} } })]).to_string();
    let with = |only: &[&str]| Settings {
        command: strings(&["./server", "{{ port }}"]),
        only: strings(only),
        ..settings()
    };
    for only in [&[][..], &["POST /jobs"]] {
        assert_eq!(
            try_import(&description, &with(only)).err(),
            Some(Error::NoReadBack)
        );
    }
    assert!(try_import(&description, &with(&["GET"])).is_ok());
}
