//! The laws of the limit on errors outside the faults.

use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;
use tally_output::Exit;

use super::case::{Arrivals, Case, Expects, FOREVER, Symptom, Trouble, pick};
use super::{plain, seeds};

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
        ..plain(expects, arrivals, vec![errors])
    };
    case.has_loose_budget = case.has_healthy_load && random.random_bool(0.5);
    if !matches!(expects, During | Recovery) && random.random_bool(0.3) {
        case.faults.clear();
    }
    case
}

#[test]
fn generated_errors_at_any_share_fail_beside_any_expectation() {
    for seed in seeds(0..24) {
        let share = ChaCha8Rng::seed_from_u64(!seed).random_range(0.2..1.0);
        let broken = failing(seed, share);
        assert_eq!(broken.judge().exit(), Exit::Fail, "{broken:?}");
        let twin = failing(seed, 0.0);
        assert_eq!(twin.judge().exit(), Exit::Pass, "{twin:?}");
    }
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
