//! An experiment changes only what its own iteration created, unless the user names an operation.

use serde_json::{Value, json};
use tally_openapi::{Error, Reason, Settings};

use super::{api, crud, import, import_with, item, notes, only, settings, strings, try_import};

/// Notes, and operations that could hurt.
fn risky() -> Value {
    let others = json!({
        "/notes/{id}/publish": { "post": { "tags": ["Admin"] } },
        "/shutdown": { "post": { "operationId": "halt", "tags": ["Admin"] } },
        "/me/password": { "put": { "tags": ["Admin"] } },
        "/logs": { "delete": { "tags": ["Admin"] }, "get": { "tags": ["Admin"] } },
        "/deleteAll": { "get": { "tags": ["Admin"] } },
        "/users/{id}": { "delete": { "parameters": [{ "name": "id", "in": "path", "example": 1 }] } },
    });
    api(&[notes(), others, crud("/webhooks", &item(json!({})))])
}

#[test]
fn other_writes_are_left_out_even_if_their_tag_or_path_is_chosen() {
    for settings in [settings(), only(&["/"]), only(&["admin", "DELETE", "POST"])] {
        let found = import_with(&risky(), &settings);
        for operation in [
            "POST /notes/{id}/publish",
            "POST /shutdown",
            "PUT /me/password",
            "DELETE /logs",
            "GET /deleteAll",
            "DELETE /users/{id}",
        ] {
            assert_eq!(found.reason(operation), &Reason::MayHarm, "{operation}");
            assert!(found.imported.text.contains(&format!("\n#   {operation}\n")));
        }
        assert_eq!(found.reason("POST /webhooks"), &Reason::Sensitive);
        assert_eq!(found.imported.resources, ["note"]);
    }
}

#[test]
fn a_named_write_is_sent_to_an_own_item_or_to_one_that_the_user_names() {
    let named = [
        "halt",
        "POST /notes/{note}/publish",
        "DELETE /users/{id}",
        "POST /webhooks",
    ];
    let found = import_with(&risky(), &only(&named));
    assert_eq!(found.requests("call-halt"), ["POST /shutdown"]);
    assert_eq!(
        found.requests("call-post-notes-id-publish"),
        [
            "POST /notes",
            "GET /notes/{{ note_id }}",
            "POST /notes/{{ note_id }}/publish"
        ]
    );
    assert_eq!(
        found.requests("call-delete-users-id"),
        ["DELETE /users/{{ env.API_ID }}"]
    );
    assert_eq!(found.requests("webhook").len(), 2);
}

/// A key may be inferred wrongly, and then be that of somebody else's item.
#[test]
fn no_key_is_used_before_a_read_has_shown_the_mark() {
    let found = import(&api(&[notes(), crud("/notes/{note}/tags", &item(json!({})))]));
    for (step, noun) in [(1, "note"), (3, "tag")] {
        assert!(found.requests("tag")[step].starts_with("GET "));
        assert_eq!(
            found.get("tag", step, "check"),
            format!("json('$.name') == {noun}_mark")
        );
    }
    assert!(!found.imported.text.contains("on_failure"));

    let counter = json!({ "properties": { "id": { "type": "integer" }, "code": { "type": "string", "maxLength": 3 } } });
    let found = import(&api(&[notes(), crud("/counters", &counter)]));
    assert_eq!(found.reason("POST /counters"), &Reason::NoMark);
    assert_eq!(found.reason("DELETE /counters/{id}"), &Reason::NoItem);
}

/// A service may overwrite the item that has the example's id or name, or book something on the example's account.
#[test]
fn an_example_supplies_no_id_name_or_reference() {
    let text = json!({ "type": "string" });
    let schema = json!({
        "required": ["from_account"],
        "properties": { "id": {}, "owner_id": {}, "sku": text, "note": text, "from_account": text, "password": text, "color": text },
        "example": { "id": 7, "owner_id": 7, "sku": "A7", "from_account": "A7", "password": "A7", "color": "red" },
    });
    let found = import(&api(&[
        crud("/payments", &schema),
        crud("/accounts", &item(json!({}))),
    ]));
    assert_eq!(
        found.get("payment", 2, "body"),
        r#"{"color": "red", "from_account": "{{ account_id }}", "note": "{{ payment_mark }}", "sku": "{{ text(12) }}"}"#
    );
}

#[test]
fn a_post_that_is_called_an_update_creates_nothing() {
    let mut description = api(&[notes()]);
    description["paths"]["/notes"]["post"]["summary"] = json!("Replace all notes");
    assert_eq!(import(&description).reason("POST /notes"), &Reason::MayHarm);
}

#[test]
fn who_chooses_only_reads_gets_no_write() {
    let found = import_with(&api(&[notes()]), &only(&["GET"]));
    assert_eq!(found.requests("reads"), ["GET /notes/{{ env.API_ID }}"]);
    assert_eq!(found.imported.operations, 1);
}

#[test]
fn a_skipped_operation_is_not_sent_even_as_a_parent() {
    let description = api(&[notes(), crud("/notes/{note}/tags", &item(json!({})))]);
    let skip = strings(&["POST /notes", "DELETE"]);
    let found = import_with(&description, &Settings { skip, ..settings() });
    assert_eq!(found.requests("tag")[0], "POST /notes/{{ env.API_NOTE }}/tags");
    assert_eq!(found.imported.operations, 3);
}

#[test]
fn a_choice_that_yields_nothing_is_an_error() {
    let error = |selector| {
        try_import(&risky().to_string(), &only(&[selector]))
            .err()
            .unwrap()
    };
    assert_eq!(error("/note"), Error::NoMatch("/note".to_owned()));
    assert!(matches!(error("/shutdown"), Error::NothingToSend(left) if left.reason == Reason::MayHarm));
}
