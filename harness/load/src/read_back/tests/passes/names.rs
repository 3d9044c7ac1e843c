//! Items that are renamed, deleted, or found by a search, and steps that no check sees.

use super::{Call, Case, READ, Reply, WRITE, assert_doubts, not_found, sound, tables};

const CREATE: &str = "{ effect = 'write', request = 'PUT /items/{{ name }}', body.key = '{{ id }}' }";
const RENAME: &str =
    "{ effect = 'write', set.name = '{{ id }}-new', request = 'PATCH /items/{{ id }}', body = '{{ name }}' }";
const DELETE: &str = "{ effect = 'delete', request = 'DELETE /items/{{ name }}' }";

/// One iteration of these steps.
fn iteration(steps: &[&str]) -> Case {
    let load = format!("set.name = '{{{{ id }}}}'\nsteps = [{}]", steps.join(", "));
    Case::new(
        &tables(
            &load,
            &(READ.replace("{{ id }}", "{{ name }}") + "\nwithin = '0s'"),
        ),
        1,
    )
}

/// A service that shows the item of the load under its old name, and under its new one, as `names` says.
fn shows(names: [bool; 2]) -> impl Fn(&Call, Reply) -> Reply {
    move |call, reply| match call.item.and_then(|item| names.get(item)) {
        Some(true) => Reply::new(200, r#"{"key": "case-0-1"}"#),
        Some(false) => not_found(),
        None => reply,
    }
}

#[test]
fn a_renamed_item_must_have_its_new_name_and_no_longer_its_old_one() {
    for (names, lost, doubts) in [
        ([false, true], [false, false], &[][..]),
        ([true, true], [false, false], &["still there under its old name"]),
        ([true, false], [false, true], &[]),
        ([false, false], [true, true], &[]),
    ] {
        let outcome = iteration(&[CREATE, RENAME]).read_all(shows(names));
        assert_eq!([0, 1].map(|write| outcome.is_lost(write)), lost, "{names:?}");
        outcome.assert_doubts(doubts);
    }
}

#[test]
fn only_the_final_pass_reads_the_old_name_of_an_item_that_it_has_found() {
    let case = iteration(&[CREATE, RENAME]);
    assert_eq!(case.read_recent(5000, sound).read_times(0), [0; 0]);
    let outcome = case.read_all(sound);
    assert_eq!(
        (outcome.read_times(1), outcome.read_times(0)),
        (vec![0, 1], vec![2])
    );
    assert_eq!(outcome.stories(), ["kept"; 2]);
}

#[test]
fn a_deleted_item_is_sought_under_all_its_names() {
    for names in [[false, false], [true, false], [false, true]] {
        let outcome = iteration(&[CREATE, RENAME, DELETE]).read_all(shows(names));
        let is_noticed = (0..3).any(|write| outcome.is_lost(write)) || !outcome.doubts.is_empty();
        assert_eq!(is_noticed, names.contains(&true), "{names:?}");
    }
}

#[test]
fn content_in_place_of_a_deleted_item_does_not_show_that_it_is_gone() {
    let outcome = iteration(&[CREATE, DELETE]).read_all(|_, _| Reply::new(200, "leftover"));
    assert!(
        outcome.stories().iter().all(|story| !story.contains("kept")),
        "{:?}",
        outcome.stories()
    );
    let outcome = iteration(&[CREATE, DELETE]).read_all(|_, _| Reply::new(200, "{}"));
    assert_eq!(outcome.stories(), ["unknown", "unknown unknown"]);
    assert!(
        outcome.of(1)[0]
            .detail
            .contains("should be gone, but its read has content"),
        "{:?}",
        outcome.of(1)
    );
}

#[test]
fn a_step_whose_effect_no_check_sees_is_stored_with_a_doubt() {
    let unseen = "{ name = 'note', effect = 'write', request = 'PUT /notes/{{ id }}' }";
    let stored = iteration(&[CREATE, unseen]).trial.stored();
    assert_eq!(stored.unseen_steps, [(0, 1)]);
    assert_doubts(
        &stored.doubts,
        &["`write.note`: `kept` gave the same result before and after it"],
    );
}

#[test]
fn a_search_becomes_a_listing_once_two_items_have_the_same_request() {
    for (group, iterations, is_listing) in [
        ("{{ random(1, 1) }}", 2, true),
        ("{{ random(1, 1) }}", 1, false),
        ("{{ uuid }}", 2, false),
    ] {
        let load = format!("set.name = '{{{{ id }}}}'\nset.group = '{group}'\nsteps = [{CREATE}]");
        let search = "request = 'GET /items?group={{ group }}'\nthat = 'body contains name'\nwithin = '0s'";
        let mut case = Case::unrehearsed(&tables(&load, search), iterations);
        case.read_recent(5000, sound);
        let table = case.check().observed();
        assert_eq!(table.shares_requests, is_listing, "{group}");
        assert_eq!(table.listed_values.contains("case-0-1"), is_listing);
    }
}

#[test]
fn a_listing_with_the_sign_of_a_page_shows_the_items_that_it_has_and_no_loss() {
    let case = Case::unrehearsed(
        &tables(WRITE, "request = 'GET /items'\nthat = 'body contains id'"),
        2,
    );
    let check = &case.trial.loads.loads[0].read_backs[0];
    check
        .observed()
        .known_fields
        .extend(["$.items[0]".to_owned(), "$.more".to_owned()]);
    let outcome = case.read_all(|_, _| Reply::new(200, r#"{"items": ["case-1-1"], "more": true}"#));
    assert_eq!(outcome.stories(), ["unknown unknown", "kept"]);
    assert!(outcome.of(0)[0].detail.contains("`$.more` = true"));
}
