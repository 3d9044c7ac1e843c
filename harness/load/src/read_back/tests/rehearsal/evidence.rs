//! What a reply shows of each write of an iteration: its facts must stay, unless another step explains why not.

mod assigned_keys;
mod unrehearsed;

use std::sync::Arc;

use serde_json::{Value, json};
use tally_history::Found::{self, Changed, Gone, Kept, Unknown};

use self::Course::{CutAt, Retried, Unanswered, Whole};
use super::{
    APPLE, CANCEL, COUNT, COUNTED, CREATE, Case, DELETE, NAMED, PAID, PAY, PEAR, PRICE, PRICED, RENAME,
    Reply, SECOND_ITEM, Service, TAGGED, flow, listing, undeclared,
};
use crate::Pace;
use crate::read_back::evidence::{Evidence, Finding};
use crate::requests::Item;

/// The id of the first iteration of the load.
const ID: &str = "case-0-1";
const MISSING: Value = Value::Null;

/// How an iteration went. A number is the index of one of its requests.
#[derive(Clone, Copy, Debug)]
enum Course {
    Whole,
    /// It ended with this request, which got no response.
    Unanswered(usize),
    /// This request was acknowledged after an attempt without a response.
    Retried(usize),
    /// It ended before this request.
    CutAt(usize),
}

fn rehearsed(steps: &[&str], that: &str) -> Case {
    Case::new(&flow(steps, that)).rehearsed().loaded(1)
}

fn unrehearsed(steps: &[&str], that: &str) -> Case {
    Case::new(&flow(steps, that)).loaded(1)
}

fn priced(price: u32) -> Value {
    json!({ "name": ID, "price": price })
}

fn in_state(state: &str) -> Value {
    json!({ "name": ID, "state": state })
}

impl Case {
    /// Calls `inspect` with what a reply that has `item` shows of `write`.
    fn read<T>(
        &self,
        course: Course,
        write: u32,
        item: &Value,
        inspect: impl FnOnce(&Evidence<'_>) -> T,
    ) -> T {
        let mut subject = self.subject(write);
        let mut versions = subject.item.versions.to_vec();
        match course {
            Whole => {}
            Unanswered(last) => {
                versions.truncate(last + 1);
                (versions[last].is_acknowledged, versions[last].may_be_late) = (false, true);
            }
            Retried(request) => versions[request].may_be_late = true,
            CutAt(end) => {
                versions.truncate(end);
                versions[end - 1].is_in_unfinished_loop =
                    subject.load.is_in_conditional_loop(versions[end - 1].step);
            }
        }
        subject.item = Arc::new(Item {
            versions: versions.into(),
            ..*subject.item
        });
        let reply = if item.is_null() {
            Reply::new(404, "")
        } else {
            Reply::new(200, &item.to_string())
        };
        let reply = Service::new(|_| reply.clone()).serve(0, b"", Pace::ALONE);
        inspect(&Evidence::new(&subject, &reply, None))
    }

    #[expect(
        clippy::redundant_closure_for_method_calls,
        reason = "the method is not general over the lifetime"
    )]
    fn finding(&self, course: Course, write: u32, item: &Value) -> Finding {
        self.read(course, write, item, |evidence| evidence.judge())
    }

    #[expect(
        clippy::redundant_closure_for_method_calls,
        reason = "the method is not general over the lifetime"
    )]
    fn is_overwritten(&self, course: Course, write: u32) -> bool {
        self.read(course, write, &MISSING, |evidence| evidence.is_overwritten())
    }

    /// Each row has the index of a write, the item in the reply, the result, and words of its reason.
    #[track_caller]
    fn assert_findings(&self, rows: &[(Course, u32, Value, Found, &str)]) {
        let wrong = rows
            .iter()
            .filter_map(|row @ (course, write, item, found, words)| {
                let finding = self.finding(*course, *write, item);
                let is_right = finding.found == *found && finding.why.contains(words);
                (!is_right).then(|| format!("{row:?} is {:?}: {}", finding.found, finding.why))
            });
        assert_eq!(wrong.collect::<Vec<_>>(), [""; 0]);
    }
}

