//! The laws of the limit on errors outside the faults.

use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;
use tally_output::Exit;

use super::case::{Arrivals, Case, DEADLINE, Expects, FAILURES, FOREVER, Symptom, Trouble, WARMUP, pick};
use super::score::Score;
use super::{plain, seeds};
use crate::run::sentence::sentence;

/// A service that fails `share` of its requests all the time, with any load, fault and expectation.
fn failing(seed: u64, share: f64) -> Case {
    use Expects::{Default, During, Latency, Nothing, Recovery};
    let random = &mut ChaCha8Rng::seed_from_u64(seed);
    let symptoms = [500, 503, 403, 429].map(Symptom::Status);
    let errors = Trouble {
        share,
        ..Trouble::total(
            0..FOREVER,
            pick(random, &[&symptoms[..], &[Symptom::Reset]].concat()),
        )
    };
    let expects = pick(random, &[Default, During, Latency, Nothing, Recovery]);
    let arrivals = pick(
        random,
        &[Arrivals::Constant, Arrivals::Poisson, Arrivals::Users(4)],
    );
    let mut case = Case {
        seed,
        end: random.random_range(12_000..25_000),
        has_healthy_load: random.random_bool(0.5),
        allows_errors: expects != Latency && random.random_bool(0.2),
        ..plain(expects, arrivals, vec![errors])
    };
    case.has_loose_budget = case.has_healthy_load && random.random_bool(0.5);
    if !matches!(expects, During | Recovery) && random.random_bool(0.3) {
        case.faults.clear();
    }
    case
}

impl Case {
    /// Whether the requests that fail are too many for the file. None if that is a matter of chance, or of the few
    /// requests at the edges of the time that a fault excuses.
    fn has_too_many_errors(&self) -> Option<bool> {
        let limit = match self.expects {
            _ if self.allows_errors => 0.2,
            Expects::Latency => 0.05,
            _ => 0.01,
        };
        let (start, end) = (self.faults.first()).map_or((FOREVER, FOREVER), |fault| (fault.start, fault.end));
        let excess = |excused_until: u64| {
            let (failed, all) = self.errors(|due| due >= WARMUP && !(start..excused_until).contains(&due));
            failed as f64 - limit * all as f64
        };
        let (at_once, by_deadline) = (excess(end), excess(end + DEADLINE));
        if at_once.min(by_deadline) > 1.0 {
            // The recovery may end at any time between, and so excuse just those errors that make the difference.
            let mut between = (end..end + DEADLINE).step_by(500);
            return (at_once.min(by_deadline) > 5.0 || between.all(|until| excess(until) > 1.0))
                .then_some(true);
        }
        let misses_own_limit = self.expects == Expects::During
            && self.errors(|due| (start - 100..end + DEADLINE).contains(&due)).0 > 0;
        let is_within = self.troubles[0].share <= limit / 2.0 && at_once.max(by_deadline) < 0.0;
        (is_within && !misses_own_limit).then_some(false)
    }
}

/// Each seed gives a service that fails between 0.05 % and all of its requests, and a twin that fails none.
#[test]
fn generated_errors_at_any_share_get_their_true_verdict_beside_any_expectation() {
    let mut score = Score::default();
    for seed in seeds(0..40) {
        let share = 2_000_f64.powf(-ChaCha8Rng::seed_from_u64(!seed).random_range(0.0..1.0));
        for case in [failing(seed, share), failing(seed, 0.0)] {
            let Some(is_broken) = case.has_too_many_errors() else {
                continue;
            };
            let judged = case.judge();
            if !score.add(seed, is_broken, judged.exit()) {
                println!("{:?} for {case:?}", crate::run::worst(&judged.claims));
            }
        }
    }
    score.finish("errors at any share");
}

