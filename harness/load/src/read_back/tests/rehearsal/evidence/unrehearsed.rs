//! How steps without a rehearsal are judged, and what a hit teaches about them.

use serde_json::{Value, json};
use tally_history::Found::{Changed, Gone, Kept, Unknown};

use super::Course::{self, CutAt, Unanswered, Whole};
use super::{MISSING, priced, rehearsed, unrehearsed};
use crate::read_back::tests::rehearsal::{
    APPLE, CREATE, Case, DELETE, NAMED, PAY, PEAR, PRICE, PRICED, RENAME, SECOND_ITEM, TAGGED, undeclared,
};

impl Case {
    fn is_miss_proven(&self, course: Course, write: u32, item: &Value) -> bool {
        let finding = self.finding(course, write, item);
        assert!(finding.found.is_miss(), "{:?}", finding.found);
        finding.is_proven
    }

    fn learn(&self, course: Course, write: u32, item: &Value) {
        self.read(course, write, item, |evidence| evidence.learn(!item.is_null()));
    }
}

#[test]
fn a_step_that_was_not_rehearsed_is_taken_at_its_word() {
    unrehearsed(&[CREATE, PRICE], PRICED).assert_findings(&[
        (Whole, 0, priced(2), Kept, ""),
        (Whole, 0, priced(7), Changed, "7"),
        (Whole, 1, priced(2), Kept, ""),
        (Whole, 1, priced(1), Gone, "without the later `price`"),
        (Whole, 1, priced(7), Gone, "lacks the change of the step `price`"),
    ]);
    unrehearsed(&[CREATE, &undeclared(PRICE)], PRICED).assert_findings(&[
        (Whole, 0, priced(2), Kept, ""),
        (Whole, 0, priced(1), Gone, "without the later"),
    ]);
    unrehearsed(&[CREATE, PAY], NAMED).assert_findings(&[
        (Whole, 0, priced(1), Kept, ""),
        (Whole, 1, priced(1), Unknown, "compares no value of its own"),
    ]);
    unrehearsed(&[CREATE, SECOND_ITEM], NAMED).assert_findings(&[(Whole, 1, priced(1), Kept, "")]);
    unrehearsed(&[CREATE, DELETE, &CREATE.replace("'create'", "'again'")], PRICED).assert_findings(&[
        (Whole, 1, priced(1), Kept, ""),
        (Whole, 2, priced(1), Kept, ""),
        (CutAt(2), 0, MISSING, Kept, ""),
        (CutAt(2), 1, MISSING, Kept, ""),
        (CutAt(2), 1, priced(1), Gone, "still there"),
        (CutAt(2), 1, priced(7), Unknown, "its item is still shown"),
    ]);
}

#[test]
fn an_unrehearsed_miss_is_proven_by_a_hit_after_the_same_steps_unless_they_may_remove_the_item() {
    let case = unrehearsed(&[CREATE, PRICE], PRICED);
    case.learn(Unanswered(1), 0, &priced(1));
    assert!(!case.is_miss_proven(Whole, 0, &MISSING));
    case.learn(Whole, 0, &priced(2));
    assert!(case.is_miss_proven(Whole, 0, &MISSING));
    assert!(!case.is_miss_proven(Whole, 1, &MISSING));
    assert!(!case.is_miss_proven(Unanswered(1), 0, &MISSING));

    for (later, is_proven) in [
        (&*undeclared(PRICE), true),
        (&undeclared(PAY), false),
        (RENAME, false),
    ] {
        let case = unrehearsed(&[CREATE, later], PRICED);
        case.learn(Whole, 0, &priced(2));
        assert_eq!(case.is_miss_proven(Whole, 0, &MISSING), is_proven, "{later}");
    }
}

#[test]
fn after_steps_in_an_unrehearsed_order_only_presence_and_deletion_are_proven() {
    let case = rehearsed(&[CREATE, PRICE, DELETE], PRICED);
    // As if each had only been rehearsed after a step that this iteration did not take.
    for step in 0..3 {
        let mut table = case.check().observed();
        let flips = &mut table.entry(step).flips;
        *flips = [([9].into(), flips.pop_first().unwrap().1)].into();
    }
    assert!(case.is_miss_proven(CutAt(1), 0, &MISSING));
    assert!(!case.is_miss_proven(CutAt(1), 0, &priced(7)));
    assert!(!case.is_miss_proven(CutAt(2), 1, &priced(1)));
    assert!(case.is_miss_proven(Whole, 2, &priced(2)));
}

#[test]
fn a_hit_teaches_whether_a_later_write_adds_or_only_sometimes_replaces() {
    let (both, later) = (json!({ "tags": "apple pear" }), json!({ "tags": "pear" }));
    let case = unrehearsed(&[APPLE, PEAR], TAGGED);
    case.learn(Whole, 0, &later);
    case.assert_findings(&[(Whole, 0, later.clone(), Kept, "")]);
    assert!(!case.table().has_seen_content);
    case.learn(Whole, 0, &both);
    case.assert_findings(&[(Whole, 0, later.clone(), Gone, "not those of the earlier")]);
    assert!(case.table().has_seen_content);

    let replacing = PEAR.replace("add=", "tags=");
    let earlier = json!({ "tags": "apple" });
    for (second, item, is_unsteady) in [
        (PEAR, &both, false),
        (&replacing, &later, false),
        (&replacing, &earlier, false),
        (&replacing, &both, true),
    ] {
        let case = rehearsed(&[APPLE, second], TAGGED);
        case.learn(Whole, 0, item);
        case.learn(Whole, 0, item);
        let table = case.table();
        assert_eq!(table.doubts.len(), usize::from(is_unsteady), "{second} {item}");
        assert!(
            table
                .doubts
                .iter()
                .all(|doubt| doubt.cause.contains("`shop.pear` only sometimes replaces"))
        );
        assert_eq!(
            (table.found_paths.is_empty(), table.accumulating_steps.len()),
            (is_unsteady, 0)
        );
    }
}
