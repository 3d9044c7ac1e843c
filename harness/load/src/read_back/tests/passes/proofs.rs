//! A miss counts as a loss only if neither the check nor the read can be its cause.

use std::cell::RefCell;

use super::{
    Call, Case, Outcome, READ, READ_STATUS, Reply, WRITE, assert_doubts, kill, loses, not_found, sound,
    tables, within,
};

const BROKEN_READ: &str = "not seen to work for a new item";
const PAGE: &str = "may be only one page";

/// What becomes of a write after the load.
#[derive(Clone, Copy, Debug)]
enum NewItem {
    Works,
    IsMissed,
    IsRefused,
}

impl NewItem {
    /// `old` is the reply for the two items of the load.
    fn answer(self, call: &Call, reply: Reply, old: Reply) -> Reply {
        match self {
            _ if call.reads(0) || call.reads(1) => old,
            Self::IsMissed if call.is_read() => not_found(),
            Self::IsRefused if !call.is_read() => Reply::new(400, ""),
            _ => reply,
        }
    }
}

fn other_value() -> Reply {
    Reply::new(200, r#"{"key": "other"}"#)
}

#[test]
fn a_miss_needs_no_new_item_if_other_writes_are_still_found() {
    for (reply, story) in [(not_found(), "gone"), (other_value(), "changed")] {
        let outcome =
            Case::new(&within("0s"), 3).read_all(|call, own| if call.reads(0) { reply.clone() } else { own });
        assert_eq!(outcome.stories(), [story, "kept", "kept"]);
        assert_eq!([0, 1, 2].map(|item| outcome.read_times(item).len()), [1, 1, 2]);
        assert_eq!(outcome.count("PUT"), 0);
        outcome.assert_doubts(&[]);
    }
}

#[test]
fn if_nothing_is_found_a_new_item_decides_whether_the_read_works() {
    for (old, new, story, doubts) in [
        (not_found(), NewItem::Works, "gone", &[][..]),
        (not_found(), NewItem::IsRefused, "gone", &[]),
        (not_found(), NewItem::IsMissed, "gone?", &[BROKEN_READ]),
        (other_value(), NewItem::Works, "changed? changed", &[]),
        (
            other_value(),
            NewItem::IsRefused,
            "changed? changed?",
            &[BROKEN_READ],
        ),
        (
            other_value(),
            NewItem::IsMissed,
            "changed? changed?",
            &[BROKEN_READ],
        ),
    ] {
        let outcome =
            Case::new(&within("0s"), 2).read_all(|call, reply| new.answer(call, reply, old.clone()));
        assert_eq!(outcome.stories(), [story; 2], "{new:?}");
        outcome.assert_doubts(doubts);
    }
}

#[test]
fn if_found_writes_vanish_too_only_a_new_item_that_works_proves_a_loss() {
    for (new, story, doubts) in [
        (NewItem::Works, "gone", &[][..]),
        (NewItem::IsRefused, "gone?", &[BROKEN_READ]),
        (NewItem::IsMissed, "gone?", &[BROKEN_READ]),
    ] {
        let outcome = Case::new(&within("0s"), 2).read_all(|call, reply| {
            if call.at == 0 {
                reply
            } else {
                new.answer(call, reply, not_found())
            }
        });
        assert_eq!(outcome.stories(), [story, "kept"], "{new:?}");
        assert_eq!(outcome.read_times(0).len(), 2);
        outcome.assert_doubts(doubts);
    }
}

#[test]
fn one_write_that_is_still_shown_proves_that_the_read_works() {
    let outcome = Case::new(&within("0s"), 3).read_all(|call, reply| {
        if call.reads(0) || (call.reads(2) && call.repeats > 0) {
            not_found()
        } else {
            reply
        }
    });
    assert_eq!((&*outcome.stories()[0], outcome.count("PUT")), ("gone", 0));
}

#[test]
fn a_miss_before_the_first_hit_is_proven_by_reading_it_again() {
    let outcome =
        Case::new(&within("0s"), 2).read_all(|call, reply| if call.reads(1) { other_value() } else { reply });
    assert_eq!(outcome.stories(), ["kept", "changed? changed"]);
    assert_eq!(outcome.count("PUT"), 0);
}

#[test]
fn an_early_pass_trusts_not_found_but_another_value_only_after_a_hit() {
    for (reply, item, story) in [
        (not_found(), 1, "gone"),
        (other_value(), 1, "changed?"),
        (other_value(), 0, "changed"),
    ] {
        let case = Case::new(&within("0s"), 2);
        let outcome = case.read_recent(
            5000,
            |call, own| if call.reads(item) { reply.clone() } else { own },
        );
        assert_eq!(outcome.stories()[item], story);
    }
}

#[test]
fn a_check_that_never_held_proves_no_loss_and_names_a_field_that_is_misspelt() {
    let misspelt = within("0s").replace("$.key", "$.kye");
    let outcome = Case::unrehearsed(&misspelt, 1).read_all(sound);
    assert!(!outcome.is_lost(0));
    outcome.assert_doubts(&["never held after `PUT /items/{{ id }}` of the load `write`"]);
    outcome.assert_doubts(&["the response has no `"]);

    let outcome = Case::unrehearsed(&within("0s"), 2).read_all(loses(0));
    assert_eq!(outcome.stories(), ["gone", "kept"]);
}

#[test]
fn a_missing_write_whose_reply_was_unlike_those_of_found_writes_may_have_been_refused() {
    let flags = ["true", "false"].map(|flag| Reply::new(200, &format!(r#"{{"ok": {flag}}}"#)));
    let pages = ["/thanks", "/sorry"].map(|page| Reply::new(200, "").redirected_to(page));
    let accepts_any_page = within("0s") + "[[check]]\nname = 'page'\nthat = \"response.url contains '/'\"";
    for ([usual, odd], last_odd_item, doubts) in [
        (&flags, 0, &["with `error` in [target]"][..]),
        (&pages, 0, &["where the write is redirected"]),
        (&flags, 1, &[]),
    ] {
        let case = Case::with(&accepts_any_page, 4, |call, reply| match call.item {
            _ if call.is_read() => reply,
            Some(item) if item <= last_odd_item => odd.clone(),
            _ => usual.clone(),
        });
        let outcome = case.read_all(loses(0));
        assert_eq!(outcome.writes.len(), 4);
        outcome.assert_doubts(doubts);
        assert_eq!(outcome.is_lost(0), doubts.is_empty());
    }
}

#[test]
fn a_miss_proves_nothing_if_the_service_may_know_the_numbers_of_an_earlier_run() {
    let mut case = Case::new(&within("0s"), 2);
    case.check().observed().may_know_numbers = true;
    let outcome = case.read_all(loses(0));
    assert_eq!(outcome.stories(), ["gone? gone?", "kept"]);
    outcome.assert_doubts(&["idempotency keys"]);
}

#[test]
fn a_second_copy_proves_nothing_if_an_earlier_run_left_items() {
    let load = format!("{WRITE}\nbody.copies = 1");
    let counted = tables(
        &load,
        &format!("{READ}\ncount = \"json('$.copies')\"\nwithin = '0s'"),
    );
    let doubled = Reply::new(200, r#"{"key": "case-0-1", "copies": 2}"#);
    for (has_old_items, reply, story, doubts) in [
        (false, &doubled, "doubled", &[][..]),
        (true, &doubled, "doubled? doubled?", &["data of an earlier run"]),
        (true, &not_found(), "gone", &[]),
    ] {
        let mut case = Case::new(&counted, 2);
        case.check().observed().has_old_items = has_old_items;
        let outcome = case.read_all(|call, own| if call.reads(0) { reply.clone() } else { own });
        assert_eq!(outcome.stories()[0], story);
        outcome.assert_doubts(doubts);
    }
}

/// Reads four writes back from a listing that shows what `page` leaves of all ids, in JSON or in HTML.
fn read_listing(is_markup: bool, page: impl Fn(&mut Vec<String>)) -> Outcome {
    let ids = RefCell::new(Vec::new());
    let service = |call: &Call, reply| {
        if let Some(id) = call.request.path().strip_prefix("/items/") {
            ids.borrow_mut().push(id.to_owned());
            return reply;
        }
        let mut ids = ids.borrow().clone();
        page(&mut ids);
        let list = if is_markup {
            format!("<p>{}</p>", ids.join("<br>"))
        } else {
            format!("{ids:?}")
        };
        Reply::new(200, &list)
    };
    let check = "request = 'GET /items'\nthat = 'body contains id'\nwithin = '0s'";
    Case::with(&tables(WRITE, check), 4, service).read_all(service)
}

#[test]
fn an_item_that_a_listing_lacks_is_lost_only_if_the_listing_still_grows() {
    for is_markup in [false, true] {
        let lossy = read_listing(is_markup, |ids| ids.retain(|id| id != "case-0-1"));
        assert_eq!(lossy.stories(), ["gone? gone", "kept", "kept", "kept"]);
        lossy.assert_doubts(&[]);

        let paged = read_listing(is_markup, |ids| *ids = ids.split_off(ids.len().saturating_sub(3)));
        assert_eq!(paged.stories(), ["gone? gone?", "kept", "kept", "kept"]);
        paged.assert_doubts(&[PAGE]);
    }
}

#[test]
fn a_page_of_markup_that_grows_is_still_a_page_if_it_drops_an_item_for_the_new_one() {
    let outcome = read_listing(true, |ids| {
        let links = vec!["case-link".to_owned(); ids.len()];
        *ids = [ids.split_off(ids.len().saturating_sub(3)), links].concat();
    });
    assert!(!outcome.is_lost(0));
    outcome.assert_doubts(&[PAGE]);
}

const CREATE: &str = "steps = [{ effect = 'write', request = 'POST /items', body.key = '{{ id }}', capture.item = \"json('$.id')\" }]";
const READ_CREATED: &str = "request = 'GET /items/{{ item }}'\nthat = 'status == 200'\nwithin = '0s'";

#[test]
fn another_item_under_an_assigned_id_is_a_loss_unless_new_writes_replace_old_ones_too() {
    for (replaces_again, doubts) in [(false, &[][..]), (true, &["takes the id of an old one"])] {
        let mut has_new_item = false;
        let outcome = Case::new(&tables(CREATE, READ_CREATED), 2).read_all(|call, reply| {
            has_new_item |= !call.is_read();
            let is_replaced = call.reads(0) || (call.reads(1) && has_new_item && replaces_again);
            if is_replaced { other_value() } else { reply }
        });
        assert_eq!(outcome.is_lost(0), !replaces_again);
        outcome.assert_doubts(doubts);
    }
}

#[test]
fn a_deleted_item_that_is_back_counts_once_a_new_item_has_been_deleted() {
    let steps = "steps = [{ effect = 'write', request = 'PUT /items/{{ id }}', body.key = '{{ id }}' }, \
                 { effect = 'delete', request = 'DELETE /items/{{ id }}' }]";
    let deleting = tables(steps, &format!("{READ}\nwithin = '0s'"));
    let outcome = Case::new(&deleting, 1).read_all(sound);
    assert_eq!(outcome.stories(), ["kept"; 2]);
    assert!(outcome.of(0)[0].overwritten && outcome.count("PUT") == 0);

    let back = Reply::new(200, r#"{"key": "case-0-1"}"#);
    for (new, story, doubts) in [
        (NewItem::Works, "gone? gone", &[][..]),
        (NewItem::IsRefused, "gone? gone", &[]),
        (NewItem::IsMissed, "gone? gone?", &[BROKEN_READ]),
    ] {
        let outcome = Case::new(&deleting, 2).read_all(|call, reply| match call.item {
            Some(1) => reply,
            _ => new.answer(call, reply, back.clone()),
        });
        assert_eq!(outcome.stories(), ["kept", story, "kept", "kept"], "{new:?}");
        outcome.assert_doubts(doubts);
    }
}

#[test]
fn after_a_disk_fault_a_check_must_compare_content() {
    for (check, kind, doubts) in [
        (READ_STATUS, "power-loss", &["compared no content, so `cut`"][..]),
        (READ_STATUS, "kill", &[]),
        (READ, "power-loss", &[]),
    ] {
        let mut case = Case::new(&tables(WRITE, check), 1);
        case.trial.faults = vec![kill("cut", 1000, 2000)];
        kind.clone_into(&mut case.trial.faults[0].kind);
        case.read_all(sound);
        assert_doubts(&case.trial.stored().doubts, doubts);
    }
}
