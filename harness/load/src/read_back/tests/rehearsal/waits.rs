//! How long the rehearsal waits for a change, and when it logs in again.

use std::time::Duration;

use super::{
    CREATE, Case, DELETE, LOOK, NAMED, PAY, PRICE, PRICED, RENAME, Reply, acknowledged, flow, flow_with,
    undeclared,
};

const LOGIN: &str =
    "headers.token = '{{ token }}'\nlogin = { request = 'POST /login', capture.token = \"json('$.token')\" }";
const SLOW_DELETE: &str = "name = 'delete', request = 'DELETE /{{ key }}?slow'";

#[test]
fn a_declared_change_is_awaited_and_its_delay_noted() {
    let slow = |step: &str| step.replace('?', "?slow&");
    let slow_delete = format!("{SLOW_DELETE}, effect = 'delete'");
    for (steps, delay_ms) in [
        ([CREATE, PRICE, DELETE], 0..1),
        ([&slow(CREATE), PRICE, DELETE], 500..700),
        ([CREATE, &slow(PRICE), DELETE], 500..700),
        ([CREATE, &slow(&undeclared(PRICE)), DELETE], 500..700),
        ([CREATE, PRICE, &slow_delete], 500..700),
    ] {
        let case = Case::new(&flow(&steps, PRICED)).rehearsed();
        assert_eq!(
            case.changes(),
            "create=Write price=Update delete=Delete",
            "{steps:?}"
        );
        assert!(
            delay_ms.contains(&case.check().rehearsed_delay().as_millis()),
            "{steps:?}"
        );
        assert!(
            case.elapsed_ms() < 700 && case.table().slow_steps.is_empty(),
            "{steps:?}"
        );
    }
}

#[test]
fn a_write_that_never_shows_gets_the_full_wait_only_once() {
    let case = Case::failing(&flow(&[CREATE], NAMED), "PUT", 0..99, acknowledged()).rehearsed();
    assert_eq!(case.elapsed_ms() / 100, 30 + 4 * 2);
    assert_eq!(case.table().slow_steps, [0].into());
    assert_eq!(case.check().rehearsed_delay(), Duration::from_secs(3));

    let update = Case::failing(&flow(&[CREATE, PRICE], PRICED), "PATCH", 0..99, acknowledged()).rehearsed();
    assert_eq!(update.table().slow_steps, [1].into());
    assert_eq!(update.check().rehearsed_delay(), Duration::ZERO);
}

#[test]
fn an_undeclared_change_is_awaited_only_if_the_service_may_lag() {
    let tables = flow(&[CREATE, SLOW_DELETE], NAMED);
    let accepts = Case::with(&tables, |store, request| {
        store.answer(request);
        (request.method() == "DELETE").then(|| Reply::new(202, ""))
    });
    for (case, expected) in [
        (Case::new(&tables), "Unchanged"),
        (Case::new(&format!("{tables}within = '2s'")), "Delete"),
        (Case::new(&tables.replace("?name", "?slow&name")), "Delete"),
        (accepts, "Delete"),
    ] {
        assert_eq!(
            case.rehearsed().changes(),
            format!("create=Write delete={expected}")
        );
    }
}

#[test]
fn after_three_idle_waits_only_a_step_that_may_write_is_awaited() {
    for (request, waits) in [("GET /{{ key }}", 3), ("POST /login", 5)] {
        let idle = ["a", "b", "c", "d", "e"].map(|name| format!("name = '{name}', request = '{request}'"));
        let steps: Vec<&str> = [CREATE]
            .into_iter()
            .chain(idle.iter().map(String::as_str))
            .collect();
        let case = Case::new(&(flow(&steps, NAMED) + "within = '1s'")).rehearsed();
        assert_eq!(
            (case.elapsed_ms() / 1_000, case.table().steps.len() as u64),
            (waits, 1 + waits)
        );
    }
}

#[test]
fn a_step_is_not_awaited_again_nor_after_its_item_is_gone() {
    let repeated = format!("{LOOK}, repeat = 3");
    let after_delete = "name = 'idle', request = 'POST /login'";
    let rows: [(&[&str], _); 2] = [(&[CREATE, &repeated], 10), (&[CREATE, DELETE, after_delete], 0)];
    for (steps, tenths) in rows {
        let case = Case::new(&(flow(steps, NAMED) + "within = '1s'")).rehearsed();
        assert_eq!(case.elapsed_ms() / 100, tenths, "{steps:?}");
    }
}

#[test]
fn a_passing_miss_after_an_undeclared_step_is_no_delete() {
    let tables = flow(&[CREATE, &undeclared(PAY)], NAMED);
    for (misses, expected) in [(2..5, "Unchanged"), (2..99, "Delete")] {
        let case = Case::failing(&tables, "GET", misses, Reply::new(404, "")).rehearsed();
        assert_eq!(case.changes(), format!("create=Write pay={expected}"));
    }
}

