//! What the rehearsal enters for each kind of step, and which steps it cannot follow.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    APPLE, CANCEL, COUNT, COUNTED, CREATE, Case, DELETE, EXISTS, INSERT, LOOK, NAMED, PAID, PAY, PEAR, PRICE,
    PRICED, RENAME, Reply, SECOND_ITEM, TAGGED, acknowledged, flow, listing, undeclared,
};
use crate::requests::table::Fact::{Clause, Holds, Mark, Shown};
use crate::requests::table::{Encounter, Flips, Path, Sought};

fn rehearsed(steps: &[&str], that: &str) -> Case {
    Case::new(&flow(steps, that)).rehearsed()
}

#[test]
fn a_step_is_known_by_what_it_does_to_the_item() {
    let again = CREATE.replace("'create'", "'again'");
    let rows: [(&[&str], _, _); 9] = [
        (
            &[CREATE, PRICE, LOOK, DELETE],
            PRICED,
            "create=Write price=Update look=Unchanged delete=Delete",
        ),
        (
            &[CREATE, &undeclared(PRICE), &undeclared(DELETE)],
            PRICED,
            "create=Write price=Update delete=Delete",
        ),
        (
            &[CREATE, PAY, CANCEL],
            PAID,
            "create=Write pay=Write cancel=Delete",
        ),
        (
            &[CREATE, DELETE, &again],
            NAMED,
            "create=Write delete=Delete again=Write",
        ),
        (&[CREATE, DELETE, LOOK], NAMED, "create=Write delete=Delete"),
        (&[CREATE, RENAME], NAMED, "create=Write rename=Update"),
        (&[CREATE, SECOND_ITEM], NAMED, "create=Write second=Write"),
        (
            &[INSERT, PRICE, DELETE],
            PRICED,
            "insert=Write price=Update delete=Delete",
        ),
        (&[APPLE, PEAR], TAGGED, "apple=Write pear=Update"),
    ];
    for (steps, that, expected) in rows {
        let case = rehearsed(steps, that);
        assert_eq!(case.changes(), expected);
        assert_eq!(case.refusal, None);
        case.assert_doubts(&[]);
    }
}

#[test]
fn flips_are_kept_by_the_earlier_steps_that_changed_something() {
    let case = rehearsed(&[CREATE, LOOK, &undeclared(PRICE), DELETE], PRICED);
    let whole = |value| Flips::from([(Shown, value), (Clause(0), value), (Clause(1), value)]);
    assert_eq!(case.entry(0).flips, [(Path::new(), whole(true))].into());
    assert_eq!(case.entry(1).flips, BTreeMap::new());
    assert_eq!(
        case.entry(2).flips,
        [(Path::from([0]), Flips::from([(Clause(1), true)]))].into()
    );
    assert_eq!(case.entry(3).flips, [(Path::from([0, 2]), whole(false))].into());
    assert_eq!(
        case.entry(2).true_after,
        [Shown, Holds, Clause(0), Clause(1), Mark(0)].into()
    );
    assert_eq!(
        case.entry(2)
            .earlier_values
            .iter()
            .map(|(clause, _)| *clause)
            .collect::<Vec<_>>(),
        [1]
    );
    assert_eq!(case.count("PUT"), 1);
}

#[test]
fn a_mark_counts_only_for_a_declared_step_that_shows_in_no_other_way() {
    let note = "name = 'note', effect = 'write', request = 'PATCH /{{ key }}?note={{ uuid }}'";
    let flips = |step: &str| {
        rehearsed(&[CREATE, step], NAMED)
            .entry(1)
            .flips
            .into_values()
            .collect::<Vec<_>>()
    };
    assert_eq!(flips(note), [Flips::from([(Mark(1), true)])]);
    assert_eq!(flips(&undeclared(note)), []);
}

#[test]
fn only_a_step_that_changes_nothing_and_sets_nothing_compared_is_harmless() {
    let same_price = "name = 'same', set.price = 1, request = 'GET /{{ key }}'";
    let case = rehearsed(&[CREATE, LOOK, same_price, &undeclared(DELETE)], PRICED);
    let scenario = case.trial.loads.load(0).scenario.as_ref().unwrap();
    assert_eq!(
        scenario
            .harmless_steps
            .get()
            .unwrap()
            .iter()
            .copied()
            .collect::<Vec<_>>(),
        [1]
    );
}

