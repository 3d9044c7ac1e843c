//! How an item is told from others if the service assigns its key, and may assign it again.

use serde_json::json;
use tally_history::Found::{Changed, Gone, Kept, Unknown};

use super::Course::{CutAt, Unanswered, Whole};
use super::{ID, MISSING, priced, rehearsed};
use crate::read_back::tests::rehearsal::{Case, DELETE, EXISTS, INSERT, NAMED, PRICED, flow};

#[test]
fn an_item_under_an_assigned_key_is_known_by_its_mark() {
    let stranger = json!({ "name": "other", "price": 1 });
    for (that, is_foreign) in [(EXISTS, true), (NAMED, false)] {
        let case = rehearsed(&[INSERT], that);
        case.assert_findings(&[
            (Whole, 0, priced(1), Kept, ""),
            (
                Whole,
                0,
                stranger.clone(),
                Gone,
                "no value that only this write sent",
            ),
        ]);
        let row = case.read(Whole, 0, &stranger, |evidence| {
            (evidence.own_row().is_foreign, evidence.own_row().is_unidentified)
        });
        assert_eq!(row, (is_foreign, !is_foreign));
    }
    rehearsed(&[INSERT], PRICED).assert_findings(&[(Whole, 0, priced(7), Changed, "7")]);
    rehearsed(&[INSERT, DELETE], EXISTS).assert_findings(&[
        (Whole, 1, stranger, Kept, ""),
        (Whole, 1, priced(1), Gone, "still there"),
    ]);
}

#[test]
fn a_later_item_with_the_key_of_a_deleted_one_is_not_its_return() {
    let again = INSERT.replace("'insert'", "'again'");
    rehearsed(&[INSERT, DELETE, &again], PRICED).assert_findings(&[
        (Whole, 1, priced(1), Kept, ""),
        (Whole, 2, priced(1), Kept, ""),
        (Whole, 2, MISSING, Gone, "404"),
        (Unanswered(2), 1, priced(1), Unknown, "may have got its id"),
        (Unanswered(2), 1, priced(7), Gone, "still there"),
        (CutAt(2), 1, priced(1), Gone, "still there"),
    ]);
    rehearsed(&[INSERT, DELETE, &format!("{again}, set.price = 2")], PRICED).assert_findings(&[(
        Unanswered(2),
        1,
        priced(2),
        Kept,
        "",
    )]);
    rehearsed(&[INSERT, &again], PRICED).assert_findings(&[
        (Whole, 0, priced(1), Kept, ""),
        (Unanswered(1), 0, priced(1), Kept, ""),
    ]);
}

#[test]
fn a_key_that_is_assigned_again_without_a_delete_shows_a_loss() {
    let again = INSERT.replace("'insert'", "'again'");
    let case = Case::with(&flow(&[INSERT, &again], PRICED), |store, request| {
        if request.path().contains(ID) {
            store.items.clear();
        }
        None
    });
    case.rehearsed().loaded(1).assert_findings(&[
        (Whole, 0, priced(1), Gone, "got its id"),
        (Whole, 1, priced(1), Kept, ""),
    ]);
}
