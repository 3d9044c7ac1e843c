//! The laws that demand the same verdict on two descriptions of one experiment.

use std::ops::Range;

use super::case::{Case, Delay, Login, Read};
use super::{run, seeds, verdict};

/// Fails with the seeds whose case gets another verdict, or other counts, after `change`.
fn assert_same(range: Range<u64>, draw: impl Fn(u64) -> Case, change: impl Fn(&mut Case)) {
    let judge = |case: &Case| {
        let (report, _) = run(case);
        let findings = [&report.lost, &report.wrong, &report.late, &report.non_monotonic];
        (verdict(&report), findings.map(|finding| finding.count))
    };

    let mut different = Vec::new();
    for seed in range.clone() {
        let mut case = draw(seed);
        let before = judge(&case);
        change(&mut case);
        let after = judge(&case);
        if before != after {
            println!("{before:?} became {after:?} for {case:?}");
            different.push(seed);
        }
    }
    assert!(different.is_empty(), "seeds {different:?} of {range:?}");
}

#[test]
fn generated_requests_are_judged_like_the_same_single_step() {
    assert_same_as_steps(seeds(0..20));
}

#[test]
fn generated_apis_keep_their_verdict_when_paths_and_fields_are_renamed() {
    assert_same_when_renamed(seeds(0..20));
}

#[test]
#[ignore = "long: run with --ignored"]
fn further_apis_keep_their_verdict_as_steps_and_when_renamed() {
    assert_same_as_steps(20..60);
    assert_same_when_renamed(20..60);
}

fn assert_same_as_steps(range: Range<u64>) {
    let draw = |seed| {
        let case = Case::draw(seed);
        Case {
            login: None,
            searches: false,
            price: None,
            checks_price: false,
            pay: None,
            delete: None,
            rename: None,
            has_search_load: false,
            delay: match case.delay {
                Delay::Accepted { .. } => Delay::Accepted { is_polled: false },
                delay => delay,
            },
            is_slow_to_load: seed % 2 == 1,
            check_keys: ["", "read_your_writes = true", "within = '1s'"][seed as usize % 3],
            is_rehearsed: seed % 5 > 0,
            ..case
        }
    };
    assert_same(range, draw, |case| case.prefers_steps = true);
}

/// Draws a case. If its seed is odd and its read allows that, an expired token leads to a sign-in page.
pub(super) fn draw_redirecting(seed: u64) -> Case {
    let mut case = Case::draw(seed);
    if matches!(case.read, Read::ById | Read::StatusOnly) && !case.has_search_load && seed % 2 == 1 {
        case.login = Some(Login::Redirects(200));
    }
    case
}

fn assert_same_when_renamed(range: Range<u64>) {
    assert_same(range, draw_redirecting, |case| case.has_other_names = true);
}