#[test]
fn a_write_replaces_adds_to_or_moves_what_came_before() {
    // Whether it ends the earlier claim, adds to it, and moves the item; and whether it takes a new key.
    for (steps, that, expected) in [
        ([CREATE, PRICE], PRICED, (Some(true), false, false, None)),
        ([APPLE, PEAR], TAGGED, (Some(false), true, false, None)),
        ([CREATE, RENAME], NAMED, (Some(true), false, true, Some(true))),
        ([CREATE, SECOND_ITEM], NAMED, (None, false, false, Some(true))),
        ([CREATE, LOOK], NAMED, (None, false, false, None)),
    ] {
        let entry = rehearsed(&steps, that).entry(1);
        let replaces = entry.replaces.get(&0).copied();
        assert_eq!(
            (
                replaces,
                !entry.accumulates.is_empty(),
                entry.moves,
                entry.takes_new_key
            ),
            expected,
            "{steps:?}"
        );
    }
}

#[test]
fn a_delete_in_a_listing_ends_only_its_own_entry() {
    let case = Case::new(&listing()).rehearsed();
    let undoes = |step, sought| {
        case.entry(2).undoes(
            step,
            Encounter {
                is_same_item: true,
                sought,
                fact: Holds,
                value: true,
            },
        )
    };
    assert_eq!(
        [undoes(0, Sought::OtherListed), undoes(1, Sought::Same)],
        [Some(false), Some(true)]
    );
    assert_eq!(case.table().longest_listing, 2);
    case.assert_doubts(&[]);
}

#[test]
fn an_update_that_damages_the_item_once_does_not_teach_that_it_may() {
    let tables = flow(&[CREATE, PRICE, &format!("{LOOK}, chance = 0.5")], PRICED);
    for damaged in [0, 1] {
        let mut updates = 0..;
        let case = Case::with(&tables, move |store, request| {
            (request.method() == "PATCH" && updates.next()? == damaged).then(|| {
                store.items.clear();
                acknowledged()
            })
        });
        let entry = case.rehearsed().entry(1);
        let undoes = |fact| {
            entry.undoes(
                0,
                Encounter {
                    is_same_item: true,
                    sought: Sought::Same,
                    fact,
                    value: true,
                },
            )
        };
        assert_eq!(
            [undoes(Shown), undoes(Clause(1))],
            [Some(false), Some(true)],
            "{damaged}"
        );
    }
}

#[test]
fn a_declared_step_that_no_check_sees_is_doubted() {
    let case = rehearsed(&[CREATE, PAY], NAMED);
    assert_eq!((case.count("PATCH"), &case.refusal), (5, &None));
    assert_eq!(case.trial.stored().unseen_steps, [(0, 1)]);
    case.assert_doubts(&["the step `shop.pay`"]);
}

#[test]
fn each_pass_of_a_loop_must_make_a_difference() {
    let counting = rehearsed(&[CREATE, COUNT], COUNTED);
    assert_eq!(
        counting.entry(1).noticed_repetitions,
        [(0, true), (1, true), (2, true)].into()
    );
    counting.assert_doubts(&[]);

    let repeating = rehearsed(&[CREATE, &format!("{PAY}, repeat = 2")], PAID);
    assert_eq!(
        repeating.entry(1).noticed_repetitions,
        [(0, true), (1, false)].into()
    );
    repeating.assert_doubts(&["some passes of its loop"]);
}

#[test]
fn a_draft_counts_as_seen_if_publishing_shows_a_value_that_only_it_sent() {
    let republish = PAY.replace("state=paid", "state=paid&name={{ id }}&price={{ price }}");
    for (publish, is_revealed) in [(PAY, true), (&undeclared(PAY), true), (&republish, false)] {
        let case = Case::with(&flow(&[CREATE, publish], PRICED), |store, request| {
            let item = store.items.get(&request.path()[1..])?;
            (item["state"] == "new").then(|| Reply::new(404, ""))
        });
        assert_eq!(case.rehearsed().entry(0).is_revealed, is_revealed, "{publish}");
    }
    assert!(!rehearsed(&[CREATE, PAY], PAID).entry(0).is_revealed);
}

#[test]
fn a_write_that_ends_an_item_which_it_does_not_name_refuses_the_trial() {
    let second = SECOND_ITEM.replace("name={{ id }}", "name={{ key }}");
    let unnamed = Case::with(&flow(&[CREATE, &second], EXISTS), |store, request| {
        if request.method() == "PUT" {
            store.items.clear();
        }
        None
    });
    let unnamed = unnamed.rehearsed();
    assert!(
        unnamed
            .refusal
            .as_ref()
            .unwrap()
            .cause
            .contains("`shop.second` removes or changes an earlier item")
    );
    assert_eq!(unnamed.table().unclear_steps, [1].into());
}

