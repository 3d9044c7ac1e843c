//! The laws on logins that end during the read-back.

use tally_output::Exit;

use super::case::{Case, Delay, Login, Read};
use super::equivalence::draw_redirecting;
use super::{Tally, run, seeds, verdict};

#[test]
fn generated_apis_get_no_wrong_verdict_behind_a_sign_in_page() {
    let mut tally = Tally::default();
    // Rare cases: the page passes a check of the status alone, for a deleted item, for a lost one, and twice in the rehearsal.
    let drawn = seeds(0..12)
        .chain([288, 464, 602, 1_275])
        .map(|seed| draw_redirecting(2 * seed + 1));
    for case in drawn.filter(|case| matches!(case.login, Some(Login::Redirects(_)))) {
        for status in [200, 500] {
            let case = Case {
                login: Some(Login::Redirects(status)),
                ..case
            };
            tally.add(&case, &run(&case));
        }
    }
    println!(
        "sign-in pages: {} passed, {} caught; {} of {} clear cases inconclusive",
        tally.passed,
        tally.caught,
        tally.undecided.len(),
        tally.clear
    );
    assert_eq!(
        [tally.accused, tally.acquitted, tally.miscounted],
        [[0_u64; 0]; 3]
    );
    assert!(tally.passed > 0 && tally.caught > 0);
}

#[test]
fn generated_apis_are_not_accused_when_a_new_login_ends_soon() {
    let accused = seeds(0..24).chain([50, 60]).filter(|seed| {
        let case = Case {
            defect: None,
            delay: Delay::None,
            is_slow_to_route: false,
            check_keys: "read_your_writes = true\n",
            ..draw_redirecting(2 * seed + 1)
        };
        // A session that ends before it has shown a kept write looks like a late service. A short page may show none.
        if matches!(case.read, Read::Listing { page: ..1_000, .. }) {
            return false;
        }
        let (login, requests) = match case.login {
            Some(Login::Redirects(_)) if seed % 2 == 0 => (case.login, seed % 3),
            _ => (Some(Login::Hides), 6 + seed % 8),
        };
        let is_accused = |slow_login| {
            let (report, _) = run(&Case {
                login,
                slow_login,
                ..case
            });
            matches!(verdict(&report), Exit::Fail | Exit::Unsafe)
        };
        let is_wrong = is_accused(Some(requests)) && !is_accused(None);
        if is_wrong {
            println!("{login:?} for {requests} requests: {case:?}");
        }
        is_wrong
    });
    assert_eq!(accused.collect::<Vec<_>>(), [0_u64; 0]);
}
