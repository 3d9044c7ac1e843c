//! Which operations form a resource, and where its key and its mark are.

use serde_json::json;
use tally_openapi::Reason;

use super::{api, content, crud, import, item, notes, settings, try_import};

#[test]
fn an_item_is_created_read_updated_deleted_and_read_back() {
    let found = import(&api(&[notes()]));
    let item = "/notes/{{ note_id }}";
    let expected = [
        "POST /notes".to_owned(),
        format!("GET {item}"),
        format!("PUT {item}"),
        format!("DELETE {item}"),
    ];
    assert_eq!(found.requests("note"), expected);
    assert_eq!(found.get("note", 0, "capture.note_id"), "json('$.id')");
    for write in [0, 2] {
        assert_eq!(found.get("note", write, "set.note_mark"), "{{ text(12) }}");
        assert_eq!(found.get("note", write, "body"), r#"{"name": "{{ note_mark }}"}"#);
        assert_eq!(found.get("note", write, "effect"), "write");
    }
    assert_eq!(found.get("note", 3, "effect"), "delete");
    assert_eq!(found.steps("note")[3]["optional"].as_bool(), Some(true));
    let check = &found.file["check"][0];
    assert_eq!(check["request"].as_str().unwrap(), expected[1]);
    assert_eq!(check["that"].as_str().unwrap(), "json('$.name') == note_mark");
    assert!(found.imported.left_out.is_empty());
}

#[test]
fn parents_in_the_path_and_in_the_body_are_created_first() {
    let line = item(json!({ "product_id": { "type": "integer" }, "author": { "type": "integer" } }));
    let plain = item(json!({}));
    let others = ["/orders", "/products", "/authors"].map(|path| crud(path, &plain));
    let found = import(&api(
        &[&others[..], &[crud("/orders/{order}/lines", &line)]].concat()
    ));
    let creations: Vec<_> = found
        .requests("line")
        .into_iter()
        .filter(|line| line.starts_with("POST"))
        .collect();
    assert_eq!(
        creations,
        [
            "POST /authors",
            "POST /orders",
            "POST /products",
            "POST /orders/{{ order_id }}/lines"
        ]
    );
    assert_eq!(
        found.get("line", 6, "body"),
        r#"{"author": {{ author_id }}, "name": "{{ line_mark }}", "product_id": {{ product_id }}}"#
    );
}

#[test]
fn a_link_names_the_read_and_its_key() {
    let schema = item(json!({}));
    for (target, expression, capture) in [
        (
            json!({ "operationId": "show" }),
            "$response.body#/meta/order-no",
            r#"json('$.meta["order-no"]')"#,
        ),
        (
            json!({ "operationRef": "#/paths/~1orders~1%7Bid%7D/get" }),
            "$response.header.X-Order",
            "header('X-Order')",
        ),
    ] {
        let mut response = content(&schema);
        response["links"]["read"] = target;
        response["links"]["read"]["parameters"] = json!({ "id": expression });
        let found = import(&api(&[json!({
            "/checkout": { "post": { "requestBody": content(&schema), "responses": { "201": response } } },
            "/orders/{id}": { "get": { "operationId": "show", "responses": { "200": content(&schema) } } },
        })]));
        assert_eq!(
            found.requests("order"),
            ["POST /checkout", "GET /orders/{{ order_id }}"]
        );
        assert_eq!(found.get("order", 0, "capture.order_id"), capture);
    }
}

#[test]
fn a_shared_schema_pairs_operations_on_different_paths() {
    let repo = content(&json!({ "$ref": "#/components/schemas/Repo" }));
    let mut description = api(&[json!({
        "/user/repos": { "post": { "requestBody": repo, "responses": { "201": repo } } },
        "/repos/{owner}/{repo}": { "get": { "responses": { "200": repo } } },
    })]);
    let owner = json!({ "readOnly": true, "properties": { "id": {}, "login": {} } });
    description["components"]["schemas"]["Repo"] = item(json!({ "owner": owner }));
    let found = import(&description);
    assert_eq!(
        found.requests("repo")[1],
        "GET /repos/{{ repo_by_owner }}/{{ repo_key }}"
    );
    assert_eq!(
        found.get("repo", 0, "capture.repo_by_owner"),
        "json('$.owner.login')"
    );
    assert_eq!(found.get("repo", 0, "body"), r#"{"name": "{{ repo_key }}"}"#);
}

#[test]
fn an_open_object_in_an_envelope_gets_a_field_for_the_mark() {
    let schema = json!({ "properties": { "data": { "type": "object", "additionalProperties": {} } } });
    let found = import(&api(&[crud("/records", &schema)]));
    assert_eq!(
        found.get("record", 0, "body"),
        r#"{"data": {"tally_mark": "{{ record_mark }}"}}"#
    );
    assert_eq!(found.get("record", 0, "capture.record_id"), "json('$.data.id')");
    assert_eq!(
        found.get("record", 1, "check"),
        "json('$.data.tally_mark') == record_mark"
    );
}

#[test]
fn a_put_creates_under_a_new_key_but_never_under_a_number() {
    let store = |key_type: &str| {
        import(&api(&[json!({ "/values/{key}": {
            "parameters": [{ "name": "key", "in": "path", "schema": { "type": key_type } }],
            "put": { "requestBody": { "content": { "text/plain": {} } }, "responses": { "201": {} } },
            "get": {},
        } })]))
    };
    let found = store("string");
    assert_eq!(found.get("value", 0, "set.value_key"), "{{ text(12) }}");
    assert_eq!(found.get("value", 0, "body"), "{{ value_mark }}");
    assert_eq!(found.get("value", 1, "check"), "body contains value_mark");
    assert_eq!(
        store("integer").reason("PUT /values/{key}"),
        &Reason::NoKey("key".to_owned())
    );
}

#[test]
fn swagger_in_yaml_has_forms_a_base_path_and_a_location() {
    let text = "
swagger: 2.0
host: localhost:8000
basePath: /v2/
paths:
  /cities:
    post:
      parameters:
        - {name: Title, in: formData, type: string}
        - {name: country, in: formData, type: string, required: true, enum: [NO, SE]}
      responses:
        201: {headers: {Location: {type: string}}}
  /cities/{id}:
    get:
      responses:
        200: {schema: {properties: {title: {type: string}}}}
";
    let found = try_import(text, &settings()).unwrap();
    assert_eq!(
        found.file["target"]["url"].as_str(),
        Some("http://localhost:8000")
    );
    assert_eq!(found.requests("city")[0], "POST /v2/cities");
    assert_eq!(found.get("city", 0, "form.country"), "NO");
    assert_eq!(found.get("city", 0, "form.Title"), "{{ city_mark }}");
    assert!(
        found
            .get("city", 0, "capture.city_id")
            .starts_with("header('location') matches")
    );
    assert_eq!(found.get("city", 1, "check"), "json('$.title') == city_mark");
}

#[test]
fn a_key_in_the_path_of_a_creation_is_its_mark() {
    let read = json!({ "responses": { "200": content(&item(json!({}))) } });
    let found = import(&api(&[json!({
        "/groups": { "post": { "summary": "Create several groups" } },
        "/groups/{name}": { "get": read, "post": { "summary": "Create a group" } },
    })]));
    assert_eq!(found.requests("group")[0], "POST /groups/{{ group_key }}");
    assert_eq!(found.get("group", 1, "check"), "json('$.name') == group_key");
}

#[test]
fn an_item_may_be_read_under_the_singular_of_its_collection() {
    let time = json!({ "type": "string", "format": "date-time" });
    let schema =
        item(json!({ "startsAt": time, "endsAt": time, "note": { "type": "integer", "minimum": 0 } }));
    let response = json!({ "200": content(&schema) });
    let found = import(&api(&[
        notes(),
        json!({
            "/silences": { "post": { "requestBody": content(&schema), "responses": response } },
            "/silence/{id}": { "get": { "responses": response } },
        }),
    ]));
    // Its `note` is an amount, so no note is created for it.
    assert_eq!(
        found.requests("silence"),
        ["POST /silences", "GET /silence/{{ silence_id }}"]
    );
    let body = found.get("silence", 0, "body");
    assert!(
        body.contains(r#""endsAt": "{{ now + 1d }}""#) && body.contains(r#""startsAt": "{{ now }}""#),
        "{body}"
    );
}