/// Each seed gives a slow service whose fault catches requests in flight, and a twin that also fails a fifth of the others.
#[test]
fn generated_slow_services_are_not_charged_with_the_requests_that_a_fault_caught() {
    let mut score = Score::default();
    for seed in seeds(0..24) {
        let random = &mut ChaCha8Rng::seed_from_u64(seed);
        let start = WARMUP + random.random_range(20_000..22_000);
        let fault = start..start + random.random_range(500..3_000);
        let arrivals = pick(
            random,
            &[
                Arrivals::Constant,
                Arrivals::Poisson,
                Arrivals::Users(2),
                Arrivals::Users(8),
            ],
        );
        let outage = Trouble::total(fault.clone(), pick(random, &FAILURES));
        let correct = Case {
            seed,
            nodes: 1,
            end: fault.end + 25_000,
            faults: vec![fault],
            service_time: random.random_range(1_100..1_950),
            ..plain(Expects::Default, arrivals, vec![outage])
        };
        let broken = Case {
            routine_errors: 0.2,
            ..correct.clone()
        };
        for (case, is_broken) in [(correct, false), (broken, true)] {
            let judged = case.judge();
            if !score.add(seed, is_broken, judged.exit()) {
                println!("{:?} for {case:?}", crate::run::worst(&judged.claims));
            }
        }
    }
    score.finish("slow services");
}

