//! The laws of the verdict on availability, over generated runs.
//!
//! Each seed gives a run that clearly keeps or breaks its promises, the same service under a short load, and a changed copy for one
//! law. `TALLY_TEST_SEEDS=0..50000` searches further.
//!
//! Times are in milliseconds.

mod case;
mod errors;
mod evidence;
mod overlap;
mod overtime;
mod record;
pub(super) mod score;
mod stalls;

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::Path;

use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;
use tally_output::Exit;

use self::case::{Arrivals, Case, DEADLINE, Expects, FAILURES, FOREVER, Symptom, Trouble, WARMUP, pick};
use self::score::Score;
use super::seeds;
use crate::run::assess::Judgement;
use crate::run::conclusion::{Trials, assemble};
use crate::run::verdicts::census::Census;
use crate::run::{Extent, fixtures, recheck, verdict, worst};

/// A change to a run, and the verdicts before and after it that it must never give.
struct Law {
    name: &'static str,
    change: fn(&mut Case, &mut ChaCha8Rng),
    forbids: fn(Exit, Exit) -> bool,
}

fn acquits(before: Exit, after: Exit) -> bool {
    before != Exit::Pass && after == Exit::Pass
}

fn accuses(before: Exit, after: Exit) -> bool {
    before != Exit::Fail && after == Exit::Fail
}

const FOR_BROKEN: &[Law] = &[
    Law {
        name: "spoiling responses never acquits",
        change: |case, random| {
            let first = case.faults.first().map_or(WARMUP, |fault| fault.start);
            let from = random.random_range(first..case.end);
            let during = from..from + random.random_range(0..20_000);
            let symptom = pick(random, &[Symptom::Status(503), Symptom::Hang, Symptom::Slow]);
            case.troubles.push(Trouble::total(during, symptom));
        },
        forbids: acquits,
    },
    Law {
        name: "spoiling the warm-up never acquits",
        change: |case, random| {
            let symptom = pick(random, &[Symptom::Status(503), Symptom::Slow]);
            case.troubles.push(Trouble {
                share: 0.9,
                ..Trouble::total(0..WARMUP, symptom)
            });
        },
        forbids: acquits,
    },
    Law {
        name: "a longer run never acquits",
        change: |case, random| case.end += random.random_range(0..20_000),
        forbids: acquits,
    },
    Law {
        name: "a later fault never acquits",
        change: |case, random| {
            let start = case.end - random.random_range(100..4_000);
            case.faults.push(start..start + random.random_range(100..5_000));
        },
        forbids: acquits,
    },
    Law {
        name: "harmless faults within an outage never acquit",
        change: |case, _| {
            let outage = case
                .troubles
                .last()
                .filter(|trouble| trouble.share == 1.0 && FAILURES.contains(&trouble.symptom));
            let Some(during) = outage.map(|outage| outage.during.clone()) else {
                return;
            };
            let starts = (during.start + 1_000..during.end.min(case.end - 100)).step_by(8_000);
            case.faults.extend(starts.map(|start| start..start + 100));
        },
        forbids: acquits,
    },
    Law {
        name: "a healthy load beside it never acquits",
        change: |case, _| case.has_healthy_load = true,
        forbids: acquits,
    },
    Law {
        name: "a successful read-back never acquits",
        change: |case, _| case.is_read_back = true,
        forbids: acquits,
    },
    Law {
        name: "a service that never serves again does not pass, however soon the load ends",
        change: |case, random| {
            let Some(fault) = case.faults.first().cloned() else {
                return;
            };
            let dead = Trouble::total(fault.start..FOREVER, Symptom::Status(503));
            case.troubles.insert(0, dead);
            case.faults.truncate(1);
            case.rate = case.rate.max(20);
            case.end = fault.end + random.random_range(1_000..3_000);
            case.is_read_back = true;
        },
        forbids: |_, after| after == Exit::Pass,
    },
    Law {
        name: "a service that goes on failing half of its requests fails a stated budget, however slow and short the load",
        change: |case, random| {
            let Some(fault) = case.faults.first().cloned() else {
                return;
            };
            case.troubles = half_failing_after(&fault);
            case.end = fault.end + random.random_range(1_000..5_000);
            case.faults = vec![fault];
            (case.expects, case.routine_errors, case.allows_errors) = (Expects::Latency, 0.0, false);
            (case.arrivals, case.rate) = (Arrivals::Constant, pick(random, &[2, 3, 5]));
        },
        forbids: |before, after| before == Exit::Fail && after != Exit::Fail,
    },
    Law {
        name: "a service that acknowledges no write again does not pass, whichever refusals a check allows",
        change: |case, _| {
            let Some(fault) = case.faults.first() else {
                return;
            };
            let refusals = Trouble::total(fault.end..FOREVER, Symptom::AllowedRefusal);
            case.troubles.insert(0, refusals);
        },
        forbids: |_, after| after == Exit::Pass,
    },
    Law {
        name: "an outage that only a later restart ends does not pass",
        change: |case, random| {
            let Some(fault) = case.faults.first().cloned() else {
                return;
            };
            let restart = fault.end + random.random_range(3_000..DEADLINE);
            let restarted = restart + random.random_range(100..2_000);
            case.troubles = vec![Trouble::total(fault.start..restarted, pick(random, &FAILURES))];
            case.faults = vec![fault, restart..restarted];
            case.ends_with_restart = true;
            case.rate = case.rate.max(20);
            case.end = restarted + 10_000;
        },
        forbids: |_, after| after == Exit::Pass,
    },
    Law {
        name: "another kind of failure never acquits",
        change: |case, random| {
            let symptom = pick(
                random,
                &[&FAILURES[..], &[Symptom::Status(403), Symptom::Status(429)]].concat(),
            );
            for trouble in &mut case.troubles {
                trouble.symptom = symptom;
            }
        },
        forbids: acquits,
    },
    Law {
        name: "another kind of load never acquits",
        change: swap_arrivals,
        forbids: acquits,
    },
    Law {
        name: "a disturbance never acquits",
        change: disturb,
        forbids: acquits,
    },
    Law {
        name: "a busy machine never acquits",
        change: |case, random| case.busy = random.random_range(0..=case.end),
        forbids: acquits,
    },
];

