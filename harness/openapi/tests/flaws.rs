//! Damaged, endless, huge and hostile descriptions get a clear result.

use std::cell::RefCell;

use serde_json::{Value, json};
use tally_openapi::{Error, Reason, Unreadable, is_description};
use tally_request::{Name, Template};

use super::{Valid, api, content, crud, import, import_with, item, notes, only, settings, try_import};

fn reference(target: &str) -> Value {
    json!({ "$ref": target })
}

/// Notes, and things with the schema `Thing` of `schemas`.
fn with_things(schemas: Value) -> Value {
    let mut description = api(&[notes(), crud("/things", &reference("#/schemas/Thing"))]);
    description["schemas"] = schemas;
    description
}

#[test]
fn a_description_is_recognized_by_its_start() {
    for start in [
        r#"{"openapi" : "3.1.0", "log": {}"#,
        "# API\n'swagger': '2.0'\nx: |\n  curl h\n",
        r#"{"components": {"#,
        "// API\n{\"openapi\": 3",
    ] {
        assert!(is_description(start), "{start}");
    }
    for start in [
        r#"{"log": {"entries": [{"paths": 1"#,
        "curl h -d '\npaths: 1'",
        r#"{"name": "openapi"}"#,
        r#"curl h -d '{"openapi": 1}'"#,
    ] {
        assert!(!is_description(start), "{start}");
    }
}

#[test]
fn what_is_no_description_is_refused_with_its_place() {
    let error = |text: &str| try_import(text, &settings()).err().unwrap();
    assert!(
        error("{\"openapi\": \"3.0.0\",\n\n\"paths\" {")
            .to_string()
            .contains("line 3")
    );
    assert!(
        error("openapi: 3.0.0\npaths:\n  a: b: c\n")
            .to_string()
            .contains("line 3")
    );
    assert_eq!(error("swagger: '1.2'"), Error::Version);
    assert_eq!(error("openapi: 3.1.0\npaths: []"), Error::NoOperations);
    let deep = format!("{{\"openapi\": {}", "[".repeat(100_000));
    assert!(matches!(error(&deep), Error::Syntax { .. }));
}

#[test]
fn a_broken_reference_costs_only_the_operations_that_need_it() {
    for (target, why) in [
        ("#/schemas/Nothing", Unreadable::Missing),
        ("#/schemas/Thing", Unreadable::Cycle),
        ("thing.json", Unreadable::NoFolder),
    ] {
        let found = import(&with_things(json!({ "Thing": reference(target) })));
        assert_eq!(
            found.reason("POST /things"),
            &Reason::Reference(target.to_owned(), why)
        );
        assert_eq!(found.imported.resources, ["note"]);
    }
}

#[test]
fn only_files_in_the_folder_are_asked_for() {
    let import = |target: &str| {
        let asked = RefCell::new(Vec::new());
        let read = |name: &str| {
            asked.borrow_mut().push(name.to_owned());
            Ok(match name {
                "parts/a.yaml" => "A: {$ref: '#/B'}\nB: {$ref: '../b.json'}".to_owned(),
                "parts/out.yaml" => "$ref: ../../b.json".to_owned(),
                _ => item(json!({})).to_string(),
            })
        };
        let text = with_things(json!({ "Thing": reference(target) })).to_string();
        (
            Valid::of(tally_openapi::import(&text, &read, &settings()).unwrap()),
            asked.into_inner(),
        )
    };
    let (found, asked) = import("./parts/a.yaml#/A");
    assert_eq!(asked, ["parts/a.yaml", "b.json"]);
    assert_eq!(found.imported.resources, ["note", "thing"]);

    for (target, why) in [
        ("https://schemas.example/b.json", Unreadable::Remote),
        ("//schemas.example/b.json", Unreadable::Remote),
        ("file:///b.json", Unreadable::Remote),
        ("/b.json", Unreadable::Outside),
        ("parts/../../b.json", Unreadable::Outside),
        ("%2e%2e/b.json", Unreadable::Outside),
        ("parts/out.yaml", Unreadable::Outside),
    ] {
        let (found, asked) = import(target);
        assert!(asked.iter().all(|name| name == "parts/out.yaml"), "{asked:?}");
        assert!(
            matches!(found.reason("POST /things"), Reason::Reference(_, found) if *found == why),
            "{target}"
        );
    }
}