/// Each seed gives a service that stops answering some seconds before its fault, which then ends the waits. It might have answered in
/// time, so the only true verdict is *cannot tell*. One twin answers until the fault, and one lets them wait beyond its deadline.
#[test]
fn generated_hangs_before_a_fault_do_not_pass_and_fail_only_if_they_outlast_it() {
    let mut wrong = Vec::new();
    for seed in seeds(0..40) {
        let random = &mut ChaCha8Rng::seed_from_u64(seed);
        let start = WARMUP + random.random_range(4_000..12_000);
        let fault = start..start + random.random_range(500..3_000);
        let arrivals = [
            Arrivals::Constant,
            Arrivals::Poisson,
            Arrivals::Users(1),
            Arrivals::Users(4),
        ];
        let expects = [Expects::Default, Expects::Latency, Expects::Nothing];
        let mut troubles = vec![Trouble::total(fault.clone(), pick(random, &FAILURES))];
        // A few slow successes after the start and after the fault do not make a hang ordinary.
        if random.random_bool(0.3) {
            troubles.extend([0, fault.end].map(|from| Trouble::total(from..from + 50, Symptom::Slow)));
        }
        let correct = Case {
            seed,
            end: fault.end + random.random_range(12_000..20_000),
            faults: vec![fault],
            has_healthy_load: random.random_bool(0.3),
            ..plain(pick(random, &expects), pick(random, &arrivals), troubles)
        };

        let mut hanging = correct.clone();
        let from = (start - 3_500).saturating_sub(random.random_range(0..6_000));
        (hanging.troubles).push(Trouble::total(from..start, Symptom::HangUntilFault));
        if random.random_bool(0.3) {
            (hanging.harmless_faults).push((start - 400..start - 300, "pause"));
        }
        // Then the load has no request at all that counts outside the fault.
        if from < WARMUP && random.random_bool(0.5) {
            (hanging.end, hanging.has_healthy_load) = (hanging.faults[0].end, true);
        }
        let mut stuck = correct.clone();
        (stuck.troubles).push(Trouble::total(from.max(WARMUP + 500)..start, Symptom::Stuck));
        let twins = [
            (correct, Exit::Pass),
            (hanging, Exit::Inconclusive),
            (stuck, Exit::Fail),
        ];
        for (case, exit) in twins {
            let judged = case.judge();
            if judged.exit() != exit {
                println!(
                    "{:?}: {:?} for {case:?}",
                    judged.exit(),
                    crate::run::worst(&judged.claims)
                );
                wrong.push(seed);
            }
        }
    }
    assert!(wrong.is_empty(), "seeds with another verdict: {wrong:?}");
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
    use Arrivals::{Constant, Poisson, Users};
    let mut score = Score::default();
    for seed in seeds(0..30) {
        let random = &mut ChaCha8Rng::seed_from_u64(seed);
        let start = random.random_range(9_000..11_000);
        let healed = start + random.random_range(10..500);
        let is_slow = random.random_bool(0.3);
        let arrivals = pick(random, &[Users(1), Users(4), Constant, Poisson]);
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
        let arrivals = pick(
            random,
            &[Arrivals::Constant, Arrivals::Poisson, Arrivals::Users(4)],
        );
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
        let arrivals = pick(
            random,
            &[Arrivals::Constant, Arrivals::Poisson, Arrivals::Users(4)],
        );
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

#[test]
fn a_timeout_counts_for_the_fault_that_it_met_first() {
    let case = Case {
        harmless_faults: vec![(7_500..7_600, "pause")],
        ..plain(
            Expects::Default,
            Arrivals::Constant,
            vec![Trouble::total(6_000..6_400, Symptom::Hang)],
        )
    };
    let summary = case.judge().report.summary;
    let timeouts = |window| summary.window(window).unwrap().counts.timeout;
    assert_eq!(["during:f0", "during:f1"].map(timeouts), [8, 0]);
}

/// Each seed gives an endpoint that fails all of its requests, which are under 1 % of its load's, and a twin that fails none.
#[test]
fn generated_rare_endpoints_that_always_fail_do_not_pass() {
    let mut score = Score::default();
    for seed in seeds(0..12) {
        for share in [1.0, 0.0] {
            let case = Case {
                rare_endpoint: Some(ChaCha8Rng::seed_from_u64(!seed).random_range(120..200)),
                rate: 150,
                // Beside another load, the endpoint's turns could all fall to that one.
                has_healthy_load: false,
                has_loose_budget: false,
                allows_errors: false,
                ..failing(seed, share)
            };
            // A limit that the file has relaxed is for the load as a whole.
            if case.expects != Expects::Latency && !score.add(seed, share > 0.0, case.judge().exit()) {
                println!("{case:?}");
            }
        }
    }
    score.finish("rare endpoints");
}

/// The service fails a share of its requests from its fault on. The file allows that only for the run as a whole.
#[test]
fn generated_lasting_errors_are_no_recovery_under_a_limit_that_includes_the_faults() {
    let mut score = Score::default();
    for seed in seeds(0..8) {
        let share = ChaCha8Rng::seed_from_u64(seed).random_range(0.15..0.35);
        for (share, is_broken) in [(share, true), (0.0, false)] {
            let down = |during| Trouble::total(during, Symptom::Status(503));
            let lasting = Trouble {
                share,
                ..down(7_000..FOREVER)
            };
            let case = Case {
                seed,
                end: 20_000,
                allows_for_faults: true,
                ..plain(
                    Expects::Recovery,
                    Arrivals::Constant,
                    vec![down(6_000..7_000), lasting],
                )
            };
            score.add(seed, is_broken, case.judge().exit());
        }
    }
    score.finish("lasting errors under a loose limit");
}

#[test]
fn occasional_errors_are_not_called_a_failed_recovery() {
    let case = Case {
        routine_errors: 0.1,
        end: 11_000,
        ..plain(Expects::Nothing, Arrivals::Constant, Vec::new())
    };
    let judged = case.judge();
    let text = sentence(judged.exit(), &[judged], None);
    assert!(
        text.contains("served again after `f0`, but failed") && text.contains("before any fault"),
        "{text}"
    );
    assert!(
        !text.contains("not recover") && !text.contains("seen to recover"),
        "{text}"
    );
}

#[test]
fn only_a_limit_on_errors_allows_them() {
    for (allows_errors, exit) in [(false, Exit::Fail), (true, Exit::Pass)] {
        let case = Case {
            routine_errors: 0.05,
            allows_errors,
            ..plain(Expects::Nothing, Arrivals::Constant, Vec::new())
        };
        assert_eq!(case.judge().exit(), exit, "{case:?}");
    }
}

#[test]
fn a_pass_lists_the_default_of_each_load() {
    let case = Case {
        has_healthy_load: true,
        ..plain(Expects::Nothing, Arrivals::Constant, Vec::new())
    };
    let lines = case.judge().expectations;
    let met = lines.iter().filter(|line| line.held == Some(true));
    assert_eq!(
        met.map(|line| line.text.as_str()).collect::<Vec<_>>(),
        [
            "offered > 0",
            "success_rate >= 99% [load work]",
            "success_rate >= 99% [load other]"
        ]
    );
}