const FOR_CORRECT: &[Law] = &[
    Law {
        name: "mending responses never accuses",
        change: |case, random| {
            case.routine_errors /= 10.0;
            for trouble in &mut case.troubles {
                trouble.share *= pick(random, &[0.0, 0.1, 0.5]);
            }
        },
        forbids: accuses,
    },
    Law {
        name: "mending an outage never spoils a pass",
        change: |case, _| {
            case.routine_errors = 0.0;
            case.troubles.pop();
        },
        forbids: |before, after| before == Exit::Pass && after != Exit::Pass,
    },
    Law {
        name: "a shorter run never accuses",
        change: |case, random| {
            let last = case.faults.last().map_or(WARMUP + 6_000, |fault| fault.start);
            case.end = case.end.min(last + random.random_range(100..5_000));
        },
        forbids: accuses,
    },
    Law {
        name: "errors before the deadline never accuse",
        change: |case, random| {
            let Some(healed) = case.healed().filter(|_| case.expects != Expects::Recovery) else {
                return;
            };
            let during = healed..healed + random.random_range(0..DEADLINE);
            case.troubles.push(Trouble {
                share: pick(random, &[0.02, 0.3, 1.0]),
                ..Trouble::total(during, Symptom::Status(503))
            });
        },
        forbids: accuses,
    },
    Law {
        name: "bursts of errors that the file allows never accuse",
        change: |case, random| {
            let Some(first) = case
                .faults
                .first()
                .filter(|_| matches!(case.expects, Expects::Recovery | Expects::Nothing))
            else {
                return;
            };
            // Random arrivals can miss the first burst, and then nothing shows that it is routine.
            if case.arrivals == Arrivals::Poisson {
                case.arrivals = Arrivals::Constant;
            }
            case.allows_errors = true;
            let starts = (first.start - 1_500..case.end).step_by(random.random_range(8_000..15_000));
            case.troubles
                .extend(starts.map(|start| Trouble::total(start..start + 600, Symptom::Status(503))));
        },
        forbids: accuses,
    },
    Law {
        name: "refusals that a check allows never accuse",
        change: |case, random| {
            case.troubles.push(Trouble {
                share: pick(random, &[0.1, 0.5]),
                ..Trouble::total(random.random_range(0..case.end)..FOREVER, Symptom::AllowedRefusal)
            });
        },
        forbids: accuses,
    },
    Law {
        name: "a harmless restart never accuses",
        change: |case, _| {
            case.faults.push(case.end..case.end + 500);
            case.ends_with_restart = true;
            case.end += 15_000;
        },
        forbids: accuses,
    },
    Law {
        name: "another kind of load never accuses",
        change: swap_arrivals,
        forbids: accuses,
    },
    Law {
        name: "a disturbance never accuses",
        change: disturb,
        forbids: accuses,
    },
    Law {
        name: "a busy machine never accuses",
        change: |case, random| case.busy = random.random_range(0..=case.end),
        forbids: accuses,
    },
];