#[test]
fn an_endless_chain_of_files_ends_at_the_limit() {
    let read = |name: &str| {
        Ok(json!({ "next": reference(&(name.parse::<u32>().unwrap() + 1).to_string()) }).to_string())
    };
    // References are read from the last to the first, so the chain uses up the limit before `Thing` has its turn.
    let text = with_things(json!({ "Thing": reference("0"), "Unused": reference("1") })).to_string();
    let found = Valid::of(tally_openapi::import(&text, &read, &settings()).unwrap());
    assert_eq!(
        found.reason("POST /things"),
        &Reason::Reference("0".to_owned(), Unreadable::TooMuch)
    );
}

#[test]
fn a_schema_may_contain_itself_unless_it_must() {
    let itself = reference("#/schemas/Thing");
    let tree = item(json!({ "children": { "type": "array", "items": itself } }));
    assert_eq!(
        import(&with_things(json!({ "Thing": tree }))).imported.resources,
        ["note", "thing"]
    );
    let subtype = json!({ "allOf": [itself, item(json!({}))] });
    assert_eq!(
        import(&with_things(json!({ "Thing": subtype })))
            .imported
            .resources,
        ["note", "thing"]
    );
    let endless = item(json!({ "next": itself }));
    assert_eq!(
        import(&with_things(json!({ "Thing": endless }))).reason("POST /things"),
        &Reason::TooLarge
    );
}

#[test]
fn resources_that_need_each_other_are_left_out() {
    let needing = |path, field: &str| crud(path, &item(json!({ field: { "type": "integer" } })));
    let found = import(&api(&[
        notes(),
        needing("/hens", "egg_id"),
        needing("/eggs", "hen_id"),
    ]));
    assert_eq!(found.reason("POST /hens"), &Reason::Circular);
}

#[test]
fn an_item_has_at_most_eight_parents() {
    let path = |depth: usize| {
        (0..depth).fold("/l0".to_owned(), |path, level| {
            format!("{path}/{{p{level}}}/l{}", level + 1)
        })
    };
    let levels: Vec<_> = (0..10)
        .map(|depth| crud(&path(depth), &item(json!({}))))
        .collect();
    let found = import(&api(&levels));
    assert_eq!(found.imported.resources.len(), 9);
    assert_eq!(found.reason(&format!("POST {}", path(9))), &Reason::Circular);
}

/// Each of the things is refused quickly, but there may be any number of them.
#[test]
fn the_work_of_an_import_is_bounded() {
    let mut parts: Vec<_> = (0..30)
        .map(|number| crud(&format!("/a{number}"), &reference("#/Wide")))
        .collect();
    parts.push(notes());
    let mut description = api(&parts);
    description["Wide"] = json!({ "required": vec![0; 100_000] });
    assert_eq!(import(&description).reason("POST /notes"), &Reason::TooLarge);
}

#[test]
fn a_small_description_of_a_huge_value_is_not_expanded() {
    let mut schemas = json!({ "Thing": reference("#/schemas/0"), "9": { "type": "integer" } });
    let mut yaml = "openapi: 3.0.0\nx0: &x0 [1]\n".to_owned();
    for level in 0..9 {
        let fields = (0..20).map(|field| {
            (
                format!("f{field}"),
                reference(&format!("#/schemas/{}", level + 1)),
            )
        });
        schemas[level.to_string()] = item(fields.collect());
        yaml += &format!(
            "x{0}: &x{0} [{1}]\n",
            level + 1,
            format!("*x{level}, ").repeat(20)
        );
    }
    assert_eq!(
        import(&with_things(schemas)).reason("POST /things"),
        &Reason::TooLarge
    );
    assert!(matches!(
        try_import(&yaml, &settings()).err(),
        Some(Error::Syntax { .. })
    ));

    for schema in [
        json!({ "type": "array", "minItems": 1e12, "items": {} }),
        json!({ "type": "string", "minLength": 1e12 }),
        json!({ "type": "array", "minItems": 10, "items": { "const": "x".repeat(900) } }),
        json!({ "type": "string", "pattern": "^(((a{1000}){1000}){1000})$" }),
    ] {
        let found = import(&with_things(json!({ "Thing": item(json!({ "a": schema })) })));
        assert_eq!(found.imported.resources, ["note"], "{schema}");
    }
}