#[test]
fn a_step_names_an_item_by_its_key_by_what_the_service_issued_or_by_carrying_its_values() {
    let create = format!("{CREATE}, capture.state = \"json('$.state')\"");
    for (query, that, is_named) in [
        ("", EXISTS, false),
        ("?from={{ id }}", EXISTS, true),
        ("?from=x{{ id }}", EXISTS, false),
        ("?from={{ id }}x", EXISTS, false),
        ("?ticket={{ state }}", EXISTS, true),
        ("", "json('$.price') == price", true),
        ("?price={{ price }}", "json('$.price') == price", false),
    ] {
        let step = format!(
            "name = 'move', effect = 'write', set.key = '{{{{ id }}}}-b', request = 'PATCH /{{{{ key }}}}{query}'"
        );
        let case = Case::with(&flow(&[&create, &step], that), |store, request| {
            let key = request.path()[1..].split('?').next()?;
            if request.method() == "PATCH" {
                let item = store.items.remove(key.strip_suffix("-b")?)?;
                store.items.insert(key.to_owned(), item);
            }
            None
        });
        assert_eq!(case.rehearsed().refusal.is_none(), is_named, "{query} {that}");
    }
}

#[test]
fn a_step_that_cannot_be_followed_is_doubted_and_gets_no_entry() {
    let look_alike = "name = 'other', request = 'POST /?name={{ id }}'";
    let anonymise = "name = 'other', request = 'PATCH /{{ key }}?name=nobody'";
    let rows: [(&[&str], _, _); 3] = [
        (
            &[CREATE, &undeclared(SECOND_ITEM)],
            NAMED,
            "`shop.second` writes an item that is not read back",
        ),
        (
            &[INSERT, DELETE, look_alike],
            NAMED,
            "`shop.other` may create an item that gets the id of a deleted one",
        ),
        (
            &[INSERT, anonymise],
            EXISTS,
            "`shop.other` replaces every value by which the item is known",
        ),
    ];
    for (steps, that, doubt) in rows {
        let (case, last) = (rehearsed(steps, that), steps.len() - 1);
        case.assert_doubts(&[doubt]);
        assert_eq!(case.refusal, None);
        assert_eq!(case.table().unclear_steps, BTreeSet::from([last]));
        assert!(!case.table().steps.contains_key(&last));
    }
}

#[test]
fn a_write_that_spoils_the_check_is_doubted_although_the_check_has_held() {
    let spoil = "name = 'spoil', effect = 'write', request = 'PATCH /{{ key }}?price=9'";
    let case = rehearsed(&[CREATE, spoil], PRICED);
    assert_eq!(
        (&case.refusal, case.changes().as_str()),
        (&None, "create=Write spoil=Update")
    );
    case.assert_doubts(&["price=9"]);

    let wrong_second = SECOND_ITEM.replace("price={{ price }}", "price=9");
    rehearsed(&[CREATE, &wrong_second], PRICED).assert_doubts(&["price=9"]);
    // A state on the way to one that passes is no failure.
    rehearsed(&[CREATE, spoil, PRICE], PRICED).assert_doubts(&[]);
}

#[test]
fn a_pass_of_a_loop_that_works_does_not_vouch_for_one_that_never_does() {
    let step = "name = 'each', effect = 'write', each.amount = '2..3', set.price = '{{ amount }}', request = 'PATCH /{{ key }}?price={{ price }}'";
    let case = Case::with(&flow(&[CREATE, step], PRICED), |_, request| {
        request.path().ends_with("price=3").then(acknowledged)
    });
    case.rehearsed().assert_doubts(&["price=3"]);
}

#[test]
fn only_the_first_and_the_four_newest_other_items_are_read_again() {
    let step = "name = 'more', effect = 'write', each.part = '1..7', set.key = '{{ id }}-{{ part }}', request = 'PUT /{{ key }}?name={{ key }}'";
    let case = rehearsed(&[CREATE, step], EXISTS);
    let requests = case.service.requests.borrow();
    let reads = requests
        .iter()
        .rev()
        .take_while(|request| request.method() == "GET");
    let mut parts: Vec<_> = reads
        .map(|read| read.path().split('-').nth(3).unwrap_or("first"))
        .collect();
    parts.sort_unstable();
    assert_eq!(parts, ["3", "4", "5", "6", "7", "first"]);
}

#[test]
fn the_reply_for_a_missing_item_is_remembered_if_it_has_content() {
    let case = Case::with(&flow(&[CREATE], NAMED), |store, request| {
        (request.method() == "GET" && store.items.is_empty())
            .then(|| Reply::new(200, r#"{"name": "nobody"}"#))
    });
    assert!(case.rehearsed().check().unwritten_item_values.get().unwrap()[0].contains("nobody"));
    assert_eq!(
        rehearsed(&[CREATE], EXISTS).check().unwritten_item_values.get(),
        None
    );
    assert_eq!(
        Case::new(&listing())
            .rehearsed()
            .check()
            .unwritten_item_values
            .get(),
        None
    );
}