/// The service is down for a little longer than `fault`, and from then on fails half of its requests.
fn half_failing_after(fault: &Range<u64>) -> Vec<Trouble> {
    let down = |during| Trouble::total(during, Symptom::Status(503));
    let half = Trouble {
        share: 0.5,
        ..down(fault.end..FOREVER)
    };
    vec![down(fault.start..fault.end + 1_000), half]
}

fn swap_arrivals(case: &mut Case, _: &mut ChaCha8Rng) {
    case.arrivals = match case.arrivals {
        Arrivals::Users(_) => Arrivals::Constant,
        _ => Arrivals::Users(2),
    };
}

fn disturb(case: &mut Case, random: &mut ChaCha8Rng) {
    let from = random.random_range(0..case.end);
    case.frozen = from..from + pick(random, &[0, 50, 1_000]);
    case.busy = pick(random, &[0, 500, case.end]);
}

#[test]
fn generated_runs_get_their_true_verdict_and_obey_the_laws() {
    let _census = Census::begin("laws");
    assert_laws(seeds(0..30));
}

#[test]
#[ignore = "long: run with --ignored"]
fn further_runs_get_their_true_verdict_and_obey_the_laws() {
    assert_laws(30..120);
}

fn assert_laws(seeds: Range<u64>) {
    let mut broken = BTreeMap::<&str, Vec<u64>>::new();
    let mut score = Score::default();
    for seed in seeds.clone() {
        let mut case = Case::draw(seed);
        let laws = if case.is_broken { FOR_BROKEN } else { FOR_CORRECT };
        let mut judge_clear = |case: &Case, law| {
            let judged = case.judge();
            if !score.add(seed, case.is_broken, judged.exit()) {
                let cause = worst(&judged.claims).map(|claim| &claim.text);
                println!("{law}: {:?}, {cause:?}, for {case:?}", judged.exit());
            }
            judged
        };
        let before = judge_clear(&case, "the verdict is true");
        if let Some(short) = case.shortened(&mut ChaCha8Rng::seed_from_u64(seed.rotate_left(32))) {
            judge_clear(&short, "the verdict is true after a short load");
        }

        let random = &mut ChaCha8Rng::seed_from_u64(!seed);
        let law = &laws[random.random_range(0..laws.len())];
        (law.change)(&mut case, random);
        let after = case.judge();
        if (law.forbids)(before.exit(), after.exit()) {
            println!(
                "{}: {:?} for {case:?}\n{:?}\n{:?}",
                law.name,
                after.exit(),
                after.expectations,
                after.report.faults
            );
            broken.entry(law.name).or_default().push(seed);
        }
    }

    let breaches: usize = broken.values().map(Vec::len).sum();
    println!("laws: {} changed runs, {breaches} broke their law", seeds.count());
    score.finish("outages");
    assert!(broken.is_empty(), "broken laws, with their seeds: {broken:?}");
    assert!(score.undecided * 50 <= score.runs());
}