#[test]
fn an_update_explains_only_the_field_that_it_changes() {
    let stranger = |price| json!({ "name": "other", "price": price });
    rehearsed(&[CREATE, PRICE], PRICED).assert_findings(&[
        (Whole, 0, priced(2), Kept, ""),
        (Whole, 0, priced(7), Kept, ""),
        (Whole, 0, MISSING, Gone, "404"),
        (Whole, 0, stranger(2), Changed, "other"),
        (Whole, 1, priced(2), Kept, ""),
        (
            Whole,
            1,
            priced(1),
            Gone,
            "as the step `create` left it, without the later `price`",
        ),
        (Whole, 1, priced(7), Changed, "7"),
        (Whole, 1, stranger(2), Kept, ""),
        (
            Whole,
            1,
            stranger(7),
            Changed,
            "part 2 of the check fails, and reads 7",
        ),
        (Unanswered(1), 0, priced(1), Kept, ""),
        (Unanswered(1), 0, priced(2), Kept, ""),
        (Unanswered(1), 0, priced(7), Changed, "7"),
        (CutAt(1), 0, priced(2), Changed, "2"),
        (Retried(0), 1, priced(1), Kept, ""),
        (Retried(0), 1, priced(7), Changed, "7"),
        (Retried(1), 1, priced(1), Gone, "without the later"),
    ]);
}

#[test]
fn a_delete_explains_a_missing_item_and_promises_that_it_stays_away() {
    rehearsed(&[CREATE, PRICE, DELETE], PRICED).assert_findings(&[
        (Whole, 0, MISSING, Kept, ""),
        (Whole, 0, priced(1), Kept, ""),
        (Whole, 1, MISSING, Kept, ""),
        (Whole, 2, MISSING, Kept, ""),
        (
            Whole,
            2,
            priced(2),
            Gone,
            "still there, although the step `delete` deleted it",
        ),
        (Whole, 2, priced(1), Gone, "still there"),
        (Unanswered(2), 0, MISSING, Kept, ""),
        (Unanswered(2), 1, priced(2), Kept, ""),
        (Unanswered(2), 1, priced(1), Gone, "without the later `price`"),
        (CutAt(2), 0, MISSING, Gone, "404"),
    ]);
}

#[test]
fn an_earlier_state_does_not_pass_for_a_cancelled_item() {
    rehearsed(&[CREATE, PAY, CANCEL], PAID).assert_findings(&[
        (Whole, 2, in_state("void"), Kept, ""),
        (Whole, 2, MISSING, Kept, ""),
        (Whole, 2, in_state("paid"), Gone, "still there"),
        (Whole, 2, in_state("new"), Gone, "still there"),
        (Whole, 0, MISSING, Kept, ""),
        (Unanswered(2), 1, in_state("void"), Kept, ""),
        (
            Unanswered(2),
            1,
            in_state("new"),
            Gone,
            "as it was before the step `pay`",
        ),
        (CutAt(2), 1, in_state("odd"), Changed, "odd"),
        (CutAt(1), 0, in_state("new"), Kept, ""),
        // The item is there if one of its fields is right.
        (CutAt(1), 0, json!({ "name": ID }), Kept, ""),
        (CutAt(1), 0, json!({}), Gone, ""),
    ]);
}

#[test]
fn a_write_answers_for_the_undeclared_steps_after_it() {
    let updated = rehearsed(&[CREATE, &undeclared(PRICE)], PRICED);
    let deleted = rehearsed(&[CREATE, &undeclared(DELETE)], PRICED);
    updated.assert_findings(&[
        (Whole, 0, priced(2), Kept, ""),
        (Unanswered(1), 0, priced(1), Kept, ""),
    ]);
    deleted.assert_findings(&[
        (Whole, 0, MISSING, Kept, ""),
        (Unanswered(1), 0, priced(1), Kept, ""),
    ]);
    for (case, is_return) in [(updated, false), (deleted, true)] {
        let finding = case.finding(Whole, 0, &priced(1));
        assert_eq!((finding.found, finding.contradicts), (Gone, Some(1)));
        assert_eq!((finding.is_return, finding.is_proven), (is_return, true));
    }
}

