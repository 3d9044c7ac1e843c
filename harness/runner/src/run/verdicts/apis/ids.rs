//! The laws on ids that the service assigns, and may assign again.

use tally_output::Exit;

use super::case::{Case, Defect, Delay, Read, Rival, Step, Victim};
use super::{plain, run, seeds, verdict};

/// A drawn flow on a correct API that assigns ids and removes deleted items at once. Its crash leaves a creation unanswered.
fn draw(seed: u64, read: Read) -> Case {
    let case = Case::draw(seed);
    let reads_fields = read == Read::ById;
    Case {
        has_server_ids: true,
        read,
        delay: Delay::None,
        login: None,
        rate_limit: None,
        denies_missing: false,
        price: case.price.filter(|_| reads_fields),
        checks_price: case.price.is_some(),
        pay: case.pay.filter(|_| reads_fields),
        delete: Some(Step {
            has_effect: true,
            is_optional: true,
        }),
        is_delete_soft: false,
        rename: None,
        has_search_load: false,
        is_slow_to_route: false,
        crash: (case.crash.0, 0),
        victim: Victim::Applied,
        defect: None,
        ..case
    }
}

/// The first compares the item's name. The second does not, but the name comes back in the reply.
const READS: [Read; 2] = [Read::ById, Read::StatusOnly];

#[test]
fn generated_apis_are_not_accused_for_giving_a_freed_id_to_an_unanswered_request() {
    for seed in seeds(0..20) {
        for read in READS {
            let case = Case {
                reuses_ids: true,
                ..draw(seed, read)
            };
            assert_eq!(verdict(&run(&case).0), Exit::Pass, "{case:?}");
        }
    }
}

#[test]
fn generated_apis_have_lost_every_delete_whose_item_is_back() {
    for seed in seeds(0..20) {
        for read in READS {
            let case = Case {
                pay: None,
                defect: Some(Defect::Resurrects),
                ..draw(seed, read)
            };
            let (report, truth) = run(&case);
            assert_eq!(
                (verdict(&report), report.lost.count),
                (truth.exit, truth.undone_changes),
                "{case:?}"
            );
        }
    }
}

#[test]
fn an_api_that_gives_the_id_of_a_dropped_item_to_the_next_never_passes() {
    for every in [1, 3, 7] {
        for prefers_steps in [false, true] {
            for read in READS {
                let case = Case {
                    has_server_ids: true,
                    read,
                    prefers_steps,
                    defect: Some(Defect::Replaces(every)),
                    ..plain()
                };
                // Unless the check compares the name, a service that does so for any new item may mean to.
                let exit = verdict(&run(&case).0);
                let may_be_upsert = read == Read::StatusOnly && exit == Exit::Inconclusive;
                assert!(exit == Exit::Unsafe || may_be_upsert, "{exit:?} for {case:?}");
            }
        }
    }
}

/// A drawn flow without a lost response, beside a rival.
fn draw_with_rival(seed: u64, read: Read, rival: Rival) -> Case {
    Case {
        rival: Some(rival),
        victim: Victim::Refused,
        ..draw(seed, read)
    }
}

#[test]
fn generated_apis_are_not_accused_for_giving_a_freed_id_to_a_rival() {
    for seed in seeds(0..10) {
        for rival in [Rival::Unchecked, Rival::Checked, Rival::Step] {
            for read in READS {
                let case = Case {
                    pay: None,
                    ..draw_with_rival(seed, read, rival)
                };
                assert_eq!(verdict(&run(&case).0), Exit::Pass, "{case:?}");
            }
        }
    }
}

#[test]
fn generated_apis_never_pass_by_giving_a_lost_id_to_a_rival() {
    for seed in seeds(0..10) {
        for rival in [Rival::Unchecked, Rival::Checked, Rival::Step] {
            for read in READS {
                let case = Case {
                    price: None,
                    checks_price: false,
                    pay: None,
                    delete: None,
                    defect: Some(Defect::LosesLatest(1)),
                    // Just after a creation of the load, so that the rival loses nothing.
                    crash: (8, 1),
                    ..draw_with_rival(seed, read, rival)
                };
                let (report, truth) = run(&case);
                assert_eq!([verdict(&report), truth.exit], [Exit::Unsafe; 2], "{case:?}");
            }
        }
    }
}

const LOOK_ALIKE_STEPS: [Rival; 3] = [
    Rival::LookAlikeStep,
    Rival::LastStep { has_same_line: true },
    Rival::LastStep { has_same_line: false },
];

#[test]
fn generated_apis_are_not_accused_for_giving_a_freed_id_to_a_step_that_sends_the_same_name() {
    for seed in seeds(0..10) {
        for rival in LOOK_ALIKE_STEPS {
            let case = Case {
                pay: None,
                is_rehearsed: true,
                reuses_ids: seed % 2 == 0,
                ..draw_with_rival(seed, Read::ById, rival)
            };
            let exit = verdict(&run(&case).0);
            assert!([Exit::Pass, Exit::Inconclusive].contains(&exit), "{case:?}");
        }
    }
}

#[test]
fn generated_apis_never_pass_by_hiding_a_loss_behind_a_step_that_sends_the_same_name() {
    let mut losses = 0;
    for seed in seeds(0..10) {
        // The first takes the ids of other iterations' deleted items, which then have no key to come back under.
        for &rival in &LOOK_ALIKE_STEPS[1..] {
            let case = Case {
                pay: None,
                is_rehearsed: true,
                defect: Some(Defect::Resurrects),
                ..draw_with_rival(seed, Read::ById, rival)
            };
            let (report, truth) = run(&case);
            losses += usize::from(truth.exit == Exit::Unsafe);
            assert!(
                truth.exit == Exit::Pass || verdict(&report) != Exit::Pass,
                "{case:?}"
            );
        }
    }
    assert!(losses > 0, "no deletion was undone");
}