#[test]
fn short_loads_lack_their_true_verdict_without_the_overtime() {
    let cases = (0..30).filter_map(|seed| Case::draw(seed).shortened(&mut ChaCha8Rng::seed_from_u64(seed)));
    let (mut clear, mut missed) = (0, 0);
    for mut case in cases {
        case.has_overtime = false;
        let truth = if case.is_broken { Exit::Fail } else { Exit::Pass };
        clear += 1;
        missed += usize::from(case.judge().exit() != truth);
    }
    println!("{missed} of {clear} short runs lacked their true verdict");
    assert!(missed * 50 > clear);
}

/// A service that recovers at once from one fault, under 20 requests per second.
fn plain(expects: Expects, arrivals: Arrivals, troubles: Vec<Trouble>) -> Case {
    Case {
        arrivals,
        rate: 20,
        nodes: 1,
        expects,
        end: 40_000,
        faults: Vec::from_iter(Some(6_000..7_000)),
        troubles,
        routine_errors: 0.0,
        allows_errors: false,
        ..Case::draw(0)
    }
}

#[test]
fn a_burst_of_errors_fails_only_beyond_the_stated_budget() {
    for (length, exit) in [(600, Exit::Pass), (6_000, Exit::Fail)] {
        let burst = Trouble::total(18_000..18_000 + length, Symptom::Status(503));
        assert_eq!(
            plain(Expects::Latency, Arrivals::Constant, vec![burst])
                .judge()
                .exit(),
            exit
        );
    }
}

#[test]
fn a_busy_machine_explains_only_timeouts_for_which_it_was_busy_long_enough() {
    for seed in 0..8 {
        let random = &mut ChaCha8Rng::seed_from_u64(seed);
        let from = random.random_range(6_000..20_000);
        let until = random.random_range(26_000..30_000);

        for (symptom, until, busy, exit) in [
            (Symptom::Hang, until, 40_000, Exit::Inconclusive),
            (Symptom::Hang, until, 2_000, Exit::Fail),
            (Symptom::Hang, FOREVER, 40_000, Exit::Inconclusive),
            (Symptom::Hang, FOREVER, 2_000, Exit::Fail),
            (Symptom::Status(503), until, 40_000, Exit::Fail),
        ] {
            let outage = Trouble::total(from..until, symptom);
            let case = Case {
                busy,
                ..plain(Expects::Nothing, Arrivals::Constant, vec![outage])
            };
            let judged = case.judge();
            assert_eq!(judged.exit(), exit, "{case:?}");
            let mut shown = judged.report.correctness.iter().flat_map(|found| &found.checkers);
            let shows_violation = shown.any(|result| result.validity == tally_history::Validity::Violated);
            assert!(exit == Exit::Fail || !shows_violation, "{case:?}");
            assert_eq!(checked_again(judged), exit, "{case:?}");
        }
    }
}

#[test]
#[ignore = "long: run with --ignored"]
fn a_miss_during_faults_fails_if_they_had_an_effect_and_is_otherwise_inconclusive() {
    for seed in seeds(0..120).step_by(4) {
        let random = &mut ChaCha8Rng::seed_from_u64(seed);
        let mut case = Case {
            expects: Expects::During,
            rate: 60,
            routine_errors: 0.0,
            ..Case::draw(seed)
        };
        let Some(healed) = case.healed() else { continue };
        case.end = healed + 5_000;
        let symptom = pick(
            random,
            &[Symptom::Status(503), Symptom::Status(403), Symptom::Reset],
        );
        let errors = case
            .faults
            .iter()
            .map(|fault| Trouble::total(fault.clone(), symptom));
        case.troubles = errors.collect();
        assert_eq!(case.judge().exit(), Exit::Fail, "{case:?}");

        case.have_faults_struck = false;
        assert_eq!(case.judge().exit(), Exit::Inconclusive, "{case:?}");
        case.troubles.clear();
        assert_eq!(case.judge().exit(), Exit::Inconclusive, "{case:?}");
    }
}

