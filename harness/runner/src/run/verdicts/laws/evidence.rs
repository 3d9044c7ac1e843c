//! The laws of the evidence that a pass needs after the faults, wherever in the load they lie.

use std::ops::Range;

use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;
use tally_output::Exit;

use super::case::{Arrivals, Case, Expects, FAILURES, FOREVER, Symptom, Trouble, WARMUP, pick};
use super::score::Score;
use super::{plain, seeds};
use crate::run::sentence::sentence;
use crate::run::verdicts::census::Census;

const ARRIVALS: [Arrivals; 4] = [
    Arrivals::Constant,
    Arrivals::Poisson,
    Arrivals::Users(1),
    Arrivals::Users(4),
];

/// A correct service under any load, with faults at its start, at its end, within it or over all of it.
fn with_faults_anywhere(seed: u64, random: &mut ChaCha8Rng) -> Case {
    use Expects::{Check, Default, Nothing};
    let end = WARMUP + random.random_range(3_000..15_000);
    let (mut faults, mut troubles) = (Vec::<Range<u64>>::new(), Vec::new());
    for _ in 0..random.random_range(1..=3) {
        let length = random.random_range(20..2_500);
        let within = random.random_range(WARMUP..end - length);
        let start = pick(random, &[WARMUP, within, end - length]);
        let until = pick(random, &[start + length, start + length, end]);
        // A file may not plan two faults for the same moment.
        if faults.iter().any(|fault| fault.start.abs_diff(start) < 20) {
            continue;
        }
        faults.push(start..until);
        let outage = start..until + pick(random, &[0, 0, 700]);
        // A total outage under a long fault may leave nothing to measure.
        let most = if until - start > length { 0.3 } else { 1.0 };
        troubles.push(Trouble {
            share: pick(random, &[0.0, 0.3, most]),
            ..Trouble::total(outage, pick(random, &FAILURES))
        });
    }
    faults.sort_by_key(|fault| fault.start);
    let expects = pick(random, &[Check, Default, Nothing]);
    Case {
        seed,
        end,
        faults,
        rate: pick(random, &[1, 3, 10, 40]),
        nodes: pick(random, &[1, 1, 3]),
        ends_with_restart: random.random(),
        has_healthy_load: random.random_bool(0.3),
        ..plain(expects, pick(random, &ARRIVALS), troubles)
    }
}

impl Case {
    /// A twin that fails a `share` of its requests for good, from its start or from the end of its faults.
    fn failing_for_good(&self, share: f64, node: Option<u16>, random: &mut ChaCha8Rng) -> Self {
        // Nothing need be sent after a pause that lasts as long as the load.
        let restarted = self.faults.last().filter(|_| self.ends_with_restart);
        let healed =
            (self.healed()).filter(|at| *at < self.end || restarted.is_some_and(|last| last.end == *at));
        let from = pick(random, &[0, healed.unwrap_or(WARMUP)]);
        let mut twin = self.clone();
        twin.troubles.push(Trouble {
            share,
            node,
            ..Trouble::total(from..FOREVER, pick(random, &FAILURES))
        });
        twin
    }
}

/// Each seed gives a correct service, and a twin that is down, has a node down, or fails half of a load that is not sparse.
#[test]
fn generated_faults_anywhere_neither_hide_a_lasting_failure_nor_accuse() {
    let _census = Census::begin("faults_anywhere");
    let mut score = Score::default();
    // A rare case: the users of one node hang from the start, and send too few requests to exceed the budget.
    for seed in seeds(0..24).chain([2_729]) {
        let random = &mut ChaCha8Rng::seed_from_u64(seed);
        let correct = with_faults_anywhere(seed, random);
        let least = if correct.rate < 10 { 1.0 } else { 0.5 };
        let (share, node) = pick(random, &[(least, None), (1.0, None), (1.0, Some(0))]);
        let broken = correct.failing_for_good(share, node, random);
        for (case, is_broken) in [(correct, false), (broken, true)] {
            let judged = case.judge();
            let exit = judged.exit();
            if !score.add(seed, is_broken, exit) && (exit == Exit::Pass || !is_broken) {
                println!(
                    "{is_broken} {exit:?} {case:?}\n{}",
                    sentence(exit, &[judged], None)
                );
            }
        }
    }
    score.finish("faults anywhere");
}