#[test]
fn the_old_name_of_a_renamed_item_gets_time_to_go() {
    let mut renamed_at = None;
    let case = Case::with(&flow(&[CREATE, RENAME], NAMED), move |store, request| {
        if request.method() == "PATCH" {
            renamed_at = Some(request.at);
        }
        let lingers = request.method() == "GET" && request.at < renamed_at? + 500 * super::MILLISECOND;
        let item = store.items.get(&format!("{}-new", &request.path()[1..]))?;
        lingers.then(|| Reply::new(200, &item.to_string()))
    });
    let case = case.rehearsed();
    assert!(case.entry(1).moves);
    assert_eq!(case.elapsed_ms() / 100, 6);
}

#[test]
fn a_reply_that_says_nothing_is_retried_beyond_within_until_the_timeout() {
    let tables = flow(&[CREATE], NAMED) + "within = '100ms'";
    let busy = Case::failing(&tables, "GET", 1..5, Reply::new(429, "")).rehearsed();
    assert_eq!((busy.count("PUT"), busy.changes().as_str()), (1, "create=Write"));
    assert_eq!(busy.check().rehearsed_delay(), Duration::ZERO);

    let closed = Case::failing(&tables, "GET", 1..999, Reply::new(429, "")).rehearsed();
    assert_eq!(
        (closed.elapsed_ms() / 100, closed.changes().as_str()),
        (30 + 4 * 2, "")
    );
    closed.assert_doubts(&["429"]);
}

#[test]
fn a_denied_read_hides_later_steps_only_if_the_item_was_seen_before() {
    let tables = flow(&[CREATE, PAY, DELETE], NAMED);
    for (denied, expected) in [("new", "pay=Write delete=Delete"), ("paid", "create=Write")] {
        let case = Case::with(&tables, move |store, request| {
            let item = store.items.get(&request.path()[1..])?;
            (request.method() == "GET" && item["state"] == denied).then(|| Reply::new(403, ""))
        });
        assert_eq!(case.rehearsed().changes(), expected);
    }
}

#[test]
fn a_new_user_logs_in_or_else_the_first_of_the_load() {
    let tables = flow_with(LOGIN, &[CREATE, DELETE], NAMED);
    for (refused, expected) in [
        (0, "POST GET PUT GET DELETE GET"),
        (1, "POST POST GET PUT GET DELETE GET"),
        (2, "POST POST"),
    ] {
        let case = Case::failing(&tables, "POST", 0..refused, Reply::new(403, "")).rehearsed();
        assert_eq!(case.methods(), expected);
    }
    let retried = Case::failing(&tables, "PUT", 0..1, Reply::new(401, "")).rehearsed();
    assert_eq!(retried.methods(), "POST GET PUT POST GET PUT GET DELETE GET");
}

#[test]
fn a_read_that_may_be_denied_is_repeated_after_a_login_which_later_steps_use() {
    let tables = flow_with(LOGIN, &[CREATE, PRICE, DELETE], PRICED);
    for denial in [Reply::new(401, ""), Reply::new(404, "").redirected_to("/sign-in")] {
        let case = Case::failing(&tables, "GET", 2..3, denial).rehearsed();
        assert_eq!(case.methods(), "POST GET PUT GET PATCH GET POST GET DELETE GET");
        assert_eq!(case.changes(), "create=Write price=Update delete=Delete");
        assert!(
            case.service.requests.borrow()[7..]
                .iter()
                .all(|request| request.text.contains("session-number-2"))
        );
    }
}

#[test]
fn a_redirect_is_taken_at_its_word_without_a_login_or_a_direct_hit() {
    for (keys, expected) in [
        ("", "GET PUT GET DELETE GET"),
        (LOGIN, "POST GET PUT GET DELETE GET"),
    ] {
        let case = Case::with(
            &flow_with(keys, &[CREATE, DELETE], NAMED),
            move |store, request| {
                let is_redirected = request.method() == "GET" && (!keys.is_empty() || store.items.is_empty());
                is_redirected.then(|| store.answer(request).redirected_to("/page"))
            },
        );
        let case = case.rehearsed();
        assert_eq!(case.methods(), expected);
        assert_eq!(case.table().holds_without_redirect, keys.is_empty());
        assert_eq!(case.table().destinations, ["/page".to_owned()].into());
    }
}

#[test]
fn a_late_absence_counts_only_right_after_a_login() {
    let tables = flow_with(
        LOGIN,
        &[CREATE, &format!("{SLOW_DELETE}, effect = 'delete'")],
        NAMED,
    );
    let case = Case::new(&tables).rehearsed();
    assert_eq!(case.methods(), "POST GET PUT GET DELETE GET GET GET POST GET");
    assert_eq!(case.changes(), "create=Write delete=Delete");

    let locked_out = Case::failing(&tables, "POST", 1..999, Reply::new(403, "")).rehearsed();
    assert_eq!(
        (locked_out.changes().as_str(), locked_out.elapsed_ms() / 100),
        ("create=Write", 30)
    );
}
