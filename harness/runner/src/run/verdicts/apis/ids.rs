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

#[test]
fn generated_apis_are_not_accused_for_giving_a_freed_id_to_an_unanswered_request() {
    let mut undecided = 0;
    for seed in seeds(0..20) {
        let judge = |read| {
            let case = Case {
                reuses_ids: true,
                ..draw(seed, read)
            };
            verdict(&run(&case).0)
        };
        assert_eq!(judge(Read::ById), Exit::Pass, "seed {seed}");
        let by_status = judge(Read::StatusOnly);
        assert!(
            [Exit::Pass, Exit::Inconclusive].contains(&by_status),
            "seed {seed}"
        );
        undecided += usize::from(by_status == Exit::Inconclusive);
    }
    assert!(undecided > 0, "no unanswered request got a freed id");
}

#[test]
fn generated_apis_have_lost_the_deletes_that_an_unanswered_request_cannot_explain() {
    for seed in seeds(0..20) {
        for (read, explained) in [(Read::ById, 0), (Read::StatusOnly, 1)] {
            let case = Case {
                pay: None,
                defect: Some(Defect::Resurrects),
                ..draw(seed, read)
            };
            let (report, truth) = run(&case);
            let exit = match truth.undone_changes {
                0 => Exit::Pass,
                undone if undone <= explained => Exit::Inconclusive,
                _ => Exit::Unsafe,
            };
            let lost = truth.undone_changes.saturating_sub(explained);
            assert_eq!((verdict(&report), report.lost.count), (exit, lost), "{case:?}");
        }
    }
}

#[test]
fn an_api_that_gives_the_id_of_a_dropped_item_to_the_next_never_passes() {
    for every in [1, 3, 7] {
        for prefers_steps in [false, true] {
            for (read, exit) in [(Read::ById, Exit::Unsafe), (Read::StatusOnly, Exit::Inconclusive)] {
                let case = Case {
                    has_server_ids: true,
                    read,
                    prefers_steps,
                    defect: Some(Defect::Replaces(every)),
                    ..plain()
                };
                assert_eq!(verdict(&run(&case).0), exit, "{case:?}");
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
    let mut undecided = 0;
    for seed in seeds(0..10) {
        for rival in [Rival::Unchecked, Rival::Checked, Rival::Step] {
            let judge = |read| {
                let case = Case {
                    pay: None,
                    ..draw_with_rival(seed, read, rival)
                };
                verdict(&run(&case).0)
            };
            assert_eq!(judge(Read::ById), Exit::Pass, "seed {seed}, {rival:?}");
            let by_status = judge(Read::StatusOnly);
            assert!(
                [Exit::Pass, Exit::Inconclusive].contains(&by_status),
                "seed {seed}, {rival:?}"
            );
            undecided += usize::from(rival == Rival::Checked && by_status == Exit::Inconclusive);
        }
    }
    assert!(undecided > 0, "no rival got a freed id");
}

#[test]
fn generated_apis_never_pass_by_giving_a_lost_id_to_a_rival() {
    for seed in seeds(0..10) {
        for rival in [Rival::Unchecked, Rival::Checked, Rival::Step] {
            let judge = |read, defect| {
                let case = Case {
                    price: None,
                    checks_price: false,
                    pay: None,
                    delete: None,
                    defect,
                    // Just after a creation of the load, so that the rival loses nothing.
                    crash: (8, 1),
                    ..draw_with_rival(seed, read, rival)
                };
                let (report, truth) = run(&case);
                (verdict(&report), truth.exit)
            };
            let loss = Some(Defect::LosesLatest(1));
            assert_eq!(
                judge(Read::ById, loss),
                (Exit::Unsafe, Exit::Unsafe),
                "seed {seed}, {rival:?}"
            );
            assert_eq!(
                judge(Read::StatusOnly, loss),
                (Exit::Inconclusive, Exit::Unsafe),
                "seed {seed}, {rival:?}"
            );

            // Ids that are known not to repeat leave no doubt.
            let without_loss = match rival {
                Rival::Checked => Exit::Pass,
                _ => Exit::Inconclusive,
            };
            assert_eq!(
                judge(Read::StatusOnly, None).0,
                without_loss,
                "seed {seed}, {rival:?}"
            );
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
        for rival in LOOK_ALIKE_STEPS {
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