/// Each seed gives a service that fails a fifth of its requests at random, from a restart that ends with its load. One streak in 87
/// convinces, and a later one has to be longer, so about one run in 50 passes. A streak of five would pass one in three.
#[test]
fn generated_scattered_errors_after_a_late_restart_seldom_pass() {
    let _census = Census::begin("scattered_errors");
    let (mut runs, mut passes) = (0, 0);
    for seed in seeds(0..24) {
        let random = &mut ChaCha8Rng::seed_from_u64(seed);
        let errors = Trouble {
            share: 0.2,
            ..Trouble::total(7_000..FOREVER, pick(random, &FAILURES))
        };
        let case = Case {
            seed,
            rate: pick(random, &[3, 5, 10]),
            end: 7_000 + random.random_range(0..300),
            ends_with_restart: true,
            ..plain(Expects::Default, pick(random, &ARRIVALS), vec![errors])
        };
        runs += 1;
        passes += usize::from(case.judge().exit() == Exit::Pass);
    }
    println!("scattered errors after a late restart: {passes} of {runs} runs pass");
    assert!(passes <= 1 + runs / 25);
}

/// Each seed gives a service that lets a few requests hang after its fault, also in the overtime, which a long timeout delays beyond
/// the deadline. Its twin stops doing so with the load.
#[test]
fn generated_failures_of_the_overtime_beyond_the_deadline_prevent_a_pass() {
    let mut score = Score::default();
    for seed in seeds(0..12) {
        let random = &mut ChaCha8Rng::seed_from_u64(seed);
        let end = random.random_range(220..300) * 50;
        let hang = |at: u64| Trouble::total(at..at + 50, Symptom::Stuck);
        let mut troubles = vec![Trouble::total(6_000..7_000, Symptom::Status(503))];
        troubles.extend([50, 1_550, 3_050].map(|before_end| hang(end - before_end)));
        let late = (0..random.random_range(2..=4)).map(|number| hang(2 * end + 250 * number));
        let late: Vec<Trouble> = late.collect();

        for is_broken in [false, true] {
            if is_broken {
                troubles.extend(late.clone());
            }
            let case = Case {
                seed,
                end,
                ..plain(Expects::Default, Arrivals::Constant, troubles.clone())
            };
            let judged = case.judge();
            score.add(seed, is_broken, judged.exit());
            let text = sentence(judged.exit(), &[judged], None);
            assert!(!is_broken || !text.contains("fully recovered"), "{text}");
        }
    }
    score.finish("failures in the overtime");
}

/// Each seed gives a load that sends little or nothing after its fault, because it is sparse or its users are waiting. The service,
/// or one of its nodes, fails from then on. Its twin works, which only the overtime can show.
#[test]
fn generated_loads_need_a_success_after_their_fault() {
    let mut score = Score::default();
    for seed in seeds(0..30) {
        let random = &mut ChaCha8Rng::seed_from_u64(seed);
        let start = random.random_range(9_000..11_000);
        let healed = start + random.random_range(10..500);
        let is_slow = random.random_bool(0.3);
        let arrivals = pick(random, &ARRIVALS);
        let correct = Case {
            seed,
            rate: if is_slow { 20 } else { 1 },
            service_time: if is_slow {
                random.random_range(3_800..5_000)
            } else {
                0
            },
            nodes: pick(random, &[1, 3]),
            faults: Vec::from_iter(Some(start..healed)),
            ends_with_restart: random.random(),
            end: healed + random.random_range(1..500),
            has_healthy_load: random.random_bool(0.5),
            ..plain(Expects::Default, arrivals, Vec::new())
        };
        let broken = Case {
            troubles: vec![Trouble {
                node: pick(random, &[None, Some(0)]),
                ..Trouble::total(healed..FOREVER, pick(random, &FAILURES))
            }],
            ..correct.clone()
        };
        let judged = correct.judge();
        if !score.add(seed, false, judged.exit()) {
            println!("{correct:?}\n{}", sentence(judged.exit(), &[judged], None));
        }
        for has_overtime in [true, false] {
            let case = Case {
                has_overtime,
                ..broken.clone()
            };
            score.add(seed, true, case.judge().exit());
        }
    }
    score.finish("loads that send little after their fault");
}