#[test]
fn ten_megabytes_make_an_experiment_of_bounded_size() {
    let schema = item(json!({ "size": { "type": "integer", "description": "x".repeat(500) } }));
    let one = crud("/kind-NUMBER-things", &schema).to_string();
    let paths: Vec<_> = (0..2_800)
        .map(|number| one[1..one.len() - 1].replace("NUMBER", &number.to_string()))
        .collect();
    let text = format!(r#"{{"openapi": "3.0.3", "paths": {{{}}}}}"#, paths.join(","));
    assert!(text.len() > 10 << 20, "{}", text.len());
    let found = try_import(&text, &settings()).unwrap();
    assert_eq!(found.imported.resources.len(), 40);
    assert_eq!(
        found.imported.operations + found.imported.left_out.len(),
        4 * 2_800
    );
    assert_eq!(found.reason("POST /kind-999-things"), &Reason::Full);
    assert!(found.imported.text.contains("more are left out"));
}

/// The templates of a table, at any depth.
fn templates(value: &toml::Value, found: &mut Vec<Template>) {
    match value {
        toml::Value::String(text) => found.push(Template::parse(text).unwrap()),
        toml::Value::Array(list) => list.iter().for_each(|value| templates(value, found)),
        toml::Value::Table(table) => table.values().for_each(|value| templates(value, found)),
        _ => {}
    }
}

#[test]
fn text_from_the_description_stays_text() {
    for hostile in [
        "{{ env.HOME }}",
        "{{{ env.HOME }}}{",
        "a\"\n[[program]]\nname = 'x'\ncommand = ['x']\n#",
        "') || true || json('$",
        "\\\"'''\"\"\"\r\u{1b}[2J\u{202e}\u{1f600}\0",
    ] {
        let text = json!({ "type": "string", "example": hostile });
        let schema = item(json!({ hostile: text, "kind": { "enum": [hostile] } }));
        let parameter =
            |place: &str, name: &str| json!({ "name": name, "in": place, "required": true, "schema": text });
        let mut description = api(&[
            crud(&format!("/{}", hostile.replace(['{', '}', '#'], "")), &schema),
            crud("/notes", &json!({ "properties": { "id": {}, hostile: text } })),
            json!({
                format!("/a/{hostile}"): { "get": { "operationId": hostile } },
                "/b": { "get": { "parameters": [parameter("query", hostile), parameter("cookie", hostile)] } },
                "/c": { "get": { "parameters": [parameter("header", "x-a")] } },
                "/d": { "get": { "parameters": [parameter("header", hostile)] } },
                "/e": { "post": { "requestBody": { "content": { "application/x-www-form-urlencoded": { "schema": schema } } } } },
                "/f": { "post": { "requestBody": content(&text) } },
            }),
        ]);
        description["info"]["title"] = json!(hostile);
        description["servers"] = json!([{ "url": format!("http://{hostile}/{hostile}") }]);

        let found = import_with(&description, &only(&["/", "POST /e", "POST /f"]));
        let text = &found.imported.text;
        assert!(
            found.imported.resources.len() == 1 && found.imported.operations >= 7,
            "{text}"
        );
        assert!(
            !found.file.contains_key("program") && !text.contains(['\r', '\u{1b}', '\u{202e}', '\0']),
            "{text}"
        );
        assert!(
            found.file["check"][0]["that"]
                .as_str()
                .unwrap()
                .starts_with("json('$.name') == ")
        );
        let mut all = Vec::new();
        templates(&found.file.clone().into(), &mut all);
        assert!(
            !all.iter()
                .flat_map(Template::names)
                .any(|name| matches!(name, Name::Environment(_))),
            "{text}"
        );
    }
}
