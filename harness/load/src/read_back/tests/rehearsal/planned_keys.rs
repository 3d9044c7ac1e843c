//! The search for items of an earlier run under the keys that a load is going to write.

use serde_json::json;

use super::{CREATE, Case, EXISTS, NAMED, PRICE, acknowledged, check, flow, load, single};

/// The iteration whose key is reported if the store has an item with this price under each of `keys`.
fn reported(tables: &str, keys: &[&str], price: u32) -> Option<u32> {
    let old = json!({ "name": "old", "price": price, "copies": 1 });
    let case = keys
        .iter()
        .fold(Case::new(tables), |case, key| case.holding(key, old.clone()))
        .rehearsed();
    let table = case.table();
    assert_eq!(
        table.has_old_items,
        !table.doubts.is_empty(),
        "{:?}",
        table.doubts
    );
    let (_, rest) = table.doubts.first()?.cause.split_once("for iteration ")?;
    rest.split(' ').next()?.parse().ok()
}

fn numbered(that: &str) -> String {
    single("PUT /{{ n }}?price=1", "/{{ n }}", that)
}

#[test]
fn the_first_old_item_under_a_planned_number_is_reported() {
    let plain = numbered(EXISTS);
    let two_loads = plain.clone() + &load("other", "request = 'PUT /{{ n }}?price=1'");
    let unplanned = plain.replace("rate = '5/s'", "users = 1");
    let rows: [(_, &[&str], _); 8] = [
        (&plain, &["3", "7"], Some(3)),
        (&plain, &["9"], Some(9)),
        (&plain, &["10"], None),
        (&two_loads, &["19"], Some(19)),
        (&two_loads, &["20"], None),
        (&unplanned, &["99"], Some(99)),
        (&unplanned, &["100"], None),
        // Of 20,000 keys, every second one is read.
        (&plain.replace("5/s", "10000/s"), &["1", "3", "6"], Some(6)),
    ];
    for (tables, keys, expected) in rows {
        assert_eq!(reported(tables, keys, 1), expected, "{keys:?} {tables}");
    }
}

#[test]
fn an_old_item_matters_only_if_it_could_pass_for_the_write_or_double_it() {
    let marked = |that| single("PUT /{{ n }}?name={{ id }}&copies=1", "/{{ n }}", that);
    let priced = numbered("json('$.price') == 1");
    for (tables, price, expected) in [
        (&priced, 1, Some(3)),
        (&priced, 7, None),
        (&marked(EXISTS), 1, None),
        (&marked(NAMED), 1, None),
        (&(marked(NAMED) + "count = \"json('$.copies')\""), 1, Some(3)),
    ] {
        assert_eq!(reported(tables, &["3"], price), expected, "{tables}");
    }
}

#[test]
fn an_old_item_may_have_the_values_of_a_later_step_or_any_random_one() {
    let steps = [&CREATE.replace("name={{ id }}&", ""), PRICE];
    let fixed = flow(&steps, "json('$.price') == price")
        .replace("{{ key }}", "{{ n }}")
        .replace("set.key = '{{ id }}'", "");
    let random = fixed.replace("set.price = 1", "set.price = '{{ random(100, 999) }}'");
    for (tables, price, expected) in [
        (&fixed, 1, Some(3)),
        (&fixed, 2, Some(3)),
        (&fixed, 7, None),
        (&random, 7, Some(3)),
    ] {
        assert_eq!(reported(tables, &["3"], price), expected, "{price} {tables}");
    }
}

#[test]
fn a_check_of_deletions_expects_old_items() {
    let case = Case::new(&single("DELETE /{{ n }}", "/{{ n }}", "status == 404"))
        .holding("0", json!({}))
        .rehearsed();
    assert!(case.table().fails_for_old_item);
    assert_eq!(case.methods(), "GET GET DELETE");
    case.assert_doubts(&[]);
}

#[test]
fn keys_that_cannot_be_read_ahead_are_doubted() {
    let fetch = "name = 'fetch', request = 'POST /login', capture.key = \"json('$.token')\"";
    let tables = flow(&[fetch, &CREATE.replace("name={{ id }}&", "")], EXISTS);
    Case::new(&tables.replace("/{{ key }}", "/{{ key }}-{{ n }}"))
        .rehearsed()
        .assert_doubts(&["cannot be read before the load"]);
}

#[test]
fn each_row_is_read_once_before_the_rehearsal_writes_the_last() {
    let file = tempfile::Builder::new().suffix(".csv").tempfile().unwrap();
    std::fs::write(file.path(), "user\nann\nbob\ncy\n").unwrap();
    let keys = format!(
        "data = '{}'\nrequest = 'PUT /{{{{ row.user }}}}?price=1'",
        file.path().display()
    );
    let tables = load("shop", &keys) + &check("kept", "/{{ row.user }}", "json('$.price') == 1");

    let case = Case::new(&tables).rehearsed();
    let paths: Vec<_> = case
        .service
        .requests
        .borrow()
        .iter()
        .map(|request| request.path().to_owned())
        .collect();
    assert_eq!(
        paths,
        ["/ann", "/ann", "/bob", "/cy", "/cy", "/cy?price=1", "/cy"]
    );
    assert_eq!(reported(&tables, &["bob"], 1), Some(1));

    // If the load changes items that exist, the rehearsal's row may name none.
    let dropping = || Case::failing(&tables, "PUT", 0..99, acknowledged());
    assert!(dropping().rehearsed().refusal.is_some());
    assert_eq!(
        dropping()
            .holding("ann", json!({ "price": 7 }))
            .rehearsed()
            .refusal,
        None
    );
}
