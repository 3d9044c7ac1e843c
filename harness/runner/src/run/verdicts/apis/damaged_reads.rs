//! The laws on replies that are damaged during the read-back.

use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;
use tally_output::Exit;

use super::super::laws::score::Score;
use super::case::{Case, Login, Read, pick};
use super::damage::{Damage, Extent, Reply};
use super::{UNMARKED, plain, run, seeds, verdict};
use crate::run::verdicts::census::Census;

/// A correct API whose check compares the fields of an item.
fn draw_api(seed: u64, random: &mut ChaCha8Rng) -> Case {
    let logins = [
        None,
        None,
        Some(Login::Denies),
        Some(Login::Hides),
        Some(Login::Redirects(200)),
    ];
    Case {
        seed,
        login: pick(random, &logins),
        read: pick(random, &[Read::ById, Read::SearchByPost]),
        has_server_ids: random.random(),
        states_lifetime: random.random(),
        prefers_steps: true,
        iterations: random.random_range(24..40),
        ..plain()
    }
}

/// Each seed gives a service that keeps damaging some replies. Its twin does so only at first, or only in a burst.
#[test]
fn generated_reads_that_keep_failing_prevent_a_pass() {
    let _census = Census::begin("failing_reads");
    use Reply::{CutShort, Page, Reset, Status};
    let mut score = Score::default();
    for seed in seeds(0..24) {
        let random = &mut ChaCha8Rng::seed_from_u64(seed);
        let api = Case {
            delete: pick(random, &[None, UNMARKED]),
            check_keys: pick(random, &["", "within = '2s'\n"]),
            ..draw_api(seed, random)
        };
        let reply = pick(
            random,
            &[CutShort, Page, Reset, Status(400), Status(500), Status(503)],
        );
        let every = random.random_range(2..=10);
        let harmless = pick(random, &[Extent::Bursts, Extent::First(20)]);
        for (extent, is_broken) in [(harmless, false), (Extent::All, true)] {
            let damage = Some(Damage { reply, every, extent });
            let case = Case { damage, ..api };
            let report = run(&case).0;
            let exit = verdict(&report);
            if !score.add(seed, is_broken, exit) && (exit != Exit::Inconclusive || !is_broken) {
                println!("{exit:?} for {case:?}\n  {:?}", report.doubts().next());
            }
        }
    }
    score.finish("reads that keep failing");
}

/// Each seed gives a service that returns a value which nobody wrote, if only once.
#[test]
fn generated_values_that_nobody_wrote_are_no_delay() {
    let acquitted = seeds(0..12).filter(|seed| {
        let random = &mut ChaCha8Rng::seed_from_u64(*seed);
        let api = draw_api(*seed, random);
        let every = random.random_range(2..=10);
        let damage = Some(Damage {
            reply: Reply::OtherValue,
            every,
            extent: pick(random, &[Extent::All, Extent::First(every)]),
        });
        assert_eq!(verdict(&run(&api).0), Exit::Pass, "{api:?}");
        verdict(&run(&Case { damage, ..api }).0) == Exit::Pass
    });
    assert_eq!(acquitted.collect::<Vec<_>>(), [0_u64; 0]);
}
