//! Linearizability.

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};
use tally_consistency::models::register::Register;
use tally_consistency::{AnyModel, Budget, Outcome};

use super::{Op, agrees, check, for_seeds, history, is_linearizable, names, op, random_op};

/// An operation that is marked as final stands for one that may have done nothing.
fn step(state: &Value, op: &Op) -> Vec<Value> {
    let next = match op.function {
        "read" => (*state == op.value).then(|| state.clone()),
        "cas" if op.outcome == Outcome::Mismatch => (*state != op.value[0]).then(|| state.clone()),
        "cas" => (*state == op.value[0]).then(|| op.value[1].clone()),
        "append" => Some(
            [state.as_str().unwrap(), op.value.as_str().unwrap()]
                .concat()
                .into(),
        ),
        _ => Some(op.value.clone()),
    };
    next.into_iter()
        .chain(op.is_final.then(|| state.clone()))
        .collect()
}

/// Gives `ops` the results of a correct register, in which each takes effect at a random time.
fn execute(rng: &mut ChaCha8Rng, ops: &mut [Op]) {
    ops.sort_by_cached_key(|op| rng.random_range(op.start..=op.end));
    let mut state = json!("");
    for op in ops {
        match op.function {
            "read" => op.value = state.clone(),
            "cas" if rng.random() => op.value[0] = state.clone(),
            "cas" if op.value[0] != state && op.outcome == Outcome::Ok => op.outcome = Outcome::Mismatch,
            _ => {}
        }
        if op.outcome == Outcome::Ok || (op.outcome == Outcome::Unknown && rng.random()) {
            state = step(&state, op).pop().unwrap_or(state);
        }
    }
}

#[test]
fn verdicts_match_exhaustive_search_and_explanations_are_proofs() {
    for functions in [
        &["read", "write"][..],
        &["read", "write", "cas"],
        &["read", "read", "write", "cas", "append"],
    ] {
        for_seeds(|rng| {
            let values = rng.random_range(2..7);
            let ops = (0..rng.random_range(2..10)).map(|_| {
                let [a, b] = [(); 2].map(|()| ["", "a", "b", "c", "d", "ab"][rng.random_range(0..values)]);
                let function = functions[rng.random_range(0..functions.len())];
                random_op(
                    rng,
                    function,
                    if function == "cas" {
                        json!([a, b])
                    } else {
                        json!(a)
                    },
                )
            });
            let mut ops: Vec<_> = ops.collect();
            execute(rng, &mut ops);
            for _ in 0..3 {
                let at = rng.random_range(0..ops.len());
                ops[at] = random_op(rng, ops[at].function, ops[at].value.clone());
            }
            for violation in check(AnyModel::Register(Register {}), &ops).violations {
                let mut weakened = ops.clone();
                for (at, op) in weakened.iter_mut().enumerate() {
                    op.is_final = !violation.operations.contains(&at) && op.outcome != Outcome::Unknown;
                }
                weakened.retain(|op| op.function != "read" || (!op.is_final && op.outcome == Outcome::Ok));
                assert!(
                    !is_linearizable(&weakened, &json!(""), &step),
                    "{ops:?}: {violation:?}"
                );
            }
            agrees(
                rng,
                AnyModel::Register(Register {}),
                &ops,
                is_linearizable(&ops, &json!(""), &step),
            )
        });
    }
}

/// 3,000 operations with unique values, of which a few time out, and 100 at a time wait for a paused server.
fn long_history(seed: u64) -> Vec<Op> {
    let rng = &mut ChaCha8Rng::seed_from_u64(seed);
    let ops = (0..3_000).map(|n| {
        let (function, value) = match rng.random_range(0..20) {
            0..10 => ("read", Value::Null),
            10..14 => ("write", json!(n)),
            14..19 => ("cas", json!([n - 1, n])),
            _ => ("write", json!("")),
        };
        let resumed = if n % 1_000 / 100 == 5 {
            n / 100 * 100 + 100
        } else {
            n
        };
        let outcome = if rng.random_ratio(1, 50) {
            Outcome::Unknown
        } else {
            Outcome::Ok
        };
        Op {
            id: n as u64,
            outcome,
            ..op(
                function,
                value,
                100 * resumed,
                100 * resumed + rng.random_range(10..200),
            )
        }
    });
    let mut ops: Vec<_> = ops.collect();
    execute(rng, &mut ops);
    for op in &mut ops {
        op.start = 100 * op.id as i64;
    }
    ops
}

#[test]
fn a_stale_read_after_pauses_and_timeouts_is_shown_by_three_operations() {
    for seed in 0..5 {
        let mut ops = long_history(seed);
        let budget = Budget {
            memory: 32 << 20,
            ..Budget::default()
        };
        let report = tally_consistency::check(&history(AnyModel::Register(Register {}), &ops), &budget);
        assert_eq!((names(&report), report.undecided), (vec![], None), "seed {seed}");
        ops.extend([
            op("write", "a", 400_000, 400_001),
            op("write", "b", 400_002, 400_003),
            op("read", "a", 400_004, 400_005),
        ]);
        let violation =
            &tally_consistency::check(&history(AnyModel::Register(Register {}), &ops), &budget).violations[0];
        assert_eq!(violation.operations, [3_002, 3_001, 3_000]);
        assert_eq!(
            violation.sentence,
            "read #3002 found `a` in the register after write #3001 had stored `b`, and no order of the operations explains that"
        );
    }
}

#[test]
fn a_search_beyond_its_budget_says_how_far_it_came_and_spares_other_keys() {
    // Every walk through a complete graph has to be tried.
    let mut ops = vec![op("write", 0, 0, 1), op("read", 1, 4, 5)];
    ops.extend((0..64).map(|n| op("cas", json!([n / 8, n % 8]), 2, 3)));
    ops.push(Op {
        key: json!("easy"),
        ..op("read", 7, 0, 1)
    });
    let time = Budget {
        is_expired: &|| true,
        ..Budget::default()
    };
    let memory = Budget {
        memory: 1 << 20,
        ..Budget::default()
    };
    for (budget, limit) in [(time, "time"), (memory, "memory")] {
        let report = tally_consistency::check(&history(AnyModel::Register(Register {}), &ops), &budget);
        assert_eq!(report.violations.len(), 1);
        let cause = report.undecided.unwrap().cause;
        assert!(
            cause.starts_with(&format!("the search ran out of {limit} after ordering ")),
            "{cause}"
        );
        assert!(
            cause.ends_with("of the 66 completed operations on the register; 1 of 2 key(s) were decided"),
            "{cause}"
        );
    }
}

#[test]
fn the_first_impossible_read_is_blamed_and_not_a_correct_one_after_it() {
    let ops = [
        op("write", 1, 0, 1),
        op("cas", json!([1, 2]), 2, 3),
        op("read", 1, 4, 5),
        op("read", 2, 6, 7),
    ];
    assert_eq!(
        check(AnyModel::Register(Register {}), &ops).violations[0].operations,
        [2, 1, 0]
    );
}

#[test]
fn writes_without_a_later_read_test_nothing() {
    assert!(
        check(
            AnyModel::Register(Register {}),
            &[op("read", "", 0, 1), op("write", 1, 2, 3)]
        )
        .undecided
        .is_some()
    );
}