/// Each seed gives a fault that lasts for the whole measure phase, and so excuses every error in it. One load has never worked, beside
/// a healthy one. In the twin, it works once the fault is over.
#[test]
fn generated_loads_without_any_success_do_not_pass_under_a_fault() {
    let mut score = Score::default();
    for seed in seeds(0..12) {
        let random = &mut ChaCha8Rng::seed_from_u64(seed);
        let end = WARMUP + random.random_range(3_000..9_000);
        let arrivals = pick(random, &ARRIVALS);
        let expects = pick(random, &[Expects::Default, Expects::Nothing]);
        let symptom = pick(
            random,
            &[Symptom::Status(500), Symptom::Status(404), Symptom::Reset],
        );
        for (is_broken, until) in [(true, FOREVER), (false, end)] {
            let case = Case {
                seed,
                end,
                faults: Vec::from_iter(Some(WARMUP..end)),
                has_healthy_load: true,
                ..plain(expects, arrivals, vec![Trouble::total(0..until, symptom)])
            };
            score.add(seed, is_broken, case.judge().exit());
        }
    }
    score.finish("loads without any success");
}

/// Each seed gives a service that always fails a few requests, under a fault that covers all or nearly all of its load. The errors of
/// its twin come from the fault, and end with it.
#[test]
fn generated_errors_that_outlast_a_long_fault_do_not_pass() {
    let mut score = Score::default();
    for seed in seeds(0..12) {
        let random = &mut ChaCha8Rng::seed_from_u64(seed);
        let end = WARMUP + random.random_range(3_000..6_000);
        let fault = WARMUP + pick(random, &[0, 200])..end;
        let arrivals = pick(random, &ARRIVALS);
        let symptom = pick(
            random,
            &[Symptom::Status(500), Symptom::Status(401), Symptom::Reset],
        );
        let period = random.random_range(800..2_000);
        for (is_broken, until) in [(true, 60_000), (false, end - 200)] {
            let starts = (fault.start + period..until).step_by(period as usize);
            let troubles = starts.map(|start| Trouble::total(start..start + 200, symptom));
            let case = Case {
                seed,
                end,
                faults: vec![fault.clone()],
                ..plain(Expects::Default, arrivals, troubles.collect())
            };
            score.add(seed, is_broken, case.judge().exit());
        }
    }
    score.finish("errors under a long fault");
}

/// Each seed gives a sparse load whose service fails one request in a few from its restart on, too seldom for an outage. Its twin stops
/// doing so before the deadline.
#[test]
fn generated_sparse_errors_beyond_the_deadline_prevent_a_pass() {
    let mut score = Score::default();
    for seed in seeds(0..12) {
        let random = &mut ChaCha8Rng::seed_from_u64(seed);
        let (first, period) = (random.random_range(8..12), random.random_range(4..8));
        let symptom = pick(random, &[Symptom::Status(500), Symptom::Reset]);
        for (is_broken, until) in [(true, 100), (false, 13)] {
            let seconds = (first..until).step_by(period);
            let troubles =
                seconds.map(|second| Trouble::total(second * 1_000..(second + 1) * 1_000, symptom));
            let case = Case {
                seed,
                rate: 1,
                end: 8_000,
                ends_with_restart: true,
                ..plain(Expects::Default, Arrivals::Constant, troubles.collect())
            };
            score.add(seed, is_broken, case.judge().exit());
        }
    }
    score.finish("sparse errors beyond the deadline");
}