/// The verdict of `tally check`.
fn checked_again(judged: Judgement) -> Exit {
    let mut check = judged.check.clone();
    let (experiment, plan) = fixtures::experiment("0s", fixtures::SERVICE);
    let trials = Trials {
        exit: judged.exit(),
        judgements: vec![judged],
        problems: Vec::new(),
        kept_data_directories: Vec::new(),
    };
    let stored = assemble(&experiment, &plan, "case", Path::new("nowhere"), trials, "local");
    verdict(&recheck(&mut check, Extent::Whole, Some(&stored), 1))
}

#[test]
fn a_stored_run_gets_the_doubts_of_todays_rules() {
    let refusals = Trouble::total(7_000..FOREVER, Symptom::Status(403));
    let case = plain(Expects::Nothing, Arrivals::Constant, vec![refusals]);
    assert_eq!(checked_again(case.judge()), Exit::Inconclusive);

    let mut older = case.judge();
    older.report.correctness.as_mut().unwrap().checkers.clear();
    assert_eq!(checked_again(older), Exit::Inconclusive);
}

#[test]
fn denied_requests_get_advice_that_presumes_no_credentials() {
    let refusals = Trouble::total(7_000..FOREVER, Symptom::Status(401));
    let judged = plain(Expects::Nothing, Arrivals::Constant, vec![refusals]).judge();
    let mut remedies = judged.claims.iter().map(|claim| &claim.remedy);
    assert!(
        remedies.any(|remedy| remedy.contains("if the load sends credentials")),
        "{:?}",
        judged.claims
    );
}

#[test]
fn a_busy_machine_excuses_no_error_but_a_timeout() {
    for seed in 0..8 {
        let share = ChaCha8Rng::seed_from_u64(seed).random_range(0.2..0.9);

        for symptom in FAILURES {
            let errors = Trouble {
                share,
                ..Trouble::total(0..FOREVER, symptom)
            };
            let case = Case {
                busy: 40_000,
                faults: Vec::new(),
                ..plain(Expects::Default, Arrivals::Constant, vec![errors])
            };
            let exit = if symptom == Symptom::Hang {
                Exit::Inconclusive
            } else {
                Exit::Fail
            };
            assert_eq!(case.judge().exit(), exit, "{case:?}");
        }
    }
}

#[test]
fn busy_nodes_do_not_hide_that_the_users_of_another_hang() {
    let hang = Trouble {
        node: Some(0),
        ..Trouble::total(6_000..40_000, Symptom::Hang)
    };
    let case = Case {
        nodes: 3,
        rate: 60,
        faults: Vec::new(),
        ..plain(Expects::Latency, Arrivals::Users(1), vec![hang])
    };
    assert_eq!(case.judge().exit(), Exit::Fail);
}

#[test]
fn one_served_user_does_not_hide_that_the_others_hang() {
    for (symptom, exit) in [(Symptom::Hang, Exit::Pass), (Symptom::Stuck, Exit::Fail)] {
        let most = Trouble::total(7_100..7_500, symptom);
        assert_eq!(
            plain(Expects::Default, Arrivals::Users(10), vec![most])
                .judge()
                .exit(),
            exit
        );
    }
}

