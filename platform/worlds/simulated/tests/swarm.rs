//! The swarm: sound platforms survive every seed.

use tally_model::{Pools, Protocol};
use tally_simulated::Sometimes;
use tally_simulated::swarm::{SwarmCase, run};

use crate::attacks::oracle;

#[test]
fn no_seed_violates_an_invariant() {
    let mut failures = Vec::new();
    for seed in 0..30 {
        let draw = SwarmCase::new(seed, &[Protocol::None, Protocol::Collect]);
        let report = run(&draw, oracle, false);
        if let Some(violation) = report.violation {
            failures.push(format!("seed {seed} ({}): {violation}", draw.config.protocol));
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

/// The seeds above draw these only now and then.
#[test]
#[ignore = "long: run with --ignored"]
fn no_seed_violates_an_invariant_with_other_pools_or_with_functions() {
    let all = [
        Protocol::None,
        Protocol::Pbft,
        Protocol::Vote,
        Protocol::Collect,
        Protocol::Direct,
    ];
    for (pools, has_functions, seeds) in [
        (Pools::Shared, false, 10),
        (Pools::Shared, true, 4),
        (Pools::PerOperation, true, 4),
        (Pools::PerFunction, true, 6),
    ] {
        let draws = (100..).map(|seed| SwarmCase::new(seed, &all));
        let is_wanted = |draw: &SwarmCase| {
            draw.config.pools == pools && draw.config.functions.is_empty() != has_functions
        };
        for draw in draws.filter(is_wanted).take(seeds) {
            assert_eq!(run(&draw, oracle, false).violation, None, "seed {}", draw.seed);
        }
    }
}

/// A worker answers wrongly while messages on the fault bus get lost: it is blamed again, and accepted requests are answered.
/// This seed fails if a worker is blamed only once (`blame` of `tally-roles`).
#[test]
fn a_byzantine_worker_is_blamed_until_it_is_replaced() {
    let all = [Protocol::None, Protocol::Pbft, Protocol::Vote, Protocol::Collect];
    let draw = SwarmCase::new(966, &all);
    let report = run(&draw, oracle, false);
    assert_eq!(report.violation, None);
    assert!(
        report.coverage.count(Sometimes::LieTamper) > 0,
        "{:?}",
        draw.faults
    );
}

#[test]
#[ignore = "long: run with --ignored"]
fn no_seed_violates_an_invariant_without_a_worker() {
    for seed in 0..30 {
        let report = run(&SwarmCase::new(seed, &[Protocol::Direct]), oracle, false);
        assert_eq!(report.violation, None, "seed {seed}");
    }
}
