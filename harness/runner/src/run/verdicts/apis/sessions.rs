//! The laws on logins that end during the read-back.

use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;
use tally_output::Exit;

use super::case::{Case, Defect, Delay, Login, Read, pick};
use super::equivalence::draw_redirecting;
use super::{Tally, plain, run, seeds, verdict};
use crate::run::verdicts::census::Census;

#[test]
fn generated_apis_get_no_wrong_verdict_behind_a_sign_in_page() {
    let _census = Census::begin("sign_in_pages");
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

/// Whether `case` gets a wrong verdict only if the first login of its read-back lasts for just so many `requests`.
fn is_misled_by_short_login(case: &Case, requests: u64) -> bool {
    let is_wrong = |slow_login| {
        let (report, truth) = run(&Case { slow_login, ..*case });
        let exit = verdict(&report);
        exit != Exit::Inconclusive && (exit == Exit::Pass) != (truth.exit == Exit::Pass)
    };
    let is_misled = is_wrong(Some(requests)) && !is_wrong(None);
    if is_misled {
        println!("a login for {requests} requests: {case:?}");
    }
    is_misled
}

/// A case whose service shows each write at once, and whose check demands that.
fn draw_prompt(seed: u64) -> Case {
    Case {
        delay: Delay::None,
        is_slow_to_route: false,
        check_keys: "read_your_writes = true\n",
        ..draw_redirecting(2 * seed + 1)
    }
}

#[test]
fn generated_apis_get_no_wrong_verdict_when_a_stated_lifetime_ends_among_the_reads() {
    let _census = Census::begin("lifetimes");
    // Rare cases: a page of a listing shows no write before the login ends.
    let misled = seeds(0..16).chain([34, 117]).filter(|seed| {
        let drawn = Case {
            login: Some(Login::Hides),
            states_lifetime: true,
            ..draw_prompt(*seed)
        };
        // A hidden item looks lost, and a deleted one that is back stays unseen.
        let mut defects = [None, Some(Defect::Resurrects)].into_iter();
        defects.any(|defect| is_misled_by_short_login(&Case { defect, ..drawn }, seed % 14))
    });
    assert_eq!(misled.collect::<Vec<_>>(), [0_u64; 0]);
}

#[test]
fn generated_apis_are_not_accused_when_a_new_login_ends_unannounced() {
    let accused = seeds(0..16).chain([50, 60]).filter(|seed| {
        let case = Case {
            defect: None,
            states_lifetime: false,
            ..draw_prompt(*seed)
        };
        match (case.login, case.read) {
            (Some(Login::Redirects(_)), _) if seed % 2 == 0 => is_misled_by_short_login(&case, seed % 3),
            // A session that ends before it has shown a kept write sends the replies of a late service. A short page may show none.
            (_, Read::Listing { page: ..1_000, .. }) => false,
            _ => {
                let login = Some(Login::Hides);
                is_misled_by_short_login(&Case { login, ..case }, 6 + seed % 8)
            }
        }
    });
    assert_eq!(accused.collect::<Vec<_>>(), [0_u64; 0]);
}

/// Each seed gives a service whose reads miss now and then for good. Whatever its logins do, that is no delay.
#[test]
fn generated_apis_whose_reads_keep_missing_do_not_pass_behind_a_login() {
    let acquitted = seeds(0..24).filter(|seed| {
        let random = &mut ChaCha8Rng::seed_from_u64(*seed);
        let logins = [Login::Denies, Login::Hides, Login::Redirects(200)];
        let reads = [Read::ById, Read::StatusOnly, Read::SearchByPost];
        let case = Case {
            seed: *seed,
            login: Some(pick(random, &logins)),
            read: pick(random, &reads),
            defect: Some(Defect::MissesSomeReads(random.random_range(5..12))),
            iterations: 24,
            states_lifetime: random.random(),
            prefers_steps: true,
            ..plain()
        };
        let passes = verdict(&run(&case).0) == Exit::Pass;
        if passes {
            println!("{case:?}");
        }
        passes
    });
    assert_eq!(acquitted.collect::<Vec<_>>(), [0_u64; 0]);
}
