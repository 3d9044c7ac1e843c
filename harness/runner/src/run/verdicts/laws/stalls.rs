//! The law that a time without any response counts towards the time to recover, whatever else succeeds.

use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;
use tally_output::Exit;

use super::case::{Arrivals, Case, Expects, Symptom, Trouble, pick};
use super::score::Score;
use super::{plain, seeds};
use crate::run::verdicts::census::Census;

/// A fault holds the requests of one node or of all, far longer than the limit of 2 s or far less. It may take a while to do
/// so, and errors may come first.
fn draw(seed: u64) -> Case {
    use Arrivals::{Constant, Poisson, Users};
    let random = &mut ChaCha8Rng::seed_from_u64(seed);
    let is_broken = random.random_bool(0.5);
    let start = random.random_range(6_000..7_000);
    let frozen = start + pick(random, &[0, 5, 50, 600]);
    let resumed = frozen + random.random_range(if is_broken { 4_000..6_000 } else { 0..500 });

    let stall = Trouble {
        node: pick(random, &[None, Some(0)]),
        ..Trouble::total(frozen..resumed, Symptom::HeldUntil(resumed))
    };
    let errors = Trouble::total(start..start + pick(random, &[0, 300]), Symptom::Status(503));
    let arrivals = pick(random, &[Constant, Poisson, Users(4)]);
    Case {
        seed,
        is_broken,
        rate: pick(random, &[20, 60]),
        nodes: pick(random, &[1, 3]),
        has_healthy_load: random.random_bool(0.5),
        faults: Vec::from_iter(Some(start..resumed + 1)),
        end: resumed + 4_000,
        ..plain(Expects::RecoveryAndLatency, arrivals, vec![errors, stall])
    }
}

#[test]
fn generated_stalls_get_their_true_verdict_although_no_response_is_slow() {
    let _census = Census::begin("stalls");
    let mut score = Score::default();
    for seed in seeds(0..24) {
        let case = draw(seed);
        let judged = case.judge();
        if !score.add(seed, case.is_broken, judged.exit()) {
            println!("{:?} for {case:?}\n{:?}", judged.exit(), judged.expectations);
        }
    }
    score.finish("stalls");
    assert!(score.undecided * 50 <= score.runs());
}

#[test]
fn generated_stalls_under_a_sparse_load_or_one_user_neither_pass_nor_accuse() {
    for seed in seeds(0..12) {
        let (rate, arrivals) = [
            (2, Arrivals::Poisson),
            (2, Arrivals::Constant),
            (20, Arrivals::Users(1)),
        ][seed as usize % 3];
        let case = Case {
            rate,
            arrivals,
            nodes: 1,
            ..draw(seed)
        };
        let forbidden = if case.is_broken { Exit::Pass } else { Exit::Fail };
        assert_ne!(case.judge().exit(), forbidden, "{case:?}");
    }
}

#[test]
fn generated_single_slow_responses_that_the_file_allows_never_accuse() {
    for seed in seeds(0..12) {
        let mut case = draw(seed);
        (case.arrivals, case.nodes) = (Arrivals::Users(1), 1);
        case.troubles.remove(0);
        assert_ne!(case.judge().exit(), Exit::Fail, "{case:?}");
    }
}

#[test]
fn generated_slowness_of_a_part_is_not_excused_by_a_limit_on_the_time_before_the_fault() {
    for seed in seeds(0..8) {
        let mut case = draw(seed);
        (case.expects, case.arrivals) = (Expects::RecoveryAndEarlierLatency, Arrivals::Constant);
        case.troubles[1] = Trouble {
            share: 0.4,
            node: None,
            ..case.troubles[1].clone()
        };
        let exit = if case.is_broken { Exit::Fail } else { Exit::Pass };
        assert_eq!(case.judge().exit(), exit, "{case:?}");
    }
}