#[test]
fn an_old_field_is_missed_although_the_rehearsal_happened_to_send_it_again() {
    let step = PRICE.replace("price={{ price }}", "price={{ price }}&state={{ state }}")
        + ", set.state = '{{ iteration }}'";
    let first = format!(
        "{}, set.state = '{}'",
        CREATE.replace("new", "{{ state }}"),
        i32::MAX - 1
    );
    let case = rehearsed(
        &[&first, &step],
        "json('$.price') == price && json('$.state') == state",
    );
    let item = |state| json!({ "price": 2, "state": state });
    assert_eq!(
        case.entry(1)
            .flips
            .values()
            .map(std::collections::BTreeMap::len)
            .sum::<usize>(),
        1
    );
    case.assert_findings(&[
        (Whole, 1, item(0), Kept, ""),
        (Whole, 1, item(i32::MAX - 1), Gone, "without the later"),
    ]);
}

#[test]
fn a_write_that_shows_only_by_its_mark_is_missed_without_it() {
    let note = "name = 'note', effect = 'write', request = 'PATCH /{{ key }}?note={{ uuid }}'";
    let case = rehearsed(&[CREATE, note], NAMED);
    let stored = case.store.borrow().items[ID].clone();
    case.assert_findings(&[
        (Whole, 1, stored, Kept, ""),
        (
            Whole,
            1,
            priced(1),
            Gone,
            "lacks a value that only the step `note` sent",
        ),
        (Whole, 1, MISSING, Gone, "404"),
    ]);
}

#[test]
fn a_deleted_item_is_back_if_it_has_its_old_name_or_a_replaced_mark() {
    let renamed = rehearsed(&[CREATE, RENAME, DELETE], NAMED);
    renamed.assert_findings(&[
        (Whole, 0, priced(1), Gone, "back as the step `create` left it"),
        (Whole, 0, MISSING, Kept, ""),
        (Retried(0), 0, priced(1), Kept, ""),
        (Unanswered(2), 0, priced(1), Kept, ""),
        (CutAt(2), 0, priced(1), Kept, ""),
    ]);
    let finding = renamed.finding(Whole, 0, &priced(1));
    assert_eq!((finding.is_return, finding.contradicts), (true, Some(2)));

    let first = APPLE.replace("tag = 'apple'", "tag = '{{ uuid }}'");
    for (second, expected) in [("tags=", Gone), ("add=", Kept)] {
        let second = PEAR
            .replace("tag = 'pear'", "tag = '{{ uuid }}'")
            .replace("add=", second);
        let case = rehearsed(&[&first, &second, DELETE], TAGGED);
        let old = json!({ "tags": case.subject(0).claims().compared(0)[0] });
        case.assert_findings(&[(Whole, 0, old, expected, "")]);
    }
}

#[test]
fn one_entry_or_item_does_not_explain_the_loss_of_another() {
    let list = |names: &[&str]| json!({ "items": names.iter().map(|name| json!({ "name": name })).collect::<Vec<_>>() });
    let second = format!("{ID}-b");
    Case::new(&listing()).rehearsed().loaded(1).assert_findings(&[
        (Whole, 0, list(&[ID]), Kept, ""),
        (Whole, 0, list(&[]), Gone, ""),
        (Whole, 1, list(&[]), Kept, ""),
        (Whole, 2, list(&[ID, &second]), Gone, "still there"),
        (
            CutAt(2),
            0,
            list(&[&second]),
            Gone,
            "the values of the step `second`, but not those of the earlier `create`",
        ),
    ]);
    rehearsed(&[APPLE, PEAR], TAGGED).assert_findings(&[
        (Whole, 0, json!({ "tags": "apple pear" }), Kept, ""),
        (
            Whole,
            0,
            json!({ "tags": "pear" }),
            Gone,
            "not those of the earlier `apple`",
        ),
    ]);
    rehearsed(&[CREATE, SECOND_ITEM, DELETE], NAMED)
        .assert_findings(&[(Whole, 0, MISSING, Gone, "404"), (Whole, 1, MISSING, Kept, "")]);
}