/// As in the README: the load ends 4 s after the fault, and 6 s before the deadline.
#[test]
fn a_short_load_decides_whether_the_service_recovers_late_half_or_never() {
    let down = |during| Trouble::total(during, Symptom::Status(503));
    let half = Trouble {
        share: 0.5,
        ..down(6_000..FOREVER)
    };
    let one_node = Trouble {
        node: Some(0),
        ..down(6_000..FOREVER)
    };
    let flapping = (6_000..40_000).step_by(2_000).map(|at| down(at..at + 1_000));
    let slow = Trouble::total(6_000..FOREVER, Symptom::Slow);

    for (troubles, expects, exit) in [
        (vec![down(6_000..10_700)], Expects::Default, Exit::Pass),
        (vec![down(6_000..16_000)], Expects::Default, Exit::Pass),
        (vec![down(6_000..13_000)], Expects::Recovery, Exit::Pass),
        (vec![down(6_000..15_000)], Expects::Recovery, Exit::Fail),
        (vec![down(6_000..18_500)], Expects::Nothing, Exit::Fail),
        (vec![down(6_000..FOREVER)], Expects::Nothing, Exit::Fail),
        (vec![half], Expects::Nothing, Exit::Fail),
        (vec![one_node], Expects::Nothing, Exit::Fail),
        (flapping.collect(), Expects::Nothing, Exit::Fail),
        (vec![slow.clone()], Expects::Recovery, Exit::Fail),
        (vec![slow.clone()], Expects::Latency, Exit::Fail),
        (vec![slow], Expects::Nothing, Exit::Pass),
    ] {
        let case = Case {
            end: 11_000,
            rate: 50,
            nodes: 3,
            is_read_back: true,
            ..plain(expects, Arrivals::Constant, troubles)
        };
        let judged = case.judge();
        assert_eq!(judged.exit(), exit, "{case:?}\n{:?}", judged.claims);
        assert_eq!(
            judged.report.summary.window("always").unwrap().counts.offered,
            450
        );
    }
}

#[test]
fn half_of_a_slow_load_failing_is_proven_however_few_requests_preceded_the_fault() {
    for fault in [30_000..31_000, 4_000..5_000] {
        for seed in 0..4 {
            let case = Case {
                seed,
                rate: 3,
                end: fault.end + 4_000,
                faults: vec![fault.clone()],
                ..plain(Expects::Nothing, Arrivals::Constant, half_failing_after(&fault))
            };
            assert_eq!(case.judge().exit(), Exit::Fail, "{case:?}");
        }
    }
}

#[test]
fn a_service_that_flaps_while_the_last_requests_hang_does_not_pass() {
    for seed in [7_202_871_u64, 7_300_461, 7_301_444] {
        let case = Case::draw(seed).shortened(&mut ChaCha8Rng::seed_from_u64(seed.rotate_left(32)));
        assert_eq!(case.unwrap().judge().exit(), Exit::Fail, "{seed}");
    }
}

#[test]
fn a_lucky_stretch_around_the_deadline_does_not_end_the_overtime() {
    let fault = 8_057..9_144;
    let case = Case {
        seed: 7_200_976,
        rate: 5,
        end: 10_252,
        faults: vec![fault.clone()],
        ..plain(Expects::Latency, Arrivals::Constant, half_failing_after(&fault))
    };
    assert_eq!(case.judge().exit(), Exit::Fail);
}

#[test]
fn a_user_who_waits_for_the_generator_does_not_wait_for_the_service() {
    let case = Case {
        end: 7_645,
        frozen: 6_759..7_759,
        faults: Vec::new(),
        ..plain(Expects::Latency, Arrivals::Users(1), Vec::new())
    };
    assert_eq!(case.judge().exit(), Exit::Pass);
}

#[test]
fn errors_in_the_overtime_keep_it_going() {
    for seed in 0..5 {
        let starts = (11_000 + 200 * seed..40_000).step_by(1_000);
        let every_fifth = starts.map(|at| Trouble::total(at..at + 200, Symptom::Status(500)));
        let troubles = every_fifth.chain([Trouble::total(9_000..11_000, Symptom::Reset)]);
        let case = Case {
            end: 10_500,
            rate: 5,
            faults: Vec::from_iter(Some(9_000..11_000)),
            ..plain(Expects::Nothing, Arrivals::Constant, troubles.collect())
        };
        assert_ne!(case.judge().exit(), Exit::Pass, "{case:?}");
    }
}
