//! The laws of the limit on errors outside the faults.

use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;
use tally_output::Exit;

use super::case::{Arrivals, Case, DEADLINE, Expects, FAILURES, FOREVER, Symptom, Trouble, WARMUP, pick};
use super::score::Score;
use super::{plain, seeds};
use crate::run::sentence::sentence;
use crate::run::verdicts::census::Census;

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
    let _census = Census::begin("errors");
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
/// time, so the only true verdict is "cannot tell". One twin answers until the fault, and one lets them wait beyond its deadline.
#[test]
fn generated_hangs_before_a_fault_do_not_pass_and_fail_only_if_they_outlast_it() {
    let _census = Census::begin("hangs");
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