#[test]
fn a_count_is_due_only_after_the_last_pass_of_its_loop() {
    let counted = |count| json!({ "name": ID, "count": count });
    for step in [
        COUNT,
        &COUNT.replace("repeat = 3", "repeat = 5, until = \"json('$.count') == 3\""),
    ] {
        rehearsed(&[CREATE, step], COUNTED).assert_findings(&[
            (Whole, 1, counted(2), Kept, ""),
            (Whole, 2, counted(2), Kept, ""),
            (Whole, 3, counted(3), Kept, ""),
            (Whole, 3, counted(2), Gone, "before the step `count`"),
            (CutAt(3), 1, counted(2), Unknown, "cut short"),
            (CutAt(3), 2, counted(2), Unknown, "cut short"),
            (Unanswered(3), 2, counted(2), Unknown, "cut short"),
            (Unanswered(3), 2, counted(3), Kept, ""),
            (CutAt(3), 0, counted(2), Kept, ""),
        ]);
    }
    let each = "name = 'each', effect = 'write', each.amount = '2..3', set.price = '{{ amount }}', request = 'PATCH /{{ key }}?price={{ price }}'";
    rehearsed(&[CREATE, each], PRICED).assert_findings(&[(
        Whole,
        2,
        priced(2),
        Gone,
        "as an earlier pass of the step `each` left it",
    )]);
}

#[test]
fn nothing_is_expected_after_a_step_whose_captured_value_never_came() {
    let quote = "name = 'quote', effect = 'write', request = 'PATCH /{{ key }}?price=5', capture.price = \"json('$.price')\"";
    rehearsed(&[CREATE, quote], PRICED).assert_findings(&[
        (
            Unanswered(1),
            0,
            priced(7),
            Unknown,
            "`quote` was not acknowledged",
        ),
        (Whole, 0, MISSING, Gone, "404"),
    ]);
}

#[test]
fn a_write_is_overwritten_if_the_check_would_pass_without_it() {
    for (case, course, expected) in [
        (rehearsed(&[CREATE, PRICE], PRICED), Whole, true),
        (rehearsed(&[CREATE, PRICE], PRICED), Unanswered(1), false),
        (unrehearsed(&[CREATE, PRICE], PRICED), Whole, true),
        (rehearsed(&[CREATE, &undeclared(PRICE)], PRICED), Whole, false),
        (rehearsed(&[CREATE, &undeclared(DELETE)], PRICED), Whole, true),
        (rehearsed(&[CREATE, PAY], NAMED), Whole, false),
        (rehearsed(&[CREATE, SECOND_ITEM], NAMED), Whole, false),
        (rehearsed(&[APPLE, PEAR], TAGGED), Whole, false),
        (Case::new(&listing()).rehearsed().loaded(1), Whole, false),
    ] {
        assert_eq!(case.is_overwritten(course, 0), expected, "{}", case.methods());
    }
    for (second, expected) in [(PRICE, false), (DELETE, true)] {
        assert_eq!(
            rehearsed(&[CREATE, second], PRICED).is_overwritten(Whole, 1),
            expected
        );
    }
}

#[test]
fn only_an_acknowledged_later_step_deletes_or_renames_an_item() {
    let case = rehearsed(&[CREATE, RENAME, DELETE], NAMED);
    let fate = |course, write| {
        case.read(course, write, &MISSING, |evidence| {
            (evidence.is_deleted(), evidence.renaming_step() == Some("rename"))
        })
    };
    assert_eq!(fate(Whole, 0), (true, true));
    assert_eq!(fate(Whole, 1), (true, false));
    assert_eq!(fate(Whole, 2), (false, false));
    assert_eq!(fate(Unanswered(2), 0), (false, true));
    assert_eq!(fate(Unanswered(1), 0), (false, false));
    // With a lag, the old name may stay for a time.
    case.check().note_delay(std::time::Duration::from_millis(1));
    assert_eq!(fate(Whole, 0), (true, false));
}

#[test]
fn a_reply_may_hold_for_another_version_than_that_of_the_write() {
    let updated = rehearsed(&[CREATE, PRICE], PRICED);
    let holds = |price| {
        updated.read(Whole, 0, &priced(price), |evidence| {
            (evidence.own_row().holds(), evidence.holds_for_any())
        })
    };
    assert_eq!(
        [1, 2, 7].map(holds),
        [(true, true), (false, true), (false, false)]
    );
}
