//! Replies that miss a write without showing a loss: errors in a 200, pages, other items and redirects.

use tally_clients::Exchange;
use tally_history::{Cause, Change};

use super::{Call, Case, READ, Reply, Service, WRITE, not_found, tables, within};
use crate::Pace;
use crate::read_back::{familiar, listing};
use crate::requests::ReadBackCheck;
use crate::requests::table::Table;

const LIST: &str = "request = 'GET /items'\nthat = 'body contains id'";

fn exchange(status: u16, body: &str) -> Exchange {
    Service::new(|_| Reply::new(status, body)).serve(0, b"", Pace::ALONE)
}

/// Replaces what `check` has seen by these replies, each with whether its item was never written.
fn rehearse(check: &ReadBackCheck, replies: &[(&str, bool)]) {
    let mut table = Table::default();
    for (body, is_unwritten) in replies {
        familiar::note(&mut table, check, &exchange(200, body), *is_unwritten);
    }
    *check.observed() = table;
}

#[test]
fn a_field_or_a_text_that_the_rehearsal_did_not_meet_is_strange() {
    let mut case = Case::unrehearsed(&tables(WRITE, READ), 0);
    let check = case.check();
    let item = (r#"{"key": "a", "tags": ["b"]}"#, false);
    rehearse(check, &[(r#"{"state": "missing", "took": 1}"#, true), item]);
    for (status, body, field) in [
        (200, r#"{"state": "missing", "took": 1}"#, None),
        (200, r#"{"state": "missing", "took": 7}"#, None),
        (200, r#"{"state": "busy", "took": 1}"#, Some("`$.state` = busy")),
        (200, r#"{"error": "busy"}"#, Some("`$.error` = busy")),
        (404, r#"{"error": "busy"}"#, None),
        (200, r#"{"key": "other", "error": "busy"}"#, None),
        (200, r#"{"tags": []}"#, None),
        (200, r#"{"tags": ["c"]}"#, None),
    ] {
        assert_eq!(
            familiar::strange_field(check, &exchange(status, body)).as_deref(),
            field,
            "{body}"
        );
    }
}

#[test]
fn nothing_is_strange_before_a_reply_without_the_item_is_known() {
    for (check, replies, is_strange) in [(READ, 1, false), (LIST, 1, true), (LIST, 0, false)] {
        let mut case = Case::unrehearsed(&tables(WRITE, check), 0);
        rehearse(case.check(), &[(r#"{"key": "a"}"#, false)][..replies]);
        let field = familiar::strange_field(case.check(), &exchange(200, r#"{"error": "busy"}"#));
        assert_eq!(field.is_some(), is_strange, "{check}");
    }
}

#[test]
fn a_listing_whose_outline_has_changed_since_its_first_item_may_be_a_page() {
    let replies = [
        (r#"{"items": [], "more": false}"#, true),
        (r#"{"items": [{"key": "a"}], "more": false, "total": 1}"#, false),
        (r#"{"items": [{"key": "a"}], "more": true}"#, false),
    ];
    for (check, known, body, sign) in [
        (
            LIST,
            3,
            r#"{"items": [{"new": 1}], "more": false, "total": 9, "errors": []}"#,
            None,
        ),
        (LIST, 3, r#"{"items": [], "more": true}"#, Some("`$.more` = true")),
        (LIST, 3, r#"{"items": [], "next": "abc"}"#, Some("`$.next`")),
        (LIST, 0, r#"{"items": [], "next": "abc"}"#, None),
        (READ, 3, r#"{"items": [], "next": "abc"}"#, None),
    ] {
        let mut case = Case::unrehearsed(&tables(WRITE, check), 0);
        rehearse(case.check(), &replies[..known]);
        assert_eq!(
            familiar::sign_of_page(case.check(), &exchange(200, body)).as_deref(),
            sign,
            "{body}"
        );
    }
}

#[test]
fn content_may_be_left_of_a_deleted_item_only_if_rehearsed_deletes_left_none() {
    for (check, change, absent, status, expected) in [
        (READ, Change::Delete, 0, 200, true),
        (READ, Change::Write, 0, 200, false),
        (READ, Change::Delete, 1, 200, false),
        (READ, Change::Delete, 0, 404, false),
        (LIST, Change::Delete, 0, 200, false),
    ] {
        let mut case = Case::unrehearsed(&tables(WRITE, check), 0);
        rehearse(case.check(), &[(r#"{"state": "missing"}"#, true)][..absent]);
        case.check().observed().entry(0).change = Some(change);
        let reply = exchange(status, r#"{"key": "other"}"#);
        assert_eq!(
            familiar::may_be_leftover(case.check(), &reply),
            expected,
            "{check}, {change:?}, {status}"
        );
    }
}

#[test]
fn a_listing_is_measured_by_its_list_its_ids_or_its_separators() {
    for (check, body, entries, is_markup) in [
        (LIST, "[1, 2, 3]", 3, false),
        (LIST, r#"{"case-1-1": 1, "case-2-1": 1}"#, 2, false),
        (LIST, r#"{"a": 1, "b": 1}"#, 0, false),
        (LIST, "a,b\nc\n", 2, false),
        (LIST, " <p>case-1-1, a, b</p>", 1, true),
        (READ, "<p>case-1-1</p>", 0, false),
    ] {
        let loads = Case::unrehearsed(&tables(WRITE, check), 0).trial.loads;
        let (check, reply) = (&loads.loads[0].read_backs[0], exchange(200, body));
        let measured = (
            listing::entry_count(&loads, check, &reply),
            listing::is_markup(check, &reply),
        );
        assert_eq!(measured, (entries, is_markup), "{body}");
    }
}

#[test]
fn an_error_in_a_success_is_a_failed_read_and_no_miss() {
    let outcome = Case::new(&within("0s"), 2).read_all(|call, reply| match (call.item, call.repeats) {
        (Some(0), 0) => Reply::new(200, r#"{"error": "busy"}"#),
        _ => reply,
    });
    assert_eq!(outcome.stories(), ["unknown kept", "kept"]);
    assert!(outcome.of(0)[0].detail.contains("`$.error` = busy"));
    assert_eq!(outcome.lines.last().unwrap().streak, 64);
}

/// A service that answers the first `reads` of item 0 with this key.
fn shows(key: &str, reads: usize) -> impl Fn(&Call, Reply) -> Reply {
    let other = Reply::new(200, &format!(r#"{{"key": "{key}"}}"#));
    move |call, reply| {
        if call.reads(0) && call.repeats < reads {
            other.clone()
        } else {
            reply
        }
    }
}

#[test]
fn a_write_that_first_had_another_value_was_not_merely_late() {
    let (mix_up, passing) = (
        "of request 0, and got that of request 1",
        "a different value or count",
    );
    for (tables, key, doubts) in [
        (tables(WRITE, READ), "case-1-1", &[mix_up, passing][..]),
        (tables(WRITE, READ), "pending", &[passing]),
        (within("1s"), "case-1-1", &[mix_up]),
        (within("1s"), "case-0-1, case-1-1", &[]),
        (within("1s"), "pending", &[]),
    ] {
        let outcome = Case::new(&tables, 2).read_all(shows(key, 1));
        assert!(outcome.stories()[0].ends_with(" kept"));
        outcome.assert_doubts(doubts);
    }
}

#[test]
fn a_write_that_gets_another_item_is_lost_only_if_it_does_so_when_read_alone() {
    for (reads, story, doubts) in [(1, "", &["got that of request 1"][..]), (2, "changed", &[])] {
        let outcome = Case::new(&within("0s"), 2).read_all(shows("case-1-1", reads));
        assert_eq!(outcome.stories(), [story, "kept"]);
        outcome.assert_doubts(doubts);
    }
}

#[test]
fn a_redirected_read_shows_a_miss_only_on_a_known_page_or_on_another_node() {
    for (destination, known, is_lost) in [
        ("/sign-in", "/missing", false),
        ("/missing?from=here", "/missing", true),
        ("http://other/items/case-0-1", "/missing", true),
        ("http://other/sign-in", "/missing", false),
        ("/sign-in/items/case-0-1", "/missing", false),
        ("/new/case-0-1", "/new/rehearsed", true),
        ("/new/other", "/new/rehearsed", false),
        ("/case-0-1", "/rehearsed", false),
    ] {
        let mut case = Case::new(&within("0s"), 2);
        case.check().observed().destinations.insert(known.to_owned());
        let outcome = case.read_all(|call, reply| {
            if call.reads(0) {
                not_found().redirected_to(destination)
            } else {
                reply
            }
        });
        assert_eq!(
            outcome.stories()[0],
            if is_lost { "gone" } else { "unknown unknown" },
            "{destination}"
        );
    }
}

#[test]
fn an_error_on_an_unknown_page_is_no_outage_unless_reads_are_always_redirected() {
    for (holds_without_redirect, outage) in [(true, None), (false, Some(Cause::Status))] {
        let mut case = Case::new(&within("0s"), 1);
        case.check().observed().holds_without_redirect = holds_without_redirect;
        let outcome = case.read_all(|_, _| Reply::new(500, "").redirected_to("/sign-in"));
        assert_eq!(
            (outcome.lines[1].outage, outcome.lines[1].unreadable),
            (outage, outage.is_some())
        );
    }
}
