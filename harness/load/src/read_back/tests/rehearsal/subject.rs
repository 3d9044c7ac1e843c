//! Which request a write was, under which names it is sought, and whether a later one has the same item.

use super::{
    CREATE, Case, DELETE, EXISTS, LOOK, NAMED, PRICE, PRICED, RENAME, SECOND_ITEM, check, flow, load, single,
    undeclared,
};
use crate::read_back::overwrites::Overwrites;

#[test]
fn a_write_knows_its_step_its_number_and_the_steps_of_its_iteration() {
    let case = Case::new(&flow(&[CREATE, LOOK, PRICE], PRICED))
        .rehearsed()
        .loaded(2);
    assert_eq!(
        [0, 1, 2, 3].map(|write| case.subject(write).request()),
        [(0, 0), (2, 2), (0, 3), (2, 5)]
    );
    assert_eq!(case.subject(3).path(), (2, [0, 2].into()));

    let rotation = load(
        "shop",
        "requests = [{ request = 'PUT /{{ id }}?a=1' }, { request = 'PUT /{{ id }}?b=1' }]",
    ) + &check("kept", "/{{ id }}", EXISTS);
    let case = Case::new(&rotation).loaded(3);
    assert_eq!(
        [0, 1, 2].map(|write| case.subject(write).request()),
        [(0, 0), (1, 1), (0, 2)]
    );
}

#[test]
fn a_check_is_known_after_rehearsed_steps_or_a_found_write_of_the_same_path() {
    let tables = flow(&[CREATE, PRICE], PRICED);
    assert!(
        Case::new(&tables)
            .rehearsed()
            .loaded(1)
            .subject(0)
            .is_check_known()
    );

    let case = Case::new(&tables).loaded(1);
    case.check().observed().found_paths.insert((1, [0, 1].into()));
    assert_eq!(
        [0, 1].map(|write| case.subject(write).is_check_known()),
        [false, true]
    );
}

#[test]
fn an_item_is_sought_under_at_most_eight_names_from_the_latest_to_its_own() {
    let names = |steps: &[&str], write| {
        Case::new(&flow(steps, NAMED))
            .rehearsed()
            .loaded(1)
            .subject(write)
            .names()
    };
    assert_eq!(names(&[CREATE, DELETE], 0), [0]);
    assert_eq!(names(&[CREATE, SECOND_ITEM], 0), [0]);
    assert_eq!(names(&[CREATE, RENAME], 0), [1, 0]);
    assert_eq!(names(&[CREATE, RENAME], 1), [1]);
    assert_eq!(names(&[CREATE, RENAME, DELETE], 0), [2, 0]);
    assert_eq!(names(&[CREATE, RENAME, DELETE], 1), [1]);

    let renames: Vec<_> = (1..10)
        .map(|to| {
            let from = if to == 1 {
                String::new()
            } else {
                format!("-{}", to - 1)
            };
            (RENAME
                .replace("rename", &format!("to{to}"))
                .replace("-new", &format!("-{to}")))
            .replace("}}?", &format!("}}}}{from}?"))
        })
        .collect();
    let steps: Vec<&str> = [CREATE]
        .into_iter()
        .chain(renames.iter().map(String::as_str))
        .collect();
    assert_eq!(names(&steps, 0), [9, 8, 7, 6, 5, 4, 3, 0]);
}

#[test]
fn an_iteration_is_a_single_write_only_if_that_is_its_one_step() {
    let is_single = |tables: String| Case::new(&tables).trial.loads.load(0).is_single_write();
    assert!(is_single(single("DELETE /{{ n }}", "/{{ n }}", "status == 404")));
    assert!(is_single(flow(&[CREATE], NAMED)));
    assert!(!is_single(flow(&[CREATE, &undeclared(DELETE)], NAMED)));
}

#[test]
fn a_write_is_overwritten_by_a_later_one_of_its_load_with_the_same_item() {
    let overwritten = |case: &Case, overwrites: &mut Overwrites, write| {
        overwrites.is_overwritten(&case.trial.reader(&case.service), case.check(), write)
    };
    let shared = single("PUT /one?price=1", "/one", EXISTS) + &load("other", "request = 'PUT /one?price=2'");
    let (case, overwrites) = (Case::new(&shared).loaded(2), &mut Overwrites::default());
    case.trial.send(&case.service, 1, 1);
    assert_eq!(
        [0, 1].map(|write| overwritten(&case, overwrites, write)),
        [true, false]
    );
    let case = case.loaded(1);
    assert_eq!(
        [1, 3].map(|write| overwritten(&case, overwrites, write)),
        [true, false]
    );

    let separate = Case::new(&single("PUT /{{ id }}", "/{{ id }}", EXISTS)).loaded(2);
    assert!(!overwritten(&separate, &mut Overwrites::default(), 0));
}
