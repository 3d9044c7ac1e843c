//! The laws on an iteration that writes a second item.

use tally_output::Exit;

use super::case::{Case, Defect, Read, Rival, Sibling, Step};
use super::{plain, run, verdict};

const ALWAYS: Option<Step> = Some(Step {
    has_effect: true,
    is_optional: false,
});

/// An API that gets two items in each iteration, with names that Tally chooses.
fn two_items() -> Case {
    Case {
        read: Read::StatusOnly,
        rival: Some(Rival::SecondWrite),
        ..plain()
    }
}

fn assert_inconclusive(case: &Case, cause: &str) {
    let (report, _) = run(case);
    assert_eq!(verdict(&report), Exit::Inconclusive, "{case:?}");
    let causes: Vec<_> = report.doubts().map(|doubt| doubt.cause.clone()).collect();
    assert!(causes.iter().any(|found| found.contains(cause)), "{causes:?}");
}

#[test]
fn both_items_of_an_iteration_are_read_back() {
    for (has_server_ids, is_rehearsed) in [(true, true), (true, false), (false, true)] {
        let case = Case {
            has_server_ids,
            is_rehearsed,
            read: if has_server_ids {
                Read::ById
            } else {
                Read::StatusOnly
            },
            ..two_items()
        };
        assert_eq!(verdict(&run(&case).0), Exit::Pass, "{case:?}");

        let broken = Case {
            defect: Some(Defect::LosesAll),
            ..case
        };
        assert_eq!(verdict(&run(&broken).0), Exit::Unsafe, "{broken:?}");
    }
}

#[test]
fn a_new_item_does_not_vouch_for_the_deletion_of_another() {
    let case = Case {
        delete: ALWAYS,
        defect: Some(Defect::Resurrects),
        ..two_items()
    };
    assert_eq!(verdict(&run(&case).0), Exit::Unsafe);
}

#[test]
fn a_first_write_that_leaves_nothing_to_find_counts_only_if_its_own_value_is_compared() {
    for read in [Read::StatusOnly, Read::ById] {
        let unread = Case {
            read,
            reads_last_name: true,
            ..two_items()
        };
        assert_inconclusive(&unread, "no check sees the effect of the step `shop.create`");
    }

    // Only the creation sends the price.
    let moved = Case {
        reads_last_name: true,
        rename: ALWAYS,
        checks_price: true,
        ..plain()
    };
    assert_eq!(verdict(&run(&moved).0), Exit::Pass);
}

#[test]
fn a_write_may_end_only_an_item_that_it_names() {
    let siblings = [
        (Sibling::Unrelated, Read::StatusOnly),
        (Sibling::LongerKey, Read::StatusOnly),
        (Sibling::ShorterKey, Read::StatusOnly),
        (Sibling::SameValue, Read::ById),
    ];
    for (seed, (sibling, read)) in (1..=8).zip(siblings.into_iter().cycle()) {
        let case = Case {
            seed,
            read,
            reads_early: seed > 4,
            sibling: Some(sibling),
            ..two_items()
        };
        assert_eq!(verdict(&run(&case).0), Exit::Pass, "{case:?}");
        let broken = Case {
            defect: Some(Defect::RemovesSibling),
            ..case
        };
        assert_inconclusive(&broken, "`shop.rival` removes or changes an earlier item");
    }
}

#[test]
fn an_old_name_may_go_late_but_not_stay() {
    for read in [Read::StatusOnly, Read::ById, Read::SearchByPost] {
        let case = |is_old_name_slow, defect| Case {
            read,
            rename: ALWAYS,
            is_old_name_slow,
            defect,
            ..plain()
        };
        assert_eq!(verdict(&run(&case(true, None)).0), Exit::Pass, "{read:?}");
        let lossy = case(true, Some(Defect::LosesAll));
        assert_eq!(verdict(&run(&lossy).0), Exit::Unsafe, "{read:?}");
        assert_inconclusive(&case(false, Some(Defect::KeepsOldNames)), "under its old name");
    }
}
